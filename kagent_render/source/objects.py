"""Which objects of a YAML stream are input.

A file whose objects are known without reading them, until somebody asks where a field is written.
"""

from __future__ import annotations

import difflib
import hashlib
from dataclasses import dataclass
from functools import cached_property
from typing import TYPE_CHECKING, Final

from kagent_render.formats.document import Document
from kagent_render.formats.yaml_reader import read_yaml
from kagent_render.fs import ReadError

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kagent_render.diagnostics.model import FieldPath
    from kagent_render.formats.document import Locator
    from kagent_render.formats.yaml_reader import YAMLDocument
    from kagent_render.fs import Reader


PRIMARY_KINDS: Final = frozenset(
    (
        *(
            ("kagent.dev", kind)
            for kind in ("Harness", "AgentTemplate", "ModelConfig", "RemoteMCPServer", "MCPServer")
        ),
        *(("kubeagents.x-k8s.io", kind) for kind in ("AgentPlugin", "PlatformAgent")),
        ("render.kagent.dev", "CapabilityRecord"),
        ("render.kagent.dev", "InUse"),
    )
)
"""Group and kind of what is ours to judge."""

SUPPORTING_KINDS: Final = frozenset(
    (
        ("", "ConfigMap"),
        ("", "Secret"),
        ("external-secrets.io", "ExternalSecret"),
        ("bitnami.com", "SealedSecret"),
    )
)
"""Group and kind of what our own objects refer to; other programs' input may look like it."""
_MAX_KIND_LENGTH: Final = 63
_KIND_SIMILARITY: Final = 0.85
_LIST_GROUPS: Final = frozenset(("", "kagent.dev", "kubeagents.x-k8s.io"))

_PRIMARY_GROUPS: Final = frozenset(group for group, _ in PRIMARY_KINDS)


def read_objects(path: str, data: bytes) -> list[Document]:
    """The objects of all documents of a file, in order; raises YAMLInvalidError."""
    return [found for document in read_yaml(data) for found in extract_objects(path, document)]


def extract_objects(path: str, document: YAMLDocument) -> Iterator[Document]:
    """The objects of one YAML document, Lists unwrapped, that are of a kind we read."""
    return _unwrap(path, document.value, document.locator, ())


def _unwrap(path: str, value: object, locator: Locator, prefix: FieldPath) -> Iterator[Document]:
    if not isinstance(value, dict):
        return
    version, kind = value.get("apiVersion"), value.get("kind")
    if not isinstance(version, str) or not isinstance(kind, str):
        return
    group = version.rpartition("/")[0]
    items = value.get("items")
    if kind.endswith("List") and group in _LIST_GROUPS and isinstance(items, list):
        for index, item in enumerate(items):
            yield from _unwrap(path, item, locator, (*prefix, "items", index))
    elif _is_input(group, kind) and (group or version == "v1"):
        yield Document(path, value, locator, prefix)


def suggest_kind(group: str, kind: str) -> str | None:
    """The kind of ours that a misspelt `kind` was meant to be; other kinds of our groups are not ours."""
    if len(kind) > _MAX_KIND_LENGTH or (group, kind) in PRIMARY_KINDS:
        return None
    known = sorted(own for own_group, own in PRIMARY_KINDS if own_group == group)
    return next(iter(difflib.get_close_matches(kind, known, n=1, cutoff=_KIND_SIMILARITY)), None)


def _is_input(group: str, kind: str) -> bool:
    if (group, kind) in PRIMARY_KINDS or (group, kind) in SUPPORTING_KINDS:
        return True
    return group in _PRIMARY_GROUPS and suggest_kind(group, kind) is not None


class CachedFile:
    """One file of known bytes, by their SHA-256."""

    def __init__(self, reader: Reader, path: str, digest: str) -> None:
        self._reader = reader
        self._path = path
        self._digest = digest

    @cached_property
    def documents(self) -> list[Document]:
        """The file's objects, read now; none where the file is no longer what it was."""
        try:
            data = self._reader.read(self._path)
        except ReadError:
            return []
        return read_objects(self._path, data) if hashlib.sha256(data).hexdigest() == self._digest else []


@dataclass(frozen=True, slots=True, eq=False)
class CachedLocator:
    """Locates the fields of the object `number` of a known file; the file's start where that has changed."""

    file: CachedFile
    number: int

    def locate(self, field: FieldPath) -> tuple[int, int]:
        """The place of a mapping entry's key, or of a list item's first character."""
        documents = self.file.documents
        return documents[self.number].locator.locate(field) if documents else (1, 1)

    def locate_literal(self, field: FieldPath) -> tuple[int, int] | None:
        """The first line of a literal block's text, and the indentation of its lines."""
        documents = self.file.documents
        return documents[self.number].locator.locate_literal(field) if documents else None
