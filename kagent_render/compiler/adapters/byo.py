"""Generate the configuration for a `byo` ("bring your own") Harness, which runs the user's A2A server.

The server receives the same configuration as the `python` runtime, and is free to ignore any part of it.
"""

from __future__ import annotations

from kagent_render.compiler.adapters import python
from kagent_render.compiler.adapters.base import AdapterOutput
from kagent_render.compiler.adapters.python import (
    CREDENTIAL_PREFIX,
    KEY_HEADERS,
    can_express,
    is_reserved_env,
    origins,
)
from kagent_render.compiler.model.bundle import Bundle
from kagent_render.compiler.model.policy import Policy

__all__ = [
    "CREDENTIAL_PREFIX",
    "KEY_HEADERS",
    "NAME",
    "adapt",
    "can_express",
    "is_reserved_env",
    "origins",
]

NAME = "byo"


def adapt(bundle: Bundle, policy: Policy) -> AdapterOutput:
    """Build the runtime's configuration and A2A agent card. `model` is omitted if the template has none."""
    return python.adapt(bundle, policy)
