"""An earlier revision as a lock retains it.

What retention needs of an earlier lock, found without reading the rest of it.

A canonical lock has each of these lines at an indent that nothing else has: text of several lines is always
indented further.

Which earlier revisions' ActorTemplates stay, so that running instances keep what they were made from.
"""

from __future__ import annotations

import json
import re
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final, Protocol

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping


_REVISION_LINE: Final = re.compile(rb"^  revision: (sha256:[0-9a-f]{64})$", re.MULTILINE)
_ACTOR_TEMPLATE_LINE: Final = re.compile(rb"^    actorTemplate: ([a-z0-9][-a-z0-9.]*)$", re.MULTILINE)
_RETAINED_HEADING: Final = b"\n  retained:\n"
_RETAINED_ENTRY: Final = re.compile(
    rb"  - revision: (sha256:[0-9a-f]{64})\n    actorTemplates:\n((?:    - [a-z0-9][-a-z0-9.]*\n)+)"
)


@dataclass(frozen=True, slots=True)
class RetainedRevision:
    """An earlier revision whose ActorTemplates stay for instances that are pinned to it, newest first."""

    revision: str
    actor_templates: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class LockHistory:
    """A lock's revision with its ActorTemplates, and the earlier ones that it retains, newest first."""

    current: RetainedRevision
    retained: tuple[RetainedRevision, ...]


def read_history(text: bytes) -> LockHistory | None:
    """The history in a lock's text; None where it is no canonical lock."""
    revision = _REVISION_LINE.search(text)
    if revision is None:
        return None
    names = tuple(name.decode() for name in _ACTOR_TEMPLATE_LINE.findall(text))
    section = text.partition(_RETAINED_HEADING)[2]
    retained = tuple(
        RetainedRevision(match[1].decode(), tuple(_parse_names(match[2])))
        for match in _RETAINED_ENTRY.finditer(section)
    )
    return LockHistory(RetainedRevision(revision[1].decode(), names), retained)


def _parse_names(lines: bytes) -> list[str]:
    return [line.removeprefix(b"    - ").decode() for line in lines.splitlines()]


def merge_histories(first: LockHistory, other: LockHistory) -> LockHistory:
    """What a merge of two locks has to retain: the first's revision is the latest, then the other's."""
    earlier: dict[str, RetainedRevision] = {}
    for entry in (other.current, *first.retained, *other.retained):
        if entry.revision != first.current.revision:
            earlier.setdefault(entry.revision, entry)
    return LockHistory(first.current, tuple(earlier.values()))


def encode_histories(histories: Mapping[str, LockHistory]) -> bytes:
    """Histories by path, as one text to keep."""
    return json.dumps(
        {
            path: [[entry.revision, *entry.actor_templates] for entry in (history.current, *history.retained)]
            for path, history in histories.items()
        }
    ).encode()


def decode_histories(content: bytes) -> dict[str, LockHistory]:
    """The histories that `encode_histories` was given."""
    histories = {}
    for path, revisions in json.loads(content).items():
        current, *retained = (RetainedRevision(names[0], tuple(names[1:])) for names in revisions)
        histories[path] = LockHistory(current, tuple(retained))
    return histories


class CurrentRevision(Protocol):
    """A revision with the ActorTemplates that it writes itself: a lock, or what its text says of it."""

    @property
    def revision(self) -> str:
        """`sha256:` and the hex digest."""
        ...

    @property
    def actor_templates(self) -> tuple[str, ...]:
        """The names of its ActorTemplates."""
        ...


def select_retained(
    current: CurrentRevision,
    committed: LockHistory | None,
    revisions: int,
    in_use: Collection[str] = frozenset(),
) -> tuple[RetainedRevision, ...]:
    """What a lock retains of the history that the `committed` lock knows (DESIGN 12).

    `revisions` counts the current one. An ActorTemplate that is `in_use` stays beyond that number. What the
    current revision writes itself is not listed again.
    """
    kept: list[RetainedRevision] = []
    current_names = frozenset(current.actor_templates)
    for index, earlier in enumerate(_earlier_revisions(current, committed)):
        recent = index < revisions - 1
        names = tuple(
            name
            for name in earlier.actor_templates
            if name not in current_names and (recent or name in in_use)
        )
        if names:
            kept.append(RetainedRevision(earlier.revision, names))
    return tuple(kept)


def descends_from(working: LockHistory, committed: LockHistory) -> bool:
    """Whether a lock was written, or rendered anew, on top of the `committed` one.

    One of another branch or of another time says nothing about what may go.
    """
    known = {working.current.revision, *(earlier.revision for earlier in working.retained)}
    same = set(committed.current.actor_templates) <= set(working.current.actor_templates)
    return committed.current.revision in known or same


def drop_pruned(
    committed: LockHistory, working: LockHistory, revisions: int, in_use: Collection[str] = frozenset()
) -> LockHistory:
    """The `committed` history without what the lock that is there now has let go (decision 42).

    Let go is what that lock does not list although `revisions` leaves room for it, and with it whatever is
    older; what it merely had no room for is not. What is `in_use` is never let go, and neither is the
    committed revision itself.
    """
    if not descends_from(working, committed):
        return committed
    listed = {(earlier.revision, name) for earlier in working.retained for name in earlier.actor_templates}
    expected = select_retained(working.current, committed, revisions)
    newest_pruned = next(
        (entry.revision for entry in expected if not _is_listed(entry, listed, in_use)), None
    )
    if newest_pruned is None:
        return committed
    current_names = frozenset(working.current.actor_templates)
    kept: list[RetainedRevision] = []
    pruned = newest_pruned == committed.current.revision
    for earlier in committed.retained:
        pruned = pruned or earlier.revision == newest_pruned
        names = tuple(
            name
            for name in earlier.actor_templates
            if not pruned or name in current_names or name in in_use or (earlier.revision, name) in listed
        )
        if names:
            kept.append(replace(earlier, actor_templates=names))
    return replace(committed, retained=tuple(kept))


def intersect_history(
    history: LockHistory, other: LockHistory | None, in_use: Collection[str] = frozenset()
) -> LockHistory:
    """A history without the earlier revisions that the `other` knows nothing of, but for what is `in_use`."""
    known = {other.current.revision, *(earlier.revision for earlier in other.retained)} if other else set()
    kept = (
        earlier
        if earlier.revision in known
        else replace(
            earlier, actor_templates=tuple(name for name in earlier.actor_templates if name in in_use)
        )
        for earlier in history.retained
    )
    return replace(history, retained=tuple(earlier for earlier in kept if earlier.actor_templates))


def _is_listed(
    expected: RetainedRevision, listed: Collection[tuple[str, str]], in_use: Collection[str]
) -> bool:
    """Whether a lock lists what it has to of a revision; what is in use counts either way."""
    return all((expected.revision, name) in listed or name in in_use for name in expected.actor_templates)


def _earlier_revisions(current: CurrentRevision, committed: LockHistory | None) -> list[RetainedRevision]:
    """The earlier revisions, newest first; one that is current again is no longer earlier."""
    if committed is None:
        return []
    return [
        revision
        for revision in dict.fromkeys((committed.current, *committed.retained))
        if revision.revision != current.revision
    ]
