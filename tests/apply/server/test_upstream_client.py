"""Test the server with a client that protoc generates from the `.proto` files."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

from tests.apply.server.fakes import Fakes, instance, uuid
from tests.apply.server.serving import serving
from tests.support import REPOSITORY

FILES = [f"kagent/api/v1alpha1/{name}.proto" for name in ("agent_instances", "common")]


def test_generated_client(tmp_path: Path) -> None:
    outputs = [
        f"--proto_path={REPOSITORY / 'proto'}",
        f"--python_out={tmp_path}",
        f"--grpc_python_out={tmp_path}",
    ]
    subprocess.run([sys.executable, "-m", "grpc_tools.protoc", *outputs, *FILES], check=True)
    fakes = Fakes()
    fakes.store.rows = {uuid(1): instance()}
    with serving(fakes) as (server, _):
        client = [sys.executable, str(Path(__file__).with_name("upstream_client.py"))]
        done = subprocess.run(
            [*client, str(tmp_path), f"127.0.0.1:{server.port}"], capture_output=True, text=True, timeout=60
        )
    assert done.stderr == ""
    assert done.stdout.split() == [
        "triage",
        "AGENT_INSTANCE_STATE_READY",
        "1",
        "AGENT_INSTANCE_STATE_DELETED",
    ]
