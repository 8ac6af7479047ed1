"""Warn about unquoted values that kubectl and kustomize read differently.

The two use different YAML libraries. For kubectl, `yes` is a boolean and `2024-10-21` is that text. For
kustomize, and therefore for Flux, `yes` is text and the date becomes `2024-10-21T00:00:00Z`. Azure's API
versions are such dates. Following kustomize would only put the broken version into the lock, so we ask the
author for a spelling that has one meaning.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from typing import Any, Final

import yaml

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document
from kagent_render.common.formats.yaml_reader import read_valid_yaml
from kagent_render.common.formats.yaml_scalars import KEYWORDS, is_timestamp
from kagent_render.manifests.objects import extract_objects
from kagent_render.sources.files.parsed import ParsedTexts

_BOOLEAN_WORDS: Final = {
    word: str(value).lower()
    for word, value in KEYWORDS.items()
    if isinstance(value, bool) and word.lower() not in ("true", "false")
}
"""Maps the words that only YAML 1.1 takes for booleans, such as `yes` and `off`, to `true` or `false`."""
_CANDIDATE: Final = re.compile(
    rb"[yYnNoO-](?<![a-z].)"  # A search that starts at each space would take twice as long.
    rb"(?:(?<=[\s\[{,:]\w)(?i:es|o|n|ff)?[ \t]*+(?:[\r\n#,:\]}]|\Z)|(?<=[\s\[{,:]\d{4}-)\d\d?-\d)"
)
_CANONICAL_TIME: Final = re.compile(
    r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{0,8}[1-9])?(Z|[-+](?!00:00)\d\d:\d\d)"
)
"""Matches a time such as `2024-10-21T10:00:00Z`, which kustomize writes back unchanged."""
_SECTIONS: Final = (("spec",), ("data",), ("metadata", "labels"))
"""The parts of an object that can affect an agent. kustomize keeps the text of annotations as it is."""


def may_be_ambiguous(data: bytes) -> bool:
    """Return False if a quick search shows that `check_unquoted` would find nothing in a file."""
    return _CANDIDATE.search(data) is not None


def check_unquoted(
    path: str, data: bytes, is_used: Callable[[Document], bool], known: ParsedTexts
) -> Iterator[Diagnostic]:
    """Warn about each ambiguous key and value, in those objects of a file for which `is_used` is true."""
    if not may_be_ambiguous(data) or not (documents := known.find(data) or read_valid_yaml(data)):
        return
    # A parsed value does not say whether it had quotes, but the parser's events do.
    events = yaml.parse(data, yaml.CBaseLoader)
    next(events)  # The start of the stream.
    for parsed in documents:
        next(events)  # The start of the document.
        found = list(_find_ambiguous(next(events), events, ()))
        next(events)  # Its end.
        for document in filter(is_used, extract_objects(path, parsed)):
            sections = [document.prefix + section for section in _SECTIONS]
            for field, text in found:
                if any(field[: len(section)] == section for section in sections):
                    yield _report(document, field[len(document.prefix) :], text)


def _find_ambiguous(event: Any, events: Iterator[Any], field: FieldPath) -> Iterator[tuple[FieldPath, str]]:
    """Consume the node that starts with `event`, and yield the path and text of each ambiguous scalar."""
    if _is_ambiguous(event):
        yield field, event.value
    if not isinstance(event, yaml.CollectionStartEvent):
        return
    for index, child in enumerate(events):
        if isinstance(child, yaml.CollectionEndEvent):
            return
        if isinstance(event, yaml.SequenceStartEvent):
            yield from _find_ambiguous(child, events, (*field, index))
            continue
        key = child.value if isinstance(child, yaml.ScalarEvent) else f"*{child.anchor}"
        if _is_ambiguous(child):
            key = _BOOLEAN_WORDS.get(key, key)  # Our reader has stored the key `y` as `true`.
            yield (*field, key), child.value
        yield from _find_ambiguous(next(events), events, (*field, key))


def _is_ambiguous(event: Any) -> bool:
    if not isinstance(event, yaml.ScalarEvent) or event.style or event.tag:
        return False
    text = event.value
    return text in _BOOLEAN_WORDS or (is_timestamp(text) and not _CANONICAL_TIME.fullmatch(text))


def _report(document: Document, field: FieldPath, text: str) -> Diagnostic:
    if boolean := _BOOLEAN_WORDS.get(text):
        message = f"kubectl reads an unquoted `{text}` as a boolean, but kustomize and Flux read it as text"
        hint = f'write `"{text}"` for the text, or `{boolean}` for the boolean'
    else:
        message = "kustomize and Flux rewrite an unquoted date as a full timestamp, but kubectl does not"
        hint = "put the date in quotes"
    return document.diagnostic(Reason.VALUE_AMBIGUOUS, field, message, hint=hint, severity=Severity.WARNING)
