"""The rules across a ModelConfig's fields.

Where each is reported: alternatives at the block that holds them, a block or value that another field
forbids at itself, what another field needs at the missing field.

ModelConfig with its ten providers, in `kagent.dev/v1alpha2` and `kagent.dev/v1alpha3`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Any, Final, Literal

from pydantic import Field

from kagent_render.api import hub
from kagent_render.api.base import (
    CrossFieldRule,
    Integer,
    ObjectName,
    Positive,
    Reference,
    Sensitive,
    StrictModel,
    TlsConfig,
    Url,
    at_most_one,
)
from kagent_render.api.hub import PROVIDER_BLOCKS
from kagent_render.formats.document import Document

_KEYLESS: Final = ("Bedrock", "SAPAICore")
_WITHOUT_PASSTHROUGH: Final = ("Gemini", "GeminiVertexAI", "AnthropicVertexAI")

FOUNDRY_RULES: Final = (
    CrossFieldRule(
        "exactly one of `endpoint` or `endpointFrom` must be specified",
        is_valid=lambda values: bool(values.get("endpoint")) != ("endpointFrom" in values),
        reads=("endpoint", "endpointFrom"),
        hint="keep one of `endpoint` or `endpointFrom`",
        alternatives=("endpoint", "endpointFrom"),
        cel="(has(self.endpoint) && size(self.endpoint) > 0) != has(self.endpointFrom)",
        schema={
            "oneOf": [
                {"required": ["endpoint"], "properties": {"endpoint": {"minLength": 1}}},
                {"required": ["endpointFrom"]},
            ]
        },
    ),
)
"""The rules of `ModelConfig.spec.foundry`."""


def _build_provider_rule(provider: str, block: str) -> CrossFieldRule:
    return CrossFieldRule(
        f"`{block}` may be set for the provider `{provider}` only",
        is_valid=lambda values: block not in values or values["provider"] == provider,
        reads=("provider",),
        field=(block,),
        hint=f"remove `{block}` or set `provider: {provider}`",
        cel=f"!(has(self.{block}) && self.provider != '{provider}')",
        schema={
            "if": {"required": [block]},
            "then": {
                "properties": {"provider": {"const": provider}},
                # An object that names no provider is OpenAI's.
                "required": [] if provider == "OpenAI" else ["provider"],
            },
        },
    )


def _uses_token_exchange(values: Mapping[str, Any]) -> bool:
    block = values.get("openAI")
    return isinstance(block, dict) and "tokenExchange" in block


def _uses_passthrough(values: Mapping[str, Any]) -> bool:
    return values.get("apiKeyPassthrough") is True


MODEL_CONFIG_RULES: Final = (
    *(_build_provider_rule(provider, block) for provider, block in PROVIDER_BLOCKS.items()),
    CrossFieldRule(
        "`apiKeySecretKey` needs `apiKeySecret`",
        is_valid=lambda values: "apiKeySecretKey" not in values or "apiKeySecret" in values,
        reads=("apiKeySecret", "apiKeySecretKey"),
        field=("apiKeySecret",),
        hint="set `apiKeySecret` to the Secret's name",
        cel="!(has(self.apiKeySecretKey) && !has(self.apiKeySecret))",
        schema={"dependencies": {"apiKeySecretKey": ["apiKeySecret"]}},
    ),
    CrossFieldRule(
        "`apiKeySecret` needs `apiKeySecretKey` for this provider",
        is_valid=lambda values: (
            "apiKeySecret" not in values or "apiKeySecretKey" in values or values["provider"] in _KEYLESS
        ),
        reads=("provider", "apiKeySecret", "apiKeySecretKey"),
        field=("apiKeySecretKey",),
        hint="set `apiKeySecretKey` to the key of the API key",
        cel="!(has(self.apiKeySecret) && !has(self.apiKeySecretKey)"
        " && self.provider != 'Bedrock' && self.provider != 'SAPAICore')",
        schema={
            "if": {"required": ["apiKeySecret"], "properties": {"provider": {"not": {"enum": [*_KEYLESS]}}}},
            "then": {"required": ["apiKeySecretKey"]},
        },
    ),
    CrossFieldRule(
        "`apiKeyPassthrough` and `apiKeySecret` are mutually exclusive",
        is_valid=lambda values: not (_uses_passthrough(values) and values.get("apiKeySecret")),
        reads=("apiKeyPassthrough", "apiKeySecret"),
        hint="remove `apiKeyPassthrough` or `apiKeySecret`",
        cel="!(has(self.apiKeyPassthrough) && self.apiKeyPassthrough"
        " && has(self.apiKeySecret) && size(self.apiKeySecret) > 0)",
        schema={
            "not": {
                "required": ["apiKeyPassthrough", "apiKeySecret"],
                "properties": {"apiKeyPassthrough": {"const": True}, "apiKeySecret": {"minLength": 1}},
            }
        },
    ),
    CrossFieldRule(
        "`apiKeyPassthrough` is not supported by this provider",
        is_valid=lambda values: (
            not _uses_passthrough(values) or values["provider"] not in _WITHOUT_PASSTHROUGH
        ),
        reads=("provider", "apiKeyPassthrough"),
        field=("apiKeyPassthrough",),
        hint="remove `apiKeyPassthrough`",
        cel="!(has(self.apiKeyPassthrough) && self.apiKeyPassthrough"
        " && self.provider in ['Gemini', 'GeminiVertexAI', 'AnthropicVertexAI'])",
    ),
    CrossFieldRule(
        "`openAI.tokenExchange` needs `apiKeySecret`",
        is_valid=lambda values: (
            not _uses_token_exchange(values) or _uses_passthrough(values) or bool(values.get("apiKeySecret"))
        ),
        reads=("apiKeySecret", "apiKeyPassthrough"),
        field=("apiKeySecret",),
        hint="set `apiKeySecret` to the Secret of the service account",
        cel="!(has(self.openAI) && has(self.openAI.tokenExchange)"
        " && (!has(self.apiKeySecret) || size(self.apiKeySecret) == 0))",
    ),
    CrossFieldRule(
        "`openAI.tokenExchange` and `apiKeyPassthrough` are mutually exclusive",
        is_valid=lambda values: not (_uses_token_exchange(values) and _uses_passthrough(values)),
        reads=("apiKeyPassthrough",),
        hint="remove `openAI.tokenExchange` or `apiKeyPassthrough`",
        cel="!(has(self.openAI) && has(self.openAI.tokenExchange)"
        " && has(self.apiKeyPassthrough) && self.apiKeyPassthrough)",
    ),
)
"""The rules of `ModelConfig.spec`."""


class GdchServiceAccount(StrictModel):
    """The service account that a token is exchanged for."""

    audience: str
    """The audience of the token."""


class TokenExchange(StrictModel):
    """How a credential becomes a token."""

    type: Literal["GDCHServiceAccount"]
    """The kind of credential."""
    gdch_service_account: GdchServiceAccount | None = None
    """The service account of type `GDCHServiceAccount`."""

    rules = (
        CrossFieldRule(
            "token exchange of type `GDCHServiceAccount` needs `gdchServiceAccount`",
            is_valid=lambda block: block["type"] != "GDCHServiceAccount" or "gdchServiceAccount" in block,
            reads=("type",),
            field=("gdchServiceAccount",),
            hint="set `gdchServiceAccount.audience`",
            cel="self.type != 'GDCHServiceAccount' || has(self.gdchServiceAccount)",
            schema={"required": ["gdchServiceAccount"]},
        ),
    )


class OpenAISettings(StrictModel):
    """What both versions set for OpenAI and for what speaks its protocol."""

    base_url: Url | None = None
    """The API's address; OpenAI's own where it is left out."""
    organization: str | None = None
    """The organization that pays."""
    temperature: str | None = None
    """The sampling temperature, in quotes."""
    max_tokens: Positive | None = None
    """The most tokens of an answer; this, or `maxCompletionTokens`."""
    max_completion_tokens: Positive | None = None
    """The most tokens of an answer, thoughts included; this, or `maxTokens`."""
    top_p: str | None = None
    """Nucleus sampling, in quotes."""
    frequency_penalty: str | None = None
    """The penalty for frequent tokens, in quotes."""
    presence_penalty: str | None = None
    """The penalty for tokens that occurred, in quotes."""
    seed: Integer | None = None
    """A seed for sampling."""
    n: Integer | None = None
    """How many answers are made."""
    timeout: Integer | None = None
    """The time-out in seconds."""
    api_format: Literal["chatCompletions", "responses"] = "chatCompletions"
    """Which of OpenAI's APIs is spoken."""
    token_exchange: TokenExchange | None = None
    """How the credential becomes a token."""

    rules = (at_most_one("maxTokens", "maxCompletionTokens"),)


class OpenAI(OpenAISettings):
    """Settings of OpenAI in `v1alpha3`."""

    reasoning_effort: Literal["none", "minimal", "low", "medium", "high", "xhigh"] | None = None
    """How much the model reasons."""


class OpenAIV1alpha2(OpenAISettings):
    """Settings of OpenAI in `v1alpha2`."""

    reasoning_effort: Literal["none", "minimal", "low", "medium", "high", "xhigh", "max"] | None = None
    """How much the model reasons."""


class Anthropic(StrictModel):
    """Settings of Anthropic."""

    base_url: Url | None = None
    """The API's address; Anthropic's own where it is left out."""
    max_tokens: Integer | None = None
    """The most tokens of an answer."""
    temperature: str | None = None
    """The sampling temperature, in quotes."""
    top_p: str | None = None
    """Nucleus sampling, in quotes."""
    top_k: Integer | None = None
    """How many tokens are sampled from."""


class AzureOpenAI(StrictModel):
    """Settings of Azure OpenAI."""

    azure_endpoint: Url
    """The resource's address."""
    api_version: str
    """The API's version."""
    azure_deployment: str | None = None
    """The deployment's name."""
    azure_ad_token: Annotated[str, Sensitive()] | None = None
    """A token as literal text, which no repository should hold."""
    temperature: str | None = None
    """The sampling temperature, in quotes."""
    max_tokens: Integer | None = None
    """The most tokens of an answer."""
    top_p: str | None = None
    """Nucleus sampling, in quotes."""


class Ollama(StrictModel):
    """Settings of Ollama."""

    host: Url | None = None
    """The server's address."""
    options: dict[str, str] | None = None
    """Options of the model, as text."""


class Gemini(StrictModel):
    """Settings of the Gemini API."""

    max_output_tokens: Positive | None = None
    """The most tokens of an answer."""


class GeminiVertexAI(StrictModel):
    """Settings of Gemini on Vertex AI; the numbers are never read, so that any text passes."""

    project_id: Annotated[str, Field(alias="projectID")]
    """The Google Cloud project."""
    location: str
    """The location, such as `europe-west1`."""
    temperature: str | None = None
    """The sampling temperature, in quotes."""
    top_p: str | None = None
    """Nucleus sampling, in quotes."""
    top_k: str | None = None
    """How many tokens are sampled from, in quotes."""
    stop_sequences: list[str] | None = None
    """Texts that end an answer."""
    max_output_tokens: Positive | None = None
    """The most tokens of an answer."""
    candidate_count: Integer | None = None
    """How many answers are made."""
    response_mime_type: str | None = None
    """The media type of an answer."""


class AnthropicVertexAI(StrictModel):
    """Settings of Anthropic on Vertex AI; the numbers are never read, so that any text passes."""

    project_id: Annotated[str, Field(alias="projectID")]
    """The Google Cloud project."""
    location: str
    """The location, such as `europe-west1`."""
    temperature: str | None = None
    """The sampling temperature, in quotes."""
    top_p: str | None = None
    """Nucleus sampling, in quotes."""
    top_k: str | None = None
    """How many tokens are sampled from, in quotes."""
    stop_sequences: list[str] | None = None
    """Texts that end an answer."""
    max_tokens: Integer | None = None
    """The most tokens of an answer."""


class Guardrail(StrictModel):
    """A guardrail of Bedrock."""

    identifier: Annotated[str, Field(min_length=1, max_length=2048)]
    """The guardrail's identifier."""
    version: Annotated[str, Field(min_length=1, max_length=8)]
    """Its version."""
    trace: Literal["disabled", "enabled", "enabled_full"] = "disabled"
    """Whether its decisions are traced."""


class Bedrock(StrictModel):
    """Settings of Bedrock."""

    region: str
    """The AWS region."""
    additional_model_request_fields: Any = None
    """Fields of the request that Bedrock hands to the model."""
    prompt_caching: bool = False
    """Whether prompts are cached."""
    cache_ttl: Annotated[Literal["5m", "1h"], Field(alias="cacheTTL")] = "5m"
    """How long prompts are cached."""
    guardrail: Guardrail | None = None
    """A guardrail for requests and answers."""
    read_timeout: Positive | None = None
    """How long an answer may take, in seconds."""
    connect_timeout: Positive | None = None
    """How long connecting may take, in seconds."""


class SapAICore(StrictModel):
    """Settings of SAP AI Core."""

    base_url: Url
    """The API's address."""
    resource_group: str = "default"
    """The resource group."""
    auth_url: Url | None = None
    """Where tokens come from."""


class EndpointKey(Reference):
    """A key of a ConfigMap of the same namespace that holds the endpoint."""

    name: str = ""
    """The ConfigMap's name."""
    key: str
    """The key that holds the endpoint."""
    optional: bool | None = None
    """Whether the key may be missing."""


class Foundry(StrictModel):
    """Settings of Azure AI Foundry."""

    endpoint: Url | None = None
    """The resource's address; this, or `endpointFrom`."""
    endpoint_from: EndpointKey | None = None
    """A ConfigMap's key that holds the address; this, or `endpoint`."""
    deployment: str
    """The deployment's name."""
    api_version: str = "2024-10-21"
    """The API's version."""

    rules = FOUNDRY_RULES


class ModelSettings(StrictModel):
    """What both versions set for a model and its provider."""

    model: str
    """The model's name, as the provider has it."""
    provider: Literal[
        "Anthropic",
        "OpenAI",
        "AzureOpenAI",
        "Ollama",
        "Gemini",
        "GeminiVertexAI",
        "AnthropicVertexAI",
        "Bedrock",
        "SAPAICore",
        "Foundry",
    ] = "OpenAI"
    """Who serves the model."""
    api_key_secret: Annotated[str, ObjectName()] | None = None
    """The Secret that holds the API key."""
    api_key_secret_key: str | None = None
    """The key of that Secret."""
    api_key_passthrough: bool | None = None
    """Whether the caller's own key is handed on."""
    default_headers: Annotated[dict[str, str], Sensitive()] | None = None
    """Headers of every request."""
    tls: TlsConfig | None = None
    """How the provider's certificate is verified."""
    anthropic: Anthropic | None = None
    """Settings of the provider `Anthropic`."""
    azure_open_ai: Annotated[AzureOpenAI | None, Field(alias="azureOpenAI")] = None
    """Settings of the provider `AzureOpenAI`."""
    ollama: Ollama | None = None
    """Settings of the provider `Ollama`."""
    gemini: Gemini | None = None
    """Settings of the provider `Gemini`."""
    gemini_vertex_ai: Annotated[GeminiVertexAI | None, Field(alias="geminiVertexAI")] = None
    """Settings of the provider `GeminiVertexAI`."""
    anthropic_vertex_ai: Annotated[AnthropicVertexAI | None, Field(alias="anthropicVertexAI")] = None
    """Settings of the provider `AnthropicVertexAI`."""
    bedrock: Bedrock | None = None
    """Settings of the provider `Bedrock`."""
    sap_ai_core: Annotated[SapAICore | None, Field(alias="sapAICore")] = None
    """Settings of the provider `SAPAICore`."""
    foundry: Foundry | None = None
    """Settings of the provider `Foundry`."""

    rules = MODEL_CONFIG_RULES


class ModelConfigSpec(ModelSettings):
    """A model and its provider in `v1alpha3`."""

    open_ai: Annotated[OpenAI | None, Field(alias="openAI")] = None
    """Settings of the provider `OpenAI`."""


class ModelConfigSpecV1alpha2(ModelSettings):
    """A model and its provider in `v1alpha2`."""

    open_ai: Annotated[OpenAIV1alpha2 | None, Field(alias="openAI")] = None
    """Settings of the provider `OpenAI`."""


def hub_model(document: Document, spec: Mapping[str, Any], model: ModelSettings) -> hub.ModelConfig:
    """The ModelConfig of a valid manifest."""
    return hub.ModelConfig(document.ref, spec, document, provider=model.provider, model=model.model)
