"""Property tests: arbitrary registry input is either parsed or rejected with a printable OciError."""

from __future__ import annotations

import copy
import json
from collections.abc import Callable
from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from kagent_render.artifacts.oci.manifest import ImageIndex, parse_document, parse_platform, select_manifest
from kagent_render.manifests.oci_errors import OciError
from kagent_render.manifests.oci_reference import parse_reference
from tests.render.artifacts.oci.documents import INDEX, MANIFEST, TAR

DIGEST = f"sha256:{'a' * 64}"
LAYER = {"mediaType": TAR, "digest": DIGEST, "size": 3, "annotations": {"a": "b"}, "urls": ["https://a"]}
IMAGE = {"schemaVersion": 2, "mediaType": MANIFEST, "config": LAYER, "layers": [LAYER, LAYER]}
PLATFORM = {"platform": {"os": "linux", "architecture": "amd64", "variant": "v2"}}
LIST = {"schemaVersion": 2, "mediaType": INDEX, "manifests": [LAYER | PLATFORM, LAYER]}
anything = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False) | st.text(),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(), inner, max_size=3),
    max_leaves=6,
)


def list_paths(value: Any, path: tuple[Any, ...] = ()) -> list[tuple[Any, ...]]:
    """Return the path of every nested value in a JSON document."""
    items = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    return [found for key, child in items for found in [(*path, key), *list_paths(child, (*path, key))]]


@st.composite
def corrupted(draw: st.DrawFn, *values: Any) -> Any:
    """Draw one of `values` and replace up to three nested values."""
    value = copy.deepcopy(draw(st.sampled_from(values)))
    for _ in range(draw(st.integers(1, 3))):
        *path, last = draw(st.sampled_from(list_paths(value) or [("a",)]))
        inner = value
        for key in path:
            inner = inner[key]
        inner[last] = draw(anything)
    return value


def error_message(work: Callable[[], object]) -> str:
    """Return the message of the OciError that `work` raises, or an empty string."""
    try:
        work()
    except OciError as error:
        return error.message
    return ""


def read(data: bytes) -> None:
    document = parse_document(data)
    if isinstance(document, ImageIndex):
        select_manifest(document.manifests, parse_platform("linux/amd64"))


@given(corrupted(IMAGE, LIST) | anything)
def test_random_document_is_read_or_rejected(value: Any) -> None:
    data = json.dumps(value).encode()
    assert error_message(lambda: read(data)).isprintable()


@given(st.binary())
def test_random_bytes_are_rejected(data: bytes) -> None:
    assert error_message(lambda: read(data))


@given(st.text() | st.from_regex(r"[a-z.:/\[\]A-Z@_-]{0,40}(:[a-z]{0,5})?", fullmatch=True))
def test_random_reference_is_read_or_rejected(name: str) -> None:
    assert error_message(lambda: parse_reference(f"{name}@{DIGEST}")).isprintable()
