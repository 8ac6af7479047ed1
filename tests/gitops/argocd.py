"""Run Argo CD's own controllers, repo server and plugin server, with the shipped plugin and health checks.

conda-forge's `argocd` contains all of them, and `ARGOCD_BINARY_NAME` selects one. To try another version,
put it first on PATH.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import yaml

from tests.git_repositories import git
from tests.gitops.cluster import Cluster, Object
from tests.gitops.isolation import isolate
from tests.ports import free_port
from tests.support import REPOSITORY, find_program, go_module, skip_or_fail

MODULE = ("github.com/argoproj/argo-cd/v3", "v3.2.1")
"""The Go module that has Argo CD's CRDs."""

_APPLICATIONS = "/apis/argoproj.io/v1alpha1/namespaces/argocd/applications"
_REFRESH = "argocd.argoproj.io/refresh"


class ArgoCD:
    """Argo CD, installed in `cluster` and running until that stops. Methods use the selected Application."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self._path = ""
        self._repository = Path()
        self._install()
        self._start()

    def deploy(self, repository: Path, project: Object, application: Object | None = None) -> None:
        """Create an AppProject and an Application, pointed at the branch `main` of a local repository."""
        project["spec"]["sourceRepos"] = [repository.as_uri()]
        self._repository = repository
        self.cluster.apply([project], "--namespace=argocd")
        if application is not None:
            application["spec"]["source"]["repoURL"] = repository.as_uri()
            self.select(application["metadata"]["name"])
            self.cluster.apply([application], "--namespace=argocd")

    def deploy_set(self, application_set: Object) -> None:
        """Create an ApplicationSet for the repository and the AppProject of the last `deploy`."""
        spec, url = application_set["spec"], self._repository.as_uri()
        spec["generators"][0]["git"]["repoURL"] = spec["template"]["spec"]["source"]["repoURL"] = url
        self.cluster.apply([application_set], "--namespace=argocd")

    def await_generated(self, *names: str) -> None:
        """Make the ApplicationSet look at the repository now, and wait for exactly these Applications."""
        refresh = "argocd.argoproj.io/application-set-refresh=true"
        self.cluster.run_kubectl("annotate", "applicationsets", "--all", "--namespace=argocd", refresh)
        self.cluster.wait_for(
            lambda: self.cluster.request("GET", _APPLICATIONS).value["items"],
            lambda items: {item["metadata"]["name"] for item in items} == set(names),
        )

    def select(self, name: str) -> None:
        self._path = f"{_APPLICATIONS}/{name}"

    def remove(self) -> None:
        """Delete the Applications, and then their AppProject, which their finalizers need."""
        for kinds in ("applicationsets,applications", "appprojects"):
            self.cluster.run_kubectl("delete", kinds, "--all", "--namespace=argocd", "--ignore-not-found")

    def read(self) -> Any:
        """Return the Application."""
        return self.cluster.request("GET", self._path).value

    def refresh(self) -> None:
        """Make Argo CD look at the repository now, as a webhook does, and wait until it has."""
        patch = {"metadata": {"annotations": {_REFRESH: "normal"}}}
        assert not self.cluster.request("PATCH", self._path, patch, "application/merge-patch+json").refused
        self.cluster.wait_for(
            self.read, lambda found: _REFRESH not in found["metadata"].get("annotations", {})
        )

    def sync(self, health: str = "Healthy") -> None:
        """Wait until Argo CD reports the repository's last commit as Synced, with the given health."""
        commit = git(self._repository, "rev-parse", "main")
        self.refresh()
        self.cluster.wait_for(self.read, lambda found: _is_synced(found, commit, health))

    def list_applied(self, since: Object) -> set[str]:
        """Return the names of the objects that Argo CD has applied or pruned since an earlier `read`.

        The Application shows only its last operation, which may have done nothing. Argo CD updates its cache
        of the cluster in batches, so just after a sync it can still miss the new objects. Self-healing then
        starts a second sync, which finds nothing to apply and replaces the result of the first.
        """
        earlier = since["status"].get("operationState")
        names: set[str] = set()
        for application in self._replay(since):
            operation = application["status"].get("operationState", {})
            if operation != earlier:
                resources = operation.get("syncResult", {}).get("resources", ())
                names.update(resource["name"] for resource in resources)
        return names

    def await_refusal(self) -> str:
        """Wait until Argo CD cannot generate the manifests of the last commit, and return its message."""
        self.refresh()
        return _comparison_error(self.cluster.wait_for(self.read, _comparison_error))

    def _replay(self, since: Object) -> Iterator[Object]:
        """Yield each version of the Application after `since`, up to the current one."""
        name, version = since["metadata"]["name"], since["metadata"]["resourceVersion"]
        current = self.read()["metadata"]["resourceVersion"]
        query = {"watch": "true", "fieldSelector": f"metadata.name={name}", "resourceVersion": version}
        watch = self.cluster.pool.request("GET", _APPLICATIONS, fields=query, preload_content=False)
        with closing(watch):
            events = iter(watch)
            while version != current:
                event = json.loads(next(events))
                assert event["type"] == "MODIFIED", event
                version = event["object"]["metadata"]["resourceVersion"]
                yield event["object"]

    def _install(self) -> None:
        for name in ("application", "applicationset", "appproject"):
            text = (go_module(*MODULE) / f"manifests/crds/{name}-crd.yaml").read_text()
            self.cluster.define(yaml.load(text, yaml.CSafeLoader))
        settings = yaml.safe_load((REPOSITORY / "kustomize/argocd-health/health.yaml").read_text())
        secret: Object = {
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {"name": "argocd-secret"},
            "stringData": {"server.secretkey": "unused"},
        }
        for manifest in (settings, secret):
            manifest["metadata"]["labels"] = {"app.kubernetes.io/part-of": "argocd"}
        self.cluster.apply([settings, secret], "--namespace=argocd")

    def _start(self) -> None:
        cache_port, repo_port = free_port(), free_port()
        if subprocess.run(isolate([find_program("true")], cache_port), capture_output=True).returncode:
            skip_or_fail("requires network namespaces")
        argocd, cache = find_program("argocd"), f"--redis=127.0.0.1:{cache_port}"
        controller = [argocd, cache, "--namespace=argocd", f"--repo-server=127.0.0.1:{repo_port}"]
        generator = [argocd, "--namespace=argocd", f"--argocd-repo-server=127.0.0.1:{repo_port}"]
        commands = {
            "redis-server": [find_program("redis-server"), "--bind", "127.0.0.1", "--port", str(cache_port)],
            "argocd-cmp-server": [argocd, f"--config-dir-path={REPOSITORY}/kustomize/argocd-cmp"],
            "argocd-repo-server": [
                argocd,
                cache,
                "--address=127.0.0.1",
                f"--port={repo_port}",
                "--metrics-address=127.0.0.1",
                f"--metrics-port={free_port()}",
            ],
            "argocd-application-controller": isolate(controller, self.cluster.port, cache_port, repo_port),
            "argocd-applicationset-controller": isolate(generator, self.cluster.port, repo_port),
        }
        directory = str(self.cluster.directory)
        environment = {
            **os.environ,
            "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
            "KUBECONFIG": str(self.cluster.kubeconfig),
            "HOME": directory,
            "TMPDIR": directory,
            "ARGOCD_PLUGINSOCKFILEPATH": directory,
            # The default is a fixed path in /tmp, where another user's socket would stop the repo server.
            "ARGOCD_ASK_PASS_SOCK": f"{directory}/ask-pass",
            # This makes `https://kubernetes.default.svc` mean the cluster of KUBECONFIG.
            "ARGOCD_FAKE_IN_CLUSTER": "true",
            "ARGOCD_GPG_ENABLED": "false",
        }
        for name, command in commands.items():
            self.cluster.start_program(name, command, {**environment, "ARGOCD_BINARY_NAME": name})
            if name == "argocd-cmp-server":
                # Argo CD caches the error of a plugin that it has not found.
                self.cluster.wait_for((self.cluster.directory / "kagent-render.sock").exists, bool)


def _is_synced(application: Object, commit: str, health: str) -> bool:
    status = application.get("status", {})
    sync = status.get("sync", {})
    if "operation" in application or (sync.get("status"), sync.get("revision")) != ("Synced", commit):
        return False
    return bool(status["health"]["status"] == health)


def _comparison_error(application: Object) -> str:
    for condition in application.get("status", {}).get("conditions", ()):
        if condition["type"] == "ComparisonError":
            return str(condition["message"])
    return ""
