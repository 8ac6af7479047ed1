"""Source positions of objects that were loaded from the cache."""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING

import pytest

from kagent_render.common.formats.document import Document
from kagent_render.common.fs import MemoryFiles
from kagent_render.manifests.objects import CachedFile, CachedLocator, read_objects

if TYPE_CHECKING:
    from kagent_render.common.diagnostics.model import FieldPath


TEXT = b"""\
apiVersion: kagent.dev/v1alpha2
kind: Harness
spec: {}
---
kind: Unknown
---
apiVersion: v1
kind: List
items:
- apiVersion: v1
  kind: ConfigMap
  data:
    one: |
      a
- apiVersion: v1
  kind: ConfigMap
  data: {two: b}
"""


def load_cached(contents: bytes | None) -> list[Document]:
    """Return the cached objects of TEXT, backed by a file that now has the given contents."""
    reader = MemoryFiles({"a.yaml": contents} if contents is not None else {})
    file = CachedFile(reader, "a.yaml", hashlib.sha256(TEXT).hexdigest())
    return [
        Document(read.path, read.value, CachedLocator(file, number), read.prefix)
        for number, read in enumerate(read_objects("a.yaml", TEXT))
    ]


FIELDS: list[tuple[int, FieldPath]] = [
    (0, ("spec",)),
    (0, ("spec", "missing")),
    (1, ("data", "one")),
    (2, ("data", "two")),
    (2, ()),
]


@pytest.mark.parametrize(("number", "field"), FIELDS)
def test_cached_positions_match_parsed_positions(number: int, field: FieldPath) -> None:
    read = read_objects("a.yaml", TEXT)[number]
    assert load_cached(TEXT)[number].position(field) == read.position(field)
    assert load_cached(TEXT)[number].text_position(field, 1, 1) == read.text_position(field, 1, 1)


@pytest.mark.parametrize(
    "contents", [None, TEXT + b"# more\n", b"", b"{"], ids=["gone", "more", "empty", "bad"]
)
def test_changed_file_falls_back_to_first_line(contents: bytes | None) -> None:
    position = load_cached(contents)[1].position(("data", "one"))
    assert (position.line, position.column) == (1, 1)
    assert load_cached(contents)[1].text_position(("data", "one"), 1, 1) == position
