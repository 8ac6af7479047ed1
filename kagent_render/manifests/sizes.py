"""Refuse a manifest that is far larger than any agent needs.

Such a manifest is a mistake, such as a log that was pasted into a prompt, or a script that generated too
much. Most fields have lower limits of their own, but later steps reach those only after copying and searching
the whole manifest many times, and the agents of kagent 0.x have none. So this check comes first.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final
from weakref import WeakKeyDictionary

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath, SourcePosition, format_field
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.common.formats.fields import get_field, walk_strings

MAX_MANIFEST_LENGTH: Final = 1_600_000
"""In characters. This is just above the 1.5 MiB that etcd stores for one object by default."""

MAX_MANIFEST_STRINGS: Final = 20_000
"""Keys count too. An agent with 50 servers, and with 50 tools from each, has about 3,000."""

_SEE_LIMITS: Final = "(see docs/reference/manifests.md#limits)"
_SHORTEN: Final = (
    "shorten this text, or move it into a skill; lower limits may apply too,"
    f" such as 256 KiB for an agent's prompts {_SEE_LIMITS}"
)

_ERRORS: Final = WeakKeyDictionary[Document, tuple[Diagnostic, ...]]()
"""The result for each manifest. Several steps ask for it, and measuring a huge manifest takes a while."""


def check_size(document: Document) -> list[Diagnostic]:
    """Report a manifest that has too much text or too many entries, at the field that holds most of them."""
    if document not in _ERRORS:
        _ERRORS[document] = tuple(_measure(document))
    return list(_ERRORS[document])


def _measure(document: Document) -> list[Diagnostic]:
    # One ConfigMap may hold the prompts of many agents without ever being applied to a cluster, so its
    # total size says nothing about a mistake.
    if document.ref.kind == "ConfigMap":
        errors = []
        for key, value in as_mapping(document.value.get("data")).items():
            if (length := _count_characters(value)) > MAX_MANIFEST_LENGTH:
                errors.append(_report_field(document, ("data", key), "this value", length))
        return errors

    subject, copied = f"this {document.ref.kind}", select_copied(document)
    strings = list(walk_strings(copied, with_keys=True))
    if (length := sum(map(len, strings))) > MAX_MANIFEST_LENGTH:
        return [_report_field(document, _find_bulk(copied, _count_characters, length), subject, length)]
    if (count := len(strings)) > MAX_MANIFEST_STRINGS:
        error = document.diagnostic(
            Reason.INVALID_SPEC,
            _find_bulk(copied, _count_strings, count),
            f"{subject} has too many entries: {count:,} keys and strings in all,"
            f" but the limit is {MAX_MANIFEST_STRINGS:,}",
            hint=f"remove entries here; most lists have far lower limits {_SEE_LIMITS}",
            sensitive=True,
        )
        return [error]
    return []


def select_copied(document: Document) -> dict[str, Any]:
    """Return the free-form parts of one of kagent's objects that a lock can copy.

    An object that was exported from a cluster also has a `status`, which may list thousands of tools.
    """
    annotations = get_field(document.value, "metadata", "annotations")
    return {"metadata": {"annotations": annotations}, "spec": document.value.get("spec")}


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


def report_length(position: SourcePosition, field: FieldPath, subject: str, length: int) -> Diagnostic:
    """Report an oversized text that is not yet part of an object. `subject` is, for example, "this value"."""
    return Diagnostic(
        Reason.REVISION_TOO_LARGE,
        _describe_length(subject, length),
        hint=_SHORTEN,
        field=format_field(field) or None,
        source=position,
        sensitive=True,
    )


def _report_field(document: Document, field: FieldPath, subject: str, length: int) -> Diagnostic:
    message = _describe_length(subject, length)
    return document.diagnostic(Reason.REVISION_TOO_LARGE, field, message, hint=_SHORTEN, sensitive=True)


def _describe_length(subject: str, length: int) -> str:
    return f"{subject} has {length:,} characters, but the limit is {MAX_MANIFEST_LENGTH:,}"
