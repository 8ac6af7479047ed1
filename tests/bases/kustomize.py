"""Find and build the kustomizations in this repository."""

from __future__ import annotations

import subprocess
from pathlib import Path
from typing import Any

import yaml

from tests.support import REPOSITORY, find_program

_HEAD = {"apiVersion": "kustomize.config.k8s.io/v1beta1", "kind": "Kustomization"}

REPO_SERVER: dict[str, Any] = {
    "apiVersion": "apps/v1",
    "kind": "Deployment",
    "metadata": {"name": "argocd-repo-server"},
    "spec": {
        "selector": {"matchLabels": {"app.kubernetes.io/name": "argocd-repo-server"}},
        "template": {
            "metadata": {"labels": {"app.kubernetes.io/name": "argocd-repo-server"}},
            "spec": {
                "containers": [{"name": "argocd-repo-server", "image": "quay.io/argoproj/argocd:v3"}],
                "initContainers": [{"name": "copyutil", "image": "quay.io/argoproj/argocd:v3"}],
                "volumes": [{"name": "var-files", "emptyDir": {}}, {"name": "plugins", "emptyDir": {}}],
            },
        },
    },
}
"""The parts of Argo CD's repo-server Deployment that the sidecar uses."""

SETTINGS: dict[str, Any] = {
    "apiVersion": "v1",
    "kind": "ConfigMap",
    "metadata": {"name": "argocd-cm"},
    "data": {"url": "x"},
}

APPLY = {
    "apiVersion": "apps/v1",
    "kind": "Deployment",
    "metadata": {"name": "kagent-apply", "namespace": "kagent"},
    "spec": {
        "selector": {"matchLabels": {"app.kubernetes.io/name": "kagent-apply"}},
        "template": {
            "metadata": {"labels": {"app.kubernetes.io/name": "kagent-apply"}},
            "spec": {"containers": [{"name": "kagent-apply", "image": "kagent-apply"}]},
        },
    },
}
"""The parts of the kagent-apply Deployment that its Component patches."""

COMPONENTS = {
    "kustomize/apply/cluster": APPLY,
    "kustomize/argocd-cmp": REPO_SERVER,
    "kustomize/argocd-cmp-next": REPO_SERVER,
    "kustomize/argocd-health": SETTINGS,
}
"""The object that each Component changes."""


def kustomizations(kind: str) -> list[str]:
    """Return the repository-relative directories of all kustomizations of one kind."""
    files = [
        path for top in ("kustomize", "examples") for path in (REPOSITORY / top).rglob("kustomization.yaml")
    ]
    found = (path for path in files if yaml.safe_load(path.read_text())["kind"] == kind)
    return sorted(path.parent.relative_to(REPOSITORY).as_posix() for path in found)


def build(directory: Path | str) -> list[Any]:
    """Run `kubectl kustomize` and return the objects."""
    result = subprocess.run(
        [find_program("kubectl"), "kustomize", str(directory)], cwd=REPOSITORY, capture_output=True, text=True
    )
    assert result.returncode == 0, result.stderr
    assert "deprecated" not in result.stderr.lower()
    return list(yaml.safe_load_all(result.stdout))


def build_component(component: str, directory: Path, namespace: str = "argocd") -> list[Any]:
    """Apply a Component to its sample object, using `directory` for temporary files."""
    (directory / "object.yaml").write_text(yaml.safe_dump(COMPONENTS[component]))
    # kustomize rejects absolute paths and symbolic links.
    climb = Path(*[".."] * (len(directory.resolve().parts) - 1))
    path = (climb / (REPOSITORY / component).resolve().relative_to("/")).as_posix()
    document = {**_HEAD, "namespace": namespace, "resources": ["object.yaml"], "components": [path]}
    (directory / "kustomization.yaml").write_text(yaml.safe_dump(document))
    return build(directory)
