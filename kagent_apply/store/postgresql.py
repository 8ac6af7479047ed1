"""A store in a PostgreSQL database, which several processes can share.

A connection to PostgreSQL on which nothing is waited for without end.

The server holds statements to a time of its own, and TCP notices a machine that is gone. Neither helps
against a server that is frozen: its machine acknowledges what it is sent, and nobody answers.
"""

from __future__ import annotations

import time
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, Final, TypeVar

import psycopg
from sqlalchemy import create_engine, event, make_url, text
from sqlalchemy.exc import ArgumentError, DBAPIError, SQLAlchemyError

from kagent_apply.store.database import convert_database_errors
from kagent_apply.store.interface import StoreOpenError
from kagent_apply.store.migrations import migrate

if TYPE_CHECKING:
    from collections.abc import Generator

    from sqlalchemy import URL, Connection, Engine

    from kagent_apply.store.database import Work


T = TypeVar("T")

_POOL_SIZE: Final = 16
"""Connections of one process at most; more threads than these wait for one."""

_CONNECT_DEFAULTS: Final = {
    "connect_timeout": "5",
    "keepalives": "1",
    "keepalives_idle": "10",
    "keepalives_interval": "5",
    "keepalives_count": "3",
    "tcp_user_timeout": "20000",
    "application_name": "kagent-apply",
}
"""Given to libpq unless the URL says otherwise; a server that is gone is noticed within half a minute."""

_SESSION_SETTINGS: Final = {
    "statement_timeout": "10s",
    "lock_timeout": "10s",
    "idle_in_transaction_session_timeout": "30s",
    "timezone": "UTC",
}
"""What the server is asked to hold statements to."""

_RESPONSE_TIMEOUT: Final = 15.0
_MIGRATION_RESPONSE_TIMEOUT: Final = 75.0
"""Seconds that an answer is waited for: longer than the server lets a statement take, which says more."""

_MIGRATION_LOCK: Final = 0x6B61_6765_6E74
"""The advisory lock of whoever changes the tables; the number says `kagent`."""


_URL_HINT: Final = (
    "write `postgresql://USER:PASSWORD@HOST:PORT/DATABASE`, what is special in a part with `%` and its code"
)


@dataclass(frozen=True, slots=True)
class PostgreSQLDatabase:
    """Implements `Database`."""

    engine: Engine
    autocommit: Engine
    """The same connections, each statement of which is a transaction by itself."""

    def read(self, work: Work[T]) -> T:
        """Read without a transaction."""
        with convert_database_errors(writing=False), self.autocommit.connect() as connection:
            return work(connection)

    def write(self, work: Work[T]) -> T:
        """Write in a transaction."""
        with convert_database_errors(writing=True), self.engine.begin() as connection:
            return work(connection)

    def write_one(self, work: Work[T]) -> T:
        """Write by one statement, which needs no other to begin or commit it."""
        with convert_database_errors(writing=True), self.autocommit.connect() as connection:
            return work(connection)

    def close(self) -> None:
        """Close the connections."""
        self.engine.dispose()


def parse_url(url: str) -> URL:
    """The parts of a `postgresql://` URL; StoreUnusableError for one that can be read in two ways."""
    try:
        parsed = make_url(url)
    except (ArgumentError, ValueError):
        raise StoreOpenError("the URL of the store cannot be read", _URL_HINT) from None
    if url.partition("?")[0].count("@") > 1:
        raise StoreOpenError("the URL of the store has an `@` that is not encoded", _URL_HINT)
    return parsed


def open_postgresql(url: URL) -> PostgreSQLDatabase:
    """Connect to a database and bring its tables up to date; raises StoreUnusableError."""
    migrating = _engine(url, _MIGRATION_RESPONSE_TIMEOUT)
    try:
        with migrating.begin() as connection:
            _migrate_under_lock(connection)
    except SQLAlchemyError as error:
        raise StoreOpenError(
            f"the PostgreSQL server of the store {_describe_error(error)}",
            "see that it runs, and that host, port, database, user and password of the store are right",
        ) from None
    finally:
        migrating.dispose()
    engine = _engine(url, _RESPONSE_TIMEOUT)
    return PostgreSQLDatabase(engine, engine.execution_options(isolation_level="AUTOCOMMIT"))


def _engine(url: URL, response_timeout: float) -> Engine:
    options = " ".join(f"-c {name}={value}" for name, value in _SESSION_SETTINGS.items())
    url_options = url.query.get("options", "")
    arguments = {name: value for name, value in _CONNECT_DEFAULTS.items() if name not in url.query}
    engine = create_engine(
        url.set(drivername="postgresql+psycopg"),
        connect_args={**arguments, "options": f"{options} {url_options}".strip()},
        hide_parameters=True,
        isolation_level="READ COMMITTED",  # a statement after a lock sees what others did before it
        max_overflow=0,
        pool_pre_ping=True,
        pool_size=_POOL_SIZE,
        pool_timeout=10,
    )
    return set_response_timeout(engine, response_timeout)


def _migrate_under_lock(connection: Connection) -> None:
    """Change the tables while no other process does; the lock ends with the transaction."""
    connection.execute(text("SET LOCAL statement_timeout = '60s'"))
    connection.execute(text("SET LOCAL lock_timeout = '60s'"))
    connection.execute(text("SELECT pg_advisory_xact_lock(:number)"), {"number": _MIGRATION_LOCK})
    migrate(connection)


def _describe_error(error: SQLAlchemyError) -> str:
    """What PostgreSQL says by its code; its own words may quote parts of a URL."""
    code = getattr(error.orig, "sqlstate", None) if isinstance(error, DBAPIError) else None
    return f"refuses with SQLSTATE `{code}`" if code else "cannot be reached or does not let this user in"


class TimeoutConnection(psycopg.Connection[Any]):
    """Closes itself and raises OperationalError where an answer takes longer than `answer_within` seconds."""

    response_timeout: float

    def wait(self, gen: Generator[Any, Any, T], *arguments: Any, **kwargs: Any) -> T:
        """Wait for what `gen` asks the server, which psycopg calls for every statement."""
        bounded = _with_deadline(gen, time.monotonic() + self.response_timeout)
        try:
            return super().wait(bounded, *arguments, **kwargs)
        except _ResponseTimeoutError:
            self.pgconn.finish()  # what the server answers later belongs to nothing
            raise psycopg.OperationalError("the server did not answer in time") from None


class _ResponseTimeoutError(Exception):
    pass


def _with_deadline(gen: Generator[Any, Any, T], deadline: float) -> Generator[Any, Any, T]:
    """The same, as long as there is time; psycopg sends nothing at short intervals while nothing arrives."""
    try:
        wanted = next(gen)
        while True:
            arrived = yield wanted
            if not arrived and time.monotonic() >= deadline:
                raise _ResponseTimeoutError
            wanted = gen.send(arrived)
    except StopIteration as end:
        result: T = end.value
        return result


def set_response_timeout(engine: Engine, seconds: float) -> Engine:
    """An engine with connections on which each answer is waited for so long at most."""
    event.listen(engine, "do_connect", partial(_connect, seconds))
    return engine


def _connect(seconds: float, _dialect: Any, _record: Any, args: Any, kwargs: Any) -> TimeoutConnection:
    connection = TimeoutConnection.connect(*args, **kwargs)
    connection.response_timeout = seconds
    return connection
