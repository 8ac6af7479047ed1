"""Say where a namespace's own tool pin overrides the shared one.

A lock has the pinned definitions, but not the file that they came from. A team that may write its own pins
could otherwise replace what the platform has reviewed, and an edit of the shared pin could skip a namespace,
without a word in the review. These blocks are only shown, and decide nothing.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from kagent_render.manifests.toolpins import ToolPin
from kagent_render.redaction.display import format_sentence
from kagent_render.review.changes import EditedItem
from kagent_render.review.model import Block, Role
from kagent_render.review.sides.manifests import Manifests


def describe_overrides(manifests: Manifests, shown: Collection[str]) -> Iterator[Block]:
    """Yield a block for each override whose pins were edited, or are among the `shown` files."""
    for path, project in manifests.head.items():
        if project.preparation is None:
            continue
        checkout = project.opened.checkout
        for own, shared in project.preparation.index.tool_pins.list_overrides():
            own_file = checkout.to_repository(own.path)
            shared_file = checkout.to_repository(shared.path)
            is_edited = manifests.is_edited(path, own_file) or manifests.is_edited(path, shared_file)
            if not is_edited and own_file not in shown:
                continue
            item = EditedItem("ToolPin", own.server, own.namespace, file=own_file, line=1, project=path)
            sentences = [f"its namespace ignores {shared_file}", *_describe_contradictions(own, shared)]
            effects = list(map(format_sentence, sentences))
            yield Block(item, effects=effects, role=Role.NOTICE, note="which overrides the shared pin")


def _describe_contradictions(own: ToolPin, shared: ToolPin) -> Iterator[str]:
    """Name the tools for which the two pins disagree on what they may change. Policies rely on that."""
    for name in sorted(own.tools.keys() & shared.tools.keys()):
        own_access = own.tools[name].access
        shared_access = shared.tools[name].access
        if own_access != shared_access:
            yield f"{name} is {own_access} here, but {shared_access} in the shared pin"
