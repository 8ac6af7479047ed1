"""What kagent 1.1 refuses gets at least a warning on `kagent/v1`, including each clash of tool names."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from tests.render.shop import IMAGE, SECRET_HEADER, KagentShop, Shop, sub_agent

INLINE = "spec.template.inline"


@pytest.fixture
def shop(tmp_path: Path) -> KagentShop:
    return KagentShop(tmp_path)


def refused(field: str) -> list[tuple[str, str, str]]:
    return [("warning", "RefusedByKagent", field)]


def bind(*tools: str, server: str = "orders", **more: Any) -> dict[str, Any]:
    listed = {"tools": list(tools)} if tools else {}
    return {"mcp": {"server": {"name": server}, **listed, **more}}


def as_tool(template: str, name: str = "helper") -> dict[str, Any]:
    return {"subAgent": sub_agent(template)["subAgent"] | {"name": name, "mode": "AsTool"}}


def variables(*names: str) -> dict[str, Any]:
    return {"env": [{"name": name, "value": "1"} for name in names]}


def dropping(*capabilities: str) -> dict[str, Any]:
    return {"securityContext": {"capabilities": {"drop": list(capabilities)}}}


@pytest.mark.parametrize(
    ("engine", "settings", "field"),
    [
        ("kagent", {"resources": {"cpu": 0.5}}, "spec.resources.cpu"),
        ("kagent", {"workload": {"args": []}}, "spec.workload.args"),
        ("codex", {"workload": {"command": ["/codex"]}}, "spec.workload.command"),
        ("kagent", dropping("ALL", "CAP_CHOWN"), "spec.securityContext.capabilities.drop[1]"),
        ("kagent", dropping("chown"), "spec.securityContext.capabilities.drop[0]"),
        ("kagent", variables("KAGENT_IDLE_TIMEOUT"), "spec.env[0].name"),
        ("claude", variables("CLAUDE_CODE_MAX_RETRIES"), "spec.env[0].name"),
        ("kagent", variables(*(f"V{number}" for number in range(21))), "spec.env"),
    ],
)
def test_harness(shop: KagentShop, engine: str, settings: Any, field: str) -> None:
    shop.use_engine(engine)
    shop.harness.update(settings)
    assert shop.problems() == refused(field)


@pytest.mark.parametrize(
    ("engine", "settings"),
    [
        ("kagent", {"resources": {"cpu": "0.5"}}),
        ("kagent", dropping("ALL", "NET_RAW")),
        ("kagent", variables(*(f"V{number}" for number in range(20)))),
        ("claude", variables("OTEL_LOG_FORMAT")),
    ],
)
def test_similar_harness_is_accepted(shop: KagentShop, engine: str, settings: Any) -> None:
    shop.use_engine(engine)
    shop.harness.update(settings)
    assert shop.problems() == []


@pytest.mark.parametrize(
    ("settings", "field"),
    [
        ({"openAI": {"temperature": "2.1"}}, "spec.openAI.temperature"),
        ({"provider": "Anthropic", "anthropic": {"topP": "-0.1"}}, "spec.anthropic.topP"),
    ],
)
def test_model(shop: KagentShop, settings: Any, field: str) -> None:
    shop.model.update(settings)
    assert shop.problems() == refused(field)


@pytest.mark.parametrize(
    ("model", "schema", "is_refused"),
    [
        ("gpt", {"type": "integer", "format": "int32"}, True),
        ("gpt", {"type": "string", "format": "uri"}, True),
        ("gpt", {"type": ["string", "null"], "format": "date"}, False),
        ("gpt", {"type": "array"}, False),
        ("gemini-3", {"type": "array"}, True),
        ("google/gemini-3", {"type": ["string", "integer"]}, True),
    ],
)
def test_output_schema(shop: KagentShop, model: str, schema: Any, is_refused: bool) -> None:
    shop.model["model"] = model
    shop.inline["outputSchema"] = {"type": "object", "properties": {"a": schema}}
    assert shop.problems() == (refused(f"{INLINE}.outputSchema.properties.a") if is_refused else [])


def test_approval_in_a_sub_agent_that_is_a_tool(shop: KagentShop) -> None:
    shop.add_template("payer", systemPrompt="Pay.", tools=[bind("refund", requireApproval=True)])
    shop.inline["tools"] = [sub_agent("payer")]
    assert shop.problems() == []
    shop.inline["tools"] = [as_tool("payer")]
    assert shop.problems() == refused("spec.tools[0].mcp.requireApproval")


def test_sub_agent_as_a_tool_of_claude(shop: KagentShop) -> None:
    shop.use_engine("claude")
    shop.add_template("stock", systemPrompt="Count.")
    shop.inline["tools"] = [as_tool("stock")]
    assert shop.problems() == refused(f"{INLINE}.tools[0].subAgent.mode")


def test_one_template_as_two_sub_agents(shop: KagentShop) -> None:
    shop.add_template("stock", systemPrompt="Count.")
    shop.inline["tools"] = [as_tool("stock"), as_tool("stock", "second")]
    assert shop.problems() == refused(f"{INLINE}.tools[1].subAgent.templateRef.name")


@pytest.mark.parametrize("settings", [{}, {"tokenPassthrough": True}])
def test_policy_credential_for_the_host_of_a_model(shop: KagentShop, settings: Any) -> None:
    if settings:
        shop.add("ModelConfig", "model", model="gpt", **settings)
    shop.allow({"origin": "https://api.openai.com", "rules": [SECRET_HEADER]})
    assert shop.problems() == refused("spec.destinations[0].rules[0]")


SECRET_REF = {"name": "X-Key", "valueFrom": {"type": "Secret", "name": "orders", "key": "token"}}
FIXED = {"name": "X-Team", "value": "a"}


@pytest.mark.parametrize(
    ("engine", "settings", "fields"),
    [
        ("kagent", {"url": "https://orders.example.com/#x"}, []),
        ("kagent", {"url": "https://orders.example.com/#x", "headersFrom": [SECRET_REF]}, ["spec.url"]),
        ("codex", {"url": "https://orders.example.com/#x"}, ["spec.url"]),
        ("claude", {"headersFrom": [FIXED, FIXED]}, ["spec.headersFrom[1].name"]),
        ("kagent", {"tokenPassthrough": True, "headersFrom": [FIXED]}, []),
    ],
)
def test_server(shop: KagentShop, engine: str, settings: Any, fields: list[str]) -> None:
    shop.use_engine(engine)
    shop.inline["tools"] = [bind()]
    shop.server.update(settings)
    refusals = [field for _, reason, field in shop.problems() if reason == "RefusedByKagent"]
    assert refusals == fields


def test_fragment_in_the_url_of_a_model_with_a_key(shop: KagentShop) -> None:
    shop.model["openAI"] = {"baseUrl": "https://llm.example.com/v1#x"}
    assert shop.problems() == refused("spec.openAI.baseUrl")


@pytest.mark.parametrize(
    ("provider", "header", "is_refused"),
    [
        ("OpenAI", "Authorization", True),
        ("Anthropic", "X-Api-Key", True),
        ("Anthropic", "Authorization", False),
    ],
)
def test_header_that_the_callers_token_replaces(
    shop: KagentShop, provider: str, header: str, is_refused: bool
) -> None:
    del shop.model["apiKeySecret"], shop.model["apiKeySecretKey"]
    shop.model.update(provider=provider, tokenPassthrough=True, defaultHeaders={header: "x"})
    assert (refused(f"spec.defaultHeaders.{header}")[0] in shop.problems()) is is_refused


def test_harness_without_an_agent(shop: KagentShop) -> None:
    shop.add("Harness", "spare", **shop.harness, resources={"cpu": 0.5})
    assert shop.problems() == refused("spec.resources.cpu")
    # kagent checks variables only when it compiles an agent.
    shop.objects["Harness-spare"]["spec"]["env"] = [{"name": "KAGENT_IDLE_TIMEOUT", "value": "1m"}]
    assert shop.problems() == refused("spec.resources.cpu")


def test_show_does_not_present_a_refused_agent_as_healthy(shop: KagentShop) -> None:
    shop.model["openAI"] = {"temperature": "2.5"}
    shop.lock()
    shown = shop.run("show")
    assert (shown.status, "RefusedByKagent" in shown.err) == (0, True)


def test_workspace_of_an_own_image(shop: KagentShop) -> None:
    shop.use_engine("byo")
    shop.agent["workspace"] = {"repositories": [{"url": "https://git.example.com/a.git", "ref": "1" * 40}]}
    assert refused("spec.workspace.repositories[0]")[0] in shop.problems()


def test_tool_that_is_listed_with_and_without_approval(shop: KagentShop) -> None:
    shop.inline["tools"] = [bind("refund"), bind("refund", requireApproval=True)]
    assert shop.problems() == [("error", "NameInvalid", f"{INLINE}.tools[1].mcp.tools[0]")]


@pytest.mark.parametrize(
    ("tools", "field"),
    [
        ([bind(), bind("refund", requireApproval=True)], "tools[1].mcp.tools[0]"),
        ([bind(), bind(requireApproval=True)], "tools[1].mcp"),
        ([bind("write_file")], "tools[0].mcp.tools[0]"),
    ],
)
def test_clash_is_an_error_only_for_the_image_that_we_know(shop: KagentShop, tools: Any, field: str) -> None:
    shop.inline["tools"] = tools
    assert shop.problems() == [("error", "NameInvalid", f"{INLINE}.{field}")]
    shop.harness["workload"] = {"image": IMAGE}
    assert shop.problems() == [("warning", "NameInvalid", f"{INLINE}.{field}")]


def test_clash_in_a_sub_agent_with_a_tool_that_can_be_turned_off(shop: KagentShop) -> None:
    shop.add_template("stock", systemPrompt="Count.", tools=[bind("bash")])
    shop.inline["tools"] = [sub_agent("stock")]
    assert shop.problems() == [("warning", "NameInvalid", "spec.tools[0].mcp.tools[0]")]


def test_clash_between_the_pins_of_two_servers(shop: KagentShop) -> None:
    shop.add("RemoteMCPServer", "wiki", description="d", url="https://wiki.example.com/mcp")
    shop.inline["tools"] = [bind(), bind(server="wiki")]
    assert shop.problems() == []
    tools = [{"name": "list_issues", "inputSchema": {"type": "object"}}]
    pin = {"apiVersion": "render.kagent.dev/v1alpha1", "kind": "ToolPin", "spec": {"tools": tools}}
    directory = shop.root / ".kagent/tools/shop"
    directory.mkdir(parents=True)
    for name in ("orders", "wiki"):
        (directory / f"{name}.yaml").write_text(json.dumps(pin))
    assert shop.problems() == [("error", "NameInvalid", f"{INLINE}.tools[1].mcp")]


def test_harness_without_an_agent_is_no_concern_of_kagent_on_our_own_server(tmp_path: Path) -> None:
    shop = Shop(tmp_path)
    shop.add("Harness", "spare", **shop.harness, resources={"cpu": 0.5})
    assert "RefusedByKagent" not in shop.run("render").err


@pytest.mark.parametrize(
    ("name", "is_refused"), [("clerk.v2", True), (f"{'a' * 49}.b", True), (f"{'a' * 50}.b", False)]
)
def test_dot_in_the_name_of_an_agent(shop: KagentShop, name: str, is_refused: bool) -> None:
    shop.objects["Agent-clerk"]["metadata"]["name"] = name
    assert shop.problems() == (refused("metadata.name") if is_refused else [])


@pytest.mark.parametrize(
    ("settings", "field"),
    [
        ({"model": "gpt://folder/small/latest"}, "spec.model"),
        ({"defaultHeaders": {"Referer": "http://10.0.0.1"}}, "spec.defaultHeaders.Referer"),
    ],
)
def test_url_without_an_egress_rule_is_an_error(shop: KagentShop, settings: Any, field: str) -> None:
    shop.model.update(settings)
    assert shop.problems() == [("error", "EgressUnsupported", field)]


def test_collector_without_an_egress_rule_is_an_error(shop: KagentShop) -> None:
    shop.harness["env"] = [{"name": "OTEL_EXPORTER_OTLP_ENDPOINT", "value": "http://10.0.0.1:4318"}]
    assert ("error", "EgressUnsupported", "spec.env[0].value") in shop.problems()
