"""The table of model providers and their options.

To add an option, list it here and in the provider's manifest model. Then implement the option in
kagent-runtime, and list it as supported in the runtime's file in `compiler/capabilities/catalog/`.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Final, Literal

from kagent_render.common.values import value_class

Category = Literal["url", "connection", "limit", "tuning", "setting"]


@value_class
class Option:
    """One field of a provider's settings in a ModelConfig, such as `spec.openAI.temperature`.

    Attributes:
        key: The name in the runtime's configuration, or None if the field is not written there.
        category: `url` and `connection` say how to reach the model. Any other field is a model option, which
            the runtime must list as supported. `diff` reports a change to a `tuning` option as neutral. It
            reports a raised `limit`, or a change to any other option, as widening access.
        form: How to write the value. `number` parses a decimal string, `always` writes the key even if the
            field is unset, `unless default` omits `default`, and `guardrail` keeps Bedrock's key order.
        default: The CRD's default, which counts as unset.
        portable: Whether the option still applies when `kagent-apply run --base-url` replaces the provider.
    """

    field: str
    key: str | None
    category: Category = "setting"
    form: Literal["value", "number", "always", "unless default", "guardrail"] = "value"
    default: str | None = None
    portable: bool = False


@value_class
class ProviderInfo:
    """What the renderer knows about one value of a ModelConfig's `spec.provider`.

    Attributes:
        block: The ModelConfig field that contains the provider's settings.
        runtime_type: The model's `type` in the runtime's configuration.
        options: The provider's settings, in the order in which kagent's controller writes them.
        endpoint_field: The field that determines the endpoint.
        default_endpoint: The URL of the public API. If there is one, the provider's settings are optional.
        example_region: A valid value of `endpoint_field`, if that field is a region.
        key_variable: The environment variable from which the runtime reads the API key.
        key_headers: The `(header, prefix)` pairs in which the provider's Python client sends the key.
    """

    block: str
    runtime_type: str
    options: tuple[Option, ...]
    endpoint_field: str = "baseUrl"
    default_endpoint: str = ""
    example_region: str = ""
    key_variable: str = ""
    key_headers: tuple[tuple[str, str], ...] = (("authorization", "Bearer "),)


_BASE_URL: Final = Option("baseUrl", "base_url", "url")
_MAX_TOKENS: Final = Option("maxTokens", "max_tokens", "limit", portable=True)
_MAX_OUTPUT_TOKENS: Final = Option("maxOutputTokens", "max_output_tokens", "limit")
_TIMEOUT: Final = Option("timeout", "timeout", "limit", portable=True)
_TEMPERATURE: Final = Option("temperature", "temperature", "tuning", "number", portable=True)
_TOP_P: Final = Option("topP", "top_p", "tuning", "number", portable=True)
_PROMPT_CACHING: Final = Option("promptCaching", "prompt_caching")
_VERTEX: Final = (Option("projectID", None, "connection"), Option("location", None, "connection"))

PROVIDERS: Final[Mapping[str, ProviderInfo]] = {
    "OpenAI": ProviderInfo(
        "openAI",
        "openai",
        (
            replace(_BASE_URL, form="always"),
            Option("frequencyPenalty", "frequency_penalty", "tuning", "number", portable=True),
            _MAX_TOKENS,
            Option("maxCompletionTokens", "max_completion_tokens", "limit", portable=True),
            Option("n", "n", "limit"),
            Option("presencePenalty", "presence_penalty", "tuning", "number", portable=True),
            Option("reasoningEffort", "reasoning_effort", "tuning"),
            Option("seed", "seed", "tuning", portable=True),
            _TEMPERATURE,
            _TIMEOUT,
            _TOP_P,
            Option("apiFormat", "api_format", "connection"),
            Option("organization", None, "connection"),
            Option("tokenExchange", None, "connection"),
        ),
        default_endpoint="https://api.openai.com",
        key_variable="OPENAI_API_KEY",
    ),
    "Anthropic": ProviderInfo(
        "anthropic",
        "anthropic",
        (
            _BASE_URL,
            _MAX_TOKENS,
            _TEMPERATURE,
            _TOP_P,
            Option("topK", "top_k", "tuning"),
            _PROMPT_CACHING,
            Option("cacheTTL", "cache_ttl", form="unless default", default="5m"),
            _TIMEOUT,
        ),
        default_endpoint="https://api.anthropic.com",
        key_variable="ANTHROPIC_API_KEY",
        # The client sends `authorization` since version 2, and `x-api-key` before that.
        key_headers=(("authorization", "Bearer "), ("x-api-key", "")),
    ),
    "AzureOpenAI": ProviderInfo(
        "azureOpenAI",
        "azure_openai",
        (
            Option("azureEndpoint", "endpoint", "url"),
            Option("azureDeployment", "deployment", "connection"),
            Option("apiVersion", "api_version", "connection"),
            Option("apiFormat", "api_format", form="unless default", default="chatCompletions"),
            _MAX_TOKENS,
            _TEMPERATURE,
            _TOP_P,
            Option("azureAdToken", None, "connection"),
        ),
        endpoint_field="azureEndpoint",
        key_variable="AZURE_OPENAI_API_KEY",
        key_headers=(("api-key", ""),),
    ),
    "Ollama": ProviderInfo(
        "ollama",
        "ollama",
        (Option("host", None, "url"), Option("options", "options")),
        endpoint_field="host",
        key_variable="OLLAMA_API_KEY",
    ),
    "Gemini": ProviderInfo(
        "gemini",
        "gemini",
        (_BASE_URL, _MAX_OUTPUT_TOKENS),
        default_endpoint="https://generativelanguage.googleapis.com",
        key_variable="GOOGLE_API_KEY",
        key_headers=(("x-goog-api-key", ""),),
    ),
    "GeminiVertexAI": ProviderInfo(
        "geminiVertexAI",
        "gemini_vertex_ai",
        (*_VERTEX, _MAX_OUTPUT_TOKENS),
        endpoint_field="location",
        example_region="europe-west1",
    ),
    "AnthropicVertexAI": ProviderInfo(
        "anthropicVertexAI",
        "gemini_anthropic",
        (*_VERTEX, _MAX_TOKENS),
        endpoint_field="location",
        example_region="europe-west1",
    ),
    "Bedrock": ProviderInfo(
        "bedrock",
        "bedrock",
        (
            Option("region", "region", "connection"),
            Option("additionalModelRequestFields", "additional_model_request_fields"),
            _PROMPT_CACHING,
            Option("cacheTTL", "cache_ttl", default="5m"),
            Option("guardrail", "guardrail", form="guardrail"),
            Option("readTimeout", "read_timeout"),
            Option("connectTimeout", "connect_timeout"),
        ),
        endpoint_field="region",
        example_region="eu-central-1",
        key_variable="AWS_BEARER_TOKEN_BEDROCK",
    ),
    "SAPAICore": ProviderInfo(
        "sapAICore",
        "sap_ai_core",
        (
            replace(_BASE_URL, form="always"),
            Option("resourceGroup", "resource_group", "connection"),
            Option("authUrl", "auth_url", "url"),
        ),
    ),
    "Foundry": ProviderInfo(
        "foundry",
        "foundry",
        (
            Option("endpoint", "endpoint", "url", "always"),
            Option("endpointFrom", None, "connection"),
            Option("deployment", "deployment", "connection", "always"),
            Option("apiVersion", "api_version", "connection", "always"),
            Option("apiFormat", "api_format", form="unless default", default="OpenAI"),
        ),
        endpoint_field="endpoint",
        key_variable="FOUNDRY_API_KEY",
        key_headers=(("api-key", ""),),
    ),
    "Mistral": ProviderInfo(
        "mistral",
        "mistral",
        (_BASE_URL, _MAX_TOKENS, _TEMPERATURE, _TOP_P, _TIMEOUT),
        default_endpoint="https://api.mistral.ai",
        key_variable="MISTRAL_API_KEY",
    ),
}
"""The providers, keyed by the value of `spec.provider`."""

OPTIONS: Final = tuple(option for provider in PROVIDERS.values() for option in provider.options)
"""The options of all providers."""


def fields_in_category(category: Category) -> tuple[str, ...]:
    """Return the provider settings, across all providers, that are in a category such as `url`."""
    return tuple(dict.fromkeys(option.field for option in OPTIONS if option.category == category))
