"""Test that the cache stays consistent if a process is killed at any system call."""

from __future__ import annotations

import os
import signal
from collections.abc import Callable
from functools import partial
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from kagent_render.artifacts import cache as cache_files
from kagent_render.artifacts.cache import PRUNE_ALL, DiskCache, PruneCutoff, prune_cache
from tests.artifacts.cache.caches import OTHER, OTHER_PACKAGE, PACKAGE, SETTINGS, SOURCE

pytestmark = pytest.mark.process

_CALLS = {
    "mkdir",
    "open",
    "fchmod",
    "write",
    "fsync",
    "close",
    "rename",
    "unlink",
    "utime",
    "stat",
    "scandir",
}


class KillingOs:
    """A proxy for `os` that kills the process at the n-th call, halfway through if it is a write."""

    def __init__(self, left: int) -> None:
        self._left = left

    def __getattr__(self, name: str) -> Any:
        real = getattr(os, name)
        return self._counted(name, real) if name in _CALLS else real

    def _counted(self, name: str, real: Callable[..., Any]) -> Callable[..., Any]:
        def call(*arguments: Any, **named: Any) -> Any:
            if self._left == 0:
                if name == "write":
                    real(arguments[0], arguments[1][: len(arguments[1]) // 2])
                os.kill(os.getpid(), signal.SIGKILL)
            self._left -= 1
            return real(*arguments, **named)

        return call


def run_until_killed(moment: int, work: Callable[[], object]) -> bool:
    """Run `work` in a child that dies at call number `moment`. Return False if it finishes first."""
    child = os.fork()
    if child == 0:
        vars(cache_files)["os"] = KillingOs(moment)
        status = 1
        try:
            work()
            status = 0
        finally:
            os._exit(status)
    _, status = os.waitpid(child, 0)
    assert os.WIFSIGNALED(status) or os.WEXITSTATUS(status) == 0
    return os.WIFSIGNALED(status)


def assert_consistent(directory: Path) -> None:
    """Assert that the cache can still be read, written and pruned."""
    cache = DiskCache(directory)
    assert cache.get(SOURCE, SETTINGS) in (None, PACKAGE)
    cache.put(SOURCE, SETTINGS, PACKAGE)
    assert cache.get(SOURCE, SETTINGS) == PACKAGE
    prune_cache(directory, PruneCutoff(unused=0, orphaned=PRUNE_ALL.orphaned))
    assert cache.get(SOURCE, SETTINGS) == PACKAGE
    assert not list(directory.rglob(".partial-*"))


def test_kill_during_put(tmp_path: Path) -> None:
    for moment in count():
        directory = tmp_path / str(moment)
        died = run_until_killed(moment, partial(DiskCache(directory).put, SOURCE, SETTINGS, PACKAGE))
        assert_consistent(directory)
        if not died:
            break
    assert moment > 15


@pytest.mark.parametrize(
    "age", [PRUNE_ALL, PruneCutoff(unused=PRUNE_ALL.unused, orphaned=0)], ids=["all", "unused"]
)
def test_kill_during_prune(tmp_path: Path, age: PruneCutoff) -> None:
    for moment in count():
        directory = tmp_path / str(moment)
        DiskCache(directory).put(OTHER, SETTINGS, OTHER_PACKAGE)
        DiskCache(directory).put(SOURCE, SETTINGS, PACKAGE)
        died = run_until_killed(moment, partial(prune_cache, directory, age))
        assert DiskCache(directory).get(OTHER, SETTINGS) in (None, OTHER_PACKAGE)
        assert_consistent(directory)
        if not died:
            break
    assert moment > 8
