"""Create the HTTP client with which the runtime reaches a model's server.

The providers' SDKs send their requests through it, and so does `ollama.py`. Both therefore get the same
settings for TLS and Substrate's egress gateway, and neither follows a redirect.
"""

from __future__ import annotations

from typing import Final

import httpx2
from opentelemetry import propagate

from kagent_runtime.common.transport import BodyReader, CheckedTransport, create_tls_context
from kagent_runtime.config import ModelConfig
from kagent_runtime.providers.access import PLACEHOLDER

_DEFAULT_TIMEOUT: Final = 600.0


def create_http_client(
    config: ModelConfig, read: BodyReader = httpx2.Response.aiter_bytes
) -> httpx2.AsyncClient:
    """Create a client for a model's server, which reads each response with `read`.

    Raises:
        TurnError: The CA certificates cannot be loaded.
    """
    timeout = httpx2.Timeout(config.timeout or _DEFAULT_TIMEOUT, connect=10)
    network = httpx2.AsyncClient(verify=create_tls_context(verify=not config.tls_insecure_skip_verify))
    request_hooks = [_add_trace_headers]
    if config.actor_jwt:
        request_hooks.append(_ask_for_actor_token)
    return httpx2.AsyncClient(
        transport=CheckedTransport(network, read),
        timeout=timeout,
        event_hooks={"request": request_hooks},
    )


async def _ask_for_actor_token(request: httpx2.Request) -> None:
    """Prepare a request so that Substrate's egress gateway authenticates it with the actor's own token.

    The SDK has put a placeholder in the header where its provider expects an API key, such as `x-api-key`.
    The gateway puts the token in `Authorization`, so the placeholder is moved there.
    """
    for name, value in list(request.headers.items()):
        if value == PLACEHOLDER:
            del request.headers[name]
    request.headers["authorization"] = f"Bearer {PLACEHOLDER}"


async def _add_trace_headers(request: httpx2.Request) -> None:
    propagate.inject(request.headers)
