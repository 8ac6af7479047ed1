"""Verify `graph --impact` by editing every object and running `check`."""

from __future__ import annotations

import copy
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from kagent_render.pipeline.model.options import RunOptions
from kagent_render.review.graph.impact import find_impact
from kagent_render.review.show.agents import Selection, select_agents
from tests.golden.rendering import REPOSITORIES
from tests.render.team import edit
from tests.running import run

pytestmark = pytest.mark.process

NAMES = ["boundaries", "platform-agents", "providers", "upstream"]
_EDITS = 2
"""The number of fields to edit in each object."""


@pytest.mark.long
@pytest.mark.parametrize("name", NAMES)
def test_impact_predicts_every_affected_subject(name: str, tmp_path: Path) -> None:
    root = shutil.copytree(REPOSITORIES / name, tmp_path / name)
    if name == "upstream":
        # The golden test records that this credential is refused, which would leave no agent to edit here.
        edit(
            root / "agents.yaml", "name: extra,", "name: extra, url: 'https://a.example.com', header: x-key,"
        )
    files = {path: list(yaml.safe_load_all(path.read_text())) for path in sorted(root.glob("*.yaml"))}
    for path, documents in files.items():
        path.write_text(yaml.safe_dump_all(documents))
    # The default target refuses some providers. Their agents always fail, so only the others are watched.
    status = 1 if name == "providers" else 0
    assert run("render", "--offline", "--keep-going", cwd=root).status == status
    known, hit = _check_subjects(root, only_failed=False) - _check_subjects(root), set()
    assert known
    projects = select_agents([], RunOptions(path=root, offline=True), lambda *_: None)
    for path, documents in files.items():
        for index, document in enumerate(documents):
            # The settings are not an object that one can ask about.
            if document["kind"] == "RenderConfig":
                continue
            predicted = _impact(projects, document)
            for field in _sample(list(_string_paths(document.get("spec", {})))):
                edited = copy.deepcopy(documents)
                _edit_string(edited[index]["spec"], field)
                path.write_text(yaml.safe_dump_all(edited))
                found = _check_subjects(root) & known
                assert found <= predicted, (document["kind"], document.get("metadata"), field)
                hit |= found
            path.write_text(yaml.safe_dump_all(documents))
    assert hit == known


def _impact(projects: list[Selection], document: dict[str, Any]) -> set[str]:
    metadata = document["metadata"]
    query = "/".join(filter(None, [metadata.get("namespace"), document["kind"], metadata["name"]]))
    return {str(agent.result.ref) for agent in find_impact(projects, query)}


def _check_subjects(root: Path, *, only_failed: bool = True) -> set[str]:
    """Return the pairs and PlatformAgents that fail `check`, or all of them if `only_failed` is false."""
    found = run("check", "--offline", "-o", "json", cwd=root).json
    return {
        "/".join(subject[key] for key in ("namespace", "harness", "template", "name") if subject.get(key))
        for subject in [*found["agents"], *found.get("platformAgents", [])]
        if not only_failed or any(condition["status"] != "True" for condition in subject["conditions"])
    }


def _string_paths(value: Any, field: tuple[Any, ...] = ()) -> Iterator[tuple[Any, ...]]:
    entries = (
        value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    )
    for key, part in entries:
        yield from _string_paths(part, (*field, key))
    if isinstance(value, str):
        yield field


def _sample(fields: list[tuple[Any, ...]]) -> list[tuple[Any, ...]]:
    return fields[:: max(1, len(fields) // _EDITS)][:_EDITS]


def _edit_string(spec: Any, field: tuple[Any, ...]) -> None:
    for key in field[:-1]:
        spec = spec[key]
    spec[field[-1]] += "x"
