"""A review reuses the documents that the compiler has parsed, so they must still say what the file says."""

from __future__ import annotations

from pathlib import Path

import pytest

from kagent_render.common.formats.yaml_reader import YAMLDocument, read_yaml
from kagent_render.sources.files.parsed import ParsedTexts
from kagent_render.sources.files.parsing import parse_file
from tests.git_repositories import git
from tests.render.repository import AGENTS, OLD_AGENTS, PROMPTS, Repository, config

_DEPLOYMENT = "---\napiVersion: apps/v1\nkind: Deployment\nmetadata: {name: shop}\n"


@pytest.mark.parametrize("target", ["ateapi/v1", "kagent/v1", "kagent/v0"])
def test_review_gets_the_documents_as_they_are_in_the_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, target: str
) -> None:
    manifests = OLD_AGENTS if target == "kagent/v0" else AGENTS
    git(tmp_path, "init", "--quiet")
    repository = Repository(tmp_path)
    repository.write({"kagent-render.yaml": config(target=target), "agents.yaml": manifests})
    repository.render()
    repository.commit()
    edited = manifests.replace("Help.", "Hilf gründlich.")
    repository.write({"agents.yaml": edited})
    repository.render()

    reused: dict[bytes, list[YAMLDocument] | None] = {}
    find = ParsedTexts.find

    def record(parsed: ParsedTexts, text: bytes) -> list[YAMLDocument] | None:
        return reused.setdefault(text, find(parsed, text))

    monkeypatch.setattr(ParsedTexts, "find", record)
    assert repository.run("diff").json["uncovered"] == []
    fresh = read_yaml(edited.encode(), strict=False)
    assert [kept.value for kept in reused[edited.encode()] or []] == [document.value for document in fresh]


@pytest.mark.parametrize(
    ("manifests", "is_kept"),
    [
        (AGENTS + _DEPLOYMENT * 100, True),
        (PROMPTS, True),
        (PROMPTS.replace("Help.", "Help. " * 100) + _DEPLOYMENT * 2, True),
        (PROMPTS + _DEPLOYMENT * 2, False),
    ],
    ids=["agent and Deployments", "ConfigMap", "mostly a ConfigMap", "mostly Deployments"],
)
def test_files_of_other_applications_are_not_kept(manifests: str, *, is_kept: bool) -> None:
    text = manifests.encode()
    parsed = ParsedTexts()
    assert parse_file("agents.yaml", text, parsed).documents
    assert (parsed.find(text) is not None) is is_kept
