"""Read the skills that changed from their sources, and report those that nobody could read.

A manifest pins a skill, for example to a commit of another repository. The rendered output has a copy of the
skill's files, and the lock has their digest. The author of a pull request could forge both together, so
`read_changed_skills` downloads each changed skill and compiles the project again, which reveals any
difference. Unchanged skills are not downloaded.

`list_unreviewed_skills` then reports a *gap*, which fails the rule `unreviewed`, in three cases: a skill's
files are missing, its digest changed although its pin did not, or its changes cannot be shown in full.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from kagent_render.artifacts.fetch import resolve_sources
from kagent_render.common.diagnostics.model import SourcePosition
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.values import fingerprint
from kagent_render.compiler.model.bundle import ResolvedSkill
from kagent_render.compiler.resolve.skills import PinnedArtifact, SkillRequest, artifact_fields
from kagent_render.compiler.tree.usage import collect_templates
from kagent_render.manifests.hub import ArtifactSource, S3Source
from kagent_render.manifests.packages.errors import ArtifactError
from kagent_render.manifests.packages.package import PLACEHOLDER, Package
from kagent_render.manifests.paths import skill_path
from kagent_render.manifests.source_identity import (
    abbreviate_hashes,
    format_source,
    identity_key,
    source_key,
)
from kagent_render.pipeline.fetch import LazyFetchers, build_fetch_context
from kagent_render.pipeline.options import Progress, RunOptions
from kagent_review.diff.skill_files import compare_skill_files, list_unshown_files, measure_unshown_by_git
from kagent_review.diff.snapshot import ProjectSnapshot, load_snapshot
from kagent_review.inventory.kinds.base import Gap
from kagent_review.inventory.units import digest_units

_REMEDY = "read it with `kagent-render diff` where you have access to its source, then approve the change"
_MAX_SHOWN_BYTES: Final = 40_000
"""How much of a pull request's comment, which may have 64 KiB, the changes of skills can count on."""


class _SkillKey(NamedTuple):
    """Identifies a skill across versions. `pair` is the agent, and `member` is the path of its sub-agent."""

    project: str
    pair: str
    member: str
    name: str


class _Use(NamedTuple):
    """What decides the text that a runtime gets. `server` is where an S3 source without an endpoint is."""

    source: ArtifactSource
    server: str | None
    request: SkillRequest


def read_changed_skills(
    projects: Sequence[ProjectSnapshot],
    others: Sequence[ProjectSnapshot],
    options: RunOptions,
    progress: Progress,
) -> list[ProjectSnapshot]:
    """Return one version's `projects`, compiled with the skills that the other version does not have.

    With `options.offline`, only `options.anonymous_charts` allows a download, and it sends no credentials.
    """
    if options.offline and not options.anonymous_charts:
        return list(projects)
    known_uses = {use for project in others for use in _list_uses(project)}
    known_claims = {claim for project in others for claim in _list_claims(project)}
    results = []
    for project in projects:
        changed = {source_key(use.source) for use in _list_uses(project) if use not in known_uses}
        changed.update(key for key, _ in set(_list_claims(project)) - known_claims)
        wanted = [source for source in project.locked_packages if source_key(source) in changed]
        results.append(_download(project, wanted, options, progress) if wanted else project)
    return results


def _list_uses(project: ProjectSnapshot) -> Iterator[_Use]:
    if project.preparation is None:
        return
    for source, requests in project.preparation.requests.items():
        server = project.preparation.policy.s3_endpoint if isinstance(source.origin, S3Source) else None
        yield from (_Use(source, server, request) for request in requests)


def _list_claims(project: ProjectSnapshot) -> Iterator[tuple[str, object]]:
    """Yield each artifact's `source_key` with what the project says about its content."""
    for identity, selection in _list_artifacts(project):
        claim = selection.tree_digest, *selection.servers, *sorted(selection.skills.items())
        yield identity_key(identity), claim


def _list_artifacts(project: ProjectSnapshot) -> Iterator[PinnedArtifact]:
    for outcome in project.outcomes:
        if outcome.attempted:
            for template in outcome.attempted.resolved.values():
                yield from template.artifacts


def _download(
    project: ProjectSnapshot, sources: Sequence[ArtifactSource], options: RunOptions, progress: Progress
) -> ProjectSnapshot:
    """Download some artifacts, and return the project as it compiles with them in place of its copies."""
    opened, config = project.opened, project.opened.config
    assert config is not None
    # A pull request chooses the hosts, so CI must not send them credentials.
    fetchers = LazyFetchers(config, anonymous=options.offline)
    context = replace(build_fetch_context(opened, config, options, progress), fetchers=fetchers, online=True)
    outcomes = resolve_sources(sources, context)
    originals = {source: found for source, found in outcomes.items() if isinstance(found, Package)}
    failures = {source: found for source, found in outcomes.items() if isinstance(found, ArtifactError)}
    if not originals:
        return replace(project, failed_downloads=failures)
    options = replace(options, originals=originals)
    reloaded = load_snapshot(opened, options, progress, sources_only=project.sources_only)
    drift = reloaded.compilation.drift.findings if reloaded.compilation else []
    # Unlike a stale lock, a forged one is an error, which no approval excuses.
    forgeries = [found for found in drift if found.reason is Reason.ARTIFACT_DIGEST_MISMATCH]
    return replace(
        reloaded,
        diagnostics=[*reloaded.diagnostics, *forgeries],
        awaits_render=project.awaits_render,
        failed_downloads=failures,
    )


def list_unreviewed_skills(base: Sequence[ProjectSnapshot], head: Sequence[ProjectSnapshot]) -> Iterator[Gap]:
    """Yield a gap for each new or changed skill that a reviewer cannot read in full, or cannot trust."""
    yield from _list_missing_skills(base, head)
    yield from _list_contradictions(base, head)
    yield from _list_unshown_skills(base, head)


def _list_missing_skills(base: Sequence[ProjectSnapshot], head: Sequence[ProjectSnapshot]) -> Iterator[Gap]:
    """Yield a gap for each new or changed skill or plugin that has neither a copy nor a download."""
    known = {use for project in base for use in _list_uses(project)}
    for project in head:
        for use in sorted(set(_list_uses(project)) - known, key=fingerprint):
            locked, request = project.locked_packages.get(use.source), use.request
            if locked is None or request.is_met_by(locked.copy):
                continue
            subject = "the plugin" if request.is_plugin else f"the skill `{request.names[0]}`"
            source = abbreviate_hashes(format_source(use.source))
            message = f"{subject} from {source} was not read: {explain_unreviewed(project, use.source)}"
            identity = [source_key(use.source), use.server, sorted(request.names)]
            yield _build_gap(project, _locate(project, use.source), locked.error.reason, message, identity)


def _list_contradictions(base: Sequence[ProjectSnapshot], head: Sequence[ProjectSnapshot]) -> Iterator[Gap]:
    """Yield a gap for each skill whose digest changed although its source, which is immutable, did not."""
    known = {key: digest for project in base for key, digest in _list_digests(project)}
    for project in head:
        changed = {key for key, digest in _list_digests(project) if known.get(key, digest) != digest}
        for source in project.locked_packages:
            names = sorted(name for key, _, name in changed if key == source_key(source))
            if names:
                message = (
                    f"the skill `{names[0]}` changed although its pin did not, so its lock may be forged;"
                    f" its source was not read: {explain_unreviewed(project, source)}"
                )
                identity = sorted(map(fingerprint, _list_digests(project)))
                yield _build_gap(
                    project, _locate(project, source), Reason.ARTIFACT_DIGEST_MISMATCH, message, identity
                )


def _list_digests(project: ProjectSnapshot) -> Iterator[tuple[tuple[str, bool, str], str]]:
    """Yield each skill's digest, keyed by its `source_key`, whether that is a plugin, and its name."""
    for identity, selection in _list_artifacts(project):
        if selection.location == PLACEHOLDER:
            continue
        for name, digest in selection.skills.items():
            yield (identity_key(identity), bool(selection.manifest), name), digest


def _list_unshown_skills(base: Sequence[ProjectSnapshot], head: Sequence[ProjectSnapshot]) -> Iterator[Gap]:
    """Yield a gap for each skill with changes that neither the review nor a committed copy shows."""
    earlier = {key: skill for project in base for key, skill in _list_skills(project)}
    known = {skill.digest for skill in earlier.values()}
    seen, room = set(), _MAX_SHOWN_BYTES
    for project in head:
        for key, skill in _list_skills(project):
            old, has_copy = earlier.get(key), _has_copy(project, key, skill)
            identity = old and old.digest, skill.digest, has_copy
            if skill.content is None or skill.digest in known or identity in seen:
                continue
            seen.add(identity)
            files = skill.content.skill
            patches = compare_skill_files(old.content.skill if old and old.content else None, files)
            problems = list(list_unshown_files(patches, files, has_copy=has_copy))
            if (size := measure_unshown_by_git(patches, files, has_copy=has_copy)) > room:
                problems.append("its changes do not fit into a comment")
            else:
                room -= size
            if problems:
                message = f"the skill `{skill.name}` is not shown in full: {'; '.join(problems[:3])}"
                position = skill.provenance.document.position(skill.provenance.field)
                gap = _build_gap(project, position, Reason.ARTIFACT_NOT_READ, message, [skill.digest])
                yield replace(gap, remedy="read the change at its source, then approve it")


def _list_skills(project: ProjectSnapshot) -> Iterator[tuple[_SkillKey, ResolvedSkill]]:
    for outcome in project.outcomes:
        if outcome.attempted:
            for member, skill in outcome.attempted.list_skills():
                yield _SkillKey(project.opened.repo_path, str(outcome.pair), member, skill.name), skill


def _has_copy(project: ProjectSnapshot, key: _SkillKey, skill: ResolvedSkill) -> bool:
    """Return whether the version that is reviewed has a skill's files in Git."""
    assert project.opened.config is not None
    path = f"{project.opened.config.output}/{key.pair}/{skill_path(key.member, key.name)}"
    return skill.source.is_in_tree or (not project.sources_only and project.opened.files.exists(path))


def _build_gap(
    project: ProjectSnapshot, position: SourcePosition, reason: Reason, message: str, identity: object
) -> Gap:
    """Return a gap whose risk ID depends only on `identity`, so that an approval survives other edits."""
    path, grants = project.opened.checkout.to_repository(position.path), digest_units([identity])
    return Gap(path, reason, message, _REMEDY, frozenset(), None, grants=grants, line=position.line)


def explain_unreviewed(project: ProjectSnapshot, source: ArtifactSource) -> str:
    """Say why an artifact was not downloaded."""
    failure = project.failed_downloads.get(source)
    return failure.cause if failure else "network access is disabled"


def _locate(project: ProjectSnapshot, source: ArtifactSource) -> SourcePosition:
    """Return the position of the first field that refers to an artifact."""
    for template in collect_templates(outcome.graph for outcome in project.outcomes).values():
        for field, used in artifact_fields(template):
            if used == source:
                return template.document.position(field)
    raise AssertionError("every requested artifact belongs to a template")
