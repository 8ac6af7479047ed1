"""Read the API keys of model providers, and list the ways to call a model.

All engines need the same answers before they call a model. A local server such as Ollama needs no key,
whereas a provider's own URL does. And since a ModelConfig does not always tell which request format a model
accepts, `list_variants` offers alternatives to try if the provider rejects the configured one.
"""

from __future__ import annotations

import os
import re
from typing import Final

from kagent_runtime.config import ModelConfig
from kagent_runtime.engine import TurnError

NO_KEY: Final = "none"
"""A dummy API key for model endpoints that need none. The provider SDKs refuse to work without a key."""

PLACEHOLDER: Final = "kagent-credential-injected"
"""What a request has in place of a credential that Substrate's egress gateway adds."""

DEFAULT_CLAUDE_TOKENS: Final = 16_384
"""Claude's output limit if the ModelConfig sets none.

Its clients would ask for up to 128,000 tokens. Bedrock and some gateways reserve that much of the quota.
"""

_ENDPOINT_VARIABLE: Final = re.compile(
    r"\w+_BASE_URL|AWS_ENDPOINT_URL\w*|GOOGLE_CLOUD_(PROJECT|LOCATION)|OLLAMA_API_BASE|OPENAI_ORGANIZATION"
)


def endpoint_variables() -> list[str]:
    """Return `NAME=value` for each environment variable that selects a model's server or account."""
    return sorted(f"{name}={os.environ[name]}" for name in os.environ if _ENDPOINT_VARIABLE.fullmatch(name))


def api_key(config: ModelConfig, variable: str) -> str:
    """Read an API key from the environment. If it is unset and the model has a custom URL, return `NO_KEY`.

    Raises:
        TurnError: The key is unset, and the model uses the provider's default URL.
    """
    if config.actor_jwt:  # The variable may hold the key of another agent's model.
        return PLACEHOLDER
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
    if config.type == "bedrock" or config.api_format == "responses":
        return [config, config.model_copy(update={"is_basic": True})]
    if config.type not in ("openai", "azure_openai", "foundry"):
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
