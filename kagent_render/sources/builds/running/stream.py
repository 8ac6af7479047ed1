"""Split the YAML that kustomize or Helm prints into documents, and parse those into objects."""

from __future__ import annotations

import re
from typing import Final

from kagent_render.common.diagnostics.model import SourcePosition
from kagent_render.common.formats.document import Document
from kagent_render.common.formats.yaml_reader import YAMLInvalidError
from kagent_render.manifests.objects import unwrap_lists
from kagent_render.sources.builds.problems import BuildError
from kagent_render.sources.files.checkout import read_shared

_SEPARATOR: Final = re.compile(r"^---[ \t]*\r?\n", re.MULTILINE)
"""Matches the `---` line between two YAML documents."""


def split_stream(output: str) -> list[str]:
    """Split the output of kustomize or Helm into its YAML documents."""
    return _SEPARATOR.split(output)


def parse_built(text: str, path: str) -> list[Document]:
    """Parse one built YAML document that came from the project's file `path`, or raise `BuildError`."""
    try:
        parsed = read_shared(text.encode())
    except YAMLInvalidError as error:
        raise BuildError.at(
            SourcePosition(path, 1, 1),
            f"an object that is built from this file is not valid YAML: {error.message}",
            "check the values that are substituted into it",
        ) from None
    return [item for document in parsed for item in unwrap_lists(path, document.value, document.locator)]
