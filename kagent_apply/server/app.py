"""Start and stop a server. Logging and signal handling are left to the caller."""

from __future__ import annotations

import os
import resource
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from kagent_apply.errors import ConfigError, describe_os_error
from kagent_apply.local.driver import Preview
from kagent_apply.server.components import Components, open_components
from kagent_apply.server.listener import Server, ServerLimits, ServerTls, build_server
from kagent_apply.settings.loader import SettingsError, check_settings
from kagent_apply.settings.model import Settings, state_directory
from kagent_render.net import Deadline

_MAX_OPEN_FILES: Final = 1 << 20
"""The file descriptor limit to assume if the process has none."""


@contextmanager
def serve(
    settings: Settings, *, on_start: Callable[[], None] | None = None, preview: Preview | None = None
) -> Iterator[RunningServer]:
    """Run a server in background threads for the duration of a `with` block.

    ```python
    settings = Settings(repo="agents", echo=True, listen="127.0.0.1:0")
    with serve(settings) as server, Client(server.address) as client:
        print(client.list_revisions())
    ```

    Leaving the block drains the server and closes its store. No signal or log handlers are installed.

    Args:
        settings: The server's configuration.
        on_start: Called after initialization, just before the server starts to accept requests.
        preview: Serve this revision instead of the repository. Used by `kagent-apply run`.

    Raises:
        ConfigError: The settings are inconsistent or insecure, or a file, address or store is unusable.
    """
    if problems := check_settings(settings):
        raise SettingsError(problems)
    directory = state_directory(settings, os.environ, Path.home(), Path.cwd())
    with open_components(settings, directory, preview) as components:
        listener = _build_listener(settings, components)
        server = RunningServer(settings, listener, components)
        if on_start:
            on_start()
        listener.start()
        try:
            components.start()
            yield server
        finally:
            server.drain()


class RunningServer:
    """A server that was started by `serve`.

    Attributes:
        address: The `HOST:PORT` of the gRPC API. If port 0 was requested, this has the assigned port.
    """

    def __init__(self, settings: Settings, listener: Server, components: Components) -> None:
        self.address = f"{settings.listen.rpartition(':')[0]}:{listener.port}"
        self._drain_timeout = settings.drain
        self._listener = listener
        self._components = components
        self._drained: bool | None = None

    def reload(self) -> None:
        """Reload the access control files, reopen the audit log and trigger a Git poll."""
        self._components.reload()

    def drain(self) -> bool:
        """Stop accepting requests, and wait up to `Settings.drain` seconds for running ones.

        Returns:
            Whether all work finished. Another server with the same store resumes unfinished operations.
        """
        if self._drained is None:
            deadline = Deadline.after(self._drain_timeout)
            rpcs_done = self._listener.drain(self._drain_timeout)
            self._drained = self._components.drain(deadline.remaining()) and rpcs_done
        return self._drained


def _build_listener(settings: Settings, components: Components) -> Server:
    tls = None
    if settings.tls_cert and settings.tls_key:
        tls = ServerTls(settings.tls_cert, settings.tls_key, settings.tls_client_ca)
    limits = ServerLimits(
        max_waiting_operations=settings.max_waiting_operations,
        max_concurrent_rpcs=settings.max_concurrent_rpcs,
        max_connections=_max_connections(),
        max_request_bytes=settings.max_request_bytes,
        max_rpc_timeout=settings.max_rpc_timeout,
    )
    try:
        return build_server(components.dependencies, settings.listen, tls, limits, components.extensions)
    except OSError as error:
        message = f"cannot read `{error.filename}`: {describe_os_error(error)}"
        raise ConfigError(message, "check its path and permissions") from None


def _max_connections() -> int:
    """Allow connections to use half of the file descriptors, leaving the rest for the store and Git."""
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    return (files if 0 < files < _MAX_OPEN_FILES else _MAX_OPEN_FILES) // 2
