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
from kagent_render.compiler.resolve.skills import artifact_fields
from kagent_render.compiler.tree.usage import collect_templates
from kagent_render.manifests.hub import ArtifactSource
from kagent_render.manifests.packages.errors import ArtifactError
from kagent_render.manifests.packages.package import Package
from kagent_render.manifests.paths import skill_path
from kagent_render.manifests.source_identity import (
    abbreviate_hashes,
    format_source,
    identity_key,
    source_key,
)
from kagent_render.pipeline.fetch import LazyFetchers, build_fetch_context
from kagent_render.pipeline.options import Progress, RunOptions
from kagent_render.review.locks.agent import LockedAgent
from kagent_render.review.model import Finding
from kagent_render.review.sides.snapshot import ProjectSnapshot, load_snapshot
from kagent_render.review.skill_files import compare_skill_files, list_unshown_files, measure_unshown_by_git

_MAX_SHOWN_BYTES: Final = 40_000
"""How much of a pull request's comment, which may have 64 KiB, the changes of skills can count on."""


class _SkillKey(NamedTuple):
    """Identifies a skill across versions. `pair` is the agent, and `member` is the path of its sub-agent."""

    project: str
    pair: str
    member: str
    name: str


def read_changed_skills(
    project: ProjectSnapshot, base: Sequence[LockedAgent], options: RunOptions, progress: Progress
) -> ProjectSnapshot:
    """Return a project of the head, compiled with the originals of the skills that the base lacks.

    With `options.offline`, only `options.anonymous_charts` allows a download, and it sends no credentials.
    """
    wanted = _list_unverified(project, base) if options.anonymous_charts or not options.offline else []
    return _download(project, wanted, options, progress) if wanted else project


def _list_claims(agents: Sequence[LockedAgent]) -> set[tuple[str, str, object]]:
    """Return what some locks say about each source: the digest of each skill, and a plugin's servers."""
    return {
        (identity_key(dict(artifact.source)), *claim)
        for agent in agents
        for artifact in agent.artifacts
        for claim in (("", artifact.servers), *((skill.name, skill.digest) for skill in artifact.skills))
    }


def _list_unverified(project: ProjectSnapshot, base: Sequence[LockedAgent]) -> list[ArtifactSource]:
    changed = {key for key, *_ in _list_claims(project.agents) - _list_claims(base)}
    return [source for source in project.locked_packages if source_key(source) in changed]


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
    return replace(reloaded, failed_downloads=failures)


def list_unreviewed_skills(base: Sequence[LockedAgent], head: Sequence[ProjectSnapshot]) -> Iterator[Finding]:
    """Yield a gap for each new or changed skill that a reviewer cannot read in full, or cannot trust."""
    known = _list_claims(base)
    for project in head:
        for source in _list_unverified(project, base):
            assert project.preparation
            locked = project.locked_packages[source]
            claims = {
                claim for claim in _list_claims(project.agents) - known if claim[0] == source_key(source)
            }
            if {claim[:2] for claim in claims} & {claim[:2] for claim in known}:
                problem = "changed although its pin did not, so its lock may be forged"
            elif not all(each.is_met_by(locked.copy) for each in project.preparation.requests[source]):
                problem = "was not read"
            else:
                continue
            name, why = abbreviate_hashes(format_source(source)), explain_unreviewed(project, source)
            at, identity = _locate(project, source), sorted(map(fingerprint, claims))
            yield _build_gap(project, at, locked.error.reason, f"{name} {problem}: {why}", identity)
    yield from _list_unshown_skills(base, head)


def _list_unshown_skills(base: Sequence[LockedAgent], head: Sequence[ProjectSnapshot]) -> Iterator[Finding]:
    """Yield a gap for each skill with changes that neither the review nor a committed copy shows."""
    earlier = {
        _SkillKey(agent.project, str(agent.ref), skill.path, skill.name): skill
        for agent in base
        for artifact in agent.artifacts
        for skill in artifact.skills
    }
    copies = {digest: files for agent in base for digest, files in agent.skills.items()}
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
            patches = compare_skill_files(copies.get(old.digest) if old else None, files)
            problems = list(list_unshown_files(patches, files, has_copy=has_copy))
            if (size := measure_unshown_by_git(patches, files, has_copy=has_copy)) > room:
                problems.append("its changes do not fit into a comment")
            else:
                room -= size
            if problems:
                message = f"the skill `{skill.name}` is not shown in full: {'; '.join(problems[:3])}"
                position = skill.provenance.document.position(skill.provenance.field)
                yield _build_gap(project, position, Reason.ARTIFACT_NOT_READ, message, [skill.digest])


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
) -> Finding:
    """Return a gap whose risk ID depends only on `identity`, so that an approval survives other edits."""
    path = project.opened.checkout.to_repository(position.path)
    return Finding("unreviewed", f"{message} [{reason.value}]", path, position.line, identity)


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
