"""The real store on in-memory SQLite, with a manual clock, hooks, and invariants checked on every write."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import Any

from sqlalchemy import Engine, NullPool, create_engine, event, select

from kagent_apply.model.instance import Instance, InstanceName, State
from kagent_apply.store.schema import INSTANCE, METADATA, Now
from kagent_apply.store.sql import SqlStore
from kagent_apply.store.sqlite import GroupCommit
from tests.apply.instances.clocks import ManualClock

Hook = Callable[[str, str], None]
"""A hook that receives `before` or `after` and the name of the call."""

_NAMES = select(INSTANCE.c.namespace, INSTANCE.c.id)


def no_hook(_moment: str, _call: str) -> None:
    """Do nothing. This is the default hook."""


@cache
def _engine() -> tuple[Engine, bytes]:
    """Return an engine whose connections are separate databases, and the content of an empty store."""
    arguments = {"check_same_thread": False, "isolation_level": None}
    engine = create_engine("sqlite://", poolclass=NullPool, connect_args=arguments)
    now = str(Now().compile(engine))

    @event.listens_for(engine, "before_cursor_execute", retval=True, named=True)
    def use_manual_clock(statement: str, parameters: Any, **_: Any) -> tuple[str, Any]:
        return statement.replace(now, "manual_now()"), parameters

    with engine.connect() as connection:
        METADATA.create_all(connection)
        raw: Any = connection.connection.driver_connection
        return engine, raw.serialize()


class _Database:
    def __init__(self, seconds: ManualClock) -> None:
        engine, empty = _engine()
        connection = engine.connect()
        raw: Any = connection.connection.driver_connection
        raw.deserialize(empty)
        raw.create_function("manual_now", 0, lambda: seconds.now)
        commits = GroupCommit(connection)
        self.read = self.write = self.write_one = commits.run
        self.close = commits.close


def observed_store(seconds: ManualClock) -> Any:
    """Return a `SqlStore` that also has the attributes of `_ObservedStore`."""
    return _ObservedStore(seconds)


class _ObservedStore:
    """Calls `hook` before each call and after each write, and lists the instances that were `written`."""

    def __init__(self, seconds: ManualClock) -> None:
        self.hook: Hook = no_hook
        self.written: list[Instance] = []
        self._seconds = seconds
        self._database: Any = _Database(seconds)
        self._store = SqlStore(self._database)

    def __getattr__(self, name: str) -> Callable[..., Any]:
        def call(*arguments: Any) -> Any:
            self.hook("before", name)
            result = getattr(self._store, name)(*arguments)
            if result and name in {"reserve", "replace", "renew"}:
                if name == "replace":
                    _assert_invariants(*arguments[:2])
                if name != "renew":
                    self.written.append(arguments[0] if name == "reserve" else result)
                self.hook("after", name)
            return result

        return call

    def all(self) -> list[Instance]:
        """Return every instance, including deleted ones, without calling the hook."""
        rows = self._database.read(lambda connection: connection.execute(_NAMES).all())
        return [found for row in rows if (found := self._store.instance(InstanceName(*row)))]

    def left(self) -> float:
        """Return the seconds remaining on the only lease."""
        until: float = self._database.read(
            lambda connection: connection.scalar(select(INSTANCE.c.held_until))
        )
        return until - self._seconds.now


def _assert_invariants(stored: Instance, after: Instance) -> None:
    assert stored.status.state is not State.DELETED, "a deleted instance was modified"
    assert after.status.operation_number >= stored.status.operation_number
    assert (stored.id, stored.agent, stored.creator, stored.revision) == (
        after.id,
        after.agent,
        after.creator,
        after.revision,
    )
    for before, now in zip(stored.members, after.members, strict=True):
        assert (before.path, before.actor, before.actor_template) == (now.path, now.actor, now.actor_template)
        assert before.uid in {"", now.uid}, "a UID changed"
    if stored.status.issued and after.status.operation is None:
        assert after.status.state in {State.READY, State.SUSPENDED, State.FAILED, State.DELETED}
        done = after.status.state is State.FAILED or after.status.state is not stored.status.state
        assert done, "an issued operation was abandoned"
