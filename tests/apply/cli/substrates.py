"""Take an instance through its lifecycle on a fake Substrate with TLS."""

from __future__ import annotations

from pathlib import Path

import grpc
import trustme

from tests.apply.cli.real_server import (
    AGENT,
    ServerProcess,
)

ROOT = "incident-coordinator"


def certificates(directory: Path) -> tuple[grpc.ServerCredentials, tuple[str, ...]]:
    """Return server credentials and client flags for mutual TLS."""
    ca = trustme.CA()
    server, client = ca.issue_cert("localhost"), ca.issue_cert("apply.example")
    paths = [str(directory / name) for name in ("ca.pem", "client.pem", "client-key.pem")]
    for pem, path in zip(
        (ca.cert_pem, client.cert_chain_pems[0], client.private_key_pem), paths, strict=True
    ):
        pem.write_to_path(path)
    pair = (server.private_key_pem.bytes(), server.cert_chain_pems[0].bytes())
    credentials = grpc.ssl_server_credentials([pair], ca.cert_pem.bytes(), require_client_auth=True)
    flags = ("--substrate-ca", "--substrate-cert", "--substrate-key")
    return credentials, tuple(text for both in zip(flags, paths, strict=True) for text in both)


def is_serving(server: ServerProcess) -> bool:
    return bool(server.pairs().get(ROOT, {}).get("serving"))


def _state(server: ServerProcess, *args: str) -> str:
    return str(server.reply(*args)["agentInstance"]["state"]).removeprefix("AGENT_INSTANCE_STATE_")


def run_lifecycle(server: ServerProcess) -> None:
    """Create, suspend, resume and delete an instance."""
    made = server.reply("create", *AGENT)["agentInstance"]
    assert made["state"].endswith("READY")
    named = ("-n", "agent-team", made["id"])
    for command, state in (("suspend", "SUSPENDED"), ("resume", "READY"), ("delete", "DELETED")):
        assert _state(server, command, *named) == state
    assert "agentInstances" not in server.reply("list", "-n", "agent-team")
