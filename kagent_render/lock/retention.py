"""Decide which ActorTemplates from earlier revisions stay in the output.

A running instance is pinned to the ActorTemplate that it was created from, so an edit must not delete it.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Final, Protocol

from kagent_render.formats.json import CanonicalFormError
from kagent_render.formats.yaml_reader import YAMLInvalidError, read_yaml
from kagent_render.formats.yaml_writer import dump_yaml
from kagent_render.values import value_class

_REVISION_LINE: Final = re.compile(rb"^  revision: (sha256:[0-9a-f]{64})$", re.MULTILINE)
_ACTOR_TEMPLATE_LINE: Final = re.compile(rb"^    actorTemplate: ([a-z0-9][-a-z0-9.]*)$", re.MULTILINE)
_LOCK_ONLY_LINE: Final = b"\n  target: kagent/v1\n"
_RETAINED_HEADING: Final = b"\n  retained:\n"
_RETAINED_ENTRY: Final = re.compile(
    rb"  - revision: (sha256:[0-9a-f]{64})\n    actorTemplates:\n((?:    - [a-z0-9][-a-z0-9.]*\n)+)"
)


@value_class
class RetainedRevision:
    """A revision and the names of its ActorTemplates."""

    revision: str
    actor_templates: tuple[str, ...]


@value_class
class LockHistory:
    """A lock's current revision and its retained revisions, newest first."""

    current: RetainedRevision
    retained: tuple[RetainedRevision, ...]


def read_history(text: bytes) -> LockHistory | None:
    """Read a lock's current and retained revisions without verifying it. Return None if it has no revision.

    For speed, the keys are found with regular expressions instead of a YAML parser. Similar text inside
    a prompt cannot match, because `render` indents prompts further than those keys. If a YAML formatter
    has changed the lock, the original formatting is restored first.
    """
    history = _scan_history(text)
    if history is not None and (history.current.actor_templates or _LOCK_ONLY_LINE in text):
        listed = len(history.current.actor_templates) == text.count(b"actorTemplate:")
        rest = _RETAINED_ENTRY.sub(b"", text[text.rfind(b"\n  retained:") :])
        if listed and rest in (_RETAINED_HEADING, b"\n  retained: []\n"):
            return history
    try:
        spec = read_yaml(text)[0].value["spec"]
        canonical = {
            "revision": spec["revision"],
            "boundaries": [
                {"path": "", "actorTemplate": it["actorTemplate"]}
                for it in spec["boundaries"]
                if "actorTemplate" in it
            ],
            "retained": [{key: it[key] for key in ("revision", "actorTemplates")} for it in spec["retained"]],
        }
        return _scan_history(dump_yaml({"spec": canonical}).encode())
    except (YAMLInvalidError, CanonicalFormError, LookupError, TypeError):
        return history


def _scan_history(text: bytes) -> LockHistory | None:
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
    """Combine the revisions listed by two versions of a lock in a Git merge.

    The current revision of `first` stays current. All other revisions from both locks become retained.
    """
    earlier: dict[str, RetainedRevision] = {}
    for entry in (other.current, *first.retained, *other.retained):
        if entry.revision != first.current.revision:
            earlier.setdefault(entry.revision, entry)
    return LockHistory(first.current, tuple(earlier.values()))


def encode_histories(histories: Mapping[str, LockHistory]) -> bytes:
    """Serialize each lock's current and retained revisions as JSON, keyed by lock path, for caching."""
    return json.dumps(
        {
            path: [[entry.revision, *entry.actor_templates] for entry in (history.current, *history.retained)]
            for path, history in histories.items()
        }
    ).encode()


def decode_histories(content: bytes) -> dict[str, LockHistory]:
    """Parse the output of `encode_histories`."""
    histories = {}
    for path, revisions in json.loads(content).items():
        current, *retained = (RetainedRevision(names[0], tuple(names[1:])) for names in revisions)
        histories[path] = LockHistory(current, tuple(retained))
    return histories


class CurrentRevision(Protocol):
    """The current revision, such as a Lock or a RetainedRevision."""

    @property
    def revision(self) -> str:
        """The revision digest."""
        ...

    @property
    def actor_templates(self) -> tuple[str, ...]:
        """The names of the revision's ActorTemplates."""
        ...


def select_retained(
    current: CurrentRevision,
    committed: LockHistory | None,
    revisions: int,
    in_use: Collection[str] = frozenset(),
) -> tuple[RetainedRevision, ...]:
    """Select the earlier revisions that a new lock retains, newest first.

    Args:
        current: The new revision. Its own ActorTemplates are excluded from the result.
        committed: The history of the committed lock, if there is one.
        revisions: The number of revisions to keep, including the current one.
        in_use: ActorTemplates to keep regardless of age.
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
    """Return whether the working tree's lock appears to be rendered on top of the committed lock.

    That is the case if `working` lists the committed lock's current revision, or still uses all of that
    revision's ActorTemplates. A lock copied from another branch or an older commit usually does neither.
    """
    known = {working.current.revision, *(earlier.revision for earlier in working.retained)}
    same = set(committed.current.actor_templates) <= set(working.current.actor_templates)
    return committed.current.revision in known or same


def drop_pruned(
    committed: LockHistory, working: LockHistory, revisions: int, in_use: Collection[str] = frozenset()
) -> LockHistory:
    """Return the `committed` history without the revisions that an uncommitted `prune` removed.

    `working` is the history of the lock in the working tree, and `revisions` is how many revisions
    `render` keeps. Pruning is detected when `working` lacks a revision that `render` would have kept.
    That revision is dropped, along with any older ones that `working` also lacks.

    For example, with `revisions=3`, suppose that `committed` lists C, B and A, newest first, and
    `working` lists only C. `render` would have kept B and A, so they were pruned, and the result lists
    only C.

    The committed lock's current revision and the ActorTemplates in `in_use` are always kept. See
    docs/design/decisions/retention-respects-uncommitted-pruning.md.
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
    """Return `history` with only the retained revisions that also appear in the `other` lock.

    ActorTemplates named in `in_use` are always kept, because running instances need them.
    """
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
    return all((expected.revision, name) in listed or name in in_use for name in expected.actor_templates)


def _earlier_revisions(current: CurrentRevision, committed: LockHistory | None) -> list[RetainedRevision]:
    """List the committed revisions other than the current one, newest first."""
    if committed is None:
        return []
    return [
        revision
        for revision in dict.fromkeys((committed.current, *committed.retained))
        if revision.revision != current.revision
    ]
