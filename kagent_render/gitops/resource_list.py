"""A ResourceList as it came and as it goes out again (KRM functions specification, config.kubernetes.io/v1).

Items are kept as nodes of YAML, so that what a function does not touch says afterwards what it said before,
in whatever dialect its reader has. Comments are lost; orchestrators put them back.

What an orchestrator notes on items for itself: where each came from. No function may depend on it.

Diagnostics as results of the KRM functions specification.
"""

from __future__ import annotations

import posixpath
import re
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

import yaml
from yaml.nodes import MappingNode, Node, ScalarNode, SequenceNode

from kagent_render.diagnostics.text import printable
from kagent_render.formats import yaml_writer
from kagent_render.formats.yaml_reader import YAMLInvalidError, read_yaml

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from kagent_render.diagnostics.model import Diagnostic, ObjectRef


KIND: Final = "ResourceList"
VERSIONS: Final = tuple(f"config.kubernetes.io/{version}" for version in ("v1", "v1beta1", "v1alpha1"))
_UNLIMITED_WIDTH: Final = 1 << 30
_STRING_TAG: Final = "tag:yaml.org,2002:str"

_INTERNAL_PREFIX: Final = "internal.config.kubernetes.io/"
_LEGACY_ANNOTATIONS: Final = (
    *(f"config.kubernetes.io/{name}" for name in ("path", "index", "id", "package")),
    "config.k8s.io/id",
    "kustomize.config.k8s.io/id",
)

Result = dict[str, Any]
_ITEM_PATH: Final = re.compile(r"(?P<path>items/(?P<number>\d{6,})\.yaml)(?::\d+)*")
"""A file that an item is alone in; its lines are those of no file that anybody has."""


class ResourceListError(Exception):
    """Input that is no ResourceList; the text says why, and holds nothing of the input."""


@dataclass(frozen=True, slots=True, eq=False)
class Item:
    """One object: its plain data, a Secret's values left out, and the node that is written again."""

    value: Any
    node: Node


@dataclass(frozen=True, slots=True, eq=False)
class ResourceList:
    """What an orchestrator sent: the items and the configuration of the function, None without one."""

    version: str = VERSIONS[0]
    items: tuple[Item, ...] = ()
    config: Item | None = None

    def dump(self, items: Iterable[Item], results: Sequence[Mapping[str, Any]]) -> bytes:
        """The answer: these items, the configuration as it was, and results where there are any."""
        entries = [
            (_string_node("apiVersion"), _string_node(self.version)),
            (_string_node("kind"), _string_node(KIND)),
            (_string_node("items"), SequenceNode("tag:yaml.org,2002:seq", [item.node for item in items])),
        ]
        if self.config is not None:
            entries.append((_string_node("functionConfig"), self.config.node))
        if results:
            entries.append((_string_node("results"), make_node(list(results))))
        return dump_node(MappingNode("tag:yaml.org,2002:map", entries))


def read_resource_list(data: bytes) -> ResourceList:
    """The one ResourceList of a stream; raises ResourceListError."""
    try:
        # The bounds of this reader are what makes it safe to build nodes from the same bytes.
        documents = [document.value for document in read_yaml(data, strict=False)]
        root = yaml.compose(data.decode("utf-8-sig"), yaml.CSafeLoader)
    except YAMLInvalidError as error:
        raise ResourceListError(f"stdin is not YAML: {error.message} at line {error.line}") from None
    except yaml.YAMLError:
        raise ResourceListError("stdin is not one document of YAML") from None
    value = documents[0] if len(documents) == 1 else None
    if not isinstance(value, dict) or value.get("kind") != KIND or not isinstance(root, MappingNode):
        raise ResourceListError(f"stdin is not one `{KIND}`")
    version, items = value.get("apiVersion"), value.get("items")
    if version not in VERSIONS:
        raise ResourceListError(f"the `{KIND}` is of none of the versions `{'`, `'.join(VERSIONS)}`")
    if items is not None and not isinstance(items, list):
        raise ResourceListError(f"the `{KIND}` has `items` that are not a list")
    nodes = _get_field(root, "items")
    item_nodes = nodes.value if isinstance(nodes, SequenceNode) else []
    config = _get_field(root, "functionConfig")
    if len(item_nodes) != len(items or ()) or (config is None and value.get("functionConfig")):
        raise ResourceListError(f"the `{KIND}` has fields that come from a merge key")
    return ResourceList(
        version,
        tuple(map(Item, items or [], item_nodes)),
        Item(value["functionConfig"], config) if config is not None and value["functionConfig"] else None,
    )


def _get_field(node: Node, name: str) -> Node | None:
    """The value of a mapping's key; the last where it is set twice, as readers of YAML take it."""
    entries = node.value if isinstance(node, MappingNode) else []
    matches = [value for key, value in entries if isinstance(key, ScalarNode) and key.value == name]
    return matches[-1] if matches else None


def without_entries(node: Node, path: Sequence[str], is_dropped: Callable[[str], bool]) -> Node:
    """The node without those entries of the mapping at `path` that are dropped; an emptied one goes, too."""
    if not isinstance(node, MappingNode):
        return node
    entries = []
    for key, value in node.value:
        name = key.value if isinstance(key, ScalarNode) else None
        if path and name == path[0]:
            kept = without_entries(value, path[1:], is_dropped)
            if len(path) > 1 or not isinstance(kept, MappingNode) or kept.value:
                entries.append((key, kept))
        elif path or name is None or not is_dropped(name):
            entries.append((key, value))
    return MappingNode(node.tag, entries, flow_style=node.flow_style)


def make_node(value: Any) -> Node:
    """Plain data as a node whose scalars every reader of YAML reads as the same."""
    node = yaml.compose(yaml_writer.dump_yaml(value), yaml.CSafeLoader)
    assert node is not None
    return node


def make_item(value: Any) -> Item:
    """Plain data as an item."""
    return Item(value, make_node(value))


def dump_node(node: Node) -> bytes:
    """A node as a YAML document; scalars keep their spelling."""
    _unfold_scalars(node)
    text = yaml.serialize(
        node, Dumper=yaml.CSafeDumper, allow_unicode=True, width=_UNLIMITED_WIDTH, encoding="utf-8"
    )
    assert isinstance(text, bytes)
    return text


def _unfold_scalars(node: Node) -> None:
    """Write folded text as literal blocks: folding it again would break other lines than it joined."""
    pending, seen = [node], set()
    while pending:
        current = pending.pop()
        if id(current) in seen:
            continue
        seen.add(id(current))
        if isinstance(current, ScalarNode):
            if current.style == ">":
                current.style = "|"
        elif isinstance(current, MappingNode):
            pending += [part for entry in current.value for part in entry]
        else:
            pending += current.value


def _string_node(text: str) -> ScalarNode:
    return ScalarNode(_STRING_TAG, text)


_PATH_ANNOTATIONS: Final = (f"{_INTERNAL_PREFIX}path", "config.kubernetes.io/path")
_INDEX_ANNOTATIONS: Final = (f"{_INTERNAL_PREFIX}index", "config.kubernetes.io/index")


def is_orchestrator_annotation(name: str) -> bool:
    """Whether an annotation is an orchestrator's own, today's or the legacy spelling of it."""
    return name.startswith(_INTERNAL_PREFIX) or name in _LEGACY_ANNOTATIONS


def get_annotations(value: object) -> dict[str, str]:
    """The annotations of an object, those that are text."""
    metadata = value.get("metadata") if isinstance(value, dict) else None
    entries = metadata.get("annotations") if isinstance(metadata, dict) else None
    entries = entries if isinstance(entries, dict) else {}
    return {name: text for name, text in entries.items() if isinstance(name, str) and isinstance(text, str)}


def orchestrator_annotations(value: object) -> dict[str, str]:
    """Those annotations of an object that are its orchestrator's."""
    return {name: text for name, text in get_annotations(value).items() if is_orchestrator_annotation(name)}


def without_orchestrator_annotations(value: dict[str, Any]) -> dict[str, Any]:
    """An object as it is in its file."""
    kept = {
        name: text for name, text in get_annotations(value).items() if not is_orchestrator_annotation(name)
    }
    if kept == get_annotations(value):
        return value
    metadata = {name: part for name, part in value["metadata"].items() if name != "annotations"}
    return {**value, "metadata": metadata | ({"annotations": kept} if kept else {})}


def with_annotations(value: Mapping[str, Any], extra: Mapping[str, str]) -> dict[str, Any]:
    """An object with more annotations."""
    metadata = {**value["metadata"], "annotations": {**get_annotations(value), **extra}}
    return {**value, "metadata": metadata}


def path_annotations(path: str) -> dict[str, str]:
    """The annotations of a new object that is the only one in its file."""
    return {**dict.fromkeys(_PATH_ANNOTATIONS, path), **dict.fromkeys(_INDEX_ANNOTATIONS, "0")}


def get_source_location(value: object) -> tuple[str, int | None] | None:
    """The file that an object came from, and its index in it; None where the orchestrator did not say."""
    entries = get_annotations(value)
    path = next((entries[name] for name in _PATH_ANNOTATIONS if isinstance(entries.get(name), str)), None)
    if path is None:
        return None
    index = next((entries[name] for name in _INDEX_ANNOTATIONS if name in entries), None)
    return path, int(index) if isinstance(index, str) and index.isdecimal() and len(index) < 10 else None


def diagnostic_to_result(diagnostic: Diagnostic, items: Mapping[str, Item], root: str = "") -> Result:
    """One result, without the fields that it has nothing for.

    `items` are the input by the path that diagnostics give it; other paths start at `root`.
    """
    item = items.get(diagnostic.source.path) if diagnostic.source is not None else None
    result: Result = {
        "message": printable(_ITEM_PATH.sub(lambda match: _describe_item(match, items), diagnostic.message)),
        "severity": diagnostic.severity.value,
        "resourceRef": _resource_ref(diagnostic.object),
        "field": {"path": diagnostic.field} if diagnostic.field else None,
        "file": _file_ref(diagnostic, item, root),
        "tags": {
            name: printable(str(text))
            for name, text in (
                ("reason", diagnostic.reason.value),
                ("condition", diagnostic.condition.value if diagnostic.condition else None),
                ("pair", diagnostic.pair),
                ("hint", diagnostic.hint),
            )
            if text is not None
        },
    }
    return {name: part for name, part in result.items() if part}


def error_result(message: str, hint: str | None = None) -> Result:
    """The result of a function that could not begin."""
    tags = {"tags": {"hint": printable(hint)}} if hint else {}
    return {"message": printable(message), "severity": "error", **tags}


def _describe_item(match: re.Match[str], items: Mapping[str, Item]) -> str:
    """A place in the input as people know it: the file that an item came from, or its number."""
    item = items.get(match["path"])
    if item is None:
        return match[0]
    location = get_source_location(item.value)
    return location[0] if location is not None else f"item {int(match['number'])}"


def _resource_ref(ref: ObjectRef | None) -> dict[str, str] | None:
    if ref is None:
        return None
    parts = {
        "apiVersion": ref.api_version,
        "kind": ref.kind,
        "namespace": ref.namespace,
        "name": ref.name,
    }
    return {name: printable(part) for name, part in parts.items() if part}


def _file_ref(diagnostic: Diagnostic, item: Item | None, root: str) -> dict[str, Any] | None:
    """The file that the orchestrator read an item from, or the file of a root on disk."""
    if item is not None:
        location = get_source_location(item.value)
        if location is None:
            return None
        path, index = location
        return {"path": printable(path)} | ({"index": index} if index is not None else {})
    return (
        {"path": printable(posixpath.normpath(posixpath.join(root, diagnostic.source.path)))}
        if diagnostic.source is not None
        else None
    )
