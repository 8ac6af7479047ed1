"""Test that an end user who reads no replies takes only a share of their application's room for replies."""

from __future__ import annotations

import asyncio
from contextlib import AsyncExitStack, ExitStack

import pytest

from kagent_apply.conversations import replies
from kagent_apply.conversations.replies import ReplyBudget, ReplyBudgets
from kagent_apply.model.owner import Owner

GREEDY = Owner("portal", "greedy")
OTHER = Owner("portal", "other")
MEBIBYTE = bytes(1 << 20)


async def leave_unread(stack: AsyncExitStack, budget: ReplyBudget) -> None:
    """Send a reply of one MiB, which the client reads only when `stack` closes."""
    is_sending = asyncio.Event()
    is_read = asyncio.Event()

    async def write(_data: bytes) -> None:
        is_sending.set()
        await is_read.wait()

    sending = asyncio.create_task(budget.send(MEBIBYTE, write))
    stack.push_async_callback(asyncio.wait, [sending])
    stack.callback(is_read.set)
    await is_sending.wait()


async def start_loading(stack: AsyncExitStack, budget: ReplyBudget) -> asyncio.Event:
    """Begin a load that lasts until `stack` closes, and return an event that is set once it may run."""
    may_run = asyncio.Event()

    async def load() -> None:
        async with budget.loading():
            may_run.set()
            await asyncio.Event().wait()

    loading = asyncio.create_task(load())
    stack.push_async_callback(asyncio.wait, [loading])
    stack.callback(loading.cancel)
    await asyncio.sleep(0)
    return may_run


def test_each_greedy_user_gets_half_of_the_bytes_that_are_left() -> None:
    async def scenario() -> None:
        budgets = ReplyBudgets()
        taken = []
        async with AsyncExitStack() as unread:
            for owner in GREEDY, OTHER, Owner("portal"):
                taken.append(0)
                while not budgets.of(owner).is_exhausted:
                    await leave_unread(unread, budgets.of(owner))
                    taken[-1] += 1
            assert budgets.of(Owner("portal", "late")).is_exhausted
            assert not budgets.of(Owner("shop", "greedy")).is_exhausted
        assert taken == [16, 8, 8]
        assert not budgets.of(GREEDY).is_exhausted

    asyncio.run(scenario())


def test_greedy_user_gets_half_of_the_unread_responses() -> None:
    budgets = ReplyBudgets()
    taken = 0
    with ExitStack() as unread:
        while not budgets.of(GREEDY).has_too_many_responses:
            unread.enter_context(budgets.of(GREEDY).count_response())
            taken += 1
        assert not budgets.of(OTHER).has_too_many_responses
    assert taken == 500
    assert not budgets.of(GREEDY).has_too_many_responses


def test_greedy_user_gets_half_of_the_loads() -> None:
    async def scenario() -> list[bool]:
        budgets = ReplyBudgets()
        async with AsyncExitStack() as loads:
            owners = [GREEDY, GREEDY, GREEDY, OTHER, OTHER, Owner("portal", "late")]
            started = [await start_loading(loads, budgets.of(owner)) for owner in owners]
            return [event.is_set() for event in started]

    assert asyncio.run(scenario()) == [True, True, False, True, True, False]


def test_users_who_are_slowed_down_delay_nobody_else(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(replies, "_STALLED_SECONDS", 3_600)

    async def scenario() -> None:
        budgets = ReplyBudgets()
        async with AsyncExitStack() as loads:
            async with AsyncExitStack() as unread:
                for owner in [GREEDY] * 4 + [OTHER] * 2:
                    await leave_unread(unread, budgets.of(owner))
                slowed = [await start_loading(loads, budgets.of(owner)) for owner in [GREEDY, OTHER] * 2]
                assert not any(event.is_set() for event in slowed)
                async with asyncio.timeout(60), budgets.of(Owner("portal", "late")).loading():
                    pass
            async with asyncio.timeout(60):
                for event in slowed:
                    await event.wait()

    asyncio.run(scenario())
