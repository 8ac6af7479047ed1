"""Apply a conversion to manifests and Helm templates, in memory.

Nothing may be written until the whole migration is verified, and verifying it means building the edited
files. `PendingEdits` therefore collects the new content of each file, and can show a project that content as
if it were on disk. `convert_manifests` makes the first of those edits: it replaces each 0.x document with its
1.0 objects, and keeps the comments and the other documents of the file.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, Final

import ruamel.yaml.error
import yaml

from kagent_render.common.diagnostics.model import FieldPath
from kagent_render.common.errors import RenderError
from kagent_render.common.formats.yaml_reader import read_yaml
from kagent_render.common.values import group_by
from kagent_render.manifests.objects import get_field, get_list
from kagent_render.migrate.conversion import ConvertedObject
from kagent_render.migrate.objects import SourceObject
from kagent_render.pipeline.projects import OpenedProject
from kagent_render.sources.files.edits import EditedFiles, FileEdit
from kagent_render.sources.files.rewrite import Replacement, add_styles, format_document, rewrite_documents

YAML_DOCUMENT: Final = re.compile(r"(?ms)^(?!---).*?(?=^---|\Z)")
"""Matches the text between `---` lines, in a file that need not be valid YAML, such as a Helm template."""


class PendingEdits:
    """The pending edits to the repository that contains `project`. Paths are absolute."""

    def __init__(self, project: OpenedProject) -> None:
        self._files = project.repository_files
        self._base = project.repository or Path(project.directory.anchor)
        self._before: dict[Path, bytes] = {}
        self._after: dict[Path, bytes | None] = {}

    @property
    def edits(self) -> list[FileEdit]:
        """The files whose content has changed."""
        edits = (FileEdit(path, self._before[path], after) for path, after in sorted(self._after.items()))
        return [edit for edit in edits if edit.before != edit.after]

    def exists(self, path: Path) -> bool:
        """Return whether a path is a regular file in the repository."""
        return path.is_relative_to(self._base) and path != self._base and self._files.exists(self._name(path))

    def original(self, path: Path) -> str:
        """Return the text that a file has on disk."""
        if path not in self._before:
            self._before[path] = self._files.read(self._name(path))
        return self._before[path].decode(errors="surrogateescape")

    def write(self, path: Path, text: str | None) -> None:
        """Replace a file's content with `text`, or delete the file if `text` is None.

        `text` is YAML. For a `.json` file, it is converted to JSON.
        """
        original = self.original(path)
        if text and text != original and path.suffix == ".json":
            text = _format_json(text, original)
        self._after[path] = None if text is None else text.encode(errors="surrogateescape")

    def rewrite(self, path: Path, convert: Callable[[Any], Replacement | None]) -> None:
        """Replace documents in a YAML or JSON file. Raise RenderError if the file cannot be parsed."""
        edited = self._after.get(path)
        text = edited.decode() if edited else self.original(path)
        if path.suffix == ".json":
            with suppress(ValueError):  # The YAML libraries reject some JSON, such as indentation with tabs.
                text = format_document(json.loads(text))
        try:
            if (new := rewrite_documents(text, convert)) != text:
                self.write(path, new)
        except (yaml.YAMLError, ruamel.yaml.error.YAMLError):
            raise RenderError(
                f"cannot edit `{os.path.relpath(path)}` or a patch that it lists",
                "nothing was written; remove duplicate keys and tabs, and put each `---` on its own line",
            ) from None

    def preview(self, project: OpenedProject) -> OpenedProject:
        """Return a copy of `project` that sees the pending edits as if they had been written."""
        reader = EditedFiles(project.reader, project.directory, self._after)
        return replace(
            project, reader=reader, repository_files=EditedFiles(self._files, self._base, self._after)
        )

    def _name(self, path: Path) -> str:
        return path.relative_to(self._base).as_posix()


def _format_json(text: str, original: str) -> str:
    """Convert YAML to JSON with the indentation and line ending of `original`.

    Several YAML documents are combined into one Kubernetes `List`.
    """
    values = [
        document.value for document in read_yaml(text.encode(), strict=False) if document.value is not None
    ]
    if len(values) > 1:
        items = [item for value in values for item in get_field(value, "items") or [value]]
        values = [{"apiVersion": "v1", "kind": "List", "items": items}]
    # The first indented line shows both the line ending and one level of indentation.
    layout = re.search(r"(\r?\n)([ \t]+)", original)
    newline, indent = layout.groups() if layout else ("\n", "  ")
    return f"{json.dumps(values[0], indent=indent, ensure_ascii=False)}\n".replace("\n", newline)


def convert_manifests(pending: PendingEdits, converted: Mapping[SourceObject, ConvertedObject]) -> None:
    """Replace each converted object in its file."""
    for path, sources in group_by(converted, lambda source: source.file).items():
        by_identity = {_identify(source.written.value): converted[source] for source in sources}
        convert = partial(_convert_document, by_identity)
        group = sources[0].builds[0].group
        if group.is_chart:
            output = [
                format_document(document.value)
                for document in group.documents
                if group.resolve(document.path) == path
            ]
            text = rewrite_documents("---\n".join(output), convert)
            # The file is still a template, and Helm must not expand a prompt's `{{ .ToolNames }}`.
            pending.write(path, text.replace("{{", '{{ "{{" }}'))
        else:
            pending.rewrite(path, convert)


def _identify(value: Any) -> tuple[str, ...]:
    """Return the API version, kind, namespace and name of an unvalidated manifest."""
    fields = (("apiVersion",), ("kind",), ("metadata", "namespace"), ("metadata", "name"))
    return tuple(str(get_field(value, *field)) for field in fields)


def _convert_document(objects: Mapping[tuple[str, ...], ConvertedObject], value: Any) -> Replacement | None:
    """Convert a document that is one of `objects`, or a List that has some. Return None for any other."""
    if result := objects.get(_identify(value)):
        return Replacement(
            [*result.converter.convert(value), *add_styles(result.generated)], result.converter.move
        )
    items = get_list(value, "items")
    replacements = [_convert_document(objects, item) for item in items]
    if not any(replacements):
        return None
    parts = [new or Replacement([old]) for old, new in zip(items, replacements, strict=True)]

    def move(path: FieldPath) -> FieldPath | None:
        """Follow a field such as `items[2].spec.description`, so that its comment moves with it."""
        if len(path) < 2 or path[0] != "items":
            return path
        moved = parts[int(path[1])].move(path[2:])
        return None if moved is None else (*path[:2], *moved)

    # Each item keeps its index. Additional objects, such as a Harness, become documents after the List.
    new_list = {**value, "apiVersion": "v1", "kind": "List", "items": [part.documents[0] for part in parts]}
    return Replacement([new_list, *(extra for part in parts for extra in part.documents[1:])], move)
