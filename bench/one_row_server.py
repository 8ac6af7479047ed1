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

from bench.instance_store import create
from kagent_apply.cli.main import GC_THRESHOLDS
from kagent_apply.model.instance import Permission, Share
from kagent_apply.store.sql import open_store

if TYPE_CHECKING:
    from kagent_apply.model.instance import Instance
    from kagent_apply.store.sql import SqlStore


SERVICE = "bench.OneRow"
METHOD = f"/{SERVICE}/Commit"
_THREADS = 64
"""Matches `ServerLimits.max_waiting_operations` of `kagent-apply serve`."""


def main(url: str) -> None:
    """Serve until stdin is closed."""
    with closing(open_store(url)) as store:
        server = grpc.server(ThreadPoolExecutor(_THREADS), handlers=[_handler(store, create(store))])
        port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        print(port, flush=True)
        sys.stdin.read()
        server.stop(None).wait()


def _handler(store: SqlStore, instance: Instance) -> Any:
    def commit(_request: bytes, _context: grpc.ServicerContext) -> bytes:
        assert store.add_share(_share(instance))
        return b""

    return grpc.method_handlers_generic_handler(
        SERVICE, {"Commit": grpc.unary_unary_rpc_method_handler(commit)}
    )


def _share(instance: Instance) -> Share:
    return Share(
        id=str(uuid.uuid4()),
        namespace=instance.agent.namespace,
        instance=instance.id,
        creator=instance.creator,
        permission=Permission.READ_ONLY,
        created_at=datetime.now(UTC),
        digest=token_bytes(32),
    )


if __name__ == "__main__":
    gc.set_threshold(*GC_THRESHOLDS)
    main(sys.argv[1])
