"""The adapter for the `byo` ("bring your own") variant, which runs the user's own A2A server.

The server receives the same configuration as the `python` variant, and may use as much of it as it wants.
"""

from __future__ import annotations

import dataclasses

from kagent_render.compiler.adapters import python
from kagent_render.compiler.adapters.base import AdapterOutput
from kagent_render.compiler.adapters.python import (
    CREDENTIAL_PREFIX,
    FORMAT,
    KEY_HEADERS,
    can_express,
    is_reserved_env,
    origins,
)
from kagent_render.compiler.bundle import Bundle
from kagent_render.compiler.capabilities import CapabilityRecord
from kagent_render.compiler.policy import Policy

__all__ = [
    "CREDENTIAL_PREFIX",
    "FORMAT",
    "KEY_HEADERS",
    "NAME",
    "adapt",
    "can_express",
    "is_reserved_env",
    "origins",
]

NAME = "byo"


def adapt(bundle: Bundle, policy: Policy, record: CapabilityRecord) -> AdapterOutput:
    """Build the AgentConfig and agent card. The AgentConfig has no `model` if the template names none."""
    return dataclasses.replace(python.adapt(bundle, policy, record), name=NAME)
