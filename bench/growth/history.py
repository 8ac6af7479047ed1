"""Measure what a long history costs the turns of today. Needs Linux and PostgreSQL."""

from __future__ import annotations

import os
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial
from pathlib import Path

import httpx
import psycopg
from sqlalchemy import Connection

from bench.growth.results import Result, Size, alternate, ratio_result
from bench.repository import FIRST_AGENT
from bench.server import run_server
from kagent_apply.store.sql import open_store
from tests import postgresql
from tests.apply.shipped import ShippedSettings
from tests.apply.store.large_history import copy_conversation
from tests.ports import free_port

LIMIT = 1.5
MESSAGES = 60
WORKERS = 4


def history(directory: Path, size: Size) -> Iterator[Result]:
    """Compare the CPU of the server and PostgreSQL for a burst of messages, in an old and a young store."""
    counts = 10 * size.factor * size.templates, size.templates
    with ExitStack() as stack:
        old, young = (
            stack.enter_context(_serving(directory / name, count))
            for name, count in zip(("old", "young"), counts, strict=True)
        )
        ratio = alternate(old, young, size.rounds)
    label = f"CPU of {MESSAGES} messages, {counts[0]:,} conversations"
    yield ratio_result(label, ratio, LIMIT, f"with {counts[1]:,}")


@contextmanager
def _serving(directory: Path, conversations: int) -> Iterator[Callable[[], float]]:
    """Run a server with its own PostgreSQL, and yield a function that measures one burst."""
    a2a, probes = (f"127.0.0.1:{free_port()}" for _ in range(2))
    shipped = ShippedSettings(directory)
    http = httpx.Client(trust_env=False, timeout=300, verify=shipped.ssl_context(), headers=shipped.headers)
    with postgresql.running() as database, http:
        url = database.fresh_database()
        flags = ["--http-listen", a2a, "--metrics-listen", probes]
        flags.append("--queue-timeout=15m")  # The whole burst waits for a few workers.
        # The idle timeout is Substrate's default.
        flags += ["--max-actors", str(WORKERS), "--idle-timeout", "10"]
        with run_server(directory, shipped, url, *flags) as server:
            namespace, _, agent = FIRST_AGENT
            send = partial(_send, http, f"https://{a2a}/agents/{namespace}/{agent}/message:send")
            first = send()
            with shipped.client(server.address) as client:
                while client.list_instances(active=True).agent_instances[0].id == first:
                    send()  # Soon, one of these pauses the first conversation.
            with closing(open_store(url)) as store:
                store.database.write(partial(_copy, instance_id=first, count=conversations))
            with psycopg.connect(url, autocommit=True) as connection:
                connection.execute("ANALYZE")  # Autovacuum would have done this.
            assert database.process

            def measure() -> float:
                before = _cpu_seconds(server.pid) + _cpu_seconds(database_pid)
                with _requiring_readiness(http, probes), ThreadPoolExecutor(MESSAGES) as threads:
                    for sent in [threads.submit(send) for _ in range(MESSAGES)]:
                        sent.result()
                return _cpu_seconds(server.pid) + _cpu_seconds(database_pid) - before

            database_pid = database.process.pid
            yield measure


def _copy(connection: Connection, instance_id: str, count: int) -> None:
    connection.exec_driver_sql("SET LOCAL statement_timeout = 0")
    connection.connection.driver_connection.response_timeout = 600  # type: ignore[union-attr]
    copy_conversation(connection, instance_id, count)


def _send(http: httpx.Client, url: str) -> str:
    """Start a conversation, and return its ID once the turn is complete."""
    message = {"messageId": str(uuid.uuid4()), "role": "ROLE_USER", "parts": [{"text": "Hello"}]}
    task = http.post(url, json={"message": message}).raise_for_status().json()["task"]
    if task["status"]["state"] != "TASK_STATE_COMPLETED":
        raise RuntimeError(f"the task did not complete: {task}")
    return str(task["contextId"])


@contextmanager
def _requiring_readiness(http: httpx.Client, address: str) -> Iterator[None]:
    """Probe `/readyz` while the block runs, and raise if the server was ever unready."""
    finished = threading.Event()

    def probe() -> None:
        while not finished.is_set():
            http.get(f"http://{address}/readyz").raise_for_status()
            time.sleep(0.5)

    with ThreadPoolExecutor(1) as thread:
        probing = thread.submit(probe)
        try:
            yield
        finally:
            finished.set()
        probing.result()


def _cpu_seconds(pid: int) -> float:
    """Return the CPU time of a process and its children, including those that have exited."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    seconds = sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")
    for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
        with suppress(FileNotFoundError, ProcessLookupError):
            seconds += _cpu_seconds(int(child))
    return seconds
