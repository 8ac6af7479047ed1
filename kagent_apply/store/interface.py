"""The store's errors and lease requests, importable without loading SQLAlchemy."""

from __future__ import annotations

from dataclasses import dataclass

from kagent_apply.errors import ApplyError


class StoreError(ApplyError):
    """A store call failed or its outcome is unknown. The message is safe to show to API clients."""


class StoreOpenError(StoreError):
    """The store cannot be opened."""

    hint: str

    def __init__(self, message: str, hint: str) -> None:
        super().__init__(message, hint)


class CheckpointGoneError(ApplyError):
    """A fork cannot be created, because its checkpoint has been deleted."""


class TaskOpenError(ApplyError):
    """An instance cannot be updated, because one of its tasks is running or waiting for input."""


@dataclass(frozen=True, slots=True)
class LeaseRequest:
    """A request by the replica `holder` for a lease that lasts `seconds`."""

    holder: str
    seconds: float
