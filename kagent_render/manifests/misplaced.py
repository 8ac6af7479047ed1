"""Recognize an unknown field that is valid one level up or down, which is a mistake in indentation.

    tools:
    - mcp:
        server: {kind: RemoteMCPServer, name: desk}
      requireApproval: true    # This belongs in `mcp`.

Other unknown fields may come from a newer kagent, or can be removed. Assuming that here would leave the agent
without its approval, so such a field is an error on every target.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence

from kagent_render.common.diagnostics.model import FieldPath, format_field
from kagent_render.common.diagnostics.wording import format_choices
from kagent_render.common.formats.document import as_list, as_mapping
from kagent_render.common.formats.fields import get_field


def find_homes(
    value: object, field: FieldPath, list_fields: Callable[[FieldPath], Collection[str]]
) -> list[FieldPath]:
    """Return the likeliest mappings, one level up or down, in which an unknown `field` of `value` is valid.

    `list_fields` returns the names that the schema allows in the mapping at a path.
    """
    parent, key = field[:-1], field[-1]
    siblings = as_mapping(get_field(value, *parent))
    # A setting such as `provider: OpenAI` selects the block `openAI`, even if that is not written yet.
    selected = {text.lower() for text in siblings.values() if isinstance(text, str)}
    used: list[FieldPath] = []
    unused: list[FieldPath] = []
    for name in list_fields(parent):
        if items := as_list(siblings.get(name)):
            used.append((*parent, name, len(items) - 1))  # A line can only slip out of the last item.
        elif name in siblings or name.lower() in selected:
            used.append((*parent, name))
        else:
            unused.append((*parent, name))
    above = []
    if parent:
        above.append(parent[:-2] if isinstance(parent[-1], int) else parent[:-1])

    # A binding's stray `tools` belongs in `mcp`. Moving it up would replace the template's own `tools`.
    vacant_above = [path for path in above if get_field(value, *path, key) is None]
    for candidates in (used, vacant_above, unused, above):
        if homes := [path for path in candidates if key in list_fields(path)]:
            return homes
    return []


def format_move_hint(homes: Sequence[FieldPath]) -> str:
    """Return the hint for a field that belongs in one of `homes`, which are paths in the whole manifest."""
    if not homes[0]:
        return "move it to the top level of the object"
    return f"move it into {format_choices([format_field(home) for home in homes])}"
