"""Why a lock is stale: each input that differs between the committed lock and the one prepared now."""

from __future__ import annotations

from dataclasses import dataclass
from itertools import islice
from typing import TYPE_CHECKING, Final

from kagent_render.formats.json import compact_json

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Mapping

    from kagent_render.diagnostics.model import FieldPath
    from kagent_render.lock.model import Lock, LockedArtifact, LockedHarness, LockedTemplate


_SECRET_KINDS: Final = ("Secret", "SealedSecret", "ExternalSecret")


@dataclass(frozen=True, slots=True)
class StaleCause:
    """One difference: the object it is about, its field where that is known, and a sentence.

    `kind` is empty for what belongs to no object of the repository.
    """

    message: str
    kind: str = ""
    name: str = ""
    field: FieldPath = ()


RENDERER_CHANGED: Final = StaleCause("this release writes the same inputs otherwise")
"""What is left where no input differs: the program does."""


def find_causes(old: Lock, new: Lock) -> list[StaleCause]:
    """Every cause, sources first; what merely follows from one of them is not a cause of its own."""
    causes = list(dict.fromkeys((*_source_causes(old, new), *_renderer_causes(old, new))))
    return causes or list(_bookkeeping_causes(old, new)) or [RENDERER_CHANGED]


def only_renderer_changed(old: Lock, new: Lock, custom_records: Collection[str] = ()) -> bool:
    """Whether no input differs, so that another release of the program wrote the same otherwise.

    `own_records` are the capability records of the repository, which are inputs as well.
    """
    same_record = old.capabilities == new.capabilities or new.capabilities.record not in custom_records
    return same_record and old.retained == new.retained and not list(_source_causes(old, new))


def _source_causes(old: Lock, new: Lock) -> Iterator[StaleCause]:
    if old.target != new.target:
        yield StaleCause(
            f"the target changed from `{old.target}` to `{new.target}`",
            "RenderConfig",
            "kagent-render",
            ("spec", "target"),
        )
    yield from _harness_causes(old.harness, new.harness)
    yield from _template_causes(old.templates, new.templates)
    yield from _input_causes(old, new)


def _harness_causes(old: LockedHarness, new: LockedHarness) -> Iterator[StaleCause]:
    version_changed = old.name == new.name and old.api_version != new.api_version
    if version_changed:
        yield api_version_cause("Harness", new.name)
    if old.spec_digest != new.spec_digest:
        yield from _spec_causes("Harness", new.name, old.fields, new.fields, version_changed=version_changed)


def _template_causes(old: Iterable[LockedTemplate], new: Iterable[LockedTemplate]) -> Iterator[StaleCause]:
    """Templates by name: one that stands at several places of the tree is edited once."""
    before = {template.name: template for template in old}
    after = {template.name: template for template in new}
    for name in sorted(before.keys() & after.keys()):
        previous, current = before[name], after[name]
        version_changed = previous.api_version != current.api_version
        if version_changed:
            yield api_version_cause("AgentTemplate", name)
        if previous.spec_digest != current.spec_digest:
            yield from _spec_causes(
                "AgentTemplate", name, previous.fields, current.fields, version_changed=version_changed
            )
        if dict(previous.labels) != dict(current.labels):
            message = f"the labels of AgentTemplate `{name}` were edited"
            yield StaleCause(message, "AgentTemplate", name, ("metadata", "labels"))


def api_version_cause(kind: str, name: str) -> StaleCause:
    return StaleCause(f"{kind} `{name}` is of another version", kind, name, ("apiVersion",))


def _spec_causes(
    kind: str, name: str, old: Mapping[str, str], new: Mapping[str, str], *, version_changed: bool
) -> Iterator[StaleCause]:
    """The edits of a spec; fields that another version added or removed follow from the version."""
    if not version_changed:
        yield from field_causes(kind, name, old, new)
    elif in_both := {field for field in old.keys() & new.keys() if old[field] != new[field]}:
        yield from field_causes(
            kind, name, {field: old[field] for field in in_both}, {field: new[field] for field in in_both}
        )


def field_causes(
    kind: str, name: str, old: Mapping[str, str], new: Mapping[str, str]
) -> Iterator[StaleCause]:
    """Each top-level field of a spec whose digest differs; the spec as a whole where none is known to."""
    edited = [field for field in sorted({*old, *new}) if old.get(field) != new.get(field)]
    for field in edited:
        verb = (
            "edited in" if field in old and field in new else "added to" if field in new else "removed from"
        )
        yield StaleCause(f"`spec.{field}` was {verb} {kind} `{name}`", kind, name, ("spec", field))
    if not edited:
        yield StaleCause(f"{kind} `{name}` was edited", kind, name, ("spec",))


def _input_causes(old: Lock, new: Lock) -> Iterator[StaleCause]:
    """Inputs whose content differs; one that came or went follows from the edit of what refers to it.

    Only the keys of a Secret come and go by themselves: a reference needs no manifest.
    """
    yield from _secret_causes(old, new, "are listed by no {kind} any more")
    yield from _secret_causes(new, old, "are listed by {kind} `{name}` now")
    before = {(entry.kind, entry.name, entry.key): entry for entry in old.inputs}
    for entry in new.inputs:
        previous = before.get((entry.kind, entry.name, entry.key))
        if previous is None or (previous.digest, previous.api_version) == (entry.digest, entry.api_version):
            continue
        if entry.kind == "RenderConfig":
            yield StaleCause(
                f"`{entry.key}` was edited in RenderConfig",
                entry.kind,
                entry.name,
                tuple((entry.key or "").split(".")),
            )
        elif entry.kind == "ConfigMap":
            message = f"the key `{entry.key}` of ConfigMap `{entry.name}` was edited"
            yield StaleCause(message, entry.kind, entry.name, ("data", entry.key or ""))
        elif entry.kind in _SECRET_KINDS:
            yield StaleCause(f"{entry.kind} `{entry.name}` has other keys", entry.kind, entry.name)
        else:
            if previous.api_version != entry.api_version:
                yield api_version_cause(entry.kind, entry.name)
            if previous.digest != entry.digest:
                yield StaleCause(f"{entry.kind} `{entry.name}` was edited", entry.kind, entry.name, ("spec",))


def _secret_causes(having: Lock, lacking: Lock, wording: str) -> Iterator[StaleCause]:
    """Manifests of Secrets that one lock has and the other lacks, although both take values of the Secret."""
    known = {(entry.kind, entry.name) for entry in lacking.inputs}
    referenced = {credential.name for credential in having.credentials} & {
        credential.name for credential in lacking.credentials
    }
    for entry in having.inputs:
        if entry.kind in _SECRET_KINDS and entry.name in referenced and (entry.kind, entry.name) not in known:
            listed = wording.format(kind=entry.kind, name=entry.name)
            yield StaleCause(f"the keys of Secret `{entry.name}` {listed}", entry.kind, entry.name)


@dataclass(frozen=True, slots=True)
class ContentMismatch:
    """An artifact whose source is pinned already, with other content.

    The digests are those of `skill`, or of all that is selected where that is None.
    """

    artifact: LockedArtifact
    expected: str
    actual: str
    skill: str | None = None


def changed_artifacts(old: Lock, new: Lock) -> Iterator[ContentMismatch]:
    """Artifacts of which the old lock knows other content: of the whole selection, or of one skill of it."""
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
    """What each digest is of, wherever in the tree it was selected, then its skill and the digest itself."""
    source = compact_json(dict(artifact.source))
    yield (source, frozenset(skill.name for skill in artifact.skills)), None, artifact.tree_digest
    for skill in artifact.skills:
        yield (source, skill.name), skill.name, skill.digest


def _renderer_causes(old: Lock, new: Lock) -> Iterator[StaleCause]:
    """What another release of the program prepares otherwise."""
    adapters = {boundary.path: boundary.adapter for boundary in old.boundaries}
    for boundary in new.boundaries:
        previous = adapters.get(boundary.path, boundary.adapter)
        if previous != boundary.adapter:
            yield StaleCause(
                f"the adapter `{boundary.adapter.name}` writes format {boundary.adapter.format},"
                f" the lock has `{previous.name}` format {previous.format}"
            )
    old_record, record = old.capabilities, new.capabilities
    if old_record.record != record.record:
        message = f"the capability record is `{record.record}`, the lock has `{old_record.record}`"
        yield StaleCause(message, "CapabilityRecord", record.record)
    elif old_record != record:
        message = f"the capability record `{record.record}` changed"
        yield StaleCause(message, "CapabilityRecord", record.record, ("spec",))


def _bookkeeping_causes(old: Lock, new: Lock) -> Iterator[StaleCause]:
    """What changes a lock while everything that it pins stays as it was."""
    if old.retained != new.retained:
        yield StaleCause("the retained revisions are not those that the committed lock calls for")
    if old.schema != new.schema:
        yield StaleCause("the lock has another schema revision")
