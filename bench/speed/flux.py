"""Time a review, without a configuration, of a large Flux repository that has one agent."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from bench.installation import Installation
from bench.measure import Cost, run
from bench.repository import Repository
from bench.speed.workload import Workload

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


def flux_review(installation: Installation, directory: Path, applications: int) -> Iterator[Workload]:
    """Edit the agent, and run `diff` with an empty cache."""
    names = [f"app-{number}" for number in range(applications)]
    files = {"cluster/settings.yaml": _SETTINGS}
    for name in names:
        files[f"cluster/{name}.yaml"] = _DEPLOYER.replace("NAME", name)
        files[f"apps/{name}/kustomization.yaml"] = "resources: [app.yaml]\n"
        files[f"apps/{name}/app.yaml"] = _WORKLOAD.replace("NAME", name)
    files["apps/app-0/app.yaml"] = _AGENT
    repository = Repository(directory, installation)
    repository.write(files)
    repository.commit()
    repository.write({"apps/app-0/app.yaml": _AGENT.replace("old", "new")})

    def review() -> Cost:
        repository.clear_cache()
        return repository.run("diff", "--offline")

    def build_each() -> Cost:
        costs = [run("kustomize", "build", repository.root / "apps" / name) for name in names]
        return sum(costs, Cost(0, 0))

    yield Workload(review, {"kustomize, building each": build_each})
