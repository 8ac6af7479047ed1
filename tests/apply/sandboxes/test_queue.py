"""Test the order in which waiting turns get workers, against a simulated pool and clock."""

from __future__ import annotations

from dataclasses import dataclass, field

import pytest

from kagent_apply.model.task import CallerLoad
from kagent_apply.sandboxes import queue as rules
from kagent_apply.sandboxes.queue import Purpose, Stage, Ticket, WorkerQueue


@dataclass
class Simulation:
    """A pool whose starts take no time. No worker can run the revision `unfit`.

    A caller such as `portal+ann` is an application's end user.
    """

    workers: int
    queue: WorkerQueue = field(default_factory=WorkerQueue)
    now: float = 1.0
    remote: dict[str, CallerLoad] = field(default_factory=dict)
    started: list[Ticket] = field(default_factory=list)

    def ticket(
        self, caller: str, size: int = 1, revision: str = "", purpose: Purpose = Purpose.NEW_TURN
    ) -> Ticket:
        self.now += 0.001
        subject, _, end_user = caller.partition("+")
        revision = revision or f"size {size}"
        return Ticket(subject, purpose, lambda: None, revision, size, self.now, end_user or None)

    def send(self, caller: str, size: int = 1, revision: str = "", count: int = 1) -> Ticket:
        for _ in range(count):
            ticket = self.ticket(caller, size, revision)
            if not self.queue.admit(ticket, is_awake=False, now=self.now):
                self.queue.enqueue(ticket)
            self.wait(0)
        return ticket

    def wait(self, seconds: float) -> None:
        self.now += seconds
        self.queue.advance(self.remote, self.now)
        while self.queue.starting:
            ticket = min(self.queue.starting, key=lambda ticket: ticket.arrived_at)
            free = self.workers - sum(other.size for other in self.queue.running)
            if ticket.size <= free and ticket.revision != "unfit":
                self.queue.started(ticket)
                self.started.append(ticket)
            else:
                obtained = 0 if ticket.revision == "unfit" else free
                self.queue.refused(ticket, obtained=obtained, remote=self.remote, now=self.now)
            self.queue.advance(self.remote, self.now)

    def finish_oldest(self) -> list[str]:
        """End the turn that started first, and return the callers whose turns start as a result."""
        before = len(self.started)
        self.now += 1
        self.queue.leave(next(ticket for ticket in self.started if ticket.stage is Stage.RUNNING), self.now)
        self.wait(0)
        return [ticket.end_user or ticket.caller for ticket in self.started[before:]]


@pytest.mark.parametrize("workers", [1, 4])
def test_newcomer_gets_the_next_worker(workers: int) -> None:
    pool = Simulation(workers)
    pool.send("batch", count=50)
    pool.send("oncall")
    assert pool.finish_oldest() == ["oncall"]
    for _ in range(50):
        pool.finish_oldest()
    batch = [ticket.arrived_at for ticket in pool.started if ticket.caller == "batch"]
    assert (len(batch), batch) == (50, sorted(batch))


def test_caller_with_fewer_running_turns_overtakes_an_older_message() -> None:
    pool = Simulation(4)
    for caller in "other", "many", "many", "few", "many", "few":
        pool.send(caller)
    assert pool.finish_oldest() == ["few"]


def test_more_callers_than_workers_take_turns() -> None:
    pool = Simulation(1)
    for caller in "abc":
        pool.send(caller, count=5)
    assert "".join(pool.finish_oldest()[0] for _ in range(6)) == "bcabca"


@pytest.mark.parametrize("workers", [1, 4])
def test_another_end_user_gets_the_applications_next_worker(workers: int) -> None:
    pool = Simulation(workers)
    pool.send("portal+greedy", count=20)
    pool.send("portal+ann")
    assert pool.finish_oldest() == ["ann"]


def test_end_user_with_fewer_running_turns_overtakes_an_older_message() -> None:
    pool = Simulation(4)
    for user in "other", "many", "many", "few", "many", "few":
        pool.send(f"portal+{user}")
    assert pool.finish_oldest() == ["few"]


def test_end_users_take_turns_within_the_share_of_their_application() -> None:
    pool = Simulation(1)
    for caller in "portal+a", "portal+b", "portal+c", "x":
        pool.send(caller, count=5)
    assert "".join(pool.finish_oldest()[0] for _ in range(8)) == "xbxcxaxb"


@pytest.mark.parametrize(("waiter", "keeps_worker"), [("portal+other", False), ("portal+chatty", True)])
def test_awake_instance_gives_way_to_another_end_user(waiter: str, keeps_worker: bool) -> None:
    pool = Simulation(0)
    pool.send(waiter)
    assert pool.queue.admit(pool.ticket("portal+chatty"), is_awake=True, now=pool.now) is keeps_worker


def test_each_freed_worker_wakes_one_ticket() -> None:
    pool = Simulation(4)
    pool.send("batch", count=10)
    for ticket in pool.started[:3]:
        pool.queue.leave(ticket, pool.now)
    pool.queue.advance({}, pool.now)
    assert len(pool.queue.starting) == 3


@pytest.mark.parametrize(
    ("waiter", "purpose", "keeps_worker"),
    [
        ("other", Purpose.NEW_TURN, False),
        ("other", Purpose.OPEN_TURN, True),
        ("chatty", Purpose.NEW_TURN, True),
    ],
)
def test_awake_instance_gives_way_to_another_caller(
    waiter: str, purpose: Purpose, keeps_worker: bool
) -> None:
    pool = Simulation(0)
    pool.send(waiter)
    assert (
        pool.queue.admit(pool.ticket("chatty", purpose=purpose), is_awake=True, now=pool.now) is keeps_worker
    )


def test_workers_are_kept_for_an_instance_that_needs_several() -> None:
    pool = Simulation(4)
    pool.send("batch", count=20)
    pool.send("tree", size=3)
    assert [pool.finish_oldest() for _ in range(3)] == [[], [], ["tree"]]


def test_workers_are_not_kept_forever() -> None:
    pool = Simulation(2)
    pool.send("long")
    pool.send("tree", size=2)
    small = pool.send("small")
    pool.wait(rules.MAX_RESERVED_SECONDS / 2)
    assert small in pool.queue.waiting
    pool.wait(rules.MAX_RESERVED_SECONDS * 3 / 4)
    assert small in pool.queue.running


@pytest.mark.parametrize(("size", "revision"), [(5, ""), (1, "unfit")])
def test_agent_that_can_never_start_blocks_nobody(size: int, revision: str) -> None:
    pool = Simulation(4)
    pool.send("batch")
    pool.send("broken", size, revision)
    pool.send("batch", count=5)
    assert len(pool.queue.running) == 4
    assert not pool.started[-1].may_evict, "it could take an idle instance from the ticket that is ahead"
    assert pool.finish_oldest() == ["batch"]


def test_slow_start_holds_up_the_queue_only_briefly() -> None:
    pool = Simulation(0)
    pool.send("batch", count=2)
    for seconds, attempts in (1, 1), (1, 1), (rules.SLOW_START_SECONDS, 2):
        pool.now += seconds
        pool.queue.advance({}, pool.now)
        assert len(pool.queue.starting) == attempts


def test_workers_that_are_added_are_found() -> None:
    pool = Simulation(0)
    pool.send("batch", count=5)
    pool.workers = 3
    pool.wait(rules.RETRY_SECONDS)
    assert len(pool.queue.running) == 3


def test_free_worker_is_left_briefly_to_a_caller_on_another_replica() -> None:
    pool = Simulation(2)
    pool.send("batch", count=5)
    pool.remote = {"oncall": CallerLoad(running=0, waiting_since=pool.now)}
    assert pool.finish_oldest() == []
    pool.wait(rules.DEFER_SECONDS)
    assert len(pool.queue.running) == 2
    pool.remote = {"heavy": CallerLoad(running=3, waiting_since=0.0), "batch": CallerLoad(0, 0.0)}
    assert pool.finish_oldest() == ["batch"]


def test_turns_on_other_replicas_count() -> None:
    pool = Simulation(1)
    for caller in "first", "busy elsewhere", "last":
        pool.send(caller)
    pool.remote = {"busy elsewhere": CallerLoad(running=1, waiting_since=None)}
    assert pool.finish_oldest() == ["last"]


def test_ticket_that_has_left_cannot_return() -> None:
    pool = Simulation(0)
    ticket = pool.send("canceled")
    pool.queue.leave(ticket, pool.now)
    pool.queue.started(ticket)
    pool.queue.refused(ticket, obtained=0, remote={}, now=pool.now)
    assert not pool.queue.running | pool.queue.waiting


def test_new_trees_do_not_extend_the_reservation() -> None:
    pool = Simulation(2)
    pool.send("long")
    tree, small = pool.send("tree", size=2), pool.send("small")
    for _ in range(4):
        pool.wait(rules.MAX_RESERVED_SECONDS / 3)
        older, tree = tree, pool.send("tree", size=2)
        tree.unserved_since = older.unserved_since  # It stays ahead.
        pool.queue.leave(older, pool.now)
    assert small in pool.queue.running


def test_workers_are_reserved_again_after_a_break() -> None:
    pool = Simulation(2)
    pool.send("batch", count=20)
    pool.send("tree", size=2)
    assert pool.finish_oldest() == []
    pool.wait(rules.MAX_RESERVED_SECONDS)
    assert len(pool.queue.running) == 2
    pool.wait(rules.MAX_RESERVED_SECONDS)
    assert [pool.finish_oldest() for _ in range(2)] == [[], ["tree"]]


@pytest.mark.parametrize(("found_free", "rounds"), [(True, [1, 8, 51]), (False, [1] * 60)])
def test_attempts_multiply_only_when_the_pool_has_grown(found_free: bool, rounds: list[int]) -> None:
    pool = Simulation(4)
    pool.send("ann", count=64)
    pool.queue.advance({}, pool.now + 1)
    seen = []
    while starting := list(pool.queue.starting):
        seen.append(len(starting))
        for ticket in starting:
            pool.queue.started(ticket, found_free=found_free)
        pool.queue.advance({}, pool.now + 1)
    assert seen == rounds


def test_awake_instance_does_not_give_way_to_a_busier_caller() -> None:
    pool = Simulation(1)
    pool.send("batch", count=2)
    assert pool.queue.admit(pool.ticket("oncall"), is_awake=True, now=pool.now)


def test_failed_start_lets_the_next_ticket_try_at_once() -> None:
    pool = Simulation(0)
    first, second = pool.send("first"), pool.send("second")
    pool.now += rules.RETRY_SECONDS
    pool.queue.advance({}, pool.now)
    assert pool.queue.starting == {first}
    pool.queue.failed(first)
    pool.queue.advance({}, pool.now)
    assert pool.queue.starting == {second}


def test_newcomer_does_not_race_a_ticket_that_is_trying_again() -> None:
    pool = Simulation(0)
    first = pool.send("first")
    pool.now += rules.RETRY_SECONDS
    pool.queue.advance({}, pool.now)
    assert pool.queue.starting == {first}
    assert not pool.queue.admit(pool.ticket("newcomer"), is_awake=False, now=pool.now)
