"""Run the example policies on the output of `show`, with the real conftest."""

import json
import subprocess
from pathlib import Path

import pytest

from tests.render.repository import Repository, config
from tests.review.diff.v0_agents import calls
from tests.running import run
from tests.support import REPOSITORY, find_program
from tests.v0_manifests import MODEL, SERVER, agent, tool

pytestmark = pytest.mark.server

PIN = """\
apiVersion: render.kagent.dev/v1alpha1
kind: ToolPin
spec:
  tools:
  - {name: read, annotations: {readOnlyHint: true}, inputSchema: {type: object}}
  - {name: write, inputSchema: {type: object}}
"""
PROD = ("metadata:\n", "metadata:\n  labels: {env: prod}\n")
CASES = {
    "guarded": (
        agent(tools=[tool(toolNames=["read", "write"], requireApproval=["write"])]).replace(*PROD),
        "",
    ),
    "all pinned tools": (agent(tools=[tool()]), "approvals"),
    "no pin": (agent(tools=[tool("other", toolNames=["read"])]), "approvals"),
    "code": (agent(executeCodeBlocks=True), ""),
    "code in production": (agent(executeCodeBlocks=True).replace(*PROD), "production"),
    "missing sub-agent": (agent(tools=calls("missing")), "complete"),
    "invalid": (agent(tools="all"), "complete"),
}


@pytest.mark.parametrize(("manifest", "broken"), CASES.values(), ids=CASES)
def test_policies(tmp_path: Path, manifest: str, broken: str) -> None:
    files = {"agents.yaml": MODEL + SERVER + manifest, ".kagent/tools/shop/orders.yaml": PIN}
    Repository(tmp_path).write({"kagent-render.yaml": config(target="kagent/v0"), **files})
    shown = run("show", "-o", "json", cwd=tmp_path).out
    command = [
        find_program("conftest"),
        "test",
        "--policy=examples/policies",
        "-o=json",
        "--parser=json",
        "-",
    ]
    result = subprocess.run(command, input=shown, capture_output=True, text=True, cwd=REPOSITORY)
    failures = json.loads(result.stdout)[0].get("failures", [])
    assert {failure["msg"].partition(":")[0] for failure in failures} == set(broken.split())
    assert result.returncode == bool(broken)
