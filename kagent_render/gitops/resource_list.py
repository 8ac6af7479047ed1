"""Read and write a ResourceList, as defined by the KRM Functions Specification.

Items are kept as YAML nodes. Converting them to Python values and back could change their types, because
YAML 1.1 and 1.2 parsers disagree about scalars such as `yes`. Comments are not preserved.

The orchestrator is the program that runs the function, such as kustomize or kpt.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

import yaml
from yaml.nodes import MappingNode, Node, ScalarNode, SequenceNode

from kagent_render.diagnostics.model import Diagnostic, ObjectRef
from kagent_render.diagnostics.text import printable
from kagent_render.errors import RenderError
from kagent_render.formats import yaml_writer
from kagent_render.formats.yaml_reader import YAMLInvalidError, read_yaml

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
_PATH_ANNOTATIONS: Final = (f"{_INTERNAL_PREFIX}path", "config.kubernetes.io/path")
_INDEX_ANNOTATIONS: Final = (f"{_INTERNAL_PREFIX}index", "config.kubernetes.io/index")

Result = dict[str, Any]
_ITEM_PATH: Final = re.compile(r"(?P<path>items/(?P<number>\d{6,})\.yaml)(?::\d+)*")
"""Matches the file names that `krm.input_files` gives to input objects, plus any `:line:column`."""


class ResourceListError(RenderError):
    """The input is not a valid ResourceList. The message never quotes the input."""


@dataclass(frozen=True, slots=True, eq=False)
class Item:
    """One object in a ResourceList.

    `node` is the original YAML, used to write the object back unchanged. `value` is the parsed data,
    with the values of Secrets removed.
    """

    value: Any
    node: Node


@dataclass(frozen=True, slots=True, eq=False)
class ResourceList:
    """The objects and settings that kustomize or kpt passes to a function on stdin."""

    version: str = VERSIONS[0]
    items: tuple[Item, ...] = ()
    config: Item | None = None

    def dump(self, items: Iterable[Item], results: Sequence[Mapping[str, Any]]) -> bytes:
        """Return the output ResourceList as YAML, keeping the input's API version and `functionConfig`."""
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
    """Parse a ResourceList. Raises ResourceListError if it is invalid."""
    try:
        # read_yaml enforces size and depth limits, so it must run before yaml.compose.
        documents = [document.value for document in read_yaml(data, strict=False)]
        root = yaml.compose(data.decode("utf-8-sig"), yaml.CSafeLoader)
    except YAMLInvalidError as error:
        raise ResourceListError(f"stdin is not valid YAML: {error.message} at line {error.line}") from None
    except yaml.YAMLError:
        raise ResourceListError("stdin must be a single YAML document") from None
    value = documents[0] if len(documents) == 1 else None
    if not isinstance(value, dict) or value.get("kind") != KIND or not isinstance(root, MappingNode):
        raise ResourceListError(f"stdin must be a single `{KIND}`")
    version, items = value.get("apiVersion"), value.get("items")
    if version not in VERSIONS:
        raise ResourceListError(f"the `{KIND}` version must be one of `{'`, `'.join(VERSIONS)}`")
    if items is not None and not isinstance(items, list):
        raise ResourceListError(f"`items` in the `{KIND}` must be a list")
    nodes = _get_field(root, "items")
    item_nodes = nodes.value if isinstance(nodes, SequenceNode) else []
    config = _get_field(root, "functionConfig")
    if len(item_nodes) != len(items or ()) or (config is None and value.get("functionConfig")):
        raise ResourceListError(f"the `{KIND}` must not use YAML merge keys at the top level")
    return ResourceList(
        version,
        tuple(map(Item, items or [], item_nodes)),
        Item(value["functionConfig"], config) if config is not None and value["functionConfig"] else None,
    )


def _get_field(node: Node, name: str) -> Node | None:
    """Return the value of the key `name` in a YAML mapping. If the key is repeated, use the last."""
    entries = node.value if isinstance(node, MappingNode) else []
    matches = [value for key, value in entries if isinstance(key, ScalarNode) and key.value == name]
    return matches[-1] if matches else None


def without_entries(node: Node, path: Sequence[str], is_dropped: Callable[[str], bool]) -> Node:
    """Copy a YAML node, removing the keys that `is_dropped` accepts from the mapping at `path`.

    If no keys remain in that mapping, the mapping is removed too.
    """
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
    """Convert plain data to a YAML node, quoting strings such as `yes` that parsers could misread."""
    node = yaml.compose(yaml_writer.dump_yaml(value), yaml.CSafeLoader)
    assert node is not None
    return node


def make_item(value: Any) -> Item:
    """Wrap a Kubernetes object, given as plain data, as an entry for a ResourceList's `items`."""
    return Item(value, make_node(value))


def dump_node(node: Node) -> bytes:
    """Serialize a YAML node, preserving the text and quoting of its scalars."""
    _unfold_scalars(node)
    text = yaml.serialize(
        node, Dumper=yaml.CSafeDumper, allow_unicode=True, width=_UNLIMITED_WIDTH, encoding="utf-8"
    )
    assert isinstance(text, bytes)
    return text


def _unfold_scalars(node: Node) -> None:
    """Change YAML `>` blocks to literal blocks, so that writing them cannot move their line breaks."""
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


def is_orchestrator_annotation(name: str) -> bool:
    """Check whether kustomize or kpt uses an annotation for bookkeeping, under a current or legacy name."""
    return name.startswith(_INTERNAL_PREFIX) or name in _LEGACY_ANNOTATIONS


def get_annotations(value: object) -> dict[str, str]:
    """Return an object's annotations, skipping any that are not strings."""
    metadata = value.get("metadata") if isinstance(value, dict) else None
    entries = metadata.get("annotations") if isinstance(metadata, dict) else None
    entries = entries if isinstance(entries, dict) else {}
    return {name: text for name, text in entries.items() if isinstance(name, str) and isinstance(text, str)}


def orchestrator_annotations(value: object) -> dict[str, str]:
    """Return the bookkeeping annotations, such as the file path, that kustomize or kpt added to an object."""
    return {name: text for name, text in get_annotations(value).items() if is_orchestrator_annotation(name)}


def without_orchestrator_annotations(value: dict[str, Any]) -> dict[str, Any]:
    """Return an object without the bookkeeping annotations that kustomize or kpt added."""
    kept = {
        name: text for name, text in get_annotations(value).items() if not is_orchestrator_annotation(name)
    }
    if kept == get_annotations(value):
        return value
    metadata = {name: part for name, part in value["metadata"].items() if name != "annotations"}
    return {**value, "metadata": metadata | ({"annotations": kept} if kept else {})}


def with_annotations(value: Mapping[str, Any], extra: Mapping[str, str]) -> dict[str, Any]:
    """Return a copy of an object with extra annotations."""
    metadata = {**value["metadata"], "annotations": {**get_annotations(value), **extra}}
    return {**value, "metadata": metadata}


def path_annotations(path: str) -> dict[str, str]:
    """Return the annotations that tell kpt to write an object as the first document in `path`."""
    return {**dict.fromkeys(_PATH_ANNOTATIONS, path), **dict.fromkeys(_INDEX_ANNOTATIONS, "0")}


def get_source_location(value: object) -> tuple[str, int | None] | None:
    """Return the file and document index that kustomize or kpt recorded for an object, if any."""
    entries = get_annotations(value)
    path = next((entries[name] for name in _PATH_ANNOTATIONS if isinstance(entries.get(name), str)), None)
    if path is None:
        return None
    index = next((entries[name] for name in _INDEX_ANNOTATIONS if name in entries), None)
    return path, int(index) if isinstance(index, str) and index.isdecimal() and len(index) < 10 else None


def diagnostic_to_result(diagnostic: Diagnostic, items: Mapping[str, Item], root: str = "") -> Result:
    """Convert a diagnostic to an entry in a ResourceList's `results`, omitting empty fields.

    The compiler knows input objects by generated file names, such as `items/000001.yaml`. `items` maps
    those names back to the objects, so that the entry can name the user's original file. Any other path
    in the diagnostic is a real file in the project directory `root`.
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
    """Build an entry for a ResourceList's `results` for an error that concerns no particular object."""
    tags = {"tags": {"hint": printable(hint)}} if hint else {}
    return {"message": printable(message), "severity": "error", **tags}


def _describe_item(match: re.Match[str], items: Mapping[str, Item]) -> str:
    """Return the name to show the user for an input object that a diagnostic message mentions.

    `match` is the compiler's internal name for the object, such as `items/000003.yaml`. The result is
    the file that kustomize or kpt read the object from or, if that is unknown, "item 3".
    """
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
    """Return the `file` field of a ResourceList result, which tells the user where a problem is.

    For an input object, `item`, this is the file that kustomize or kpt read it from. Otherwise it is a
    file in the project, such as a lock.
    """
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
