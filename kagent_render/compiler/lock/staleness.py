"""Explain why an agent's lock is stale by comparing it with a newly compiled one."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import islice
from typing import Final

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath
from kagent_render.common.formats.json import compact_json, json_digest
from kagent_render.common.values import value_class
from kagent_render.compiler.lock.model import (
    Lock,
    LockedAgent,
    LockedArtifact,
    LockedHarness,
    LockedTemplate,
    external_flags,
)
from kagent_render.manifests.hub import KAGENT_V1
from kagent_render.manifests.objects import SECRET_KINDS
from kagent_render.manifests.source_identity import parse_safe_identity


@value_class
class StaleCause:
    """One reason that a lock is stale.

    `kind`, `name` and `field` locate the change. They are empty if no object in the repository caused it.
    If that object was deleted, `line` is where the old lock lists it. An inferred `field` may not exist.
    """

    message: str
    kind: str = ""
    name: str = ""
    field: FieldPath = ()
    line: int = 1
    is_field_inferred: bool = False


RENDERER_CHANGED: Final = StaleCause("this version of kagent-render renders the same inputs differently")
"""The explanation given for a stale lock when none of its inputs has changed."""

FORMAT_CHANGED: Final = StaleCause("the lock was written in a different version of the lock format")

_TEMPLATE_FIELDS: Final = {
    "prompt": "systemPrompt",
    "model": "modelConfig",
    "tools": "tools",
    "sub-agents": "tools",
    "skills": "skills",
    "plugins": "plugins",
    "description": "description",
}


def find_causes(old: Lock, new: Lock) -> list[StaleCause]:
    """List the reasons why the `old` lock differs from `new`, starting with edits to manifests."""
    causes = list(dict.fromkeys((*_source_causes(old, new), *_renderer_causes(old, new))))
    if not causes and old.schema != new.schema:
        return [FORMAT_CHANGED]
    return causes or [RENDERER_CHANGED]


def only_renderer_changed(old: Lock, new: Lock, custom_records: Collection[str] = ()) -> bool:
    """Return whether two locks differ only because different kagent-render versions wrote them.

    A change to a built-in list of runtime features (capability record) counts as a version difference. A
    change to one of the user's own lists, named in `custom_records`, does not.
    """
    same_record = old.capabilities == new.capabilities or new.capabilities.record not in custom_records
    return same_record and not list(_source_causes(old, new))


def _source_causes(old: Lock, new: Lock) -> Iterator[StaleCause]:
    if old.target != new.target:
        yield StaleCause(
            f"the target changed from `{old.target}` to `{new.target}`",
            "RenderConfig",
            "kagent-render",
            ("spec", "target"),
        )
    if old.agent and new.agent:
        yield from _agent_causes(old.agent, new.agent)
    yield from _harness_causes(old.harness, new.harness)
    yield from _template_causes(old, new)
    yield from _input_causes(old, new)
    yield from _setting_causes(old, new)
    yield from _pin_causes(old, new)
    for change in changed_artifacts(old, new):
        if (source := parse_safe_identity(dict(change.artifact.source))) and source.is_in_tree:
            yield StaleCause(f"the files in `{source.path}` were edited")
    isolations = {binding.path: binding.isolation for binding in old.bindings}
    for binding in new.bindings:
        # For an Agent, an annotation sets this, so no digest covers it.
        if new.agent and isolations.get(binding.path, binding.isolation) != binding.isolation:
            yield StaleCause(f"the sub-agent `{binding.path}` is now {binding.isolation}")
    before = external_flags(old)
    for (kind, name), external in external_flags(new).items():
        if before.get((kind, name), external) != external:
            direction = "into" if external else "out of"
            yield StaleCause(f"{kind} `{name}` moved {direction} `.kagent/external/`", kind, name)


def _agent_causes(old: LockedAgent, new: LockedAgent) -> Iterator[StaleCause]:
    if old.spec_digest and old.spec_digest != new.spec_digest:  # Locks before version 4 have no digest.
        yield edit_cause("Agent", new.name)
    if dict(old.labels) != dict(new.labels):
        message = f"the labels of Agent `{new.name}` were edited"
        yield StaleCause(message, "Agent", new.name, ("metadata", "labels"))


def _harness_causes(old: LockedHarness, new: LockedHarness) -> Iterator[StaleCause]:
    if old.name == new.name and old.api_version != new.api_version:
        yield api_version_cause("Harness", new.name)
    elif old.spec_digest != new.spec_digest:
        changed: dict[str, FieldPath] = {}
        if old.image != new.image:
            changed["image"] = ("workload", "image")
        if old.variant != new.variant:
            changed["runtime"] = (new.variant,)
        yield edit_cause("Harness", new.name, changed)


def _template_causes(old: Lock, new: Lock) -> Iterator[StaleCause]:
    """Yield the AgentTemplate edits between two locks. A template that is used twice is reported once."""
    before = {(template.name, template.inline): template for template in _sort_templates(old)}
    after = {(template.name, template.inline): template for template in _sort_templates(new)}
    for name, inline in sorted(before.keys() & after.keys()):
        previous, current = before[name, inline], after[name, inline]
        if previous.api_version != current.api_version:
            yield api_version_cause("AgentTemplate", name)
        elif previous.spec_digest != current.spec_digest:
            old_parts, new_parts = _describe_template(old, previous), _describe_template(new, current)
            changed = {}
            for part, value in new_parts.items():
                if value != old_parts[part]:
                    changed[part] = _locate_part(part, current)
            yield edit_cause(current.kind, name, changed)
        if dict(previous.labels) != dict(current.labels):
            message = f"the labels of AgentTemplate `{name}` were edited"
            yield StaleCause(message, "AgentTemplate", name, ("metadata", "labels"))


def _sort_templates(lock: Lock) -> list[LockedTemplate]:
    # A lock that was just built is not sorted yet, and both sides must pick the same use of a template.
    return sorted(lock.templates, key=lambda template: template.path)


def _describe_template(lock: Lock, template: LockedTemplate) -> dict[str, object]:
    """Return what a lock shows of one template, keyed as `_TEMPLATE_FIELDS` is."""
    path = template.path
    models, servers = set[str](), {}
    for member in lock.agents:
        if member.path == path:
            models.update(model.config for model in member.models)
            servers = {server.name: (server.all_tools, dict(server.tools)) for server in member.servers}
    skills, plugins = set[tuple[str, str]](), set[tuple[str, str]]()
    for artifact in lock.artifacts:
        selected = plugins if artifact.manifest else skills
        for skill in artifact.skills:
            if skill.path == path:
                selected.add((skill.name, json_digest(dict(artifact.source))))
    sub_agents = set()
    for binding in lock.bindings:
        parent, _, name = binding.path.rpartition("/")
        if parent == path:
            sub_agents.add((name, binding.isolation, binding.description))
    return {
        "prompt": [prompt.digest for prompt in lock.prompts if prompt.path == path],
        "model": models,
        "tools": servers,
        "sub-agents": sub_agents,
        "skills": skills,
        "plugins": plugins,
        "description": template.description,
    }


def _locate_part(part: str, template: LockedTemplate) -> FieldPath:
    """Return the field, below `spec`, that usually sets a part of a template."""
    field = _TEMPLATE_FIELDS[part]
    if not template.inline:
        return (field,)
    if template.api_version == KAGENT_V1:
        return ("template", "inline", field)
    # The rest are Agents of kagent 0.x.
    if part in ("skills", "description"):
        return (field,)
    return ("declarative", "systemMessage" if part == "prompt" else field)


def api_version_cause(kind: str, name: str) -> StaleCause:
    """Describe a change to an object's `apiVersion`."""
    return StaleCause(f"the `apiVersion` of {kind} `{name}` changed", kind, name, ("apiVersion",))


def edit_cause(kind: str, name: str, changed: Mapping[str, FieldPath] | None = None) -> StaleCause:
    """Describe an edit of an object's spec.

    `changed` names what the rest of the lock shows of the edit, each with its field below `spec`.
    """
    message = f"{kind} `{name}` was edited"
    if not changed:
        return StaleCause(message, kind, name, ("spec",))
    field = next(iter(changed.values()))
    return StaleCause(
        f"{message}; changed: {', '.join(changed)}", kind, name, ("spec", *field), is_field_inferred=True
    )


def _input_causes(old: Lock, new: Lock) -> Iterator[StaleCause]:
    """Compare an agent's old and new lock, and yield a cause for each edited input, such as a ModelConfig.

    An object that is in only one lock is skipped, because the edit to the object that references it is
    reported instead. Secrets are not skipped: their manifests are optional, so one can be added or deleted
    without editing any reference.
    """
    yield from _secret_causes(old, new, "removed")
    yield from _secret_causes(new, old, "added")
    before = {(entry.kind, entry.name, entry.key): entry for entry in old.inputs}
    for entry in new.inputs:
        previous = before.get((entry.kind, entry.name, entry.key))
        if previous is None or (previous.digest, previous.api_version) == (entry.digest, entry.api_version):
            continue
        if entry.kind == "ConfigMap" and entry.key:
            message = f"the key `{entry.key}` of ConfigMap `{entry.name}` was edited"
            yield StaleCause(message, entry.kind, entry.name, ("data", entry.key))
        elif entry.kind in SECRET_KINDS:
            yield StaleCause(f"the keys of {entry.kind} `{entry.name}` changed", entry.kind, entry.name)
        else:
            if previous.api_version != entry.api_version and previous.digest and entry.digest:
                yield api_version_cause(entry.kind, entry.name)
            if previous.digest != entry.digest:
                yield edit_cause(entry.kind, entry.name)


def _setting_causes(old: Lock, new: Lock) -> Iterator[StaleCause]:
    # Version 1 has only each value's digest, and an unset value was null.
    digests = {entry.key: entry.digest for entry in old.inputs if entry.kind == "RenderConfig"}
    digests |= {field: json_digest(value) for field, value in old.settings.items()}
    for field, value in new.settings.items():
        if field in digests and digests[field] not in (json_digest(value), json_digest(value or None)):
            message = f"`{field}` was edited in RenderConfig"
            yield StaleCause(message, "RenderConfig", "kagent-render", tuple(field.split(".")))


def _pin_causes(old: Lock, new: Lock) -> Iterator[StaleCause]:
    before, after = ({(pin.server, pin.digest) for pin in lock.pins} for lock in (old, new))
    for server in sorted({server for server, _ in before ^ after}):
        yield StaleCause(f"the pinned tools of the MCP server `{server}` changed")


def _secret_causes(lock: Lock, other: Lock, change: str) -> Iterator[StaleCause]:
    """Report Secret manifests that were added to or removed from the repository.

    A Secret is reported if both locks use it as a credential, but only `lock` records its manifest. `change`
    is the word for the message: "added" or "removed".
    """
    in_other = {(entry.kind, entry.name) for entry in other.inputs}
    referenced = {entry.name for entry in lock.credentials} & {entry.name for entry in other.credentials}
    for entry in lock.inputs:
        if (
            entry.kind in SECRET_KINDS
            and entry.name in referenced
            and (entry.kind, entry.name) not in in_other
        ):
            message = f"the manifest of {entry.kind} `{entry.name}` was {change}"
            yield StaleCause(message, entry.kind, entry.name)


@value_class
class ContentMismatch:
    """An artifact whose contents changed although its pinned source did not.

    `expected` and `actual` are digests of the skill named `skill`. If `skill` is None, they cover all
    files that were selected from the artifact.
    """

    artifact: LockedArtifact
    expected: str
    actual: str
    skill: str | None = None


def changed_artifacts(old: Lock, new: Lock) -> Iterator[ContentMismatch]:
    """Yield one mismatch for each artifact with the same source but different content in two locks."""
    before = {key: digest for artifact in old.artifacts for key, _, digest in _artifact_digests(artifact)}
    for artifact in new.artifacts:
        differing = (
            ContentMismatch(artifact, before[key], digest, skill)
            for key, skill, digest in _artifact_digests(artifact)
            if before.get(key, digest) != digest
        )
        yield from islice(differing, 1)


def _artifact_digests(
    artifact: LockedArtifact,
) -> Iterator[tuple[tuple[str, frozenset[str] | str], str | None, str]]:
    """Yield an artifact's digests as (key, skill name, digest), for comparison with another lock.

    The first digest covers all the skills used from the artifact, so its skill name is None. One digest
    per skill follows. Digests with the same key should be equal in both locks.
    """
    source = compact_json(dict(artifact.source))
    yield (source, frozenset(skill.name for skill in artifact.skills)), None, artifact.tree_digest
    for skill in artifact.skills:
        yield (source, skill.name), skill.name, skill.digest


def _renderer_causes(old: Lock, new: Lock) -> Iterator[StaleCause]:
    """Yield changes to a runtime's configuration format or supported features, usually due to an upgrade."""
    adapters = {boundary.path: boundary.adapter for boundary in old.boundaries}
    for boundary in new.boundaries:
        previous = adapters.get(boundary.path, boundary.adapter)
        if previous != boundary.adapter:
            yield StaleCause(
                f"the adapter `{boundary.adapter.name}` writes format {boundary.adapter.format},"
                f" but the lock has `{previous.name}` format {previous.format}"
            )
    old_record, record = old.capabilities, new.capabilities
    if old_record.record != record.record:
        message = f"the capability record changed from `{old_record.record}` to `{record.record}`"
        yield StaleCause(message, "CapabilityRecord", record.record)
    elif old_record != record:
        message = f"the capability record `{record.record}` changed"
        yield StaleCause(message, "CapabilityRecord", record.record, ("spec",))


@value_class
class LockDifference:
    """Why a committed lock differs from the one that `render` would write.

    Attributes:
        causes: The inputs that were edited.
        errors: What is wrong with the committed lock, or with an artifact that it pins.
        blocking: The errors that forbid overwriting the agent's files.
        is_equivalent: True if a newer, compatible release wrote the lock and only added fields.
        has_other_format: True if the committed lock has another schema version.
    """

    causes: Sequence[StaleCause] = ()
    errors: Sequence[Diagnostic] = ()
    blocking: Sequence[Diagnostic] = ()
    is_equivalent: bool = False
    has_other_format: bool = False
