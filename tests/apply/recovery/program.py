"""The real server with the shipped timeouts, for a fork server. `without` removes one of its defenses."""

from __future__ import annotations

import math
import sys
from importlib import import_module
from typing import Any
from unittest.mock import patch

from kagent_apply.sandboxes.lease import HeldLease
from kagent_apply.sandboxes.workers import WorkerAllocator
from kagent_apply.server.app import serve
from kagent_apply.server.telemetry.logs import logging_to
from kagent_apply.settings.model import Settings
from kagent_runtime import protocol
from tests.apply.e2e import fork_server_program


def run(child: fork_server_program.Child, order: dict[str, Any]) -> None:
    if order["without"] == "leases":
        patch.object(HeldLease, "remaining", lambda _: math.inf).start()
        patch.object(WorkerAllocator, "watch").start()
    if order["without"] == "permits":
        patch.object(protocol, "PERMIT_HEADER", "x-ignored").start()
    with logging_to(sys.stderr, "info", "json"), serve(Settings(**order["settings"])):
        child.ready(port=0)


if __name__ == "__main__":
    import_module("mcp")
    fork_server_program.main(run)
