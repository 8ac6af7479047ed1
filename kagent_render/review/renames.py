"""Recognize a renamed MCP server or sub-agent, so that its unchanged tools are not reported as new.

The old facts get the new name. Every fact is still compared, so a rename cannot hide another change.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import product

from kagent_render.common.formats.document import Document
from kagent_render.review import topics
from kagent_render.review.changes import Change, ChangeKind
from kagent_render.review.facts import Fact
from kagent_render.review.topics import Effect, Topic


def renamed(kind: str, before: str, after: str, path: str = "") -> Change:
    """Create the neutral change for a new name."""
    return Change(topics.RENAME, path, kind, ChangeKind.CHANGED, Effect.NEUTRAL, before, after)


def find_renamed_objects(old: Sequence[Document], new: Sequence[Document]) -> Iterator[Change]:
    """Report the renames that facts do not show, because they have an object's content but not its name."""
    kept = {document.ref for document in old} & {document.ref for document in new}
    gone = [document for document in old if document.ref not in kept]
    for before, after in product(gone, new):
        kind = after.ref.kind
        is_new = kind in ("ModelConfig", "Harness", "EgressPolicy", "ConfigMap") and after.ref not in kept
        has_same_content = dict(before.value, metadata=None) == dict(after.value, metadata=None)
        if is_new and has_same_content and before.ref.namespace == after.ref.namespace:
            yield renamed(kind, before.ref.name or "", after.ref.name or "")


def align_renames(old: Sequence[Fact], new: Sequence[Fact]) -> tuple[Sequence[Fact], list[Change]]:
    """Return the old facts under the new names, and a change for each rename."""
    changes = []
    # A sub-agent is recognized by its prompt, and a server by its address.
    for before, after in list(_find_moved(old, new, topics.PROMPT)):
        # Under another parent, the same sub-agent gives its tools to an agent that lacked them.
        if before.path and after.path and before.path.rpartition("/")[0] == after.path.rpartition("/")[0]:
            old = [_move(fact, before.path, after.path) for fact in old]
            changes.append(renamed("sub-agent", before.path, after.path))
    for before, after in list(_find_moved(old, new, topics.SERVER)):
        old = [_rename(fact, before.name, after.name) if fact.path == before.path else fact for fact in old]
        old_name, new_name = before.name.partition(" ")[2], after.name.partition(" ")[2]
        names = (before.name, after.name) if old_name == new_name else (old_name, new_name)
        changes.append(renamed("server", *names, after.path))
    return old, changes


def _find_moved(old: Sequence[Fact], new: Sequence[Fact], topic: Topic) -> Iterator[tuple[Fact, Fact]]:
    """Pair each fact of a topic that is gone with a new one that has the same content."""

    def content(fact: Fact) -> tuple[str, str]:
        return (fact.fingerprint, fact.path) if topic == topics.SERVER else (fact.value, fact.name)

    before, after = ({fact.key: fact for fact in facts if fact.topic == topic} for facts in (old, new))
    added = {content(fact): fact for key, fact in after.items() if key not in before}
    for key, fact in before.items():
        if key not in after and content(fact)[0] and content(fact) in added:
            yield fact, added.pop(content(fact))


def _move(fact: Fact, before: str, after: str) -> Fact:
    if not f"{fact.path}/".startswith(f"{before}/"):
        return fact
    path = after + fact.path.removeprefix(before)
    return replace(fact, path=path, parent=fact.parent.replace(f" {fact.path}", f" {path}", 1))


def _rename(fact: Fact, before: str, after: str) -> Fact:
    label = re.compile(rf"(?<!\S){re.escape(before)}(?=[: ]|$)")
    return replace(
        fact, name=label.sub(lambda _: after, fact.name, 1), parent=label.sub(lambda _: after, fact.parent, 1)
    )
