"""Discovery and parameters for the Argo CD config management plugin."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from kagent_render.common.diagnostics.text import printable
from kagent_render.common.diagnostics.wording import format_list
from kagent_render.common.errors import RenderError
from kagent_render.common.fs import ReadError
from kagent_render.manifests.paths import MANIFEST_SUFFIXES
from kagent_render.pipeline.projects import list_project_paths
from kagent_render.sources.discovery import contains_primary_object
from kagent_render.sources.files.checkout import CHART_FILE, KUSTOMIZATION_NAMES, is_within
from kagent_render.sources.files.readers import WorkTree

PARAMETERS_VARIABLE: Final = "ARGOCD_APP_PARAMETERS"

_NATIVE_TOOL_FILES: Final = (*KUSTOMIZATION_NAMES, CHART_FILE)
"""Files that make Argo CD build a directory with kustomize or Helm."""

_MAX_TOOLTIP_PROJECTS: Final = 20
_VALUE_TYPES: Final = ("string", "array", "map")

_JSONNET_SUFFIXES: Final = (".jsonnet",)

_MANIFEST_KEYS: Final = tuple(re.compile(rb"\b%s\b" % word) for word in (b"apiVersion", b"kind"))


@dataclass(frozen=True, slots=True)
class PluginParameters:
    """The parameters that an Argo CD Application passes to this plugin.

    `path` is the subdirectory to deploy, relative to the Application's source directory.
    """

    path: str = "."
    strict: bool = False
    allow_empty: bool = False


def discover_projects(path: Path) -> list[str]:
    """Return the projects that the plugin would deploy for an application at `path`, relative to `path`.

    An empty list tells Argo CD not to use this plugin. For an unrelated application, Argo CD would prune
    every object that the plugin does not print. So the list is empty if `path` is not a project and:

    - has a kustomization or a Helm chart,
    - is inside a project but has no agent manifests, or
    - is above a project and directly contains only unrelated manifests.
    """
    projects = list_project_paths(path)
    if not projects or "." in projects:
        return projects
    if any(os.path.lexists(path / name) for name in _NATIVE_TOOL_FILES):
        return []

    if any(is_within(project, "..") for project in projects):
        return projects if _has_agent_manifests(path) else []
    return [] if _has_only_other_manifests(path) else projects


def announce_parameters(path: Path) -> str:
    """Return the JSON description of the `path` parameter for the Argo CD user interface."""
    projects = list_project_paths(path)
    below = [project for project in projects if not is_within(project, "..")]
    names = format_list(map(printable, below), _MAX_TOOLTIP_PROJECTS)
    announced = {
        "name": "path",
        "title": "Directory",
        "tooltip": f"Subdirectory to deploy. Projects: {names or 'none'}",
        "itemType": "string",
        "collectionType": "string",
        "string": ".",
    }
    return json.dumps([announced])


def read_parameters(environment: Mapping[str, str]) -> PluginParameters:
    """Parse the parameters that Argo CD passes. Raises RenderError if any is unknown or invalid."""
    text = environment.get(PARAMETERS_VARIABLE, "")
    if not text.strip():
        return PluginParameters()
    values = _string_values(_parse_json(text))
    return PluginParameters(
        _validate_path(values.pop("path", ".")),
        _parse_boolean("strict", values.pop("strict", "false")),
        _parse_boolean("allow-empty", values.pop("allow-empty", "false")),
    )


def _parse_json(text: str) -> list[Any]:
    try:
        parsed = json.loads(text)
    except (ValueError, RecursionError):
        raise RenderError(f"`{PARAMETERS_VARIABLE}` is not valid JSON") from None
    if parsed is None:  # Argo CD passes `null` if there are no parameters
        return []
    if not isinstance(parsed, list):
        raise RenderError(f"`{PARAMETERS_VARIABLE}` is not a list of parameters")
    return parsed


def _string_values(parameters: list[Any]) -> dict[str, str]:
    values: dict[str, str] = {}
    for number, parameter in enumerate(parameters):
        name = parameter.get("name") if isinstance(parameter, dict) else None
        if not isinstance(name, str):
            raise RenderError(f"parameter {number + 1} in `{PARAMETERS_VARIABLE}` has no `name`")
        if name not in ("path", "strict", "allow-empty"):
            raise RenderError(
                f"unknown plugin parameter `{printable(name[:64])}`", "use `path`, `strict` or `allow-empty`"
            )
        if name in values:
            raise RenderError(f"the parameter `{name}` is set twice")
        given = {kind: parameter[kind] for kind in _VALUE_TYPES if parameter.get(kind) is not None}
        if given.keys() != {"string"} or not isinstance(given["string"], str):
            raise RenderError(f"the parameter `{name}` must have a `string` value")
        values[name] = given["string"]
    return values


def _parse_boolean(name: str, value: str) -> bool:
    if value not in ("true", "false", ""):
        raise RenderError(f"the parameter `{name}` must be `true` or `false`")
    return value == "true"


def _validate_path(value: str) -> str:
    path = Path(value or ".")
    if "\0" in value or path.is_absolute() or ".." in path.parts:
        raise RenderError("the parameter `path` must stay inside the application's directory")
    return value or "."


def resolve_directory(path: Path, parameters: PluginParameters) -> Path:
    """Return the directory to deploy: `parameters.path` under the Application's directory, `path`.

    Raises:
        RenderError: After resolving symlinks, the result is not a directory inside `path`.
    """
    try:
        directory = (path / parameters.path).resolve()
        inside = directory.is_relative_to(path.resolve()) and directory.is_dir()
    except (OSError, RuntimeError, ValueError):  # ValueError: the path has an unpaired surrogate
        directory, inside = path, False
    if not inside:
        raise RenderError(f"the parameter `path` is not a subdirectory: `{printable(parameters.path[:200])}`")
    return directory


def find_top(path: Path, environment: Mapping[str, str]) -> Path:
    """Return the top of the repository copy that contains the Application's directory, `path`.

    Argo CD may omit `.git` from the copy, so this uses the repository-relative path that Argo CD passes.
    """
    parts, source = (
        path.resolve().parts,
        Path(environment.get("ARGOCD_APP_SOURCE_PATH", "").lstrip("/")).parts,
    )
    return Path(*parts[: -len(source)]) if source and parts[-len(source) :] == source else path


def _has_agent_manifests(directory: Path) -> bool:
    paths = WorkTree(directory).files().paths
    return any(contains_primary_object(path, data) for path, data in _read_manifests(directory, paths))


def _has_only_other_manifests(directory: Path) -> bool:
    """Check whether the directory's top level has manifests, but none that define agents."""
    paths = [path for path in WorkTree(directory).files().paths if "/" not in path]
    manifests = [(path, data) for path, data in _read_manifests(directory, paths) if _is_manifest(data)]
    has_manifests = bool(manifests) or any(path.endswith(_JSONNET_SUFFIXES) for path in paths)
    return has_manifests and not any(contains_primary_object(path, data) for path, data in manifests)


def _read_manifests(directory: Path, paths: Iterable[str]) -> Iterator[tuple[str, bytes]]:
    reader = WorkTree(directory)
    for path in paths:
        if path.endswith(MANIFEST_SUFFIXES):
            try:
                yield path, reader.read(path)
            except ReadError:
                continue


def _is_manifest(data: bytes) -> bool:
    return all(word.search(data) for word in _MANIFEST_KEYS)
