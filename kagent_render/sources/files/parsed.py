"""Keep the YAML documents of a project's manifests, so that later steps need not parse them again."""

from __future__ import annotations

import hashlib

from kagent_render.common.formats.yaml_reader import YAMLDocument


class ParsedTexts:
    """The documents of some valid YAML texts. Callers must not modify them.

    A text is found by its digest, so it does not matter which file or version of the repository has it.
    """

    def __init__(self) -> None:
        self._documents: dict[bytes, list[YAMLDocument]] = {}

    def add(self, text: bytes, documents: list[YAMLDocument]) -> None:
        """Keep what the strict reader has returned for a text. The lenient reader would return the same."""
        self._documents[hashlib.sha256(text).digest()] = documents

    def include(self, other: ParsedTexts) -> None:
        """Add all texts of `other`."""
        self._documents.update(other._documents)

    def find(self, text: bytes) -> list[YAMLDocument] | None:
        """Return the documents of a text, or None if they were not kept."""
        return self._documents.get(hashlib.sha256(text).digest())
