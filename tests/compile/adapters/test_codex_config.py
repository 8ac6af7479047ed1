"""Tests for the configuration generated for Codex."""

from __future__ import annotations

import dataclasses
import tomllib
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from kagent_render.api.hub import ArtifactSource, OciSource, SecretKeyRef
from kagent_render.compile.adapters import codex as adapter
from kagent_render.compile.adapters.codex_config import dump_toml, model_endpoint, provider_table
from tests.compile.boundaries import Packages, agent, bundle, documents_of, env_of, skill, template
from tests.compile.codex import OPENAI, codex, config_of, file_of
from tests.manifests import model, reasons_and_fields, server

SERVER = server("{description: d, url: 'https://mcp.example.com/mcp'}")
HEADERS = (
    "[{name: X-Literal, value: text}, {name: Authorization, valueFrom: {type: Secret, name: s, key: k}}]"
)
CREDENTIAL = "KAGENT_CODEX_MCP_CREDENTIAL_999298F4463E2BD9"


EVENTS = "{description: d, url: 'https://mcp.example.com/sse', protocol: SSE}"

TEXTS = st.text(st.characters(exclude_categories=["Cs"]))


def mcp(*tools: str, name: str = "server") -> str:
    return f"{{mcp: {{server: {{kind: RemoteMCPServer, name: {name}}}, tools: [{', '.join(tools)}]}}}}"


def compile_valid(*texts: str, **more: Any) -> Any:
    boundary, diagnostics = codex(*texts, **more)
    assert diagnostics == []
    return boundary


def test_config_keys_and_order() -> None:
    tools = mcp("find")
    lead = template("lead", f"tools: [{tools}, {agent('near', of='aide', description='Bound.')}]")
    aide = template("aide", f"tools: [{tools}]", prompt="systemPrompt: Obey.")
    server_with_headers = SERVER.replace("url:", f"headersFrom: {HEADERS}, url:")
    assert list(config_of(compile_valid(lead, aide, server_with_headers)).items()) == [
        ("version", 3),
        ("codex_executable", "codex"),
        ("expected_codex_version", "1"),
        ("strict_version", True),
        ("model", "m"),
        ("provider", {"name": "openai", "base_url": "https://api.openai.com/v1"}),
        ("developer_instruction", "Act."),
        ("agents", {"near": {"description": "Bound.", "instruction": "Obey.", "model": "m"}}),
        (
            "mcp_servers",
            {
                "server": {
                    "url": "https://mcp.example.com/mcp",
                    "headers": {"X-Literal": "text", "Authorization": f"${{{CREDENTIAL}}}"},
                    "enabled_tools": ["find"],
                }
            },
        ),
        ("max_frame_bytes", 16777216),
        ("max_stderr_bytes", 65536),
        ("interrupt_grace_millis", 2000),
    ]


def test_omits_empty_sections() -> None:
    assert (
        not {"agents", "skill_resources", "mcp_servers"} & config_of(compile_valid(template("lead"))).keys()
    )


def test_single_agent_disables_spawning() -> None:
    boundary = compile_valid(template("lead"))
    assert list(documents_of(boundary)["KAGENT_FILES_JSON"]) == ["config.toml", "models.json"]
    assert file_of(boundary, "config.toml")["agents"] == {"enabled": False}


def test_writes_shared_agents_and_disables_built_in_ones() -> None:
    boundary = compile_valid(template("lead", f"tools: [{agent('worker', of='aide')}]"), template("aide"))
    assert list(documents_of(boundary)["KAGENT_FILES_JSON"]) == [
        "AGENTS.md",
        "agents/worker.toml",
        "config.toml",
        "models.json",
        "unavailable.toml",
    ]
    assert file_of(boundary, "agents/worker.toml") == {
        "name": "worker",
        "description": "Helps.",
        "developer_instructions": "Act.",
        "model": "m",
    }
    blocked = {"description": "Not available: spawning it fails.", "config_file": "unavailable.toml"}
    agents = file_of(boundary, "config.toml")["agents"]
    assert agents == {"max_depth": 1, "default": blocked, "explorer": blocked}
    assert file_of(boundary, "unavailable.toml") == {"model": "m", "model_reasoning_effort": "unavailable"}


def test_server_table() -> None:
    spec = (
        f"{{description: d, url: 'https://h/mcp', timeout: 5s, sseReadTimeout: 90s, headersFrom: {HEADERS}}}"
    )
    boundary = compile_valid(template("lead", f"tools: [{mcp('find', 'open')}]"), server(spec))
    assert file_of(boundary, "config.toml")["mcp_servers"] == {
        "server": {
            "url": "https://h/mcp",
            "enabled_tools": ["find", "open"],
            "default_tools_approval_mode": "approve",
            "required": True,
            "startup_timeout_sec": 5,
            "tool_timeout_sec": 90,
            "http_headers": {"X-Literal": "text"},
            "env_http_headers": {"Authorization": CREDENTIAL},
        }
    }
    assert env_of(boundary)[CREDENTIAL] == SecretKeyRef("s", "k")


def test_dedicated_agent_is_loopback_server() -> None:
    boundary = compile_valid(
        template("lead", f"tools: [{agent('far', 'Dedicated', of='aide')}]"), template("aide")
    )
    assert file_of(boundary, "config.toml")["mcp_servers"] == {
        "far": {
            "url": "http://127.0.0.1:8082/mcp/far",
            "enabled_tools": ["invoke"],
            "default_tools_approval_mode": "approve",
            "required": True,
            "tool_timeout_sec": 3600,
        }
    }


@pytest.mark.parametrize(
    ("llm", "name", "table"),
    [
        pytest.param(
            OPENAI,
            "kagent-openai",
            {
                "name": "kagent-openai",
                "base_url": "https://api.openai.com/v1",
                "wire_api": "responses",
                "env_key": "OPENAI_API_KEY",
            },
            id="OpenAI",
        ),
        pytest.param(
            "{model: m, defaultHeaders: {X-B: b, X-A: a},"
            " openAI: {apiFormat: responses, baseUrl: 'https://llm.example.com/api', organization: acme}}",
            "kagent-openai",
            {
                "name": "kagent-openai",
                "base_url": "https://llm.example.com/api",
                "wire_api": "responses",
                "http_headers": {"X-A": "a", "X-B": "b"},
                "env_http_headers": {"OpenAI-Organization": "OPENAI_ORGANIZATION"},
            },
            id="another endpoint without a key",
        ),
        pytest.param(
            "{provider: Bedrock, model: openai.gpt-5.5, bedrock: {region: eu-central-1},"
            " defaultHeaders: {X-A: a}}",
            "amazon-bedrock",
            {"http_headers": {"X-A": "a"}},
            id="Bedrock",
        ),
    ],
)
def test_provider_table(llm: str, name: str, table: dict[str, Any]) -> None:
    config = file_of(compile_valid(template("lead"), llm=llm), "config.toml")
    assert config["model_provider"] == name
    assert config["model_providers"] == {name: table}


def test_uses_api_key_from_harness() -> None:
    endpoint = model_endpoint(bundle(template("lead"), variant="codex").agent.provider)
    unkeyed = dataclasses.replace(endpoint, base_url="https://h")
    assert "env_key" not in provider_table(unkeyed, [])
    assert provider_table(unkeyed, ["OPENAI_API_KEY"])["env_key"] == "OPENAI_API_KEY"


def test_bedrock_egress_uses_mantle_host() -> None:
    llm = "{provider: Bedrock, model: openai.gpt-5.5, bedrock: {region: eu-central-1}}"
    egress = compile_valid(template("lead"), llm=llm).bundle.egress
    assert "https://bedrock-mantle.eu-central-1.api.aws:443" in egress
    assert not [origin for origin in egress if "bedrock-runtime" in origin]


def test_catalog_lists_models_and_efforts() -> None:
    lead = template("lead", f"tools: [{agent('a', of='one')}, {agent('b', of='two')}]")
    others = [
        model(
            OPENAI.replace("model: m", f"model: {name}").replace("{api", f"{{reasoningEffort: {effort}, api"),
            to,
        )
        for to, name, effort in (("high", "m", "high"), ("other", "small", "low"))
    ]
    one = template("one").replace("{name: model}", "{name: high}")
    two = template("two").replace("{name: model}", "{name: other}")
    catalog = file_of(compile_valid(lead, one, two, *others), "models.json")["models"]
    assert [
        (entry["slug"], [level["effort"] for level in entry["supported_reasoning_levels"]])
        for entry in catalog
    ] == [
        ("m", ["high"]),
        ("small", ["low"]),
    ]


def test_deduplicates_skill_resources() -> None:
    reference = f"r.example/a@sha256:{'a' * 64}"
    packages: Packages = {ArtifactSource(OciSource(reference)): skill("one")}
    skills = f"skills: [{{name: one, source: {{oci: '{reference}'}}}}]"
    lead = template("lead", f"tools: [{agent('near', of='aide')}]\n{skills}")
    boundary, diagnostics = codex(lead, template("aide", skills), packages=packages)
    assert {diagnostic.reason.value for diagnostic in diagnostics} == {"CapabilityUnsupported"}
    assert [resource["name"] for resource in config_of(boundary)["skill_resources"]] == ["one"]
    paths = adapter.config_paths(boundary.bundle)
    assert paths[""].skills == paths["near"].skills == ("env[KAGENT_CONFIG_JSON].skill_resources[0]",)


@pytest.mark.parametrize(
    ("tools", "child", "llm", "need"),
    [
        (mcp("find", name="events"), "", "", "mcpTransports=sse"),
        (agent("near", of="aide"), mcp("find"), "", "childTools=own"),
        (f"{mcp('find')}, {agent('near', of='aide')}", "", "", "childTools=fewer"),
        ("", "", ", openAI: {apiFormat: responses, temperature: '1'}", "modelOptions=OpenAI.temperature"),
    ],
)
def test_record_cannot_enable_inexpressible_capability(tools: str, child: str, llm: str, need: str) -> None:
    texts = [template("lead", f"tools: [{tools}]"), template("aide", f"tools: [{child}]"), SERVER]
    if llm:
        texts[0] = texts[0].replace("{name: model}", "{name: other}")
        texts.append(model(f"{{model: m{llm}}}", "other"))
    _, diagnostics = codex(*texts, server(EVENTS, "events"))
    (diagnostic,) = (diagnostic for diagnostic in diagnostics if diagnostic.is_error)
    assert diagnostic.reason.value == "CapabilityUnsupported"
    assert f"`{need}`" in diagnostic.message
    assert "`codex` adapter" in diagnostic.message


def test_config_paths() -> None:
    tools = mcp("find")
    lead = template("lead", f"description: Leads.\ntools: [{tools}, {agent('near', of='aide')}]")
    found = bundle(lead, template("aide", f"tools: [{tools}]"), SERVER, variant="codex")
    paths = adapter.config_paths(found)
    assert (paths[""].name, paths[""].description) == (
        "env[KAGENT_AGENT_CARD_JSON].name",
        "env[KAGENT_AGENT_CARD_JSON].description",
    )
    assert paths[""].instruction == "env[KAGENT_CONFIG_JSON].developer_instruction"
    assert paths["near"].instruction == "env[KAGENT_CONFIG_JSON].agents.near.instruction"
    assert paths["near"].tools == paths[""].tools == ("env[KAGENT_CONFIG_JSON].mcp_servers.server",)


@pytest.mark.parametrize(
    ("name", "reserved"),
    [
        ("CODEX_HOME", True),
        ("CODEX_API_KEY", True),
        ("HOME", True),
        ("OPENAI_BASE_URL", True),
        ("OPENAI_IDENTITY_TOKEN_SOURCE", True),
        ("AWS_CONFIG_FILE", True),
        ("AWS_ENDPOINT_URL_BEDROCK", True),
        ("LD_PRELOAD", True),
        ("PATH", True),
        ("OPENAI_ORGANIZATION", False),
        ("AWS_REGION", False),
        ("OPENAI_API_KEY", False),
        ("HTTPS_PROXY", False),
        ("LEVEL", False),
    ],
)
def test_reserved_variables(name: str, reserved: bool) -> None:
    assert adapter.is_reserved_env(name) is reserved


def test_rejects_agents_with_different_keys() -> None:
    lead = template("lead", f"tools: [{agent('near', of='aide')}]")
    aide = template("aide").replace("{name: model}", "{name: other}")
    other = model(OPENAI.replace("apiKeySecret: llm", "apiKeySecret: llm2"), "other")
    assert reasons_and_fields(codex(lead, aide, other)[1]) == [
        ("CredentialUnsupported", "spec.modelConfig.name")
    ]


SCALARS = (
    TEXTS
    | st.booleans()
    | st.integers(-(2**63), 2**63 - 1)
    | st.floats(allow_nan=False, allow_infinity=False)
)
TABLES = st.recursive(
    st.dictionaries(TEXTS, SCALARS | st.lists(SCALARS)),
    lambda tables: st.dictionaries(TEXTS, SCALARS | st.lists(SCALARS) | tables),
)


@settings(deadline=None, suppress_health_check=[HealthCheck.too_slow])
@given(TABLES)
def test_toml_round_trip(table: dict[str, Any]) -> None:
    assert tomllib.loads(dump_toml(table)) == table


@pytest.mark.parametrize(
    ("table", "expected"),
    [
        pytest.param({}, "", id="nothing"),
        pytest.param({"a": {"b": {}}}, "[a.b]\n", id="an empty table"),
        pytest.param({"a": {"b": 1}, "c": True}, "c = true\n\n[a]\nb = 1\n", id="values before tables"),
        pytest.param({"a b": {"ü": []}}, '["a b"]\n"ü" = []\n', id="keys in quotes where they need them"),
        pytest.param({"a": 'q" \\ \n\x00\x7f'}, 'a = "q\\" \\\\ \\n\\u0000\\u007f"\n', id="escapes"),
        pytest.param({"a": ["x]", "\n[b]"]}, 'a = ["x]", "\\n[b]"]\n', id="text that looks like a table"),
        pytest.param({"a": 30.0, "b": 0.5}, "a = 30.0\nb = 0.5\n", id="seconds"),
    ],
)
def test_toml_formatting(table: dict[str, Any], expected: str) -> None:
    assert dump_toml(table) == expected
