"""The Argo CD (Lua) and Flux (CEL) health checks handle every status."""

from __future__ import annotations

import json
import subprocess
from typing import Any

import pytest
import yaml

from kagent_apply.controller.applied import FailedCondition
from kagent_apply.controller.status import build_conditions
from kagent_render.common.diagnostics.reasons import Condition
from tests.support import REPOSITORY, go_program

pytestmark = pytest.mark.oracle

_SETTINGS = yaml.safe_load((REPOSITORY / "kustomize/argocd-health/health.yaml").read_text())
_CHECKS = yaml.safe_load((REPOSITORY / "examples/cluster/flux/agents.yaml").read_text())["spec"][
    "healthCheckExprs"
]
(CHECK,) = [check for check in _CHECKS if check["kind"] == "PreparedRevision"]


def evaluate(*requests: dict[str, Any]) -> list[dict[str, Any]]:
    """Evaluate Lua scripts or CEL expressions with the real interpreters."""
    result = subprocess.run(
        [str(go_program("health"))],
        input="".join(json.dumps(request) + "\n" for request in requests),
        capture_output=True,
        text=True,
        check=True,
    )
    return [json.loads(line) for line in result.stdout.splitlines()]


def revision(failure: FailedCondition | None, observed: int = 2) -> dict[str, Any]:
    status = {"observedGeneration": observed, "conditions": build_conditions(failure)}
    return {"kind": "PreparedRevision", "metadata": {"generation": 2}, "status": status}


REVISIONS = {
    "not observed": ({**revision(None), "status": {"observedGeneration": -1}}, "Progressing", "Waiting"),
    "ready": (revision(None), "Healthy", "New instances"),
    "pending": (
        revision(FailedCondition(Condition.PREPARED, "A", "no worker", False)),
        "Progressing",
        "no worker",
    ),
    "invalid": (
        revision(FailedCondition(Condition.ACCEPTED, "B", "wrong digest")),
        "Degraded",
        "wrong digest",
    ),
}


@pytest.mark.parametrize(("value", "status", "message"), REVISIONS.values(), ids=REVISIONS)
def test_both_tools_see_the_health_of_a_revision(value: dict[str, Any], status: str, message: str) -> None:
    script = _SETTINGS["data"]["resource.customizations.health.render.kagent.dev_PreparedRevision"]
    outdated = {**value, "metadata": {"generation": 3}}
    argo, argo_outdated, current, failed = evaluate(
        *({"lua": script, "object": state} for state in (value, outdated)),
        *({"cel": CHECK[name], "object": value} for name in ("current", "failed")),
    )
    assert (argo["status"], argo_outdated["status"]) == (status, "Progressing")
    assert message in argo["message"]
    assert (current["value"], failed["value"]) == (status == "Healthy", status == "Degraded")


@pytest.mark.parametrize(
    ("phase", "observed", "health"),
    [
        ("Ready", 2, "Healthy"),
        ("Degraded", 2, "Degraded"),
        ("Pending", 2, "Progressing"),
        (None, 2, "Progressing"),
        ("Ready", 1, "Progressing"),
        ("Degraded", 1, "Progressing"),
        ("Ready", None, "Progressing"),
    ],
)
def test_both_tools_see_the_health_of_a_plugin(phase: str | None, observed: int | None, health: str) -> None:
    written = {
        "phase": phase,
        "observedGeneration": observed,
        "conditions": [{"type": "Ready", "message": "why"}],
    }
    status = {key: value for key, value in written.items() if value}
    plugin = {"kind": "AgentPlugin", "metadata": {"generation": 2}}
    script = _SETTINGS["data"]["resource.customizations.health.kubeagents.x-k8s.io_AgentPlugin"]
    (check,) = [check for check in _CHECKS if check["kind"] == "AgentPlugin"]
    argo, unseen, current, failed = evaluate(
        {"lua": script, "object": {**plugin, "status": status}},
        {"lua": script, "object": plugin},
        *({"cel": check[name], "object": {**plugin, "status": status}} for name in ("current", "failed")),
    )
    assert (argo["status"], unseen["status"]) == (health, "Progressing")
    assert argo["message"] == "why" or health == "Progressing"
    assert (current["value"], failed["value"]) == (health == "Healthy", health == "Degraded")
