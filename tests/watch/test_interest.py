"""Test filtering and debouncing of file changes."""

from __future__ import annotations

import pytest

from kagent_render.cli.watcher import PathKind, RootFilter, is_relevant
from kagent_render.source.globs import compile_filter

SOURCES = compile_filter(["**/*.yaml", "!drafts/**"]).matches
RENDERING = RootFilter("/repo", "rendered", SOURCES, frozenset({".", "agents", "agents.d"}))
CHECKING = RootFilter("/repo", None, SOURCES, frozenset({"agents"}))
NESTED = RootFilter("/repo/teams/one", "out", SOURCES)

FILES = [
    ("/repo/agents/lead.yaml", True),
    ("/repo/kagent-render.yaml", True),
    ("/repo/lead.yaml", True),
    ("/repo/agents/kustomization.yml", True),
    ("/repo/.kagent/in-use/team.yaml", True),
    ("/repo/.kagent/artifacts/sha256/ab/SKILL.md", True),
    ("/repo/drafts/lead.yaml", False),
    ("/repo/README.md", False),
    ("/repo/rendered/team/runtime/lead/revision.lock.yaml", False),
    ("/repo/rendered", False),
    ("/repo/rendered-too/lead.yaml", True),
    ("/repo/.git/index", False),
    ("/repo/.git/HEAD.lock", False),
    ("/repo/vendor/.git/config.yaml", False),
    ("/repo/.idea/workspace.yaml", False),
    ("/repo/agents/.hidden/lead.yaml", False),
    ("/repo/agents/.lead.yaml.swp", False),
    ("/repo/agents/lead.yaml~", False),
    ("/repo/agents/.#lead.yaml", False),
    ("/repo/agents/#lead.yaml#", False),
    ("/repo/agents/4913", False),
    ("/repo/teams/one/lead.yaml", True),
    ("/repo/teams/one/out/lead.yaml", False),
    ("/repo/teams/one/rendered/lead.yaml", True),
    ("/repo/teams/two/kagent-render.yaml", True),
    ("/elsewhere/kagent-render.yaml", True),
    ("/elsewhere/lead.yaml", False),
]


@pytest.mark.parametrize(("path", "expected"), FILES, ids=[path for path, _ in FILES])
def test_only_input_files_are_relevant(path: str, expected: bool) -> None:
    assert is_relevant(path, [RENDERING, NESTED], lambda _: PathKind.FILE) is expected


OTHERS = [
    ("/repo/agents", PathKind.DIRECTORY, True),
    ("/repo/agents.d", PathKind.MISSING, True),
    ("/repo/notes.d", PathKind.MISSING, False),
    ("/repo/agents/lead.yaml", PathKind.MISSING, True),
    ("/repo/agents/sedKq2", PathKind.MISSING, False),
    ("/repo", PathKind.DIRECTORY, True),
    ("/repo", PathKind.MISSING, True),
    ("/repo/rendered", PathKind.MISSING, False),
    ("/repo/.cache", PathKind.DIRECTORY, False),
    ("/elsewhere", PathKind.DIRECTORY, True),
    ("/elsewhere/.cache", PathKind.DIRECTORY, False),
]


@pytest.mark.parametrize(("path", "kind", "expected"), OTHERS)
def test_directories_are_relevant_if_they_may_contain_input(
    path: str, kind: PathKind, expected: bool
) -> None:
    assert is_relevant(path, [RENDERING], lambda _: kind) is expected


def test_output_changes_are_relevant_only_when_checking() -> None:
    path = "/repo/rendered/kustomization.yaml"
    assert is_relevant(path, [CHECKING], lambda _: PathKind.FILE)
    assert not is_relevant(path, [RENDERING], lambda _: PathKind.FILE)
