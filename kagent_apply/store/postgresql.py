"""The PostgreSQL backend, which several replicas can share."""

from __future__ import annotations

from collections.abc import Generator
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, TypeVar

import psycopg
from sqlalchemy import URL, Connection, Engine, create_engine, event, make_url, text
from sqlalchemy.exc import ArgumentError, DBAPIError, SQLAlchemyError

from kagent_apply.store.database import Work, convert_database_errors
from kagent_apply.store.interface import StoreOpenError
from kagent_apply.store.migrations import migrate

T = TypeVar("T")

_POOL_SIZE: Final = 16
"""Maximum number of connections per process."""

_CONNECT_DEFAULTS: Final = {
    "connect_timeout": "5",
    "keepalives": "1",
    "keepalives_idle": "10",
    "keepalives_interval": "5",
    "keepalives_count": "3",
    "tcp_user_timeout": "20000",
    "application_name": "kagent-apply",
}
"""Default libpq parameters, which the URL can override. They detect a dead host within 30 seconds."""

_SESSION_SETTINGS: Final = {
    "statement_timeout": "10s",
    "lock_timeout": "10s",
    "idle_in_transaction_session_timeout": "30s",
    "timezone": "UTC",
}

_RESPONSE_TIMEOUT: Final = 15.0
_MIGRATION_RESPONSE_TIMEOUT: Final = 75.0
"""Client-side timeouts in seconds. They are longer than the server's, so its clearer errors come first."""

_MIGRATION_LOCK: Final = 0x6B61_6765_6E74
"""ID of the advisory lock that serializes migrations ("kagent" in ASCII)."""


_URL_HINT: Final = "use `postgresql://USER:PASSWORD@HOST:PORT/DATABASE` and percent-encode special characters"


@dataclass(frozen=True, slots=True)
class PostgreSQLDatabase:
    """A `Database` backed by a PostgreSQL connection pool."""

    engine: Engine
    autocommit: Engine
    """The same pool in autocommit mode. Behind a pooler it is `engine`, as timeouts need a transaction."""

    def read(self, work: Work[T]) -> T:
        """Run read-only statements in autocommit mode."""
        with convert_database_errors(writing=False), self.autocommit.connect() as connection:
            return work(connection)

    def write(self, work: Work[T]) -> T:
        """Run statements in one transaction."""
        with convert_database_errors(writing=True), self.engine.begin() as connection:
            return work(connection)

    def write_one(self, work: Work[T]) -> T:
        """Run one statement in autocommit mode, saving the round trips for BEGIN and COMMIT."""
        with convert_database_errors(writing=True), self.autocommit.begin() as connection:
            return work(connection)

    def close(self) -> None:
        """Close the connection pool."""
        self.engine.dispose()


def parse_url(url: str) -> URL:
    """Parse a `postgresql://` URL. Raise StoreOpenError if it is malformed or ambiguous."""
    try:
        parsed = make_url(url)
    except (ArgumentError, ValueError):
        raise StoreOpenError("the store URL is invalid", _URL_HINT) from None
    if url.count("@") > 1:  # Part of the password would become the host name, which errors show.
        raise StoreOpenError("the store URL contains an unescaped `@`", _URL_HINT)
    return parsed


def open_postgresql(url: URL) -> PostgreSQLDatabase:
    """Connect to the database and run pending migrations. Raise StoreOpenError on failure."""
    is_pooled = run_migrations(url, commit=True)
    engine = _engine(url, _RESPONSE_TIMEOUT, is_pooled=is_pooled)
    autocommit = engine if is_pooled else engine.execution_options(isolation_level="AUTOCOMMIT")
    return PostgreSQLDatabase(engine, autocommit)


def run_migrations(url: URL, *, commit: bool) -> bool:
    """Run pending migrations, and roll them back unless `commit` is set. Raise StoreOpenError on failure.

    Return whether the connection leads through a pooler, such as PgBouncer.
    """
    migrating = _engine(url, _MIGRATION_RESPONSE_TIMEOUT, is_pooled=True)
    try:
        with migrating.connect() as connection:
            _migrate_under_lock(connection)
            # At login, a pooler announces a process ID of its own making.
            announced = connection.connection.pgconn.backend_pid
            is_pooled: bool = connection.scalar(text("SELECT pg_backend_pid()")) != announced
            if commit:
                connection.commit()
            return is_pooled
    except SQLAlchemyError as error:
        raise StoreOpenError(
            f"cannot open the PostgreSQL store: {_describe_error(error, url)}",
            "check the URL in `--store`, that the user may create tables, and that any pooler is in session"
            " or transaction mode",
        ) from None
    finally:
        migrating.dispose()


def _engine(url: URL, response_timeout: float, *, is_pooled: bool) -> Engine:
    """Create a connection pool. With `is_pooled`, nothing outlasts a transaction.

    A pooler refuses startup options, and may run each transaction in another session.
    """
    arguments: dict[str, Any] = {
        name: value for name, value in _CONNECT_DEFAULTS.items() if name not in url.query
    }
    if is_pooled:
        arguments["prepare_threshold"] = None
    else:
        options = " ".join(f"-c {name}={value}" for name, value in _SESSION_SETTINGS.items())
        arguments["options"] = f"{options} {url.query.get('options', '')}".strip()
    engine = create_engine(
        url.set(drivername="postgresql+psycopg"),
        connect_args=arguments,
        hide_parameters=True,
        isolation_level="READ COMMITTED",  # Statements after a lock must see the latest commits.
        max_overflow=0,
        pool_pre_ping=True,
        pool_size=_POOL_SIZE,
        pool_timeout=10,
    )
    event.listen(engine, "do_connect", partial(_connect, response_timeout))
    if is_pooled:
        settings = "; ".join(f"SET LOCAL {name} = '{value}'" for name, value in _SESSION_SETTINGS.items())
        event.listen(engine, "begin", lambda connection: connection.exec_driver_sql(settings))
    return engine


def _migrate_under_lock(connection: Connection) -> None:
    """Run migrations under an advisory lock that is released when the transaction ends."""
    connection.execute(text("SET LOCAL statement_timeout = '60s'"))
    connection.execute(text("SET LOCAL lock_timeout = '60s'"))
    connection.execute(text("SELECT pg_advisory_xact_lock(:number)"), {"number": _MIGRATION_LOCK})
    migrate(connection)


def _describe_error(error: SQLAlchemyError, url: URL) -> str:
    """Return the reason that PostgreSQL or libpq gave, without passwords or the lines that may quote data."""
    reason = str(error.orig if isinstance(error, DBAPIError) else error)
    for password in filter(None, (url.password, *url.normalized_query.get("password", ()))):
        reason = reason.replace(password, "[redacted]")
    # In a mistyped URL, the host that cannot be resolved may be the password.
    reason = reason.replace(f" {url.host!r}", "")
    return " ".join(reason.partition("\n")[0].split())


class TimeoutConnection(psycopg.Connection[Any]):
    """A connection that closes itself if a response takes longer than `response_timeout` seconds.

    This detects a frozen server. Such a server cannot enforce `statement_timeout`, and its host still
    acknowledges TCP keepalives.
    """

    response_timeout: float

    def wait(self, gen: Generator[Any, Any, T], *arguments: Any, **kwargs: Any) -> T:
        """Add a timeout to the wait that psycopg performs for every statement."""
        kwargs.setdefault("timeout", self.response_timeout)
        try:
            return super().wait(gen, *arguments, **kwargs)
        except psycopg.OperationalError:
            if self.pgconn.transaction_status == psycopg.pq.TransactionStatus.ACTIVE:
                self.pgconn.finish()  # A late response must not be attributed to the next statement.
            raise


def _connect(seconds: float, _dialect: Any, _record: Any, args: Any, kwargs: Any) -> TimeoutConnection:
    connection = TimeoutConnection.connect(*args, **kwargs)
    connection.response_timeout = seconds
    return connection
