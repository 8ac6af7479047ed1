"""A pytest plugin that fails a test which leaves an asyncio task pending.

All servers in a test process share one event loop. A task that a test leaves there runs on during later
tests, and when it is finally collected, asyncio's complaint lands in the log that another test has captured.

A module's fixture may run a server, whose tasks rightly outlast a test. While such a server runs, the check
waits, and the last test that uses the fixture answers for it.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Generator
from typing import Any

import pytest

_GRACE_SECONDS = 30
"""A task that has been told to end may need a moment to do so. A test without such a task does not wait."""

_GRPC_SERVER = "AioServer._server_main_loop"
_MCP_CONNECTION = "Connection._own"
"""An actor keeps this task until its process ends. A test cannot close it earlier, because that would end
the MCP session which the test's next actor is to resume."""

_module_fixtures: set[pytest.FixtureDef[Any]] = set()
_unchecked: set[asyncio.Task[Any]] = set()
"""The tasks whose check has to wait. They must not be collected during another test."""


def list_pending() -> set[asyncio.Task[Any]]:
    """Return the unfinished tasks on the shared loop, without starting it. `asyncio.run` ends its own."""
    module = sys.modules.get("kagent_apply.common.loop")
    if module is None or not module._start_loop.cache_info().currsize:
        return set()
    return asyncio.all_tasks(module._start_loop())


@pytest.hookimpl(tryfirst=True)
def pytest_fixture_setup(fixturedef: pytest.FixtureDef[Any]) -> None:
    if fixturedef.scope in ("class", "module"):
        _module_fixtures.add(fixturedef)


def pytest_fixture_post_finalizer(fixturedef: pytest.FixtureDef[Any]) -> None:
    _module_fixtures.discard(fixturedef)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown() -> Generator[None, None, None]:
    try:
        yield
    finally:
        left = _cancel_leftovers()
    if left:
        pytest.fail("the test has left asyncio tasks pending:\n" + "\n".join(left), pytrace=False)


def _name(task: asyncio.Task[Any]) -> str:
    return getattr(task.get_coro(), "__qualname__", "")


def _cancel_leftovers() -> list[str]:
    """Cancel the tasks that do not end by themselves, so that no later test meets them, and describe them."""
    tasks = list_pending()
    _unchecked.clear()
    if _module_fixtures and _GRPC_SERVER in map(_name, tasks):
        _unchecked.update(tasks)
        return []
    if not tasks:
        return []

    async def wait_and_cancel() -> list[str]:
        for task in tasks:
            if _name(task) == _MCP_CONNECTION:
                task.cancel()
        _, pending = await asyncio.wait(tasks, timeout=_GRACE_SECONDS)
        descriptions = sorted(map(repr, pending))
        for task in pending:
            task.cancel()
        if pending:
            await asyncio.wait(pending, timeout=_GRACE_SECONDS)
        return descriptions

    loop = next(iter(tasks)).get_loop()
    return asyncio.run_coroutine_threadsafe(wait_and_cancel(), loop).result()
