"""Apply rendered Components with `kubectl kustomize`."""

from __future__ import annotations

import json
import subprocess
from typing import TYPE_CHECKING, Any

import yaml

from kagent_render.agentplugin.output import render_platform_agent
from kagent_render.manifests.config import RenderConfig
from tests.support import find_program

if TYPE_CHECKING:
    from pathlib import Path

    from kagent_render.agentplugin.model import CompiledAgent


def files_of(compiled: CompiledAgent) -> dict[str, bytes]:
    config = RenderConfig(compiled.agent.document, plugin_target="kustomize", kube_version="1.35")
    return render_platform_agent(compiled, config)[1]


def kustomize(
    directory: Path, objects: list[Any], *agents: CompiledAgent, namespace: str | None = None
) -> dict[tuple[str, str, str], Any]:
    """Patch `objects` with the agents' Components, and return the result of `by_identity`."""
    directory.mkdir(exist_ok=True)
    components = []
    for number, compiled in enumerate(agents):
        component = directory / f"component-{number}"
        component.mkdir(exist_ok=True)
        components.append(component.name)
        for name, content in files_of(compiled).items():
            (component / name).write_bytes(content)
    (directory / "objects.yaml").write_text(yaml.safe_dump_all(objects))
    kustomization: dict[str, Any] = {"resources": ["objects.yaml"], "components": components}
    if namespace is not None:
        kustomization["namespace"] = namespace
    (directory / "kustomization.yaml").write_text(yaml.safe_dump(kustomization))
    command = [find_program("kubectl"), "kustomize", str(directory)]
    result = subprocess.run(command, capture_output=True, check=False)
    assert result.returncode == 0, result.stderr.decode()
    return by_identity(yaml.safe_load_all(result.stdout))


def by_identity(objects: Any) -> dict[tuple[str, str, str], Any]:
    """Index objects by (kind, namespace, name), sorting their lists so that order is ignored."""
    return {
        (found["kind"], found["metadata"].get("namespace", ""), found["metadata"]["name"]): unordered(found)
        for found in objects
    }


def unordered(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: unordered(item) for key, item in value.items()}
    if isinstance(value, list):
        return sorted(map(unordered, value), key=lambda item: json.dumps(item, sort_keys=True))
    return value
