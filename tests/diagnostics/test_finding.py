"""GitHub annotations, GitLab Code Quality reports and SARIF."""

from __future__ import annotations

import dataclasses

from hypothesis import given
from hypothesis import strategies as st

from kagent_render.diagnostics.ci import MAX_MESSAGE_LENGTH, Finding, compute_fingerprints, sort_by_severity
from kagent_render.diagnostics.model import Severity
from kagent_render.diagnostics.reasons import Reason
from tests.diagnostics.hostile import PAIR, finding, hostile

ORDINARY = finding()
OTHERS = {
    "reason": finding(reason=Reason.INVALID_SPEC),
    "path": finding(path="team/other.yaml"),
    "field": finding(field="spec.y"),
    "object": finding(object=None),
    "pair": finding(pair=PAIR),
}


def test_fingerprint_ignores_position_and_wording() -> None:
    moved = finding("the field `x` is still unknown", line=70, column=1, hint="remove it")
    assert compute_fingerprints([moved]) == compute_fingerprints([ORDINARY])


def test_fingerprint_depends_on_reason_path_field_object_and_pair() -> None:
    known = {compute_fingerprints([other])[0] for other in (ORDINARY, *OTHERS.values())}
    assert len(known) == 1 + len(OTHERS)


@given(st.lists(st.sampled_from([ORDINARY, *OTHERS.values()]), max_size=12))
def test_fingerprints_are_unique_within_a_report(chosen: list[Finding]) -> None:
    found = [dataclasses.replace(item, line=line) for line, item in enumerate(chosen, 1)]
    assert len(set(compute_fingerprints(found))) == len(found)


@given(st.permutations([finding(severity=s, path=p) for s in Severity for p in ("a", "b")]))
def test_sort_order_is_independent_of_input_order(findings: list[Finding]) -> None:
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
