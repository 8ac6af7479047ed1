"""A project that a test edits and renders as a user would."""

from __future__ import annotations

import shutil
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from tests.cached import cache_example_plugin
from tests.running import EXAMPLE, Run, run, tree
from tests.sample_manifests import build_manifest

NAMESPACE, HARNESS, MODEL, CONFIG = "agent-team", "python-runtime", "default-model", "RenderConfig"
COORDINATOR, RESEARCHER, REVIEWER = "incident-coordinator", "incident-researcher", "incident-reviewer"
PROPOSAL_API, KAGENT_API = "kagent.dev/v1alpha2", "api.kagent.dev/v1alpha3"


@dataclass(frozen=True)
class Project:
    root: Path

    def edit(self, name: str, field: str, value: Any) -> None:
        """Set a field such as `spec.tools.0.agent` in the object of that name. None removes the field."""
        for path in (self.root / "kagent-render.yaml", *self.root.glob("agents/*.yaml")):
            documents = list(yaml.load_all(path.read_text(), yaml.CSafeLoader))
            for document in documents:
                if document.get("metadata", {}).get("name", CONFIG) == name:
                    _set_field(document, field, value)
                    path.write_text(yaml.dump_all(documents, Dumper=yaml.CSafeDumper, allow_unicode=True))
                    return
        raise LookupError(name)

    def add(self, api: str, kind: str, name: str, **fields: Any) -> None:
        manifest = build_manifest(api, kind, name, NAMESPACE, **fields)
        (self.root / f"agents/{name}.yaml").write_text(yaml.safe_dump(manifest))

    def run(self, command: str, *flags: str) -> Run:
        return run(command, "--offline", "-o", "json", *flags, cwd=self.root)

    def render(self, *flags: str) -> Any:
        """Render, which must succeed, and return the JSON report."""
        result = self.run("render", *flags)
        assert result.status == 0, result.errors
        return result.json

    def refuse(self, *flags: str) -> dict[str, Any]:
        """Render, which must write nothing, and return the only error."""
        before = tree(self.root)
        result = self.run("render", *flags)
        assert (result.status, len(result.errors)) == (1, 1), result.errors
        assert tree(self.root) == before
        return result.errors[0]

    def severities(self, field: str) -> list[str]:
        """Render, and return the severity of each diagnostic at a field."""
        return [found["severity"] for found in self.render()["diagnostics"] if found["field"] == field]

    def read(self, pattern: str) -> Any:
        """Parse the only rendered file that matches a pattern."""
        (path,) = (self.root / "rendered").rglob(pattern)
        return yaml.load(path.read_text(), yaml.CSafeLoader)

    def lock(self, agent: str = COORDINATOR) -> Any:
        return self.read(f"{agent}/revision.lock.yaml")["spec"]

    def variables(self, sandbox: str = "_top") -> dict[str, str]:
        """Return the environment of one of the coordinator's sandboxes."""
        (container,) = self.read(f"{COORDINATOR}/actortemplates/{sandbox}.yaml")["spec"]["containers"]
        return {entry["name"]: entry.get("value", "") for entry in container["env"]}

    def deny_capability(self, name: str, digit: str = "0") -> None:
        """Add a record which says that the image whose digest repeats `digit` lacks a capability."""
        record = {
            "apiVersion": "render.kagent.dev/v1alpha1",
            "kind": "CapabilityRecord",
            "metadata": {"name": "reduced"},
            "spec": {
                "sameAs": "kagent-runtime",
                "images": [f"sha256:{digit * 64}"],
                "capabilities": {name: {"value": False, "evidence": "It failed."}},
            },
        }
        (self.root / "record.yaml").write_text(yaml.safe_dump(record))
        self.edit(CONFIG, "spec.capabilities", ["record.yaml"])

    def use_engine(self, engine: str, origin: str) -> None:
        """Select the Harness's variant, and a model at `origin` whose API that variant speaks."""
        self.edit(HARNESS, "spec.python", None)
        self.edit(HARNESS, f"spec.{engine}", {})
        model: dict[str, Any] = {
            "model": "m",
            "openAI": {"baseUrl": f"{origin}/v1", "apiFormat": "responses"},
        }
        if engine == "claude":
            model = {"model": "claude-sonnet-4-5", "provider": "Anthropic", "anthropic": {"baseUrl": origin}}
        self.edit(MODEL, "spec", model)


def _set_field(parent: Any, field: str, value: Any) -> None:
    *steps, last = (int(step) if step.isdigit() else step for step in field.split("."))
    for step in steps:
        parent = parent[step]
    if value is None:
        del parent[last]
    else:
        parent[last] = value


def start_proposal(root: Path) -> Project:
    """Run a plain `init`, and add the proposal's templates. Their made-up plugin is in the cache."""
    assert run("init", root.name, cwd=root.parent).status == 0
    for name in (f"{COORDINATOR}.yaml", "specialists.yaml"):
        shutil.copy(EXAMPLE / "agents" / name, root / "agents")
    cache_example_plugin(region=None)
    return Project(root)


def bind(name: str, template: str, **fields: str) -> dict[str, Any]:
    """Build an item of `tools` that makes a template a sub-agent."""
    return {"agent": {"name": name, "description": "Helps.", "templateRef": {"name": template}, **fields}}
