"""The agent on the page about `byo` images renders without a warning, and holds a conversation."""

from __future__ import annotations

import json
import signal
import sys
from pathlib import Path

import pytest

from tests.apply.cli.real_server import commit, running, wait_for
from tests.docs.markdown import code_blocks, read_page
from tests.running import run

pytestmark = pytest.mark.process


def test_minimal_agent_remembers_its_turns(tmp_path: Path) -> None:
    root = tmp_path / "repository"
    root.mkdir()
    for block in code_blocks(read_page("docs/reference/byo.md")):
        (root / block.path).write_text(block.text)
    rendered = run("render", "--strict", cwd=root)
    assert rendered.status == 0, rendered.err
    commit(root)
    commands = tmp_path / "commands.yaml"
    commands.write_text(json.dumps({f"sha256:{'7' * 64}": [sys.executable, str(root / "agent.py")]}))

    with running(tmp_path / "server", "--repo", str(root), "--commands", str(commands)) as server:
        wait_for(lambda: any(pair.get("serving") for pair in server.pairs().values()))
        instance = server.reply("create", "agent-team/counter/counter")["agentInstance"]["id"]
        target = "-n", "agent-team", instance
        assert server.call("send", *target, "one").out == "I count. Turn 1: one\n"
        for command in "suspend", "resume":
            server.reply(command, *target)
        assert server.call("send", *target, "two").out == "I count. Turn 2: two\n"
        assert server.end(signal.SIGTERM) == 0
