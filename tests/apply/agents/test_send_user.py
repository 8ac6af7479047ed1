"""Test that an MCP server or a model learns whose task it serves, through the real server and runtimes."""

from __future__ import annotations

import json
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import pytest
import uvicorn
from a2a.types import a2a_pb2, a2a_pb2_grpc
from grpc import insecure_channel

from kagent_apply import Client, Decision, Settings, serve
from kagent_apply.api.end_users import END_USER_HEADER
from kagent_local.conformance.mcp_server import serving_mcp
from kagent_local.conformance.model import Call, ModelRequest, Raw, Reply, scripted_model
from kagent_runtime.models.requests import OWNER_HEADER
from kagent_runtime.protocol import USER_HEADER, USER_KEY, read_failure, reply_text
from kagent_runtime.protocol.approvals import pending_calls
from tests.apply.agents.harness import TIMEOUT, binding, commit_agents, manifest, template
from tests.apply.revisions.harness import HARNESS, NAMESPACE, Upstream
from tests.apply.server.a2a_agent import write_access_file
from tests.docs.markdown import code_blocks, read_page
from tests.polling import wait_until
from tests.ports import free_port
from tests.running import tree
from tests.support import long_cases

pytestmark = [pytest.mark.server, pytest.mark.usefixtures("forked_supervisors")]

TOKENS = {"portal": "p" * 40, "lead": "l" * 40, "Jürgen": "j" * 40, "shop": "s" * 40}
POLICY = {
    "rules": [
        {"subjects": ["portal", "shop"], "namespaces": [NAMESPACE], "endUsers": ["*"], "verbs": ["*"]},
        {"subjects": ["Jürgen"], "namespaces": [NAMESPACE], "verbs": ["*"]},
        {"subjects": ["lead"], "namespaces": [NAMESPACE], "verbs": ["approve"]},
    ],
    "requireApprover": [{"namespaces": [NAMESPACE]}],
}
OWNER = {"subject": "portal", "endUser": "customer-17"}
FORGED = {"subject": "portal", "endUser": "someone-else"}


def _script(request: ModelRequest) -> Reply:
    """Call the tools that the message names, and repeat their results. A sub-agent is told to look up."""
    if request.results:
        return " ".join(request.results)
    arguments = {"task": "lookup", "number": "1001", "_meta": {USER_KEY: FORGED}}
    return [Call(name, arguments) for name in request.prompt.split()]


def _server(name: str, url: str, *, sends_user: bool, **spec: Any) -> dict[str, Any]:
    url = url.replace("127.0.0.1", "localhost")
    server = manifest("RemoteMCPServer", name, description="d", url=url, **spec)
    if sends_user:
        server["metadata"]["annotations"] = {"render.kagent.dev/send-user": "true"}
    return server


def _bind(server: str, tool: str, *, approval: bool = False) -> dict[str, Any]:
    reference = {"kind": "RemoteMCPServer", "name": server}
    return {"mcp": {"server": reference, "tools": [tool], "requireApproval": approval}}


def _settings(place: Path) -> Settings:
    tokens = [{"subject": subject, "token": token} for subject, token in TOKENS.items()]
    return Settings(
        repo=str(place / "repo"),
        state=place / "state",
        secrets=place / "secrets.yaml",
        listen="127.0.0.1:0",
        tokens=write_access_file(place / "tokens", kind="TokenList", spec={"tokens": tokens}),
        policy=write_access_file(place / "policy", kind="AccessPolicy", spec=POLICY),
    )


def _connect(address: str, subject: str, end_user: str | None = None) -> Client:
    return Client(address, token=TOKENS[subject], end_user=end_user, timeout=TIMEOUT)


def _send_forged(address: str, instance_id: str, text: str) -> None:
    """Send a message as the owner, with another name in its metadata and in the runtime's header."""
    message = a2a_pb2.Message(message_id="forged", role=a2a_pb2.ROLE_USER, parts=[a2a_pb2.Part(text=text)])
    message.metadata.update({USER_KEY: FORGED, USER_HEADER: FORGED})
    headers = [
        ("authorization", f"Bearer {TOKENS['portal']}"),
        (END_USER_HEADER, OWNER["endUser"]),
        (USER_HEADER, json.dumps(FORGED)),
        (OWNER_HEADER, "portal/someone-else"),
    ]
    request = a2a_pb2.SendMessageRequest(tenant=f"{NAMESPACE}/{instance_id}", message=message)
    with insecure_channel(address) as channel:
        stub = a2a_pb2_grpc.A2AServiceStub(channel)  # type: ignore[no-untyped-call]
        stub.SendMessage(request, metadata=headers, timeout=TIMEOUT)


@pytest.mark.parametrize("engine", ["python", *long_cases(["claude", "codex"])])
def test_server_learns_the_owner_from_every_agent_of_a_tree(engine: str, tmp_path: Path) -> None:
    with ExitStack() as stack:
        model = stack.enter_context(scripted_model(_script))
        orders = stack.enter_context(serving_mcp(["lookup", "refund"]))
        weather = stack.enter_context(serving_mcp(["forecast"]))
        tools = [_bind("orders", "lookup"), _bind("orders", "refund", approval=True)]
        tools += [
            _bind("weather", "forecast"),
            binding("near", "checker", "Shared"),
            binding("far", "checker"),
        ]
        for edition in "old", "new":
            commit_agents(
                tmp_path / edition,
                model.url,
                _server("orders", orders.url, sends_user=edition == "new"),
                _server("weather", weather.url, sends_user=False),
                template("clerk", *tools),
                template("checker", _bind("orders", "lookup")),
                variant=engine,
            )
        server = stack.enter_context(serve(_settings(tmp_path / "old")))
        portal = stack.enter_context(_connect(server.address, "portal", OWNER["endUser"]))
        lead = stack.enter_context(_connect(server.address, "lead"))

        def take_names() -> list[object]:
            names = [call.meta.get(USER_KEY) for call in orders.calls]
            orders.calls.clear()
            return names

        # A conversation from before the annotation sends no name until it is updated.
        instance = portal.create(NAMESPACE, harness=HARNESS, template="clerk")
        Upstream(tmp_path / "old/repo").commit(tree(tmp_path / "new/source"))
        server.reload()
        wait_until(
            lambda: portal.update(NAMESPACE, instance.id, dry_run=True),
            lambda move: move.revision != move.previous_revision,
        )
        portal.send(NAMESPACE, instance.id, "lookup")
        assert take_names() == [None]
        portal.update(NAMESPACE, instance.id)
        _send_forged(server.address, instance.id, "lookup near far forecast")
        assert take_names() == [OWNER] * 3

        waiting = portal.send(NAMESPACE, instance.id, "refund")
        decisions = [Decision(call, True) for call in pending_calls(waiting.status)]
        lead.decide_approval(NAMESPACE, instance.id, decisions)
        list(portal.wait_for_decision(NAMESPACE, instance.id, waiting))
        assert take_names() == [OWNER]

        fork = portal.fork(NAMESPACE, portal.create_checkpoint(NAMESPACE, instance.id).id)
        portal.send(NAMESPACE, fork.id, "lookup near far")
        assert take_names() == [OWNER] * 3

    assert weather.called == ["forecast"]
    others = [weather.headers, weather.calls[0].meta, [(each.headers, each.body) for each in model.requests]]
    assert OWNER["endUser"] not in str(others)


@pytest.mark.parametrize("engine", ["python", *long_cases(["claude", "codex"])])
def test_gateway_can_keep_a_budget_for_each_end_user(engine: str, tmp_path: Path) -> None:
    def gateway(request: ModelRequest) -> Reply:
        if request.headers.get(OWNER_HEADER) == "portal/spender":
            return Raw(429, json.dumps({"error": {"message": "Over budget.", "type": "budget_exceeded"}}))
        if "You are the clerk" in request.system:
            return _script(request)
        return "Done."

    checker = template("checker")
    checker["spec"]["modelConfig"] = {"name": "named"}
    clerk = template("clerk", binding("near", "checker", "Shared"), binding("far", "checker"))
    with scripted_model(gateway) as model, ExitStack() as stack:
        commit_agents(tmp_path, model.url, clerk, checker, variant=engine, named_model=True)
        server = stack.enter_context(serve(_settings(tmp_path)))

        def take_owners() -> list[str | None]:
            owners = [request.headers.get(OWNER_HEADER) for request in model.requests]
            model.requests.clear()
            return owners

        def ask(subject: str, end_user: str | None) -> a2a_pb2.Task:
            with _connect(server.address, subject, end_user) as client:
                instance = client.create(NAMESPACE, harness=HARNESS, template="checker")
                return client.send(NAMESPACE, instance.id, "Hello.")

        # Only the sub-agents have the model that asks for the name.
        portal = stack.enter_context(_connect(server.address, "portal", OWNER["endUser"]))
        instance = portal.create(NAMESPACE, harness=HARNESS, template="clerk")
        _send_forged(server.address, instance.id, "near far")
        assert take_owners() == [None, "portal/customer-17", "portal/customer-17", None]

        failure = read_failure(ask("portal", "spender").status)
        assert failure is not None
        assert (failure.reason, take_owners()) == ("MODEL_RATE_LIMITED", ["portal/spender"])
        assert (reply_text(ask("shop", "spender")), take_owners()) == ("Done.", ["shop/spender"])
        assert (reply_text(ask("Jürgen", None)), take_owners()) == ("Done.", ["J%C3%BCrgen"])


@contextmanager
def _serve_the_guides_example() -> Iterator[str]:
    """Run the tool server that the guide shows, and yield its URL."""
    [block] = (each for each in code_blocks(read_page("docs/guides/tools.md")) if "MCPServer(" in each.text)
    names: dict[str, Any] = {}
    exec(block.text, names)
    port = free_port()
    app = names["server"].streamable_http_app()
    server = uvicorn.Server(uvicorn.Config(app, port=port, log_level="critical", timeout_graceful_shutdown=1))
    thread = threading.Thread(target=server.run, daemon=True)
    thread.start()
    try:
        wait_until(lambda: server.started)
        yield f"http://127.0.0.1:{port}/mcp"
    finally:
        server.should_exit = True
        thread.join()


def test_the_guides_check_keeps_customers_apart(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("AGENT_TOKEN", "of-the-agent")
    with ExitStack() as stack:
        model = stack.enter_context(scripted_model(_script))
        url = stack.enter_context(_serve_the_guides_example())
        header = {"name": "Authorization", "valueFrom": {"type": "Secret", "name": "orders", "key": "header"}}
        commit_agents(
            tmp_path,
            model.url,
            _server("orders", url, sends_user=True, headersFrom=[header]),
            _server("unnamed", url, sends_user=False, headersFrom=[header]),
            _server("anonymous", url, sends_user=True),
            *(template(name, _bind(name, "get_order")) for name in ("orders", "unnamed", "anonymous")),
        )
        secret = {"kind": "Secret", "metadata": {"name": "orders"}}
        with (tmp_path / "secrets.yaml").open("a") as secrets:
            secrets.write("---\n" + json.dumps({**secret, "stringData": {"header": "Bearer of-the-agent"}}))
        server = stack.enter_context(serve(_settings(tmp_path)))

        def ask(agent: str, subject: str, end_user: str | None) -> str:
            with _connect(server.address, subject, end_user) as client:
                instance = client.create(NAMESPACE, harness=HARNESS, template=agent)
                return reply_text(client.send(NAMESPACE, instance.id, "get_order"))

        assert "shipped" in ask("orders", "portal", "customer-17")
        assert "no such order" in ask("orders", "portal", "customer-18")
        assert "Only the portal's customers" in ask("orders", "shop", "customer-17")
        assert "names no customer" in ask("orders", "Jürgen", None)
        assert "names no customer" in ask("unnamed", "portal", "customer-17")
        assert "not authenticated" in ask("anonymous", "portal", "customer-17")
