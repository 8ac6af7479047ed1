"""Collect the manifests in the examples, golden repositories and documentation."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

from kagent_render.agentplugin.status import is_valid_name
from kagent_render.common.formats.yaml_reader import YAMLInvalidError
from kagent_render.manifests.decoding import decode_documents
from tests.docs.markdown import code_blocks, read_page
from tests.sample_manifests import read_objects
from tests.support import REPOSITORY

if TYPE_CHECKING:
    from kagent_render.common.formats.document import Document


_DIRECTORIES = ("examples", "tests/golden/repositories")


def committed_files() -> list[Path]:
    """Return all YAML source files, excluding rendered ones."""
    found = [path for directory in _DIRECTORIES for path in (REPOSITORY / directory).rglob("*.yaml")]
    return sorted(path for path in found if "rendered" not in path.parts and ".kagent" not in path.parts)


def valid_manifests() -> list[Document]:
    """Return the manifests that pass validation on their own."""
    return [
        document
        for document in committed_manifests()
        if not any(diagnostic.is_error for diagnostic in decode_documents([document])[1])
        and (document.ref.kind != "AgentPlugin" or is_valid_name(document.ref.name or ""))
    ]


def committed_manifests() -> Iterator[Document]:
    """Yield the supported objects from all source files and the manifest reference."""
    for path in committed_files():
        try:
            yield from read_objects(str(path.relative_to(REPOSITORY)), path.read_bytes())
        except YAMLInvalidError:
            continue  # Some fixtures are deliberately invalid.
    for fence in code_blocks(read_page("docs/reference/manifests.md"), "yaml"):
        yield from read_objects(fence.path or "docs/reference/manifests.md", fence.text.encode())
