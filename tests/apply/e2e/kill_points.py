"""Kill the server at a chosen store write or Substrate call."""

from __future__ import annotations

import os
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

from kagent_apply.store.checkpoints import CheckpointStore

if TYPE_CHECKING:
    from google.protobuf.message import Message

    from kagent_apply.store.interface import Store
    from kagent_apply.substrate.transport import ReplyT, Transport


_STORED = ("reserve", "replace")
"""The store methods that count as steps. Lease renewals are excluded because their timing varies."""


@dataclass
class KillSwitch:
    """Kills this process once it has completed the number of steps written in the `armed` file."""

    armed: Path
    completed: int = 0
    _lock: threading.Lock = field(default_factory=threading.Lock)

    @contextmanager
    def step(self) -> Iterator[None]:
        """Count the block as one step, even if it raises."""
        self._advance(0)
        try:
            yield
        finally:
            self._advance(1)

    def _advance(self, steps: int) -> None:
        with self._lock:
            try:
                at = int(self.armed.read_text())
            except FileNotFoundError:
                return
            self.completed += steps
            if self.completed >= at:
                os.kill(os.getpid(), signal.SIGKILL)


@dataclass
class KillingTransport:
    """A transport that counts each call as a step."""

    fatal: KillSwitch
    transport: Transport

    def call(self, method: str, request: Message, reply_type: type[ReplyT], timeout: float) -> ReplyT:
        """Forward a call."""
        with self.fatal.step():
            return self.transport.call(method, request, reply_type, timeout)

    def close(self) -> None:
        """Close the wrapped transport."""
        self.transport.close()


def count_checkpoint_writes(fatal: KillSwitch) -> None:
    """Make each write to a checkpoint count as a step, for the rest of this process's life."""
    for name in ("begin", "record_snapshots", "mark_deleting", "mark_deleted"):
        setattr(CheckpointStore, name, fatal.step()(getattr(CheckpointStore, name)))


def killing_store(fatal: KillSwitch, store: Store) -> Store:
    """Wrap a store so that each instance write counts as a step."""

    def stepping(method: Callable[..., Any]) -> Callable[..., Any]:
        def call(*arguments: Any) -> Any:
            with fatal.step():
                return method(*arguments)

        return call

    names = [name for name in dir(type(store)) if not name.startswith("_")]
    methods = {name: getattr(store, name) for name in names if callable(getattr(store, name))}
    steps = {name: stepping(methods[name]) for name in _STORED}
    wrapped = {name: staticmethod(method) for name, method in {**methods, **steps}.items()}
    return cast(
        "Store", type("FatalStore", (), {**wrapped, "__getattr__": lambda _, name: getattr(store, name)})()
    )
