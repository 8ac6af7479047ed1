"""Read and compile the versions of a repository that a review compares.

The base and the head are loaded together, step by step, because what we need from one depends on the other.
Both must agree on where a project's output is, each builds the kustomizations and charts that the other
builds, and a skill is downloaded only if the other version lacks it.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence

from kagent_render.common.fs import MemoryFiles, Reader
from kagent_render.manifests.config import output_path
from kagent_render.pipeline.cache import open_build_cache
from kagent_render.pipeline.options import Progress, RunOptions
from kagent_render.pipeline.projects import (
    OpenedProject,
    open_existing_projects,
    open_output_branch,
    open_projects_at,
    open_repository_files,
)
from kagent_review.diff.deployed import DeployedFiles, find_unexplained_output
from kagent_review.diff.model import SideRef
from kagent_review.diff.revisions import nearest_existing_directory, resolve_revision
from kagent_review.diff.sides import Side
from kagent_review.diff.skills import list_unreviewed_skills, read_changed_skills
from kagent_review.diff.snapshot import load_snapshot
from kagent_review.inventory.versions import complete_both
from kagent_review.inventory.view import RepositoryView, open_view


def load_sides(
    base_ref: SideRef, head_ref: SideRef, options: RunOptions, progress: Progress
) -> tuple[Side, Side]:
    """Load and compile the base and the head, with the projects that `options.path` selects in either."""
    base, head = _make_side(base_ref, options), _make_side(head_ref, options)
    _load_projects(base, head, progress)
    _load_inventories(base, head, progress)
    _read_inferred_skills(base, head, progress)
    return base, head


def load_version(revision: str | None, options: RunOptions, progress: Progress) -> Side:
    """Load and compile one Git revision, or the working tree if `revision` is None.

    Raises:
        RenderError: The revision does not exist.
    """
    commit = resolve_revision(nearest_existing_directory(options.path), revision) if revision else None
    side = _make_side(SideRef(revision or "the working tree", commit), options)
    for project in open_existing_projects(side.options, nested=True):
        side.projects[project.repo_path] = load_snapshot(project, side.options, progress, sources_only=True)
    side.view = open_view(side.options, progress)
    return side


def _make_side(ref: SideRef, options: RunOptions) -> Side:
    staged = options.staged and ref.commit is None
    options = dataclasses.replace(options, revision=ref.commit, staged=staged)
    return Side(ref, options, DeployedFiles(open_repository_files(options)))


def _load_projects(base: Side, head: Side, progress: Progress) -> None:
    """Compile both versions of each selected project that has a `kagent-render.yaml` on either side."""
    paths = set()
    for side in (base, head):
        for project in open_existing_projects(side.options, nested=True, reader=side.files.reader):
            paths.add(project.repo_path)
    for path in sorted(paths):
        _load_project(base, head, path, progress)
    for side, other in ((base, head), (head, base)):
        with_skills = read_changed_skills(
            [*side.projects.values()], [*other.projects.values()], side.options, progress
        )
        side.projects = dict(zip(side.projects, with_skills, strict=True))


def _load_project(base: Side, head: Side, path: str, progress: Progress) -> None:
    """Compile the project at `path` on each side that has it, and add it to that side's `projects`."""
    versions = []
    for side in (base, head):
        for project in open_projects_at(side.options, [path], side.files.reader):
            versions.append((side, project))
    configs = [project.config for _, project in versions if project.config]
    outputs = {output_path(path, config.output) for config in configs}

    # A project may keep its rendered output on a separate branch. If neither side has the output, we review
    # the manifests alone. If only one side lacks it, it was deleted or not rendered, which the review must
    # report. The exception is the change that removes the output after it has moved to the output branch.
    branch = _open_output_branch(base, versions)
    has_moved = any(branch.files(config.output).paths for config in configs)
    sides_to_check = (head,) if has_moved else (base, head)
    sources_only = not any(side.files.entries(output) for side in sides_to_check for output in outputs)
    for side, project in versions:
        files = branch if sources_only else project.files
        opened = dataclasses.replace(project, output_files=files)
        side.projects[path] = load_snapshot(opened, side.options, progress, sources_only=sources_only)

    # In a pre-commit hook, the user may not have rendered yet. The render and check hooks report that, so we
    # review the manifests as they will be once they are rendered.
    if head.options.staged and _is_only_unrendered(base, head, path):
        rendered = load_snapshot(head.projects[path].opened, head.options, progress, sources_only=True)
        head.projects[path] = dataclasses.replace(rendered, awaits_render=True)


def _open_output_branch(base: Side, versions: Sequence[tuple[Side, OpenedProject]]) -> Reader:
    """Return a project's files on its output branch, or no files if the base configures no such branch.

    Only the base's setting is trusted. Otherwise the author of a pull request could name a branch of their
    own, with any pins and skills on it, or use the setting to excuse output that they have deleted.
    """
    for side, project in versions:
        if side is base and project.config and project.config.output_branch:
            return open_output_branch(project, project.config.output_branch, side.options)
    return MemoryFiles({})


def _is_only_unrendered(base: Side, head: Side, path: str) -> bool:
    """Return whether a project's output is out of date, but has no edit that its manifests do not explain."""
    compilation = head.projects[path].compilation if path in head.projects else None
    if compilation is None or not compilation.drift.changed_paths:
        return False
    return not find_unexplained_output(base.files, head.files, None, compilation)


def _load_inventories(base: Side, head: Side, progress: Progress) -> None:
    """Find what each version deploys, and compile the agents in it that no project covers."""
    with open_build_cache(enabled=head.options.uses_build_cache) as builds:
        for side in (base, head):
            compiled = {
                project.opened.directory: project.preparation
                for project in side.projects.values()
                if project.preparation
            }
            side.view = RepositoryView(
                side.options,
                side.files.reader,
                builds,
                progress,
                compiled,
                base.view if side is head else None,
            )
        complete_both(base.inventory, head.inventory)
    for side in (base, head):
        side.inferred = [
            load_snapshot(opened, side.options, progress, sources_only=True)
            for opened in side.view.infer_projects()
        ]


def _read_inferred_skills(base: Side, head: Side, progress: Progress) -> None:
    """Read the changed skills of the agents that no project covers, and record all that we cannot read."""
    old, new = base.all_projects, head.all_projects
    base.inferred = read_changed_skills(base.inferred, new, base.options, progress)
    head.inferred = read_changed_skills(head.inferred, old, head.options, progress)
    head.unreviewed_skills = list(list_unreviewed_skills(old, head.all_projects))
