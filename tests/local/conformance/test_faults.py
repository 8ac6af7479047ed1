"""Test that the conformance suite detects faulty runtimes, and describes a user's own runtime."""

from __future__ import annotations

import json
import shlex
import shutil
import sys
from pathlib import Path

import pytest
from syrupy.assertion import SnapshotAssertion

from tests.apply.cli.calling import call
from tests.running import run
from tests.support import REPOSITORY

ECHO = shlex.join([sys.executable, "-m", "kagent_runtime", "--engine", "echo"])


@pytest.mark.process
@pytest.mark.usefixtures("forked_runtimes")
@pytest.mark.parametrize(
    ("engine", "fault", "capability"),
    [
        ("python", "offers-all-tools", "mcpInjection"),
        ("python", "ignores-denials", "approvals"),
        pytest.param("claude", "ignores-cancellation", "interruption", marks=pytest.mark.long),
        pytest.param("claude", "saves-to-tmp", "resume", marks=pytest.mark.long),
        pytest.param("codex", "shares-history-with-copies", "checkpoint", marks=pytest.mark.long),
        pytest.param("codex", "shares-tools-with-children", "privateDedicatedTools", marks=pytest.mark.long),
    ],
)
def test_planted_fault_fails_its_capability(
    engine: str, fault: str, capability: str, snapshot: SnapshotAssertion
) -> None:
    runtime = shlex.join([sys.executable, "-m", "tests.local.conformance.faulty_runtime", fault])
    options = ("--runtime", runtime, "--only", capability, "--timeout", "300", "-o", "json")
    done = call("conformance", "--adapter", engine, *options)
    [result] = json.loads(done.out)["capabilities"]
    assert (done.status, result["capability"], result["observed"]) == (1, capability, False)
    assert result["problems"] == snapshot


@pytest.mark.long
@pytest.mark.process
def test_record_of_the_echo_agent_rejects_tools(tmp_path: Path, snapshot: SnapshotAssertion) -> None:
    project = shutil.copytree(REPOSITORY / "examples/incident", tmp_path / "project")
    command, record = ("conformance", "--adapter", "python", "--runtime", ECHO), str(project / "echo.yaml")
    done = call(*command, "--write", record, "--image", f"runtime@sha256:{'0123456789abcdef' * 4}")
    assert done.status == 1
    assert done.out == snapshot
    assert call(*command, "--record", record, "--only", "mcpInjection").status == 0

    with (project / "kagent-render.yaml").open("a") as config:
        config.write("  capabilities: [echo.yaml]\n")
    checked = run("check", "--offline", ".", cwd=project)
    assert "CapabilityUnsupported" in checked.out + checked.err


@pytest.mark.parametrize(
    "arguments",
    [
        "--runtime ./missing",
        "--runtime \"sh -c 'echo broken; exit 3'\"",
        "--runtime 'sleep 60' --timeout 1",
        "--only speed",
        "--record missing.yaml",
        "--write missing/record.yaml",
    ],
)
def test_unusable_arguments(arguments: str, snapshot: SnapshotAssertion) -> None:
    done = call("conformance", "--adapter", "python", *shlex.split(arguments))
    assert (done.status, done.out) == (2, "")
    assert done.err == snapshot
