"""Test `serve --cluster` against a real Kubernetes API server."""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
import urllib3
import yaml

from kagent_apply.controller.run import resolve_lease
from kagent_apply.settings.model import Settings
from tests.apply.cli.calling import call
from tests.apply.controller.api_server import RestartableApiServer, eventually
from tests.apply.controller.objects import NAMESPACE
from tests.apply.controller.test_commit_check import commit
from tests.cluster.definitions import shipped_crds, upstream
from tests.ports import free_port
from tests.running import Run, copy_example
from tests.support import REPOSITORY

pytestmark = pytest.mark.server

PAIRS = f"rendered/{NAMESPACE}/python-runtime"
TIMEOUT = 60


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RestartableApiServer]:
    """Start an API server, and apply the CRDs and our kustomization with its `cluster` component."""
    overlay = tmp_path_factory.mktemp("overlay")
    shutil.copytree(REPOSITORY / "kustomize/apply", overlay / "base")
    (overlay / "kustomization.yaml").write_text(
        "namespace: kagent\nresources: [base]\ncomponents: [base/cluster]\n"
    )
    with RestartableApiServer() as running:
        for definition in (*shipped_crds("v1alpha2"), upstream("ate.dev_actortemplates")):
            running.define(definition)
        assert running.kubectl("create", "namespace", "kagent").status == 0
        running.kubectl("label", "namespace", "kagent", "pod-security.kubernetes.io/warn=restricted")
        applied = running.kubectl("apply", "--kustomize", str(overlay), "--warnings-as-errors")
        assert applied.status == 0, applied.err
        yield running


@pytest.fixture(scope="module")
def as_pod(cluster: RestartableApiServer) -> list[str]:
    """Return the flags that give `serve` the service account and the Lease that it has in a Pod."""
    token = cluster.kubectl("create", "token", "kagent-apply", "--namespace", "kagent").out.strip()
    lease = resolve_lease(Settings(), "kagent")
    assert lease is not None
    kubeconfig = cluster.write_kubeconfig("pod", token)
    return ["--cluster", "--kubeconfig", str(kubeconfig), "--cluster-lease", f"kagent/{lease.name}"]


class Served:
    """A server process and its log."""

    def __init__(self, process: subprocess.Popen[bytes], log: Path) -> None:
        self.process = process
        self._log = log

    @property
    def log_text(self) -> str:
        return self._log.read_text()

    def run(self, *args: str) -> Run:
        """Run a client command against this server."""
        match = re.search(r"ready on (\S+)", self.log_text)
        assert match is not None
        return call(*args, "--server", match[1])

    def end(self) -> int:
        self.process.send_signal(signal.SIGTERM)
        return self.process.wait(TIMEOUT)


@contextmanager
def _serving(directory: Path, workdir: Path, *args: str) -> Iterator[Served]:
    command = [
        sys.executable,
        "-m",
        "kagent_apply.cli.main",
        "serve",
        "--repo",
        str(directory),
        "--ref",
        "main",
    ]
    given = {**os.environ, "PYTHONPATH": str(REPOSITORY)}
    here = ("--listen", "127.0.0.1:0", "--state", str(workdir / "state"), "--echo", "--log-format", "text")
    with (workdir / "log").open("wb") as log:
        process = subprocess.Popen([*command, *here, *args], stderr=log, cwd=workdir, env=given)
    with process:
        try:
            served = Served(process, workdir / "log")
            eventually(lambda: "ready on" in served.log_text or process.poll() is not None)
            yield served
        finally:
            process.kill()


def _templates(directory: Path, pair: str) -> list[dict[str, Any]]:
    paths = sorted((directory / PAIRS / pair / "actortemplates").glob("*.yaml"))
    return [yaml.load(path.read_text(), yaml.CSafeLoader) for path in paths]


def _create(served: Served, request: str) -> Run:
    agent = ("-n", NAMESPACE, "--harness", "python-runtime", "--template", "incident-coordinator")
    return served.run("create", *agent, "--request-id", request)


def _conditions(server: RestartableApiServer, value: dict[str, Any]) -> list[str]:
    found = server.get("agenttemplates", value).get("status", {}).get("harnesses", [])
    return [condition["status"] for pair in found for condition in pair["conditions"]]


def test_controller_gates_creation_writes_status_and_collects_garbage(
    cluster: RestartableApiServer, as_pod: list[str], tmp_path: Path
) -> None:
    directory = copy_example(tmp_path / "incident")
    commit(directory)
    kept, unused = (_templates(directory, f"incident-{name}") for name in ("coordinator", "reviewer"))
    template = yaml.safe_load((directory / "agents" / "incident-coordinator.yaml").read_text())
    workdir = tmp_path / "place"
    workdir.mkdir()
    cluster.kill()
    with _serving(directory, workdir, *as_pod, "--cluster-grace", "1") as served:
        assert "deleting unused ActorTemplates" in served.log_text
        eventually(lambda: "cannot watch resource" in served.log_text)
        assert served.run("list", "-n", NAMESPACE).status == 0
        cluster.start()
        for value in (*kept, *unused):
            cluster.post("actortemplates", value)
        cluster.post("agenttemplates", template)
        eventually(lambda: "watching resource" in served.log_text)

        refused = _create(served, "early")
        assert refused.status != 0
        assert "not ready" in refused.err
        for value in kept:
            cluster.apply_status("actortemplates", value, {"phase": "Ready"}, "substrate")
        eventually(lambda: _create(served, "early").status == 0)
        eventually(lambda: _conditions(cluster, template) == ["True"] * 4)

        shutil.rmtree(directory / PAIRS / "incident-reviewer")
        commit(directory)
        served.process.send_signal(signal.SIGHUP)
        eventually(lambda: not any(cluster.exists("actortemplates", value) for value in unused))
        assert all(cluster.exists("actortemplates", value) for value in kept)
        assert served.end() == 0
    leases = yaml.safe_load(cluster.kubectl("get", "leases", "-n", "kagent", "-o", "yaml").out)["items"]
    assert [lease["spec"]["holderIdentity"] for lease in leases] == [""]


def test_forbidden_lease_is_logged_and_shown_in_readiness(as_pod: list[str], tmp_path: Path) -> None:
    directory = copy_example(tmp_path / "incident")
    commit(directory)
    address = f"127.0.0.1:{free_port()}"
    flags = ("--cluster-lease", "kagent/other", "--metrics-listen", address)
    with _serving(directory, tmp_path, *as_pod, *flags) as served:
        problem, url = "Lease `kagent/other` (HTTP 403)", f"http://{address}/readyz?verbose"
        eventually(lambda: problem in served.log_text)
        eventually(lambda: problem in urllib3.request("GET", url).data.decode())
        assert urllib3.request("GET", url).status == 200


def test_hanging_api_server_does_not_prevent_shutdown(
    cluster: RestartableApiServer, as_pod: list[str], tmp_path: Path
) -> None:
    """The server is the leader, so it tries to release its Lease during shutdown."""
    directory = copy_example(tmp_path / "incident")
    commit(directory)
    with _serving(directory, tmp_path, *as_pod, "--drain", "1") as served:
        eventually(lambda: served.log_text.count("watching resource") >= 3)
        eventually(lambda: "kind=leading" in served.log_text)
        with cluster.stopped():
            assert served.end() == 0
    assert "Traceback" not in served.log_text


def test_unusable_kubeconfig_fails_startup(tmp_path: Path) -> None:
    missing = tmp_path / "kubeconfig"
    with _serving(REPOSITORY, tmp_path, "--cluster", "--kubeconfig", str(missing)) as served:
        assert served.process.wait(TIMEOUT) != 0
        assert f"`{missing}`" in served.log_text
        assert "hint: " in served.log_text
