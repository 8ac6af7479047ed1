"""GitHub annotations, GitLab Code Quality reports and SARIF."""

from __future__ import annotations

import dataclasses
import json
import re
from typing import Any
from urllib.parse import unquote

import jsonschema
import pytest
from hypothesis import given
from hypothesis import strategies as st
from syrupy.assertion import SnapshotAssertion

from kagent_render.common.diagnostics.ci import (
    MAX_GITHUB_ANNOTATIONS,
    MAX_MESSAGE_LENGTH,
    MAX_SARIF_RESULTS,
    LocatedDiagnostic,
    compute_fingerprints,
    escape_workflow_commands,
    format_github,
    format_gitlab,
    format_sarif,
    load_explanations,
    sort_by_severity,
)
from kagent_render.common.diagnostics.model import Severity
from kagent_render.common.diagnostics.reasons import Reason
from tests.render.common.diagnostics.hostile import HOSTILE, PAIR, finding, hostile, many
from tests.support import go_oracle_module

ORDINARY = finding()
OTHERS = {
    "reason": finding(reason=Reason.INVALID_SPEC),
    "path": finding(path="team/other.yaml"),
    "field": finding(field="spec.y"),
    "object": finding(object=None),
    "pair": finding(pair=PAIR),
}

EXPLANATIONS = load_explanations()


def test_fingerprint_ignores_position_and_wording() -> None:
    moved = finding("the field `x` is still unknown", line=70, column=1, hint="remove it")
    assert compute_fingerprints([moved]) == compute_fingerprints([ORDINARY])


def test_fingerprint_depends_on_reason_path_field_object_and_pair() -> None:
    known = {compute_fingerprints([other])[0] for other in (ORDINARY, *OTHERS.values())}
    assert len(known) == 1 + len(OTHERS)


@given(st.lists(st.sampled_from([ORDINARY, *OTHERS.values()]), max_size=12))
def test_fingerprints_are_unique_within_a_report(chosen: list[LocatedDiagnostic]) -> None:
    found = [dataclasses.replace(item, line=line) for line, item in enumerate(chosen, 1)]
    assert len(set(compute_fingerprints(found))) == len(found)


@given(st.permutations([finding(severity=s, path=p) for s in Severity for p in ("a", "b")]))
def test_sort_order_is_independent_of_input_order(findings: list[LocatedDiagnostic]) -> None:
    ordered = sort_by_severity(findings)
    assert [(str(item.diagnostic.severity), item.path) for item in ordered] == [
        (severity, path) for severity in ("error", "warning", "info") for path in ("a", "b")
    ]


def test_text_is_sanitized_and_truncated() -> None:
    for item in hostile():
        assert item.text.isprintable()
    long = finding("x" * 5_000_000, hint="y" * 5_000_000)
    assert len(long.message) == MAX_MESSAGE_LENGTH
    assert len(long.text) < 2 * MAX_MESSAGE_LENGTH + 20


def test_github_formats_finding_as_workflow_command() -> None:
    assert format_github([finding(hint="write `y`")]) == (
        "::error file=team/lead.yaml,line=7,col=3,title=UnknownField in AgentTemplate/lead"
        "::the field `x` is unknown%0Ahint: write `y`\n"
    )


@pytest.mark.parametrize(
    ("severity", "command"),
    [(Severity.ERROR, "error"), (Severity.WARNING, "warning"), (Severity.INFO, "notice")],
)
def test_github_maps_severity(severity: Severity, command: str) -> None:
    assert format_github([finding(severity=severity)]).startswith(f"::{command} ")


def test_github_escapes_special_characters() -> None:
    text = format_github([finding("100% `a:b,c`", path="a,b:c%/d.yaml", object=None)])
    assert text == "::error file=a%2Cb%3Ac%25/d.yaml,line=7,col=3,title=UnknownField::100%25 `a:b,c`\n"


@pytest.mark.parametrize("item", hostile(), ids=range(len(HOSTILE)))
def test_github_prevents_command_injection(item: LocatedDiagnostic) -> None:
    """Parse the output as a runner does: from the start of a line to the next `::`."""
    text = format_github([item])
    assert text.count("\n") == 1
    assert "\r" not in text
    head, _, _ = text.removeprefix("::").partition("::")
    command, _, properties = head.partition(" ")
    assert command == "error"
    assert [pair.partition("=")[0] for pair in properties.split(",")] == ["file", "line", "col", "title"]


def test_github_limits_annotations_per_level(snapshot: SnapshotAssertion) -> None:
    found = [*many(13, Severity.INFO), *many(12, Severity.WARNING), *many(MAX_GITHUB_ANNOTATIONS), *many(1)]
    lines = format_github(found).splitlines()
    assert [line.partition(" ")[0] for line in lines[:-1]] == (
        ["::error"] * MAX_GITHUB_ANNOTATIONS
        + ["::warning"] * MAX_GITHUB_ANNOTATIONS
        + ["::notice"] * MAX_GITHUB_ANNOTATIONS
    )
    assert lines[-1] == snapshot


def test_github_has_no_footer_if_nothing_is_omitted() -> None:
    assert format_github([]) == ""
    assert len(format_github(many(MAX_GITHUB_ANNOTATIONS)).splitlines()) == MAX_GITHUB_ANNOTATIONS


@pytest.mark.parametrize("text", HOSTILE)
def test_github_summary_cannot_contain_commands(text: str) -> None:
    escaped = escape_workflow_commands(f"✗ {text}: nothing was written")
    assert "##[" not in escaped
    assert "::" not in escaped
    assert escaped.isprintable() or "\u200b" in escaped


def test_gitlab_entry_has_required_keys() -> None:
    [entry] = json.loads(format_gitlab([finding(hint="write `y`")]))
    fingerprint = entry.pop("fingerprint")
    assert len(fingerprint) == 64
    assert entry == {
        "description": "the field `x` is unknown; hint: write `y`",
        "check_name": "UnknownField",
        "severity": "critical",
        "location": {"path": "team/lead.yaml", "lines": {"begin": 7}},
    }


@pytest.mark.parametrize(
    ("severity", "reason", "expected"),
    [
        (Severity.ERROR, Reason.LOCK_STALE, "critical"),
        (Severity.ERROR, Reason.CONFIG_INVALID, "blocker"),
        (Severity.WARNING, Reason.CAPABILITY_UNPROVEN, "minor"),
        (Severity.INFO, Reason.ARTIFACT_NOT_READ, "info"),
    ],
)
def test_gitlab_maps_severity(severity: Severity, reason: Reason, expected: str) -> None:
    [entry] = json.loads(format_gitlab([finding(severity=severity, reason=reason)]))
    assert entry["severity"] == expected


def test_gitlab_fingerprints_are_unique() -> None:
    entries = json.loads(format_gitlab([*many(50), *many(50), *hostile()]))
    assert len({entry["fingerprint"] for entry in entries}) == len(entries)
    assert json.loads(format_gitlab([])) == []


def sarif(*findings: LocatedDiagnostic) -> Any:
    return json.loads(format_sarif(findings, EXPLANATIONS, "1.2.3"))


def sarif_run(*findings: LocatedDiagnostic) -> Any:
    [run] = sarif(*findings)["runs"]
    return run


def test_sarif_result_fields() -> None:
    [result] = sarif_run(finding(hint="write `y`", pair=PAIR))["results"]
    [fingerprint] = result.pop("partialFingerprints").items()
    assert fingerprint[0] == "kagentRender/v1"
    full = "kagent.dev/v1alpha2/AgentTemplate/team/lead"
    assert result == {
        "ruleId": "UnknownField",
        "ruleIndex": 0,
        "level": "error",
        "message": {"text": "the field `x` is unknown; hint: write `y`"},
        "locations": [
            {
                "physicalLocation": {
                    "artifactLocation": {"uri": "team/lead.yaml", "uriBaseId": "%SRCROOT%"},
                    "region": {"startLine": 7, "startColumn": 3},
                },
                "logicalLocations": [
                    {"name": "AgentTemplate/lead", "fullyQualifiedName": full, "kind": "resource"},
                    {"name": "spec.x", "fullyQualifiedName": f"{full}#spec.x", "kind": "property"},
                ],
            }
        ],
        "properties": {"agent": "team/runtime/lead"},
    }


def test_sarif_omits_unknown_logical_locations() -> None:
    [result] = sarif_run(finding(object=None, field=None))["results"]
    assert list(result["locations"][0]) == ["physicalLocation"]


@pytest.mark.parametrize(
    ("severity", "level"),
    [(Severity.ERROR, "error"), (Severity.WARNING, "warning"), (Severity.INFO, "note")],
)
def test_sarif_maps_severity(severity: Severity, level: str) -> None:
    assert sarif_run(finding(severity=severity))["results"][0]["level"] == level


def test_sarif_documents_each_reported_rule() -> None:
    found = [finding(reason=reason) for reason in (Reason.LOCK_STALE, Reason.INVALID_SPEC, Reason.LOCK_STALE)]
    run = sarif_run(*found)
    rules = run["tool"]["driver"]["rules"]
    assert [rule["id"] for rule in rules] == ["InvalidSpec", "LockStale"]
    assert [rules[result["ruleIndex"]]["id"] for result in run["results"]] == [
        result["ruleId"] for result in run["results"]
    ]
    assert rules[1]["help"]["text"] == EXPLANATIONS[Reason.LOCK_STALE].fix
    assert rules[1]["shortDescription"]["text"] == EXPLANATIONS[Reason.LOCK_STALE].summary


@pytest.mark.parametrize("path", ["a b/ü.yaml", "a%20b.yaml", "a:b.yaml", "a?b#c.yaml", "tab\tline\n.yaml"])
def test_sarif_encodes_path_as_relative_uri(path: str) -> None:
    [result] = sarif_run(finding(path=path))["results"]
    uri = result["locations"][0]["physicalLocation"]["artifactLocation"]["uri"]
    assert re.fullmatch(r"(?:[A-Za-z0-9._~/-]|%[0-9A-F]{2})+", uri)
    assert unquote(uri) == path


@pytest.mark.parametrize("text", HOSTILE)
def test_sarif_message_cannot_contain_links(text: str) -> None:
    [result] = sarif_run(finding(text))["results"]
    assert "](" not in result["message"]["text"]


def test_sarif_marks_invalid_config_as_failed_run() -> None:
    assert sarif_run(finding())["invocations"] == [{"executionSuccessful": True}]
    assert sarif_run(finding(reason=Reason.CONFIG_INVALID))["invocations"] == [{"executionSuccessful": False}]
    assert sarif_run()["results"] == []


def test_sarif_counts_results_over_the_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    assert MAX_SARIF_RESULTS == 25_000
    monkeypatch.setattr("kagent_render.common.diagnostics.ci.MAX_SARIF_RESULTS", 100)
    run = sarif_run(*many(100, Severity.WARNING), *many(5))
    assert len(run["results"]) == 100
    assert [result["level"] for result in run["results"][:6]] == ["error"] * 5 + ["warning"]
    [notification] = run["invocations"][0]["toolExecutionNotifications"]
    assert notification["message"]["text"].startswith("5 ")
    fingerprints = {result["partialFingerprints"]["kagentRender/v1"] for result in run["results"]}
    assert len(fingerprints) == 100


@pytest.fixture(scope="module")
def schema() -> Any:
    """Load the OASIS schema from the go-sarif module."""
    source = (
        go_oracle_module("reports", "github.com/owenrumney/go-sarif/v3") / "pkg/report/v210/sarif/schema.go"
    )
    _, text, _ = source.read_text(encoding="utf-8").split("`")
    return json.loads(text)


@pytest.mark.oracle
@pytest.mark.parametrize(
    "findings",
    [
        pytest.param([], id="none"),
        pytest.param([finding(pair=PAIR, hint="x"), finding(object=None, field=None)], id="ordinary"),
        pytest.param(hostile(), id="hostile"),
        pytest.param([finding(reason=reason) for reason in Reason], id="every reason"),
        pytest.param(many(MAX_SARIF_RESULTS + 1), id="too many"),
    ],
)
def test_sarif_conforms_to_official_schema(schema: Any, findings: list[LocatedDiagnostic]) -> None:
    jsonschema.Draft4Validator.check_schema(schema)
    format_checker = jsonschema.Draft4Validator.FORMAT_CHECKER
    document = sarif(*findings)
    document["runs"][0]["results"] = document["runs"][0]["results"][:100]
    jsonschema.Draft4Validator(schema, format_checker=format_checker).validate(document)


@pytest.mark.oracle
def test_official_schema_rejects_invalid_sarif(schema: Any) -> None:
    document = sarif(finding())
    document["runs"][0]["results"][0]["level"] = "fatal"
    with pytest.raises(jsonschema.ValidationError):
        jsonschema.Draft4Validator(schema).validate(document)
