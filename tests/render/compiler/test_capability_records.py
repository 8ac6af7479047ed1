"""Tests for a project's custom capability records."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from syrupy.assertion import SnapshotAssertion

from tests.render.team import CONFIG, FILES, ONES, ZEROS, edit, lock_spec
from tests.running import Run, run

LEAD, HELPER, CRITIC = "lead", "helper", "critic"
DIGEST = f"sha256:{ZEROS}"
TRANSCRIPT = f"sha256:{ONES}"
CAPABILITIES = {
    "nativeAgentTools": "true",
    "maxNativeAgentDepth": "1",
    "dedicatedAgentTools": "true",
    "mcpInjection": "true",
    "inputModalities": "[text]",
    "outputModalities": "[text]",
    "childTools": "[own, fewer]",
    "privateDedicatedTools": "true",
    "mcpTransports": "[streamable-http]",
    "modelProviders": "[Bedrock]",
    "modelOptions": "true",
}


def write_record(root: Path, name: str = "ours", *, file: str = "ours.yaml", **values: str) -> None:
    """Write a record that supports everything the project needs, with `values` as overrides."""
    known = {**CAPABILITIES, **values}
    lines = "".join(f"    {key}: {{value: {value}, evidence: seen}}\n" for key, value in known.items())
    path = root / ".kagent/capabilities" / file
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(
        "apiVersion: render.kagent.dev/v1alpha1\nkind: CapabilityRecord\n"
        f"metadata: {{name: {name}}}\nspec:\n  version: '1'\n  adapter: python\n"
        f"  runtime: {{name: our runtime, version: 1.2.3}}\n  images: ['{DIGEST}']\n"
        f"  transcript: '{TRANSCRIPT}'\n  capabilities:\n{lines}"
    )


@pytest.fixture
def project(team: Path) -> Path:
    (team / "kagent-render.yaml").write_text(f"{CONFIG}  capabilities: [.kagent/capabilities/*.yaml]\n")
    edit(team / "harness.yaml", "  workload:\n", "  workload:\n    command: [/runtime]\n")
    write_record(team)
    done = run("render", "--strict", cwd=team)
    assert done.status == 0, done.err
    return team


def incompatible(done: Run) -> dict[str, str]:
    """Map each incompatible template to its reason code."""
    return {
        pair["template"]: condition["reason"]
        for pair in done.json["agents"]
        for condition in pair["conditions"]
        if condition["type"] == "Compatible" and condition["status"] == "False"
    }


def check(root: Path) -> Run:
    return run("check", "-o", "json", cwd=root)


def test_lock_names_matching_record(project: Path) -> None:
    assert check(project).status == 0
    assert lock_spec(project)["runtime"] == "ours"


@pytest.mark.parametrize(
    ("capability", "fields"),
    [
        ("nativeAgentTools", {"spec.tools[1].subAgent"}),
        ("dedicatedAgentTools", {"spec.tools[2].subAgent"}),
        ("mcpInjection", {"spec.tools[0].mcp", "spec.tools[2].subAgent"}),
        ("childTools", {"spec.tools[1].subAgent"}),
    ],
)
def test_disabled_capability_fails_only_pairs_that_need_it(
    project: Path, capability: str, fields: set[str]
) -> None:
    write_record(project, **{capability: "false"})
    done = check(project)
    assert done.status == 1
    assert incompatible(done) == {LEAD: "CapabilityUnsupported"}
    unsupported = [
        diagnostic for diagnostic in done.errors if diagnostic["reason"] == "CapabilityUnsupported"
    ]
    assert {diagnostic["field"] for diagnostic in unsupported} == fields
    assert all(f"`{capability}" in diagnostic["message"] for diagnostic in unsupported)
    assert all("capability record `ours`" in diagnostic["message"] for diagnostic in unsupported)


def test_any_record_change_makes_locks_stale(project: Path, snapshot: SnapshotAssertion) -> None:
    write_record(project, streaming="true")
    done = check(project)
    assert incompatible(done) == {}
    stale = [diagnostic for diagnostic in done.errors if diagnostic["reason"] == "LockStale"]
    (diagnostic,) = stale
    assert diagnostic["message"] == snapshot
    assert diagnostic["source"]["path"] == ".kagent/capabilities/ours.yaml"
    assert diagnostic["field"] == "spec.capabilities.streaming.evidence"


def test_renamed_record_makes_locks_stale(project: Path, snapshot: SnapshotAssertion) -> None:
    write_record(project, name="theirs")
    assert [diagnostic["message"] for diagnostic in check(project).errors] == snapshot


DERIVED_RECORD = (
    "apiVersion: render.kagent.dev/v1alpha1\nkind: CapabilityRecord\nmetadata: {{name: derived}}\n"
    f"spec:\n  sameAs: kagent-runtime\n  images: ['{DIGEST}']\n{{}}"
)


def test_same_as_allows_overrides_with_transcript(project: Path) -> None:
    overrides = "  capabilities: {mcpTransports: {value: [sse], evidence: our run}}\n"
    record = project / ".kagent/capabilities/ours.yaml"
    record.write_text(DERIVED_RECORD.format(overrides))
    (diagnostic,) = check(project).errors
    assert diagnostic["field"] == "spec.transcript"
    record.write_text(DERIVED_RECORD.format(f"{overrides}  transcript: '{TRANSCRIPT}'\n"))
    done = check(project)
    assert incompatible(done) == {LEAD: "CapabilityUnsupported"}
    refusals = [error["message"] for error in done.errors if error["reason"] == "CapabilityUnsupported"]
    assert all("`mcpTransports" in message and "`derived`" in message for message in refusals)


def unused(done: Run) -> list[dict[str, Any]]:
    return [found for found in done.json["diagnostics"] if found["reason"] == "CapabilityRecordUnused"]


def test_record_of_an_invalid_harness_is_not_called_unused(project: Path) -> None:
    for path in project.glob("*.yaml"):
        path.write_text(path.read_text().replace("kind: Harness\n", "kind: Harness\nsurplus: 1\n"))
    done = check(project)
    assert {error["reason"] for error in done.errors} == {"UnknownField"}
    assert unused(done) == []


UNUSED = {
    "unused image": (DIGEST, f"sha256:{ONES}"),
    "different adapter": ("adapter: python", "adapter: codex"),
}


@pytest.mark.parametrize(("old", "new"), UNUSED.values(), ids=UNUSED)
def test_warns_about_unused_record(project: Path, old: str, new: str) -> None:
    edit(project / ".kagent/capabilities/ours.yaml", old, new)
    (warning,) = unused(check(project))
    assert (warning["severity"], warning["field"]) == ("warning", "spec.images")
    assert warning["source"]["path"] == ".kagent/capabilities/ours.yaml"


def test_warns_about_unlisted_record_file(team: Path) -> None:
    write_record(team)
    (team / ".kagent/capabilities/ours.yaml").rename(team / "ours.yaml")
    (warning,) = unused(check(team))
    assert warning["source"]["path"] == "ours.yaml"
    assert "`ours.yaml`" in warning["hint"]


def test_same_as_inherits_capabilities(project: Path) -> None:
    (project / ".kagent/capabilities/ours.yaml").write_text(DERIVED_RECORD.format(""))
    assert run("render", cwd=project).status == 0
    assert lock_spec(project)["runtime"] == "derived"


def test_mcp_only_template_needs_no_agent_support(project: Path) -> None:
    write_record(project, nativeAgentTools="false", maxNativeAgentDepth="0", dedicatedAgentTools="false")
    lead = (project / "lead.yaml").read_text()
    alone = lead.replace("name: lead", "name: searcher").split("  - subAgent:")[0]
    (project / "searcher.yaml").write_text(alone)
    edit(project / "searcher.yaml", "  annotations:\n    render.kagent.dev/dedicated: critic\n", "")
    done = run("render", "--keep-going", "--strict", "-o", "json", cwd=project)
    assert incompatible(done) == {LEAD: "CapabilityUnsupported"}
    assert {diagnostic["field"] for diagnostic in done.errors} == {
        "spec.tools[1].subAgent",
        "spec.tools[2].subAgent",
    }
    assert (project / "rendered/team/runtime/searcher/revision.lock.yaml").exists()


def test_unknown_image_uses_default_record(project: Path) -> None:
    edit(project / "harness.yaml", ZEROS, ONES)
    assert run("render", cwd=project).status == 0
    assert lock_spec(project)["runtime"] == "kagent-runtime"


INVALID: dict[str, tuple[str, str, str]] = {
    # (old text, new text, expected field)
    "wrong kind": ("kind: CapabilityRecord", "kind: Capability", "kind"),
    "unknown field": ("  version: '1'", "  version: '1'\n  claims: all", "spec.claims"),
    "unknown adapter": ("adapter: python", "adapter: java", "spec.adapter"),
    "unknown capability": ("mcpInjection:", "flying:", "spec.capabilities.flying"),
    "bare value": (
        "mcpInjection: {value: true, evidence: seen}",
        "mcpInjection: true",
        "spec.capabilities.mcpInjection",
    ),
    "no evidence": (
        "mcpInjection: {value: true, evidence: seen}",
        "mcpInjection: {value: true}",
        "spec.capabilities.mcpInjection.evidence",
    ),
    "wrong value type": (
        "mcpInjection: {value: true",
        "mcpInjection: {value: [a]",
        "spec.capabilities.mcpInjection.value",
    ),
    "negative depth": (
        "maxNativeAgentDepth: {value: 1",
        "maxNativeAgentDepth: {value: -1",
        "spec.capabilities.maxNativeAgentDepth.value",
    ),
    "huge depth": (
        "maxNativeAgentDepth: {value: 1",
        "maxNativeAgentDepth: {value: 1e300",
        "spec.capabilities.maxNativeAgentDepth.value",
    ),
    "blank evidence": (
        "mcpInjection: {value: true, evidence: seen}",
        "mcpInjection: {value: true, evidence: ' '}",
        "spec.capabilities.mcpInjection.evidence",
    ),
    "non-string evidence": (
        "mcpInjection: {value: true, evidence: seen}",
        "mcpInjection: {value: unproven, evidence: [seen]}",
        "spec.capabilities.mcpInjection.evidence",
    ),
    "non-string item": (
        "inputModalities: {value: [text]", "inputModalities: {value: [text, null]",
        "spec.capabilities.inputModalities.value[1]",
    ),
    "member with a control character": (
        "inputModalities: {value: [text]", r'inputModalities: {value: ["te\e[2Jxt"]',
        "spec.capabilities.inputModalities.value[0]",
    ),
    "unknown provider": ("[Bedrock]", "[bedrock]", "spec.capabilities.modelProviders.value[0]"),
    "unknown transport": (
        "[streamable-http]", "[stdio]", "spec.capabilities.mcpTransports.value[0]",
    ),
    "option without provider": (
        "modelOptions: {value: true", "modelOptions: {value: [temperature]",
        "spec.capabilities.modelOptions.value[0]",
    ),
    "uppercase name": ("{name: ours}", "{name: Ours}", "metadata.name"),
    "no version": ("  version: '1'\n", "", "spec.version"),
    "control character in runtime name": (
        "name: our runtime", r'name: "our\e[2J"', "spec.runtime.name",
    ),
    "no transcript": (f"  transcript: '{TRANSCRIPT}'\n", "", "spec.transcript"),
    "invalid transcript": (TRANSCRIPT, "yesterday", "spec.transcript"),
    "no images": (f"images: ['{DIGEST}']", "images: []", "spec.images"),
    "invalid image": (DIGEST, "latest", "spec.images[0]"),
    "default": ("  version: '1'", "  version: '1'\n  default: true", "spec.default"),
    "built-in name": ("{name: ours}", "{name: kagent-runtime}", "metadata.name"),
    "sameAs with version": (
        "  version: '1'", "  sameAs: kagent-runtime\n  version: '1'", "spec.version",
    ),
}  # fmt: skip


@pytest.mark.parametrize(("old", "new", "field"), INVALID.values(), ids=INVALID)
def test_invalid_record_blocks_every_pair(project: Path, old: str, new: str, field: str) -> None:
    edit(project / ".kagent/capabilities/ours.yaml", old, new)
    done = check(project)
    assert done.status == 2
    (diagnostic,) = done.errors
    assert (diagnostic["reason"], diagnostic["field"]) == ("ConfigInvalid", field)
    assert diagnostic["source"]["path"] == ".kagent/capabilities/ours.yaml"
    assert diagnostic["hint"]
    assert {condition["reason"] for pair in done.json["agents"] for condition in pair["conditions"]} == {
        "Blocked"
    }


def test_unknown_same_as_lists_built_in_records(project: Path) -> None:
    (project / ".kagent/capabilities/ours.yaml").write_text(
        "apiVersion: render.kagent.dev/v1alpha1\nkind: CapabilityRecord\nmetadata: {name: derived}\n"
        f"spec: {{sameAs: python-9, images: ['{DIGEST}']}}\n"
    )
    (diagnostic,) = check(project).errors
    assert diagnostic["field"] == "spec.sameAs"
    assert "`kagent-runtime`" in diagnostic["hint"]


def test_rejects_two_records_for_one_image(project: Path) -> None:
    write_record(project, name="theirs", file="theirs.yaml")
    (diagnostic,) = check(project).errors
    assert (diagnostic["reason"], diagnostic["field"]) == ("ConfigInvalid", "spec.images")
    assert "`ours`" in diagnostic["message"]


@pytest.mark.parametrize("text", ["", "- a\n", "a: b\n---\nc: d\n", "a: [\n"])
def test_rejects_malformed_file(project: Path, text: str) -> None:
    (project / ".kagent/capabilities/ours.yaml").write_text(text)
    (diagnostic,) = check(project).errors
    assert diagnostic["reason"] == "ConfigInvalid"
    assert diagnostic["source"]["path"] == ".kagent/capabilities/ours.yaml"


def test_rejects_pattern_without_matches(project: Path) -> None:
    edit(project / "kagent-render.yaml", "capabilities/*.yaml", "abilities/*.yaml")
    (diagnostic,) = check(project).errors
    assert (diagnostic["reason"], diagnostic["field"]) == ("ConfigInvalid", "spec.capabilities[0]")


@pytest.mark.parametrize(
    "pattern",
    [
        "./.kagent/capabilities/*.yaml",
        "././.kagent/capabilities/*.yaml",
        ".kagent//capabilities/*.yaml",
        ".kagent/./capabilities/ours.yaml",
        ".kagent/**",
        ".kagent/*/*.yaml",
    ],
)
def test_normalizes_pattern(project: Path, pattern: str) -> None:
    edit(project / "kagent-render.yaml", "[.kagent/capabilities/*.yaml]", f"['{pattern}']")
    done = check(project)
    assert done.status == 0, done.out


def test_exclusion_skips_record(project: Path) -> None:
    write_record(project, name="draft", file="draft.yaml")
    edit(project / "kagent-render.yaml", "[.kagent", "['!.kagent/capabilities/draft.yaml', .kagent")
    assert check(project).status == 0


def test_rejects_only_exclusions(project: Path) -> None:
    edit(project / "kagent-render.yaml", "[.kagent/capabilities/*.yaml]", "['!draft.yaml']")
    (diagnostic,) = check(project).errors
    assert (diagnostic["reason"], diagnostic["field"]) == ("ConfigInvalid", "spec.capabilities")


def test_rejects_nul_in_pattern(project: Path) -> None:
    edit(project / "kagent-render.yaml", "[.kagent/capabilities/*.yaml]", r'[".kagent\0/*.yaml"]')
    (diagnostic,) = check(project).errors
    assert (diagnostic["reason"], diagnostic["field"]) == ("ConfigInvalid", "spec.capabilities[0]")


def test_record_applies_to_stdin_manifests(project: Path) -> None:
    (project / ".kagent/capabilities/ours.yaml").rename(project / "ours.yaml")
    edit(project / "kagent-render.yaml", "[.kagent/capabilities/*.yaml]", "['*.yaml', '![!o]*']")
    texts = [(project / name).read_bytes() for name in FILES if name != "kagent-render.yaml"]
    done = run("check", "-f", "-", "-o", "json", cwd=project, stdin=b"---\n".join(texts))
    assert done.status == 0, done.out


def test_ignores_records_in_output_and_nested_projects(project: Path) -> None:
    record = (project / ".kagent/capabilities/ours.yaml").read_text()
    for directory in ("rendered/records", "nested/records", "nested/deep/records"):
        (project / directory).mkdir(parents=True)
        (project / directory / "ours.yaml").write_text(record.replace("name: ours", "name: theirs"))
    (project / "nested/kagent-render.yaml").write_text(CONFIG)
    edit(project / "kagent-render.yaml", "[.kagent", "['**/records/*.yaml', .kagent")
    (diagnostic,) = (
        diagnostic for diagnostic in check(project).errors if diagnostic["reason"] == "ConfigInvalid"
    )
    assert diagnostic["field"] == "spec.capabilities[0]"
    assert "`**/records/*.yaml`" in diagnostic["message"]


def test_reports_unsupported_capability_for_each_harness(project: Path) -> None:
    harness = (project / "harness.yaml").read_text()
    (project / "other.yaml").write_text(
        harness.replace("name: runtime}", "name: other}").replace(ZEROS, ONES)
    )
    agent = (project / "lead.yaml").read_text().partition("---")[0]
    agent = agent.replace("team, name: lead", "team, name: deputy").replace("name: runtime", "name: other")
    (project / "deputy.yaml").write_text(agent)
    write_record(project, nativeAgentTools="false")
    write_record(project, name="theirs", file="theirs.yaml", nativeAgentTools="false")
    edit(project / ".kagent/capabilities/theirs.yaml", f"images: ['{DIGEST}']", f"images: ['sha256:{ONES}']")
    unsupported = [
        diagnostic for diagnostic in check(project).errors if diagnostic["reason"] == "CapabilityUnsupported"
    ]
    assert {diagnostic["field"] for diagnostic in unsupported} == {"spec.tools[1].subAgent"}
    assert [
        (diagnostic["agent"]["harness"], "`ours`" in diagnostic["message"]) for diagnostic in unsupported
    ] == [
        ("other", False),
        ("runtime", True),
    ]
