"""The hooks, CI jobs and report formats in the hook guide and the CI reference."""

from __future__ import annotations

import re
from typing import Any

import pytest
import yaml

from kagent_render.cli.options import CI_FORMATS, FORMATS
from kagent_render.common.diagnostics import ci, markdown
from tests.docs.markdown import code_blocks, read_page, sections

_PAGE = read_page("docs/guides/hook.md") + read_page("docs/reference/ci.md")
_HOOKS = yaml.safe_load(read_page(".pre-commit-hooks.yaml"))
_WORKFLOWS = [
    (name, block)
    for name in ("docs/reference/ci.md", "docs/guides/reviewing.md")
    for block in code_blocks(read_page(name), "yaml")
]
_PINNED = re.compile(r"[\w-]+/[\w/-]+@[0-9a-f]{40}|[\w-]+/kagent-gitops@COMMIT")


def _text(path: str) -> str:
    (text,) = (block.text for block in code_blocks(_PAGE) if block.path == path)
    return text


def _workflows() -> list[Any]:
    return [
        pytest.param(block.text, id=name) for name, block in _WORKFLOWS if block.path.startswith(".github/")
    ]


def test_lists_shipped_hooks() -> None:
    blocks = code_blocks(read_page("docs/tutorial.md") + _PAGE)
    texts = [block.text for block in blocks if block.path == ".pre-commit-config.yaml"]
    local, configured = (yaml.safe_load(text)["repos"][0]["hooks"] for text in texts)
    assert {(hook["id"], hook["entry"]) for hook in local} <= {(hook["id"], hook["entry"]) for hook in _HOOKS}
    shipped = [hook["id"] for hook in _HOOKS]
    assert configured == [{"id": "kagent-render"}]
    assert sorted(re.findall(r"^- `(kagent-render[\w-]*)` ", _PAGE, re.MULTILINE)) == shipped


def test_hooks_run_once_on_every_commit() -> None:
    for hook in _HOOKS:
        assert hook["always_run"] is True
        assert hook["pass_filenames"] is False
        assert hook["require_serial"] is True
        assert hook["language"] == "python"


def test_shows_hook_commands() -> None:
    assert f"\n{_HOOKS[0]['entry']} || exit\n" in _text(".git/hooks/pre-commit")
    for hook in _HOOKS[1:]:
        assert f"`{hook['entry']}`" in _PAGE


@pytest.mark.parametrize("text", _workflows())
def test_workflow_has_minimal_permissions_and_pinned_actions(text: str) -> None:
    workflow = yaml.safe_load(text)
    assert "pull_request_target" not in text
    assert {"synchronize", "labeled", "edited"} <= set(
        workflow[True]["pull_request"]["types"]
    )  # `on` is True
    (job,) = workflow["jobs"].values()
    assert set(workflow["permissions"]) <= {"contents"}
    assert job.get("permissions", workflow["permissions"])["contents"] == "read"
    for step in job["steps"]:
        assert _PINNED.fullmatch(step["uses"])
        assert "run" not in step
    assert job["steps"][0]["with"]["persist-credentials"] is False


@pytest.mark.parametrize("kind", ["input", "output"])
def test_lists_action_inputs_and_outputs(kind: str) -> None:
    table = re.search(
        rf"^\| {kind.title()} \| Description \|\n\|---\|---\|\n((?:\| .+\n)+)", _PAGE, re.MULTILINE
    )
    assert table
    action = yaml.safe_load(read_page("action.yml"))
    assert re.findall(r"^\| `([\w-]+)`", table[1], re.MULTILINE) == list(action[f"{kind}s"])


def test_lists_formats_with_limits() -> None:
    rows = dict(re.findall(r"^\| `(\w+)` \| (.+) \|$", sections(_PAGE, 2)["Report formats"], re.MULTILINE))
    assert list(rows) == [*FORMATS, *CI_FORMATS]
    assert f"{ci.MAX_SARIF_RESULTS:,} results" in rows["sarif"]
    assert f"{ci.MAX_GITHUB_ANNOTATIONS} errors" in rows["github"]
    assert f"{markdown.MAX_COMMENT_BYTES:,} bytes" in rows["markdown"]
