"""What the store asks of a database: transactions, one after the other or side by side.

What a database's own errors are told as: never in its words, which may quote what was stored.
"""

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


WRITE_UNCONFIRMED: Final = "the store did not say what became of the change"
Work = Callable[["Connection"], T]
"""Statements of one transaction, and what comes of them; it neither commits nor takes back."""


class Database(Protocol):
    """Transactions of one database, from several threads at once; each method raises StoreError."""

    def read(self, work: Work[T]) -> T:
        """Do statements that change nothing, each of which sees what is committed when it begins."""
        ...

    def write(self, work: Work[T]) -> T:
        """Do statements that hold together, durable when this returns; where one raises, none was done."""
        ...

    def write_one(self, work: Work[T]) -> T:
        """Do one statement, durable when this returns."""
        ...

    def close(self) -> None:
        """Let go of files and connections."""
        ...


@contextlib.contextmanager
def convert_database_errors(*, writing: bool) -> Iterator[None]:
    """Raise StoreError for whatever a database or its driver raises inside."""
    try:
        yield
    except (SQLAlchemyError, sqlite3.Error) as error:
        raise to_store_error(error, writing=writing) from error


def to_store_error(error: Exception, *, writing: bool) -> StoreError:
    """The StoreError for an error of a database or its driver, which only a traceback shows."""
    cause = error.orig if isinstance(error, DBAPIError) else error.__cause__
    if isinstance(cause, StoreError):
        return cause
    if isinstance(error, PoolTimeoutError):
        return StoreError("the store has no connection free")
    if isinstance(error, (OperationalError, InterfaceError, sqlite3.Error)):
        return StoreError(WRITE_UNCONFIRMED if writing else "the store does not answer")
    return StoreError("the store refused the change" if writing else "the store refused the question")
