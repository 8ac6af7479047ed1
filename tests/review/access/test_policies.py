"""Run the example policies with the real conftest."""

import json
import subprocess

import pytest

from tests.review.access.objects import (
    ADMIN,
    Json,
    agent,
    binding,
    calls,
    server,
    show,
    uses,
)
from tests.review.inventory.repository import Repository
from tests.support import REPOSITORY, find_program

pytestmark = pytest.mark.server

PROD = {"env": "prod"}
LOCAL = binding("ops/edit", "edit")
SCALER = agent(uses("k8s_scale"), name="scaler")


@pytest.mark.parametrize(
    ("objects", "broken"),
    [
        ([agent(uses("k8s_get_events k8s_scale", "k8s_scale"), labels=PROD), ADMIN], ""),
        ([agent(uses("k8s_scale"), labels=PROD), LOCAL], "production"),
        ([SCALER, ADMIN], "namespaces"),
        ([agent(calls("scaler")), SCALER, LOCAL], "delegation"),
        ([agent(calls("scaler"), uses("k8s_scale", "k8s_scale")), SCALER, LOCAL], "delegation"),
        ([agent(calls("scaler"), uses("k8s_scale")), SCALER, LOCAL], ""),
        ([agent(uses("k8s_get_resources prometheus_query_tool")), LOCAL], "leaks"),
        ([agent(uses("k8s_get_resources prometheus_query_tool", "k8s_get_resources")), LOCAL], ""),
        ([agent(calls("missing"))], "complete delegation leaks"),
        ([agent(uses("k8s_scale"), systemMessage=[], labels=PROD), LOCAL], "complete production"),
    ],
)
def test_policies(repo: Repository, objects: list[Json], broken: str) -> None:
    show(repo, *server(), *objects)
    policies = REPOSITORY / "examples/policies"
    command = [
        find_program("conftest"),
        "test",
        f"--policy={policies}",
        "--output=json",
        "--parser=json",
        "-",
    ]
    result = subprocess.run(command, input=repo.run("show").out, capture_output=True, text=True)
    failures = json.loads(result.stdout)[0].get("failures", [])
    assert {failure["msg"].partition(":")[0] for failure in failures} == set(broken.split())
    assert result.returncode == bool(broken)
