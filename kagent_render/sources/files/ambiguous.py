"""Warn about unquoted values that kubectl and kustomize read differently.

The two use different YAML libraries. For kubectl, `yes` is a boolean and `2024-10-21` is that text. For
kustomize, and therefore for Flux, `yes` is text and the date becomes `2024-10-21T00:00:00Z`. Azure's API
versions are such dates. Following kustomize would only put the broken version into the lock, so we ask the
author for a spelling that has one meaning. The YAML reader records such values while it parses a file.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document
from kagent_render.common.formats.yaml_reader import YAMLDocument, read_valid_yaml
from kagent_render.common.formats.yaml_scalars import BOOLEAN_WORDS, KEYWORDS, to_json_key
from kagent_render.manifests.objects import extract_objects

_CANDIDATE: Final = re.compile(
    rb"[yYnNoO-](?<![a-z].)"  # A search that starts at each space would take twice as long.
    rb"(?:(?<=[\s\[{,:]\w)(?i:es|o|n|ff)?[ \t]*+(?:[\r\n#,:\]}]|\Z)|(?<=[\s\[{,:]\d{4}-)\d\d?-\d)"
)
"""Matches whatever may be such a word or date, so that a file without any need not be parsed."""
_SECTIONS: Final = (("spec",), ("data",), ("metadata", "labels"))
"""The parts of an object that can affect an agent. kustomize keeps the text of annotations as it is."""


@dataclass(frozen=True, slots=True)
class AmbiguousValue:
    """An ambiguous key or value of an object. It matters only if an agent uses that object."""

    document: Document
    field: FieldPath
    text: str

    def report(self) -> Diagnostic:
        """Build the warning."""
        text = self.text
        if text in BOOLEAN_WORDS:
            message = (
                f"kubectl reads an unquoted `{text}` as a boolean, but kustomize and Flux read it as text"
            )
            hint = f'write `"{text}"` for the text, or `{to_json_key(KEYWORDS[text])}` for the boolean'
        else:
            message = "kustomize and Flux rewrite an unquoted date as a full timestamp, but kubectl does not"
            hint = "put the date in quotes"
        return self.document.diagnostic(
            Reason.VALUE_AMBIGUOUS, self.field, message, hint=hint, severity=Severity.WARNING
        )


def list_ambiguous(path: str, contents: Iterable[YAMLDocument]) -> list[AmbiguousValue]:
    """Return the ambiguous keys and values in those objects of a parsed file that the renderer uses."""
    found = []
    for content in contents:
        if not content.ambiguous:
            continue
        for document in extract_objects(path, content):
            sections = [document.prefix + section for section in _SECTIONS]
            for field, text in content.ambiguous:
                if any(field[: len(section)] == section for section in sections):
                    found.append(AmbiguousValue(document, field[len(document.prefix) :], text))
    return found


def search_ambiguous(path: str, data: bytes) -> list[AmbiguousValue]:
    """Do the same as `list_ambiguous`, for a file that has not been parsed."""
    return list_ambiguous(path, read_valid_yaml(data)) if _CANDIDATE.search(data) else []
