"""`kagent-apply suspend`."""

from __future__ import annotations

from typing import Any

from kagent_apply.cli.instances import instance_command


def _messages() -> tuple[Any, Any]:
    from kagent_apply.api.v1alpha1 import agent_instances_pb2 as api

    return api.SuspendAgentInstanceRequest, api.SuspendAgentInstanceResponse


command = instance_command("Suspend the instance ID, and wait until it is.", _messages)
