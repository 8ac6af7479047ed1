"""Behind the egress gateway, a model's server receives exactly the credential that the lock gives it."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.model_trees import SECRETS, generate_tree
from tests.sandboxes.cluster import run_cluster
from tests.sandboxes.network import HTTPS, Outside

pytestmark = pytest.mark.server


@pytest.mark.parametrize(
    "engine", ["python", *(pytest.param(engine, marks=pytest.mark.long) for engine in ("claude", "codex"))]
)
def test_each_server_receives_only_its_own_key(tmp_path: Path, engine: str) -> None:
    outside = Outside(secrets={f"keys/{key}": value for key, value in SECRETS.items()})

    def name_port(port: int) -> str:
        outside.services[f"model-{port}.test", HTTPS] = port
        return f"https://model-{port}.test:{HTTPS}"

    with generate_tree(tmp_path, engine, 4, name_port) as tree, run_cluster(tmp_path, outside) as cluster:
        # `ask` would refuse the notice that a scripted server does not answer Ollama's own API.
        assert "".join(cluster.client.start("lead").stream("Go.")).endswith("Done.")
    tree.check_credentials()
