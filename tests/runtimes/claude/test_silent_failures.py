"""Confirm that each adapter error matches a silent failure in Claude Code.

Each case runs despite its error. If a newer CLI fixes the behavior, the test fails and the check can be
removed.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import pytest

from kagent_render.api.hub import SecretKeyRef
from tests.compile.boundaries import agent, template
from tests.compile.claude import claude
from tests.manifests import model, server
from tests.runtimes.claude.actor import Actor
from tests.runtimes.claude.dialogues import delegate
from tests.runtimes.claude.launcher import Turn
from tests.runtimes.claude.model_server import ModelRequest, Reply, serving_model
from tests.runtimes.mcp_server import McpServer, serving_mcp
from tests.runtimes.repository import mcp_binding

pytestmark = pytest.mark.server

LONG = "t" * 120
SERVED = ["find", "a.b", "a_b", LONG]
UNSUPPORTED, INVALID, PROVIDER = "CapabilityUnsupported", "NameInvalid", "ProviderUnsupported"
TEMPLATE, CONFIG, REMOTE = "AgentTemplate/lead", "ModelConfig/claude", "RemoteMCPServer/server"


@dataclass(frozen=True)
class Observation:
    turn: Turn
    requests: list[ModelRequest]
    server: McpServer

    @property
    def root(self) -> ModelRequest:
        return self.requests[0]

    @property
    def child(self) -> ModelRequest:
        return next(model_request for model_request in self.requests if "Help." in model_request.prompt)

    @property
    def connected(self) -> list[str]:
        return [found["name"] for found in self.turn.init["mcp_servers"]]


@dataclass(frozen=True)
class Case:
    """A configuration, its expected (reason, object, field), and a predicate that detects the failure.

    `name`, `query` and `headers` configure the MCP server. `llm`, `more` and `block` configure the root's
    model. `child` and `child_llm` configure the Shared agent's model.
    """

    expected: tuple[str, str, str]
    is_observed: Callable[[Observation], bool]
    tools: tuple[str, ...] = ("find",)
    name: str = "server"
    query: str = ""
    headers: str = ""
    prompt: str = "Act."
    llm: str = "m"
    more: str = ""
    block: str = ""
    child: str | None = None
    child_llm: str = "m"

    def manifests(self, model_url: str, mcp_url: str) -> tuple[str, ...]:
        tools = [mcp_binding(self.name, *self.tools)]
        if self.child is not None:
            tools.append(agent("near", of="aide"))
        endpoint = f"anthropic: {{baseUrl: '{model_url}'}}"
        return (
            template("lead", f"tools: [{', '.join(tools)}]", f"systemPrompt: '{self.prompt}'"),
            template("aide", prompt="systemPrompt: Help.").replace("{name: model}", "{name: other}"),
            server(
                f"{{description: d, url: '{mcp_url}{self.query}', headersFrom: [{self.headers}]}}", self.name
            ),
            model(f"{{provider: Anthropic, model: {self.child_llm}, {self.child or ''}{endpoint}}}", "other"),
        )

    def model(self, url: str) -> str:
        return (
            f"{{provider: Anthropic, model: '{self.llm}', apiKeySecret: llm, apiKeySecretKey: token,"
            f" anthropic: {{baseUrl: '{url}'{self.block}}}{self.more}}}"
        )


CASES = {
    "reserved server is dropped": Case(
        (INVALID, TEMPLATE, "spec.tools[0].mcp"), lambda seen: seen.connected == [], name="workspace"
    ),
    "reserved server loses its tools": Case(
        (INVALID, TEMPLATE, "spec.tools[0].mcp"),
        lambda seen: (seen.connected, seen.root.tools) == (["ide"], []),
        name="ide",
    ),
    "tool is renamed": Case(
        (INVALID, TEMPLATE, "spec.tools[0].mcp.tools[0]"),
        lambda seen: "mcp__server__a.b" not in seen.root.tools,
        tools=("a.b",),
    ),
    "long tool name is dropped": Case(
        (INVALID, TEMPLATE, "spec.tools[0].mcp.tools[0]"),
        lambda seen: (seen.connected, seen.root.tools) == (["server"], []),
        tools=(LONG,),
    ),
    "header variable is expanded": Case(
        (UNSUPPORTED, REMOTE, "spec.headersFrom[0]"),
        lambda seen: seen.server.headers[0]["x"].startswith("/"),
        headers="{name: X, value: '${HOME}'}",
    ),
    "header is trimmed": Case(
        (UNSUPPORTED, REMOTE, "spec.headersFrom[0]"),
        lambda seen: seen.server.headers[0]["x"] == "a",
        headers="{name: X, value: ' a '}",
    ),
    "invalid header disables server": Case(
        (UNSUPPORTED, REMOTE, "spec.headersFrom[0]"),
        lambda seen: seen.root.tools == [],
        headers="{name: 'X Y', value: a}",
    ),
    "reserved header is overwritten": Case(
        (UNSUPPORTED, REMOTE, "spec.headersFrom[0]"),
        lambda seen: seen.server.headers[0]["content-type"] == "application/json",
        headers="{name: Content-Type, value: text/plain}",
    ),
    "child model alias is replaced": Case(
        (PROVIDER, "ModelConfig/other", "spec.model"),
        lambda seen: seen.child.body["model"] == "m",
        child="apiKeySecret: llm, apiKeySecretKey: token, ",
        child_llm="haiku",
    ),
    "model suffix is removed": Case(
        (PROVIDER, CONFIG, "spec.model"), lambda seen: seen.root.body["model"] == "m", llm="m[1m]"
    ),
    "model infix is removed": Case(
        (PROVIDER, CONFIG, "spec.model"), lambda seen: seen.root.body["model"] == "mx", llm="m[2m]x"
    ),
    "model name is trimmed": Case(
        (PROVIDER, CONFIG, "spec.model"),
        lambda seen: seen.root.body["model"] == "haiku",
        llm="haiku\ufeff",
    ),
    "reserved model header is overwritten": Case(
        (UNSUPPORTED, CONFIG, "spec.defaultHeaders.Anthropic-Beta"),
        lambda seen: "mine" not in seen.root.headers["anthropic-beta"],
        more=", defaultHeaders: {Anthropic-Beta: mine}",
    ),
    "header overrides API key": Case(
        (UNSUPPORTED, CONFIG, "spec.defaultHeaders.X-Api-Key"),
        lambda seen: seen.root.headers["x-api-key"] == "mine",
        more=", defaultHeaders: {X-Api-Key: mine}",
    ),
    "duplicate model header is dropped": Case(
        (UNSUPPORTED, CONFIG, "spec.defaultHeaders.x-a"),
        lambda seen: seen.root.headers["x-a"] == "b",
        more=", defaultHeaders: {X-A: a, x-a: b}",
    ),
    "newline injects a header": Case(
        (UNSUPPORTED, CONFIG, "spec.defaultHeaders.X"),
        lambda seen: seen.root.headers["y"] == "b",
        more=', defaultHeaders: {X: "a\\nY: b"}',
    ),
    "model option is ignored": Case(
        (UNSUPPORTED, CONFIG, "spec.anthropic.temperature"),
        lambda seen: "temperature" not in seen.root.body,
        block=", temperature: '0.5'",
    ),
    "empty prompt is replaced": Case(
        (UNSUPPORTED, TEMPLATE, "spec.systemPrompt"),
        lambda seen: "Assist with authorized security testing" in seen.root.prompt,
        prompt="",
    ),
    "child inherits key": Case(
        (PROVIDER, "AgentTemplate/aide", "spec.modelConfig.name"),
        lambda seen: seen.child.headers["x-api-key"] == "key",
        child="",
    ),
    "child key is ignored": Case(
        ("CredentialUnsupported", "AgentTemplate/aide", "spec.modelConfig.name"),
        lambda seen: seen.child.headers["x-api-key"] == seen.root.headers["x-api-key"],
        child="apiKeySecret: own, apiKeySecretKey: token, ",
    ),
}


@pytest.mark.parametrize("case", CASES.values(), ids=CASES)
def test_adapter_reports_silent_failure(case: Case, tmp_path: Path) -> None:
    def script(model_request: ModelRequest) -> Reply:
        return delegate("near") if "Agent" in model_request.tools and not model_request.results else "Done."

    with serving_mcp(SERVED) as mcp, serving_model(script) as model_server:
        manifests = case.manifests(model_server.url, mcp.url)
        boundary, diagnostics = claude(*manifests, llm=case.model(model_server.url), proven=False)
        env = {
            variable.name: "key" if isinstance(variable.value, SecretKeyRef) else variable.value
            for variable in boundary.env
        }
        turn = Actor(env).start(tmp_path)
    assert [
        (diagnostic.reason.value, str(diagnostic.object), diagnostic.field) for diagnostic in diagnostics
    ] == [case.expected]
    assert turn.status == 0
    assert case.is_observed(Observation(turn, model_server.requests, mcp))
