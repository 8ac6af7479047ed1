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
_RELEASES = 50
_RELEASE = """\
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata: {name: NAME-web}
spec:
  chart: {spec: {chart: ./chart, sourceRef: {kind: GitRepository, name: flux-system}}}
  values: {domain: NAME.example.com}
"""
_BINDING = """\
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: "{{ .Release.Name }}"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
subjects: [{kind: ServiceAccount, name: "{{ .Release.Name }}", namespace: "{{ .Release.Namespace }}"}]
"""
# Each application includes a component, which patches it and deploys its database with another Kustomization.
_SHARED_FILES = {
    "root.yaml": """\
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata: {name: cluster, namespace: flux-system}
spec: {path: ./cluster, sourceRef: {kind: GitRepository, name: flux-system}}
""",
    "component/kustomization.yaml": """\
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [database.yaml]
patches:
- target: {kind: Deployment}
  patch: '{apiVersion: apps/v1, kind: Deployment, metadata: {name: any}, spec: {replicas: 2}}'
""",
    "component/database.yaml": _DEPLOYER.replace("apps/NAME", "database").replace("NAME", '"${APP}-db"'),
    "database/kustomization.yaml": "resources: [database.yaml]\n",
    "database/database.yaml": 'apiVersion: example.com/v1\nkind: Database\nmetadata: {name: "${APP}"}\n',
    "chart/Chart.yaml": "apiVersion: v2\nname: web\nversion: 1.0.0\n",
    "chart/values.yaml": "domain: example.com\n",
    "chart/templates/binding.yaml": _BINDING,
    "chart/templates/web.yaml": _WORKLOAD.replace("NAME", '"{{ .Release.Name }}"')
    .replace("${APP}", "web")
    .replace("${DOMAIN}", "{{ .Values.domain }}"),
}


def flux_review(directory: Path, size: Size) -> Iterator[Result]:
    """Compare the CPU time of a cold `diff` with that of one `kustomize build` of each application."""
    return _compare(directory, size, (0.85, 0.76), is_nested=False)


def nested_review(directory: Path, size: Size) -> Iterator[Result]:
    """Do the same with nested Kustomizations, components, and releases of one local chart."""
    return _compare(directory, size, (0.3, 0.5), is_nested=True)


def _compare(
    directory: Path, size: Size, budgets: tuple[float, float], *, is_nested: bool
) -> Iterator[Result]:
    root = directory / "flux"
    names = [f"app-{number}" for number in range(max(min(_APPLICATIONS, size.templates), 3))]
    files = {"cluster/settings.yaml": _SETTINGS, **(_SHARED_FILES if is_nested else {})}
    builds: list[tuple[str, ...]] = []
    for name in names:
        files[f"cluster/{name}.yaml"] = _DEPLOYER.replace("NAME", name)
        files[f"apps/{name}/kustomization.yaml"] = "resources: [app.yaml]\n"
        files[f"apps/{name}/app.yaml"] = _AGENT if name == "app-0" else _WORKLOAD.replace("NAME", name)
        builds.append((*kustomize_command(), str(root / "apps" / name)))
        if is_nested:
            files[f"apps/{name}/kustomization.yaml"] += "components: [../../component]\n"
    if is_nested:
        for name in names[:_RELEASES]:
            files[f"apps/{name}/app.yaml"] += _RELEASE.replace("NAME", name)
            builds.append(("helm", "template", name, str(root / "chart")))
    for path, text in files.items():
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        (root / path).write_text(text)
    repository = Repository(root, directory / "cache", 1)
    repository.commit()

    def review() -> float:
        repository.clear_cache()
        return repository.diff().cpu_seconds

    def build_all() -> float:
        return sum(run(*command).cpu_seconds for command in builds)

    edits = (("unrelated edit", "apps/app-2/app.yaml"), ("agent edited", "apps/app-0/app.yaml"))
    for (label, path), budget in zip(edits, budgets, strict=True):
        (root / path).write_text(files[path].replace("old", "new"))
        ratio = alternate(review, build_all, size.rounds)
        yield ratio_result(f"diff CPU, {len(builds)} Flux builds, {label}", ratio, budget, "building each")
        (root / path).write_text(files[path])
