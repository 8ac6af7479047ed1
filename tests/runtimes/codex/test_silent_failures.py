"""Confirm that each adapter diagnostic matches a silent failure in Codex.

Each case runs despite its diagnostic. If a newer CLI fixes the behavior, the test fails and the check can
be removed.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

import pytest

from kagent_render.diagnostics.model import Diagnostic
from tests.compile.boundaries import agent, template
from tests.compile.codex import codex
from tests.manifests import model, server
from tests.runtimes.codex.actor import SECRETS, Actor
from tests.runtimes.codex.dialogues import RESOURCE_READERS, delegation, is_shared
from tests.runtimes.codex.launcher import Turn
from tests.runtimes.codex.model_server import ModelRequest, ModelServer, Text, serving_model
from tests.runtimes.mcp_server import McpServer, serving_mcp

pytestmark = pytest.mark.server

FIND = "{mcp: {server: {kind: RemoteMCPServer, name: server}, tools: [find]}}"
CHILD = agent("near", of="aide")
LONG = "t" * 116


@dataclass(frozen=True)
class Observation:
    turn: Turn
    requests: list[ModelRequest]
    server: McpServer

    @property
    def root(self) -> set[str]:
        """The root's tools, excluding agent and resource tools."""
        return {name for name in self.requests[0].tools if "multi_agent" not in name} - RESOURCE_READERS

    @property
    def shared(self) -> ModelRequest:
        """The Shared agent's first request."""
        return next(filter(is_shared, self.requests))

    @property
    def agents(self) -> str:
        properties = self.requests[0].offered("spawn_agent")["parameters"]["properties"]
        return str(properties.get("agent_type", {}).get("description", ""))

    def sent(self, name: str) -> str | None:
        return self.server.headers[0].get(name)


@dataclass(frozen=True)
class Case:
    """A configuration, its expected (reason, object, field), and a predicate that detects the failure."""

    texts: tuple[str, ...]
    expected: tuple[str, str, str]
    is_observed: Callable[[Observation], bool]
    spec: str = ""
    block: str = ""
    headers: str = ""


def lead_with_tools(tools: str, *more: str) -> tuple[str, ...]:
    return template("lead", f"tools: [{tools}]"), *more


def child_template(spec: str = "", prompt: str = "systemPrompt: Help.", llm: str = "model") -> str:
    return template("aide", spec, prompt).replace("{name: model}", f"{{name: {llm}}}")


UNSUPPORTED = "CapabilityUnsupported"
HEADER = (UNSUPPORTED, "RemoteMCPServer/server", "spec.headersFrom[0]")
CHOICE = "spec.modelConfig.name"
CASES: Mapping[str, Case] = {
    "agent with blank prompt is dropped": Case(
        lead_with_tools(CHILD, child_template(prompt='systemPrompt: " "')),
        (UNSUPPORTED, "AgentTemplate/aide", "spec.systemPrompt"),
        lambda seen: "near" not in seen.agents and seen.turn.status == 0,
    ),
    "agent with blank description is dropped": Case(
        lead_with_tools(CHILD.replace("description: Helps.", "description: ' '"), child_template()),
        ("InvalidSpec", "AgentTemplate/lead", "spec.tools[0].agent.description"),
        lambda seen: "near" not in seen.agents and seen.turn.status == 0,
    ),
    "child inherits tools": Case(
        lead_with_tools(f"{FIND}, {CHILD}", child_template()),
        (UNSUPPORTED, "AgentTemplate/lead", "spec.tools[1].agent"),
        lambda seen: "mcp__server.find" in seen.shared.tools,
    ),
    "parent gains child tools": Case(
        lead_with_tools(CHILD, child_template(f"tools: [{FIND}]")),
        (UNSUPPORTED, "AgentTemplate/aide", "spec.tools[0].mcp"),
        lambda seen: seen.root == {"mcp__server.find"},
    ),
    "child inherits effort": Case(
        lead_with_tools(CHILD, child_template(llm="other")),
        (UNSUPPORTED, "AgentTemplate/aide", CHOICE),
        lambda seen: seen.shared.body["reasoning"] == {"effort": "high"},
        block=", reasoningEffort: high",
    ),
    "child inherits endpoint": Case(
        lead_with_tools(CHILD, child_template(llm="elsewhere")),
        ("ProviderUnsupported", "AgentTemplate/aide", CHOICE),
        lambda seen: seen.shared.path == "/v1/responses",
    ),
    "reserved server is dropped": Case(
        lead_with_tools(FIND.replace("name: server", "name: codex.apps")),
        ("NameInvalid", "AgentTemplate/lead", "spec.tools[0].mcp"),
        lambda seen: seen.root == set() and seen.turn.status == 0,
    ),
    "tool is renamed": Case(
        lead_with_tools(FIND.replace("[find]", "[get-it]")),
        ("NameInvalid", "AgentTemplate/lead", "spec.tools[0].mcp.tools[0]"),
        lambda seen: seen.root == {"mcp__server.get_it"},
    ),
    "colliding tools get a hash": Case(
        lead_with_tools(FIND.replace("[find]", "[get_it, get-it]")),
        ("NameInvalid", "AgentTemplate/lead", "spec.tools[0].mcp.tools[1]"),
        lambda seen: len(seen.root) == 2 and "mcp__server.get_it" not in seen.root,
    ),
    "tool with a long name gets a hash": Case(
        lead_with_tools(FIND.replace("[find]", f"[{LONG}]")),
        ("NameInvalid", "AgentTemplate/lead", "spec.tools[0].mcp.tools[0]"),
        lambda seen: len(seen.root) == 1 and f"mcp__server.{LONG}" not in seen.root,
    ),
    "header is trimmed": Case(
        lead_with_tools(FIND),
        HEADER,
        lambda seen: seen.sent("x-a") == "v",
        headers="{name: X-A, value: ' v '}",
    ),
    "duplicate model header is dropped": Case(
        lead_with_tools(""),
        (UNSUPPORTED, "ModelConfig/gpt", "spec.defaultHeaders.x-a"),
        lambda seen: seen.requests[0].headers["x-a"] in ("v", "w"),
        spec=", defaultHeaders: {X-A: v, x-a: w}",
    ),
    "invalid header is dropped": Case(
        lead_with_tools(FIND),
        HEADER,
        lambda seen: seen.sent("x a") is None,
        headers="{name: 'X A', value: v}",
    ),
    "header with a line break is not sent": Case(
        lead_with_tools(FIND),
        HEADER,
        lambda seen: seen.sent("x-a") is None,
        headers='{name: X-A, value: "a\\nb"}',
    ),
    "reserved header is overwritten": Case(
        lead_with_tools(FIND),
        HEADER,
        lambda seen: seen.sent("accept") == "text/event-stream, application/json",
        headers="{name: Accept, value: text/x}",
    ),
    "duplicate header is dropped": Case(
        lead_with_tools(FIND),
        (UNSUPPORTED, "RemoteMCPServer/server", "spec.headersFrom[1]"),
        lambda seen: seen.sent("x-a") in ("v", "w"),
        headers="{name: X-A, value: v}, {name: x-a, value: w}",
    ),
    "reserved model header is overwritten": Case(
        lead_with_tools(""),
        (UNSUPPORTED, "ModelConfig/gpt", "spec.defaultHeaders.Authorization"),
        lambda seen: seen.requests[0].headers["authorization"] == "Bearer model-key",
        spec=", defaultHeaders: {Authorization: Basic}",
    ),
    "model header with a line break is not sent": Case(
        lead_with_tools(""),
        (UNSUPPORTED, "ModelConfig/gpt", "spec.defaultHeaders.X-A"),
        lambda seen: "x-a" not in seen.requests[0].headers,
        spec=', defaultHeaders: {X-A: "a\\nb"}',
    ),
    "model option is ignored": Case(
        lead_with_tools(""),
        (UNSUPPORTED, "ModelConfig/gpt", "spec.openAI.temperature"),
        lambda seen: "temperature" not in seen.requests[0].body,
        block=', temperature: "0.5"',
    ),
}


def compile_case(case: Case, model_server: ModelServer, mcp: McpServer) -> tuple[Actor, list[Diagnostic]]:

    def openai(spec: str, block: str, url: str = model_server.url) -> str:
        key = "apiKeySecret: llm, apiKeySecretKey: token"
        return f"{{model: m, {key}{spec}, openAI: {{apiFormat: responses, baseUrl: '{url}'{block}}}}}"

    spec = f"{{description: d, url: '{mcp.url}', headersFrom: [{case.headers}]}}"
    others = [
        model(openai("", ""), "other"),
        model(openai(case.spec, case.block, "http://127.0.0.1:9/v2"), "elsewhere"),
        server(spec),
        server(spec, "codex.apps"),
    ]
    boundary, diagnostics = codex(*case.texts, *others, llm=openai(case.spec, case.block), proven=False)
    env = {
        variable.name: variable.value
        if isinstance(variable.value, str)
        else SECRETS[variable.value.name, variable.value.key]
        for variable in boundary.env
    }
    return Actor(env), diagnostics


@pytest.mark.parametrize("case", CASES.values(), ids=CASES.keys())
def test_adapter_reports_silent_failure(tmp_path: Path, case: Case) -> None:
    with (
        serving_mcp(["find", "get-it", "get_it", LONG]) as mcp,
        serving_model(delegation("near", [Text("Found it.")])) as model_server,
    ):
        actor, diagnostics = compile_case(case, model_server, mcp)
        turn = actor.start(tmp_path)
    assert [
        (diagnostic.reason.value, str(diagnostic.object), diagnostic.field) for diagnostic in diagnostics
    ] == [case.expected]
    assert case.is_observed(Observation(turn, model_server.requests, mcp))


def test_model_cannot_read_installed_skill(tmp_path: Path) -> None:
    with serving_mcp([]) as mcp, serving_model(delegation(None, [])) as model_server:
        actor, _ = compile_case(Case(lead_with_tools(""), ("", "", ""), lambda _: True), model_server, mcp)
        skill = tmp_path / "config/skills/one/SKILL.md"
        skill.parent.mkdir(parents=True)
        skill.write_text("---\nname: one\ndescription: Says how.\n---\nDo it.\n")
        actor.start(tmp_path)
    assert model_server.requests[0].tools == []
    assert "Says how." not in str(model_server.requests[0].messages)
