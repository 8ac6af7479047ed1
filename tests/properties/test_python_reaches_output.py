"""Every ModelConfig and MCP server field reaches the `python` runtime or produces a diagnostic.

Each test changes or removes one field and compares the boundary's environment and egress.
"""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import Any, Final

import pytest
from hypothesis import assume, given, settings
from hypothesis import strategies as st

from kagent_render.manifests.decoding import decode_documents
from kagent_render.manifests.providers import PROVIDERS
from kagent_render.manifests.schemas.base import TlsConfig
from kagent_render.manifests.schemas.kagent_dev.mcpserver import McpServerSpec, RemoteMCPServerSpec
from kagent_render.manifests.schemas.kagent_dev.modelconfig import ModelConfigSpec
from tests.render.compiler.boundaries import compile_lead, resolve, template
from tests.sample_manifests import build_manifest, documents

Fields = dict[str, st.SearchStrategy[Any]]
Values = dict[str, Any]

_few = settings(max_examples=3, derandomize=True, deadline=None, database=None)

WORD: Final = st.sampled_from(["a", "b", "c"])
NUMBER: Final = st.sampled_from(["0", "0.5", "1"])
COUNT: Final = st.integers(0, 3)
POSITIVE: Final = st.integers(1, 3)
URL: Final = st.sampled_from(["https://a.example", "http://b.example:81/v1"])
SET: Final = st.just(True)
WORDS: Final = st.dictionaries(st.sampled_from(["X-A", "X-B"]), WORD, min_size=1)
DURATION: Final = st.sampled_from(["0s", "7s", "1m30s"])

COMMON: Final[Fields] = {
    "model": WORD,
    "apiKeySecret": WORD,
    "apiKeySecretKey": WORD,
    "apiKeyPassthrough": SET,
    "defaultHeaders": WORDS,
    "tls.disableVerify": SET,
    "tls.disableSystemCAs": SET,
    "tls.caCertSecretRef": WORD,
    "tls.caCertSecretKey": WORD,
}
_PLACE: Final[Fields] = {"projectID": WORD, "location": WORD}
_SAMPLING: Final[Fields] = {"temperature": NUMBER, "topP": NUMBER, "topK": NUMBER}
_STOP: Final[Fields] = {"stopSequences": st.lists(WORD, min_size=1, max_size=2)}
BLOCKS: Final[dict[str, Fields]] = {
    "OpenAI": {
        "baseUrl": URL,
        "organization": WORD,
        "temperature": NUMBER,
        "maxTokens": POSITIVE,
        "maxCompletionTokens": POSITIVE,
        "topP": NUMBER,
        "frequencyPenalty": NUMBER,
        "presencePenalty": NUMBER,
        "seed": COUNT,
        "n": COUNT,
        "timeout": COUNT,
        "apiFormat": st.sampled_from(["chatCompletions", "responses"]),
        "tokenExchange": st.just({"type": "GDCHServiceAccount", "gdchServiceAccount": {"audience": "a"}}),
        "reasoningEffort": st.sampled_from(["none", "low", "max"]),
    },
    "Anthropic": {"baseUrl": URL, "maxTokens": COUNT, "temperature": NUMBER, "topP": NUMBER, "topK": COUNT},
    "AzureOpenAI": {
        "azureEndpoint": URL,
        "apiVersion": WORD,
        "azureDeployment": WORD,
        "azureAdToken": WORD,
        "temperature": NUMBER,
        "maxTokens": COUNT,
        "topP": NUMBER,
    },
    "Ollama": {"host": URL, "options": st.dictionaries(WORD, NUMBER, min_size=1)},
    "Gemini": {"maxOutputTokens": POSITIVE},
    "GeminiVertexAI": {
        **_PLACE,
        **_SAMPLING,
        **_STOP,
        "maxOutputTokens": POSITIVE,
        "candidateCount": COUNT,
        "responseMimeType": WORD,
    },
    "AnthropicVertexAI": {**_PLACE, **_SAMPLING, **_STOP, "maxTokens": COUNT},
    "Bedrock": {
        "region": st.sampled_from(("us-east-1", "eu-west-2", "ap-south-1")),
        "additionalModelRequestFields": st.dictionaries(WORD, COUNT, min_size=1),
        "promptCaching": SET,
        "cacheTTL": st.sampled_from(["5m", "1h"]),
        "guardrail": st.fixed_dictionaries(
            {"identifier": WORD, "version": WORD, "trace": st.sampled_from(["disabled", "enabled"])}
        ),
        "readTimeout": POSITIVE,
        "connectTimeout": POSITIVE,
    },
    "SAPAICore": {"baseUrl": URL, "resourceGroup": WORD, "authUrl": URL},
    "Foundry": {
        "endpoint": URL,
        "endpointFrom": st.fixed_dictionaries(
            {"name": st.just("texts"), "key": st.sampled_from(["one", "two"])}
        ),
        "deployment": WORD,
        "apiVersion": WORD,
    },
}
SERVER: Final[Fields] = {
    "url": URL.map(lambda url: url.replace("http:", "https:")),
    "protocol": st.sampled_from(["SSE", "STREAMABLE_HTTP"]),
    "headersFrom": st.lists(
        st.fixed_dictionaries({"name": st.sampled_from(["X-A", "X-B", "x-a"]), "value": WORD}),
        min_size=1,
        max_size=3,
    ),
    "timeout": DURATION,
    "sseReadTimeout": DURATION,
    "terminateOnClose": st.just(False),
    **{name: values for name, values in COMMON.items() if name.startswith("tls.")},
}
DEPLOYED_SERVER: Final[Fields] = {
    "deployment": st.fixed_dictionaries({"port": POSITIVE}),
    "timeout": DURATION,
    "httpTransport": st.fixed_dictionaries({"path": st.sampled_from(["/a", "/b"])}),  # /mcp is the default
}

NOT_FOR_AGENTS: Final = {
    "description": "documentation only",
    "allowedNamespaces": "cross-namespace access, which these tests do not use",
    "transportType": "how the server runs in its Pod",
    "stdioTransport": "how the server runs in its Pod",
    "authn": "server-side access control",
    "authz": "server-side access control",
    "routeFilter": "server-side access control",
}
"""MCP server fields that do not affect a runtime, with the reason."""

ONLY_UNDER_TEST: Final = {
    "azureAdToken",
    "tokenExchange",
    "caCertSecretRef",
    "caCertSecretKey",
    "disableSystemCAs",
}
"""Fields that are set only when under test, because most cause an error that suppresses the output."""

MUTUALLY_EXCLUSIVE: Final = (
    {"maxTokens", "maxCompletionTokens"},
    {"endpoint", "endpointFrom"},
    {"apiKeySecret", "apiKeyPassthrough"},
)
NEEDS: Final = {
    "apiKeySecret": "apiKeySecretKey",
    "apiKeySecretKey": "apiKeySecret",
    "caCertSecretRef": "caCertSecretKey",
    "caCertSecretKey": "caCertSecretRef",
    "disableSystemCAs": "disableVerify",
}
GATEWAY_REASONS: Final = ("EgressUnsupported", "CredentialUnsupported")

_TEXTS = (
    "apiVersion: v1\nkind: ConfigMap\nmetadata: {namespace: team, name: texts}\n"
    "data: {one: 'https://one.example', two: 'https://two.example'}\n"
)


@dataclass(frozen=True)
class Observation:
    """A manifest's defaulted spec, its compiled output and the fields that have diagnostics."""

    spec: object
    output: object
    fields: frozenset[str]

    def has_diagnostic(self, field: str) -> bool:
        """Return whether `field` or a nested field has a diagnostic."""
        return any(found == field or found.startswith((f"{field}.", f"{field}[")) for found in self.fields)


def last(field: str) -> str:
    return field.rpartition(".")[2]


def nested(values: Values) -> dict[str, Any]:
    """Expand dotted keys into nested mappings."""
    made: dict[str, Any] = {}
    for field, value in values.items():
        *above, name = field.split(".")
        holder = made
        for step in above:
            holder = holder.setdefault(step, {})
        holder[name] = value
    return made


def manifest(kind: str, name: str, values: Values) -> str:
    version = "v1alpha1" if kind == "MCPServer" else "v1alpha2"
    return json.dumps(build_manifest(f"kagent.dev/{version}", kind, name, spec=nested(values)))


def observe(kind: str, values: Values) -> Observation:
    """Compile a template that uses the object. Discard examples that fail schema validation."""
    text = manifest(kind, "own", values)
    model = 'name: "own"' if kind == "ModelConfig" else "name: model"
    binding = f"{{mcp: {{server: {{kind: {kind}, name: own}}, tools: [a]}}}}"
    tools = "" if kind == "ModelConfig" else f"tools: [{binding}]"
    lead = template("lead", tools).replace("name: model", model)
    decoded, diagnostics = decode_documents(documents(lead, text))
    assume(not any(diagnostic.is_error for diagnostic in diagnostics))
    sources = (*decoded.model_configs.values(), *decoded.mcp_servers.values())
    resolution = resolve(lead, text, _TEXTS, manifest("ModelConfig", "model", {"model": "m"}))
    found, output = list(resolution.diagnostics), None
    if resolution.resolved is not None:
        boundary, more = compile_lead(lead, text, _TEXTS)
        # A limit of the egress gateway does not excuse the adapter from rendering the field.
        more = [diagnostic for diagnostic in more if diagnostic.reason not in GATEWAY_REASONS]
        found, output = [*found, *more], (boundary.env, boundary.bundle.egress)
    covered = {
        diagnostic.field or "" for diagnostic in found if not diagnostic.reason.startswith("Capability")
    }
    return Observation(
        json.dumps([source.spec for source in sources], sort_keys=True), output, frozenset(covered)
    )


@st.composite
def changes(draw: st.DrawFn, field: str, fields: Fields, required: frozenset[str]) -> tuple[Values, Values]:
    """Generate two sets of values that differ only in `field`."""
    others = [name for name in fields if name in required or last(name) not in ONLY_UNDER_TEST]
    chosen = {field, *required, *draw(st.sets(st.sampled_from(others)))}
    needed = {NEEDS.get(last(name)) for name in chosen}
    chosen |= {name for name in fields if last(name) in needed}
    for pair in MUTUALLY_EXCLUSIVE:
        if {last(name) for name in chosen} >= pair:
            lost = pair - {last(field)} if last(field) in pair else {max(pair)}
            chosen = {name for name in chosen if last(name) not in lost}
    before = {name: draw(fields[name]) for name in sorted(chosen)}
    without = {name: value for name, value in before.items() if name != field}
    if field not in required and draw(st.booleans()):
        return before, without
    return before, {**without, field: draw(fields[field])}


def assert_has_effect(kind: str, field: str, before: Values, after: Values) -> None:
    one, other = observe(kind, before), observe(kind, after)
    assume(one.spec != other.spec)
    path = f"spec.{field}".replace("SecretKey", "SecretRef") if field.startswith("tls.") else f"spec.{field}"
    reported = one.has_diagnostic(path) or other.has_diagnostic(path)
    assert reported or one.output != other.output, (path, before, after)
    assert reported or one.output is not None, (path, before)


def provider_fields(provider: str) -> tuple[Fields, frozenset[str]]:
    block = PROVIDERS[provider].block
    fields = {**COMMON, **{f"{block}.{name}": values for name, values in BLOCKS[provider].items()}}
    required = {"projectID", "location", "azureEndpoint", "apiVersion", "region", "deployment"}
    if provider in ("Ollama", "SAPAICore"):
        required |= {"host", "baseUrl"}
    if provider == "Gemini":
        required |= {"apiKeySecret", "apiKeySecretKey"}
        del fields["apiKeyPassthrough"]
    if provider == "Foundry":
        required |= {"endpoint"}
    if provider.endswith("VertexAI"):
        fields = {name: values for name, values in fields.items() if not name.startswith("apiKey")}
    return fields, frozenset({"model", *(name for name in fields if last(name) in required)})


@pytest.mark.parametrize(
    ("provider", "field"),
    [(provider, field) for provider in BLOCKS for field in sorted(provider_fields(provider)[0])],
)
@_few
@given(data=st.data())
def test_every_model_field_is_rendered_or_reported(provider: str, field: str, data: st.DataObject) -> None:
    before, after = data.draw(changes(field, *provider_fields(provider)))
    # Azure addresses a deployment and ignores the model name.
    assume(field != "model" or "azureOpenAI.azureDeployment" not in before)
    assert_has_effect("ModelConfig", field, {**before, "provider": provider}, {**after, "provider": provider})


@pytest.mark.parametrize(
    ("kind", "field"),
    [*(("RemoteMCPServer", field) for field in SERVER), *(("MCPServer", field) for field in DEPLOYED_SERVER)],
)
@_few
@given(data=st.data())
def test_every_server_field_is_rendered_or_reported(kind: str, field: str, data: st.DataObject) -> None:
    fields, required = (SERVER, {"url"}) if kind == "RemoteMCPServer" else (DEPLOYED_SERVER, {"deployment"})
    before, after = data.draw(changes(field, fields, frozenset(required)))
    extra = {"description": "d"} if kind == "RemoteMCPServer" else {}
    assert_has_effect(kind, field, {**before, **extra}, {**after, **extra})


def names(model: Any) -> set[str]:
    return {field.alias or name for name, field in model.model_fields.items()}


def test_strategies_cover_every_model_field() -> None:
    spec = ModelConfigSpec
    by_alias = {field.alias: field.annotation for field in spec.model_fields.values()}
    assert names(spec) - {provider.block for provider in PROVIDERS.values()} - {"provider", "tls"} == {
        name for name in COMMON if "." not in name
    }
    assert {f"tls.{name}" for name in names(TlsConfig)} == {name for name in COMMON if "." in name}
    for provider, info in PROVIDERS.items():
        if (block := info.block) not in by_alias:  # Only kagent 1.0 has this provider.
            continue
        (model,) = (part for part in by_alias[block].__args__ if part is not type(None))  # type: ignore[union-attr]
        assert names(model) == set(BLOCKS[provider])


def test_strategies_cover_every_server_field() -> None:
    covered = {name.split(".")[0] for name in (*SERVER, *DEPLOYED_SERVER)}
    known = names(RemoteMCPServerSpec) | names(McpServerSpec)
    assert known - set(NOT_FOR_AGENTS) == covered
    assert set(NOT_FOR_AGENTS) <= known
