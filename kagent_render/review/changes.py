"""Compare an agent's properties (see `Fact`) in two versions, and classify each difference.

The property's topic decides (see `topics.py`), or for a plain setting, its field (see `fields.py`).
"""

from __future__ import annotations

import dataclasses
import hashlib
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Any, Final

from kagent_render.access.hidden import adds_hidden_text, reveal
from kagent_render.common.diagnostics.wording import format_size
from kagent_render.manifests.credentials import looks_like_credential
from kagent_render.manifests.packages.package import Package, PackageFile
from kagent_render.review import topics
from kagent_render.review.facts import ALL_TOOLS_SUFFIX, REDACTED, Fact
from kagent_render.review.fields import combine, compare_fields
from kagent_render.review.textdiff import REDACTED_LINE, unified_diff
from kagent_render.review.topics import BINDING, CREDENTIAL, LIMIT, PROMPT, RANK, Effect, Topic

FactsByKey = Mapping[tuple[str, str, str], Fact]

MAX_VALUE_CHARS: Final = 300
"""The length at which the review truncates a changed value for display."""

MAX_TEXT_FILE_BYTES: Final = 256 * 1024
"""Larger skill files are compared only by digest."""

REDACTED_ADDITION_NOTE: Final = "the added text is redacted and cannot be reviewed"
HIDDEN_TEXT_NOTE: Final = "the new text has invisible characters, which a model can read"
NEW_VALUES_NOTE: Final = "its values were edited or encrypted again"
NEWLY_USED_NOTE: Final = "not edited, but now in use"
HIDDEN_CHANGE_NOTE: Final = "the change is in a redacted or truncated part of the value"
UNVERIFIED_SOURCE_NOTE: Final = "the new source was not downloaded, so its digest in the lock is unverified"
CONTENT_UNAVAILABLE_NOTE: Final = "only digests were compared, because the files are not cached or vendored"


class ChangeKind(StrEnum):
    """Whether something was added, removed or changed."""

    ADDED = "added"
    REMOVED = "removed"
    CHANGED = "changed"

    @classmethod
    def between(cls, old: object, new: object) -> ChangeKind:
        """Return how something changed. It is None in a version that lacks it."""
        if (old is None) == (new is None):
            return cls.CHANGED
        return cls.ADDED if old is None else cls.REMOVED


@dataclass(frozen=True, slots=True)
class Patch:
    """A line diff of a prompt, description or skill file.

    `path` is set only for skill files. `note` describes a mode change, or a file that cannot be diffed.
    A configuration file has a `summary` in one line. If it `is_summarized`, the diff has nothing to add.
    """

    path: str
    kind: ChangeKind
    lines: tuple[str, ...] = ()
    note: str = ""
    summary: str = ""
    is_summarized: bool = False


@dataclass(frozen=True, slots=True)
class Change:
    """A difference in one property of an agent, classified as widening, narrowing or neutral.

    Attributes:
        path: The sub-agent's path, such as `reviewer/critic`, or the name of the plugin.
        before: The old value, redacted if necessary. None if it is absent or shown in `patches`.
        after: The new value, in the same form.
        note: Explains why part of the change cannot be shown or verified.
        lock_only: The change appears in the committed locks, but not in the source manifests.
        detail: Extra context from the manifests. It is untrusted text and must be escaped for display.
        is_critical: The change gives access to a destructive tool without approval. It is shown first.
        is_risky: The change repeats a finding, which fails `--fail-on risk`.
        ability: For an ability that is gained or lost, its JSON.
    """

    topic: Topic
    path: str
    name: str
    kind: ChangeKind
    effect: Effect
    before: str | None = None
    after: str | None = None
    patches: tuple[Patch, ...] = ()
    note: str = ""
    lock_only: bool = False
    detail: str = ""
    is_critical: bool = False
    is_risky: bool = False
    needs_approval: bool = False
    ability: Mapping[str, Any] | None = dataclasses.field(default=None, compare=False)

    @property
    def widens(self) -> bool:
        """Whether the change gives the agent more access."""
        return self.effect is Effect.WIDENS


def unconfirmed(topic: Topic, name: str, kind: ChangeKind = ChangeKind.CHANGED, note: str = "") -> Change:
    """Create a change that widens, because its effect is unknown."""
    return Change(topic, "", name, kind, Effect.WIDENS, note=note)


def compare_facts(before: Iterable[Fact], after: Iterable[Fact]) -> tuple[Change, ...]:
    """Compare an agent's old and new properties, and return the differences, widening ones first."""
    old, new = _index_facts(before), _index_facts(after)
    old, new = _expand_all_tools(old, new), _expand_all_tools(new, old)
    old_scopes = {fact.scope for fact in old.values()}
    new_scopes = {fact.scope for fact in new.values()}
    changes = []
    for fact in _unmatched_facts(new, old, old_scopes):
        effect = _classify_added(fact, old, is_new_scope=fact.scope not in old_scopes)
        changes.append(_make_change(None, fact, effect))
    for fact in _unmatched_facts(old, new, new_scopes):
        is_scope_gone = fact.scope not in new_scopes
        # The prompt of an agent that is gone is not worth reading, nor is the definition of such a tool.
        if (is_scope_gone and fact.topic.is_text and not fact.parent) or fact.topic == topics.DEFINITION:
            continue
        effect = _apply_rule(fact, None)
        # A removed header may have restricted a server, but that cannot matter once the server is gone too.
        if is_scope_gone and effect is Effect.WIDENS:
            effect = Effect.NEUTRAL
        changes.append(_make_change(fact, None, effect))
    for key in old.keys() & new.keys():
        if (old[key].value, old[key].fingerprint) != (new[key].value, new[key].fingerprint):
            changes.append(_make_change(old[key], new[key], _apply_rule(old[key], new[key])))
    if any(change.topic == topics.IMAGE_VOLUMES and change.widens for change in changes):
        # A newer operator still installs the plugins, whatever this project's settings say.
        changes = [
            replace(change, effect=Effect.NEUTRAL)
            if change.topic in (topics.STATUS, topics.VOLUME) and not change.widens
            else change
            for change in changes
        ]
    return tuple(sorted(_drop_redundant_merged(changes), key=change_sort_key))


def _expand_all_tools(facts: FactsByKey, others: FactsByKey) -> dict[tuple[str, str, str], Fact]:
    """Add to `facts` each tool that the other version (`others`) names and an "all tools" grant covers.

    Changing from "all tools" to an explicit list is then not reported as adding tools, and each listed tool's
    approval setting can be compared.
    """
    expanded = dict(facts)
    for key, fact in others.items():
        if fact.topic in (topics.TOOL, topics.APPROVAL) and key not in facts:
            server = fact.name.partition(": ")[0]
            whole = facts.get((fact.topic.name, fact.path, server + ALL_TOOLS_SUFFIX))
            if whole and (topics.PIN.name, fact.path, server) not in facts:  # A pin lists its tools itself.
                expanded[key] = replace(fact, value=whole.value)
    return expanded


def _drop_redundant_merged(changes: list[Change]) -> list[Change]:
    """Avoid reporting a plugin edit twice: for the plugin, and for the merged settings of all plugins.

    A change to the merged config or environment is kept only if it widens access. For example, removing a
    plugin can restore a permissive value that it overrode. If the per-plugin changes already widen access and
    none narrows it, all merged changes are dropped.
    """
    edits = [change for change in changes if change.topic != topics.MERGED]
    effects = {change.effect for change in edits}
    if Effect.WIDENS in effects and Effect.NARROWS not in effects:
        return edits
    return [change for change in changes if change.topic != topics.MERGED or change.widens]


def _index_facts(facts: Iterable[Fact]) -> dict[tuple[str, str, str], Fact]:
    """Index an agent's properties by `Fact.key`.

    If several have the same key, their values are concatenated, so that a change to any of them is detected.
    """
    by_key: dict[tuple[str, str, str], Fact] = {}
    for fact in facts:
        other = by_key.setdefault(fact.key, fact)
        if (other.value, other.fingerprint) != (fact.value, fact.fingerprint):
            value, fingerprint = f"{other.value} | {fact.value}", f"{other.fingerprint} | {fact.fingerprint}"
            by_key[fact.key] = replace(fact, value=value, fingerprint=fingerprint, field=None)
    return by_key


def _unmatched_facts(facts: FactsByKey, others: FactsByKey, scopes: set[str]) -> Iterator[Fact]:
    """Yield the agent properties that one version has (`facts`) and the other lacks (`others`).

    `scopes` names the agents, servers, skills and so on that exist in the other version. If a whole server,
    for example, is missing there, its minor properties are skipped. The review already reports that the
    server was added or removed.
    """
    for key, fact in facts.items():
        is_routine = fact.topic.implied_by_scope or fact.is_routine
        if key not in others and (fact.scope in scopes or not is_routine):
            yield fact


def change_sort_key(change: Change) -> tuple[object, ...]:
    """Sort critical and other widening changes first, then by sub-agent path, category and name."""
    return not change.widens, not change.is_critical, change.path, RANK[change.topic.name], change.name


def _apply_rule(old: Fact | None, new: Fact | None) -> Effect:
    """Return the effect of a change by itself. A fact is None in the version that lacks it."""
    present = [fact for fact in (old, new) if fact]
    if present[0].field and all(fact.topic == topics.SETTING and fact.field for fact in present):
        path, _ = present[0].field
        before, after = (fact.field[1] if fact and fact.field else None for fact in (old, new))
        return combine(change.effect for change in compare_fields(before, after, path))
    rule = present[0].topic.rule
    if old is None or new is None:
        return rule.added if new else rule.removed
    return rule.changed if isinstance(rule.changed, Effect) else rule.changed(old.value, new.value)


def _classify_added(fact: Fact, old: FactsByKey, *, is_new_scope: bool) -> Effect:
    effect = _apply_rule(None, fact)
    # The restrictions of a new server or agent take nothing away, and replace no earlier default.
    if is_new_scope and (effect is Effect.NARROWS or fact.topic == LIMIT):
        return Effect.NEUTRAL
    # A runtime that could read a Secret could already put it in any header.
    if fact.topic == BINDING:
        readable = [held.value for held in old.values() if (held.topic, held.path) == (CREDENTIAL, fact.path)]
        if any(secret and fact.value.endswith(secret) for secret in readable):
            return Effect.NEUTRAL
    return effect


def _make_change(old: Fact | None, new: Fact | None, effect: Effect) -> Change:
    fact, kind = new or old, ChangeKind.between(old, new)
    assert fact is not None
    before, after = display_value(old), display_value(new)
    same = kind is ChangeKind.CHANGED and before == after
    patches: tuple[Patch, ...] = ()
    adds_redacted_text = fact.topic.is_text and after == REDACTED
    if _needs_line_diff(fact.topic, old, new):
        lines = unified_diff(reveal(old.value) if old else "", reveal(new.value) if new else "")
        patches = (Patch("", kind, lines),) if lines else ()
        before, after, same = None, None, False
        adds_redacted_text = f"+{REDACTED_LINE}" in lines
    note = HIDDEN_CHANGE_NOTE if same and before != REDACTED else ""
    # Text is neutral because a reviewer reads it. An author could hide an instruction on a line that looks
    # like a credential, or in invisible characters.
    if adds_redacted_text:
        effect, note = Effect.WIDENS, REDACTED_ADDITION_NOTE
    if new and adds_hidden_text(old.value if old else "", new.value):
        effect, note = Effect.WIDENS, HIDDEN_TEXT_NOTE
    return Change(
        fact.topic,
        fact.path,
        fact.name,
        kind,
        effect,
        before,
        after,
        patches,
        note,
        detail=fact.detail,
        is_critical=fact.is_critical and effect is Effect.WIDENS,
        needs_approval=fact.needs_approval,
    )


def _needs_line_diff(topic: Topic, *facts: Fact | None) -> bool:
    values = [fact.value for fact in facts if fact is not None]
    is_long = any("\n" in value or len(value) > MAX_VALUE_CHARS for value in values)
    return topic.is_text and (is_long or topic == PROMPT)


def display_value(fact: Fact | None) -> str | None:
    """Return the value of an agent's property, or a placeholder if it looks like a credential."""
    if fact is None:
        return None
    value = reveal(fact.value)
    return REDACTED if looks_like_credential("", value) else value


def compare_skill_files(before: Package | None, after: Package | None) -> tuple[Patch, ...]:
    """Return a patch for each file that differs. Pass None for a version that lacks the skill."""
    old, new = (package.files if package is not None else {} for package in (before, after))
    return tuple(
        _diff_file(path, old.get(path), new.get(path))
        for path in sorted(old.keys() | new.keys())
        if old.get(path) != new.get(path)
    )


def _diff_file(path: str, old: PackageFile | None, new: PackageFile | None) -> Patch:
    kind, notes = ChangeKind.between(old, new), []
    if new and new.executable != bool(old and old.executable):
        notes.append("now executable" if new.executable else "no longer executable")
    before, after = _decode_text(old), _decode_text(new)
    if before is not None and after is not None:
        return Patch(path, kind, unified_diff(before, after), "; ".join(notes))
    for side, file in (("before", old), ("after", new)):
        if file is not None:
            digest = hashlib.sha256(file.data).hexdigest()[:12]
            notes.append(f"{side}: {format_size(len(file.data))}, sha256:{digest}")
    return Patch(path, kind, note="; ".join(notes))


def _decode_text(file: PackageFile | None) -> str | None:
    """Return a file's text, "" if it is absent, or None if it is binary or too large."""
    if file is None:
        return ""
    if len(file.data) > MAX_TEXT_FILE_BYTES or b"\0" in file.data:
        return None
    try:
        return reveal(file.data.decode())
    except UnicodeDecodeError:
        return None
