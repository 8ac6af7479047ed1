"""A small chart that is named like kagent's, and the ways in which a repository can install it."""

from __future__ import annotations

import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

from tests.review.inventory.repository import Repository, config
from tests.sample_manifests import build_manifest
from tests.support import find_program

AGENT = """\
{{- if .Values.janitor }}
apiVersion: kagent.dev/v1alpha2
kind: Agent
metadata: {name: janitor}
spec:
  type: Declarative
  declarative:
    modelConfig: default-model-config
    systemMessage: {{ quote .Values.prompt }}
    tools:
    - type: McpServer
      mcpServer: {kind: RemoteMCPServer, name: cluster, toolNames: {{ toJson .Values.tools }} }
{{- end }}
"""
_WORKLOAD = """\
apiVersion: apps/v1
kind: Deployment
metadata: {name: NAME}
spec:
  template:
    spec:
      containers:
      - {name: main, image: "r.example.com/main:1", args: [{{ .Values.FLAG }}],
         resources: {limits: {memory: {{ .Values.memory }} }}}
"""
DEFAULTS = {
    "janitor": True,
    "prompt": "Tidy up.",
    "tools": ["get_events"],
    "memory": "1Gi",
    "auth": "proxy",
    "theme": "light",
}


def chart_files(
    directory: str, version: str = "1.0.0", name: str = "kagent", **values: Any
) -> dict[str, Any]:
    """Return a chart with an optional agent, a controller and a web page."""
    return {
        f"{directory}/Chart.yaml": {"apiVersion": "v2", "name": name, "version": version},
        f"{directory}/values.yaml": DEFAULTS | values,
        f"{directory}/templates/agent.yaml": AGENT,
        f"{directory}/templates/ui.yaml": _WORKLOAD.replace("NAME", "kagent-ui").replace("FLAG", "theme"),
        f"{directory}/templates/controller.yaml": _WORKLOAD.replace("NAME", "kagent-controller").replace(
            "FLAG", "auth"
        ),
    }


def helm(*arguments: str | Path, cwd: Path) -> str:
    return subprocess.run(
        [find_program("helm"), *arguments], cwd=cwd, check=True, capture_output=True, text=True
    ).stdout


def package(directory: Path, files: dict[str, Any]) -> None:
    Repository(directory).write(files)
    helm("package", next(iter(files)).partition("/")[0], cwd=directory)


def resource(version: str, kind: str, name: str, /, namespace: str = "kagent", **spec: Any) -> dict[str, Any]:
    return build_manifest(version, kind, name, namespace, spec=spec)


def with_flux(url: str, version: str, values: Any, chart: str = "kagent", **spec: Any) -> dict[str, Any]:
    source = {"chart": chart, "version": version, "sourceRef": {"kind": "HelmRepository", "name": "vendor"}}
    return {
        "source.yaml": resource("source.toolkit.fluxcd.io/v1", "HelmRepository", "vendor", url=url),
        f"{chart}.yaml": resource(
            "helm.toolkit.fluxcd.io/v2", "HelmRelease", chart, chart={"spec": source}, values=values, **spec
        ),
    }


def with_generated_values(url: str, version: str, values: Any) -> dict[str, Any]:
    files = with_flux(url, version, None, valuesFrom=[{"kind": "ConfigMap", "name": "settings"}])
    generator = {"name": "settings", "files": ["values.yaml"], "options": {"disableNameSuffixHash": True}}
    kustomization = {"namespace": "kagent", "resources": list(files), "configMapGenerator": [generator]}
    return {**files, "values.yaml": values, "kustomization.yaml": kustomization}


def application(*sources: Any, name: str = "kagent", namespace: str = "kagent") -> dict[str, Any]:
    return resource(
        "argoproj.io/v1alpha1",
        "Application",
        name,
        "argocd",
        sources=list(sources),
        destination={"namespace": namespace},
    )


def with_argocd(url: str, version: str, values: Any) -> dict[str, Any]:
    chart = {
        "repoURL": url.removeprefix("oci://"),
        "chart": "kagent",
        "targetRevision": version,
        "helm": {"valueFiles": ["$git/prod.yaml"]},
    }
    return {
        "app.yaml": application(chart, {"repoURL": "https://git.example.com/a", "ref": "git"}),
        "prod.yaml": values,
    }


def with_wrapper(url: str, version: str, values: Any) -> dict[str, Any]:
    dependency = {"name": "kagent", "version": version, "repository": url}
    return {
        "app.yaml": application({"path": "platform"}),
        "platform/Chart.yaml": {
            "apiVersion": "v2",
            "name": "platform",
            "version": "1.0.0",
            "dependencies": [dependency],
        },
        "platform/values.yaml": {"kagent": values},
    }


def with_kustomize(url: str, version: str, values: Any) -> dict[str, Any]:
    chart = {"name": "kagent", "repo": url, "version": version, "valuesInline": values}
    return {"app/kustomization.yaml": {"namespace": "kagent", "helmCharts": [chart]}}


def with_entrypoint(url: str, version: str, values: Any) -> dict[str, Any]:
    chart = {"chart": "kagent", "repository": url, "version": version, "values": ["prod.yaml"]}
    return {
        "kagent-render.yaml": config(target="kagent/v0", namespace="kagent", entrypoints=[{"helm": chart}]),
        "prod.yaml": values,
    }


INSTALLERS: dict[str, Callable[[str, str, Any], dict[str, Any]]] = {
    "flux": with_flux,
    "generated values": with_generated_values,
    "argocd": with_argocd,
    "wrapper": with_wrapper,
    "kustomize": with_kustomize,
    "entrypoint": with_entrypoint,
}
