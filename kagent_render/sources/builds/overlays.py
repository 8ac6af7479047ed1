"""Report kustomizations that would change the rendered output when it is deployed.

The deployed objects would then no longer match the reviewed locks. The check does not run kustomize, because
the output may not have been written yet. See
https://kubectl.docs.kubernetes.io/references/kustomize/kustomization/ for the fields.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

from kagent_render.common.diagnostics.model import Diagnostic
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document, as_list, as_mapping
from kagent_render.common.formats.yaml_reader import (
    YAMLDocument,
    read_valid_yaml,
)
from kagent_render.common.fs import Reader, ReadError
from kagent_render.common.values import value_class
from kagent_render.manifests.objects import get_field, walk_strings
from kagent_render.sources.files.checkout import is_kustomization, is_within

INCLUDE_FIELDS: Final = ("resources", "bases", "components")
_INERT_FIELDS: Final = frozenset(("apiVersion", "kind", "metadata", *INCLUDE_FIELDS))
_LABEL_EQUALS: Final = re.compile(r"\s*([\w./-]+)\s*==?\s*([\w.-]*)\s*")
# Matches selectors that consist of a name and `.*` wildcards. Other regular expressions could be very slow
# to evaluate, so they are assumed to select every object.
_SIMPLE_PATTERN: Final = re.compile(r"\^?(?:\.\*)?[\w.-]*(?:\.\*)?\$?")


@value_class
class Overlay:
    """A kustomization field, such as `patches`, that modifies a rendered object.

    `path` is the kustomization file, and `kustomize build <directory>` applies the change. `content` has
    the field's value and the YAML files that it names, so that edits to a patch file can be detected.
    """

    directory: str
    path: str
    field: str
    content: str


class Kustomizations:
    """The kustomizations among `paths`. Invalid ones are ignored, because kustomize cannot build them.

    `deployers` has the Flux Kustomizations and Argo CD Applications, converted by `read_as_kustomizations`.
    """

    def __init__(self, reader: Reader, paths: Iterable[str], deployers: Iterable[Document] = ()) -> None:
        self.paths = list(filter(is_kustomization, paths))
        self._reader = reader
        self._loaded: dict[tuple[str, str], list[Any]] = {}
        self._by_directory: dict[str, Document] = {}
        for path in self.paths:
            for found in self._read(path):
                if isinstance(found.value, dict):
                    self._by_directory[posixpath.dirname(path) or "."] = Document(
                        path, found.value, found.locator
                    )
        for deployer in deployers:
            self._by_directory[f"{deployer.path} {deployer.value['metadata']}"] = deployer
        # A selector may match through a label that any kustomization adds.
        self._labels: set[str] = set()
        for kustomization in self._by_directory.values():
            self._labels.update(as_mapping(kustomization.value.get("commonLabels")))
            for entry in as_list(kustomization.value.get("labels")):
                self._labels.update(as_mapping(get_field(entry, "pairs")))

    @property
    def has_transformations(self) -> bool:
        """Whether any kustomization does more than list resources."""
        return any(each.value.keys() - _INERT_FIELDS for each in self._by_directory.values())

    def includes(self, directory: str) -> bool:
        """Return whether a kustomization is inside `directory`, or lists it or a path inside it."""
        listed = (path for each in self._by_directory.values() for path in _included(each, INCLUDE_FIELDS))
        return any(is_within(path, posixpath.normpath(directory)) for path in (*self._by_directory, *listed))

    def patch_files(self) -> set[str]:
        """Return the files that are used only as patches, and therefore are not complete objects."""
        patches, resources = set[str](), set[str]()
        for each in self._by_directory.values():
            entries = [*as_list(each.value.get("patches")), *as_list(each.value.get("patchesJson6902"))]
            names = [
                *(get_field(entry, "path") for entry in entries),
                *as_list(each.value.get("patchesStrategicMerge")),
            ]
            patches.update(_resolve(each, name) for name in names if isinstance(name, str))
            resources.update(_included(each, INCLUDE_FIELDS))
        return patches - resources

    def report_changes(self, objects: Mapping[str, Sequence[Document]]) -> Iterator[Diagnostic]:
        """Yield an error for each kustomization field, such as `patches`, that would modify one of `objects`.

        `objects` maps a file or directory to the Kubernetes objects in it. A kustomization affects those
        objects only if it includes that path.
        """
        for _, kustomization, field, changed in self._find_changes(objects):
            yield _overlay_error(kustomization, field, changed)

    def list_overlays(self, objects: Mapping[str, Sequence[Document]]) -> set[Overlay]:
        """Return the kustomization fields, such as `patches`, that would modify one of `objects`.

        Each result includes the field's content, so comparing the results for two commits reveals edits.
        """
        overlays = set()
        for directory, each, field, _ in self._find_changes(objects):
            value = each.value[field]
            files = [self._load(each, text) for text in walk_strings(value)]
            overlays.add(Overlay(directory, each.path, field, repr((value, files))))
        return overlays

    def _find_changes(
        self, objects: Mapping[str, Sequence[Document]]
    ) -> Iterator[tuple[str, Document, str, Document]]:
        for directory in self._by_directory:
            reached = [
                item for path in self._reach(directory, INCLUDE_FIELDS) for item in objects.get(path, ())
            ]
            # A Component transforms the resources of the kustomization that includes it.
            for each in filter(None, map(self._by_directory.get, self._reach(directory, ("components",)))):
                for field in each.value:
                    if changed := next((item for item in reached if self._changes(each, field, item)), None):
                        yield directory, each, field, changed

    def _reach(self, directory: str, fields: Sequence[str]) -> list[str]:
        """Return `directory` and every path that its kustomization includes, directly or indirectly.

        `fields` names the kustomization fields to follow, such as `resources`.
        """
        found, pending = {directory}, [directory]
        while pending:
            if kustomization := self._by_directory.get(pending.pop()):
                pending += (new := _included(kustomization, fields) - found)
                found |= new
        return sorted(found)

    def _changes(self, kustomization: Document, field: str, item: Document) -> bool:
        value, ref = kustomization.value[field], item.ref
        entries = as_list(value)
        match field.lower():  # kustomize accepts field names in any case
            case "namespace":
                changes = bool(value) and value != ref.namespace
            case "nameprefix" | "namesuffix":
                changes = bool(value)
            case "commonlabels" | "labels":
                labels = [value, *(get_field(entry, "pairs") for entry in entries)]
                changes = any(_changes_metadata(item, "labels", pairs) for pairs in labels)
            case "commonannotations":
                changes = _changes_metadata(item, "annotations", value)
            case "images":
                changes = any(get_field(entry, "name") in _container_images(item) for entry in entries)
            case "configmapgenerator":
                changes = ref.kind == "ConfigMap" and any(
                    get_field(entry, "name") == ref.name for entry in entries
                )
            case "patches" | "patchesjson6902" | "patchesstrategicmerge":
                changes = any(self._patches(kustomization, entry, item) for entry in entries)
            case "replacements":
                changes = any(self._replaces(kustomization, entry, item) for entry in entries)
            case "transformers":
                changes = any(self._transforms(kustomization, entry, item) for entry in entries)
            case _:
                changes = False
        return changes

    def _replaces(self, kustomization: Document, entry: object, item: Document) -> bool:
        for replacement in self._load(kustomization, get_field(entry, "path")) or [entry]:
            for target in as_list(get_field(replacement, "targets")):
                if _selects(get_field(target, "select"), item, self._labels):
                    return True
        return False

    def _transforms(self, kustomization: Document, entry: object, item: Document) -> bool:
        # A transformer that cannot be read has no `target`, so it counts as selecting every object.
        configs = self._load(kustomization, entry) or [None]
        return any(_selects(get_field(config, "target"), item, self._labels) for config in configs)

    def _patches(self, kustomization: Document, entry: object, item: Document) -> bool:
        if (target := get_field(entry, "target")) is not None:
            return _selects(target, item, self._labels)
        patches = self._load(kustomization, get_field(entry, "path") or get_field(entry, "patch") or entry)
        return any(
            (get_field(patch, "kind"), get_field(patch, "metadata", "name")) == (item.ref.kind, item.ref.name)
            for patch in patches
        )

    def _load(self, kustomization: Document, entry: object) -> list[Any]:
        """Parse the objects in a kustomization entry, such as a patch, from a file or inline YAML."""
        if not isinstance(entry, str):
            return []
        key = kustomization.path, entry
        if key not in self._loaded:
            self._loaded[key] = []
            for document in self._read(_resolve(kustomization, entry)) or read_valid_yaml(
                entry.encode(), strict=False
            ):
                value = document.value
                self._loaded[key] += as_list(get_field(value, "items") or value) or [value]
        return self._loaded[key]

    def _read(self, path: str) -> Sequence[YAMLDocument]:
        try:
            return read_valid_yaml(self._reader.read(path), strict=False)
        except ReadError:
            return []


def _included(kustomization: Document, fields: Sequence[str]) -> set[str]:
    lists = [value for field, value in kustomization.value.items() if field.lower() in fields]
    return {_resolve(kustomization, name) for name in walk_strings(lists)}


def _resolve(kustomization: Document, name: str) -> str:
    return posixpath.normpath(posixpath.join(posixpath.dirname(kustomization.path), name))


def _selects(selector: object, item: Document, added_labels: set[str]) -> bool:
    """Return whether a kustomize selector may match the object. If that is uncertain, return True."""
    for field in ("group", "kind", "name", "namespace"):
        pattern = str(get_field(selector, field) or ".*")
        simple = all(map(_SIMPLE_PATTERN.fullmatch, pattern.split("|")))
        if simple and not re.fullmatch(pattern, getattr(item.ref, field) or "default"):
            return False
    terms = filter(None, map(_LABEL_EQUALS.fullmatch, str(get_field(selector, "labelSelector")).split(",")))
    return all(
        term[1] in added_labels or get_field(item.value, "metadata", "labels", term[1]) == term[2]
        for term in terms
    )


def _changes_metadata(item: Document, block: str, pairs: object) -> bool:
    """Return whether a kustomization would overwrite one of the labels or annotations of `item`.

    `block` is "labels" or "annotations", and `pairs` has the keys and values to set. Adding a key is
    harmless, but changing the value of an existing key is not.
    """
    return isinstance(pairs, dict) and any(
        get_field(item.value, "metadata", block, key) not in (value, None) for key, value in pairs.items()
    )


def _container_images(item: Document) -> list[str]:
    """List the names by which a kustomization's `images` field could match the object's container images.

    Each image is listed in full, without its digest, and without its tag.
    """
    names = []
    for container in as_list(get_field(item.value, "spec", "containers")):
        image = str(get_field(container, "image"))
        tagged = image.partition("@")[0]
        names += [image, tagged, tagged.rpartition(":")[0]]
    return names


def _overlay_error(kustomization: Document, field: str, item: Document) -> Diagnostic:
    return Diagnostic(
        Reason.OVERLAY_UNSUPPORTED,
        f"`{field}` would change the rendered {item.ref.kind} `{item.ref.name}`, which must match its lock",
        hint="deploy the rendered files from their own kustomization, or make this entry skip them",
        source=kustomization.position((field,)),
    )
