"""Compare the audit log with what a real MCP server received from a tree of agents."""

from __future__ import annotations

import json
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from a2a.types import a2a_pb2

from kagent_apply import Settings, serve
from kagent_local.conformance.mcp_server import serving_mcp
from kagent_local.conformance.model import Call, ModelRequest, Reply, scripted_model
from kagent_runtime.protocol import AUDIT_CALL_KEY, AUDIT_TASK_KEY
from kagent_runtime.protocol.approvals import pending_calls
from tests.apply.agents.harness import binding, commit_agents, manifest, open_chat, template
from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.backends.substrate.workers import serve_router
from tests.apply.cli.calling import call
from tests.apply.e2e.actors import substrate
from tests.apply.revisions.harness import NAMESPACE
from tests.polling import wait_until
from tests.ports import free_port
from tests.runtime.strict import session_server
from tests.support import long_cases

pytestmark = [pytest.mark.server, pytest.mark.usefixtures("forked_supervisors")]

PRIVATE = {"task": "Vertraulich: Größe"}


def _script(request: ModelRequest) -> Reply:
    """Make each agent call all of its tools at once. The lead also invents one."""
    if request.results:
        return "Done."
    invented = [Call("Vertraulich", {})] if "erase" in request.tools else []
    names = [name for name in ("read", "far", "inner", "erase") if name in request.tools]
    return [*invented, *(Call(name, PRIVATE) for name in names)]


def _bind(tool: str, *, approval: bool = False) -> dict[str, Any]:
    server = {"kind": "RemoteMCPServer", "name": "crm"}
    return {"mcp": {"server": server, "tools": [tool], "requireApproval": approval}}


@pytest.mark.parametrize("engine", ["python", *long_cases(["claude", "codex"])])
def test_each_call_has_a_line_with_the_ids_that_the_server_got(
    engine: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    control, tools = V1Control(), f"127.0.0.1:{free_port()}"
    monkeypatch.setenv("KAGENT_TOOLS_URL", f"http://{tools}")

    def read_log(kind: str) -> list[dict[str, Any]]:
        records = map(json.loads, (tmp_path / "audit").read_text().splitlines())
        return [record for record in records if record["call"] == kind]

    with ExitStack() as stack:
        model = stack.enter_context(scripted_model(_script))
        crm = stack.enter_context(serving_mcp(["read", "erase"]))
        commit_agents(
            tmp_path,
            model.url,
            manifest(
                "RemoteMCPServer", "crm", description="d", url=crm.url.replace("127.0.0.1", "localhost")
            ),
            template("lead", _bind("read"), _bind("erase", approval=True), binding("far", "middle")),
            template("middle", _bind("read"), binding("inner", "leaf", "Shared")),
            template("leaf", _bind("read")),
            variant=engine,
        )
        settings = Settings(
            repo=str(tmp_path / "repo"),
            state=tmp_path / "state",
            audit=tmp_path / "audit",
            listen="127.0.0.1:0",
            tools_listen=tools,
            substrate=stack.enter_context(substrate(control)),
            substrate_router=stack.enter_context(serve_router(control, tmp_path / "actors")),
            substrate_plaintext=True,
        )
        server = stack.enter_context(serve(settings))
        chat = stack.enter_context(open_chat(server.address, "lead"))
        assert chat.send("Go.").status.state == a2a_pb2.TASK_STATE_INPUT_REQUIRED
        assert [line["tool"] for line in read_log("ToolCall")] == ["read"] * 3
        answer = ("approve", "--message-id", "answer")
        assert call("send", chat.id, *answer, "-n", NAMESPACE, "--server", server.address).status == 0
        [task] = wait_until(lambda: read_log("Task"))

    lines = read_log("ToolCall")
    assert sorted((line["subAgent"], line["server"], line["tool"], line["approval"]) for line in lines) == [
        ("", "crm", "erase", "approved"),
        ("", "crm", "read", "none"),
        ("far", "crm", "read", "none"),
        ("far/inner", "crm", "read", "none"),
    ]
    for line in lines:
        for field in "subject", "namespace", "target", "agent", "revision":
            assert line[field] == task[field]
        assert (line["task"] == task["task"]) == (not line["subAgent"])
    received = [(each.meta[AUDIT_TASK_KEY], each.meta[AUDIT_CALL_KEY], each.tool) for each in crm.calls]
    assert sorted(received) == sorted((line["task"], line["id"], line["tool"]) for line in lines)
    assert chat.id not in json.dumps([[each.meta for each in crm.calls], crm.headers])
    assert "Vertraulich" not in (tmp_path / "audit").read_text()
    assert not read_log("ToolCallGap")


def test_repeat_after_a_lost_session_names_the_first_decision(tmp_path: Path) -> None:
    def script(request: ModelRequest) -> Reply:
        tool = next(steps)
        if tool == "end the session":  # This loss shows only when the next call has started.
            crm.sessions.clear()
            tool = "delete"
        return Call(tool, {"task": tool}) if tool in request.tools else tool

    steps = iter(["read", "delete", "read", "end the session", "read", "delete", "Done."])
    with ExitStack() as stack:
        model = stack.enter_context(scripted_model(script))
        crm = stack.enter_context(session_server())
        url = crm.url.replace("127.0.0.1", "localhost")
        commit_agents(
            tmp_path,
            model.url,
            manifest("RemoteMCPServer", "crm", description="d", url=url),
            template("lead", _bind("read"), _bind("delete", approval=True)),
        )
        settings = Settings(
            repo=str(tmp_path / "repo"),
            state=tmp_path / "state",
            audit=tmp_path / "audit",
            secrets=tmp_path / "secrets.yaml",
            listen="127.0.0.1:0",
        )
        server = stack.enter_context(serve(settings))
        chat = stack.enter_context(open_chat(server.address, "lead"))
        waiting = chat.send("Go.")
        crm.sessions.clear()
        chat.client.send(NAMESPACE, chat.id, "approve", task_id=waiting.id)
        shown = call("transcript", chat.id, "-o", "json", "-n", NAMESPACE, "--server", server.address)

    assert crm.tasks == ["read", "read", "read", "delete"]
    [request] = pending_calls(waiting.status)
    records = map(json.loads, (tmp_path / "audit").read_text().splitlines())
    lines = [record for record in records if record.get("id") == request.id]
    approved = ("ToolCall", "approved", "local")
    assert [(line["call"], line.get("approval"), line.get("decidedBy")) for line in lines] == [
        approved,
        ("ToolCallNotSent", None, None),
        approved,
    ]
    [turn] = json.loads(shown.out)["tasks"]
    deletions = [
        (each["status"], each["approval"]["by"]) for each in turn["calls"] if each["name"] == "delete"
    ]
    assert deletions == [("refused", "local"), ("refused", "local"), ("completed", "local")]
