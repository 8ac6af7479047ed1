"""Test that `run` acts for the owner that its options, the saved options or the conversation name."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from kagent_local.conformance.mcp_server import serving_mcp
from kagent_local.conformance.model import Call, ModelRequest, Reply, ScriptedModel, scripted_model
from kagent_runtime.models.requests import OWNER_HEADER
from kagent_runtime.protocol import USER_KEY
from tests.apply.agents.harness import commit_agents, manifest, template
from tests.apply.cli.calling import call

CUSTOMER = {"subject": "portal", "endUser": "customer-17"}
AS_CUSTOMER = ("--subject", "portal", "--end-user", "customer-17")


@dataclass
class Clerk:
    """An agent whose tool server and model both ask for the user's name."""

    model: ScriptedModel
    users: list[object]

    def run(self, *arguments: str, stdin: str = "lookup\n") -> subprocess.CompletedProcess[str]:
        self.users.clear()
        self.model.requests.clear()
        command = [sys.executable, "-m", "kagent_apply.cli.main", "run", "--secrets", "../secrets.yaml"]
        return subprocess.run(
            [*command, *arguments], input=stdin, capture_output=True, text=True, timeout=180
        )

    def ask(self, *arguments: str, stdin: str = "lookup\n") -> list[object]:
        """Chat, and return the names that the tool server has received."""
        done = self.run(*arguments, stdin=stdin)
        assert done.returncode == 0, done.stderr
        return self.users

    @property
    def model_owners(self) -> set[str | None]:
        return {request.headers.get(OWNER_HEADER) for request in self.model.requests}


@pytest.fixture
def clerk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Clerk]:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    users: list[object] = []

    def script(request: ModelRequest) -> Reply:
        if not request.results:
            return Call("lookup")
        users.append(orders.calls[-1].meta.get(USER_KEY))
        return "Done."

    with scripted_model(script) as model, serving_mcp(["lookup"]) as orders:
        url = orders.url.replace("127.0.0.1", "localhost")
        server = manifest("RemoteMCPServer", "orders", description="d", url=url)
        server["metadata"]["annotations"] = {"render.kagent.dev/send-user": "true"}
        reference = {"kind": "RemoteMCPServer", "name": "orders"}
        agent = template("clerk", {"mcp": {"server": reference, "tools": ["lookup"]}})
        agent["spec"]["modelConfig"] = {"name": "named"}
        commit_agents(tmp_path, model.url, server, agent, named_model=True)
        monkeypatch.chdir(tmp_path / "source")
        yield Clerk(model, users)


@pytest.mark.process
def test_conversation_keeps_its_owner(clerk: Clerk) -> None:
    assert clerk.ask(*AS_CUSTOMER, "-m", "lookup") == [CUSTOMER]
    assert clerk.model_owners == {"portal/customer-17"}

    manifests = Path("agents/agents.yaml")
    manifests.write_text(manifests.read_text().replace("You are the clerk.", "You are the new clerk."))
    assert call("defaults", "--subject", "shop", "--end-user", "another").status == 0
    assert clerk.ask("--continue", stdin="/reload\nlookup\n/retry\n/new\nlookup\n") == [CUSTOMER] * 3
    assert "new clerk" in clerk.model.requests[0].system
    assert clerk.ask("--continue", *AS_CUSTOMER) == [CUSTOMER]

    for option in "--subject", "--end-user":
        refused = clerk.run("--continue", option, "another")
        assert (refused.returncode, clerk.model.requests) == (2, [])
        assert "OWNER_MISMATCH" in refused.stderr


@pytest.mark.process
def test_options_override_the_saved_owner(clerk: Clerk) -> None:
    assert call("defaults", "--subject", "portal").status == 0
    assert call("defaults", "--end-user", "customer-17").out.split() == list(AS_CUSTOMER)
    assert "for customer-17 via portal" in clerk.run().stderr
    assert clerk.users == [CUSTOMER]
    assert clerk.ask("--subject", "𠮷田", "--end-user", "*") == [{"subject": "𠮷田", "endUser": "*"}]
    assert clerk.ask("--no-defaults") == [{"subject": "local"}]
    assert "OWNER_MISMATCH" in clerk.run("--continue", "--end-user", "customer-17").stderr


@pytest.mark.process
def test_replacement_of_the_models_host_learns_no_name(clerk: Clerk) -> None:
    users = clerk.ask("--end-user", "ann", "--base-url", clerk.model.url)
    assert (users, clerk.model_owners) == ([{"subject": "local", "endUser": "ann"}], {None})


@pytest.mark.usefixtures("clerk")
@pytest.mark.parametrize("command", ["run", "defaults"])
def test_invalid_name_is_refused(command: str, tmp_path: Path) -> None:
    names = {"--end-user": ["", "two words", "café", "x" * 257], "--subject": ["", " portal", "a\x1fb"]}
    for option, values in names.items():
        for value in values:
            refused = call(command, option, value)
            assert refused.status == 2
            assert f"`{option}` is invalid (OWNER_INVALID)" in refused.err
    assert not (tmp_path / "config").exists()


@pytest.mark.usefixtures("clerk")
def test_invalid_saved_name_is_refused(tmp_path: Path) -> None:
    assert call("defaults", "--end-user", "ann").status == 0
    saved = tmp_path / "config/kagent-apply/projects.json"
    saved.write_text(saved.read_text().replace('"ann"', json.dumps("two words")))
    assert "DEFAULTS_INVALID" in call("run", "-m", "lookup").err
