"""Evaluate a repository as it would be after some edits, without changing any file.

To learn what a Helm value such as `rbac.readOnly: true` really does, we have to build the chart with it and
work out the agents' access again. `open_version` evaluates the working tree, and `Version.edit` returns
another version in which the edited files exist only in memory. The versions share their caches, so a build
whose inputs have not changed is not run again.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import cached_property
from pathlib import Path
from typing import NamedTuple

import yaml

from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.errors import RenderError
from kagent_render.common.values import fingerprint
from kagent_render.pipeline.cache import open_build_cache
from kagent_render.pipeline.compile import prepare_project
from kagent_render.pipeline.options import Progress, RunOptions
from kagent_render.pipeline.projects import open_existing_projects, open_repository_files
from kagent_render.sources.files.checkout import BuildCache
from kagent_render.sources.git.repository import find_work_tree_root
from kagent_review.access.evaluation import evaluate
from kagent_review.harden.places import FieldEdit, FixError, is_encrypted
from kagent_review.harden.recipes import (
    RECIPES,
    HardenOptions,
    Proposal,
)
from kagent_review.harden.splice import set_field
from kagent_review.inventory.view import RepositoryView


class FixTarget(NamedTuple):
    """Identifies a thing to fix, such as an account, in a way that stays the same after an edit."""

    environment: str
    description: str
    place: object


class Version:
    """The evaluation of a whole repository, with `options.edits` applied in memory.

    Only files in the directory `scope` may be edited.

    Attributes:
        access: What the agents can do in each environment.
        problems: The messages of all gaps, compile errors and objects that kagent would refuse.

    Raises:
        RenderError: A project in the repository has an invalid configuration.
    """

    def __init__(
        self,
        options: RunOptions,
        scope: Path,
        builds: BuildCache,
        progress: Progress,
        base: RepositoryView | None = None,
    ) -> None:
        self.options, self.scope, self._builds, self._progress = options, scope, builds, progress
        compiled = []
        for project in open_existing_projects(options, nested=True):
            if project.config is None:
                raise RenderError(
                    f"the project in `{project.repo_path or '.'}` is invalid", "run `kagent-render check`"
                )
            compiled.append((project, prepare_project(project, project.config, options, progress)))
        known = {project.directory: preparation for project, preparation in compiled}
        self.view = RepositoryView(options, open_repository_files(options), builds, progress, known, base)
        self.view.inventory.complete()
        compiled += [
            (project, prepare_project(project, project.config, options, progress))
            for project in self.view.infer_projects()
            if project.config
        ]
        self.access = evaluate(self.view, compiled)
        self.has_projects = any(not (project.inferred or project.is_review_only) for project, _ in compiled)
        self.problems = {gap.message for gap in self.view.gaps}
        for _, preparation in compiled:
            self.problems.update(
                found.message
                for found in preparation.all_diagnostics
                if found.is_error or found.reason is Reason.REFUSED_BY_KAGENT
            )

    @cached_property
    def undeployed_files(self) -> set[str]:
        """The files that only sources without a deployer read."""
        undeployed, deployed = set[str](), set[str]()
        for access in self.access:
            for source in access.environment.stacks:
                files = undeployed if source in access.environment.undeployed else deployed
                files.update(source.inputs)
        return undeployed - deployed

    def read(self, path: Path) -> bytes:
        """Return a file as it was evaluated, so that a later change on disk is noticed and not lost."""
        return self.view.inventory.checkout.read(path.relative_to(self.view.top.directory).as_posix())

    def apply(self, edits: Sequence[FieldEdit]) -> dict[Path, bytes]:
        """Return the new content of each file that `edits` change, without writing anything.

        Raises:
            FixError: A file is outside `scope` or encrypted, or its YAML has a form that we cannot edit.
        """
        contents: dict[Path, bytes] = {}
        top = self.view.top.directory
        unique_edits = {}
        for edit in edits:
            # If the file is a base outside the scope, make the equivalent edit in the overlay instead.
            is_in_scope = (top / edit.path).is_relative_to(self.scope)
            chosen = edit.in_overlay if edit.in_overlay and not is_in_scope else edit
            # Several environments may propose the same edit of a file that they share.
            unique_edits[fingerprint((chosen.path, chosen.line, chosen.field, chosen.value))] = chosen
        # Work from the end of each file, so that an edit does not shift the line numbers of the next ones.
        for edit in sorted(unique_edits.values(), key=lambda edit: -edit.line):
            path = top / edit.path
            if not path.is_relative_to(self.scope):
                raise FixError(
                    f"it must edit `{edit.path}`, which is outside this directory",
                    "run the command in a parent directory;"
                    " the edit then affects every overlay that uses that file",
                )
            data = contents.get(path) or self.read(path)
            if is_encrypted(data):
                raise FixError(f"`{edit.path}` is encrypted")
            # Keep the line ending that most of the file uses, and its byte order mark if it has one.
            newline = "\r\n" if 2 * data.count(b"\r\n") > data.count(b"\n") else "\n"
            encoding = "utf-8-sig" if data.startswith(b"\xef\xbb\xbf") else "utf-8"
            try:
                text = set_field(
                    data.decode(encoding).replace(newline, "\n"), edit.line, edit.field, edit.value
                )
            except (yaml.YAMLError, UnicodeError):
                raise FixError(
                    f"in `{edit.path}`, the field has an anchor or a form that cannot be edited"
                ) from None
            contents[path] = text.replace("\n", newline).encode(encoding)
        return contents

    def edit(self, edits: Sequence[FieldEdit]) -> Version:
        """Return the version that some edits lead to."""
        options = replace(self.options, edits={**(self.options.edits or {}), **self.apply(edits)})
        return Version(options, self.scope, self._builds, self._progress, self.view)

    def propose(self, name: str, request: HardenOptions) -> Iterator[tuple[FixTarget, Proposal]]:
        """Yield a recipe's proposals, each with a key that identifies its target in any version."""
        for access in self.access:
            for proposal in RECIPES[name].propose(access, request):
                step = proposal.target
                source = access.environment.sources.get(step.document) if step.document else None
                # An edit can shift lines, so we prefer the source and the field to a position in a file.
                yield (
                    FixTarget(
                        access.environment.name,
                        step.text,
                        (source.label, step.field) if source else step.place,
                    ),
                    proposal,
                )


@contextmanager
def open_version(options: RunOptions, progress: Progress) -> Iterator[Version]:
    """Evaluate the working tree around `options.path`. An edit there can affect an agent anywhere."""
    scope = options.path.resolve()
    with open_build_cache(enabled=options.uses_build_cache) as builds:
        yield Version(replace(options, path=find_work_tree_root(scope) or scope), scope, builds, progress)
