"""Fail a test if a command that promises to work offline tries to use the network."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

_SOCKET_EVENTS = frozenset({"socket.connect", "socket.getaddrinfo", "socket.gethostbyname", "socket.sendto"})
_GIT_NETWORK_COMMANDS = frozenset({"fetch", "ls-remote", "push"})
_guards: list[Sequence[str]] = []


class NetworkForbiddenError(Exception):
    """An offline command tried to use the network. Not a `RenderError`, so that no handler hides it."""


def _audit(event: str, arguments: tuple[Any, ...]) -> None:
    if not _guards:
        return
    if event in _SOCKET_EVENTS or (
        event == "subprocess.Popen" and not _GIT_NETWORK_COMMANDS.isdisjoint(arguments[1])
    ):
        raise NetworkForbiddenError(event)


sys.addaudithook(_audit)


@contextmanager
def network_guard(command: Sequence[str]) -> Iterator[None]:
    """Forbid network access in every thread, if the arguments of `kagent-render` ask for offline work."""
    offline = {"--offline", "--frozen", "generate"}.intersection(
        command
    ) and "--anonymous-downloads" not in command
    if not offline:
        yield
        return
    _guards.append(command)
    try:
        yield
    finally:
        _guards.pop()
