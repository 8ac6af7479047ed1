"""Create a pydantic-ai model for each provider, and explain the errors that models return.

Provider SDKs are slow to import, so only those in the configuration are loaded.

pydantic-ai drops sampling options if it expects a model to reject them. We pass them in `extra_body`
instead, so that an option either takes effect or causes an error from the provider.
"""

from __future__ import annotations

import os
import re
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import suppress
from importlib import import_module
from typing import Any, Final, cast

import httpx2
from opentelemetry import propagate
from pydantic_ai import exceptions
from pydantic_ai.models import Model
from pydantic_ai.settings import ModelSettings

from kagent_runtime.config import ModelConfig, Sampling
from kagent_runtime.engine import TurnError
from kagent_runtime.providers import NO_KEY, api_key, model_error

_TOO_LARGE: Final = re.compile(
    r"context[ _](length|window|size|limit)|max(imum)?[ _](model[ _]len|context|(number of )?(input|prompt))"
    r"|(prompt|input|request|payload|message)s?( \w+){0,3}[ _]too[ _](long|large|big)"
    r"|too many (input )?tokens|(input|prompt) (token count|length|tokens)|reduce the (length|number)"
    r"|must be <= \d+\. given",
    re.IGNORECASE,
)
"""Matches the error messages with which model servers reject a request as too large."""

_END_OF_STREAM: Final = re.compile(rb'\ndata: ?\[DONE\]|"finish_reason": ?"\w')
_DEFAULT_TIMEOUT: Final = 600.0
_UNSTREAMED_MAX_TOKENS: Final = 16_384
"""Claude's default output token limit if `stream` is false. Without a limit, pydantic-ai streams anyway."""


def import_provider(config: ModelConfig) -> None:
    """Import the provider's SDK and the modules that it loads lazily, so that the first reply is fast."""
    sdk = _PROVIDERS[config.type][0]
    import_module(f"pydantic_ai.models.{sdk}")
    chat = ("kagent_runtime.python.chat_completions", "openai.resources.chat.chat") if sdk == "openai" else ()
    with suppress(ModuleNotFoundError):  # A later version of a library may rename its internal modules.
        for name in ("anyio._backends._asyncio", "genai_prices.data", *chat):
            import_module(name)


def create_model(config: ModelConfig, *, stream: bool) -> Model:
    """Create a client for the configured model. Raise TurnError if a required API key is not set."""
    create = _PROVIDERS[config.type][1]
    model = create(config)
    if not stream and not config.max_tokens and (maximum := model.profile.get("anthropic_max_output_tokens")):
        limit = min(cast(int, maximum), _UNSTREAMED_MAX_TOKENS)
        model = create(config.model_copy(update={"max_tokens": limit}))
    if hasattr(client := getattr(model, "client", None), "max_retries"):
        cast(Any, client).max_retries = 0  # `requests.py` has one retry policy for all providers.
    return model


def _http_client(config: ModelConfig) -> httpx2.AsyncClient:
    timeout = httpx2.Timeout(config.timeout or _DEFAULT_TIMEOUT, connect=10)
    return httpx2.AsyncClient(
        verify=not config.tls_insecure_skip_verify,
        timeout=timeout,
        event_hooks={"request": [_add_trace_headers], "response": [_require_complete_stream]},
    )


async def _add_trace_headers(request: httpx2.Request) -> None:
    propagate.inject(request.headers)


async def _require_complete_stream(response: httpx2.Response) -> None:
    """Make a Chat Completions stream raise an error if it ends before the response is complete.

    An OpenAI-compatible server may mark the end with only a finish reason or only `[DONE]`. The SDK hides
    `[DONE]`, so this function inspects the raw bytes.
    """
    read = response.aiter_bytes

    async def read_checked(*args: Any) -> AsyncIterator[bytes]:
        tail, has_ended = b"", False
        async for chunk in read(*args):
            tail = tail[-32:] + chunk
            has_ended = has_ended or bool(_END_OF_STREAM.search(tail))
            yield chunk
        if not has_ended:
            raise httpx2.RemoteProtocolError("its response was cut off")

    is_stream = response.is_success and "event-stream" in response.headers.get("content-type", "")
    if is_stream and response.url.path.endswith("/chat/completions"):
        response.aiter_bytes = read_checked  # type: ignore[method-assign,assignment]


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
    from pydantic_ai.models.openai import OpenAIResponsesModel
    from pydantic_ai.profiles.openai import OpenAIModelProfile
    from pydantic_ai.providers.openai import OpenAIProvider

    from kagent_runtime.python.chat_completions import ChatModel

    client = AsyncOpenAI(
        base_url=config.base_url or None,
        api_key=api_key(config, "OPENAI_API_KEY"),
        organization=os.environ.get("OPENAI_ORGANIZATION"),
        http_client=_http_client(config),
    )
    provider, sampling = OpenAIProvider(openai_client=client), _sampling(config)
    settings = _settings(config, extra_body=sampling, openai_reasoning_effort=config.reasoning_effort)
    # OpenAI's current models reject tools in Chat Completions, which is the default of `apiFormat`.
    # That is certain only without a gateway. Elsewhere the model's answer decides: see `list_variants`.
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
    # Leave it to the server whether a model can both reason and call tools.
    profile = OpenAIModelProfile(openai_chat_function_tools_require_reasoning_off=False)
    if client.base_url.host != "api.openai.com":  # Many compatible servers know only `max_tokens`.
        profile["openai_chat_supports_max_completion_tokens"] = bool(config.max_completion_tokens)
    return ChatModel(config.model, provider=provider, settings=settings, profile=profile)


def _mistral(config: ModelConfig) -> Model:
    from pydantic_ai.profiles.openai import OpenAIModelProfile
    from pydantic_ai.providers.openai import OpenAIProvider

    from kagent_runtime.python.chat_completions import MistralModel

    provider = OpenAIProvider(
        base_url=config.base_url or "https://api.mistral.ai/v1",
        api_key=api_key(config, "MISTRAL_API_KEY"),
        http_client=_http_client(config),
    )
    settings = _settings(config, extra_body=_sampling(config))
    profile = OpenAIModelProfile(
        openai_chat_supports_max_completion_tokens=False,
        openai_chat_send_back_thinking_parts=False,
    )
    return MistralModel(config.model, provider=provider, settings=settings, profile=profile)


def _azure(config: ModelConfig) -> Model:
    from openai import AsyncAzureOpenAI, AsyncOpenAI
    from pydantic_ai.models.openai import OpenAIResponsesModel
    from pydantic_ai.profiles.openai import OpenAIModelProfile
    from pydantic_ai.providers.azure import AzureProvider

    from kagent_runtime.python.chat_completions import ChatModel

    name = config.deployment or config.model
    key = api_key(config, "FOUNDRY_API_KEY" if config.type == "foundry" else "AZURE_OPENAI_API_KEY")
    settings = _settings(
        config, extra_body=_sampling(config), openai_reasoning_effort=config.reasoning_effort
    )
    if config.api_format == "responses":
        # Most values of `apiVersion` are older than the Responses API. Azure's `v1` path needs no version.
        url = f"{config.endpoint.rstrip('/')}/openai/v1"
        unversioned = AsyncOpenAI(
            base_url=url, api_key=key, default_headers={"api-key": key}, http_client=_http_client(config)
        )
        provider = AzureProvider(openai_client=unversioned)
        settings = cast(ModelSettings, {**settings, "openai_store": False})
        return OpenAIResponsesModel(
            name, provider=provider, settings=settings, profile=provider.model_profile(config.model)
        )
    client = AsyncAzureOpenAI(
        azure_endpoint=config.endpoint,
        api_version=config.api_version,
        api_key=key,
        http_client=_http_client(config),
    )
    profile = OpenAIModelProfile(openai_chat_function_tools_require_reasoning_off=False)
    return ChatModel(name, provider=AzureProvider(openai_client=client), settings=settings, profile=profile)


def _ollama(config: ModelConfig) -> Model:
    from pydantic_ai.providers.ollama import OllamaProvider

    from kagent_runtime.python.chat_completions import ChatModel

    host = os.environ["OLLAMA_API_BASE"].rstrip("/").removesuffix("/v1")
    provider = OllamaProvider(f"{host}/v1", NO_KEY, http_client=_http_client(config))
    settings = _settings(config, extra_body=config.options.model_dump(exclude_none=True))
    return ChatModel(config.model, provider=provider, settings=settings)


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

    os.environ["AWS_MAX_ATTEMPTS"] = "1"  # `requests.py` has one retry policy for all providers.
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


def is_temporary(error: BaseException, explained: TurnError) -> bool:
    """Return whether the same request may succeed a moment later."""
    is_transient = explained.failure.reason in (
        "MODEL_UNAVAILABLE",
        "MODEL_RATE_LIMITED",
        "MODEL_RESPONSE_INVALID",
    )
    return is_transient and not isinstance(error, exceptions.ModelQuotaExceededError)


def _classify(error: BaseException, status: int) -> str:
    if status in (401, 403) or isinstance(error, exceptions.ModelAuthenticationError):
        return "MODEL_AUTHENTICATION_FAILED"
    if any("Credential" in type(each).__name__ for each in (error, error.__cause__)):  # botocore, google-auth
        return "MODEL_KEY_MISSING"
    # An outage or a throttled stream can use the same words: "Too many tokens, please wait".
    is_too_large = 400 <= status < 500 and _TOO_LARGE.search(str(error))
    if status == 429 and "request too large" not in str(error).lower():  # OpenAI's limit of tokens per minute
        return "MODEL_RATE_LIMITED"
    if status == 413 or is_too_large or isinstance(error, exceptions.ModelContextWindowExceededError):
        return "MODEL_CONTEXT_EXCEEDED"
    if isinstance(error, exceptions.ModelRateLimitError | exceptions.ModelQuotaExceededError):
        return "MODEL_RATE_LIMITED"
    if (400 <= status < 500 and status not in (408, 409)) or isinstance(
        error, exceptions.UserError | exceptions.ContentFilterError | exceptions.ModelRequestRejectedError
    ):
        return "MODEL_REQUEST_REJECTED"
    if isinstance(error, exceptions.UnexpectedModelBehavior) or isinstance(error.__cause__, ValueError):
        return "MODEL_RESPONSE_INVALID"
    # An error inside a stream has no status.
    is_outage = isinstance(error, exceptions.ModelAPIError | httpx2.TransportError)
    return "MODEL_UNAVAILABLE" if is_outage else "MODEL_RESPONSE_INVALID"


def _detail(error: BaseException) -> str:
    """Return a one-line explanation of a failed model request, using the provider's own text if possible."""
    if isinstance(error, TypeError | AttributeError | LookupError):  # the SDKs do not validate responses
        return "it has an unexpected structure"
    detail = error.body if isinstance(error, exceptions.ModelHTTPError) else error
    while isinstance(detail, Mapping):
        detail = next(
            (value for key, value in detail.items() if key.lower() in ("error", "message", "detail")), ""
        )
    return str(detail or "").strip().partition("\n")[0]
