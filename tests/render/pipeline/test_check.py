"""Test that `check` reports the cause of stale locks and drifted files."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

import pytest
from syrupy.assertion import SnapshotAssertion

from kagent_render.compiler.adapters import python as python
from tests.render.team import LOCK, ONES, PAIR_DIRECTORY, ZEROS, edit, lock_spec
from tests.running import Run, run, tree

CRITIC, HELPER, LEAD = "critic", "helper", "lead"


def check(directory: Path, *args: str) -> Run:
    """Run `check -o json` and assert that no file changed."""
    before = tree(directory)
    result = run("check", "-o", "json", *args, cwd=directory)
    assert tree(directory) == before
    return result


def prepared(result: Run) -> dict[str, tuple[str, str]]:
    """Return the status and reason of the Prepared condition, keyed by template."""
    return {
        pair["template"]: (condition["status"], condition["reason"])
        for pair in result.json["agents"]
        for condition in pair["conditions"]
        if condition["type"] == "Prepared"
    }


def stale(result: Run) -> list[str]:
    """Return the templates whose pairs are not up to date."""
    return [template for template, (status, _) in prepared(result).items() if status == "False"]


def summarize_errors(result: Run) -> list[tuple[str, str | None, str | None]]:
    """Return the reason, object and field of each error."""
    return [
        (
            error["reason"],
            error["object"] and f"{error['object']['kind']}/{error['object']['name']}",
            error["field"],
        )
        for error in result.errors
    ]


def test_passes_after_render(team: Path) -> None:
    result = check(team)
    assert result.status == 0
    assert set(prepared(result).values()) == {("True", "Prepared")}
    assert result.errors == []
    assert result.json["changed"] == []


EDITS: dict[str, tuple[str, str, str, tuple[str, str | None], list[str]]] = {
    # file, old, new, (object, field), templates whose pairs are stale
    "a prompt": (
        "lead.yaml",
        "You lead.",
        "You decide.",
        ("AgentTemplate/lead", "spec.systemPrompt"),
        [LEAD],
    ),
    "a tool selection": (
        "lead.yaml",
        "[find, open]",
        "[find]",
        ("AgentTemplate/lead", "spec.tools[0]"),
        [LEAD],
    ),
    "a binding": ("lead.yaml", "Doubts.", "Doubts it all.", ("AgentTemplate/lead", "spec.tools[2]"), [LEAD]),
    "a description": ("lead.yaml", "Leads.", "Leads us.", ("AgentTemplate/lead", "spec.description"), [LEAD]),
    "a deleted field": (
        "lead.yaml",
        "  description: Leads.\n",
        "",
        ("AgentTemplate/lead", "spec"),
        [LEAD],
    ),
    "a shared child": (
        "helper.yaml",
        "You are",
        "You may be",
        ("AgentTemplate/helper", "spec.systemPrompt"),
        [HELPER, LEAD],
    ),
    "a dedicated child": (
        "critic.yaml",
        "You are",
        "You may be",
        ("AgentTemplate/critic", "spec.systemPrompt"),
        [CRITIC, LEAD],
    ),
    "the Harness's environment": (
        "harness.yaml",
        "value: info",
        "value: debug",
        ("Harness/runtime", "spec.env[0]"),
        [CRITIC, HELPER, LEAD],
    ),
    "the Harness's image": (
        "harness.yaml",
        ZEROS,
        ONES,
        ("Harness/runtime", "spec.workload.image"),
        [CRITIC, HELPER, LEAD],
    ),
    "a ModelConfig": (
        "inputs.yaml",
        "some-model",
        "another-model",
        ("ModelConfig/aws", "spec.model"),
        [CRITIC, HELPER, LEAD],
    ),
    "an MCP server": (
        "inputs.yaml",
        "search.example.com",
        "find.example.com",
        ("RemoteMCPServer/search", "spec.url"),
        [LEAD],
    ),
    "a ConfigMap key": (
        "inputs.yaml",
        "Be brief.",
        "Be very brief.",
        ("ConfigMap/texts", "data.rules"),
        [LEAD],
    ),
    "the worker pool": (
        "harness.yaml",
        "name: pool",
        "name: pond",
        ("Harness/runtime", "spec.substrate.workerPoolRef.name"),
        [CRITIC, HELPER, LEAD],
    ),
    "the tools address": (
        "kagent-render.yaml",
        "  controller:\n",
        "  subAgents: {url: 'https://tools.example.com'}\n  controller:\n",
        ("RenderConfig/None", "spec.subAgents.url"),
        [LEAD],
    ),
}


@pytest.mark.parametrize(("file", "old", "new", "cause", "templates"), EDITS.values(), ids=EDITS.keys())
def test_reports_edit_that_made_lock_stale(
    team: Path, file: str, old: str, new: str, cause: tuple[str, str | None], templates: list[str]
) -> None:
    edit(team / file, old, new)
    result = check(team)
    assert result.status == 1
    assert summarize_errors(result) == [("LockStale", *cause)]
    assert result.errors[0]["source"]["path"] == file
    assert stale(result) == templates
    assert all(prepared(result)[name] == ("False", "LockStale") for name in templates)
    assert {path for path in result.json["changed"] if path.endswith("revision.lock.yaml")} == {
        f"rendered/team/runtime/{name}/revision.lock.yaml" for name in templates
    }


@pytest.mark.parametrize(
    ("file", "old", "new"),
    [
        pytest.param("inputs.yaml", "Nobody reads this.", "Still nobody.", id="unused ConfigMap key"),
        pytest.param(
            "inputs.yaml",
            "AWS_BEARER_TOKEN_BEDROCK: not-kept",
            "AWS_BEARER_TOKEN_BEDROCK: other",
            id="a Secret's value",
        ),
        pytest.param("harness.yaml", "spec:\n", "# a comment\nspec:\n", id="a comment"),
        pytest.param("lead.yaml", "[find, open]", "\n      - find\n      - open", id="reformatted YAML"),
    ],
)
def test_irrelevant_edit_keeps_locks_current(team: Path, file: str, old: str, new: str) -> None:
    edit(team / file, old, new)
    assert check(team).status == 0


def test_reports_each_edit_separately(team: Path) -> None:
    edit(team / "lead.yaml", "Leads.", "Decides.")
    edit(team / "inputs.yaml", "Be brief.", "Be loud.")
    assert summarize_errors(check(team)) == [
        ("LockStale", "ConfigMap/texts", "data.rules"),
        ("LockStale", "AgentTemplate/lead", "spec.description"),
    ]


def test_changed_model_reference_points_at_template(team: Path) -> None:
    (team / "other.yaml").write_text(
        "apiVersion: api.kagent.dev/v1alpha3\nkind: ModelConfig\nmetadata: {namespace: team, name: other}\n"
        "spec: {provider: Ollama, model: m, ollama: {host: 'http://ollama:11434'}}\n"
    )
    edit(team / "lead.yaml", "{name: aws}", "{name: other}")
    result = check(team)
    assert ("LockStale", "AgentTemplate/lead", "spec.modelConfig.name") in summarize_errors(result)


def test_version_conversion_points_at_api_version(team: Path) -> None:
    template = "kagent.dev/v1alpha3\nkind: AgentTemplate"
    edit(team / "helper.yaml", f"api.{template}", template.replace("v1alpha3", "v1alpha2"))
    assert ("LockStale", "AgentTemplate/helper", "apiVersion") in summarize_errors(check(team))


def test_reports_a_release_that_configures_the_runtime_differently(
    team: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(python, "CARD_VARIABLE", "KAGENT_OTHER_JSON")
    result = check(team, "--no-cache")
    assert result.status == 1
    assert stale(result) == [CRITIC, HELPER, LEAD]
    assert all("this version of kagent-render" in error["message"] for error in result.errors)
    assert {error["source"]["path"] for error in result.errors} == {
        f"rendered/team/runtime/{name}/revision.lock.yaml" for name in (CRITIC, HELPER, LEAD)
    }


def test_reports_changed_default_worker_pool(incident: Path) -> None:
    edit(incident / "kagent-render.yaml", "shared-pool", "pond")
    assert summarize_errors(check(incident)) == [
        ("LockStale", "RenderConfig/None", "spec.substrate.workerPool")
    ]


def test_edited_manifest_points_at_first_changed_line(team: Path) -> None:
    path = f"{PAIR_DIRECTORY}/actortemplates/critic.yaml"
    lines = (team / path).read_text().splitlines(keepends=True)
    number = next(n for n, line in enumerate(lines, 1) if "image:" in line)
    lines[number - 1] = lines[number - 1].replace(ZEROS, ONES)
    (team / path).write_text("".join(lines))
    result = check(team)
    assert summarize_errors(result) == [("OutputDrift", None, None)]
    assert result.errors[0]["source"] == {"path": path, "line": number, "column": 1}
    assert f"line {number}" in result.errors[0]["message"]
    assert prepared(result)["lead"] == ("False", "OutputDrift")
    assert stale(result) == [LEAD]
    assert result.json["changed"] == [path]


@pytest.mark.parametrize(
    ("damage", "line"),
    [
        pytest.param(lambda text: text + "extra: line\n", -1, id="appended line"),
        pytest.param(lambda text: text[:-1], -2, id="missing final newline"),
        pytest.param(lambda text: "", 1, id="an empty file"),
        pytest.param(lambda text: text.replace("\n", "\r\n"), 1, id="CRLF"),
    ],
)
def test_drift_line_for_appended_truncated_and_crlf_files(team: Path, damage: Any, line: int) -> None:
    path = f"{PAIR_DIRECTORY}/actortemplates/critic.yaml"
    text = (team / path).read_text()
    (team / path).write_bytes(damage(text).encode())
    number = line if line > 0 else text.count("\n") + 2 + line
    assert check(team).errors[0]["source"]["line"] == number


@pytest.mark.parametrize(
    "path",
    [
        pytest.param(f"{PAIR_DIRECTORY}/kustomization.yaml", id="the pair's kustomization"),
        pytest.param("rendered/team/kustomization.yaml", id="the namespace's kustomization"),
        pytest.param("rendered/kustomization.yaml", id="the root's kustomization"),
        pytest.param("rendered/.gitattributes", id="the attributes"),
    ],
)
def test_missing_file_is_drift(team: Path, path: str) -> None:
    (team / path).unlink()
    result = check(team)
    assert summarize_errors(result) == [("OutputDrift", None, None)]
    assert result.errors[0]["message"] == f"`{path}` is missing"
    assert result.json["changed"] == [path]


def test_missing_manifest_marks_its_pair_stale(team: Path) -> None:
    path = f"{PAIR_DIRECTORY}/actortemplates/critic.yaml"
    (team / path).unlink()
    result = check(team)
    assert stale(result) == [LEAD]
    assert result.errors[0]["message"] == f"`{path}` is missing"


def test_reports_missing_lock(team: Path) -> None:
    (team / LOCK).unlink()
    result = check(team)
    assert result.status == 1
    assert summarize_errors(result) == [("LockMissing", None, None)]
    assert result.errors[0]["agent"] == {"namespace": "team", "harness": "runtime", "template": "lead"}
    assert prepared(result)["lead"] == ("False", "LockMissing")


def test_missing_output_reports_one_error_per_pair(team: Path) -> None:
    shutil.rmtree(team / "rendered")
    result = check(team)
    assert [reason for reason, _, _ in summarize_errors(result)] == ["LockMissing"] * 3


def test_unmanaged_file_is_drift(team: Path) -> None:
    (team / "rendered/team/notes.txt").write_text("mine")
    result = check(team)
    assert summarize_errors(result) == [("OutputDrift", None, None)]
    assert result.errors[0]["source"]["path"] == "rendered/team/notes.txt"
    assert result.json["changed"] == []


def test_unreferenced_manifest_is_drift(team: Path) -> None:
    extra = f"{PAIR_DIRECTORY}/actortemplates/lead-runtime-{'0' * 12}.yaml"
    (team / extra).write_text(f"metadata:\n  name: lead-runtime-{'0' * 12}\n")
    result = check(team)
    assert summarize_errors(result) == [("OutputDrift", None, None)]
    assert result.json["changed"] == [extra]


def test_lock_of_deleted_pair_is_stale(team: Path) -> None:
    (team / "lead.yaml").unlink()
    result = check(team)
    assert result.status == 1
    orphaned = [error for error in result.errors if error["source"]["path"] == LOCK]
    assert [error["reason"] for error in orphaned] == ["LockStale"]
    assert orphaned[0]["agent"] == {"namespace": "team", "harness": "runtime", "template": "lead"}


LOCK_DAMAGE: dict[str, tuple[Any, str, int]] = {
    # edit to apply, expected reason, expected line
    "not canonical": (lambda text: text.replace("name: runtime", "name:  runtime", 1), "LockInvalid", 14),
    "conflict": (lambda text: text.replace("  target:", "<<<<<<< ours\n  target:", 1), "LockConflict", 10),
    "CRLF": (lambda text: text.replace("\n", "\r\n"), "LockInvalid", 1),
    "edited": (lambda text: text.replace("You are the helper", "You are the boss", 1), "LockInvalid", 98),
    "not YAML": (lambda text: text.replace("spec:", "spec: [", 1), "LockInvalid", 10),
    "not a lock": (lambda text: "kind: Other\n", "LockInvalid", 1),
    "empty": (lambda text: "", "LockInvalid", 1),
}


@pytest.mark.parametrize(("damage", "reason", "line"), LOCK_DAMAGE.values(), ids=LOCK_DAMAGE)
def test_reports_damaged_lock(
    team: Path, damage: Any, reason: str, line: int, snapshot: SnapshotAssertion
) -> None:
    text = (team / LOCK).read_text()
    (team / LOCK).write_bytes(damage(text).encode())
    result = check(team)
    assert result.status == 1
    assert [(error["reason"], error["source"]["path"]) for error in result.errors] == [(reason, LOCK)]
    assert result.errors[0]["source"]["line"] == line
    assert result.errors[0]["message"] == snapshot
    assert prepared(result)["lead"] == ("False", reason)
    assert stale(result) == [LEAD]


def test_failed_pair_reports_its_error_instead_of_drift(team: Path) -> None:
    edit(team / "lead.yaml", "name: search}", "name: serch}")
    result = check(team)
    assert summarize_errors(result) == [
        ("MCPServerNotFound", "AgentTemplate/lead", "spec.tools[0].mcp.server.name")
    ]
    assert prepared(result) == {
        "critic": ("True", "Prepared"),
        "helper": ("True", "Prepared"),
        "lead": ("False", "Blocked"),
    }
    assert result.json["changed"] == []


def test_invalid_document_blocks_dependent_pairs(team: Path) -> None:
    edit(team / "lead.yaml", "  promptTemplate:", "  promptTemplat:")
    result = check(team)
    assert ("UnknownField", "AgentTemplate/lead", "spec.promptTemplat") in summarize_errors(result)
    lead = next(pair for pair in result.json["agents"] if pair["template"] == "lead")
    assert lead["revision"] is None
    assert {(c["type"], c["status"], c["reason"]) for c in lead["conditions"]} == {
        (kind, "False", "Blocked") for kind in ("Accepted", "ResolvedRefs", "Compatible", "Prepared")
    }
    assert result.json["changed"] == []


def test_unparsable_file_does_not_count_as_deleted_pair(team: Path) -> None:
    (team / "lead.yaml").write_text("apiVersion: api.kagent.dev/v1alpha3\nkind: [AgentTemplate\n")
    result = check(team)
    assert [reason for reason, _, _ in summarize_errors(result)] == ["YAMLInvalid"]
    assert result.json["changed"] == []


DIAGNOSTIC_KEYS = {
    "reason",
    "condition",
    "severity",
    "message",
    "hint",
    "object",
    "field",
    "source",
    "agent",
}


def test_json_always_contains_all_keys(team: Path) -> None:
    edit(team / "lead.yaml", "You lead.", "You decide.")
    (team / "rendered/notes.txt").write_text("mine")
    document = check(team).json
    assert set(document) == {"agents", "diagnostics", "changed"}
    assert [pair["template"] for pair in document["agents"]] == ["critic", "helper", "lead"]
    for pair in document["agents"]:
        assert set(pair) == {"namespace", "harness", "template", "revision", "conditions"}
        assert [c["type"] for c in pair["conditions"]] == [
            "Accepted",
            "ResolvedRefs",
            "Compatible",
            "Prepared",
        ]
        assert all(set(c) == {"type", "status", "reason", "message"} for c in pair["conditions"])
    for item in document["diagnostics"]:
        assert set(item) == DIAGNOSTIC_KEYS
        assert item["severity"] in {"error", "warning", "info"}
    stale_lock = next(item for item in document["diagnostics"] if item["reason"] == "LockStale")
    assert stale_lock == {
        "reason": "LockStale",
        "condition": "Prepared",
        "severity": "error",
        "message": stale_lock["message"],
        "hint": "run `kagent-render render` and commit the result",
        "object": {
            "apiVersion": "api.kagent.dev/v1alpha3",
            "kind": "AgentTemplate",
            "namespace": "team",
            "name": "lead",
        },
        "field": "spec.systemPrompt",
        "source": {"path": "lead.yaml", "line": 20, "column": 3},
        "agent": {"namespace": "team", "harness": "runtime", "template": "lead"},
    }
    unmanaged = next(item for item in document["diagnostics"] if item["reason"] == "OutputDrift")
    assert (unmanaged["object"], unmanaged["field"], unmanaged["agent"]) == (None, None, None)


def test_json_output_leaves_stderr_empty(team: Path) -> None:
    result = run("check", "-o", "json", cwd=team)
    assert result.err == ""


def test_json_revision_matches_lock(team: Path) -> None:
    revisions = {pair["template"]: pair["revision"] for pair in check(team).json["agents"]}
    assert revisions["lead"] == lock_spec(team)["revision"]


def test_text_groups_stale_locks_by_cause(team: Path, snapshot: SnapshotAssertion) -> None:
    assert "✓ 3 agents current" in run("check", cwd=team).err
    edit(team / "helper.yaml", "You are", "You may be")
    result = run("check", cwd=team)
    assert result.out == ""
    assert [line for line in result.err.splitlines() if line.startswith(("error", "✗"))] == snapshot


def test_conflict_in_a_manifest_is_not_solved_by_excluding_it(incident: Path) -> None:
    manifest = incident / "agents/default-model.yaml"
    text = manifest.read_text()
    manifest.write_text(f"{text}<<<<<<< HEAD\n  model: a\n=======\n  model: b\n>>>>>>> topic\n")
    error = run("check", "-o", "json", cwd=incident).errors[0]
    assert (error["reason"], error["source"]["line"]) == ("YAMLInvalid", text.count("\n") + 1)
    assert "resolve the conflict" in error["hint"]
