"""Run Flux's own kustomize-controller. A stand-in publishes each commit, as source-controller would."""

from __future__ import annotations

import hashlib
import os
import subprocess
import uuid
from pathlib import Path
from typing import Any

import yaml

from tests.git_repositories import git
from tests.gitops.cluster import EXAMPLE, Cluster, Object, read_example
from tests.ports import free_port
from tests.servers import Request
from tests.support import go_module, go_oracle_module, go_program

SOURCE_MODULE = ("github.com/fluxcd/source-controller", "v1.8.0")
"""The Go module that has the CRDs of Flux's sources."""

_KUSTOMIZATION = "/apis/kustomize.toolkit.fluxcd.io/v1/namespaces/agent-team/kustomizations/agents"
_SOURCE = "/apis/source.toolkit.fluxcd.io/v1/namespaces/flux-system/gitrepositories/agents"
_MERGE_PATCH = "application/merge-patch+json"


def archive(repository: Path, commit: str) -> bytes:
    return subprocess.check_output(["git", "archive", "--format=tar.gz", commit], cwd=repository)


def answer_with_archive(repository: Path, request: Request) -> None:
    """Answer `GET /COMMIT` with that commit's files."""
    request.reply(archive(repository, request.path.removeprefix("/")))


class Flux:
    """Flux, installed in `cluster` with the example's objects. `url` serves `answer_with_archive`."""

    def __init__(self, cluster: Cluster, repository: Path, url: str) -> None:
        self._cluster = cluster
        self._repository = repository
        self._url = url
        controller = go_program("flux")
        modules = (
            go_module(*SOURCE_MODULE),
            go_oracle_module("flux", "github.com/fluxcd/kustomize-controller"),
        )
        for module in modules:
            for path in (module / "config/crd/bases").glob("*.yaml"):
                cluster.define(yaml.load(path.read_text(), yaml.CSafeLoader))
        kustomization = read_example("flux/agents.yaml")
        del kustomization["spec"]["dependsOn"]  # As in the guide, kagent-apply runs outside the cluster.
        access = yaml.safe_load_all((EXAMPLE / "flux/access.yaml").read_text())
        cluster.apply([*access, read_example("flux/source.yaml"), kustomization])
        addresses = [f"--{name}-addr=127.0.0.1:{free_port()}" for name in ("metrics", "health")]
        environment = {**os.environ, "KUBECONFIG": str(cluster.kubeconfig), "TMPDIR": str(cluster.directory)}
        cluster.start_program("kustomize-controller", [str(controller), *addresses], environment)

    def sync(self) -> None:
        """Publish the repository's last commit, and wait until Flux reports it as applied and ready."""
        commit = git(self._repository, "rev-parse", "main")
        artifact = {
            "url": f"{self._url}/{commit}",
            "path": commit,
            "revision": f"main@sha1:{commit}",
            "digest": f"sha256:{hashlib.sha256(archive(self._repository, commit)).hexdigest()}",
            "lastUpdateTime": "2026-01-01T00:00:00Z",
        }
        self._patch(f"{_SOURCE}/status", {"status": {"artifact": artifact}})
        self._cluster.wait_for(self._read_status, lambda status: _is_ready(status, artifact["revision"]))

    def reconcile(self) -> None:
        """Make Flux compare the cluster with Git now, and wait until it has."""
        token = uuid.uuid4().hex
        self._patch(_KUSTOMIZATION, {"metadata": {"annotations": {"reconcile.fluxcd.io/requestedAt": token}}})
        self._cluster.wait_for(
            self._read_status, lambda status: status.get("lastHandledReconcileAt") == token
        )

    def _read_status(self) -> Any:
        return self._cluster.request("GET", _KUSTOMIZATION).value.get("status", {})

    def _patch(self, path: str, patch: Object) -> None:
        response = self._cluster.request("PATCH", path, patch, _MERGE_PATCH)
        assert not response.refused, response.message


def _is_ready(status: Object, revision: str) -> bool:
    conditions = {condition["type"]: condition["status"] for condition in status.get("conditions", ())}
    return status.get("lastAppliedRevision") == revision and conditions.get("Ready") == "True"
