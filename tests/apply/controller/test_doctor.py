"""Test `doctor` against a real API server and PostgreSQL, and a fake Substrate."""

from __future__ import annotations

import re
from datetime import UTC, datetime
from pathlib import Path

import psycopg
import pytest
import trustme
import yaml

from kagent_apply.server import doctor as checks
from tests import postgresql
from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.backends.substrate.serving import serve
from tests.apply.cli.calling import call
from tests.apply.cli.real_server import commit
from tests.apply.cli.substrates import certificates
from tests.apply.controller.cluster import Cluster, objects
from tests.apply.revisions.harness import edition
from tests.cluster.definitions import WORKER_POOLS, upstream
from tests.running import EXAMPLE, Run, run, tree
from tests.support import REPOSITORY

pytestmark = pytest.mark.server


def marked(mark: str, done: Run) -> set[str]:
    return set(re.findall(rf"^[{mark}] ([\w ]+):", done.out, re.MULTILINE))


def test_cluster_passes_once_it_has_a_pool_and_nothing_is_changed(cluster: Cluster, tmp_path: Path) -> None:
    values = objects(edition(1))
    cluster.apply(values)
    cluster.server.define(upstream(WORKER_POOLS))
    credentials, files = certificates(tmp_path)
    with postgresql.running() as database, serve(V1Control(), credentials) as (_, port):
        url = database.fresh_database()
        flags = (
            "--repo",
            str(commit(tmp_path / "repository", EXAMPLE)),
            "--state",
            str(tmp_path / "state"),
            "--cluster",
            "--kubeconfig",
            str(cluster.kubeconfig),
            "--store",
            url,
            "--substrate",
            f"dns:///localhost:{port}",
            "--substrate-router",
            f"localhost:{port}",
            *files,
        )
        before = cluster.revision("coordinator")
        done = call("doctor", *flags)
        assert (done.status, marked("✗", done)) == (1, {"worker pools"}), done.out

        # The example's pool is in a namespace of its own, and only its labels say whose it is.
        pool = yaml.safe_load((REPOSITORY / "examples/cluster/platform/worker-pool.yaml").read_text())
        pool["metadata"]["labels"] = values[0]["spec"]["workerSelector"]["matchLabels"]
        path = f"/apis/ate.dev/v1/namespaces/{pool['metadata']['namespace']}/workerpools"
        assert not cluster.server.request("POST", path, pool).refused
        done = call("doctor", *flags)
        assert done.status == 0, done.out
        assert marked("✓", done) >= {"database", "certificates", "RBAC", "backend", "router", "worker pools"}

        with psycopg.connect(url) as connection:
            assert not connection.execute("SELECT * FROM pg_tables WHERE schemaname = 'public'").fetchall()
    assert cluster.revision("coordinator") == before
    assert not (tmp_path / "state").exists()


def test_every_failure_is_reported_with_a_fix(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(checks, "_TIMEOUT_SECONDS", 0.2)  # Nothing listens, so waiting longer cannot help.
    period = {"not_before": datetime(2020, 1, 1, tzinfo=UTC), "not_after": datetime(2021, 1, 1, tzinfo=UTC)}
    expired = trustme.CA().issue_cert("localhost", **period)  # type: ignore[arg-type]
    expired.private_key_and_cert_chain_pem.write_to_path(pem := str(tmp_path / "tls.pem"))
    cluster.server.kubectl("create", "serviceaccount", "nobody", "--namespace", "kagent")
    token = cluster.server.kubectl("create", "token", "nobody", "--namespace", "kagent").out.strip()
    done = call(
        "doctor",
        "--state",
        str(tmp_path),
        "--store",
        "postgresql://ann:hunter2@127.0.0.1:1/agents",
        "--cluster",
        "--kubeconfig",
        str(cluster.server.write_kubeconfig("nobody", token)),
        "--tls-cert",
        pem,
        "--tls-key",
        pem,
        "--policy",
        str(tmp_path / "missing.yaml"),
        "--oidc-issuer",
        "http://127.0.0.1:1",
        "--oidc-audiences",
        "agents",
        "--substrate",
        "dns:///127.0.0.1:1",
        "--substrate-router",
        "127.0.0.1:1",
    )
    assert done.status == 1
    assert marked("✗", done) == {
        "database",
        "certificates",
        "access",
        "issuer",
        "RBAC",
        "agents",
        "backend",
        "router",
    }
    assert marked("?", done) == {"policy", "worker pools", "not checked"}
    assert "patch `preparedrevisions.render.kagent.dev/status`" in done.out
    assert done.out.count("\n  hint: ") == 10  # The message about the agents includes its fix.
    assert "hunter2" not in done.out + done.err


def test_new_project_needs_a_secret_locally_and_an_image_on_substrate(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("OPENAI_API_KEY", raising=False)
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "none"))
    (project := tmp_path / "project").mkdir()
    assert [run(command, cwd=project).status for command in ("init", "render")] == [0, 0]
    flags = ("doctor", "--repo", str(commit(project)), "--state", str(tmp_path / "state"))
    before = tree(tmp_path)

    assert marked("✗", call(*flags)) == {"backend"}
    assert call(*flags, "--echo").status == 0
    with serve(V1Control()) as (_, port):
        done = call(*flags, "--substrate", f"dns:///127.0.0.1:{port}", "--substrate-plaintext")
    assert marked("✗", done) == {"router", "images"}
    assert tree(tmp_path) == before

    (tmp_path / "store").write_text("not a database " * 100)
    assert marked("✗", call(*flags, "--echo", "--store", f"sqlite:///{tmp_path}/store")) == {"database"}
