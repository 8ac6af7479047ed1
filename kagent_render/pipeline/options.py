"""`--offline` as a wall: while it stands, nothing in this process gets a socket or starts a program.

It is an audit hook of the interpreter (PEP 578), so that no library can go around it by mistake.
"""

from __future__ import annotations

import functools
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from kagent_render.console import use_color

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


class NetworkForbiddenError(Exception):  # noqa: N818  (named for the rule)
    """Something asked for the network in a run that may not use it: a bug, since nothing should."""


class _AuditHook:
    """How many isolated stretches of work are under way in this process."""

    active_guards = 0

    def audit(self, event: str, _: object) -> None:
        if self.active_guards and event in _FORBIDDEN_EVENTS:
            raise NetworkForbiddenError(event)


@functools.cache
def _install_audit_hook() -> _AuditHook:
    """The process's wall: a hook cannot be taken away again, so there is one."""
    hook = _AuditHook()
    sys.addaudithook(hook.audit)
    return hook


@contextmanager
def network_guard(*, enabled: bool) -> Iterator[None]:
    """Work without network where that is `wanted`; raises NetworkForbidden inside at the first try."""
    if not enabled:
        yield
        return
    hook = _install_audit_hook()
    hook.active_guards += 1
    try:
        yield
    finally:
        hook.active_guards -= 1


@dataclass(frozen=True, slots=True)
class RunOptions:
    """The shared flags of one call, as given.

    `afresh` is for a command that takes nothing's word; with `update_images`, tags of plugin images are
    resolved anew. `max_size` bounds Markdown, in bytes. `modes_lost`: what put the files here may have reset
    their modes, as Argo CD does.
    """

    path: Path
    locked: bool = False
    offline: bool = False
    staged: bool = False
    revision: str | None = None
    stdin: bytes | None = None
    format: str = "text"
    jobs: int = 8
    strict: bool = False
    color_mode: str = "auto"
    verbose: bool = False
    use_cache: bool = True
    refresh: bool = False
    update_images: bool = False
    max_size: int | None = None
    ignore_file_modes: bool = False

    @property
    def uses_render_cache(self) -> bool:
        """Whether what earlier runs prepared may be used."""
        return self.use_cache and not self.refresh

    @property
    def resolves_image_tags(self) -> bool:
        """Whether no lock's word of a plugin image is taken."""
        return self.refresh or self.update_images

    @property
    def downloads_everything(self) -> bool:
        """Whether everything is read again from where it comes from."""
        return self.refresh and not self.offline

    @property
    def color(self) -> bool:
        """Whether to colour what goes to stderr."""
        return use_color(self.color_mode, sys.stderr)
