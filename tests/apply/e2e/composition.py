"""Run the real server components in process."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from unittest.mock import patch

from kagent_apply.backends.registry import select_backend
from kagent_apply.instances.lease import OperationLimits
from kagent_apply.server import components
from kagent_apply.server.components import Components
from kagent_apply.server.listener import ApiServer, build_server
from kagent_apply.settings.model import Settings

LIMITS = OperationLimits(
    lease_seconds=120, rpc_timeout=60, step_timeout=600, recovery_interval=0.1, max_backoff=0.2
)
"""Quick retries, and timeouts that even a busy machine does not reach."""


@contextmanager
def run_in_process(settings: Settings, directory: Path) -> Iterator[tuple[ApiServer, Components]]:
    """Start a server, and drain it at the end of the block."""
    with (
        patch.object(components, "OperationLimits", lambda **_: LIMITS),
        components.open_components(settings, directory, select_backend(settings)) as assembled,
    ):
        server = build_server(assembled.dependencies, settings)
        assembled.start()
        server.start()
        try:
            yield server, assembled
        finally:
            server.drain(60)
            assembled.drain(60)
