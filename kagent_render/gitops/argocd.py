"""What Argo CD asks of a plugin beside manifests: whether it applies, and which parameters it has.

What is in a folder that Argo CD asks about: manifests of ours, or those of another application.
"""

from __future__ import annotations

import json
import os
import re
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import click

from kagent_render.diagnostics.text import printable
from kagent_render.fs import ReadError
from kagent_render.source.discovery import contains_primary_object
from kagent_render.source.readers import WorkTree

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping


PARAMETERS_VARIABLE: Final = "ARGOCD_APP_PARAMETERS"
"""The one variable of Argo CD that is read, and only with `--argocd`."""

_NATIVE_TOOL_FILES: Final = ("kustomization.yaml", "kustomization.yml", "Kustomization", "Chart.yaml")
"""What Argo CD itself knows a folder by, unless a plugin claims it first."""

_MAX_PARAMETERS_CHARS: Final = 64 * 1024
_MAX_TOOLTIP_ROOTS: Final = 20
_VALUE_TYPES: Final = ("string", "array", "map")

_MANIFEST_SUFFIXES: Final = (".yaml", ".yml", ".json")
_JSONNET_SUFFIXES: Final = (".jsonnet",)
"""What Argo CD makes manifests of by itself."""

_MANIFEST_KEYS: Final = tuple(re.compile(rb"\b%s\b" % word) for word in (b"apiVersion", b"kind"))


@dataclass(frozen=True, slots=True)
class PluginParameters:
    """The parameters of an application; `path` leads from its folder to one that means roots."""

    path: str = "."
    strict: bool = False
    allow_empty: bool = False


def discover_roots(path: Path) -> list[str]:
    """The roots that make an application at `path` one of ours, as paths from it.

    A folder that is no root itself is left to Argo CD where it has a kustomization, a chart, or manifests of
    which none is ours, and where it is in a root and has no manifest of ours: there is another application,
    whose objects would be pruned for those of the root.
    """
    from kagent_render.pipeline.roots import list_root_paths

    roots = list_root_paths(path)
    if not roots or "." in roots:
        return roots
    if any(os.path.lexists(path / name) for name in _NATIVE_TOOL_FILES):
        return []

    if not _are_subdirectories(roots):
        return roots if _has_agent_manifests(path) else []
    return [] if _has_only_other_manifests(path) else roots


def _are_subdirectories(roots: list[str]) -> bool:
    return not any(root == ".." or root.startswith("../") for root in roots)


def announce_parameters(path: Path) -> str:
    """The parameters that depend on the repository, as Argo CD's user interface reads them."""
    from kagent_render.pipeline.roots import list_root_paths

    roots = list_root_paths(path)
    below = [root for root in roots if root != ".." and not root.startswith("../")]
    names = ", ".join(printable(root) for root in below[:_MAX_TOOLTIP_ROOTS])
    more = f" and {len(below) - _MAX_TOOLTIP_ROOTS} more" if len(below) > _MAX_TOOLTIP_ROOTS else ""
    announced = {
        "name": "path",
        "title": "Folder",
        "tooltip": f"A folder below the application's path; roots here: {names or 'none'}{more}",
        "itemType": "string",
        "collectionType": "string",
        "string": ".",
    }
    return json.dumps([announced])


def read_parameters(environment: Mapping[str, str]) -> PluginParameters:
    """The parameters that Argo CD passes; raises UsageError at any that is not known or not well formed."""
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
    if len(text) > _MAX_PARAMETERS_CHARS:
        raise click.UsageError(f"`{PARAMETERS_VARIABLE}` is longer than {_MAX_PARAMETERS_CHARS:,} characters")
    try:
        parsed = json.loads(text)
    except (ValueError, RecursionError):
        raise click.UsageError(f"`{PARAMETERS_VARIABLE}` is not JSON") from None
    if parsed is None:  # what Argo CD writes for an application without parameters
        return []
    if not isinstance(parsed, list):
        raise click.UsageError(f"`{PARAMETERS_VARIABLE}` is not a list of parameters")
    return parsed


def _string_values(parameters: list[Any]) -> dict[str, str]:
    """The value of each parameter by its name, all of which are strings."""
    values: dict[str, str] = {}
    for number, parameter in enumerate(parameters):
        name = parameter.get("name") if isinstance(parameter, dict) else None
        if not isinstance(name, str):
            raise click.UsageError(f"`{PARAMETERS_VARIABLE}` has no `name` at parameter {number + 1}")
        if name not in ("path", "strict", "allow-empty"):
            raise click.UsageError(
                f"the plugin has no parameter `{printable(name[:64])}`: there are `path`, `strict` and"
                " `allow-empty`"
            )
        if name in values:
            raise click.UsageError(f"the parameter `{name}` is set twice")
        given = {kind: parameter[kind] for kind in _VALUE_TYPES if parameter.get(kind) is not None}
        if given.keys() != {"string"} or not isinstance(given["string"], str):
            raise click.UsageError(f"the parameter `{name}` takes a `string`")
        values[name] = given["string"]
    return values


def _parse_boolean(name: str, value: str) -> bool:
    if value not in ("true", "false", ""):
        raise click.UsageError(f"the parameter `{name}` is neither `true` nor `false`")
    return value == "true"


def _validate_path(value: str) -> str:
    """A folder that is below the application's path, links included."""
    path = Path(value or ".")
    if "\0" in value or path.is_absolute() or ".." in path.parts:
        raise click.UsageError("the parameter `path` leads out of the application's folder")
    return value or "."


def resolve_directory(path: Path, parameters: PluginParameters) -> Path:
    """The folder that the parameters mean; raises UsageError where there is none below `path`."""
    try:
        directory = (path / parameters.path).resolve()
        inside = directory.is_relative_to(path.resolve()) and directory.is_dir()
    except (OSError, RuntimeError, ValueError):  # the last: half a surrogate pair is no name
        directory, inside = path, False
    if not inside:
        raise click.UsageError(
            f"the parameter `path` names no folder of the application: `{printable(parameters.path[:200])}`"
        )
    return directory


def _has_agent_manifests(directory: Path) -> bool:
    """Whether any manifest in a folder or below it is ours."""
    paths = WorkTree(directory).files().paths
    return any(contains_primary_object(path, data) for path, data in _read_manifests(directory, paths))


def _has_only_other_manifests(directory: Path) -> bool:
    """Whether there are manifests in the folder itself, and none of them is ours."""
    paths = [path for path in WorkTree(directory).files().paths if "/" not in path]
    manifests = [(path, data) for path, data in _read_manifests(directory, paths) if _is_manifest(data)]
    found = bool(manifests) or any(path.endswith(_JSONNET_SUFFIXES) for path in paths)
    return found and not any(contains_primary_object(path, data) for path, data in manifests)


def _read_manifests(directory: Path, paths: Iterable[str]) -> Iterator[tuple[str, bytes]]:
    reader = WorkTree(directory)
    for path in paths:
        if path.endswith(_MANIFEST_SUFFIXES):
            try:
                yield path, reader.read(path)
            except ReadError:
                continue


def _is_manifest(data: bytes) -> bool:
    return all(word.search(data) for word in _MANIFEST_KEYS)
