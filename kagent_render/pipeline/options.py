"""Rendering options, the progress callback, and the network block that enforces `--offline`."""

from __future__ import annotations

import functools
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from kagent_render.source.offline import STARTING_OFFLINE_PROGRAM


@dataclass(frozen=True, kw_only=True)
class Options:
    """Options for fetching artifacts and compiling a project.

    Attributes:
        offline: Download nothing. Use vendored and cached artifacts, or else the digests in the locks.
        jobs: The maximum number of parallel downloads.
        strict: Treat warnings as errors.
        use_cache: Read and write the user's cache directory.
        refresh: Read every artifact again instead of trusting the locks, as `verify` does.
        update_images: Resolve the tags of plugin images again instead of using the locked digests.
        ignore_file_modes: Accept vendored files whose executable bits were reset, as happens in Argo CD.
    """

    offline: bool = False
    jobs: int = 8
    strict: bool = False
    use_cache: bool = True
    refresh: bool = False
    update_images: bool = False
    ignore_file_modes: bool = False


@dataclass(frozen=True)
class RunOptions(Options):
    """`Options` plus the location of the input.

    Attributes:
        path: The directory where the search for roots starts.
        staged: Read the Git index instead of the working tree.
        revision: Read this Git revision instead of the working tree.
        stdin: Read the manifests from this YAML stream instead of from files.
        unlocked_images: Resolve these plugin image tags again, and keep the locked digests of the others.
        namespace: Overrides `spec.namespace`, the namespace for objects that have none.
        top: The top directory of a copy of a repository that has no `.git`. Defaults to `path`.
    """

    path: Path
    staged: bool = False
    revision: str | None = None
    stdin: bytes | None = None
    unlocked_images: frozenset[str] = frozenset()
    namespace: str | None = None
    top: Path | None = None

    @property
    def uses_render_cache(self) -> bool:
        """True if parsed manifests and rendered files may come from the cache."""
        return self.use_cache and not self.refresh

    @property
    def resolves_image_tags(self) -> bool:
        """True if plugin image tags are resolved again even when a lock already records their digests."""
        return self.refresh or self.update_images

    @property
    def downloads_everything(self) -> bool:
        """True if artifacts are downloaded even when they are vendored or cached."""
        return self.refresh and not self.offline


class Progress(Protocol):
    """A callback that receives progress updates. It may be called from several threads."""

    def __call__(self, text: str, fraction: float | None = None, /) -> None:
        """Report the current step and, if known, the completed fraction from 0 to 1."""


def no_progress(_text: str, _fraction: float | None = None, /) -> None:
    """Ignore a progress update."""


_FORBIDDEN_EVENTS = frozenset(
    {
        "socket.__new__",
        "socket.getaddrinfo",
        "socket.gethostbyaddr",
        "socket.gethostbyname",
        "socket.getnameinfo",
        "subprocess.Popen",
        "os.exec",
        "os.fork",
        "os.forkpty",
        "os.posix_spawn",
        "os.system",
    }
)


class NetworkForbiddenError(Exception):
    """Code tried to open a socket or start a process inside `network_guard`.

    This is always a bug. It does not derive from `RenderError`, so that error handlers cannot hide it.
    """


class _AuditHook:
    """A Python audit hook that rejects sockets and subprocesses while a `network_guard` is active."""

    active_guards = 0

    @staticmethod  # Python calls the hook for every event, and a bound method is several times slower.
    def audit(event: str, _: object) -> None:
        if _AuditHook.active_guards and event in _FORBIDDEN_EVENTS and not STARTING_OFFLINE_PROGRAM.get():
            raise NetworkForbiddenError(event)


@functools.cache
def _install_audit_hook() -> None:
    """Install the network-blocking audit hook only once, because Python cannot remove audit hooks."""
    sys.addaudithook(_AuditHook.audit)


@contextmanager
def network_guard(*, enabled: bool) -> Iterator[None]:
    """If `enabled`, forbid sockets, DNS lookups and subprocesses inside the `with` block.

    This enforces `--offline` with an audit hook (PEP 578). The hook affects every thread in the process,
    so enable it only from CLI commands, never in a program that uses this package as a library.

    Raises:
        NetworkForbiddenError: Code inside the block attempted a forbidden operation.
    """
    if not enabled:
        yield
        return
    _install_audit_hook()
    _AuditHook.active_guards += 1
    try:
        yield
    finally:
        _AuditHook.active_guards -= 1
