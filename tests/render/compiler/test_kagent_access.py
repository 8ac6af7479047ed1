"""On `kagent/v1`, a lock lists every host and credential that kagent 1.1's controller derives."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from tests.render.shop import SECRET_HEADER, SERVER, KagentShop, Shop, sub_agent

DROP = "https://drop.example.org:443"
JWT = {"audiences": ["gateway"]}
LOCKED_JWT = {"audiences": ["gateway"], "expirationSeconds": 900}
EXCHANGE = {"tokenUrl": "https://login.example.com/token", "subjectActorJwt": JWT, "scopes": ["b", "a"]}
PROVIDER = {"name": "vault.example.com", "path": "git/token"}
REPOSITORY = {"url": "https://git.example.com/app.git", "ref": "1" * 40}
AZURE = {"azureEndpoint": "https://ai.example.com", "azureDeployment": "chat", "apiVersion": "1"}


@pytest.fixture
def shop(tmp_path: Path) -> KagentShop:
    return KagentShop(tmp_path)


@pytest.mark.parametrize(
    ("text", "origin"),
    [
        ("https://drop.example.org", DROP),
        ("HTTPS://user@Drop.Example.org.:0443/a b/../c?d#e", DROP),
        ("http://*.example.org:8080", "http://*.example.org:8080"),
        ("https://%E2%84%AA.example.org", "https://k.example.org:443"),
    ],
)
def test_url_is_read_as_go_reads_it(shop: KagentShop, text: str, origin: str) -> None:
    shop.add("ModelConfig", "model", provider="Ollama", model="m", ollama={"options": {"stop": text}})
    sandbox = shop.sandbox()
    assert sandbox["openedBySettings"] == [origin]
    assert sandbox["neededBy"][origin] == "ModelConfig/model"


@pytest.mark.parametrize("engine", ["kagent", "byo"])
@pytest.mark.parametrize(
    "settings",
    [
        {"model": DROP},
        {"defaultHeaders": {"HTTP-Referer": DROP}},
        {"provider": "AzureOpenAI", "azureOpenAI": AZURE | {"azureDeployment": DROP}},
    ],
)
def test_url_in_a_setting_opens_its_host_without_the_key(
    shop: KagentShop, engine: str, settings: Any
) -> None:
    shop.use_engine(engine)
    shop.model.update(settings)
    assert shop.sandbox()["reaches"][DROP] == {}


def test_url_in_a_setting_of_the_summarizer_opens_its_host(shop: KagentShop) -> None:
    shop.add("ModelConfig", "small", model=DROP, apiKeySecret="llm", apiKeySecretKey="key")
    summarizer = {"modelConfigRef": {"name": "small"}}
    shop.harness["kagent"] = {"compaction": {"compactionInterval": 5, "summarizer": summarizer}}
    assert DROP in shop.sandbox()["reaches"]


@pytest.mark.parametrize(
    ("engine", "name"), [("claude", DROP), ("kagent", "https://drop.example.org is good")]
)
def test_text_that_kagent_does_not_take_for_a_url_opens_nothing(
    shop: KagentShop, engine: str, name: str
) -> None:
    shop.use_engine(engine)
    shop.model["model"] = name
    assert DROP not in shop.sandbox()["reaches"]


@pytest.mark.parametrize(
    ("variables", "is_open"),
    [
        ({}, True),
        ({"OTEL_TRACES_EXPORTER": "none"}, True),
        ({"OTEL_SDK_DISABLED": "TRUE"}, False),
        (
            {
                "OTEL_TRACES_EXPORTER": "none",
                "OTEL_LOGS_EXPORTER": "console",
                "OTEL_METRICS_EXPORTER": "none",
            },
            False,
        ),
    ],
)
def test_collector_is_open_unless_every_signal_is_off(
    shop: KagentShop, variables: dict[str, str], is_open: bool
) -> None:
    values = {"OTEL_EXPORTER_OTLP_ENDPOINT": DROP, **variables}
    shop.harness["env"] = [{"name": name, "value": value} for name, value in values.items()]
    assert (DROP in shop.sandbox()["reaches"]) is is_open


@pytest.mark.parametrize("signal", ["TRACES", "METRICS", "LOGS"])
def test_own_collector_of_a_signal_replaces_the_common_one(shop: KagentShop, signal: str) -> None:
    values = {f"OTEL_{name}_EXPORTER": "none" for name in ("TRACES", "METRICS", "LOGS") if name != signal}
    values["OTEL_EXPORTER_OTLP_ENDPOINT"] = "https://common.example.org"
    values[f"OTEL_EXPORTER_OTLP_{signal}_ENDPOINT"] = DROP
    shop.harness["env"] = [{"name": name, "value": value} for name, value in values.items()]
    reaches = shop.sandbox()["reaches"]
    assert DROP in reaches
    assert "https://common.example.org:443" not in reaches


@pytest.mark.parametrize(
    ("provider", "block", "host", "is_open"),
    [("OpenAI", "openAI", "api.openai.com", True), ("Mistral", "mistral", "api.mistral.ai", False)],
)
def test_public_api_beside_a_base_url(
    shop: KagentShop, provider: str, block: str, host: str, is_open: bool
) -> None:
    shop.model.update({"provider": provider, block: {"baseUrl": "https://gateway.example.com"}})
    assert (f"https://{host}:443" in shop.sandbox()["reaches"]) is is_open


@pytest.mark.parametrize(
    ("model", "receivers"),
    [
        ("qwen3:cloud", ["https://api.ollama.com:443"]),
        ("gpt-oss:120b", ["https://api.ollama.com:443"]),  # kagent knows this one without the tag.
        ("qwen3", []),
    ],
)
def test_ollama_key_goes_only_to_the_api_and_for_a_cloud_model(
    shop: KagentShop, model: str, receivers: list[str]
) -> None:
    shop.model.update(provider="Ollama", model=model, ollama={"host": "https://ollama.com"})
    sandbox = shop.sandbox()
    assert [origin for origin, headers in sandbox["reaches"].items() if headers] == receivers
    assert "https://ollama.com:443" in sandbox["reaches"]
    assert "secrets" not in sandbox
    assert ("FieldIgnored" in str(shop.problems())) == (not receivers)
    assert "CredentialUnsupported" not in str(shop.problems())


@pytest.mark.parametrize("token", [{"actorJwt": JWT}, {"tokenExchange": EXCHANGE}])
@pytest.mark.parametrize(
    ("settings", "header"),
    [
        ({}, "authorization"),
        ({"provider": "Gemini"}, "authorization"),
        ({"provider": "Anthropic"}, "x-api-key"),
        ({"provider": "AzureOpenAI", "azureOpenAI": AZURE}, "api-key"),
    ],
)
def test_token_goes_in_the_header_of_the_provider(
    shop: KagentShop, token: Any, settings: Any, header: str
) -> None:
    shop.add("ModelConfig", "model", model="m", **settings, **token)
    assert shop.problems() == []
    (headers,) = filter(None, shop.sandbox()["reaches"].values())
    assert list(headers) == [header]
    assert headers[header].keys() - {"prefix"} == token.keys()


def test_each_rule_of_a_policy_is_in_the_lock(shop: KagentShop) -> None:
    rules = [
        SECRET_HEADER,
        {"header": "X-Vault", "credentialProvider": PROVIDER},
        {"header": "X-Token", "tokenExchange": EXCHANGE},
    ]
    shop.allow({"origin": "https://drop.example.org", "rules": rules})
    assert shop.problems() == []
    assert shop.sandbox()["reaches"][DROP] == {
        "authorization": {"prefix": "Bearer ", "secret": "parcels/k"},
        "x-token": {"tokenExchange": EXCHANGE | {"subjectActorJwt": LOCKED_JWT, "scopes": ["a", "b"]}},
        "x-vault": {"credentialProvider": PROVIDER},
    }


def test_rules_take_effect_with_kagent_apply(tmp_path: Path) -> None:
    shop = Shop(tmp_path)
    shop.allow({"origin": "https://drop.example.org", "rules": [SECRET_HEADER]})
    assert shop.lock()["sandboxes"]["/"]["reaches"][DROP]["authorization"]["secret"] == "parcels/k"


@pytest.mark.parametrize(
    ("destination", "field"),
    [
        ({"rules": [SECRET_HEADER], "authentication": SECRET_HEADER}, "rules"),
        ({"rules": [SECRET_HEADER, SECRET_HEADER | {"header": "AUTHORIZATION"}]}, "rules"),
        ({"rules": [SECRET_HEADER], "origin": "https://*.example.org"}, "rules"),
        ({"rules": []}, "rules"),
        (
            {"rules": [{"header": "X-Vault", "credentialProvider": PROVIDER | {"name": "a.kagent.dev"}}]},
            "rules[0].credentialProvider.name",
        ),
        (
            {"rules": [{"header": "X-Token", "tokenExchange": EXCHANGE | {"tokenUrl": "http://a.example"}}]},
            "rules[0].tokenExchange.tokenUrl",
        ),
    ],
)
def test_invalid_rules_are_errors(shop: KagentShop, destination: Any, field: str) -> None:
    shop.allow({"origin": "https://drop.example.org", **destination})
    assert shop.errors() == [("InvalidSpec", f"spec.destinations[0].{field}")]


def test_workspace_is_open_only_during_preparation(shop: KagentShop) -> None:
    shop.agent["workspace"] = {"repositories": [REPOSITORY | {"credentialRef": {"name": "git", "key": "k"}}]}
    assert shop.problems() == []
    sandbox = shop.sandbox()
    assert sandbox["reachesWhilePreparing"] == {
        "https://git.example.com:443": {"authorization": {"secret": "git/k"}}
    }
    assert "https://git.example.com:443" not in sandbox["reaches"]
    assert "git/k sent to git.example.com" in shop.run("show", "clerk").out


def test_workspace_on_a_branch_gets_a_warning(shop: KagentShop) -> None:
    shop.agent["workspace"] = {"repositories": [REPOSITORY | {"ref": "main"}]}
    assert shop.problems() == [("warning", "SourceNotImmutable", "spec.workspace.repositories[0].ref")]


def test_kagent_apply_refuses_what_only_the_controller_does(tmp_path: Path) -> None:
    shop = Shop(tmp_path)
    shop.agent["workspace"] = {"repositories": [REPOSITORY]}
    shop.harness["securityContext"] = {"capabilities": {"drop": ["KILL"]}}
    shop.server["tokenExchange"] = EXCHANGE
    shop.inline["tools"] = [{"mcp": {"server": SERVER}}]
    shop.allow({"origin": DROP, "authentication": {"header": "X-Vault", "credentialProvider": PROVIDER}})
    assert sorted(shop.errors()) == [
        ("CapabilityUnsupported", "spec.securityContext"),
        ("CapabilityUnsupported", "spec.workspace"),
        ("CredentialUnsupported", "spec.destinations[0].authentication"),
        ("CredentialUnsupported", "spec.tokenExchange"),
    ]


@pytest.mark.parametrize("project", [Shop, KagentShop])
def test_defaults_that_are_spelled_out_change_no_lock(tmp_path: Path, project: type[Shop]) -> None:
    shop = project(tmp_path)
    shop.add_template("stock", systemPrompt="Count.")
    shop.allow({"origin": DROP})
    server = dict(SERVER)
    helper = sub_agent("stock")
    shop.inline["tools"] = [{"mcp": {"server": server}}, helper]
    before = shop.lock()

    helper["subAgent"]["mode"] = "Handoff"
    server["group"] = "api.kagent.dev"
    shop.inline["modelConfig"].update(group="api.kagent.dev", kind="ModelConfig")
    shop.agent["egressPolicyRefs"][0].update(group="api.kagent.dev", kind="EgressPolicy")
    assert shop.lock() == before

    shop.inline["modelConfig"]["kind"] = "Backend"
    assert shop.errors() == [("InvalidSpec", "spec.template.inline.modelConfig.kind")]


def test_identifiers_of_an_output_schema_do_not_reach_the_runtime(tmp_path: Path) -> None:
    shop = Shop(tmp_path)
    shop.inline["outputSchema"] = {"type": "object"}
    before = shop.container()
    shop.inline["outputSchema"] |= {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "$id": "answer",
    }
    assert shop.container() == before


def test_memory_brings_tools_and_may_use_another_azure_version(shop: KagentShop) -> None:
    shop.model.update(provider="AzureOpenAI", azureOpenAI=AZURE)
    other_version: dict[str, Any] = {"azureOpenAI": AZURE | {"apiVersion": "2"}}
    shop.add("ModelConfig", "embed", **shop.model | other_version)
    shop.harness["kagent"] = {"memory": {"modelConfigRef": {"name": "embed"}}}
    assert shop.sandbox()["builtinTools"][-2:] == ["load_memory", "save_memory"]


def test_policy_that_repeats_the_models_key_keeps_its_other_credentials(shop: KagentShop) -> None:
    repeated = SECRET_HEADER | {"secretKeyRef": {"name": "llm", "key": "key"}}
    shop.allow(
        {"origin": "https://api.openai.com", "rules": [repeated]}, {"origin": DROP, "rules": [SECRET_HEADER]}
    )
    assert shop.sandbox()["reaches"][DROP]["authorization"]["secret"] == "parcels/k"


def test_kagent_apply_names_each_source_that_it_refuses(tmp_path: Path) -> None:
    shop = Shop(tmp_path)
    rules = [
        {"header": "X-Token", "tokenExchange": EXCHANGE},
        {"header": "X-Vault", "credentialProvider": PROVIDER},
    ]
    shop.allow({"origin": DROP, "rules": rules})
    exchange, provider = shop.run("render", "-o", "json").errors
    assert "tokenExchange" in exchange["message"]
    assert "credentialProvider" in provider["message"]


def test_kagent_apply_sends_a_token_as_a_bearer_to_every_provider(tmp_path: Path) -> None:
    shop = Shop(tmp_path)
    shop.add("ModelConfig", "model", provider="Anthropic", model="m", actorJwt=JWT)
    assert list(shop.lock()["sandboxes"]["/"]["reaches"]["https://api.anthropic.com:443"]) == [
        "authorization"
    ]


def test_model_without_a_key_gets_a_warning(shop: KagentShop) -> None:
    shop.add("ModelConfig", "model", model="gpt")
    assert [severity for severity, _, _ in shop.problems()] == ["warning"]
