"""Test that the output survives formatters, partial clones and the limits of deployment tools."""

from __future__ import annotations

import json
import re
import shutil
from collections.abc import Callable
from pathlib import Path

import pytest
import yaml

from tests.git_repositories import commit_all
from tests.render.team import LOCK, edit
from tests.running import run, tree

FORMATTERS: dict[str, Callable[[str], str]] = {
    "indented": lambda text: yaml.safe_dump(yaml.safe_load(text), indent=4, sort_keys=False),
    "JSON": lambda text: json.dumps(yaml.safe_load(text)),
    "document marker": lambda text: f"---\n{text}",
    "quoted": lambda text: re.sub(r"  revision: (sha256:.*)", r'  revision: "\1"', text),
}


@pytest.fixture
def revised(committed: Path) -> Path:
    """Return the team with a second commit."""
    edit(committed / "inputs.yaml", "some-model", "other-model")
    assert run("render", cwd=committed).status == 0
    commit_all(committed)
    return committed


def test_output_has_no_trailing_whitespace(team: Path) -> None:
    edit(team / "lead.yaml", "You lead.", "{{ range .ToolNames }}{{ . }} {{ end }}")
    assert run("render", cwd=team).status == 0
    assert "open \\n" in (team / LOCK).read_text()
    assert not re.search(rb"[ \t]\n", b"".join(tree(team / "rendered").values()))


@pytest.mark.parametrize("formatter", FORMATTERS)
def test_render_undoes_committed_formatting(revised: Path, formatter: str) -> None:
    before = tree(revised / "rendered")
    for path in (revised / "rendered").rglob("*.yaml"):
        path.write_text(FORMATTERS[formatter](path.read_text()))
    commit_all(revised)
    assert run("check", cwd=revised).status == 1
    assert run("render", cwd=revised).status == 0
    assert tree(revised / "rendered") == before
    assert run("check", cwd=revised).status == 0


def test_large_template_requests_server_side_apply(team: Path) -> None:
    edit(team / "lead.yaml", "You lead.", '<td>"1"</td>' * 8000)
    assert run("render", cwd=team).status == 0
    large, lock = [data for data in tree(team / "rendered").values() if b"ServerSideApply=true" in data]
    assert b"kind: PreparedRevision" in lock
    assert b"<td>" in large


def test_generate_prints_errors_of_all_roots_first(team: Path) -> None:
    edit(shutil.copytree(team, team.parent / "z") / "lead.yaml", "You lead.", "You follow.")
    (team / "dangling.yaml").symlink_to("nowhere")
    text = run("generate", cwd=team.parent).err
    assert text.rindex("error[") < text.index("warning[")
