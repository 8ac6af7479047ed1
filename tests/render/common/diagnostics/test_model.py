"""Field paths, deduplication and conditions of diagnostics."""

from __future__ import annotations

import pytest

from kagent_render.common.diagnostics.model import (
    Diagnostic,
    FieldPath,
    ObjectRef,
    PairRef,
    SourcePosition,
    deduplicate,
    format_field,
)
from kagent_render.common.diagnostics.reasons import Condition, Reason

TEMPLATE = ObjectRef("kagent.dev/v1alpha2", "AgentTemplate", "team", "a")


@pytest.mark.parametrize(
    ("path", "text"),
    [
        ((), ""),
        (("spec", "tools", 1, "agent", "templateRef", "name"), "spec.tools[1].agent.templateRef.name"),
        (("metadata", "labels", "example.com/runtime"), "metadata.labels[example.com/runtime]"),
    ],
)
def test_formats_field_path_like_kubernetes(path: FieldPath, text: str) -> None:
    assert format_field(path) == text


def test_deduplicates_by_reason_object_and_field() -> None:
    position = SourcePosition("a.yaml", 3, 1)
    diagnostic = Diagnostic(
        Reason.NOT_ADMITTED, "m", object=TEMPLATE, field="metadata.labels", source=position
    )
    again = diagnostic.with_pair(PairRef("team", "h", "b"))
    other = Diagnostic(Reason.NOT_INCLUDED, "m", object=TEMPLATE, field="metadata.labels", source=position)
    assert deduplicate([diagnostic, again, other]) == [diagnostic, other]


def capability_error(message: str, harness: str, template: str = "a") -> Diagnostic:
    position = SourcePosition("a.yaml", 3, 1)
    diagnostic = Diagnostic(
        Reason.CAPABILITY_UNSUPPORTED, message, object=TEMPLATE, field="spec", source=position
    )
    return diagnostic.with_pair(PairRef("team", harness, template))


def test_keeps_distinct_capability_errors_per_harness() -> None:
    first, other = (
        capability_error("one record denies it", "h"),
        capability_error("another record denies it", "i"),
    )
    more = [
        capability_error("one record denies it and more", "h", "b"),
        capability_error("one record denies it", "j"),
    ]
    assert deduplicate([first, other, *more]) == [first, other]


def test_reason_maps_to_condition() -> None:
    assert Reason.YAML_INVALID.condition is None
    assert Reason.NOT_ADMITTED.condition is Condition.ACCEPTED
    assert Reason.CYCLE_DETECTED.condition is Condition.RESOLVED_REFS
    assert Reason.VOLUME_REQUIRED.condition is Condition.COMPATIBLE
    assert Reason.LOCK_STALE.condition is Condition.PREPARED
