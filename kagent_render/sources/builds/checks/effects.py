"""Predict whether one field of a kustomization would change a rendered object, without running kustomize.

For example, `namePrefix` changes every object, while `images` changes only one that has the image. If we
cannot evaluate a selector or read a patch, we assume that it matches. See
https://kubectl.docs.kubernetes.io/references/kustomize/kustomization/ for the fields.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import cache
from itertools import chain
from typing import Any, Final

from kagent_render.common.formats.document import Document, as_list, as_mapping
from kagent_render.common.formats.fields import get_field, get_list, walk_keys_and_strings
from kagent_render.common.formats.yaml_reader import read_valid_yaml
from kagent_render.sources.builds.planning.includes import (
    PATCH_FIELDS,
    Kustomization,
    find_entry,
    fold_fields,
    list_includes,
)
from kagent_render.sources.builds.planning.selectors import may_match, may_patch, may_select
from kagent_render.sources.files.checkout import Checkout

_RENDERED_ANNOTATIONS: Final = ("kustomize.toolkit.fluxcd.io/substitute", "argocd.argoproj.io/sync-options")
"""The annotations that an object may get when it is written, after we have looked at it."""


class Effects:
    """Evaluates the fields of a repository's kustomizations.

    Attributes:
        load: Returns the objects in an entry of a kustomization, which names a file or is inline YAML.
    """

    def __init__(self, checkout: Checkout) -> None:
        self._checkout = checkout
        # Each entry is evaluated for many objects.
        self.load = cache(self._load_entry)

    def may_change(
        self, kustomization: Kustomization, field: str, added: set[str], rendered: Document
    ) -> bool:
        """Return whether a field would modify a rendered object. `added` comes from `list_added_keys`."""
        value, ref = kustomization.fields[field], rendered.ref
        entries = as_list(value)
        match field:
            case "namespace":
                return bool(value) and value != ref.namespace
            case "components":  # One from another repository can patch anything.
                includes = list_includes(self._checkout, replace(kustomization, fields={field: value}))
                return any(include.path is None for include in includes)
            case "nameprefix" | "namesuffix":
                return bool(value)
            case "commonlabels" | "labels":
                return _changes_labels(rendered, value)
            case "commonannotations":
                return _changes_metadata(rendered, "annotations", value)
            case "images" | "imagetags":
                return any(_changes_image(rendered, entry) for entry in entries)
            case "configmapgenerator":
                names = (fold_fields(entry).get("name") for entry in entries)
                return ref.kind == "ConfigMap" and ref.name in names
            case _:
                patches = (
                    patch for entry in entries for patch in self.list_patches(kustomization, field, entry)
                )
                return any(may_patch(target, content, rendered, [], added) for target, content in patches)

    def list_patches(
        self, kustomization: Kustomization, field: str, entry: object
    ) -> Iterator[tuple[object, list[Any]]]:
        """Yield the target and the documents of each patch in an entry, as `may_patch` takes them."""
        options = fold_fields(entry)
        text = str(options.get("path") or options.get("patch") or "") if options else str(entry)
        if field in PATCH_FIELDS and entry:
            yield options.get("target"), self.load(kustomization, text)
        elif field == "replacements":
            replacements = self.load(kustomization, text) if text else [entry]
            if not replacements:
                yield None, []
            for replacement in replacements:
                for target in as_list(fold_fields(replacement).get("targets")):
                    yield fold_fields(target).get("select"), []
        elif field == "generators":  # With `behavior: merge`, a generator edits the ConfigMap of its name.
            for config in self.load(kustomization, text):
                if get_field(config, "kind") == "ConfigMapGenerator":
                    yield {"kind": "ConfigMap", "name": get_field(config, "metadata", "name")}, []
        elif field == "transformers":
            # Only a patch heeds a `target`. Any other transformer, or an unreadable one, selects everything.
            configs = self.load(kustomization, text) or [None]
            for config in configs:
                is_patch = get_field(config, "kind") in ("PatchTransformer", "PatchJson6902Transformer")
                yield fold_fields(config).get("target") if is_patch else None, []

    def _load_entry(self, kustomization: Kustomization, entry: str) -> list[Any]:
        """Parse the objects in a kustomization entry, such as a patch, from a file or inline YAML."""
        path = find_entry(self._checkout, kustomization, entry)
        data = self._checkout.peek(path) if path and self._checkout.exists(path) else entry.encode()
        objects = []
        for document in read_valid_yaml(data, strict=False):
            # A document holds one object, a YAML list of them, or a List with `items`.
            items = as_list(get_field(document.value, "items") or document.value) or [document.value]
            objects += [item for item in items if isinstance(item, dict)]
        return objects


def list_added_keys(kustomizations: Iterable[Kustomization]) -> set[str]:
    """Return the labels and annotations that a build adds, through which a selector may match."""
    keys = set(_RENDERED_ANNOTATIONS)
    for kustomization in kustomizations:
        fields = kustomization.fields
        keys.update(as_mapping(fields.get("commonlabels")), as_mapping(fields.get("commonannotations")))
        for entry in as_list(fields.get("labels")):
            keys.update(as_mapping(fold_fields(entry).get("pairs")))
    return keys


def has_field_spec(configs: Iterable[object], rendered: Document) -> bool:
    """Return whether a list in one of `configs` lets a transformer write outside an object's metadata.

    With the field spec `{kind: AgentPlugin, path: spec/image}`, for example, `images` changes that field.
    """
    lists = [as_list(value) for config in configs for value in as_mapping(config).values()]
    for spec in map(fold_fields, chain.from_iterable(lists)):
        steps = str(spec.get("path") or "").replace("[]", "").strip("/").split("/")
        if steps[0] in ("", "metadata") or not may_select(spec, rendered, []):
            continue
        if spec.get("create") or set(steps) <= set(walk_keys_and_strings(rendered.value)):
            return True
    return False


def _changes_labels(rendered: Document, value: object) -> bool:
    """Return whether the value of `commonLabels` or `labels` would overwrite a label or another field."""
    entries = as_list(value)
    labels = [value, *(fold_fields(entry).get("pairs") for entry in entries)]
    is_overwritten = any(_changes_metadata(rendered, "labels", pairs) for pairs in labels)
    return is_overwritten or has_field_spec(entries, rendered)


def _changes_metadata(rendered: Document, block: str, pairs: object) -> bool:
    """Return whether a kustomization would overwrite one of the labels or annotations of `rendered`.

    `block` is "labels" or "annotations", and `pairs` has the keys and values to set. Adding a key is
    harmless, but changing the value of an existing key is not.
    """
    return isinstance(pairs, dict) and any(
        get_field(rendered.value, "metadata", block, key) not in (value, None) for key, value in pairs.items()
    )


def _changes_image(rendered: Document, entry: object) -> bool:
    """Return whether an entry of `images` matches one of an object's container images.

    Its name is a regular expression, which can match an image in full, without its digest or without its tag.
    """
    for container in get_list(rendered.value, "spec", "containers"):
        image = str(get_field(container, "image"))
        tagged = image.partition("@")[0]
        if may_match(str(fold_fields(entry).get("name")), (image, tagged, tagged.rpartition(":")[0])):
            return True
    return False
