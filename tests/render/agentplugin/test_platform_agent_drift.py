"""Tests for how `check` reports stale and hand-edited PlatformAgent output."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

import pytest

from tests.render.agentplugin.platform import (
    AGENT,
    CONFIG,
    DIRECTORY,
    KEEPER,
    LOCK,
    NAMES,
    OTHER,
    PROBE,
    check,
    plugin,
    prepared,
    render,
    summarize_errors,
)
from tests.render.team import ONES, ZEROS, edit
from tests.running import run, tree

EDITS: dict[str, tuple[str, str, str, tuple[str, str], list[str]]] = {
    # file, old, new, (object, field), agents whose locks are stale
    "a plugin's image": (
        "stockout.yaml",
        ZEROS,
        ONES,
        ("AgentPlugin/stockout", "spec.image"),
        [AGENT],
    ),
    "a plugin's pull policy": (
        "investigator.yaml",
        "Always",
        "Never",
        ("AgentPlugin/investigator", "spec.imagePullPolicy"),
        [AGENT],
    ),
    "a plugin's profile": (
        "investigator.yaml",
        "targetProfile: platform",
        "targetProfile: cluster-a",
        ("AgentPlugin/investigator", "spec.targetProfile"),
        [AGENT],
    ),
    "profile removed": (
        "investigator.yaml",
        "  targetProfile: platform\n",
        "",
        ("AgentPlugin/investigator", "spec"),
        [AGENT],
    ),
    "a plugin's config": (
        "stockout.yaml",
        "- stockout",
        "- stock",
        ("AgentPlugin/stockout", "spec.config"),
        [AGENT],
    ),
    "a plugin's environment": (
        "stockout.yaml",
        "key: token",
        "key: other",
        ("AgentPlugin/stockout", "spec.env[0].valueFrom.secretKeyRef.key"),
        [AGENT],
    ),
    "the agent's harness": (
        "agent.yaml",
        "maxTurns: 3",
        "maxTurns: 4",
        ("PlatformAgent/platform-agent", "spec.harness.tuning.default.maxTurns"),
        [AGENT],
    ),
    "agent field added": (
        "agent.yaml",
        "spec:\n",
        "spec:\n  deployment: {replicas: 2}\n",
        ("PlatformAgent/platform-agent", "spec.deployment.replicas"),
        [AGENT],
    ),
    "the version of the cluster": (
        "kagent-render.yaml",
        "1.35",
        "1.36",
        ("RenderConfig/None", "spec.kubeVersion"),
        [OTHER, AGENT],
    ),
    "the annotation of the agent": (
        "agent.yaml",
        "  name: platform-agent\n",
        '  name: platform-agent\n  annotations: {kubeagents.x-k8s.io/enable-image-volumes: "true"}\n',
        ("PlatformAgent/platform-agent", "metadata.annotations[kubeagents.x-k8s.io/enable-image-volumes]"),
        [AGENT],
    ),
}


IRRELEVANT_EDITS = {
    "a generation": ("stockout.yaml", "name: stockout}", "name: stockout, generation: 3}"),
    "a comment": ("stockout.yaml", "spec:\n", "# why\nspec:\n"),
    "a label": ("agent.yaml", "namespace: ops\n", "namespace: ops\n  labels: {a: b}\n"),
    "quoting": ("investigator.yaml", "PullPolicy: Always", 'PullPolicy: "Always"'),
    "a setting for pairs": ("kagent-render.yaml", "spec:\n", "spec:\n  controller: {name: other}\n"),
}


COMPONENT = [name for name in NAMES if name != "revision.lock.yaml"]


LOCK_DAMAGE: dict[str, tuple[Any, str]] = {
    # change of the text, part of the message
    "not canonical": (lambda text: text.replace("name: platform", "name:  platform", 1), "line"),
    "CRLF": (lambda text: text.replace("\n", "\r\n"), "carriage returns"),
    "an edit": (lambda text: text.replace("  target: ", "  target: x", 1), "edited"),
    "not YAML": (lambda text: text.replace("spec:", "spec: [", 1), "not valid YAML"),
    "another kind": (lambda text: text.replace("PlatformAgentLock", "PreparedRevision"), ""),
    "empty": (lambda text: "", ""),
}

TOKEN = "plain-words-as-a-token"
TOKEN_LOCATIONS = {
    "a config in quotes": "  config: 'approvals: {slack: {token: TOKEN}}'\n",
    "a config in a block": "  config: |\n    approvals: {slack: {token: TOKEN}}\n",
    "a variable in one line": "  env: [{name: API_TOKEN, value: TOKEN}]\n",
    "a variable in lines": "  env:\n  - value: TOKEN\n    name: API_TOKEN\n",
    "the agent's own variables": "  deployment: {podAnnotations: {a: b}, env: [{name: A, value: TOKEN}]}\n",
}


@pytest.mark.parametrize(("file", "old", "new", "cause", "agents"), EDITS.values(), ids=EDITS)
def test_stale_lock_is_reported_at_edited_field(
    platform: Path, file: str, old: str, new: str, cause: tuple[str, str], agents: list[str]
) -> None:
    edit(platform / file, old, new)
    before = tree(platform)
    result = check(platform)
    assert tree(platform) == before
    assert (result.status, summarize_errors(result)) == (1, [("LockStale", *cause)])
    assert result.errors[0]["source"]["path"] == file
    assert "`kagent-render render`" in result.errors[0]["hint"]
    assert [name for name, state in prepared(result).items() if state == ("False", "LockStale")] == agents
    assert render(platform).status == 0
    assert check(platform).status == 0


def test_added_plugin(platform: Path) -> None:
    (platform / "more.yaml").write_text(plugin("more"))
    [diagnostic] = check(platform).errors
    assert (diagnostic["reason"], diagnostic["object"]["name"]) == ("LockStale", "more")
    assert "AgentPlugin `more` was added to PlatformAgent `platform-agent`" in diagnostic["message"]
    assert diagnostic["source"]["path"] == "more.yaml"


@pytest.mark.parametrize("moved", [False, True], ids=["gone", "moved to another agent"])
def test_removed_plugin(platform: Path, moved: bool) -> None:
    if moved:
        edit(platform / "stockout.yaml", "agentRef: platform-agent", "agentRef: keeper")
        edit(platform / "stockout.yaml", "namespace: ops", "namespace: lab")
    else:
        (platform / "stockout.yaml").unlink()
    diagnostics = check(platform).errors
    removed = [diagnostic for diagnostic in diagnostics if "was removed from" in diagnostic["message"]]
    assert [diagnostic["reason"] for diagnostic in removed] == ["LockStale"]
    assert "AgentPlugin `stockout`" in removed[0]["message"]
    assert removed[0]["source"]["path"] == LOCK
    assert len(diagnostics) == (2 if moved else 1)


def test_removed_plugins_are_named(platform: Path) -> None:
    for name in ("stockout", "investigator"):
        (platform / f"{name}.yaml").unlink()
    messages = " ".join(diagnostic["message"] for diagnostic in check(platform).errors)
    assert "AgentPlugin `investigator` was removed" in messages


@pytest.mark.parametrize(("file", "old", "new"), IRRELEVANT_EDITS.values(), ids=IRRELEVANT_EDITS)
def test_irrelevant_edit_keeps_locks_current(platform: Path, file: str, old: str, new: str) -> None:
    edit(platform / file, old, new)
    assert check(platform).status == 0


def test_missing_lock(platform: Path) -> None:
    (platform / LOCK).unlink()
    result = check(platform)
    assert (result.status, summarize_errors(result)) == (1, [("LockMissing", None, None)])
    assert result.errors[0]["source"]["path"] == LOCK
    assert prepared(result) == {OTHER: ("True", "Prepared"), AGENT: ("False", "LockMissing")}


def test_missing_output_directory(platform: Path) -> None:
    shutil.rmtree(platform / "rendered")
    reasons = [diagnostic["reason"] for diagnostic in check(platform).errors]
    assert sorted(reasons) == ["LockMissing", "LockMissing"]


@pytest.mark.parametrize("name", COMPONENT)
@pytest.mark.parametrize(
    ("damage", "line"),
    [
        pytest.param(lambda text: text + "extra: line\n", -1, id="extra line"),
        pytest.param(lambda text: text.replace("name: ", "name:  ", 1), 0, id="an edit"),
        pytest.param(lambda text: text.replace("\n", "\r\n"), 1, id="CRLF"),
        pytest.param(lambda text: "", 1, id="empty"),
    ],
)
def test_edited_file_is_drift(platform: Path, name: str, damage: Any, line: int) -> None:
    path = platform / DIRECTORY / name
    text = path.read_text()
    path.write_bytes(damage(text).encode())
    first = next(n for n, found in enumerate(text.splitlines(), 1) if "name: " in found)
    expected = {-1: text.count("\n") + 1, 0: first}.get(line, line)
    result = check(platform)
    assert [(diagnostic["reason"], diagnostic["source"]) for diagnostic in result.errors] == [
        ("OutputDrift", {"path": f"{DIRECTORY}/{name}", "line": expected, "column": 1})
    ]
    assert prepared(result)[AGENT] == ("False", "OutputDrift")
    assert prepared(result)[OTHER] == ("True", "Prepared")
    assert result.json["changed"] == [f"{DIRECTORY}/{name}"]
    assert render(platform).json["changed"] == [f"{DIRECTORY}/{name}"]
    assert path.read_text() == text


@pytest.mark.parametrize("name", COMPONENT)
def test_missing_file_is_drift(platform: Path, name: str) -> None:
    (platform / DIRECTORY / name).unlink()
    result = check(platform)
    assert result.errors[0]["message"] == f"`{DIRECTORY}/{name}` is missing"
    assert prepared(result)[AGENT] == ("False", "OutputDrift")


@pytest.mark.parametrize("name", NAMES)
def test_conflict_markers(platform: Path, name: str) -> None:
    path = platform / DIRECTORY / name
    text = path.read_text()
    path.write_text(f"<<<<<<< ours\n{text}=======\n{text}>>>>>>> theirs\n")
    result = check(platform)
    assert [(diagnostic["reason"], diagnostic["source"]["line"]) for diagnostic in result.errors] == [
        ("LockConflict", 1)
    ]
    assert prepared(result)[AGENT] == ("False", "LockConflict")


@pytest.mark.parametrize(("damage", "message"), LOCK_DAMAGE.values(), ids=LOCK_DAMAGE)
def test_damaged_lock_is_reported_and_repaired_by_render(platform: Path, damage: Any, message: str) -> None:
    text = (platform / LOCK).read_text()
    (platform / LOCK).write_bytes(damage(text).encode())
    result = check(platform)
    assert [(diagnostic["reason"], diagnostic["source"]["path"]) for diagnostic in result.errors] == [
        ("LockInvalid", LOCK)
    ]
    assert message in result.errors[0]["message"]
    assert prepared(result)[AGENT] == ("False", "LockInvalid")
    assert render(platform).status == 0
    assert (platform / LOCK).read_text() == text


def bump_schema_version(directory: Path) -> None:
    edit(directory / LOCK, "  format: 3\n", "  format: 4\n")


def test_newer_lock_is_never_overwritten(platform: Path) -> None:
    bump_schema_version(platform)
    edit(platform / "stockout.yaml", "- stockout", "- stock")
    edit(platform / "lab.yaml", "  agentRef: keeper\n", "  agentRef: keeper\n  imagePullPolicy: Never\n")
    before = tree(platform)
    result = render(platform)
    assert (result.status, summarize_errors(result)) == (1, [("LockInvalid", None, "spec.format")])
    assert "has format 4" in result.errors[0]["message"]
    assert render(platform, "--keep-going").status == 1
    assert tree(platform) == before


def test_newer_lock_with_unpinned_tag_suggests_upgrade(platform: Path) -> None:
    edit(platform / LOCK, "format: 3", "format: 4")
    (platform / "tagged.yaml").write_text(plugin("tagged", image="registry.example.com/plugins/tagged:v1"))
    newer = next(diagnostic for diagnostic in check(platform).errors if diagnostic["reason"] == "LockInvalid")
    assert "upgrade kagent-render" in newer["hint"]


def test_two_edits_are_reported_separately(platform: Path) -> None:
    edit(platform / "stockout.yaml", "- stockout", "- stock")
    edit(platform / "agent.yaml", "maxTurns: 3", "maxTurns: 4")
    assert summarize_errors(check(platform)) == [
        ("LockStale", "PlatformAgent/platform-agent", "spec.harness.tuning.default.maxTurns"),
        ("LockStale", "AgentPlugin/stockout", "spec.config"),
    ]


@pytest.fixture(params=list(TOKEN_LOCATIONS.values()), ids=list(TOKEN_LOCATIONS))
def edited_token(request: pytest.FixtureRequest, tmp_path: Path) -> Path:
    """A rendered project in which a literal token has since been edited."""
    place: str = request.param.replace(": TOKEN", f": {TOKEN}")
    agent, probe = (KEEPER + place, PROBE) if "deployment" in place else (KEEPER, PROBE + place)
    (tmp_path / "kagent-render.yaml").write_text(CONFIG)
    (tmp_path / "lab.yaml").write_text(f"{agent}---\n{probe}")
    assert TOKEN in (tmp_path / "lab.yaml").read_text()
    run("render", "--offline", cwd=tmp_path)
    text = (tmp_path / "lab.yaml").read_text()
    (tmp_path / "lab.yaml").write_text(text.replace(TOKEN, f"{TOKEN}-2"))
    return tmp_path


@pytest.mark.parametrize("flags", [[], ["-v"], ["-o", "json"]], ids=["text", "verbose", "json"])
def test_stale_lock_report_does_not_leak_literals(edited_token: Path, flags: list[str]) -> None:
    result = run("check", "--frozen", *flags, cwd=edited_token)
    assert result.status == 1
    assert "LockStale" in result.out + result.err
    assert TOKEN not in result.out + result.err


def test_drift_report_does_not_leak_literals(tmp_path: Path) -> None:
    (tmp_path / "kagent-render.yaml").write_text(CONFIG)
    (tmp_path / "lab.yaml").write_text(f"{KEEPER}---\n{PROBE}{TOKEN_LOCATIONS['a variable in lines']}")
    run("render", "--offline", cwd=tmp_path)
    gateway = tmp_path / DIRECTORY.replace("ops", "lab").replace("platform-agent", "keeper") / "gateway.yaml"
    gateway.write_text(gateway.read_text().replace("value: TOKEN", f"value: {TOKEN}"))
    result = run("check", "--frozen", cwd=tmp_path)
    assert "OutputDrift" in result.err
    assert TOKEN not in result.err
