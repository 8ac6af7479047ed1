"""The least that a durable call can cost: an empty RPC that commits one row.

`python -m bench.speed.one_row_server TLS_DIRECTORY POSTGRESQL_URL` prints its address and serves until stdin
is closed.
"""

from __future__ import annotations

import sys
import uuid
from concurrent.futures import ThreadPoolExecutor

import grpc
import psycopg

from bench.tls import read_credentials

_SERVICE = "bench.OneRow"
METHOD = f"/{_SERVICE}/Commit"


def main(tls_directory: str, url: str) -> None:
    with psycopg.connect(url, autocommit=True) as connection:
        connection.execute("CREATE TABLE call (id uuid PRIMARY KEY)")

        def commit(_request: bytes, _context: grpc.ServicerContext) -> bytes:
            connection.execute("INSERT INTO call VALUES (%s)", [uuid.uuid4()])
            return b""

        methods = {"Commit": grpc.unary_unary_rpc_method_handler(commit)}
        server = grpc.server(ThreadPoolExecutor(1), [grpc.method_handlers_generic_handler(_SERVICE, methods)])
        port = server.add_secure_port("127.0.0.1:0", read_credentials(tls_directory))
        server.start()
        print(f"127.0.0.1:{port}", flush=True)
        sys.stdin.read()
        server.stop(None).wait()


if __name__ == "__main__":
    main(*sys.argv[1:])
