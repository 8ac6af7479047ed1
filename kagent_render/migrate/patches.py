"""Update the patches and field paths in kustomizations, Flux Kustomizations and Argo CD Applications.

Once an Agent is converted, this patch no longer selects it, and names a field that no longer exists:

    - target: {group: kagent.dev, kind: Agent, name: medic}
      patch: |
        - {op: replace, path: /spec/declarative/modelConfig, value: large}

`convert_patches` finds the objects that each patch selects, and rewrites the patch with their converters.
Here, the group becomes `api.kagent.dev`, and the path `/spec/template/inline/modelConfig/name`. It does the
same for `replacements` and `configurations`, which also hold selectors and field paths.

Not every patch can be converted. `verification.py` therefore builds every entry point afterwards, and calls
`add_patches` to correct any field that differs from the expected 1.0 object.
"""

from __future__ import annotations

import os
import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Final, NamedTuple

from ruamel.yaml.scalarstring import LiteralScalarString

from kagent_render.common.formats.document import as_mapping
from kagent_render.common.values import fingerprint
from kagent_render.manifests.objects import get_field, get_list
from kagent_render.manifests.v0 import DECLARATIVE, NEW_GROUP, OLD_GROUP, OLD_VERSION
from kagent_render.migrate.conversion import ConvertedObject
from kagent_render.migrate.fields import NEW_VERSION, AgentConverter, Converter
from kagent_render.migrate.files import PendingEdits
from kagent_render.migrate.objects import Catalog, ObjectGroup, SourceObject
from kagent_render.sources.builds.selectors import may_select
from kagent_render.sources.files.checkout import KUSTOMIZATION_NAMES
from kagent_render.sources.files.rewrite import Replacement, add_styles, rewrite_documents

_NEW_SELECTOR: Final = {"group": NEW_GROUP, "version": "v1alpha3", "apiVersion": NEW_VERSION}
_DEPLOYER_GROUPS: Final = ("kustomize.toolkit.fluxcd.io/", "argoproj.io/")
_OVERLAY_KEYS: Final = re.compile(r"patches|replacements|configurations|healthChecks")
"""Matches the keys that we convert, such as `patchesJson6902:`. A file without any need not be parsed."""


def convert_patches(
    pending: PendingEdits, catalog: Catalog, converted: Mapping[SourceObject, ConvertedObject]
) -> None:
    """Rewrite the patches and replacements that select a converted object or name one of its fields."""
    # An overlay can patch only the objects in files that are built together with it.
    affected_files: defaultdict[Path, set[Path]] = defaultdict(set)
    for group in catalog.groups:
        if group.entry and not group.is_chart:
            for path in filter(pending.exists, group.inputs):
                text = pending.original(path)
                is_deployer = any(api_group in text for api_group in _DEPLOYER_GROUPS)
                if (path.name in KUSTOMIZATION_NAMES or is_deployer) and _OVERLAY_KEYS.search(text):
                    affected_files[path] |= group.inputs
    for path, files in sorted(affected_files.items()):
        objects = {
            source: converted[source].converter if source in converted else None
            for source in catalog.objects
            if source.file in files and source.ref.group == OLD_GROUP
        }
        if any(objects.values()):
            pending.rewrite(path, _Overlay(pending, path, objects).convert)


def add_patches(pending: PendingEdits, group: ObjectGroup, patches: Sequence[Mapping[str, Any]]) -> None:
    """Add `patches` to the kustomization or Flux or Argo CD object that builds `group`, if possible."""
    entry = group.entry
    if entry is None or group.is_chart:
        return
    path = group.resolve(entry.path)

    def append(value: Any) -> Replacement | None:
        options = value
        if entry.kind != "kustomize":
            is_deployer = str(get_field(value, "apiVersion")).startswith(_DEPLOYER_GROUPS)
            if not is_deployer or get_field(value, "metadata", "name") != entry.deployer_name:
                return None
            options = value["spec"]
            if entry.kind != "flux":
                options = options.get("source", {}).setdefault("kustomize", {})
        existing = get_list(options, "patches")
        options["patches"] = [*existing, *(add_styles(patch) for patch in patches if patch not in existing)]
        return Replacement([value])

    # The path is the file of a Flux or Argo CD object, or the directory of a kustomization.
    for file in filter(pending.exists, [path, *(path / name for name in KUSTOMIZATION_NAMES)]):
        pending.rewrite(file, append)


class _Overlay:
    """Converts a kustomization or a Flux or Argo CD object, along with the patches that it lists.

    `objects` maps each 0.x object that the file can affect to its converter, or to None if it is unconverted.
    """

    def __init__(
        self, pending: PendingEdits, path: Path, objects: Mapping[SourceObject, Converter | None]
    ) -> None:
        self._pending = pending
        self._path = path
        self._objects = objects

    def convert(self, value: Any) -> Replacement | None:
        """Convert one document of the file in place. Return None if nothing changed, to keep its layout."""
        before = fingerprint(value)
        if str(get_field(value, "apiVersion")).startswith(_DEPLOYER_GROUPS):
            spec = value.get("spec")
            # Flux has its kustomize options directly in `spec`, and Argo CD has them in each source.
            sources = [get_field(spec, "source"), *get_list(spec, "sources")]
            for options in (spec, *(get_field(source, "kustomize") for source in sources)):
                self._convert_options(options)
            for check in get_list(spec, "healthChecks"):
                # If the check may also mean an unconverted object, `dependents.py` warns about it instead.
                if (selected := self._select(check)) and all(selected.values()):
                    check["apiVersion"] = NEW_VERSION
        elif self._path.name in KUSTOMIZATION_NAMES:
            self._convert_options(value)
        return Replacement([value]) if fingerprint(value) != before else None

    def _convert_options(self, options: Any) -> None:
        """Convert, in place, a kustomization or the kustomize options of a Flux or Argo CD object."""
        for key in ("patches", "patchesJson6902"):
            _replace_items(options, key, self._convert_entry)
        entries = get_list(options, "patchesStrategicMerge")
        for index, text in enumerate(entries):
            # An entry of this older field is either a patch's text or the name of its file.
            key = "patch" if "\n" in str(text) else "path"
            entries[index] = self._convert_entry({key: text})[0][key]
        replacements = get_list(options, "replacements")
        self._convert_field_paths(replacements)
        for name in (
            *get_list(options, "configurations"),
            *(get_field(replacement, "path") for replacement in replacements),
        ):
            if file := self._find_file(name):
                self._pending.rewrite(file, self._convert_field_paths)

    def _find_file(self, name: object) -> Path | None:
        """Return the file that the overlay refers to by a relative path, or None if there is no such file."""
        path = Path(os.path.normpath(self._path.parent / str(name)))
        return path if name and self._pending.exists(path) else None

    def _convert_entry(self, entry: Any) -> list[Any]:
        """Return the entries that replace one entry of `patches`.

        One patch for `kind: Agent` may need several entries afterwards: one for the Agents with an inline
        template, one for those that became AgentTemplates, and one for those that stay on 0.x.
        """
        file, target = self._find_file(get_field(entry, "path")), get_field(entry, "target")
        text = self._pending.original(file) if file else str(get_field(entry, "patch"))
        if not target:
            new = rewrite_documents(text, self._convert_named_patch) if OLD_VERSION in text else text
            return [entry if new == text else self._store(entry, file, new)]
        selected = self._select(target, is_for_agents="declarative" in text)
        if not any(selected.values()):
            return [entry]
        variants = _convert_for_each(text, selected)
        if file and not variants:  # Nothing is left of the patch, as when it only set `replicas`.
            self._pending.write(file, None)
        entries: list[Any] = []
        for (api_group, kind, new), names in variants.items():
            selector = _convert_selector(target, kind)
            if api_group == OLD_GROUP:
                selector = {**target, "kind": kind, "group": OLD_GROUP}
            elif len(variants) > 1:
                selector |= {"group": NEW_GROUP, "name": "|".join(dict.fromkeys(names))}
            # The first variant keeps the patch's file, and the others are written inline.
            entries.append(self._store({**entry, "target": selector}, None if entries else file, new))
        return entries

    def _store(self, entry: Any, file: Path | None, text: str) -> Any:
        """Write a patch to `file`, or inline in its `patches` entry if `file` is None. Return the entry."""
        if file:
            self._pending.write(file, text)
            return entry
        return {
            **{key: value for key, value in entry.items() if key != "path"},
            "patch": LiteralScalarString(text),
        }

    def _convert_named_patch(self, patch: Any) -> Replacement | None:
        """Convert a strategic merge patch that has no `target`, and selects its object by kind and name."""
        selector = {**as_mapping(get_field(patch, "metadata")), **as_mapping(patch)}
        for source, converter in self._select(selector).items():
            if converter is not None:
                patches = [_convert_merge_patch(converter, patch)]
                if converter.kind != source.ref.kind:  # The object became an AgentTemplate and an Agent.
                    patches += _convert_patch(converter, "Agent", patch).documents
                return Replacement(patches, converter.move)
        return None

    def _convert_field_paths(self, value: Any) -> Replacement | None:
        """Update, in place, the field paths in `replacements` or in a `configurations` file.

        Both have mappings that combine a selector with a path. The source of a replacement looks like
        `{kind: Agent, fieldPath: spec.description}`, and an entry of a configuration like
        `{kind: Agent, path: spec/declarative/modelConfig}`.
        """
        before = fingerprint(value)
        if isinstance(value, list):
            for item in list(value):
                self._convert_field_paths(item)
                if get_field(item, "targets") == []:  # kustomize rejects a replacement without targets.
                    value.remove(item)
        elif get_list(value, "targets"):
            self._convert_field_paths(value.get("source"))
            _replace_items(value, "targets", self._convert_target)
        elif isinstance(value, dict):
            converter = next(filter(None, self._select(value).values()), None)
            if converter is not None:
                for key, separator in (("path", "/"), ("fieldPath", ".")):
                    if key in value:
                        value[key] = _convert_path(converter, value[key], separator)
                value.update(_convert_selector(value, converter.kind))
            self._convert_field_paths(list(value.values()))
        return Replacement([value]) if fingerprint(value) != before else None

    def _convert_target(self, target: Any) -> Iterator[Any]:
        """Convert one target of a kustomize replacement, dropping the field paths that 1.0 does not have."""
        selector = get_field(target, "select")
        converters = list(filter(None, self._select(selector).values()))
        if not converters:
            yield target
            return
        # kustomize replaces `metadata.name` if a target lists no paths.
        first, old_paths = converters[0], get_list(target, "fieldPaths") or ["metadata.name"]
        selector = {**selector, "group": OLD_GROUP}  # The converted target must not match 0.x objects again.
        new = {**target, "select": _convert_selector(selector, first.kind)}
        if kept := [path for path in old_paths if first.move(tuple(path.split(".")))]:
            yield {**new, "fieldPaths": [_convert_path(first, path, ".") for path in kept]}
        if "metadata.namespace" in old_paths and isinstance(first, AgentConverter):
            # An Agent's Harness and other generated objects must move to its namespace too.
            for companion in _select_companions(converters, selector):
                yield {**target, "select": companion, "fieldPaths": ["metadata.namespace"]}

    def _select(self, selector: Any, *, is_for_agents: bool = False) -> dict[SourceObject, Converter | None]:
        """Return the objects that a kustomize selector matches.

        A selector that names neither a single kind nor the group `kagent.dev` could match other applications'
        objects. It must not be rewritten, so the result is empty. Set `is_for_agents` to skip this rule for a
        patch that is known to set Agent fields.
        """
        is_specific = (
            str(get_field(selector, "kind") or "").isalpha() or get_field(selector, "group") == OLD_GROUP
        )
        if not is_specific and not is_for_agents:
            return {}
        return {
            source: converter
            for source, converter in self._objects.items()
            if may_select(selector, source.written, [build.document for build in source.builds])
        }


def _replace_items(parent: Any, key: str, convert: Callable[[Any], Iterable[Any]]) -> None:
    """Replace each item of the list `parent[key]` with any number of items."""
    old = get_list(parent, key)
    new = [converted for item in old for converted in convert(item)]
    if new != old:  # An unchanged list keeps its YAML style.
        parent[key] = new


class _Variant(NamedTuple):
    """The text that a patch must have for the objects of one API group and kind."""

    api_group: str
    kind: str
    text: str


def _convert_for_each(
    text: str, selected: Mapping[SourceObject, Converter | None]
) -> dict[_Variant, list[str]]:
    """Convert a patch for each object that it selects. Return the objects' names for each variant."""
    variants: defaultdict[_Variant, list[str]] = defaultdict(list)
    for source, converter in selected.items():
        if converter is None:
            variants[_Variant(OLD_GROUP, source.ref.kind, text)].append(source.ref.name or "")
            continue
        # A sub-agent becomes both an AgentTemplate and an Agent, and a patch of its labels applies to both.
        for kind in dict.fromkeys((converter.kind, source.ref.kind)):
            new = rewrite_documents(text, partial(_convert_patch, converter, kind))
            if re.search(r"(?m)^ *(?!#|---)\S", new):  # More is left than comments and `---` lines.
                variants[_Variant(NEW_GROUP, kind, new)].append(source.ref.name or "")
    return variants


def _convert_selector(selector: Mapping[str, Any], kind: str) -> dict[str, Any]:
    """Return a selector for the 1.0 object. It names a group or a version only if the old one did."""
    return {**{key: _NEW_SELECTOR.get(key, value) for key, value in selector.items()}, "kind": kind}


def _select_companions(
    converters: Sequence[Converter], selector: Mapping[str, Any]
) -> Iterator[dict[str, Any]]:
    """Yield a selector for each additional object that the conversion of the selected Agents creates."""
    generated: set[tuple[str, str]] = set()
    for converter in converters:
        if isinstance(converter, AgentConverter):
            generated.update((kind, name) for (kind, _), name in converter.names.items())
    yield from ({"group": NEW_GROUP, "kind": kind, "name": name} for kind, name in sorted(generated))
    if converters[0].kind == "AgentTemplate":
        yield _convert_selector(selector, "Agent")


def _convert_path(converter: Converter, path: str, separator: str) -> str:
    moved = converter.move(tuple(str(path).split(separator)))
    return separator.join(map(str, moved)) if moved else path


def _convert_patch(converter: Converter, kind: str, patch: Any) -> Replacement:
    """Convert a JSON patch or strategic merge patch for the 1.0 object of the given kind.

    If an Agent's template becomes a separate object, the Agent itself gets only the changes to metadata.
    """
    has_spec = kind == converter.kind
    if isinstance(patch, list):
        kept = [
            operation
            for operation in patch
            if has_spec or not str(get_field(operation, "path")).startswith("/spec")
        ]
        operations = [new for old in kept for new in _convert_operation(converter, old)]
        return Replacement([operations] if operations else [])
    new = {**_convert_merge_patch(converter, patch), "kind": kind}
    if not has_spec:
        new.pop("spec", None)
    # A patch that has nothing left but the identity of its object is removed.
    identity = {"apiVersion", "kind", "metadata", "name", "namespace"}
    has_effect = not identity.issuperset([*new, *as_mapping(new.get("metadata"))])
    return Replacement([new] if has_effect else [], converter.move)


def _convert_merge_patch(converter: Converter, patch: Any) -> dict[str, Any]:
    """Convert a strategic merge patch, and remove its `spec` if all the fields in it were dropped."""
    new = converter.convert_patch(patch)
    if new.get("spec") in ({}, {"template": {"inline": {}}}):
        del new["spec"]
    return new


def _convert_operation(converter: Converter, operation: Any) -> Iterator[dict[str, Any]]:
    """Convert one JSON patch operation. Yield nothing if its field is dropped or moves to another object."""
    new = dict(operation)
    paths = {key: tuple(str(operation[key]).split("/")[1:]) for key in ("path", "from") if key in operation}
    for key, path in paths.items():
        if not (moved := converter.move(path)):
            return
        new[key] = "/" + "/".join(map(str, moved))
    if "value" not in new:
        yield new
    elif isinstance(converter, AgentConverter) and paths["path"][:-1] == (*DECLARATIVE, "tools"):
        # The operation sets one entry of `tools`. If that is split in two, the second half is appended.
        for binding in converter.convert_tool(operation["value"]):
            yield {**new, "value": binding}
            new = {"op": "add", "path": f"{new['path'].rpartition('/')[0]}/-"}
    else:
        yield {**new, "value": converter.convert_value(paths["path"], operation["value"])}
