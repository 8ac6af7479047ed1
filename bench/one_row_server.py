"""The baseline for CreateAgentInstance: an empty RPC that commits one row.

`python -m bench.one_row_server STORE_URL` prints its port and serves until stdin is closed.
"""

from __future__ import annotations

import gc
import sys
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import UTC, datetime
from secrets import token_bytes
from typing import TYPE_CHECKING, Any

import grpc
from sqlalchemy import Column, Connection, ForeignKey, Index, MetaData, Table, insert, select

from bench.instance_store import create
from kagent_apply.cli.main import GC_THRESHOLDS
from kagent_apply.store.schema import DIGEST, INSTANCE, PlainText, UtcTime
from kagent_apply.store.sql import open_store

if TYPE_CHECKING:
    from kagent_apply.model.instance import Instance
    from kagent_apply.store.sql import SqlStore


SERVICE = "bench.OneRow"
METHOD = f"/{SERVICE}/Commit"
_THREADS = 64
"""Matches `ServerLimits.max_waiting_operations` of `kagent-apply serve`."""

_ROW = Table(
    "bench_row",
    MetaData(),
    Column("id", PlainText, primary_key=True),
    Column("instance", ForeignKey(INSTANCE.c.id), nullable=False),
    Column("created_at", UtcTime, nullable=False),
    Column("digest", DIGEST, nullable=False, unique=True),
    Index("ix_bench_row_instance", "instance", "id"),
)


def main(url: str) -> None:
    """Serve until stdin is closed."""
    with closing(open_store(url)) as store:
        store.database.write(_ROW.create)
        server = grpc.server(ThreadPoolExecutor(_THREADS), handlers=[_handler(store, create(store))])
        port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        print(port, flush=True)
        sys.stdin.read()
        server.stop(None).wait()


def _handler(store: SqlStore, instance: Instance) -> Any:
    parent = select(INSTANCE.c.id).filter_by(id=instance.id).with_for_update(read=True)

    def add_row(connection: Connection) -> None:
        assert connection.scalar(parent)
        row = {"id": str(uuid.uuid4()), "instance": instance.id, "created_at": datetime.now(UTC)}
        connection.execute(insert(_ROW), row | {"digest": token_bytes(32)})

    def commit(_request: bytes, _context: grpc.ServicerContext) -> bytes:
        store.database.write(add_row)
        return b""

    return grpc.method_handlers_generic_handler(
        SERVICE, {"Commit": grpc.unary_unary_rpc_method_handler(commit)}
    )


if __name__ == "__main__":
    gc.set_threshold(*GC_THRESHOLDS)
    main(sys.argv[1])
