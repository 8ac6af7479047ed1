"""Test batch ordering and the handover between leader threads."""

from __future__ import annotations

import threading
from collections.abc import Sequence
from concurrent.futures import Future, ThreadPoolExecutor

import pytest

from kagent_apply.store.database import Batcher, BatchItem

WAIT_SECONDS = 60


class BlockedBatcher:
    """Blocks the first batch until `others` more items are queued."""

    def __init__(self, others: int, max_size: int) -> None:
        self.done: list[list[int]] = []
        self._begun, self._others, self._max_size = threading.Event(), others, max_size

    def run(self) -> list[Future[int]]:
        batches: Batcher[int] = Batcher(self._do, self._max_size)
        with ThreadPoolExecutor(self._others + 1) as pool:
            first = pool.submit(batches.run, 0)
            assert self._begun.wait(WAIT_SECONDS)
            others = []
            for number in range(1, self._others + 1):
                others.append(pool.submit(batches.run, number))
                while len(batches._waiting) < number:
                    threading.Event().wait(0.001)
            self._begun.clear()
        return [first, *others]

    def _do(self, items: Sequence[BatchItem[int]]) -> None:
        self.done.append([item.work for item in items])
        if len(self.done) == 1:
            self._begun.set()
            while self._begun.is_set():
                threading.Event().wait(0.001)
        for item in items:
            if item.work == 3:
                item.error = ValueError("three")
            item.result = item.work * 10
        if items[0].work == 5:
            raise KeyboardInterrupt


def test_batches_are_fifo_and_limited_in_size() -> None:
    scene = BlockedBatcher(others=4, max_size=3)
    results = scene.run()
    assert scene.done == [[0], [1, 2, 3], [4]]
    assert [results[number].result() for number in (0, 1, 2, 4)] == [0, 10, 20, 40]
    with pytest.raises(ValueError, match="three"):
        results[3].result()


def test_interrupted_leader_wakes_all_waiters() -> None:
    scene = BlockedBatcher(others=7, max_size=2)
    results = scene.run()
    assert scene.done == [[0], [1, 2], [3, 4], [5, 6], [7]]
    with pytest.raises(KeyboardInterrupt):
        results[5].result()
    with pytest.raises(RuntimeError, match="was interrupted"):
        results[6].result()
    assert results[7].result() == 70
