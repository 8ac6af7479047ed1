"""Test `serve --cluster` against a real API server, with only the shipped permissions."""

from __future__ import annotations

import signal
import subprocess
from collections.abc import Mapping
from pathlib import Path

import pytest

from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.backends.substrate.serving import serve
from tests.apply.cli.real_server import AGENT, commit, running, startup_error
from tests.apply.cli.substrates import certificates, is_serving, run_lifecycle
from tests.apply.controller.cluster import Cluster, objects, template_names
from tests.apply.revisions.harness import NAMESPACE, Upstream, edition, revision
from tests.polling import wait_until
from tests.postgresql import PostgreSQL
from tests.render.artifacts.git.backend import git_backend
from tests.servers import serving
from tests.support import REPOSITORY, find_program

pytestmark = pytest.mark.server


def write(directory: Path, files: Mapping[str, bytes]) -> Path:
    for path, data in files.items():
        (directory / path).parent.mkdir(parents=True, exist_ok=True)
        (directory / path).write_bytes(data)
    return directory


def test_what_was_applied_is_what_runs(cluster: Cluster, tmp_path: Path) -> None:
    def sync(number: int) -> None:
        """Apply an edition with Flux's own library, and wait as a pipeline would."""
        output = write(tmp_path / f"edition-{number}", edition(number)) / "rendered"
        built = subprocess.check_output([find_program("kubectl"), "kustomize", output], text=True)
        assert (result := cluster.server.flux(built)).status == 0, result.err
        wait_until(lambda: cluster.reason("coordinator"), lambda seen: seen == "Ready")
        assert "configured" not in cluster.server.flux(built).out

    def create() -> tuple[str, str]:
        instance = server.reply("create", *AGENT)["agentInstance"]
        return instance["id"], instance["preparedRevision"]

    old, new = (revision("coordinator", edition(number)) for number in (1, 2))
    repository = commit(write(tmp_path / "repository", edition(1)))
    flags = ("--cluster", "--kubeconfig", str(cluster.kubeconfig), "--poll", "1", "--echo")
    with running(tmp_path / "run", "--repo", str(repository), *flags) as server:
        server.until("loaded the applied revisions")
        assert "the cluster has no revision" in server.call("create", *AGENT).err
        sync(1)
        first, served = create()
        assert served == old
        assert server.call("revisions").out.split()[5] == "CLUSTER-DIGEST"
        assert not any(agent.get("commit") for agent in server.reply("revisions")["agents"])
        assert "hello" in server.call("send", first, "hello").out

        commit(write(repository, edition(2)))
        server.process.send_signal(signal.SIGHUP)
        server.until("SIGHUP")
        assert create()[1] == old
        sync(2)
        assert create()[1] == new
        sync(1)
        assert create()[1] == old

        cluster.server.kill()
        try:
            server.until("cannot read the cluster")
            assert create()[1] == old
        finally:
            cluster.server.start()

        cluster.delete(objects(edition(1), "coordinator"))
        wait_until(lambda: server.pairs(), lambda seen: "incident-coordinator" not in seen)
        assert "the cluster has no revision" in server.call("create", *AGENT).err
        assert "again" in server.call("send", first, "again").out
        with cluster.server.stopped():
            assert server.end(signal.SIGTERM) == 0
    assert "Traceback" not in server.log_text


def test_new_replica_serves_the_previous_revision_while_the_new_one_is_stalled(
    cluster: Cluster, tmp_path: Path
) -> None:
    repository, old = (
        commit(write(tmp_path / "repository", edition(1))),
        revision("coordinator", edition(1)),
    )
    flags = ["--cluster", "--kubeconfig", str(cluster.kubeconfig), "--poll", "1", "--echo"]
    flags += ["--repo", str(repository), "--store", f"sqlite:///{tmp_path}/store.sqlite"]
    cluster.apply(objects(edition(1)))
    with running(tmp_path / "first", *flags) as server:
        wait_until(lambda: cluster.reason("coordinator"), lambda seen: seen == "Ready")
        server.reply("create", *AGENT)
        broken = objects(edition(2), "coordinator")[-1]
        del broken["spec"]["target"]
        cluster.apply([broken])
        wait_until(lambda: cluster.reason("coordinator"), lambda seen: seen == "LockInvalid")
        assert server.end(signal.SIGTERM) == 0
    with running(tmp_path / "second", *flags) as server:
        server.until("loaded the applied revisions")
        instance = server.reply("create", *AGENT)["agentInstance"]
        assert instance["preparedRevision"] == old
        assert "hello" in server.call("send", instance["id"], "hello").out
        assert server.end(signal.SIGTERM) == 0
    assert cluster.revision("coordinator")["status"]["servingRevision"] == old


@pytest.mark.parametrize("step", ["prune the old templates", "apply the new lock"])
def test_replica_that_starts_during_a_sync_creates_instances(
    cluster: Cluster, tmp_path: Path, step: str
) -> None:
    """No instance exists, and the second replica has never seen the old revision."""
    flags = ["--cluster", "--kubeconfig", str(cluster.kubeconfig), "--poll", "1", "--echo"]
    flags += ["--store", f"sqlite:///{tmp_path}/store.sqlite"]
    old, new = (objects(edition(number), "coordinator") for number in (1, 2))
    cluster.apply(old)
    with running(tmp_path / "first", *flags) as server:
        wait_until(lambda: cluster.reason("coordinator"), lambda seen: seen == "Ready")
        assert server.end(signal.SIGTERM) == 0
    if step == "prune the old templates":
        cluster.delete(old[:-1])
    else:
        cluster.apply(new[-1:])
    with running(tmp_path / "second", *flags) as server:
        server.until("loaded the applied revisions")
        instance = server.reply("create", *AGENT)["agentInstance"]
        assert instance["preparedRevision"] == revision("coordinator", edition(1))
        assert "hello" in server.call("send", instance["id"], "hello").out


def test_replica_that_has_not_seen_a_ready_agent_creates_it(
    cluster: Cluster, tmp_path: Path, postgresql_server: PostgreSQL
) -> None:
    flags = ("--cluster", "--poll", "1", "--echo", "--store", postgresql_server.fresh_database())
    cut_off = cluster.server.write_kubeconfig("cut-off", "wrong")
    cluster.apply(objects(edition(1), "coordinator"))
    with running(tmp_path / "ahead", *flags, "--kubeconfig", str(cluster.kubeconfig)) as ahead:
        wait_until(lambda: cluster.reason("coordinator"), lambda seen: seen == "Ready")
        with running(tmp_path / "behind", *flags, "--kubeconfig", str(cut_off)) as behind:
            instance = behind.reply("create", *AGENT)["agentInstance"]
            assert "hello" in behind.call("send", instance["id"], "hello").out

            cluster.delete(objects(edition(1), "coordinator"))
            wait_until(lambda: not ahead.pairs())
            assert "the cluster has no revision" in ahead.call("create", *AGENT).err
            assert behind.call("create", *AGENT, "--timeout", "3").status != 0  # The client keeps retrying.


def test_remote_repository_and_substrate(cluster: Cluster, tmp_path: Path) -> None:
    files, control, password = edition(1), V1Control(), "a-password-of-the-user"
    Upstream.make(tmp_path / "served" / "agents").commit(files)
    helper = f"!printf 'username=reader\\npassword={password}\\n'"
    write(tmp_path / "run", {".gitconfig": f'[credential]\n\thelper = "{helper}"\n'.encode()})
    credentials, tls = certificates(tmp_path)
    cluster.apply(objects(files))
    with (
        serving(git_backend(tmp_path / "served", login=f"reader:{password}")) as git,
        serve(control, credentials) as (substrate, port),
        running(
            tmp_path / "run",
            "--repo",
            f"{git.url}/agents",
            "--poll",
            "1",
            "--substrate",
            f"dns:///localhost:{port}",
            *tls,
            "--cluster",
            "--kubeconfig",
            str(cluster.kubeconfig),
            "--delete-templates-after",
            "1",
        ) as server,
    ):
        wait_until(lambda: is_serving(server) and cluster.reason("reviewer") == "Ready")
        run_lifecycle(server)
        removed = objects(files, "reviewer")
        cluster.delete(removed)
        remaining = template_names(objects(files)) - template_names(removed)
        wait_until(
            lambda: set(control.templates), lambda seen: seen == {(NAMESPACE, name) for name in remaining}
        )
        assert server.end(signal.SIGTERM) == 0
    assert set(substrate.peers) == {"apply.example"}
    assert password not in server.log_text


def test_unusable_kubeconfig_fails_startup(tmp_path: Path) -> None:
    missing = tmp_path / "kubeconfig"
    error = startup_error("--state", str(tmp_path), "--echo", "--cluster", "--kubeconfig", str(missing))
    assert f"`{missing}`" in error
    assert "hint: " in error


def test_base_is_rejected_until_it_has_an_image(cluster: Cluster) -> None:
    base = str(REPOSITORY / "kustomize/apply")
    assert "image: Required value" in cluster.server.kubectl("create", "--dry-run=server", "-k", base).err
