"""Run the real server components in process, with hooks for fault injection."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar
from unittest.mock import patch

from kagent_apply.local.driver import open_control
from kagent_apply.operations.lease import OperationLimits
from kagent_apply.server import components
from kagent_apply.server.components import open_actor_driver
from kagent_apply.server.listener import build_server
from kagent_apply.settings.model import Settings
from kagent_apply.store.sql import open_store

if TYPE_CHECKING:
    from kagent_apply.local.control import LocalControl
    from kagent_apply.server.components import Components
    from kagent_apply.server.listener import Server
    from kagent_apply.store.interface import Store
    from kagent_apply.substrate.transport import Transport


T = TypeVar("T")

QUICK = OperationLimits(lease_seconds=0.8, rpc_timeout=0.55, recovery_interval=0.2, max_backoff=0.4)
"""Short timeouts, so that a killed server's leases expire quickly."""


def _identity(part: T) -> T:
    return part


@contextmanager
def run_in_process(
    settings: Settings,
    directory: Path,
    *,
    store: Callable[[Store], Store] = _identity,
    transport: Callable[[Transport], Transport] = _identity,
    control: Callable[[LocalControl], LocalControl] = _identity,
) -> Iterator[tuple[Server, Components]]:
    """Start a server whose store, transport and local backend are wrapped by the given functions."""

    def open_driver(
        settings: Settings, path: Path, instrument: Callable[[Transport], Transport], **options: Any
    ) -> Any:
        return open_actor_driver(settings, path, lambda inner: transport(instrument(inner)), **options)

    with (
        patch.object(components, "open_store", lambda url: store(open_store(url))),
        patch.object(components, "open_actor_driver", open_driver),
        patch.object(components, "OperationLimits", lambda **_: QUICK),
        patch.object(components, "open_control", lambda given, place: control(open_control(given, place))),
        components.open_components(settings, directory) as assembled,
    ):
        server = build_server(assembled.dependencies, settings)
        assembled.start()
        server.start()
        try:
            yield server, assembled
        finally:
            server.drain(5)
            assembled.drain(5)
