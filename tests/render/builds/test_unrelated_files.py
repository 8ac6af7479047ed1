"""Test which files block a render if they are not valid YAML."""

from __future__ import annotations

import base64

import pytest

from tests.render.repository import Repository, config

pytestmark = pytest.mark.oracle


@pytest.mark.parametrize(
    "line",
    [
        "apiVersion: triage.kagent.dev/v1",
        "# See https://kagent.dev/docs",
        "# Used by kagent.dev agents",
        "labels: {kagent.dev/version: a}",
        "apiGroups: [kagent.dev]",
    ],
)
@pytest.mark.parametrize("resources", ["agents.yaml", "agents.yaml, other.yaml"])
def test_unrelated_file_does_not_block(repo: Repository, line: str, resources: str) -> None:
    repo.write(
        {
            "base/kustomization.yaml": f"namespace: shop\nresources: [{resources}]\n",
            "base/other.yaml": f"{line}\nkind: Rule\nspec: a: b\n",
        }
    )
    assert "clerk" in repo.render()
    assert repo.findings("warning") == [("SourceSkipped", "base/other.yaml")]


@pytest.mark.parametrize(
    "version", ["kagent.dev/v1alpha2", "api.kagent.dev/v1alpha3", "render.kagent.dev/v1", "kagent.dev/${V}"]
)
def test_file_that_also_names_a_kagent_group_blocks(repo: Repository, version: str) -> None:
    repo.write({"other.yaml": f"apiVersion: triage.kagent.dev/v1\n---\napiVersion: {version}\nspec: a: b\n"})
    assert ("YAMLInvalid", "other.yaml") in repo.findings()


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
@pytest.mark.parametrize("line_break", ["\n", "\x85", "\u2028", "\u2029"])
def test_escaped_line_break_cannot_hide_an_agent(repo: Repository, line_break: str, encoding: str) -> None:
    text = f'apiVersion: "api.kag\\{line_break}  ent.dev/v1alpha3"\nkind: Agent\nmetadata: {{name: hidden}}\n'
    (repo.path / "other.yaml").write_text(text, encoding=encoding)
    assert {path for _, path in repo.findings()} == {"other.yaml"}


_ENCODED_VERSION = f"!!binary {base64.b64encode(b'api.kagent.dev/v1alpha3').decode()}"


def test_hint_shows_how_to_exclude_an_invalid_file(repo: Repository) -> None:
    repo.write({"old.yaml": "apiVersion: kagent.dev/v1alpha2\nkind: ModelConfig\nspec: a: b\n"})
    (error,) = repo.run("render").errors
    assert '`- "!old.yaml"`' in error["hint"]
    repo.write({"kagent-render.yaml": config(sources=["!old.yaml"])})
    assert "clerk" in repo.render("--strict")
