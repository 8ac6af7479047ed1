"""Set one field in YAML text, and leave every other character as it is.

Loading and dumping a whole document would re-indent its lists and move its comments, which would bury a
two-line fix in a long diff. So we use the parser only to find positions. To set `rbac.readOnly` in

    rbac:
      create: true  # Needed for the demo.

we follow the field as far as it exists, which is `rbac`, format only the missing `readOnly: true`, and insert
that below the mapping's last line. New text follows the style around it: indented (block) or in braces
(flow).
"""

from __future__ import annotations

import json
import re
import textwrap
from typing import Any, Final

import yaml
from ruamel.yaml.comments import CommentedMap

from kagent_render.common.diagnostics.model import FieldPath
from kagent_render.sources.files.rewrite import add_styles, format_styled

APPEND: Final = "-"
"""As the last part of a field, it stands for a new item at the end of a list, as in a JSON patch."""


def nest(field: FieldPath, value: Any) -> Any:
    """Return data that has only `value`, such as `{"a": [value]}` for the field `("a", APPEND)`."""
    for key in reversed(field):
        value = [value] if key == APPEND or isinstance(key, int) else {key: value}
    return value


def set_field(text: str, line: int, field: FieldPath, value: Any) -> str:
    """Return `text` with a field set in the document at a 1-based `line`. An empty field adds a document.

    Missing parents are created. A field may lead into a `|` block that holds YAML. An existing list can only
    be set to some of its items: use `APPEND` to add one.

    Raises:
        yaml.YAMLError: The text is invalid, or the edit would affect another field or lose a comment.
    """
    roots = list(yaml.compose_all(text, yaml.CSafeLoader))
    # There is no document to edit, so append one. The file may have nothing but comments.
    if not field or all(root.value == "" for root in roots):
        block = ("" if field else "---\n") + _format_block(text, nest(field, value), 0)
        return text.removesuffix("\n") + f"\n{block}\n" if text else f"{block}\n"
    node = next((root for root in reversed(roots) if root.start_mark.line < line), roots[0])
    parent, node, rest = _descend(text, node, field)
    if rest:
        return _add_field(text, parent, node, rest, value)
    if isinstance(node, yaml.SequenceNode) and not node.flow_style:
        return _keep_items(text, node, value)
    return _replace_value(text, node, value)


def _descend(text: str, node: yaml.Node, field: FieldPath) -> tuple[yaml.Node | None, yaml.Node, FieldPath]:
    """Follow a field as far as it exists. Return the last node's parent, that node and the missing keys."""
    parent = None
    while True:
        children = _list_children(node)
        # Editing `&defaults` would also change each `*defaults`, and a new key could hide one from `<<`.
        if text.startswith("&", node.start_mark.index) or ("<<" in children and field[0] not in children):
            raise yaml.YAMLError("an anchor shares this field with another")
        if not field or field[0] not in children:
            return parent, node, field
        parent, node, field = node, children[field[0]], field[1:]


def _add_field(text: str, parent: yaml.Node | None, node: yaml.Node, field: FieldPath, value: Any) -> str:
    """Create a `field` below the `node` that lacks it."""
    start, end, new = node.start_mark.index, _find_end(text, node.end_mark.index), nest(field, value)
    # Argo CD keeps Helm values as YAML in a `|` block.
    if isinstance(node, yaml.ScalarNode) and node.style == "|" and yaml.compose(node.value):
        start = text.index("\n", start) + 1
        return text[:start] + set_field(text[start:end], 1, field, value) + text[end:]
    if _list_children(node) and isinstance(node, yaml.SequenceNode) == isinstance(new, list):
        return _add_entry(text, node, new)
    if "#" in text[start:end] or (node.value and not node.tag.endswith(":null")):
        raise yaml.YAMLError("the old value would be lost")
    # An empty value, such as `values: {}`, becomes a block.
    if isinstance(parent, yaml.MappingNode) and not parent.flow_style:
        head, block = text[:start].rstrip(), _format_block(text, new, parent.start_mark.column + 2)
        return _insert_below(head + text[end:], len(head), block)
    return _replace_value(text, node, new)


def _replace_value(text: str, node: yaml.Node, value: Any) -> str:
    """Replace a node's text by a value in flow style, unless that would delete a comment."""
    start, end = node.start_mark.index, _find_end(text, node.end_mark.index)
    if "#" in text[start:end]:
        raise yaml.YAMLError("the old value would be lost")
    # A key without a value, as in `readOnly:`, has no space after its colon yet.
    separator = " " if start == end else ""
    return text[:start] + separator + _format_flow(text, value) + text[end:]


def _list_children(node: Any) -> dict[str | int, Any]:
    """Return the children of a mapping by their keys, or those of a list by their indexes."""
    if isinstance(node, yaml.MappingNode):
        return {str(key.value): child for key, child in node.value}
    return dict(enumerate(node.value)) if isinstance(node, yaml.SequenceNode) else {}


def _find_end(text: str, limit: int) -> int:
    """Return where the last token before `limit` ends. A block's own end is after the comments below it."""
    tokens = yaml.scan(text, yaml.CSafeLoader)
    ends = [
        token.end_mark.index for token in tokens if token.start_mark.index < token.end_mark.index <= limit
    ]
    return len(text[: max(ends, default=0)].rstrip())


def _add_entry(text: str, collection: Any, entry: object) -> str:
    """Append to a mapping or list that is not empty. `entry` is a mapping or list with the one new item."""
    if collection.flow_style:
        end = _find_end(text, collection.end_mark.index - 1)
        return f"{text[:end].removesuffix(',')}, {_format_flow(text, entry)[1:-1]}{text[end:]}"
    block = _format_block(text, entry, collection.start_mark.column)
    return _insert_below(text, _find_end(text, collection.end_mark.index), block)


def _keep_items(text: str, sequence: yaml.SequenceNode, kept: list[str]) -> str:
    """Remove the items of a block list that are not in `kept`. A comment after a removed item stays."""
    # Work backwards, so that the positions of the earlier items stay valid.
    for item in reversed(sequence.value):
        if item.value not in kept:
            head, tail = text[: text.rindex("-", 0, item.start_mark.index)], text[item.end_mark.index :]
            has_comment = tail.lstrip(" ").startswith("#")
            text = head + tail.lstrip(" ") if has_comment else head.rstrip() + tail
    return text


def _insert_below(text: str, index: int, block: str) -> str:
    """Insert lines after the line that has the character at `index`, and so after any comment on it."""
    end = f"{text}\n".index("\n", index)
    return f"{text[:end]}\n{block}{text[end:]}"


def _format_block(text: str, value: object, column: int) -> str:
    """Format a value as lines that start at `column`. Lists are indented if `text` indents its own."""
    indent_lists = bool(re.search(r"(?m)^( *)\w+:\n\1 +- ", text))
    block = textwrap.dedent(format_styled(add_styles(value), indent_lists=indent_lists))
    return textwrap.indent(block, " " * column).rstrip("\n")


def _format_flow(text: str, value: object) -> str:
    """Format a value on one line, such as `{a: [b]}`. If `text` is JSON, so is the result."""
    if text.startswith("{"):
        return json.dumps(value)
    # A scalar needs more quoting inside braces, so we format it in a mapping and remove that again.
    wrapper = CommentedMap(value=add_styles(value))
    wrapper.fa.set_flow_style()
    return format_styled(wrapper).removeprefix("{value: ").removesuffix("}\n")
