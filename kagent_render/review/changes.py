"""Compare an agent's properties (see `Fact`) in two versions, and classify each difference.

Locks record a digest of each manifest field. Comparing those catches edits that no `Fact` describes.
"""

from __future__ import annotations

import dataclasses
import hashlib
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Any, Final

from kagent_render.common.diagnostics.wording import format_size
from kagent_render.compiler.agentplugin.lock import AgentLock
from kagent_render.compiler.lock.model import Lock, external_flags
from kagent_render.manifests.credentials import looks_like_credential
from kagent_render.manifests.packages.package import Package, PackageFile
from kagent_render.review import topics
from kagent_render.review.facts import ALL_TOOLS_SUFFIX, REDACTED, Fact
from kagent_render.review.fields import combine, compare_fields
from kagent_render.review.hidden import adds_hidden_text, reveal
from kagent_render.review.textdiff import REDACTED_LINE, unified_diff
from kagent_render.review.topics import BINDING, CREDENTIAL, LIMIT, PROMPT, RANK, Effect, Topic

FactsByKey = Mapping[tuple[str, str, str], Fact]
TopicsByField = Mapping[str, Collection[Topic]]

MAX_VALUE_CHARS: Final = 300
"""The length at which the review truncates a changed value for display."""

MAX_TEXT_FILE_BYTES: Final = 256 * 1024
"""Larger skill files are compared only by digest."""

REDACTED_ADDITION_NOTE: Final = "the added text is redacted and cannot be reviewed"
HIDDEN_TEXT_NOTE: Final = "the new text has invisible characters, which a model can read"
HIDDEN_CHANGE_NOTE: Final = "the change is in a redacted or truncated part of the value"
UNVERIFIED_SOURCE_NOTE: Final = "the new source was not downloaded, so its digest in the lock is unverified"
CONTENT_UNAVAILABLE_NOTE: Final = "only digests were compared, because the files are not cached or vendored"

# The topics that fully describe each manifest field. If a listed field changes but none of its topics do,
# the edit has no effect. An edit to an unlisted field has an unknown effect.
_HARNESS_TOPICS: Final[TopicsByField] = {
    "workload": (topics.IMAGE, topics.COMMAND),
    "env": (topics.VARIABLE, topics.CREDENTIAL),
    "substrate": (topics.SUBSTRATE,),
    "allowedAgentTemplates": (),
    **dict.fromkeys(("python", "byo", "claude", "codex"), (topics.VARIANT,)),
    "kagent": (topics.VARIANT, topics.MEMORY, topics.LIMIT, topics.TUNING, topics.MODEL, topics.PROMPT),
}
_TEMPLATE_TOPICS: Final[TopicsByField] = {
    "description": (topics.DESCRIPTION,),
    "modelConfig": (topics.MODEL, topics.ENDPOINT, topics.SETTING),
    "systemPrompt": (topics.PROMPT,),
    "systemPromptFrom": (topics.PROMPT,),
    "promptTemplate": (topics.PROMPT,),
    "tools": (
        topics.TOOL,
        topics.APPROVAL,
        topics.SERVER,
        topics.AGENT,
        topics.ISOLATION,
        topics.DESCRIPTION,
    ),
    "skills": (topics.SKILL, topics.SOURCE),
    "plugins": (topics.SKILL, topics.SOURCE, topics.PACKAGE),
    "harnesses": (),
    **dict.fromkeys(("outputSchema", "outputSchemaFrom", "outputSchemaStrict"), (topics.OUTPUT_SCHEMA,)),
}
_POLICY_TOPICS: Final = (topics.HOST, topics.CREDENTIAL, topics.BINDING)
_V1_AGENT_TOPICS: Final[TopicsByField] = {
    "template": {topic for group in _TEMPLATE_TOPICS.values() for topic in group},
    "harnessRef": (),
    "egressPolicyRefs": _POLICY_TOPICS,
}
_CONNECTION_TOPICS: Final = (topics.TLS, topics.LIMIT, topics.SETTING, topics.CREDENTIAL)
_SERVER_TOPICS: Final = (*_CONNECTION_TOPICS, topics.SERVER, topics.HEADER, topics.DESCRIPTION)
_INPUT_TOPICS: Final[TopicsByField] = {
    "ModelConfig": (*_CONNECTION_TOPICS, topics.MODEL, topics.ENDPOINT, topics.TUNING),
    "RemoteMCPServer": _SERVER_TOPICS,
    "MCPServer": _SERVER_TOPICS,
    "ConfigMap": (topics.PROMPT, topics.HEADER, topics.ENDPOINT, topics.OUTPUT_SCHEMA),
    "EgressPolicy": _POLICY_TOPICS,
    **dict.fromkeys(("Secret", "SealedSecret", "ExternalSecret"), (topics.CREDENTIAL,)),
    "RenderConfig": (
        topics.ADDRESS,
        topics.SUBSTRATE,
        topics.IMAGE,
        topics.HOST,
        topics.S3_ENDPOINT,
        topics.LIMIT,
    ),
}
_AGENT_TOPICS: Final = (topics.SETTING, topics.LIMIT)
_PLUGIN_TOPICS: Final[TopicsByField] = {
    "agentRef": (topics.PLUGIN,),
    "image": (topics.IMAGE, topics.REFERENCE),
    "imagePullPolicy": (topics.PULL_POLICY,),
    "targetProfile": (topics.PROFILE,),
    "env": (topics.VARIABLE, topics.CREDENTIAL),
    "config": (topics.CONFIG_KEY,),
}


class ChangeKind(StrEnum):
    """Whether something was added, removed or changed."""

    ADDED = "added"
    REMOVED = "removed"
    CHANGED = "changed"


@dataclass(frozen=True, slots=True)
class Patch:
    """A line diff of a prompt, description or skill file.

    `path` is set only for skill files. `note` describes a mode change, or a file that cannot be diffed.
    """

    path: str
    kind: ChangeKind
    lines: tuple[str, ...] = ()
    note: str = ""


@dataclass(frozen=True, slots=True)
class Change:
    """A difference in one property of an agent, classified as widening, narrowing or neutral.

    Attributes:
        path: The sub-agent's path, such as `reviewer/critic`, or the name of the plugin.
        before: The old value, redacted if necessary. None if it is absent or shown in `patches`.
        after: The new value, in the same form.
        note: Explains why part of the change cannot be shown.
        lock_only: The change appears in the committed locks, but not in the source manifests.
        detail: Extra context from the manifests. It is untrusted text and must be escaped for display.
        is_critical: The change gives access to a destructive tool without approval. It is shown first.
        is_risky: The change fails `--fail-on risk`. Every risky change also widens.
        ability: For an ability that is gained or lost, its JSON.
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
    is_critical: bool = False
    is_risky: bool = False
    needs_approval: bool = False
    ability: Mapping[str, Any] | None = dataclasses.field(default=None, compare=False)

    @property
    def widens(self) -> bool:
        """Whether the change gives the agent more access."""
        return self.effect == "widens"


def widening(topic: Topic, name: str, kind: ChangeKind = ChangeKind.CHANGED, note: str = "") -> Change:
    """Create a change that counts as widening because its effect is unknown."""
    return Change(topic, "", name, kind, Effect.WIDENS, None, None, note=note)


def compare_facts(before: Iterable[Fact], after: Iterable[Fact]) -> tuple[Change, ...]:
    """Compare an agent's old and new properties, and return the differences, widening ones first.

    Removing a whole server, sandbox or agent never widens access, and adding one never narrows it. For
    example, removing a timeout normally widens access, but not if its server is removed too.
    """
    old, new = _index_facts(before), _index_facts(after)
    old, new = _expand_all_tools(old, new), _expand_all_tools(new, old)
    old_scopes = {fact.scope for fact in old.values()}
    new_scopes = {fact.scope for fact in new.values()}
    old_credentials = {(fact.path, fact.value) for fact in old.values() if fact.topic == CREDENTIAL}
    changes = [
        *(
            _classify_added(fact, old_scopes, old_credentials)
            for fact in _unmatched_facts(new, old, old_scopes)
        ),
        *(
            _classify_removed(fact, new_scopes)
            for fact in _unmatched_facts(old, new, new_scopes)
            # Nobody needs to read the prompt of an agent that is gone, or the definition of such a tool.
            if (fact.parent or fact.scope in new_scopes or not fact.topic.is_text)
            and fact.topic != topics.DEFINITION
        ),
        *_classify_changed(old, new),
    ]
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
            value, fingerprint = (
                " | ".join(pair)
                for pair in ((other.value, fact.value), (other.fingerprint, fact.fingerprint))
            )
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


def _classify_field(old: Fact | None, new: Fact | None) -> Effect | None:
    """Classify a setting by the table in `fields.py`. Return None for any other property."""
    facts = [fact for fact in (old, new) if fact]
    if not facts[0].field or any(fact.topic != topics.SETTING or not fact.field for fact in facts):
        return None
    before, after = (fact.field[1] if fact and fact.field else None for fact in (old, new))
    return combine(change.effect for change in compare_fields(before, after, facts[0].field[0]))


def _classify_added(fact: Fact, old_scopes: set[str], credentials: Collection[tuple[str, str]]) -> Change:
    """Decide how a property that exists only in the new version affects the agent's access.

    Injecting a credential into a request header is neutral if the runtime already had that credential.
    """
    effect = _classify_field(None, fact) or fact.topic.rule.added.classify("", fact.value)
    if fact.topic == BINDING and any(
        path == fact.path and value and fact.value.endswith(value) for path, value in credentials
    ):
        effect = Effect.NEUTRAL
    if fact.scope not in old_scopes and (effect is Effect.NARROWS or fact.topic == LIMIT):
        effect = Effect.NEUTRAL
    return _make_change(None, fact, ChangeKind.ADDED, effect)


def _classify_removed(fact: Fact, new_scopes: set[str]) -> Change:
    effect = _classify_field(fact, None) or fact.topic.rule.removed.classify(fact.value, "")
    if fact.scope not in new_scopes and effect is Effect.WIDENS:
        effect = Effect.NEUTRAL
    return _make_change(fact, None, ChangeKind.REMOVED, effect)


def _classify_changed(old: FactsByKey, new: FactsByKey) -> Iterator[Change]:
    for key in old.keys() & new.keys():
        before, after = old[key], new[key]
        if (before.value, before.fingerprint) != (after.value, after.fingerprint):
            effect = _classify_field(before, after) or before.topic.rule.changed.classify(
                before.value, after.value
            )
            yield _make_change(before, after, ChangeKind.CHANGED, effect)


def _make_change(old: Fact | None, new: Fact | None, kind: ChangeKind, effect: Effect) -> Change:
    fact = new or old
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
    if adds_redacted_text:
        effect, note = Effect.WIDENS, REDACTED_ADDITION_NOTE
    if new and adds_hidden_text(old.value if old else "", new.value):
        effect, note = Effect.WIDENS, HIDDEN_TEXT_NOTE
    change = Change(fact.topic, fact.path, fact.name, kind, effect, before, after, patches, note)
    return replace(
        change,
        detail=fact.detail,
        is_critical=fact.is_critical and change.widens,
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


@dataclass(frozen=True, slots=True)
class TrackedField:
    """The digest of a manifest field, for detecting edits that the review would otherwise miss.

    `covered_by` lists the categories, such as prompt or tool, in which the review normally reports an edit to
    this field. It is None if there is no such category.
    """

    digest: str
    covered_by: Collection[Topic] | None


def lock_fields(lock: Lock) -> dict[str, TrackedField]:
    """Return the digests of manifest fields and referenced objects that an agent's lock records.

    The keys are display names such as `spec.tools of AgentTemplate helper`.
    """
    harness = lock.harness
    fields = {
        f"spec.{name} of Harness {harness.name}": TrackedField(digest, _HARNESS_TOPICS.get(name))
        for name, digest in harness.fields.items()
    }
    if agent := lock.agent:
        for name, digest in agent.fields.items():
            fields[f"spec.{name} of Agent {agent.name}"] = TrackedField(digest, _V1_AGENT_TOPICS.get(name))
    for template in lock.templates:
        prefix = "spec.template.inline" if template.inline else "spec"
        for name, digest in template.fields.items():
            fields[f"{prefix}.{name} of {template.kind} {template.name}"] = TrackedField(
                digest, _TEMPLATE_TOPICS.get(name)
            )
    for (kind, name), external in external_flags(lock).items():
        fields[f"whether {kind} {name} is external"] = TrackedField(str(external), None)
    for used in lock.inputs:
        key = f"{used.key} of " if used.key else ""
        fields[f"{key}{used.kind} {used.name}"] = TrackedField(used.digest, _INPUT_TOPICS.get(used.kind))
    return fields


def agent_fields(lock: AgentLock) -> dict[str, TrackedField]:
    """Return the fields that have digests in a PlatformAgent's lock, keyed by display name."""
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
    """Yield a change for each manifest field whose digest changed, unless `changes` already covers it."""
    reported = {change.topic for change in changes}
    for name in sorted(before.keys() & after.keys()):
        field = after[name]
        if before[name].digest == field.digest or reported.intersection(field.covered_by or ()):
            continue
        topic = topics.OTHER if field.covered_by is None else topics.EDIT
        effect = topic.rule.changed.classify("", "")
        yield Change(topic, "", name, ChangeKind.CHANGED, effect, None, None)


def compare_skill_files(before: Package | None, after: Package | None) -> tuple[Patch, ...]:
    """Return a patch for each file that differs. Pass None for a version that lacks the skill."""
    old, new = (package.files if package is not None else {} for package in (before, after))
    return tuple(
        _diff_file(path, old.get(path), new.get(path))
        for path in sorted(old.keys() | new.keys())
        if old.get(path) != new.get(path)
    )


def _diff_file(path: str, old: PackageFile | None, new: PackageFile | None) -> Patch:
    kind = ChangeKind.CHANGED if old and new else ChangeKind.ADDED if new else ChangeKind.REMOVED
    texts = [_decode_text(file) for file in (old, new)]
    digests = _describe_digests(old, new) if None in texts else ()
    note = "; ".join((*_describe_mode_change(old, new), *digests))
    before, after = texts
    lines = unified_diff(before, after) if before is not None and after is not None else ()
    return Patch(path, kind, lines, note)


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


def _describe_mode_change(old: PackageFile | None, new: PackageFile | None) -> Iterator[str]:
    if new is not None and new.executable and (old is None or not old.executable):
        yield "now executable"
    if old is not None and old.executable and new is not None and not new.executable:
        yield "no longer executable"


def _describe_digests(old: PackageFile | None, new: PackageFile | None) -> Iterator[str]:
    for side, file in (("before", old), ("after", new)):
        if file is not None:
            digest = hashlib.sha256(file.data).hexdigest()[:12]
            yield f"{side}: {format_size(len(file.data))}, sha256:{digest}"
