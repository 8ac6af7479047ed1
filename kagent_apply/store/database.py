"""The transaction interface shared by the SQLite and PostgreSQL backends, and error conversion."""

from __future__ import annotations

import contextlib
import sqlite3
from collections.abc import Callable
from typing import TYPE_CHECKING, Final, Protocol, TypeVar

from sqlalchemy.exc import DBAPIError, InterfaceError, OperationalError, SQLAlchemyError
from sqlalchemy.exc import TimeoutError as PoolTimeoutError

from kagent_apply.store.interface import StoreError

if TYPE_CHECKING:
    from collections.abc import Iterator

    from sqlalchemy import Connection


T = TypeVar("T")


WRITE_UNCONFIRMED: Final = "the store did not confirm the write; it may or may not have been applied"
Work = Callable[["Connection"], T]
"""A function that runs statements on a connection. It must not commit or roll back."""


class Database(Protocol):
    """Thread-safe access to a database. Any method may raise StoreError."""

    def read(self, work: Work[T]) -> T:
        """Run read-only statements. Each sees the data committed before it starts."""
        ...

    def write(self, work: Work[T]) -> T:
        """Run statements in one durable transaction, rolling back if `work` raises."""
        ...

    def write_one(self, work: Work[T]) -> T:
        """Run and durably commit a single statement."""
        ...

    def close(self) -> None:
        """Close all files and connections."""
        ...


@contextlib.contextmanager
def convert_database_errors(*, writing: bool) -> Iterator[None]:
    """Convert SQLAlchemy and sqlite3 exceptions to StoreError."""
    try:
        yield
    except (SQLAlchemyError, sqlite3.Error) as error:
        raise to_store_error(error, writing=writing) from error


def to_store_error(error: Exception, *, writing: bool) -> StoreError:
    """Convert a database exception, dropping its text because that may quote stored data."""
    cause = error.orig if isinstance(error, DBAPIError) else error.__cause__
    if isinstance(cause, StoreError):
        return cause
    if isinstance(error, PoolTimeoutError):
        return StoreError("timed out waiting for a free database connection")
    if isinstance(error, (OperationalError, InterfaceError, sqlite3.Error)):
        return StoreError(WRITE_UNCONFIRMED if writing else "the store is unavailable")
    return StoreError("the store rejected the write" if writing else "the store rejected the query")
