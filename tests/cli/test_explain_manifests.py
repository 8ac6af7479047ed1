"""Check that the fields and values shown by `explain` match the rendered ActorTemplates."""

from __future__ import annotations

import functools
import json
import re
import shutil
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.running import run
from tests.support import REPOSITORY

_GOLDEN = REPOSITORY / "tests/golden/repositories"
_ROOTS = [
    *sorted(root for root in _GOLDEN.iterdir() if not root.name.startswith("platform-agents")),
    *(REPOSITORY / "examples/variants" / variant for variant in ("python", "claude", "codex")),
]
_STEP = re.compile(r"\[([^\]]*)\]|([^.\[]+)")
_DERIVED = ("egress[", "requirements[")
"""Fields that are in the lock instead of the manifest."""


@pytest.fixture(params=_ROOTS, ids=lambda root: root.name)
def root(request: pytest.FixtureRequest, tmp_path: Path) -> Path:
    original: Path = request.param
    copied = tmp_path / original.name
    shutil.copytree(original, copied, ignore=shutil.ignore_patterns("rendered"))
    result = run("render", "--offline", "--keep-going", cwd=copied)
    assert list(copied.rglob("revision.lock.yaml")), result.err
    return copied


def test_explained_values_match_manifests(root: Path) -> None:
    for lock in sorted(root.rglob("revision.lock.yaml")):
        for entry in explain(root, lock.parent):
            if not entry["field"].startswith(_DERIVED):
                manifest = read(lock.parent / f"actortemplates/{entry['actorTemplate']}.yaml")
                assert_shows(look_up(manifest, entry["field"]), entry)


@pytest.mark.parametrize("root", [_ROOTS[0]], ids=["boundaries"], indirect=True)
def test_in_cluster_server_address_comes_from_its_port(root: Path) -> None:
    entries = [entry for lock in root.rglob("revision.lock.yaml") for entry in explain(root, lock.parent)]
    sources = [source for entry in entries for source in entry["sources"]]
    assert {source["field"] for source in sources if source["object"]["kind"] == "MCPServer"} == {
        "spec.deployment.port"
    }


def explain(root: Path, directory: Path) -> list[dict[str, Any]]:
    namespace, harness, template = directory.relative_to(root / "rendered").parts
    result = run("explain", f"{namespace}/{harness}/{template}", "-o", "json", cwd=root)
    assert result.status == 0, result.err
    found: list[dict[str, Any]] = result.json
    return found


def read(path: Path) -> Any:
    return _parsed(path.read_text())


@functools.lru_cache(maxsize=8)
def _parsed(text: str) -> Any:
    return yaml.load(text, Loader=yaml.CSafeLoader)


def look_up(value: Any, field: str) -> Any:
    """Look up a field path, selecting variables by name and descending into JSON strings."""
    for bracketed, plain in _STEP.findall(field):
        step = bracketed or plain
        if isinstance(value, str):
            value = json.loads(value)
        if isinstance(value, list) and not step.isdigit():
            (value,) = (
                entry.get("value", entry.get("valueFrom")) for entry in value if entry["name"] == step
            )
        else:
            value = value[int(step) if isinstance(value, list) else step]
    return value


def assert_shows(found: Any, entry: dict[str, Any]) -> None:
    field, shown = entry["field"], entry["value"].removesuffix("…").replace("⏎", "\n")
    if shown.endswith("bytes of JSON"):
        assert shown == f"{len(found.encode())} bytes of JSON", entry
    elif shown.endswith("not shown") or re.match("key .* of Secret ", shown):
        assert found, entry
    elif isinstance(found, str):
        assert found.startswith(shown), (entry, found)
    elif field.endswith(".model"):
        assert found["model"] == shown, (entry, found)
    elif field.startswith("spec.containers[0].env["):
        last = _STEP.findall(field)[-1][1]
        assert last == shown or " of " in shown or shown.startswith("invokes "), (entry, found)
    else:
        text = json.dumps(found, separators=(",", ":"))
        assert shown == text or json.dumps(shown) in text, (entry, found)
