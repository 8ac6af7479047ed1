"""Helpers for the repositories that have a golden directory for each target."""

from __future__ import annotations

import shutil
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from kagent_render.common.formats.yaml_reader import read_yaml
from kagent_render.manifests.paths import manifest_path
from tests.golden.rendering import NEW, OLD, REPOSITORIES, set_target
from tests.running import EXAMPLE, JUNE_EXAMPLE, tree

GOLDEN = Path(__file__).parent / "targets"
SOURCES = {"incident": JUNE_EXAMPLE, "ten-trees-python": REPOSITORIES / "ten-trees-python"}
_INCIDENT = {OLD: JUNE_EXAMPLE / "rendered", NEW: EXAMPLE / "rendered"}
"""The incident agents are committed as a project for each target, so they need no further copy."""


def directory(name: str, target: str) -> Path:
    """Return the golden directory of a repository for a target."""
    if name == "incident":
        return _INCIDENT[target]
    return GOLDEN / name / target.replace("/", "-")


def copy_for_target(name: str, destination: Path, target: str) -> Path:
    """Copy a repository without its output and set its target."""
    shutil.copytree(SOURCES[name], destination, ignore=shutil.ignore_patterns("rendered"))
    set_target(destination, target)
    return destination


def pairs(output: Path) -> list[str]:
    """Return the relative directory of each rendered pair."""
    return sorted(path.parent.relative_to(output).as_posix() for path in output.rglob("revision.lock.yaml"))


def read_lock(output: Path, pair: str) -> Any:
    """Read a pair's lock as plain data."""
    return read_yaml((output / pair / "revision.lock.yaml").read_bytes())[0].value


def read_manifests(output: Path, pair: str) -> dict[str, Any]:
    """Read a pair's ActorTemplates as Substrate receives them, keyed by binding path."""
    values = {
        path: read_yaml((output / pair / manifest_path(path[1:])).read_bytes())[0].value
        for path in read_lock(output, pair)["spec"]["sandboxes"]
    }
    return {
        path: manifest if manifest["kind"] == "ActorTemplate" else manifest["spec"]
        for path, manifest in values.items()
    }


def describe_differences(name: str, target: str, output: Mapping[str, bytes]) -> Iterator[str]:
    """Describe each difference between `output` and the golden directory."""
    golden = tree(directory(name, target))
    for path in sorted({*golden, *output}):
        if path not in output:
            yield f"{path} is not written any more"
        elif path not in golden:
            yield f"{path} is new"
        elif golden[path] != output[path]:
            yield "\n".join((f"{path} differs", *_lines(golden[path], output[path])))


def _lines(before: bytes, after: bytes) -> Iterator[str]:
    from difflib import unified_diff

    yield from unified_diff(before.decode().splitlines(), after.decode().splitlines(), lineterm="", n=1)
