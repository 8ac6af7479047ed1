"""A sample root with two PlatformAgents and their plugins, and helpers to inspect its output."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import yaml

from tests.render.team import ONES, ZEROS
from tests.running import Run, run

AGENT = "ops/platform-agent"
OTHER = "lab/keeper"
DIRECTORY = "rendered/ops/_agentplugins/platform-agent"
OTHER_DIRECTORY = "rendered/lab/_agentplugins/keeper"
LOCK = f"{DIRECTORY}/revision.lock.yaml"
NAMES = ("configmap.yaml", "gateway.yaml", "kustomization.yaml", "revision.lock.yaml")
"""The files that are rendered for each PlatformAgent with `pluginTarget: kustomize`."""

OPERATOR_CONFIG = """\
apiVersion: render.kagent.dev/v1alpha1
kind: RenderConfig
spec:
  kubeVersion: "1.35"
"""
CONFIG = f"{OPERATOR_CONFIG}  pluginTarget: kustomize\n"

HEAD = """\
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: {kind}
metadata: {{namespace: {namespace}, name: {name}}}
spec:
"""

PLATFORM_AGENT = """\
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: PlatformAgent
metadata:
  namespace: ops
  name: platform-agent
spec:
  harness:
    clusterName: cluster
    location: us-central1-a
    projectId: project
    tuning:
      default:
        maxTurns: 3
"""

KEEPER = HEAD.format(kind="PlatformAgent", namespace="lab", name="keeper") + (
    "  harness: {clusterName: lab, location: europe-west1, projectId: project}\n"
)

STOCKOUT = HEAD.format(kind="AgentPlugin", namespace="ops", name="stockout") + (
    f"""\
  agentRef: platform-agent
  image: registry.example.com/plugins/stockout@sha256:{ZEROS}
  env:
  - name: SLACK_API_TOKEN
    valueFrom:
      secretKeyRef:
        name: slack
        key: token
  config: |
    platform_toolsets:
      google_chat:
      - stockout
"""
)

INVESTIGATOR = HEAD.format(kind="AgentPlugin", namespace="ops", name="investigator") + (
    f"""\
  agentRef: platform-agent
  image: registry.example.com/plugins/investigator@sha256:{ONES}
  imagePullPolicy: Always
  targetProfile: platform
"""
)

PROBE = HEAD.format(kind="AgentPlugin", namespace="lab", name="probe") + (
    f"  agentRef: keeper\n  image: registry.example.com/plugins/probe@sha256:{ZEROS}\n"
)

AGENT_FILES = {
    "agent.yaml": PLATFORM_AGENT,
    "stockout.yaml": STOCKOUT,
    "investigator.yaml": INVESTIGATOR,
    "lab.yaml": f"{KEEPER}---\n{PROBE}",
}
FILES = {"kagent-render.yaml": CONFIG, **AGENT_FILES}


def plugin(name: str, namespace: str = "ops", of: str = "platform-agent", **spec: Any) -> str:
    """Return an AgentPlugin manifest. By default its image is pinned by digest."""
    spec = {"agentRef": of, "image": f"registry.example.com/plugins/{name}@sha256:{ZEROS}", **spec}
    text = yaml.safe_dump({"spec": spec}, sort_keys=False)
    return HEAD.format(kind="AgentPlugin", namespace=namespace, name=name) + text.removeprefix("spec:\n")


def write_platform(directory: Path) -> Path:
    """Write the sample manifests without rendering them."""
    directory.mkdir(parents=True, exist_ok=True)
    for name, text in FILES.items():
        (directory / name).write_text(text)
    return directory


def render(directory: Path, *args: str, **options: Any) -> Run:
    """Run `render` offline with JSON output."""
    return run("render", "--offline", "-o", "json", *args, cwd=directory, **options)


def check(directory: Path, *args: str, **options: Any) -> Run:
    """Run `check` offline with JSON output."""
    return run("check", "--offline", "-o", "json", *args, cwd=directory, **options)


def summarize_errors(result: Run) -> list[tuple[str, str | None, str | None]]:
    """Return the reason, object and field of each error."""
    return [
        (
            error["reason"],
            error["object"] and f"{error['object']['kind']}/{error['object']['name']}",
            error["field"],
        )
        for error in result.errors
    ]


def prepared(result: Run) -> dict[str, tuple[str, str]]:
    """Return the status and reason of the Prepared condition, keyed by agent."""
    return {
        f"{agent['namespace']}/{agent['name']}": (condition["status"], condition["reason"])
        for agent in result.json["platformAgents"]
        for condition in agent["conditions"]
        if condition["type"] == "Prepared"
    }


def images(directory: Path, path: str = DIRECTORY) -> dict[str, str]:
    """Return the image of each plugin that is rendered for the operator."""
    files = (directory / path).glob("plugins/*.yaml")
    return {file.stem: yaml.safe_load(file.read_text())["spec"]["image"] for file in files}


def gateway(directory: Path, path: str = DIRECTORY) -> Any:
    """Return the pod spec in an agent's gateway patch."""
    patch = yaml.safe_load((directory / path / "gateway.yaml").read_text())
    return patch.get("spec", {}).get("template", {}).get("spec", {})


def volumes(directory: Path, path: str = DIRECTORY) -> dict[str, str]:
    """Return the image of each volume in an agent's gateway patch."""
    return {
        volume["name"]: volume["image"]["reference"] for volume in gateway(directory, path).get("volumes", ())
    }


def config_data(directory: Path, path: str = DIRECTORY) -> dict[str, Any]:
    """Return the data of an agent's ConfigMap, with each value parsed as YAML."""
    data = yaml.safe_load((directory / path / "configmap.yaml").read_text())["data"]
    return {key: yaml.safe_load(text) if key.endswith(".yaml") else text for key, text in data.items()}
