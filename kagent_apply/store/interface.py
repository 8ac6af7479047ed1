"""The store's exception classes and `LeaseRequest`, which can be imported without loading SQLAlchemy."""

from __future__ import annotations

from dataclasses import dataclass

from kagent_apply.errors import ApplyError
from kagent_apply.model.errors import RpcReason


class StoreError(ApplyError):
    """A store call failed or its outcome is unknown. API clients get the message and reason."""

    reason = RpcReason.DATABASE_FAILED


class StoreUnavailableError(StoreError):
    """The database did not respond, or does not accept the call at present."""

    reason = RpcReason.DATABASE_UNAVAILABLE


class StoreFullError(StoreError):
    """The database cannot write to its disk."""

    reason = RpcReason.DATABASE_FULL


class StoreOpenError(StoreError):
    """The store cannot be opened."""

    hint: str

    def __init__(self, message: str, hint: str) -> None:
        super().__init__(message, hint)


class TaskOpenError(ApplyError):
    """An unfinished task prevents an update, a checkpoint, or the end of the task that delegated it."""


@dataclass(frozen=True, slots=True)
class LeaseRequest:
    """A request by the replica `holder` for a lease that lasts `seconds`."""

    holder: str
    seconds: float
