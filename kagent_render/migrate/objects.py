"""Find the kagent objects to migrate, both in their source files and after overlays are applied.

For example, take an Agent in a kustomize base that a staging and a production overlay include. Each overlay
is a `ObjectGroup`. The Agent is one `SourceObject` with two `DeployedObject`s, one for each overlay.
"""

from __future__ import annotations

import os
import posixpath
import re
from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any, Final

from kagent_render.common.diagnostics.model import ObjectRef
from kagent_render.common.formats.document import Document
from kagent_render.manifests.config import EntryPoint, RenderConfig
from kagent_render.manifests.v0 import (
    OLD_VERSION,
)
from kagent_render.pipeline.projects import OpenedProject
from kagent_render.sources.builds.built import source_document, with_default_namespace
from kagent_render.sources.discovery import Services, Sources, discover_sources
from kagent_render.sources.files.checkout import Checkout

_FLUX_SYNTAX: Final = re.compile(r"\$\$+|\$(?=\{(?!\w*\.\.\.\w*\}))")
"""Matches the dollar signs to escape for Flux. `${NAME...}` is an unresolved variable and is left alone."""


@dataclass(eq=False)
class ObjectGroup:
    """Objects that are deployed together: those of one entry point, or the plain files of one directory.

    `key` identifies the same unit before and after the files are edited. It has the project's directory, the
    name of the entry point or directory, and a number to tell equal names apart.
    """

    key: tuple[Path, str, int]
    project: OpenedProject
    config: RenderConfig
    entry: EntryPoint | None
    documents: Sequence[Document]

    def resolve(self, path: str) -> Path:
        """Return the absolute form of a path that is relative to the project."""
        return Path(os.path.normpath(self.project.directory / path))

    @cached_property
    def checkout(self) -> Checkout:
        """The repository's files, cached so that each file is parsed only once."""
        return self.project.checkout

    @cached_property
    def inputs(self) -> frozenset[Path]:
        """The files that the objects are built from."""
        paths = (
            [*self.entry.inputs, self.entry.path]
            if self.entry
            else [document.path for document in self.documents]
        )
        return frozenset(map(self.resolve, paths))

    @property
    def is_chart(self) -> bool:
        """Whether the objects come from a Helm chart."""
        return self.entry is not None and self.entry.kind == "helm"

    def escape(self, value: Any) -> Any:
        """Escape `value` so that Flux deploys it unchanged. For example, `${A}` becomes `$${A}`."""
        if self.entry is None or not self.entry.substitutes:
            return value
        if isinstance(value, dict):
            return {key: self.escape(item) for key, item in value.items()}
        if isinstance(value, list):
            return [self.escape(item) for item in value]
        return type(value)(_FLUX_SYNTAX.sub(r"\g<0>\g<0>", value)) if isinstance(value, str) else value


@dataclass(frozen=True, eq=False)
class DeployedObject:
    """An object as one group deploys it. `prefix` and `suffix` are what kustomize added to its name."""

    unit: ObjectGroup
    document: Document
    prefix: str
    suffix: str

    @property
    def place(self) -> tuple[ObjectGroup, str | None, str, str]:
        """A key that is equal for objects with the same group, namespace, name prefix and name suffix."""
        return self.unit, self.document.ref.namespace, self.prefix, self.suffix

    def rename(self, name: str) -> str:
        """Add this object's kustomize prefix and suffix to the `name` of another object in the same file."""
        return f"{self.prefix}{name}{self.suffix}"


@dataclass(eq=False)
class SourceObject:
    """An object as written in a file, with a `DeployedObject` for each overlay or chart that deploys it.

    For an object from a Helm template, `written` is Helm's first output, as the template is not valid YAML.
    """

    file: Path
    written: Document
    builds: list[DeployedObject] = field(default_factory=list)

    @property
    def ref(self) -> ObjectRef:
        """The API version, kind, namespace and name that are written in the file."""
        return self.written.ref

    def is_old(self, *kinds: str) -> bool:
        """Return whether this is a `kagent.dev/v1alpha2` object of one of the given kinds."""
        return self.ref.api_version == OLD_VERSION and self.ref.kind in kinds


def read_units(project: OpenedProject) -> tuple[Sources, list[ObjectGroup]]:
    """Build a project with a valid configuration, and group its objects by how they are deployed."""
    config = project.config
    assert config is not None
    sources = discover_sources(project.reader, config, checkout=project.checkout)
    units = []
    labels: Counter[str] = Counter()
    for entry in sources.entrypoints:
        labels[entry.label] += 1
        documents = [with_default_namespace(document, config.namespace) for document in entry.documents]
        units.append(
            ObjectGroup(
                (project.directory, entry.label, labels[entry.label]), project, config, entry, documents
            )
        )
    built = {document.path for unit in units for document in unit.documents}
    plain: defaultdict[str, list[Document]] = defaultdict(list)
    for document in sources.documents:
        if document.path not in built:
            plain[posixpath.dirname(document.path)].append(document)
    units += [
        ObjectGroup((project.directory, name, 0), project, config, None, found)
        for name, found in plain.items()
    ]
    return sources, units


class Catalog:
    """An index of the objects in `units`, by the kind, namespace and name with which they are deployed."""

    def __init__(self, units: Sequence[ObjectGroup]) -> None:
        self.units = units
        self._deployed: defaultdict[object, list[tuple[SourceObject, Document]]] = defaultdict(list)
        self._services: dict[Path, Services] = {}
        objects: dict[tuple[Path, ObjectRef], SourceObject] = {}
        for unit in units:
            for document in unit.documents:
                file, written, ref = unit.resolve(document.path), _as_written(unit, document), document.ref
                found = objects.setdefault((file, written.ref), SourceObject(file, written))
                prefix, name, suffix = (ref.name or "").partition(written.ref.name or "/")
                found.builds.append(DeployedObject(unit, document, prefix if name else "", suffix))
                self._deployed[unit.project.directory, ref.kind, ref.namespace, ref.name].append(
                    (found, document)
                )
        self.objects = list(objects.values())
        self.namespaces = {document.ref.namespace for unit in units for document in unit.documents}

    def find(
        self, build: DeployedObject, kind: str, name: str, namespace: str | None = None
    ) -> list[tuple[SourceObject, Document]]:
        """Return every definition of an object in `build`'s project, each with its deployed document.

        `namespace` defaults to the namespace of `build`.
        """
        return self._deployed.get(
            (build.unit.project.directory, kind, namespace or build.document.ref.namespace, name), []
        )

    def find_service(self, build: DeployedObject, name: str, namespace: str | None) -> Document | None:
        """Return a Kubernetes Service from its source file, without overlays applied."""
        project = build.unit.project
        if project.directory not in self._services:
            entries = (unit.entry for unit in self.units if unit.project is project and unit.entry)
            self._services[project.directory] = Services(project.reader, project.checkout, entries)
        return self._services[project.directory].find_service(name, namespace)


def _as_written(unit: ObjectGroup, document: Document) -> Document:
    """Return an object as its source file has it, without overlays or a default namespace, if possible."""
    if unit.is_chart or not document.ref.group.endswith("kagent.dev"):
        return document
    source = source_document(document) or document
    position = source.position(("kind",))
    checkout = unit.checkout
    written = checkout.documents(checkout.to_repository(document.path))
    return next(
        (
            candidate
            for candidate in written
            if candidate.ref.name == source.ref.name and candidate.position(("kind",)) == position
        ),
        document,
    )
