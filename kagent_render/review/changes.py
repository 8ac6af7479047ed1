"""One difference between two sides, judged.

Compares the facts of two sides by identity alone, and judges each difference by the table of rules.

Which edit of a manifest every change has to explain: an edit that none explains is told by itself.

Each field below is wholly taken apart into facts, so that an edit of it without any of its changes has no
effect on the agent: the order of tools, a comment in a template. An edit of any other field cannot be judged.

The difference of two skills, file by file.
"""

from __future__ import annotations

import hashlib
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import TYPE_CHECKING, Final

from kagent_render.api.credentials import looks_like_credential
from kagent_render.diagnostics.wording import format_size
from kagent_render.review import topics
from kagent_render.review.facts import REDACTED
from kagent_render.review.textdiff import REDACTED_LINE, unified_diff
from kagent_render.review.topics import BINDING, CREDENTIAL, LIMIT, PROMPT, RANK, Effect

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kagent_render.artifacts.package import Package, PackageFile
    from kagent_render.review.topics import Topic


if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Mapping

    from kagent_render.review.facts import Fact
    from kagent_render.review.topics import Topic

    FactsByKey = Mapping[tuple[str, str, str], Fact]

MAX_VALUE_CHARS: Final = 300
"""Characters of one value that are shown."""

REDACTED_ADDITION_NOTE: Final = "nobody can read what was added"
"""Why a text widens: what looks like a credential is not shown, whatever it tells a model."""

HIDDEN_CHANGE_NOTE: Final = "what changed of it is not shown"
"""Why a change shows the same on both sides."""

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping

    from kagent_render.agentplugin.lock import AgentLock
    from kagent_render.lock.model import Lock
    from kagent_render.review.topics import Topic

    TopicsByField = Mapping[str, Collection[Topic]]

_VARIANTS: Final = ("python", "kagent", "claude", "codex")
_TEMPLATE_TOPICS: Final[TopicsByField] = {
    "description": (topics.DESCRIPTION,),
    "modelConfig": (topics.MODEL, topics.ENDPOINT, topics.SETTING),
    "systemPrompt": (topics.PROMPT,),
    "systemPromptFrom": (topics.PROMPT,),
    "promptTemplate": (topics.PROMPT,),
    "tools": (topics.TOOL, topics.SERVER, topics.AGENT, topics.ISOLATION, topics.DESCRIPTION),
    "skills": (topics.SKILL, topics.SOURCE),
    "plugins": (topics.SKILL, topics.SOURCE, topics.PACKAGE),
    "harnesses": (),
}
_SERVER_TOPICS: Final = (
    topics.SERVER,
    topics.HEADER,
    topics.TLS,
    topics.LIMIT,
    topics.SETTING,
    topics.DESCRIPTION,
)
_MODEL_TOPICS: Final = (
    topics.MODEL,
    topics.ENDPOINT,
    topics.TLS,
    topics.LIMIT,
    topics.TUNING,
    topics.SETTING,
)
_AGENT_TOPICS: Final = (topics.SETTING, topics.LIMIT)
_PLUGIN_TOPICS: Final[TopicsByField] = {
    "agentRef": (topics.PLUGIN,),
    "image": (topics.IMAGE, topics.REFERENCE),
    "imagePullPolicy": (topics.REFERENCE,),
    "targetProfile": (topics.PROFILE,),
    "env": (topics.VARIABLE, topics.CREDENTIAL),
    "config": (topics.CONFIG_KEY,),
}

MAX_TEXT_FILE_BYTES: Final = 256 * 1024
"""Bytes of a file up to which its lines are compared."""

CONTENT_UNAVAILABLE_NOTE: Final = "its content is not at hand, so digests alone are compared"
"""Why a skill's files are not told."""


class ChangeKind(StrEnum):
    """How something differs."""

    ADDED = "added"
    REMOVED = "removed"
    CHANGED = "changed"


@dataclass(frozen=True, slots=True)
class Patch:
    """The difference of one text; `path` is a file's in a skill, and empty for a text of a manifest.

    `note` says why there are no lines.
    """

    path: str
    kind: ChangeKind
    lines: tuple[str, ...] = ()
    note: str = ""


@dataclass(frozen=True, slots=True)
class Change:
    """What became of one fact; `before` and `after` may be shown, and are None where there was none.

    `committed`: only the committed locks differ so, and the manifests do not. `note` says what of it cannot
    be shown, `detail` what belongs to it: a text of manifests, like the values.
    """

    topic: Topic
    path: str
    name: str
    kind: ChangeKind
    effect: Effect
    before: str | None
    after: str | None
    patches: tuple[Patch, ...] = ()
    note: str = ""
    lock_only: bool = False
    detail: str = ""

    @property
    def widens(self) -> bool:
        """Whether the agent may do or reach more."""
        return self.effect == "widens"


def compare_facts(before: Iterable[Fact], after: Iterable[Fact]) -> tuple[Change, ...]:
    """Every difference: what widens first, then in the order of binding paths, and at each place by weight.

    What goes away with its server, boundary or agent can only narrow, and what comes with one only widen:
    the limit of a tool that is gone is no limit that was lifted.
    """
    old, new = _index_facts(before), _index_facts(after)
    old_scopes = {fact.scope for fact in old.values()}
    new_scopes = {fact.scope for fact in new.values()}
    old_credentials = {(fact.path, fact.value) for fact in old.values() if fact.topic == CREDENTIAL}
    changes = [
        *(
            _classify_added(fact, old_scopes, old_credentials)
            for fact in _unmatched_facts(new, old, old_scopes)
        ),
        *(_classify_removed(fact, new_scopes) for fact in _unmatched_facts(old, new, new_scopes)),
        *_classify_changed(old, new),
    ]
    return tuple(sorted(changes, key=change_sort_key))


def _index_facts(facts: Iterable[Fact]) -> dict[tuple[str, str, str], Fact]:
    """The facts by what they are of; several of one thing are one, and none of them is lost."""
    by_key: dict[tuple[str, str, str], Fact] = {}
    for fact in facts:
        other = by_key.setdefault(fact.key, fact)
        if (other.value, other.fingerprint) != (fact.value, fact.fingerprint):
            value, fingerprint = (
                " | ".join(pair)
                for pair in ((other.value, fact.value), (other.fingerprint, fact.fingerprint))
            )
            by_key[fact.key] = replace(fact, value=value, fingerprint=fingerprint)
    return by_key


def _unmatched_facts(facts: FactsByKey, others: FactsByKey, scopes: set[str]) -> Iterator[Fact]:
    """The facts of one side alone, without those that merely follow."""
    for key, fact in facts.items():
        if key not in others and not (fact.topic.implied_by_scope and fact.scope not in scopes):
            yield fact


def change_sort_key(change: Change) -> tuple[object, ...]:
    """Where a change stands among those of one subject: what widens first."""
    return change.effect is not Effect.WIDENS, change.path, RANK[change.topic.name], change.name


def _classify_added(fact: Fact, old_scopes: set[str], credentials: Collection[tuple[str, str]]) -> Change:
    """What is new; a header for one of the `credentials` that the process had before gives it nothing."""
    effect = fact.topic.rule.added.classify("", fact.value)
    if fact.topic == BINDING and any(
        path == fact.path and value and fact.value.endswith(value) for path, value in credentials
    ):
        effect = Effect.NEUTRAL
    if fact.scope not in old_scopes and (effect is Effect.NARROWS or fact.topic == LIMIT):
        effect = Effect.NEUTRAL
    return _make_change(None, fact, ChangeKind.ADDED, effect)


def _classify_removed(fact: Fact, new_scopes: set[str]) -> Change:
    effect = fact.topic.rule.removed.classify(fact.value, "")
    if fact.scope not in new_scopes and effect is Effect.WIDENS:
        effect = Effect.NEUTRAL
    return _make_change(fact, None, ChangeKind.REMOVED, effect)


def _classify_changed(old: FactsByKey, new: FactsByKey) -> Iterator[Change]:
    for key in old.keys() & new.keys():
        old_item, new_item = old[key], new[key]
        if (old_item.value, old_item.fingerprint) != (new_item.value, new_item.fingerprint):
            yield _make_change(
                old_item,
                new_item,
                ChangeKind.CHANGED,
                old_item.topic.rule.changed.classify(old_item.value, new_item.value),
            )


def _make_change(old_item: Fact | None, new_item: Fact | None, kind: ChangeKind, effect: Effect) -> Change:
    fact = new_item or old_item
    assert fact is not None
    before, after = _display_value(old_item), _display_value(new_item)
    same = kind is ChangeKind.CHANGED and before == after
    patches: tuple[Patch, ...] = ()
    adds_redacted_text = fact.topic.is_text and after == REDACTED
    if _needs_line_diff(fact.topic, old_item, new_item):
        lines = unified_diff(old_item.value if old_item else "", new_item.value if new_item else "")
        patches = (Patch("", kind, lines),) if lines else ()
        before, after, same = None, None, False
        adds_redacted_text = f"+{REDACTED_LINE}" in lines
    note = HIDDEN_CHANGE_NOTE if same and before != REDACTED else ""
    if adds_redacted_text:
        effect, note = Effect.WIDENS, REDACTED_ADDITION_NOTE
    return Change(
        fact.topic, fact.path, fact.name, kind, effect, before, after, patches, note, detail=fact.detail
    )


def _needs_line_diff(topic: Topic, *facts: Fact | None) -> bool:
    """A description of one line that can be shown whole is told as it is."""
    values = [fact.value for fact in facts if fact is not None]
    is_long = any("\n" in value or len(value) > MAX_VALUE_CHARS for value in values)
    return topic.is_text and (is_long or topic == PROMPT)


def _display_value(fact: Fact | None) -> str | None:
    if fact is None:
        return None
    return REDACTED if looks_like_credential("", fact.value) else fact.value


_HARNESS_TOPICS: Final[TopicsByField] = {
    "workload": (topics.IMAGE,),
    "env": (topics.VARIABLE, topics.CREDENTIAL),
    "substrate": (topics.SUBSTRATE,),
    "allowedAgentTemplates": (),
    **dict.fromkeys(_VARIANTS, (topics.VARIANT,)),
}
_INPUT_TOPICS: Final[TopicsByField] = {
    "ModelConfig": (*_MODEL_TOPICS, topics.CREDENTIAL),
    "RemoteMCPServer": (*_SERVER_TOPICS, topics.CREDENTIAL),
    "MCPServer": (*_SERVER_TOPICS, topics.CREDENTIAL),
    "ConfigMap": (topics.PROMPT, topics.HEADER, topics.ENDPOINT),
    **dict.fromkeys(("Secret", "SealedSecret", "ExternalSecret"), (topics.CREDENTIAL,)),
    "RenderConfig": (topics.ADDRESS, topics.SUBSTRATE, topics.IMAGE, topics.HOST, topics.SOURCE),
}


@dataclass(frozen=True, slots=True)
class TrackedField:
    """One part of a manifest: its digest, and the topics that tell it; None where no facts do."""

    digest: str
    covered_by: Collection[Topic] | None


def lock_fields(lock: Lock) -> dict[str, TrackedField]:
    """Every field and input that a pair's lock has a digest of, by a name for people."""
    harness = lock.harness
    fields = {
        f"spec.{name} of Harness {harness.name}": TrackedField(digest, _HARNESS_TOPICS.get(name))
        for name, digest in harness.fields.items()
    }
    for template in lock.templates:
        for name, digest in template.fields.items():
            fields[f"spec.{name} of AgentTemplate {template.name}"] = TrackedField(
                digest, _TEMPLATE_TOPICS.get(name)
            )
    for used in lock.inputs:
        key = f"{used.key} of " if used.key else ""
        fields[f"{key}{used.kind} {used.name}"] = TrackedField(used.digest, _INPUT_TOPICS.get(used.kind))
    return fields


def agent_fields(lock: AgentLock) -> dict[str, TrackedField]:
    """Every field that a PlatformAgent's lock has a digest of, by a name for people."""
    fields = {
        f"spec.{name} of PlatformAgent {lock.agent.name}": TrackedField(digest, _AGENT_TOPICS)
        for name, digest in lock.agent.fields.items()
    }
    for plugin in lock.plugins:
        for name, digest in plugin.fields.items():
            fields[f"spec.{name} of AgentPlugin {plugin.name}"] = TrackedField(
                digest, _PLUGIN_TOPICS.get(name)
            )
    return fields


def find_unexplained_edits(
    before: Mapping[str, TrackedField], after: Mapping[str, TrackedField], changes: Collection[Change]
) -> Iterator[Change]:
    """A change for each field that was edited without any change that tells it."""
    reported = {change.topic for change in changes}
    for name in sorted(before.keys() & after.keys()):
        field = after[name]
        if before[name].digest == field.digest or reported.intersection(field.covered_by or ()):
            continue
        topic = topics.OTHER if field.covered_by is None else topics.EDIT
        effect = topic.rule.changed.classify("", "")
        yield Change(topic, "", name, ChangeKind.CHANGED, effect, None, None)


def compare_skill_files(before: Package | None, after: Package | None) -> tuple[Patch, ...]:
    """Every file that differs; a side without the skill has none."""
    old, new = (package.files if package is not None else {} for package in (before, after))
    return tuple(
        _diff_file(path, old.get(path), new.get(path))
        for path in sorted(old.keys() | new.keys())
        if old.get(path) != new.get(path)
    )


def _diff_file(path: str, old_item: PackageFile | None, new_item: PackageFile | None) -> Patch:
    kind = (
        ChangeKind.CHANGED if old_item and new_item else ChangeKind.ADDED if new_item else ChangeKind.REMOVED
    )
    texts = [_decode_text(file) for file in (old_item, new_item)]
    note = "; ".join(
        (
            *_describe_mode_change(old_item, new_item),
            *(() if None not in texts else _describe_digests(old_item, new_item)),
        )
    )
    before, after = texts
    lines = unified_diff(before, after) if before is not None and after is not None else ()
    return Patch(path, kind, lines, note)


def _decode_text(file: PackageFile | None) -> str | None:
    """A file's text; None where it is none, or too long."""
    if file is None:
        return ""
    if len(file.data) > MAX_TEXT_FILE_BYTES or b"\0" in file.data:
        return None
    try:
        return file.data.decode()
    except UnicodeDecodeError:
        return None


def _describe_mode_change(old_item: PackageFile | None, new_item: PackageFile | None) -> Iterator[str]:
    if new_item is not None and new_item.executable and (old_item is None or not old_item.executable):
        yield "can be executed"
    if old_item is not None and old_item.executable and new_item is not None and not new_item.executable:
        yield "can be executed no longer"


def _describe_digests(old_item: PackageFile | None, new_item: PackageFile | None) -> Iterator[str]:
    for side, file in (("before", old_item), ("after", new_item)):
        if file is not None:
            digest = hashlib.sha256(file.data).hexdigest()[:12]
            yield f"{side}: {format_size(len(file.data))}, sha256:{digest}"
