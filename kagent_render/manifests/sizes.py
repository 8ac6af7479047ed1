"""Refuse a manifest that is far larger than any agent needs.

Such a manifest is a mistake, such as a log that was pasted into a prompt, or a script that generated too
much. Most fields have lower limits of their own, but later steps reach those only after copying and searching
the whole manifest many times, and the agents of kagent 0.x have none. So this check comes first.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.common.formats.fields import walk_strings

MAX_MANIFEST_LENGTH: Final = 1536 * 1024
"""In characters. By default, etcd stores no object with more bytes than this."""

MAX_MANIFEST_STRINGS: Final = 20_000
"""Counts keys as well as values. An agent that fills every list of its schema needs about a third of this."""


def check_size(document: Document) -> list[Diagnostic]:
    """Report a manifest that has too much text or too many entries, at the field that holds most of them."""
    # One ConfigMap may hold the prompts of many agents without ever being applied to a cluster. Each agent
    # reads only its own keys, so the values are measured one by one.
    if document.ref.kind == "ConfigMap":
        errors = []
        for key, value in as_mapping(document.value.get("data")).items():
            if (size := _count_characters(value)) > MAX_MANIFEST_LENGTH:
                errors.append(_report_length(document, ("data", key), "this value", size))
        return errors

    subject = f"this {document.ref.kind}"
    if (size := _count_characters(document.value)) > MAX_MANIFEST_LENGTH:
        field = _find_bulk(document.value, _count_characters, size)
        return [_report_length(document, field, subject, size)]
    if (count := _count_strings(document.value)) > MAX_MANIFEST_STRINGS:
        message = f"{subject} has {count:,} keys and values, but the limit is {MAX_MANIFEST_STRINGS:,}"
        field = _find_bulk(document.value, _count_strings, count)
        hint = "remove entries; docs/reference/manifests.md#limits says how many fit"
        return [document.diagnostic(Reason.INVALID_SPEC, field, message, hint=hint, sensitive=True)]
    return []


def _count_characters(value: Any) -> int:
    return sum(map(len, walk_strings(value, with_keys=True)))


def _count_strings(value: Any) -> int:
    return len(list(walk_strings(value, with_keys=True)))


def _find_bulk(value: Any, measure: Callable[[Any], int], total: int) -> FieldPath:
    """Return the innermost field that holds more than half of `total`, which is what `measure` counted."""
    children = dict(enumerate(value)) if isinstance(value, list) else as_mapping(value)
    for step, child in children.items():
        if measure(child) > total / 2:
            return (step, *_find_bulk(child, measure, total))
    return ()


def _report_length(document: Document, field: FieldPath, subject: str, size: int) -> Diagnostic:
    return document.diagnostic(
        Reason.REVISION_TOO_LARGE,
        field,
        f"{subject} has {size:,} characters, but a Kubernetes object can hold only 1.5 MiB",
        hint="shorten the text; long instructions belong in a skill",
        sensitive=True,
    )
