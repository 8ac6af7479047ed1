"""Have a second person sign the call of a Shared sub-agent, with real runtimes and a real MCP server."""

from __future__ import annotations

from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from kagent_apply import Client, Decision, RequestError, Settings, serve
from kagent_local.conformance.mcp_server import serving_mcp
from kagent_local.conformance.model import Call, ModelRequest, Reply, scripted_model
from kagent_runtime.protocol import replay_events, reply_text
from kagent_runtime.protocol.approvals import pending_calls
from tests.apply.agents.harness import TIMEOUT, binding, commit_agents, manifest, template
from tests.apply.revisions.harness import HARNESS, NAMESPACE
from tests.apply.server.a2a_agent import write_access_file
from tests.support import long_cases

pytestmark = [pytest.mark.server, pytest.mark.usefixtures("forked_supervisors")]

TOKENS = {"rep": "r" * 40, "lead": "l" * 40}
POLICY = {
    "rules": [
        {"subjects": ["rep"], "namespaces": [NAMESPACE], "agents": ["helpdesk"], "verbs": ["*"]},
        {"subjects": ["lead"], "namespaces": [NAMESPACE], "agents": ["helpdesk"], "verbs": ["approve"]},
    ],
    "requireApprover": [{"namespaces": [NAMESPACE]}],
}


def _script(request: ModelRequest) -> Reply:
    if request.results:
        return "Done."
    if "erase" in request.tools:
        return [Call("erase", {"customer": "Müller"})]
    return [Call("gdpr", {"task": "Erase the customer."})]


@pytest.mark.parametrize("engine", ["python", *long_cases(["claude", "codex"])])
def test_call_of_a_sub_agent_runs_once_a_lead_has_signed(engine: str, tmp_path: Path) -> None:
    server_ref = {"kind": "RemoteMCPServer", "name": "crm"}
    erase: dict[str, Any] = {"mcp": {"server": server_ref, "tools": ["erase"], "requireApproval": True}}
    tokens = [{"subject": subject, "token": token} for subject, token in TOKENS.items()]
    with ExitStack() as stack:
        model = stack.enter_context(scripted_model(_script))
        crm = stack.enter_context(serving_mcp(["erase"]))
        commit_agents(
            tmp_path,
            model.url,
            manifest(
                "RemoteMCPServer", "crm", description="d", url=crm.url.replace("127.0.0.1", "localhost")
            ),
            template("helpdesk", binding("gdpr", "eraser", "Shared")),
            template("eraser", erase),
            variant=engine,
        )
        settings = Settings(
            repo=str(tmp_path / "repo"),
            state=tmp_path / "state",
            secrets=tmp_path / "secrets.yaml",
            listen="127.0.0.1:0",
            tokens=write_access_file(tmp_path / "tokens", kind="TokenList", spec={"tokens": tokens}),
            policy=write_access_file(tmp_path / "policy", kind="AccessPolicy", spec=POLICY),
        )
        server = stack.enter_context(serve(settings))
        rep = stack.enter_context(Client(server.address, token=TOKENS["rep"], timeout=TIMEOUT))
        lead = stack.enter_context(Client(server.address, token=TOKENS["lead"], timeout=TIMEOUT))

        # The rule lists only the parent, which may still call its sub-agent.
        with pytest.raises(RequestError, match="PERMISSION_DENIED"):
            rep.create(NAMESPACE, harness=HARNESS, template="eraser")
        instance = rep.create(NAMESPACE, harness=HARNESS, template="helpdesk")
        task = rep.send(NAMESPACE, instance.id, "Forget Müller.")
        decisions = [Decision(call, True) for call in pending_calls(task.status)]
        with pytest.raises(RequestError) as refusal:
            rep.send(NAMESPACE, instance.id, decisions)
        assert refusal.value.reason == "APPROVER_REQUIRED"
        assert not crm.calls

        (approval,) = lead.list_approvals().approvals
        (call,) = approval.calls
        assert (call.sub_agent, call.server, call.tool) == ("gdpr", "crm", "erase")
        lead.decide_approval(NAMESPACE, instance.id, decisions)
        finished = replay_events(rep.wait_for_decision(NAMESPACE, instance.id, task))
        assert reply_text(finished) == "Done."
        assert [received.tool for received in crm.calls] == ["erase"]
