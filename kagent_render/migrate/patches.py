"""Update the patches and field paths in kustomizations, Flux Kustomizations and Argo CD Applications.

Not every patch can be converted. `plan.py` therefore builds every entry point afterwards, and calls
`add_patches` to correct any field that differs from the expected 1.0 object.
"""

from __future__ import annotations

import os
import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Final

from ruamel.yaml.scalarstring import LiteralScalarString

from kagent_render.common.formats.document import as_mapping
from kagent_render.manifests.objects import get_field, get_list
from kagent_render.manifests.v0 import (
    DECLARATIVE,
    NEW_GROUP,
    OLD_GROUP,
    OLD_VERSION,
)
from kagent_render.migrate.conversion import Converted
from kagent_render.migrate.fields import NEW_VERSION, AgentConverter, Converter
from kagent_render.migrate.files import PendingEdits
from kagent_render.migrate.objects import Catalog, ObjectGroup, SourceObject
from kagent_render.sources.builds.selectors import may_select
from kagent_render.sources.files.checkout import KUSTOMIZATION_NAMES
from kagent_render.sources.files.rewrite import Replacement, add_styles, rewrite_documents

_NEW_SELECTOR: Final = {"group": NEW_GROUP, "version": "v1alpha3", "apiVersion": NEW_VERSION}
_DEPLOYER_GROUPS: Final = ("kustomize.toolkit.fluxcd.io/", "argoproj.io/")
_RELEVANT: Final = re.compile(r"patches|replacements|configurations|healthChecks")


def convert_patches(
    workspace: PendingEdits, catalog: Catalog, converted: Mapping[SourceObject, Converted]
) -> None:
    """Rewrite the patches and replacements that select a converted object or name one of its fields."""
    reach: defaultdict[Path, set[Path]] = defaultdict(set)
    for unit in catalog.units:
        if unit.entry and not unit.is_chart:
            for path in filter(workspace.exists, unit.inputs):
                text = workspace.original(path)
                is_deployer = any(group in text for group in _DEPLOYER_GROUPS)
                if (path.name in KUSTOMIZATION_NAMES or is_deployer) and _RELEVANT.search(text):
                    reach[path] |= unit.inputs
    for path, files in sorted(reach.items()):
        objects = {
            source: converted[source].converter if source in converted else None
            for source in catalog.objects
            if source.file in files and source.ref.group == OLD_GROUP
        }
        if any(objects.values()):
            workspace.rewrite(path, _Overlay(workspace, path, objects).convert)


def add_patches(workspace: PendingEdits, unit: ObjectGroup, patches: Sequence[Mapping[str, Any]]) -> None:
    """Add `patches` to the kustomization or Flux or Argo CD object that builds `unit`, if possible."""
    entry = unit.entry
    if entry is None or unit.is_chart:
        return
    path = unit.resolve(entry.path)

    def append(value: Any) -> Replacement | None:
        options = value
        if entry.kind != "kustomize":
            is_deployer = str(get_field(value, "apiVersion")).startswith(_DEPLOYER_GROUPS)
            if not is_deployer or not entry.label.endswith(f"({get_field(value, 'metadata', 'name')})"):
                return None
            options = (
                value["spec"]
                if entry.kind == "flux"
                else value["spec"].get("source", {}).setdefault("kustomize", {})
            )
        existing = get_list(options, "patches")
        options["patches"] = [*existing, *(add_styles(patch) for patch in patches if patch not in existing)]
        return Replacement([value])

    for file in filter(workspace.exists, [path, *(path / name for name in KUSTOMIZATION_NAMES)]):
        workspace.rewrite(file, append)


class _Overlay:
    """Converts a kustomization or a Flux or Argo CD object, along with the patches that it lists.

    `objects` maps each 0.x object that the file can affect to its converter, or to None if it is unconverted.
    """

    def __init__(
        self, workspace: PendingEdits, path: Path, objects: Mapping[SourceObject, Converter | None]
    ) -> None:
        self._workspace = workspace
        self._path = path
        self._objects = objects

    def convert(self, value: Any) -> Replacement | None:
        """Convert one document of the file."""
        before = repr(value)
        if str(get_field(value, "apiVersion")).startswith(_DEPLOYER_GROUPS):
            spec = value.get("spec")
            sources = [get_field(spec, "source"), *get_list(spec, "sources")]
            for options in (spec, *(get_field(source, "kustomize") for source in sources)):
                self._convert_options(options)
            for check in get_list(spec, "healthChecks"):
                if (selected := self._select(check)) and all(selected.values()):
                    check["apiVersion"] = NEW_VERSION
        elif self._path.name in KUSTOMIZATION_NAMES:
            self._convert_options(value)
        return Replacement([value]) if repr(value) != before else None

    def _convert_options(self, options: Any) -> None:
        for key in ("patches", "patchesJson6902"):
            old = get_list(options, key)
            if (new := [converted for entry in old for converted in self._convert_entry(entry)]) != old:
                options[key] = new
        for index, text in enumerate(entries := get_list(options, "patchesStrategicMerge")):
            key = "patch" if "\n" in str(text) else "path"
            entries[index] = self._convert_entry({key: text})[0][key]
        replacements = get_list(options, "replacements")
        self._convert_field_paths(replacements)
        for name in (
            *get_list(options, "configurations"),
            *(get_field(replacement, "path") for replacement in replacements),
        ):
            if file := self._find_file(name):
                self._workspace.rewrite(file, self._convert_field_paths)

    def _find_file(self, name: object) -> Path | None:
        path = Path(os.path.normpath(self._path.parent / str(name)))
        return path if name and self._workspace.exists(path) else None

    def _convert_entry(self, entry: Any) -> list[Any]:
        """Return the entries that replace one entry of `patches`."""
        file, target = self._find_file(get_field(entry, "path")), get_field(entry, "target")
        text = self._workspace.original(file) if file else str(get_field(entry, "patch"))
        if not target:
            new = rewrite_documents(text, self._convert_named_patch) if OLD_VERSION in text else text
            return [entry if new == text else self._store(entry, file, new)]
        variants = self._convert_for_targets(text, target)
        if variants is None:
            return [entry]
        if file and not variants:
            self._workspace.write(file, None)
        entries: list[Any] = []
        for (group, kind, new), names in variants.items():
            selector = {**target, "kind": kind} if group == OLD_GROUP else _convert_selector(target, kind)
            if group == OLD_GROUP:
                selector["group"] = group
            elif len(variants) > 1:
                selector |= {"group": group, "name": "|".join(dict.fromkeys(names))}
            entries.append(self._store({**entry, "target": selector}, None if entries else file, new))
        return entries

    def _convert_for_targets(self, text: str, target: Any) -> dict[tuple[str, str, str], list[str]] | None:
        """Convert a patch for each object that it selects. Return None if it selects no converted object.

        The result maps each (API group, kind, patch text) to the names of the objects that need it.
        """
        selected = self._select(target, is_for_agents="declarative" in text)
        if not any(selected.values()):
            return None
        variants: defaultdict[tuple[str, str, str], list[str]] = defaultdict(list)
        for source, converter in selected.items():
            if converter is None:
                variants[OLD_GROUP, source.ref.kind, text].append(source.ref.name or "")
                continue
            for kind in dict.fromkeys((converter.kind, source.ref.kind)):
                new = rewrite_documents(text, partial(_convert_patch, converter, kind))
                if re.search(r"(?m)^ *(?!#|---)\S", new):
                    variants[NEW_GROUP, kind, new].append(source.ref.name or "")
        return variants

    def _store(self, entry: Any, file: Path | None, text: str) -> Any:
        """Write a patch to `file`, or inline in its `patches` entry if `file` is None. Return the entry."""
        if file:
            self._workspace.write(file, text)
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
                extra = (
                    _convert_patch(converter, "Agent", patch).documents
                    if converter.kind != source.ref.kind
                    else ()
                )
                return Replacement([_convert_merge_patch(converter, patch), *extra], converter.move)
        return None

    def _convert_field_paths(self, value: Any) -> Replacement | None:
        """Update, in place, the field paths in `replacements` or in a `configurations` file."""
        before = repr(value)
        if isinstance(value, list):
            for item in list(value):
                self._convert_field_paths(item)
                if get_field(item, "targets") == []:  # kustomize rejects a replacement without targets.
                    value.remove(item)
        elif targets := get_list(value, "targets"):
            self._convert_field_paths(value.get("source"))
            if (
                new := [converted for target in targets for converted in self._convert_target(target)]
            ) != targets:
                value["targets"] = new
        elif isinstance(value, dict):
            converter = next(filter(None, self._select(value).values()), None)
            if converter is not None:
                for key, separator in (("path", "/"), ("fieldPath", ".")):
                    if key in value:
                        value[key] = _convert_path(converter, value[key], separator)
                value.update(_convert_selector(value, converter.kind))
            self._convert_field_paths(list(value.values()))
        return Replacement([value]) if repr(value) != before else None

    def _convert_target(self, target: Any) -> Iterator[Any]:
        """Convert one target of a kustomize replacement, dropping the field paths that 1.0 does not have."""
        selector = get_field(target, "select")
        converters = list(filter(None, self._select(selector).values()))
        if not converters:
            yield target
            return
        first, old = converters[0], get_list(target, "fieldPaths") or ["metadata.name"]
        selector = {**selector, "group": OLD_GROUP}  # The converted target must not match 0.x objects again.
        new = {**target, "select": _convert_selector(selector, first.kind)}
        if paths := [_convert_path(first, path, ".") for path in old if first.move(tuple(path.split(".")))]:
            yield {**new, "fieldPaths": paths}
        if "metadata.namespace" in old and isinstance(first, AgentConverter):
            # An Agent's Harness and other generated objects must move to its namespace too.
            names = (converter.names for converter in converters if isinstance(converter, AgentConverter))
            generated = sorted({(kind, name) for mapping in names for (kind, _), name in mapping.items()})
            others = [{"group": NEW_GROUP, "kind": kind, "name": name} for kind, name in generated]
            others += [_convert_selector(selector, "Agent")] if first.kind != "Agent" else []
            yield from (
                {**target, "select": selector, "fieldPaths": ["metadata.namespace"]} for selector in others
            )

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


def _convert_selector(selector: Mapping[str, Any], kind: str) -> dict[str, Any]:
    return {**{key: _NEW_SELECTOR.get(key, value) for key, value in selector.items()}, "kind": kind}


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
    has_effect = {*new, *as_mapping(new.get("metadata"))} - {
        "apiVersion",
        "kind",
        "metadata",
        "name",
        "namespace",
    }
    return Replacement([new] if has_effect else [], converter.move)


def _convert_merge_patch(converter: Converter, patch: Any) -> dict[str, Any]:
    new = converter.convert_patch(patch)
    if new.get("spec") in ({}, {"template": {"inline": {}}}):
        del new["spec"]
    return new


def _convert_operation(converter: Converter, operation: Any) -> Iterator[dict[str, Any]]:
    """Convert one JSON patch operation. Yield nothing if its field is dropped or moves to another object."""
    paths = {key: tuple(str(operation[key]).split("/")[1:]) for key in ("path", "from") if key in operation}
    moved = {
        key: "/" + "/".join(map(str, field)) for key, path in paths.items() if (field := converter.move(path))
    }
    if moved.keys() != paths.keys():
        return
    new = {**operation, **moved}
    if "value" not in new:
        yield new
    elif isinstance(converter, AgentConverter) and paths["path"][:-1] == (*DECLARATIVE, "tools"):
        for binding in converter.convert_tool(operation["value"]):
            yield {**new, "value": binding}
            new = {"op": "add", "path": f"{moved['path'].rpartition('/')[0]}/-"}
    else:
        yield {**new, "value": converter.convert_value(paths["path"], operation["value"])}
