from __future__ import annotations

import json
import re
from typing import Any
from urllib.parse import unquote

import jsonschema
import pytest

from kagent_render.diagnostics.ci import MAX_SARIF_RESULTS, Finding, format_sarif, load_explanations
from kagent_render.diagnostics.model import Severity
from kagent_render.diagnostics.reasons import Reason
from tests.diagnostics.hostile import HOSTILE, PAIR, finding, hostile, many
from tests.support import go_oracle_module

DOCS_URL = "https://example.com/docs"
EXPLANATIONS = load_explanations()


def sarif(*findings: Finding, pages: str | None = DOCS_URL) -> Any:
    return json.loads(format_sarif(findings, EXPLANATIONS, "1.2.3", pages))


def sarif_run(*findings: Finding) -> Any:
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
        "properties": {"pair": "team/runtime/lead"},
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
    assert rules[1]["helpUri"] == "https://example.com/docs/reference/reasons.md#lockstale"
    assert rules[1]["help"]["text"] == EXPLANATIONS[Reason.LOCK_STALE].fix
    assert rules[1]["shortDescription"]["text"] == EXPLANATIONS[Reason.LOCK_STALE].summary


def test_sarif_omits_help_uri_without_docs_url() -> None:
    assert "helpUri" not in format_sarif([finding()], EXPLANATIONS, "1.2.3")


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
    monkeypatch.setattr("kagent_render.diagnostics.ci.MAX_SARIF_RESULTS", 100)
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
def test_sarif_conforms_to_official_schema(schema: Any, findings: list[Finding]) -> None:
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
