"""Small projects for each target, and a way to compare the locks of two versions without committing them."""

from __future__ import annotations

import json
import tempfile
from collections.abc import Iterable, Mapping
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

import yaml

from kagent_render.pipeline.model.options import RunOptions, no_progress
from kagent_render.pipeline.opening.search import open_projects
from kagent_render.review.blocks import BlockWriter
from kagent_render.review.compare import compare_locks
from kagent_render.review.model import Review, SideRef
from kagent_render.review.sides.snapshot import ProjectSnapshot, load_snapshot
from tests.git_repositories import git

Objects = Mapping[str, Any]
"""Specs by `KIND/NAME` or `KIND/NAMESPACE/NAME`. A spec may also hold the object's `metadata`."""

_API_VERSIONS = {
    "ConfigMap": "v1",
    "MCPServer": "kagent.dev/v1alpha1",
    **dict.fromkeys(("RenderConfig", "ToolPin"), "render.kagent.dev/v1alpha1"),
    **dict.fromkeys(("AgentPlugin", "PlatformAgent"), "kubeagents.x-k8s.io/v1alpha1"),
}


_TABLE = yaml.load(Path(__file__).with_name("scenarios.yaml").read_text(), yaml.CSafeLoader)


class Scenario(NamedTuple):
    """An entry of `scenarios.yaml`."""

    project: str
    edit: Objects
    given: Objects | None = None
    fails: str = ""

    @property
    def base(self) -> Objects:
        return load_project(self.project, self.given or {})

    @property
    def head(self) -> Objects:
        return patch(self.base, self.edit)


SCENARIOS = {
    f"{project}: {name}": Scenario(project, **entry)
    for project, entries in _TABLE["scenarios"].items()
    for name, entry in entries.items()
}


def load_project(name: str, *edits: Objects) -> Objects:
    """Return one of the `projects` in `scenarios.yaml`, with some edits."""
    return patch({}, _TABLE["projects"][name], *edits)


def patch(objects: Objects, *edits: Objects) -> Objects:
    """Apply edits as JSON merge patches. A key may be a path, such as `Agent/a declarative tools`."""
    for edit in edits:
        for path, value in edit.items():
            nested = value
            for step in reversed(path.split()):
                nested = {step: nested}
            objects = _merge(objects, nested)
    return objects


def _merge(value: Any, edit: Any) -> Any:
    if not isinstance(edit, dict):
        return edit
    old = value or {}
    merged = old | {key: _merge(old.get(key), item) for key, item in edit.items()}
    return {key: item for key, item in merged.items() if item is not None}


def compile_objects(objects: Objects) -> ProjectSnapshot:
    """Compile a project, which must be valid."""
    project = _compile_text(json.dumps(objects))
    errors = [found.message for found in project.diagnostics if found.is_error]
    assert not errors, errors
    return replace(project)  # The two sides of a review must not share the objects that a snapshot caches.


@cache
def _compile_text(text: str) -> ProjectSnapshot:
    with tempfile.TemporaryDirectory() as directory:
        write_objects(Path(directory), json.loads(text))
        return compile_directory(Path(directory))


def compile_directory(root: Path) -> ProjectSnapshot:
    git(root, "init", "--quiet", "--template=")
    options = RunOptions(root, offline=True, use_cache=False)
    (opened,) = open_projects(options)
    return load_snapshot(opened, options, no_progress, sources_only=True)


def write_objects(root: Path, objects: Objects) -> None:
    """Write each object to a file of its own.

    The entry `api` is the API version of kagent's kinds, and `Skill/NAME` has the texts in `skills/NAME`.
    """
    for key, content in objects.items():
        if key == "api":
            continue
        kind, _, qualified = key.partition("/")
        namespace, _, name = qualified.rpartition("/")
        if kind == "Skill":
            (root / "skills" / name).mkdir(parents=True)
            for file, text in content.items():
                header = f"---\nname: {name}\ndescription: About {name}.\n---\n" if file == "SKILL.md" else ""
                (root / "skills" / name / file).write_text(header + text, encoding="utf-8")
            continue
        spec, path = dict(content), f"{key.replace('/', '-')}.yaml"
        document: dict[str, Any] = {"apiVersion": _API_VERSIONS.get(kind, objects["api"]), "kind": kind}
        if kind == "RenderConfig":
            path = "kagent-render.yaml"
        elif kind == "ToolPin":
            path = f".kagent/tools/shop/{name}.yaml"
            spec = {"tools": [{"name": tool, **definition} for tool, definition in spec.items()]}
        else:
            document["metadata"] = {
                "namespace": namespace or "shop",
                "name": name,
                **spec.pop("metadata", {}),
            }
        if spec.pop("external", False):
            path = f".kagent/external/{path}"
        document["data" if kind == "ConfigMap" else "spec"] = spec
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        (root / path).write_text(json.dumps(document, ensure_ascii=False), encoding="utf-8")


def compare_projects(base: Iterable[ProjectSnapshot], head: Iterable[ProjectSnapshot]) -> Review:
    old, new = ({project.opened.repo_path: project for project in side} for side in (base, head))
    writer = BlockWriter(old, new)
    changes = compare_locks(old, new, writer)
    return Review(SideRef("base"), SideRef("head"), changes, writer.finish())


def compare(base: Objects, head: Objects) -> Review:
    return compare_projects([compile_objects(base)], [compile_objects(head)])


def list_rules(review: Review) -> str:
    """Return the rules that fail, in order and separated by spaces."""
    return " ".join(sorted({finding.rule for finding in review.findings}))
