"""A Git repository with one agent in `base/`, to which tests add overlays, deployers and charts."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from tests.git_repositories import git
from tests.proposals import run_with_entrypoints
from tests.running import Run, tree
from tests.support import REPOSITORY

EXAMPLE = REPOSITORY / "examples/environments"
PROMPTS = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: prompts}\ndata: {prompt.md: Help.}\n"
AGENTS = f"""\
apiVersion: api.kagent.dev/v1alpha3
kind: Harness
metadata:
  name: runtime
spec:
  kagent: {{}}
  workload:
    # This image does not exist.
    image: registry.example.com/kagent-runtime@sha256:{"0123456789abcdef" * 4}
  substrate:
    workerPoolRef:
      name: agents
    snapshotPolicy:
      location: s3://snapshots/agents
---
apiVersion: api.kagent.dev/v1alpha3
kind: ModelConfig
metadata:
  name: model
spec:
  provider: OpenAI
  model: gpt-5-mini
  apiKeySecret: openai
  apiKeySecretKey: token
---
apiVersion: api.kagent.dev/v1alpha3
kind: Agent
metadata:
  name: clerk
spec:
  harnessRef:
    name: runtime
  template:
    inline:
      modelConfig:
        name: model
      systemPromptFrom:
        name: prompts
        key: prompt.md
---
{PROMPTS}"""
_HARNESS, _MODEL, _CLERK, _ = AGENTS.split("---\n")
PLATFORM = "---\n".join((_HARNESS, _MODEL, PROMPTS))
"""All of `AGENTS` but the agent itself."""
OLD_AGENTS = """\
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata: {name: model}
spec: {provider: OpenAI, model: gpt-5-mini, apiKeySecret: openai, apiKeySecretKey: token}
---
apiVersion: kagent.dev/v1alpha2
kind: Agent
metadata: {name: clerk}
spec:
  declarative:
    modelConfig: model
    systemMessage: Help.
    tools: []
"""
OVERLAY = "prod/kustomization.yaml"


def config(**spec: Any) -> dict[str, Any]:
    spec = {"target": "ateapi/v1", "namespace": "shop", **spec}
    return {"apiVersion": "render.kagent.dev/v1alpha1", "kind": "RenderConfig", "spec": spec}


def agent(name: str) -> str:
    """Return the manifest of an agent that needs only `PLATFORM`."""
    return _CLERK.replace("clerk", name)


def overlay(**fields: Any) -> dict[str, Any]:
    return {"resources": ["../base"], **fields}


def patch(field: str, value: object, kind: str = "ModelConfig") -> dict[str, Any]:
    operation = {"op": "add", "path": f"/spec/{field}", "value": value}
    return {"target": {"kind": kind}, "patch": yaml.safe_dump([operation])}


def flux(path: str = "./base", name: str = "agents", **spec: Any) -> dict[str, Any]:
    return {
        "apiVersion": "kustomize.toolkit.fluxcd.io/v1",
        "kind": "Kustomization",
        "metadata": {"name": name, "namespace": "flux-system"},
        "spec": {"path": path, **spec},
    }


def application(path: str = "base", **source: Any) -> dict[str, Any]:
    spec = {"source": {"path": path, **source}, "destination": {"namespace": "argo"}}
    return {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "Application",
        "metadata": {"name": "a"},
        "spec": spec,
    }


@dataclass
class Repository:
    path: Path

    def write(self, files: dict[str, Any]) -> None:
        """Write text or YAML data to each path, or delete the path if its value is None."""
        for name, content in files.items():
            file = self.path / name
            file.parent.mkdir(parents=True, exist_ok=True)
            if content is None:
                file.unlink()
            else:
                file.write_text(content if isinstance(content, str) else yaml.safe_dump(content))

    def configure(self, **spec: Any) -> None:
        """Change some settings of the top project."""
        settings = yaml.safe_load((self.path / "kagent-render.yaml").read_text())
        settings["spec"].update(spec)
        self.write({"kagent-render.yaml": settings})

    def forget_entrypoints(self) -> None:
        """Remove the list from the top project, so that the next command proposes one for the new layout."""
        settings = yaml.safe_load((self.path / "kagent-render.yaml").read_text())
        del settings["spec"]["entrypoints"]
        self.write({"kagent-render.yaml": settings})

    def commit(self) -> None:
        git(self.path, "add", "--all")
        git(self.path, "commit", "--quiet", "--message", "change")

    def run(self, *args: str, **options: Any) -> Run:
        """Run a command, after listing the entry points that it proposes if the project has none yet."""
        return run_with_entrypoints(*args, "--offline", "-o", "json", cwd=self.path, **options)

    def render(self, *args: str, root: str = ".", **options: Any) -> str:
        """Render without errors, and return the text of all output files of one project."""
        assert self.run("render", *args, **options).errors == []
        return b"".join(tree(self.path / root / "rendered").values()).decode()

    def findings(self, severity: str = "error", **options: Any) -> list[tuple[str, str]]:
        """Render, and return the reason and file of each diagnostic with this severity."""
        found = self.run("render", **options).json["diagnostics"]
        return [
            (diagnostic["reason"], diagnostic["source"]["path"])
            for diagnostic in found
            if diagnostic["severity"] == severity
        ]
