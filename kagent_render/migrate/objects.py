"""Find the kagent objects to migrate, both as they are written and as they are deployed.

`migrate` edits files, but what it must preserve is what those files deploy. Take this repository:

    base/agent.yaml             defines the Agent `medic`
    staging/kustomization.yaml  includes the base, and adds the name prefix `staging-`
    prod/kustomization.yaml     includes the base, and patches the Agent's model

The output of each overlay is an `ObjectGroup`. The manifest in the base is one `SourceObject`, and it has two
*builds*: the `DeployedObject`s `staging-medic` and `medic`. References use the deployed names, so the
`Catalog` leads from such a name back to the manifest that we have to edit.
"""

from __future__ import annotations

import os
import posixpath
import re
from collections import defaultdict
from collections.abc import Hashable, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any, Final, NamedTuple

from kagent_render.common.diagnostics.model import Diagnostic, ObjectRef
from kagent_render.common.formats.document import Document
from kagent_render.common.values import group_by, value_class
from kagent_render.manifests.config import EntryPoint, RenderConfig
from kagent_render.manifests.v0 import OLD_VERSION
from kagent_render.pipeline.projects import OpenedProject
from kagent_render.sources.builds.built import source_document, with_default_namespace
from kagent_render.sources.discovery import Services, discover_sources
from kagent_render.sources.files.checkout import Checkout

_FLUX_SYNTAX: Final = re.compile(r"\$\$+|\$(?=\{(?!\w*\.\.\.\w*\}))")
"""Matches the dollar signs that Flux would interpret, as in `${HOME}` and `$$`.

It leaves out `${NAME...}`, which is how a build marks a variable whose value is not in Git.
"""


@dataclass(eq=False)
class ObjectGroup:
    """Objects that are deployed together: those of one entry point, or the plain files of one directory.

    Attributes:
        label: The name of the entry point or directory, for messages.
        number: Tells apart the groups of a project that have the same label.
        entry: The kustomization, chart, or Flux or Argo CD object that was built. None for plain files.
    """

    label: str
    number: int
    project: OpenedProject
    config: RenderConfig
    entry: EntryPoint | None
    documents: Sequence[Document]

    @property
    def key(self) -> Hashable:
        """A value that identifies the same group before and after the files are edited."""
        return self.project.directory, self.label, self.number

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
        if self.entry is None:
            return frozenset(self.resolve(document.path) for document in self.documents)
        return frozenset(self.resolve(path) for path in (*self.entry.inputs, self.entry.path))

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
        # ruamel.yaml keeps the quoting style of a string in its type.
        return type(value)(_FLUX_SYNTAX.sub(r"\g<0>\g<0>", value)) if isinstance(value, str) else value


@dataclass(frozen=True, eq=False)
class DeployedObject:
    """An object as one group deploys it. `prefix` and `suffix` are what kustomize added to its name."""

    group: ObjectGroup
    document: Document
    prefix: str
    suffix: str

    @property
    def project(self) -> OpenedProject:
        """The project that deploys the object."""
        return self.group.project

    @property
    def place(self) -> Hashable:
        """A key that is equal for objects with the same group, namespace, name prefix and name suffix.

        Agents in the same place are deployed together and renamed alike, so they can share a Harness.
        """
        return self.group, self.document.ref.namespace, self.prefix, self.suffix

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


class Definition(NamedTuple):
    """An object that a reference may point at, as it is written and as it is deployed."""

    source: SourceObject
    deployed: Document


@value_class
class BuiltProject:
    """The objects that a project deploys, and the problems that came up while reading and building them."""

    project: OpenedProject
    groups: list[ObjectGroup]
    diagnostics: Sequence[Diagnostic]


def build_groups(project: OpenedProject) -> BuiltProject:
    """Build a project with a valid configuration, and group its objects by how they are deployed."""
    config = project.config
    assert config is not None
    sources = discover_sources(project.reader, config, checkout=project.checkout)
    groups: list[ObjectGroup] = []
    for entry in sources.entrypoints:
        number = 1 + sum(group.label == entry.label for group in groups)
        documents = [with_default_namespace(document, config.namespace) for document in entry.documents]
        groups.append(ObjectGroup(entry.label, number, project, config, entry, documents))

    built_files = {document.path for group in groups for document in group.documents}
    plain = [document for document in sources.documents if document.path not in built_files]
    for directory, documents in group_by(plain, lambda document: posixpath.dirname(document.path)).items():
        groups.append(ObjectGroup(directory, 0, project, config, None, documents))
    return BuiltProject(project, groups, sources.diagnostics)


class Catalog:
    """An index of some projects' objects, by the kind, namespace and name with which they are deployed.

    Attributes:
        objects: Each manifest once, however many groups deploy it.
        namespaces: The namespaces that any of the objects is deployed to.
    """

    def __init__(self, built: Sequence[BuiltProject]) -> None:
        self.groups = [group for project in built for group in project.groups]
        self._deployed: defaultdict[Hashable, list[Definition]] = defaultdict(list)
        self._services: dict[Path, Services] = {}
        objects: dict[tuple[Path, ObjectRef], SourceObject] = {}
        for group in self.groups:
            for document in group.documents:
                file, written, ref = group.resolve(document.path), _as_written(group, document), document.ref
                source = objects.setdefault((file, written.ref), SourceObject(file, written))
                # If `medic` is deployed as `staging-medic-v2`, the rest is what kustomize added. "/" occurs
                # in no name, so an unnamed object gets neither a prefix nor a suffix.
                prefix, name, suffix = (ref.name or "").partition(written.ref.name or "/")
                source.builds.append(DeployedObject(group, document, prefix if name else "", suffix))
                self._deployed[group.project.directory, ref.kind, ref.namespace, ref.name].append(
                    Definition(source, document)
                )
        self.objects = list(objects.values())
        self.namespaces = {document.ref.namespace for group in self.groups for document in group.documents}

    def find(
        self, build: DeployedObject, kind: str, name: str, namespace: str | None = None
    ) -> list[Definition]:
        """Return every definition of an object in `build`'s project, each with its deployed document.

        `namespace` defaults to the namespace of `build`.
        """
        return self._deployed.get(
            (build.project.directory, kind, namespace or build.document.ref.namespace, name), []
        )

    def list_old(self, *kinds: str) -> list[SourceObject]:
        """Return the `kagent.dev/v1alpha2` objects of the given kinds."""
        return [source for source in self.objects if source.is_old(*kinds)]

    def find_service(self, build: DeployedObject, name: str, namespace: str | None) -> Document | None:
        """Return a Kubernetes Service from its source file, without overlays applied."""
        project = build.project
        if project.directory not in self._services:
            entries = (group.entry for group in self.groups if group.project is project and group.entry)
            self._services[project.directory] = Services(project.reader, project.checkout, entries)
        return self._services[project.directory].find_service(name, namespace)


def _as_written(group: ObjectGroup, document: Document) -> Document:
    """Return an object as its source file has it, without overlays or a default namespace, if possible."""
    if group.is_chart or not document.ref.group.endswith("kagent.dev"):
        return document
    source = source_document(document) or document
    position = source.position(("kind",))
    for written in group.checkout.documents(group.checkout.to_repository(document.path)):
        if written.ref.name == source.ref.name and written.position(("kind",)) == position:
            return written
    return document
