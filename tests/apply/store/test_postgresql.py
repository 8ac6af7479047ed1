"""Test that acknowledged writes survive PostgreSQL outages and that the store reconnects."""

from __future__ import annotations

import select
import socket
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from unittest.mock import patch

import psycopg
import pytest
from sqlalchemy import text

from kagent_apply.model.instance import Instance, State
from kagent_apply.store.interface import StoreError, StoreOpenError, StoreUnavailableError
from kagent_apply.store.postgresql import TimeoutConnection
from kagent_apply.store.sql import SqlStore, open_store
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
from tests.postgresql import PostgreSQL

pytestmark = pytest.mark.server


@contextmanager
def losing_replies(port: int, armed: threading.Event) -> Iterator[int]:
    """Run a TCP proxy that, while `armed` is set, forwards COMMIT but drops its response."""
    listener = socket.create_server(("127.0.0.1", 0))
    connections: list[threading.Thread] = []

    def accept() -> None:
        while True:
            try:
                client, _ = listener.accept()
            except OSError:
                return
            server = socket.create_connection(("127.0.0.1", port))
            connections.append(threading.Thread(target=_forward, args=(client, server, armed)))
            connections[-1].start()

    accepting = threading.Thread(target=accept)
    accepting.start()
    try:
        yield listener.getsockname()[1]
    finally:
        listener.shutdown(socket.SHUT_RDWR)
        listener.close()
        for thread in (accepting, *connections):
            thread.join()


def _forward(client: socket.socket, server: socket.socket, armed: threading.Event) -> None:
    with client, server:
        while True:
            for source in select.select([client, server], [], [])[0]:
                data = source.recv(1 << 16)
                if not data:
                    return
                (server if source is client else client).sendall(data)
                if source is client and armed.is_set() and b"\x0bCOMMIT\0" in data:
                    server.recv(1 << 16)
                    return


def test_lost_commit_response_is_reported_as_unconfirmed(
    postgresql_server: PostgreSQL,
) -> None:
    url, armed = postgresql_server.fresh_database(), threading.Event()
    own = postgresql_server.port
    with (
        losing_replies(own, armed) as port,
        closing(open_store(url.replace(f":{own}/", f":{port}/"))) as store,
    ):
        insert_ready(store)
        new = instance()
        armed.set()
        with pytest.raises(StoreError, match="did not confirm"):
            store.reserve(new, revision(), LEASE)
        armed.clear()
        assert store.instance(name(new)) is not None
        assert not store.reserve(new, revision(), LEASE)


def test_reconnects_after_connections_are_terminated(postgresql_server: PostgreSQL) -> None:
    url = postgresql_server.fresh_database()
    store = open_store(url)
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda _: store.ping(), range(64)))
    database = url.rpartition("/")[2]
    ended = postgresql_server.execute(
        f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '{database}'"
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


def until(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.01)


def test_acknowledged_writes_survive_server_kill() -> None:
    stop = threading.Event()
    with postgresql.running(fsync=True) as server, ThreadPoolExecutor(8) as pool:
        store = open_store(server.fresh_database())
        clients = [Client(store, stop) for _ in range(8)]
        try:
            working = [pool.submit(client.work) for client in clients]
            until(lambda: all(len(client.acknowledged) >= 10 for client in clients))
            server.kill()
            until(lambda: all(client.raised for client in clients))
            server.start()
            before = [len(client.acknowledged) for client in clients]
            until(lambda: all(len(one.acknowledged) > n for one, n in zip(clients, before, strict=True)))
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
        until(lambda: _is_reachable(store))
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


def test_statement_pooling_is_refused(postgresql_server: PostgreSQL) -> None:
    with (
        postgresql.pooled(postgresql_server, "statement") as url,
        pytest.raises(StoreOpenError, match="statement pooling"),
    ):
        open_store(url)
