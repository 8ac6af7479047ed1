"""Read a kustomization as kustomize does, and say what it includes.

The builds, the check of overlays and the limits of teams all depend on this answer. If one of them read a
kustomization in another way than kustomize, a patch could reach the cluster without changing a lock. These
are the rules that are easy to miss:

- Only the first YAML document counts. The rest of the file need not even be valid.
- The names of fields can be in any case, at any depth: `Resources` means `resources`.
- Symbolic links are followed, and the paths in a linked directory start where that directory really is.

All paths are relative to the repository.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath, SourcePosition
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document, as_list, as_mapping
from kagent_render.common.formats.yaml_reader import YAMLDocument, YAMLInvalidError, read_first_document
from kagent_render.common.fs.reader import ReadError
from kagent_render.sources.builds.problems import build_diagnostic
from kagent_render.sources.files.checkout import Checkout, read_shared, resolve_path

INCLUDE_FIELDS: Final = ("resources", "bases", "components")
PATCH_FIELDS: Final = ("patches", "patchesjson6902", "patchesstrategicmerge")
INERT_FIELDS: Final = ("apiversion", "kind", "metadata", "sortoptions", *INCLUDE_FIELDS)
"""The fields that change no object."""
REMOTE: Final = re.compile(r"[^/]*:|github\.com|[\w-]+@[^/]*/", re.IGNORECASE)
"""Matches the start of `https://example.com/a`, `github.com/acme/base` or `git@example.com/acme/base`."""


@dataclass(frozen=True, slots=True, eq=False)
class Kustomization:
    """The content of a kustomization.

    Attributes:
        path: The file that defines it.
        directory: Where its paths start.
        fields: Its fields, with their names in lower case.
        document: The text as it is written, for positions.
        error: Why we cannot read it. Every word of the file then counts as a resource, so that callers can
            still tell whether the error may affect an agent.
    """

    path: str
    directory: str
    fields: Mapping[str, Any]
    document: Document | None = None
    error: Diagnostic | None = None

    @property
    def is_component(self) -> bool:
        """Whether it is a Component, which patches the objects of the kustomization that includes it."""
        return self.fields.get("kind") == "Component"

    @property
    def may_transform(self) -> bool:
        """Whether it may do more than list resources."""
        return bool(self.error or "components" in self.fields or self.fields.keys() - INERT_FIELDS)

    def spell(self, field: str) -> str:
        """Return the name of one of `fields` as the author wrote it."""
        written = self.document.value if self.document else {}
        return next((name for name in written if name.casefold() == field), field)

    def locate(self, field: FieldPath) -> SourcePosition | None:
        """Return where a part of `fields` is written, or None if the file does not have it."""
        if self.document is None or field[0] not in self.fields:
            return None
        return self.document.position((self.spell(str(field[0])), *field[1:]))


@dataclass(frozen=True, slots=True)
class Include:
    """One entry of `resources`, `bases` or `components`.

    Attributes:
        field: Where it is, such as `("resources", 0)`.
        name: The entry as it is written.
        path: The file or directory that kustomize reads for it, or None if that is not in the repository.
    """

    field: FieldPath
    name: object
    path: str | None

    @property
    def is_component(self) -> bool:
        """Whether the entry is in `components`."""
        return self.field[0] == "components"


def read_kustomization(checkout: Checkout, path: str) -> Kustomization:
    """Read a kustomization file. If that fails, the result has an `error`."""
    name, directory, line, column = checkout.to_project(path), posixpath.dirname(path), 1, 1
    file = checkout.resolve_links(path)
    try:
        documents = _parse(checkout.read(file))
        if not any(document.value for document in documents):
            return Kustomization(path, directory, {})
        first = documents[0]
        fields = fold_fields(first.value)
        if not fields:
            message = "a kustomization must be a YAML mapping"
        elif len(fields) < len(first.value):  # kustomize would merge their entries.
            message = "a field appears twice with different capitalization"
        else:
            return Kustomization(path, directory, fields, Document(name, first.value, first.locator))
    except ReadError as error:
        message = error.message
    except YAMLInvalidError as error:
        message, line, column = error.message, error.line, error.column
    position = SourcePosition(name, line, column)
    problem = build_diagnostic(Reason.BUILD_FAILED, position, message, "correct the kustomization")
    words = re.findall(r"[\w./-]+", checkout.peek(file).decode(errors="replace"))
    return Kustomization(path, directory, {"resources": words}, error=problem)


def list_includes(checkout: Checkout, kustomization: Kustomization) -> Iterator[Include]:
    """Yield the resources, bases and components that a kustomization lists, whether or not they exist."""
    for field, entries in kustomization.fields.items():
        if field not in INCLUDE_FIELDS or not entries:
            continue
        # kustomize refuses a path that is not in a list, but that path shows what the mistake affects.
        names = entries if isinstance(entries, list) else [entries]
        for index, name in enumerate(names):
            if name is not None:
                yield Include((field, index), name, find_entry(checkout, kustomization, name))


def find_patch_files(checkout: Checkout, kustomizations: Iterable[Kustomization]) -> set[str]:
    """Return the files that some kustomizations use only as patches, and that hold no complete objects."""
    patches: set[str] = set()
    included: set[str | None] = set()
    for kustomization in kustomizations:
        included.update(include.path for include in list_includes(checkout, kustomization))
        for field in PATCH_FIELDS:
            for entry in as_list(kustomization.fields.get(field)):
                if path := find_entry(checkout, kustomization, fold_fields(entry).get("path", entry)):
                    patches.add(path)
    return patches - included


def find_entry(checkout: Checkout, kustomization: Kustomization, name: object) -> str | None:
    """Return the path that an entry leads to, or None for a URL or a path outside the repository."""
    if not isinstance(name, str) or REMOTE.match(name):
        return None
    path = resolve_path(kustomization.directory, name)
    return None if path is None else checkout.resolve_links(path)


def fold_fields(value: object) -> dict[str, Any]:
    """Return a mapping with its keys in lower case.

    If a key has two spellings, the last in alphabetical order wins, as it does in kustomize.
    """
    written = as_mapping(value)
    winners = {key.casefold(): written[key] for key in sorted(written)}
    return {key.casefold(): winners[key.casefold()] for key in written}


def _parse(data: bytes) -> list[YAMLDocument]:
    """Return a file's documents, or only the first if a later one is invalid."""
    try:
        return read_shared(data)
    except YAMLInvalidError:
        first = read_first_document(data)
        # An indented first line is a document by itself, which kustomize rejects as empty.
        if first is None or fold_fields(first.value).keys() <= {"apiversion", "kind"}:
            raise
        return [first]


def select_values(value: Any, *keys: str) -> list[Any]:
    """Return the non-empty values at a path of lower-case keys, ignoring case and flattening lists.

    For example, the key `files` gives `["a", "b"]` for `{"Files": ["a", "b"]}`.
    """
    found = [value]
    for key in keys:
        children = (
            mapping[name] for mapping in found for name in as_mapping(mapping) if name.casefold() == key
        )
        found = [item for child in children for item in as_list(child) or [child] if item]
    return found
