"""Measure a review without a configuration in a large Flux repository that has one agent."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from bench.measure import Result, Size, alternate, kustomize_command, ratio_result, run
from bench.workspace import Repository

_APPLICATIONS = 120
_DEPLOYER = """\
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata: {name: NAME, namespace: flux-system}
spec:
  path: ./apps/NAME
  targetNamespace: NAME
  sourceRef: {kind: GitRepository, name: flux-system}
  postBuild:
    substitute: {APP: NAME}
    substituteFrom: [{kind: ConfigMap, name: settings}]
"""
_WORKLOAD = """\
apiVersion: apps/v1
kind: Deployment
metadata: {name: NAME}
spec:
  selector: {matchLabels: {app: NAME}}
  template:
    metadata: {labels: {app: NAME}}
    spec:
      containers:
      - {name: main, image: "registry.example.com/${APP}:old", args: ["--domain=${DOMAIN}"]}
---
apiVersion: v1
kind: Service
metadata: {name: NAME}
spec: {selector: {app: NAME}, ports: [{port: 80}]}
"""
_AGENT = """\
apiVersion: kagent.dev/v1alpha2
kind: Agent
metadata: {name: clerk}
spec:
  type: Declarative
  declarative:
    modelConfig: default-model-config
    systemMessage: Answer questions about old orders at ${DOMAIN}.
    tools:
    - {type: McpServer, mcpServer: {kind: RemoteMCPServer, name: orders, toolNames: [list_orders]}}
---
apiVersion: kagent.dev/v1alpha2
kind: RemoteMCPServer
metadata: {name: orders}
spec: {description: Orders, url: "http://app-1.app-1/mcp"}
"""
_SETTINGS = """\
apiVersion: v1
kind: ConfigMap
metadata: {name: settings, namespace: flux-system}
data: {DOMAIN: example.com}
"""


def flux_review(directory: Path, size: Size) -> Iterator[Result]:
    """Compare the CPU time of a cold `diff` with that of one `kustomize build` of each application."""
    root = directory / "flux"
    names = [f"app-{number}" for number in range(max(min(_APPLICATIONS, size.templates), 3))]
    files = {"cluster/settings.yaml": _SETTINGS}
    for name in names:
        files[f"cluster/{name}.yaml"] = _DEPLOYER.replace("NAME", name)
        files[f"apps/{name}/kustomization.yaml"] = "resources: [app.yaml]\n"
        files[f"apps/{name}/app.yaml"] = _AGENT if name == "app-0" else _WORKLOAD.replace("NAME", name)
    for path, text in files.items():
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        (root / path).write_text(text)
    repository = Repository(root, directory / "cache", 1)
    repository.commit()

    def review() -> float:
        repository.clear_cache()
        return repository.diff().cpu_seconds

    def build_all() -> float:
        return sum(run(*kustomize_command(), str(root / "apps" / name)).cpu_seconds for name in names)

    for label, path in (("unrelated edit", "apps/app-2/app.yaml"), ("agent edited", "apps/app-0/app.yaml")):
        (root / path).write_text(files[path].replace("old", "new"))
        ratio = alternate(review, build_all, size.rounds)
        yield ratio_result(
            f"diff CPU, {len(names)} Flux builds, {label}", ratio, 0.6, "kustomize build of each"
        )
        (root / path).write_text(files[path])
