"""Read the API keys of model providers, and describe their errors in one common format."""

from __future__ import annotations

import os
from typing import Final
from urllib.parse import urlsplit

from kagent_runtime.config import ModelConfig
from kagent_runtime.engine import TurnError

NO_KEY: Final = "none"
"""A dummy API key for model endpoints that need none. The provider SDKs refuse to work without a key."""

_PROBLEMS: Final = {
    "MODEL_AUTHENTICATION_FAILED": ("rejected the credentials", "check the API key and its permissions"),
    "MODEL_KEY_MISSING": ("has no usable credentials", "provide an API key or cloud credentials"),
    "MODEL_RATE_LIMITED": ("is over its rate limit or quota", "try again later, or raise the limit"),
    "MODEL_CONTEXT_EXCEEDED": ("exceeded its context window", "send less text, or use fewer tools"),
    "MODEL_REQUEST_REJECTED": ("rejected the request", "check the model's name, URL and options"),
    "MODEL_UNAVAILABLE": ("is unavailable", "check the URL and the network, or try again later"),
    "MODEL_REPLY_FILTERED": ("refused to answer, or its reply was filtered", "rephrase the message"),
    "MODEL_OUTPUT_LIMIT": (
        "ran out of output tokens, so its reply is cut off",
        "ask the agent to continue, or raise the token limit in the ModelConfig",
    ),
    "MODEL_RESPONSE_INVALID": ("sent an invalid response", "check that the URL serves the provider's API"),
}


def api_key(config: ModelConfig, variable: str) -> str:
    """Read an API key from the environment. If it is unset and the model has a custom URL, return `NO_KEY`.

    Raises:
        TurnError: The key is unset, and the model uses the provider's default URL.
    """
    key = os.environ.get(variable, "").strip()
    if not key and not config.base_url:
        raise TurnError(
            "MODEL_KEY_MISSING",
            f"model `{config.model}` needs an API key, but {variable} is not set",
            "set `apiKeySecret` and `apiKeySecretKey` in the ModelConfig, and provide that Secret",
        )
    return key or NO_KEY


def list_variants(config: ModelConfig) -> list[ModelConfig]:
    """Return the ways to call a model, starting with the configured one.

    OpenAI's current models reject `max_tokens` in Chat Completions, and tools unless reasoning is off.
    A deployment or a gateway can give such a model any name, so only its answer identifies it.
    """
    variants = [config]
    if config.type not in ("openai", "azure_openai", "foundry") or config.api_format == "responses":
        return variants
    if config.max_tokens and not config.max_completion_tokens:
        config = config.model_copy(update={"max_completion_tokens": config.max_tokens})
        variants.append(config)
    # The Responses API lacks these options.
    if (config.seed, config.frequency_penalty, config.presence_penalty) == (None, None, None):
        variants.append(config.model_copy(update={"api_format": "responses"}))
    if not config.reasoning_effort:
        variants.append(config.model_copy(update={"reasoning_effort": "none"}))
    return variants


def reason_for_status(status: int) -> str:
    """Return the reason code for the HTTP status of a failed model request. 0 means no response."""
    if status in (401, 403):
        return "MODEL_AUTHENTICATION_FAILED"
    other = "MODEL_REQUEST_REJECTED" if 400 <= status < 500 else "MODEL_UNAVAILABLE"
    return {413: "MODEL_CONTEXT_EXCEEDED", 429: "MODEL_RATE_LIMITED"}.get(status, other)


def _has_credentials() -> bool:
    marks = "_API_KEY", "_ACCESS_KEY", "_TOKEN", "_CREDENTIALS"
    return any(value for name, value in os.environ.items() if any(mark in name for mark in marks))


def model_error(reason: str, model: str, url: str, status: int, detail: str) -> TurnError:
    """Build the error for a failed model request. `url`, `status` and `detail` are left out if empty."""
    problem, hint = _PROBLEMS[reason]
    place = f" at {urlsplit(url).netloc.rpartition('@')[2]}" if url else ""
    message = f"model `{model}`{place} {problem}"
    if status:
        message += f" (HTTP {status})"
    if reason == "MODEL_AUTHENTICATION_FAILED" and not _has_credentials():
        hint = "no API key was sent; provide the ModelConfig's Secret (for a local run, with `--secrets`)"
    elif status == 404 and url and not urlsplit(url).path.strip("/"):
        hint = f"{hint}; most OpenAI-compatible servers need `/v1` at the end of the URL"
    # Providers quote parts of a rejected key, which `redact` would not find.
    if reason != "MODEL_AUTHENTICATION_FAILED" and detail:
        message += f": {detail}"
    return TurnError(reason, message, hint)
