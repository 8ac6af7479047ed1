"""Read and compile the versions of a repository that a review compares.

The base and the head are loaded together, step by step, because what we need from one depends on the other.
Both must agree on where a project's output is, and a skill is downloaded only if the other version lacks it.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence

from kagent_render.common.diagnostics.warnings import ACCEPTED_IN_BASE
from kagent_render.common.fs.reader import Reader
from kagent_render.common.fs.views import MemoryFiles
from kagent_render.manifests.config import output_path
from kagent_render.pipeline.model.options import Progress, RunOptions
from kagent_render.pipeline.opening.formats import find_newer_output, refuse_newer_output
from kagent_render.pipeline.opening.outputs import open_output_branch
from kagent_render.pipeline.opening.projects import (
    OpenedProject,
    share_repository,
)
from kagent_render.pipeline.opening.search import ProjectFinder
from kagent_render.review.model import SideRef
from kagent_render.review.sides.committed import read_committed_agents
from kagent_render.review.sides.deployed import DeployedFiles
from kagent_render.review.sides.plugins import verify_changed_plugins
from kagent_render.review.sides.revisions import nearest_existing_directory, resolve_revision
from kagent_render.review.sides.side import Side
from kagent_render.review.sides.skills import read_changed_skills
from kagent_render.review.sides.snapshot import ProjectSnapshot, load_snapshot


def load_sides(
    base_ref: SideRef, head_ref: SideRef, options: RunOptions, progress: Progress
) -> tuple[Side, Side]:
    """Load the base and the head, with the projects that `options.path` selects in either."""
    base = _make_side(base_ref, _relax_for_base(options))
    head = _make_side(head_ref, options)
    _load_projects(base, head, progress)
    return base, head


def load_version(revision: str | None, options: RunOptions, progress: Progress) -> Side:
    """Load and compile one Git revision, or the working tree if `revision` is None, as a base.

    Raises:
        RenderError: The revision does not exist.
    """
    directory = nearest_existing_directory(options.path)
    commit = None if revision is None else resolve_revision(directory, revision)
    side = _make_side(SideRef(revision or "the working tree", commit), _relax_for_base(options))
    for project in share_repository(ProjectFinder(side.options).open_selected(nested=True)):
        side.projects[project.repo_path] = load_snapshot(
            refuse_newer_output(project), side.options, progress, sources_only=True
        )
    return side


def _relax_for_base(options: RunOptions) -> RunOptions:
    """Return options with which no warning fails an agent, which would then look new in the other version."""
    return dataclasses.replace(options, strict=False, accepted=ACCEPTED_IN_BASE)


def _make_side(ref: SideRef, options: RunOptions) -> Side:
    staged = options.staged and ref.commit is None
    options = dataclasses.replace(options, revision=ref.commit, staged=staged)
    return Side(ref, options, DeployedFiles(ProjectFinder(options).files))


def _load_projects(base: Side, head: Side, progress: Progress) -> None:
    """Load both versions of each selected project that has a `kagent-render.yaml` on either side."""
    paths = set()
    for side in (base, head):
        for project in ProjectFinder(side.options, side.files.reader).open_selected(nested=True):
            paths.add(project.repo_path)
    versions: dict[str, list[tuple[Side, OpenedProject]]] = {path: [] for path in sorted(paths)}
    for side in (base, head):
        finder = ProjectFinder(side.options, side.files.reader)
        for project in share_repository([finder.open(path) for path in versions if finder.is_project(path)]):
            versions[project.repo_path].append((side, project))
    for path, opened in versions.items():
        _load_project(base, head, path, opened, progress)
    for path, snapshot in head.projects.items():
        head.projects[path] = verify_changed_plugins(snapshot, base.agents, head.options, progress)
    # The base's skills are needed too, to show what changed in a skill that has no copy in the output.
    for side, other_agents in ((base, head.agents), (head, base.agents)):
        for path, snapshot in side.projects.items():
            side.projects[path] = read_changed_skills(snapshot, other_agents, side.options, progress)
    for path, snapshot in base.projects.items():
        base.projects[path] = _restore_withheld(snapshot, head.projects.get(path))


def _restore_withheld(base: ProjectSnapshot, head: ProjectSnapshot | None) -> ProjectSnapshot:
    """Let a compiled base keep the locks that it has only because nobody has corrected its entry points yet.

    An agent that is switched off stays in the output until its removal is confirmed. Without its lock here,
    the pull request that confirms it would not show that an agent is removed.
    """
    compilation = base.compilation
    if compilation is None or not compilation.preparation.entrypoint_errors:
        return base
    errors = compilation.preparation.entrypoint_errors
    withheld = set(compilation.preparation.withheld)
    # kagent's controller lost such an agent when it was switched off, so switching it on makes it new.
    if head and not base.opened.is_rendered:
        compiled = {agent.ref for agent in compilation.agents}
        withheld -= {agent.ref for agent in head.agents} - compiled
    stored = dataclasses.replace(base.opened, files=base.opened.output_files)
    agents = read_committed_agents(stored, compilation.config.output, ()) if withheld else []
    return dataclasses.replace(
        base,
        committed=[agent for agent in agents if agent.ref in withheld],
        diagnostics=[found for found in base.diagnostics if found not in errors],
    )


def _load_project(
    base: Side, head: Side, path: str, versions: Sequence[tuple[Side, OpenedProject]], progress: Progress
) -> None:
    """Compile the project at `path` in the head, and read its locks in the base."""
    configs = [project.output_settings for _, project in versions if project.output_settings]
    outputs = {output_path(path, config.output) for config in configs}

    # A project may keep its rendered output on a separate branch. If neither side has the output, we review
    # the manifests alone. If only one side lacks it, it was deleted or not rendered, which the review must
    # report. The exception is the change that removes the output after it has moved to the output branch.
    branch = _open_output_branch(base, versions)
    has_moved = any(branch.files(config.output).paths for config in configs)
    sides_to_check = (head,) if has_moved else (base, head)
    sources_only = not any(side.files.entries(output) for side in sides_to_check for output in outputs)
    projects = {
        side: dataclasses.replace(project, output_files=branch if sources_only else project.files)
        for side, project in versions
    }
    _refuse_newer_head(projects, base, head)
    # The head comes first, so that the base can reuse the agents whose files are the same.
    for side, project in reversed(projects.items()):
        # kagent's controller runs the manifests, and an output branch may be behind the base or ahead of it.
        if side is base and project.config and project.is_rendered and not sources_only:
            agents = head.projects[path].agents if path in head.projects else []
            committed = read_committed_agents(project, project.config.output, agents)
            base.projects[path] = ProjectSnapshot(project, committed=committed)
        else:
            # In a hook, the user may not have rendered yet. The render and check hooks report that.
            skips_output = sources_only or side.options.staged
            side.projects[path] = load_snapshot(project, side.options, progress, sources_only=skips_output)
            side.files.checkout.parsed.include(project.checkout.parsed)


def _refuse_newer_head(projects: dict[Side, OpenedProject], base: Side, head: Side) -> None:
    """Leave a single error in `projects` if a later release wrote the head's output.

    The base alone may have a later format, as in the pull request that reverts an upgrade.
    """
    if head not in projects or not (error := find_newer_output(projects[head])):
        return
    projects[head] = dataclasses.replace(projects[head], config=None, diagnostics=(error,))
    if base in projects:  # Its errors may be only about settings of the later release.
        projects[base] = dataclasses.replace(projects[base], diagnostics=())


def _open_output_branch(base: Side, versions: Sequence[tuple[Side, OpenedProject]]) -> Reader:
    """Return a project's files on its output branch, or no files if the base configures no such branch.

    Only the base's setting is trusted. Otherwise the author of a pull request could name a branch of their
    own, with any pins and skills on it, or use the setting to excuse output that they have deleted.
    """
    for side, project in versions:
        settings = project.output_settings
        if side is base and settings and settings.output_branch:
            return open_output_branch(project, settings.output_branch, side.options)
    return MemoryFiles({})
