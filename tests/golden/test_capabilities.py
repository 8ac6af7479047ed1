"""Disabling a capability fails exactly the pairs that require it."""

from __future__ import annotations

import copy
import shutil
from importlib.resources import files
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

from kagent_render.common.formats.json import json_digest
from kagent_render.common.formats.yaml_reader import read_yaml
from kagent_render.compiler.capabilities import CAPABILITY_TYPES, CapabilityRecord
from kagent_render.compiler.capabilities.loader import load_catalog, read_record
from kagent_render.pipeline import compile as preparing
from tests.golden.rendering import REPOSITORIES
from tests.running import run

_CATALOG = files("kagent_render.compiler.capabilities") / "catalog"


def catalog_without(file: str, capability: str) -> list[CapabilityRecord]:
    """Return the built-in records with one capability of one record disabled."""
    document: Any = copy.deepcopy(read_yaml((_CATALOG / file).read_bytes())[0].value)
    document["spec"]["capabilities"][capability] = {"value": False, "evidence": "planted"}
    edited = read_record(document, json_digest(document))
    return [edited if record.name == edited.name else record for record in load_catalog()]


def required_capabilities(root: Path) -> dict[str, set[str]]:
    """Read the capabilities that each pair requires from its lock."""
    found: dict[str, set[str]] = {}
    for path in root.rglob("revision.lock.yaml"):
        lock = read_yaml(path.read_bytes())[0].value
        required = {need for boundary in lock["spec"]["boundaries"] for need in boundary["requirements"]}
        found[path.parent.name] = {
            name for name in CAPABILITY_TYPES if any(_requires(name, need) for need in required)
        }
    return found


def _requires(capability: str, requirement: str) -> bool:
    return requirement == capability or requirement.startswith((f"{capability}=", f"{capability}>="))


@pytest.mark.parametrize(
    ("name", "file"),
    [
        ("ten-trees-python", "kagent-runtime.yaml"),
        ("ten-trees-claude", "kagent-runtime-claude.yaml"),
        ("ten-trees-codex", "kagent-runtime-codex.yaml"),
    ],
)
def test_disabled_capability_fails_only_the_pairs_that_require_it(
    name: str, file: str, tmp_path: Path
) -> None:
    root = tmp_path / name
    shutil.copytree(REPOSITORIES / name, root)
    assert run("render", "--offline", cwd=root).status == 0
    needed = required_capabilities(root)
    for capability in sorted({name for names in needed.values() for name in names}):
        with patch.object(preparing, "load_catalog", return_value=catalog_without(file, capability)):
            result = run("check", "--offline", "-o", "json", cwd=root)
        assert {pair["template"] for pair in result.json["pairs"] if not is_compatible(pair)} == {
            template for template, names in needed.items() if capability in names
        }, capability
        refused = [
            diagnostic for diagnostic in result.errors if diagnostic["reason"] == "CapabilityUnsupported"
        ]
        assert all(f"`{capability}" in diagnostic["message"] for diagnostic in refused)


def is_compatible(pair: dict[str, Any]) -> bool:
    return all(found["status"] == "True" for found in pair["conditions"] if found["type"] == "Compatible")
