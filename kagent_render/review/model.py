"""One side of a review: what it says of each agent, and whether its committed locks say so too.

The agents of both sides in one tree, each with its mark.

A pair, a PlatformAgent or a root with all that changed of it, and why one cannot be sure of that.

A whole review: both sides, every subject that differs, and what it comes to.

A review for programs: one JSON object, every key always present.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import TYPE_CHECKING, Any, Final

from kagent_render.diagnostics.reasons import Reason
from kagent_render.review import topics
from kagent_render.review.changes import (
    Change,
    ChangeKind,
    change_sort_key,
    compare_facts,
    find_unexplained_edits,
)
from kagent_render.review.topics import Effect

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from kagent_render.review.changes import Patch
    from kagent_render.review.facts import Fact


if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    from kagent_render.diagnostics.model import Diagnostic
    from kagent_render.review.changes import TrackedField
    from kagent_render.review.facts import Fact

    FactLoader = Callable[[], tuple[Fact, ...]]

_DAMAGE_REASONS: Final = frozenset(
    {Reason.LOCK_INVALID, Reason.LOCK_CONFLICT, Reason.OUTPUT_DRIFT, Reason.ARTIFACT_DIGEST_MISMATCH}
)

BASE: Final = "base"
HEAD: Final = "head"


_UNEXPLAINED_DIFFERENCE: Final = Change(
    topics.OTHER, "", "", ChangeKind.CHANGED, Effect.WIDENS, None, None, note="its files differ otherwise"
)

NO_CHANGES: Final = "No agent changed"
"""How a review begins that found nothing."""


_IT: Final = " it"
_REACH: Final = " what an agent may do or reach"


class LockState(StrEnum):
    """How a committed lock stands to the manifests of its side."""

    CURRENT = "current"
    MISSING = "missing"
    STALE = "stale"
    DAMAGED = "damaged"
    OTHER_RELEASE = "other release"
    FAILED = "not prepared"
    ORPHANED = "left behind"


STATE_DESCRIPTIONS: Final[Mapping[LockState, str]] = {
    LockState.CURRENT: "its lock is what the manifests give",
    LockState.MISSING: "it has no lock, so nothing of it runs yet",
    LockState.STALE: "its lock is stale, and the lock is what runs",
    LockState.DAMAGED: "its lock or a file beside it is not as kagent-render wrote it",
    LockState.OTHER_RELEASE: "another release of kagent-render wrote its lock, the same inputs otherwise",
    LockState.FAILED: "it cannot be prepared, so its lock alone is compared",
    LockState.ORPHANED: "nothing asks for it, and its lock is still there and runs",
}
"""What each state says, as a clause about the agent."""


@dataclass(frozen=True, slots=True)
class SubjectSnapshot:
    """One pair or PlatformAgent on one side.

    `prepared` gives the facts of the manifests, None where they cannot be prepared; `committed` those that
    the committed lock tells by itself, None where there is no lock that can be read. `files` is what
    preparing writes, `retained` the manifests of earlier revisions among it, `fields` the digests of all that
    it is made of, `meaning` says what the state does in place of the usual words.
    """

    state: LockState
    messages: tuple[str, ...] = ()
    files: Mapping[str, bytes] = field(default_factory=dict)
    prepared: FactLoader | None = None
    committed: FactLoader | None = None
    revision: str | None = None
    description: str = ""
    fields: Callable[[], Mapping[str, TrackedField]] | None = None
    retained: Mapping[str, bytes] = field(default_factory=dict)

    @property
    def is_current(self) -> bool:
        """Whether the committed lock is what the manifests give."""
        return self.state is LockState.CURRENT


def classify_lock(diagnostics: Iterable[Diagnostic]) -> LockState:
    """The state of a prepared pair or PlatformAgent, by what `check` finds about its output."""
    reasons = {diagnostic.reason for diagnostic in diagnostics if diagnostic.is_error}
    if reasons & _DAMAGE_REASONS:
        return LockState.DAMAGED
    if Reason.LOCK_MISSING in reasons:
        return LockState.MISSING
    return LockState.STALE if reasons else LockState.CURRENT


@dataclass(frozen=True, slots=True)
class DiffNode:
    """One agent or plugin below the root, parents first; `kind` None where nothing of it changed.

    `note` is its isolation, or the profile of a plugin; `template` is empty for a plugin.
    """

    path: str
    template: str
    note: str
    kind: ChangeKind | None
    widens: bool

    @property
    def depth(self) -> int:
        """Bindings from the root; 1 for those that the root holds."""
        return self.path.count("/") + 1

    @property
    def name(self) -> str:
        """The binding's name."""
        return self.path.rpartition("/")[2]


def build_diff_tree(
    before: Iterable[Fact], after: Iterable[Fact], changes: Iterable[Change]
) -> tuple[DiffNode, ...]:
    """Every agent of either side."""
    old, new = _index_nodes(before), _index_nodes(after)
    touched: dict[str, bool] = {}
    for change in changes:
        touched[change.path] = touched.get(change.path, False) or change.widens
    paths = sorted(old.keys() | new.keys(), key=lambda path: path.split("/"))
    return tuple(_make_node(path, old, new, touched) for path in paths)


def _make_node(
    path: str,
    old: Mapping[str, tuple[str, str]],
    new: Mapping[str, tuple[str, str]],
    touched: Mapping[str, bool],
) -> DiffNode:
    kind = ChangeKind.CHANGED if path in touched else None
    if path not in old or path not in new:
        kind = ChangeKind.ADDED if path in new else ChangeKind.REMOVED
    template, note = new.get(path) or old[path]
    return DiffNode(path, template, note, kind, touched.get(path, False))


def _index_nodes(facts: Iterable[Fact]) -> dict[str, tuple[str, str]]:
    """Template and note of each agent by its path."""
    values = {fact.key: fact.value for fact in facts}
    agents = {
        path: (value, values.get((topics.ISOLATION.name, path, ""), ""))
        for (topic, path, _), value in values.items()
        if topic == topics.AGENT.name
    }
    plugins = {
        path: ("", values.get((topics.PROFILE.name, path, ""), ""))
        for topic, path, _ in values
        if topic == topics.PLUGIN.name
    }
    return agents | plugins


class SubjectType(StrEnum):
    """What is reviewed."""

    PAIR = "pair"
    AGENT = "platform agent"
    ROOT = "root"


@dataclass(frozen=True, slots=True)
class Caveat:
    """Why one cannot be sure of a comparison; `side` is `base` or `head`.

    What is doubtful widens, but for a lock of the base that another release wrote: the head's replaces it.
    """

    side: str
    state: LockState
    text: str
    messages: tuple[str, ...] = ()

    @property
    def widens(self) -> bool:
        """Whether it has to be taken for the worst."""
        return not (self.side == BASE and self.state is LockState.OTHER_RELEASE)

    @property
    def label(self) -> str:
        """What it begins with."""
        return "Uncertain" if self.widens else "Note"


@dataclass(frozen=True, slots=True)
class Subject:
    """One subject that differs, or of which one cannot be sure; `kind` None where nothing differs.

    `root` is the folder of its root, empty at the top. `revisions` are those of the locks on both sides.
    """

    type: SubjectType
    name: str
    root: str
    kind: ChangeKind | None
    changes: tuple[Change, ...] = ()
    caveats: tuple[Caveat, ...] = ()
    tree: tuple[DiffNode, ...] = ()
    revisions: tuple[str | None, str | None] = (None, None)

    @property
    def effect(self) -> Effect:
        """The worst of it: a new subject widens, and so does what is doubtful."""
        if self.is_uncertain or self._is_new or any(change.widens for change in self.changes):
            return Effect.WIDENS
        narrowing = any(change.effect is Effect.NARROWS for change in self.changes)
        return Effect.NARROWS if narrowing or self.kind is ChangeKind.REMOVED else Effect.NEUTRAL

    @property
    def is_uncertain(self) -> bool:
        """Whether one cannot be sure of it."""
        return any(caveat.widens for caveat in self.caveats)

    @property
    def _is_new(self) -> bool:
        return self.kind is ChangeKind.ADDED and self.type is not SubjectType.ROOT


def compare_subject(
    subject_type: SubjectType,
    name: str,
    root: str,
    before: SubjectSnapshot | None,
    after: SubjectSnapshot | None,
) -> Subject | None:
    """Compare one subject that at least one side has; None where it is the same and nothing is doubtful."""
    if before and after and before.is_current and after.is_current and before.files == after.files:
        return None
    caveats = (*_collect_caveats(BASE, before), *_collect_caveats(HEAD, after))
    old, new = _source_facts(before), _source_facts(after)
    changes = compare_facts(old, new) if old is not None and new is not None else ()
    changes = (
        *changes,
        *_unexplained_changes(before, after, changes),
        *_retained_manifest_changes(before, after),
    )
    changes = tuple(sorted((*changes, *_lock_only_changes(before, after, changes)), key=change_sort_key))
    kind = _change_kind(before, after, changes)
    if kind is None and not caveats:
        return None
    shown_old = old if old is not None else _committed_facts(before)
    shown_new = new if new is not None else _committed_facts(after)
    tree = build_diff_tree(shown_old, shown_new, changes)
    revisions = (before.revision if before else None, after.revision if after else None)
    return Subject(subject_type, name, root, kind, changes, caveats, tree, revisions)


def _unexplained_changes(
    before: SubjectSnapshot | None, after: SubjectSnapshot | None, changes: tuple[Change, ...]
) -> tuple[Change, ...]:
    """Edits that no change tells; where there is not even an edit, that the files differ."""
    if before is None or after is None or before.prepared is None or after.prepared is None:
        return ()
    extra: tuple[Change, ...] = ()
    if before.fields is not None and after.fields is not None:
        extra = tuple(find_unexplained_edits(before.fields(), after.fields(), changes))
    return extra if changes or extra or before.files == after.files else (_UNEXPLAINED_DIFFERENCE,)


def _retained_manifest_changes(
    before: SubjectSnapshot | None, after: SubjectSnapshot | None
) -> Iterator[Change]:
    """Retained manifests that are not as the base has them: nobody saw what they let an agent do."""
    if before is None or after is None or before.prepared is None:
        return
    for name, content in sorted(after.retained.items()):
        if before.files.get(name) != content:
            yield Change(topics.EARLIER, "", name, ChangeKind.ADDED, Effect.WIDENS, None, None)


def _change_kind(
    before: SubjectSnapshot | None, after: SubjectSnapshot | None, changes: Iterable[Change]
) -> ChangeKind | None:
    old_item, new_item = _is_declared(before), _is_declared(after)
    if old_item != new_item:
        return ChangeKind.ADDED if new_item else ChangeKind.REMOVED
    return ChangeKind.CHANGED if tuple(changes) else None


def _is_declared(side: SubjectSnapshot | None) -> bool:
    return side is not None and side.state is not LockState.ORPHANED


def _collect_caveats(name: str, side: SubjectSnapshot | None) -> tuple[Caveat, ...]:
    if side is None or side.is_current:
        return ()
    return (Caveat(name, side.state, side.description or STATE_DESCRIPTIONS[side.state], side.messages),)


def _source_facts(side: SubjectSnapshot | None) -> tuple[Fact, ...] | None:
    """What a side's manifests say; nothing where they do not ask for the subject."""
    if not _is_declared(side):
        return ()
    assert side is not None
    return side.prepared() if side.prepared is not None else None


def _committed_facts(side: SubjectSnapshot | None) -> tuple[Fact, ...]:
    return side.committed() if side is not None and side.committed is not None else ()


def _lock_only_changes(
    before: SubjectSnapshot | None, after: SubjectSnapshot | None, known: Iterable[Change]
) -> tuple[Change, ...]:
    """What changes between the locks and not between the manifests: a lock that was stale becomes current."""
    sides = [side for side in (before, after) if side is not None]
    unsure = any(side.state not in (LockState.CURRENT, LockState.OTHER_RELEASE) for side in sides)
    if not unsure or any(side.committed is None and side.state is not LockState.MISSING for side in sides):
        return ()
    reported = set(known)
    extra = compare_facts(_committed_facts(before), _committed_facts(after))
    return tuple(replace(change, lock_only=True) for change in extra if change not in reported)


@dataclass(frozen=True, slots=True)
class SideRef:
    """One side as it was asked for; `commit` is None for the work tree and the index."""

    name: str
    commit: str | None = None

    def __str__(self) -> str:
        if self.commit is None:
            return self.name
        short = self.commit[:12]
        return short if self.commit.startswith(self.name) else f"{self.name} ({short})"


@dataclass(frozen=True, slots=True)
class RootReview:
    """What one root contributes."""

    subjects: tuple[Subject, ...] = ()
    unchanged: Mapping[SubjectType, int] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Review:
    """What changed from base to head; `same` counts the subjects that are the same on both sides."""

    base: SideRef
    head: SideRef
    subjects: tuple[Subject, ...] = ()
    unchanged: Mapping[SubjectType, int] = field(default_factory=dict)

    @property
    def differs(self) -> bool:
        """Whether anything changed, or nobody can say that nothing did."""
        return bool(self.subjects)

    @property
    def widens(self) -> bool:
        """Whether anything widens, doubts included."""
        return any(subject.effect is Effect.WIDENS for subject in self.subjects)

    @property
    def uncertain(self) -> Sequence[Subject]:
        """The subjects of which one cannot be sure."""
        return [subject for subject in self.subjects if subject.is_uncertain]

    @property
    def needs_render(self) -> bool:
        """Whether rendering what is not committed yet would end a doubt."""
        caveats = (caveat for subject in self.subjects for caveat in subject.caveats)
        return self.head.commit is None and any(
            caveat.side == HEAD and caveat.state in (LockState.MISSING, LockState.STALE) for caveat in caveats
        )

    @property
    def from_other_release(self) -> Sequence[Subject]:
        """The subjects whose locks in the base another release wrote."""
        caveats = ((subject, caveat) for subject in self.subjects for caveat in subject.caveats)
        return [subject for subject, caveat in caveats if not caveat.widens]


def merge_reviews(review: Review, parts: Iterable[RootReview]) -> Review:
    """The review with what each root contributes, roots in their order."""
    subjects, unchanged = list(review.subjects), Counter(review.unchanged)
    for part in parts:
        subjects += part.subjects
        unchanged.update(part.unchanged)
    return replace(review, subjects=tuple(subjects), unchanged=dict(unchanged))


def format_verdict(review: Review) -> str:
    """One sentence on all of it, without any name."""
    if not review.subjects:
        return f"{NO_CHANGES}: {_format_unchanged(review) or 'neither side has any'}"
    counts = Counter(subject.effect for subject in review.subjects)
    parts = [
        f"{_count_subjects(counts[effect], review)} {verb if counts[effect] == 1 else verbs}"
        for effect, verb, verbs in _VERBS
        if counts[effect]
    ]
    parts[0] = parts[0].replace(_IT, _REACH)
    notes = [
        _format_uncertain(len(review.uncertain)),
        _format_other_release(len(review.from_other_release)),
        _format_unchanged(review),
    ]
    return "; ".join([", ".join(parts), *filter(None, notes)])


_VERBS: Final = (
    (Effect.WIDENS, f"widens{_IT}", f"widen{_IT}"),
    (Effect.NARROWS, f"narrows{_IT}", f"narrow{_IT}"),
    (Effect.NEUTRAL, "changes and widens nothing", "change and widen nothing"),
)


def _format_uncertain(number: int) -> str:
    return f"{number} {'is' if number == 1 else 'are'} uncertain, which counts as widening" if number else ""


def _format_other_release(number: int) -> str:
    of = "the lock of 1 was" if number == 1 else f"the locks of {number} were"
    return f"{of} written by another release" if number else ""


def _count_subjects(number: int, review: Review) -> str:
    kinds = {subject.type for subject in review.subjects}
    noun = next(iter(kinds)).value if len(kinds) == 1 else "subject"
    return f"{number} {noun}{'s' if number != 1 else ''}"


def _format_unchanged(review: Review) -> str:
    shown = (SubjectType.PAIR, SubjectType.AGENT)
    parts = [
        f"{number} {kind.value}{'s' if number != 1 else ''}"
        for kind in shown
        if (number := review.unchanged.get(kind, 0))
    ]
    total = sum(review.unchanged.get(kind, 0) for kind in shown)
    return f"{' and '.join(parts)} {'is' if total == 1 else 'are'} the same" if parts else ""


_JSON_KEYS = {SubjectType.ROOT: "roots", SubjectType.PAIR: "pairs", SubjectType.AGENT: "platformAgents"}
"""Under which key the subjects of each kind are."""

_JSON_NAME_KEYS = {
    SubjectType.ROOT: ("root",),
    SubjectType.PAIR: ("namespace", "harness", "template"),
    SubjectType.AGENT: ("namespace", "name"),
}


def review_to_json(review: Review) -> dict[str, Any]:
    """The whole review as plain data; subjects that are the same on both sides are only counted."""
    subjects = {
        key: [_subject_to_json(subject) for subject in review.subjects if subject.type is kind]
        for kind, key in _JSON_KEYS.items()
    }
    return {
        "verdict": format_verdict(review),
        "differs": review.differs,
        "widens": review.widens,
        "base": _side_to_json(review.base),
        "head": _side_to_json(review.head),
        **subjects,
        "same": {key: review.unchanged.get(kind, 0) for kind, key in _JSON_KEYS.items()},
    }


def _side_to_json(side: SideRef) -> dict[str, Any]:
    return {"name": side.name, "commit": side.commit}


def _subject_to_json(subject: Subject) -> dict[str, Any]:
    before, after = subject.revisions
    names = _JSON_NAME_KEYS[subject.type]
    return {
        **dict(zip(names, subject.name.split("/"), strict=True) if len(names) > 1 else ()),
        "root": subject.root or ".",
        "change": subject.kind.value if subject.kind is not None else None,
        "effect": subject.effect.value,
        "revision": {"base": before, "head": after},
        "doubts": [_caveat_to_json(caveat) for caveat in subject.caveats],
        "tree": [_node_to_json(node) for node in subject.tree],
        "changes": [_change_to_json(change) for change in subject.changes],
    }


def _caveat_to_json(caveat: Caveat) -> dict[str, Any]:
    return {
        "side": caveat.side,
        "state": caveat.state.value,
        "text": caveat.text,
        "widens": caveat.widens,
        "messages": list(caveat.messages),
    }


def _node_to_json(node: DiffNode) -> dict[str, Any]:
    return {
        "path": node.path,
        "template": node.template or None,
        "note": node.note or None,
        "change": node.kind.value if node.kind is not None else None,
        "widens": node.widens,
    }


def _change_to_json(change: Change) -> dict[str, Any]:
    return {
        "topic": change.topic.name,
        "place": change.path,
        "name": change.name,
        "change": change.kind.value,
        "effect": change.effect.value,
        "before": change.before,
        "after": change.after,
        "note": change.note or None,
        "detail": change.detail or None,
        "committedOnly": change.lock_only,
        "patches": [_patch_to_json(patch) for patch in change.patches],
    }


def _patch_to_json(patch: Patch) -> dict[str, Any]:
    return {
        "path": patch.path or None,
        "change": patch.kind.value,
        "note": patch.note or None,
        "lines": list(patch.lines),
    }
