"""Read and compile the versions of a repository that a review compares.

The base and the head are loaded together, step by step, because what we need from one depends on the other.
Both must agree on where a project's output is, and a skill is downloaded only if the other version lacks it.
"""

from __future__ import annotations

import dataclasses
import posixpath
from collections.abc import Sequence

from kagent_render.common.fs import MemoryFiles, Reader
from kagent_render.manifests.config import output_path
from kagent_render.pipeline.options import Progress, RunOptions
from kagent_render.pipeline.projects import (
    OpenedProject,
    open_existing_projects,
    open_output_branch,
    open_projects_at,
    open_repository_files,
)
from kagent_render.review.model import SideRef
from kagent_render.review.sides.committed import read_committed_agents
from kagent_render.review.sides.deployed import DeployedFiles
from kagent_render.review.sides.revisions import nearest_existing_directory, resolve_revision
from kagent_render.review.sides.side import Side
from kagent_render.review.sides.skills import read_changed_skills
from kagent_render.review.sides.snapshot import ProjectSnapshot, load_snapshot


def load_sides(
    base_ref: SideRef, head_ref: SideRef, options: RunOptions, progress: Progress
) -> tuple[Side, Side]:
    """Load and compile the base and the head, with the projects that `options.path` selects in either."""
    base, head = _make_side(base_ref, options), _make_side(head_ref, options)
    _load_projects(base, head, progress)
    # An agent is compared with its namesake in the same project, so it has to follow a project that moves.
    for old_path, new_path in find_moved_projects(base, head).items():
        for agent in base.projects[old_path].agents:
            agent.project = new_path
    return base, head


def find_moved_projects(base: Side, head: Side) -> dict[str, str]:
    """Return the new path of each project that has moved, by its old path.

    A project has moved if it is gone, and a new project has all of its agents.
    """
    added = sorted(head.projects.keys() - base.projects.keys())
    moved = {}
    for old_path in sorted(base.projects.keys() - head.projects.keys()):
        agents = {agent.ref for agent in base.projects[old_path].agents}
        matches = [path for path in added if agents <= {agent.ref for agent in head.projects[path].agents}]
        # Staging and production may have the same agents, and one must not inherit the other's grants.
        if len(matches) > 1:
            matches = [path for path in matches if posixpath.basename(path) == posixpath.basename(old_path)]
        if len(matches) == 1:
            moved[old_path] = matches[0]
            added.remove(matches[0])
    return moved


def load_version(revision: str | None, options: RunOptions, progress: Progress) -> Side:
    """Load and compile one Git revision, or the working tree if `revision` is None.

    Raises:
        RenderError: The revision does not exist.
    """
    commit = resolve_revision(nearest_existing_directory(options.path), revision) if revision else None
    side = _make_side(SideRef(revision or "the working tree", commit), options)
    for project in open_existing_projects(side.options, nested=True):
        side.projects[project.repo_path] = load_snapshot(project, side.options, progress, sources_only=True)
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
    for path, project in head.projects.items():
        head.projects[path] = read_changed_skills(project, base.agents, head.options, progress)


def _load_project(base: Side, head: Side, path: str, progress: Progress) -> None:
    """Compile the project at `path` in the head, and read its locks in the base."""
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
    for side, project in reversed(versions):
        opened = dataclasses.replace(project, output_files=branch if sources_only else project.files)
        # kagent's controller runs the manifests, and an output branch may be behind the base or ahead of it.
        if side is base and project.config and project.is_rendered and not sources_only:
            agents = head.projects[path].agents if path in head.projects else []
            committed = read_committed_agents(opened, project.config.output, agents)
            base.projects[path] = ProjectSnapshot(opened, committed=committed)
        else:
            # In a hook, the user may not have rendered yet. The render and check hooks report that.
            skips = sources_only or side.options.staged
            side.projects[path] = load_snapshot(opened, side.options, progress, sources_only=skips)


def _open_output_branch(base: Side, versions: Sequence[tuple[Side, OpenedProject]]) -> Reader:
    """Return a project's files on its output branch, or no files if the base configures no such branch.

    Only the base's setting is trusted. Otherwise the author of a pull request could name a branch of their
    own, with any pins and skills on it, or use the setting to excuse output that they have deleted.
    """
    for side, project in versions:
        if side is base and project.config and project.config.output_branch:
            return open_output_branch(project, project.config.output_branch, side.options)
    return MemoryFiles({})
