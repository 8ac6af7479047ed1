"""Create a pydantic-ai model for each provider, and explain the errors that models return.

Provider SDKs are slow to import, so only those in the configuration are loaded.

pydantic-ai drops sampling options if it expects a model to reject them. We pass them in `extra_body`
instead, so that an option either takes effect or causes an error from the provider.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from importlib import import_module
from typing import Any, Final, cast

import httpx2
from pydantic_ai import exceptions
from pydantic_ai.models import Model
from pydantic_ai.settings import ModelSettings

from kagent_runtime.config import ModelConfig, Sampling
from kagent_runtime.engine import TurnError
from kagent_runtime.providers import NO_KEY, api_key, model_error

_DEFAULT_TIMEOUT: Final = 600.0
_UNSTREAMED_MAX_TOKENS: Final = 16_384
"""The default output limit for Claude with `stream: false`. Without a limit, pydantic-ai streams anyway."""


def import_provider(config: ModelConfig) -> None:
    """Import the model provider's SDK at startup, so that the slow import does not delay the first reply."""
    import_module(f"pydantic_ai.models.{_PROVIDERS[config.type][0]}")


def create_model(config: ModelConfig, *, stream: bool) -> Model:
    """Create a client for the configured model. Raise TurnError if a required API key is not set."""
    create = _PROVIDERS[config.type][1]
    model = create(config)
    if not stream and not config.max_tokens and (maximum := model.profile.get("anthropic_max_output_tokens")):
        limit = min(cast(int, maximum), _UNSTREAMED_MAX_TOKENS)
        return create(config.model_copy(update={"max_tokens": limit}))
    return model


def _http_client(config: ModelConfig) -> httpx2.AsyncClient:
    timeout = httpx2.Timeout(config.timeout or _DEFAULT_TIMEOUT, connect=10)
    return httpx2.AsyncClient(verify=not config.tls_insecure_skip_verify, timeout=timeout)


def _sampling(config: ModelConfig) -> dict[str, Any]:
    return config.model_dump(include=set(Sampling.model_fields), exclude_none=True)


def _settings(config: ModelConfig, **specific: object) -> ModelSettings:
    settings = {
        "max_tokens": config.max_completion_tokens or config.max_tokens or config.max_output_tokens,
        "extra_headers": dict(config.headers),
        "timeout": config.timeout,
        **specific,
    }
    return cast(ModelSettings, {name: value for name, value in settings.items() if value})


def _openai(config: ModelConfig) -> Model:
    from openai import AsyncOpenAI
    from pydantic_ai.models.openai import OpenAIChatModel, OpenAIResponsesModel
    from pydantic_ai.profiles.openai import OpenAIModelProfile
    from pydantic_ai.providers.openai import OpenAIProvider

    client = AsyncOpenAI(
        base_url=config.base_url or None,
        api_key=api_key(config, "OPENAI_API_KEY"),
        organization=os.environ.get("OPENAI_ORGANIZATION"),
        http_client=_http_client(config),
    )
    provider, sampling = OpenAIProvider(openai_client=client), _sampling(config)
    settings = _settings(config, extra_body=sampling, openai_reasoning_effort=config.reasoning_effort)
    # OpenAI's current models reject tools in Chat Completions, which is the default of `apiFormat`.
    needs_responses = (
        client.base_url.host == "api.openai.com"
        and (provider.model_profile(config.model) or {}).get(
            "openai_chat_function_tools_require_reasoning_off"
        )
        and sampling.keys() <= {"temperature", "top_p"}
    )
    if config.api_format == "responses" or needs_responses:
        return OpenAIResponsesModel(
            config.model, provider=provider, settings=cast(ModelSettings, {**settings, "openai_store": False})
        )
    profile = OpenAIModelProfile(
        openai_chat_function_tools_require_reasoning_off=False,  # let the server decide
        openai_chat_streaming_requires_finish_reason=True,  # a truncated reply is an error
    )
    return OpenAIChatModel(config.model, provider=provider, settings=settings, profile=profile)


def _mistral(config: ModelConfig) -> Model:
    from pydantic_ai.providers.openai import OpenAIProvider

    from kagent_runtime.python.mistral import PROFILE, MistralModel

    provider = OpenAIProvider(
        base_url=config.base_url or "https://api.mistral.ai/v1",
        api_key=api_key(config, "MISTRAL_API_KEY"),
        http_client=_http_client(config),
    )
    settings = _settings(config, extra_body=_sampling(config))
    return MistralModel(config.model, provider=provider, settings=settings, profile=PROFILE)


def _azure(config: ModelConfig) -> Model:
    from openai import AsyncAzureOpenAI
    from pydantic_ai.models.openai import OpenAIChatModel
    from pydantic_ai.providers.azure import AzureProvider

    client = AsyncAzureOpenAI(
        azure_endpoint=config.endpoint,
        api_version=config.api_version,
        api_key=api_key(config, "FOUNDRY_API_KEY" if config.type == "foundry" else "AZURE_OPENAI_API_KEY"),
        http_client=_http_client(config),
    )
    settings = _settings(config, extra_body=_sampling(config))
    return OpenAIChatModel(
        config.deployment or config.model, provider=AzureProvider(openai_client=client), settings=settings
    )


def _ollama(config: ModelConfig) -> Model:
    from pydantic_ai.models.openai import OpenAIChatModel
    from pydantic_ai.providers.ollama import OllamaProvider

    host = os.environ["OLLAMA_API_BASE"].rstrip("/").removesuffix("/v1")
    provider = OllamaProvider(f"{host}/v1", NO_KEY, http_client=_http_client(config))
    settings = _settings(config, extra_body=config.options.model_dump(exclude_none=True))
    return OpenAIChatModel(config.model, provider=provider, settings=settings)


def _anthropic(config: ModelConfig) -> Model:
    from pydantic_ai.models.anthropic import AnthropicModel
    from pydantic_ai.profiles.anthropic import AnthropicModelProfile
    from pydantic_ai.providers.anthropic import AnthropicProvider

    provider = AnthropicProvider(
        api_key=api_key(config, "ANTHROPIC_API_KEY"),
        base_url=config.base_url or None,
        http_client=_http_client(config),
    )
    sampling = _sampling(config)
    # Later API versions reject all sampling options.
    version = {"anthropic-version": "2023-06-01"} if sampling else {}
    cache = config.prompt_caching and config.cache_ttl
    settings = _settings(
        config,
        extra_body=sampling,
        extra_headers=version | config.headers,
        anthropic_cache_tool_definitions=cache,
        anthropic_cache_instructions=cache,
        anthropic_cache_messages=cache,
    )
    profile = AnthropicModelProfile(
        anthropic_disallows_sampling_settings=False,
        anthropic_restricts_sampling_with_thinking=False,
        anthropic_disallows_temperature_with_top_p=False,
    )
    return AnthropicModel(config.model, provider=provider, settings=settings, profile=profile)


def _anthropic_vertex(config: ModelConfig) -> Model:
    from anthropic import AsyncAnthropicVertex
    from pydantic_ai.models.anthropic import AnthropicModel
    from pydantic_ai.providers.anthropic import AnthropicProvider

    client = AsyncAnthropicVertex(
        project_id=os.environ["GOOGLE_CLOUD_PROJECT"],
        region=os.environ["GOOGLE_CLOUD_LOCATION"],
        http_client=_http_client(config),
    )
    return AnthropicModel(
        config.model, provider=AnthropicProvider(anthropic_client=client), settings=_settings(config)
    )


def _gemini(config: ModelConfig) -> Model:
    from pydantic_ai.models.google import GoogleModel
    from pydantic_ai.providers.google import GoogleProvider

    provider = GoogleProvider(api_key=api_key(config, "GOOGLE_API_KEY"), http_client=_http_client(config))
    return GoogleModel(config.model, provider=provider, settings=_settings(config))


def _gemini_vertex(config: ModelConfig) -> Model:
    from pydantic_ai.models.google import GoogleModel
    from pydantic_ai.providers.google_cloud import GoogleCloudProvider

    provider = GoogleCloudProvider(
        project=os.environ["GOOGLE_CLOUD_PROJECT"],
        location=os.environ["GOOGLE_CLOUD_LOCATION"],
        http_client=_http_client(config),
    )
    return GoogleModel(config.model, provider=provider, settings=_settings(config))


def _bedrock(config: ModelConfig) -> Model:
    from pydantic_ai.models.bedrock import BedrockConverseModel
    from pydantic_ai.providers.bedrock import BedrockProvider

    provider = BedrockProvider(
        region_name=config.region,
        aws_read_timeout=config.read_timeout,
        aws_connect_timeout=config.connect_timeout,
    )
    names = {"identifier": "guardrailIdentifier", "version": "guardrailVersion", "trace": "trace"}
    # Some models reject an explicit TTL, so leave out the default.
    cache = config.prompt_caching and (True if config.cache_ttl == "5m" else config.cache_ttl)
    settings = _settings(
        config,
        bedrock_additional_model_requests_fields=config.additional_model_request_fields,
        bedrock_guardrail_config={names[name]: value for name, value in config.guardrail.items()},
        bedrock_cache_instructions=cache,
        bedrock_cache_tool_definitions=cache,
    )
    return BedrockConverseModel(config.model, provider=provider, settings=settings)


_PROVIDERS: Final[Mapping[str, tuple[str, Callable[[ModelConfig], Model]]]] = {
    "openai": ("openai", _openai),
    "azure_openai": ("openai", _azure),
    "foundry": ("openai", _azure),
    "mistral": ("openai", _mistral),
    "ollama": ("openai", _ollama),
    "anthropic": ("anthropic", _anthropic),
    "gemini_anthropic": ("anthropic", _anthropic_vertex),
    "gemini": ("google", _gemini),
    "gemini_vertex_ai": ("google", _gemini_vertex),
    "bedrock": ("bedrock", _bedrock),
}


def explain_error(error: BaseException, model: Model) -> TurnError:
    """Convert an exception from a model request to an error that names the model and the cause."""
    status = error.status_code if isinstance(error, exceptions.ModelHTTPError) else 0
    return model_error(
        _classify(error, status), model.model_name, model.base_url or "", status, _detail(error)
    )


def _classify(error: BaseException, status: int) -> str:
    if status in (401, 403) or isinstance(error, exceptions.ModelAuthenticationError):
        return "MODEL_AUTHENTICATION_FAILED"
    if any("Credential" in type(each).__name__ for each in (error, error.__cause__)):  # botocore, google-auth
        return "MODEL_KEY_MISSING"
    if status == 429 or isinstance(
        error, exceptions.ModelRateLimitError | exceptions.ModelQuotaExceededError
    ):
        return "MODEL_RATE_LIMITED"
    if status == 413 or isinstance(error, exceptions.ModelContextWindowExceededError):
        return "MODEL_CONTEXT_EXCEEDED"
    if 400 <= status < 500 or isinstance(error, exceptions.UserError | exceptions.ContentFilterError):
        return "MODEL_REQUEST_REJECTED"
    if isinstance(error, exceptions.OutputTokenLimitExceeded):
        return "MODEL_OUTPUT_LIMIT"
    if isinstance(error, exceptions.ToolRetriesExceeded):
        return "MODEL_TOOL_CALL_INVALID"
    if status >= 500 or isinstance(error, exceptions.ModelConnectionError | httpx2.TransportError):
        return "MODEL_UNAVAILABLE"
    return "MODEL_RESPONSE_INVALID"


def _detail(error: BaseException) -> str:
    """Return a one-line explanation of a failed model request, using the provider's own text if possible."""
    if isinstance(error, exceptions.ToolRetriesExceeded):
        return error.message.partition(". ")[0]  # the rest is advice for pydantic-ai's users
    if isinstance(error, exceptions.OutputRetriesExceeded):
        return "it has no text or tool calls"
    if isinstance(error, TypeError | AttributeError | LookupError):  # the SDKs do not validate responses
        return "it has an unexpected structure"
    detail = error.body if isinstance(error, exceptions.ModelHTTPError) else error
    while isinstance(detail, Mapping):
        detail = next(
            (value for key, value in detail.items() if key.lower() in ("error", "message", "detail")), ""
        )
    return str(detail or "").strip().partition("\n")[0]
