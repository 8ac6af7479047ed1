"""Test that acknowledged writes survive PostgreSQL outages and that the store reconnects."""

from __future__ import annotations

import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from unittest.mock import patch
from urllib.parse import quote

import psycopg
import pytest
from sqlalchemy import text

from kagent_apply.model.instance import Instance, State
from kagent_apply.store.interface import StoreError, StoreOpenError, StoreUnavailableError
from kagent_apply.store.postgresql import TimeoutConnection
from kagent_apply.store.sql import SqlStore, check_store, open_store
from tests import postgresql
from tests.apply.store.builders import (
    LEASE,
    insert_creating,
    insert_ready,
    instance,
    name,
    revision,
    with_state,
)
from tests.links import Link, link_to, lose_commit_reply
from tests.polling import wait_until
from tests.ports import free_port
from tests.postgresql import PostgreSQL

pytestmark = pytest.mark.server


def test_lost_commit_response_is_reported_as_unconfirmed(postgresql_server: PostgreSQL) -> None:
    url, own = postgresql_server.fresh_database(), postgresql_server.port
    with Link(own) as link, closing(open_store(url.replace(f":{own}/", f":{link.port}/"))) as store:
        insert_ready(store)
        new = instance()
        with (
            patch.object(link, "watch", lose_commit_reply),
            pytest.raises(StoreError, match="did not confirm"),
        ):
            store.reserve(new, revision(), LEASE)
        assert store.instance(name(new)) is not None
        assert not store.reserve(new, revision(), LEASE)


@pytest.mark.parametrize("address", ["one name", "list of hosts"])
def test_follows_a_failover(address: str, caplog: pytest.LogCaptureFixture) -> None:
    """The old primary keeps its connections, and for a while also its name."""
    with postgresql.running() as old, postgresql.standby_of(old) as new, Link(old.port) as service:
        hosts = f"{service.port}" if address == "one name" else f"{new.port},127.0.0.1:{old.port}"
        with closing(open_store(old.url().replace(f":{old.port}/", f":{hosts}/"))) as store:
            before = insert_ready(store)
            old.set("default_transaction_read_only", "on")
            wait_until(lambda: not _is_reachable(store))  # This makes the replica unready.
            with pytest.raises(StoreUnavailableError, match="cannot connect"):
                insert_ready(store)
            assert "read-only" in str([vars(record).get("cause") for record in caplog.records])

            new.promote()
            service.target = new.port
            insert_ready(store)
            assert store.instance(name(before)) == before
            assert new.execute("SELECT count(*) FROM instance") == [(2,)]
        for query in "", "?target_session_attrs=any":
            with pytest.raises(StoreOpenError, match="read-only"):
                check_store(old.url() + query, Path())


def test_new_connections_pass_over_a_host_that_failed(postgresql_server: PostgreSQL) -> None:
    url, own = postgresql_server.fresh_database(), postgresql_server.port
    with (
        Link(free_port()) as dead,
        patch.object(dead, "_serve", side_effect=lambda client: client.close()) as serve,
    ):
        store = open_store(url.replace(f":{own}/", f":{dead.port},127.0.0.1:{own}/"))
        store.ping()
        attempts = serve.call_count
        store.database.read(lambda _: store.ping())  # This needs a second connection.
        store.close()
    assert serve.call_count == attempts > 0


@pytest.mark.parametrize("encoding", ["SQL_ASCII", "LATIN1"])
def test_other_encodings_are_refused(postgresql_server: PostgreSQL, encoding: str) -> None:
    database = f"in_{encoding.lower()}"
    postgresql_server.execute(
        f"CREATE DATABASE {database} ENCODING '{encoding}' LOCALE 'C' TEMPLATE template0"
    )
    with pytest.raises(StoreOpenError, match=f"encoding is `{encoding}`"):
        open_store(postgresql_server.url(database))


def test_too_few_connections_are_named(
    postgresql_server: PostgreSQL, caplog: pytest.LogCaptureFixture
) -> None:
    postgresql_server.execute(f"CREATE ROLE frugal LOGIN PASSWORD '{postgresql.PASSWORD}' CONNECTION LIMIT 2")
    postgresql_server.execute("CREATE DATABASE frugal OWNER frugal")
    url = postgresql_server.url("frugal").replace(f"{postgresql.USER}:", "frugal:")
    with pytest.raises(StoreOpenError, match="the role's `CONNECTION LIMIT` allows 2 connections"):
        check_store(url, Path())
    with closing(open_store(url)) as store, pytest.raises(StoreUnavailableError, match="cannot connect"):
        store.database.read(lambda _: store.database.read(lambda _: store.ping()))
    logged = str([vars(record) for record in caplog.records])
    assert "allows 2 connections" in logged
    assert "too many connections for role" in logged
    assert postgresql.PASSWORD not in logged


def test_logged_cause_quotes_no_data(postgresql_server: PostgreSQL, caplog: pytest.LogCaptureFixture) -> None:
    with closing(open_store(postgresql_server.fresh_database())) as store, pytest.raises(StoreError):
        store.database.read(lambda connection: connection.execute(text("SELECT 'private'::int")))
    (record,) = (vars(record) for record in caplog.records if "cause" in vars(record))
    assert (record["code"], record["cause"]) == ("22P02", "InvalidTextRepresentation")


@pytest.mark.parametrize(
    "form",
    [
        "postgresql://{user}:{password}@127.0.0.1:1,127.0.0.1:{port}/postgres",
        "postgres:///postgres?host=127.0.0.1,127.0.0.1&port=1,{port}&user={user}&password={password}",
        "postgresql://{user}:{password}@{socket}:{port}/postgres",
        "postgresql://{user}:{password}@[::1]:1,localhost:{port}/postgres?application_name=a@b",
        "postgresql://{user}:{password}@127.0.0.1:{port}?dbname=postgres&client_encoding=LATIN1",
    ],
)
def test_accepts_the_urls_of_psql(postgresql_server: PostgreSQL, form: str) -> None:
    socket = quote(str(postgresql_server.directory), safe="")
    url = form.format(
        user=postgresql.USER, password=postgresql.PASSWORD, port=postgresql_server.port, socket=socket
    )
    postgresql.run_client("psql", "--command=SELECT", url)
    check_store(url, Path())


def test_reconnects_after_connections_are_terminated(postgresql_server: PostgreSQL) -> None:
    url = postgresql_server.fresh_database()
    store = open_store(url)
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda _: store.ping(), range(64)))
    database = url.rpartition("/")[2]
    ended = postgresql_server.execute(
        f"SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE datname = '{database}'"
    )
    assert ended
    found = insert_ready(store)
    assert store.instance(name(found)) == found
    store.close()


class Client:
    """Creates instances in a loop and records the acknowledged ones."""

    def __init__(self, store: SqlStore, stop: threading.Event) -> None:
        self.store = store
        self.stop = stop
        self.acknowledged: list[Instance] = []
        self.raised = 0

    def work(self) -> None:
        while not self.stop.is_set():
            try:
                self.acknowledged.append(insert_ready(self.store))
            except StoreError:
                self.raised += 1
                self.stop.wait(0.01)


def test_acknowledged_writes_survive_server_kill() -> None:
    stop = threading.Event()
    with postgresql.running(fsync=True) as server, ThreadPoolExecutor(8) as pool:
        store = open_store(server.fresh_database())
        clients = [Client(store, stop) for _ in range(8)]
        try:
            working = [pool.submit(client.work) for client in clients]
            wait_until(lambda: all(len(client.acknowledged) >= 10 for client in clients))
            server.kill()
            wait_until(lambda: all(client.raised for client in clients))
            server.start()
            before = [len(client.acknowledged) for client in clients]
            wait_until(lambda: all(len(one.acknowledged) > n for one, n in zip(clients, before, strict=True)))
        finally:
            stop.set()
        for done in working:
            done.result()
        acknowledged = [one for client in clients for one in client.acknowledged]
        assert [store.instance(name(one)) for one in acknowledged] == acknowledged
        store.close()


def test_calls_to_frozen_server_time_out() -> None:
    """A frozen server's host still acknowledges packets, so only a client-side timeout can detect it."""
    with (
        postgresql.running() as server,
        closing(open_store(server.fresh_database())) as store,
        ThreadPoolExecutor(24) as pool,
    ):
        found = insert_ready(store)
        list(pool.map(lambda _: _is_reachable(store), range(64)))  # Fill the connection pool.
        calls: list[Callable[[], object]] = [
            store.ping,
            lambda: store.instance(name(found)),
            lambda: store.replace(found, with_state(found, State.READY), None),
            lambda: store.reserve(instance(), revision(), LEASE),
        ]
        server.freeze()
        try:
            # Shorten the timeout only for the calls that must fail.
            with patch.object(TimeoutConnection, "response_timeout", property(lambda _: 1.0), create=True):
                results = [done.exception() for done in [pool.submit(calls[n % 4]) for n in range(24)]]
        finally:
            server.thaw()
        assert {type(error) for error in results} == {StoreUnavailableError}
        wait_until(lambda: _is_reachable(store))
        now = store.instance(name(found))
        assert now is not None
        assert store.replace(now, with_state(now, State.SUSPENDED), None) is not None


def _is_reachable(store: SqlStore) -> bool:
    try:
        store.ping()
    except StoreError:
        return False
    return True


def test_url_can_override_lock_timeout(postgresql_server: PostgreSQL) -> None:
    url = postgresql_server.fresh_database()
    store = open_store(url + "?application_name=bounded&options=-c%20lock_timeout%3D50ms")
    found = insert_creating(store)
    with psycopg.connect(url) as other:
        other.execute("SELECT 1 FROM instance FOR UPDATE")
        with pytest.raises(StoreError):
            store.replace(found, with_state(found, State.READY), None)
        rows = other.execute("SELECT 1 FROM pg_stat_activity WHERE application_name = 'bounded'").fetchall()
        assert rows
    assert store.replace(found, with_state(found, State.READY), None) is not None
    store.close()


@pytest.mark.parametrize("source", ["environment", "service"])
def test_keeps_options_from_outside_the_url(
    postgresql_server: PostgreSQL, source: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    url = postgresql_server.fresh_database()
    with psycopg.connect(url) as connection:
        connection.execute("CREATE SCHEMA agents")
    if source == "environment":
        monkeypatch.setenv("PGOPTIONS", "-c search_path=agents")
    else:
        (tmp_path / "services").write_text("[kagent]\noptions=-c search_path=agents\n")
        monkeypatch.setenv("PGSERVICEFILE", str(tmp_path / "services"))
        url += "?service=kagent"
    with closing(open_store(url)) as store:
        created = insert_ready(store)
    with psycopg.connect(url) as connection:
        assert connection.execute("SELECT id FROM agents.instance").fetchall() == [(created.id,)]


@pytest.mark.parametrize("mode", ["session", "transaction"])
def test_works_through_pgbouncer(postgresql_server: PostgreSQL, mode: str) -> None:
    with postgresql.pooled(postgresql_server, mode) as url, closing(open_store(url)) as store:
        with ThreadPoolExecutor(8) as pool:  # Enough repetitions for psycopg to prepare statements.
            created = list(pool.map(lambda _: insert_ready(store), range(80)))
        assert [store.instance(name(one)) for one in created] == created
        for run in store.database.read, store.database.write, store.database.write_one:
            assert run(lambda connection: connection.scalar(text("SHOW lock_timeout"))) == "10s"
        with psycopg.connect(url) as other:
            assert other.execute("SHOW lock_timeout").fetchone() == ("0",)


@pytest.mark.parametrize("is_pooled", [False, True])
def test_statement_takes_one_round_trip(postgresql_server: PostgreSQL, is_pooled: bool) -> None:
    hostile, sent = "'; SELECT '%s\\", list[bytes]()
    with (
        postgresql.pooled(postgresql_server, "transaction") as pooled,
        link_to(pooled if is_pooled else postgresql_server.fresh_database()) as (link, url),
        closing(open_store(url)) as store,
    ):
        store.ping()
        link.watch = lambda _connection, data: sent.append(data)
        for run, trips in (store.database.read, 1), (store.database.write_one, 1), (store.database.write, 3):
            sent.clear()
            assert run(lambda connection: connection.scalar(text("SELECT :x"), {"x": hostile})) == hostile
            assert len(sent) == trips


def test_transaction_behind_a_pooler_is_rolled_back(postgresql_server: PostgreSQL) -> None:
    statements = text("DELETE FROM origin"), text("SELECT 1 / 0")
    with postgresql.pooled(postgresql_server, "transaction") as url, closing(open_store(url)) as store:
        with pytest.raises(StoreError):
            store.database.write(lambda connection: list(map(connection.execute, statements)))
        assert store.database.read(lambda connection: connection.scalar(text("SELECT count(*) FROM origin")))


def test_statement_pooling_is_refused(postgresql_server: PostgreSQL) -> None:
    with (
        postgresql.pooled(postgresql_server, "statement") as url,
        pytest.raises(StoreOpenError, match="statement pooling"),
    ):
        open_store(url)
