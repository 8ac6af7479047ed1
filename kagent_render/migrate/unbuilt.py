"""Find the overlays that a migration could break because no project builds them.

Suppose that `staging` and `prod` include the same base, and only `staging` has a `kagent-render.yaml`. The
migration converts the base and the patches of `staging`. A patch in `prod` still names the 0.x fields, so it
would fail, or silently stop matching.

We therefore look at every kustomization, Flux Kustomization and Argo CD Application in the repository that
reaches an edited file, and call it a *user* of that file. A user is harmless if it only includes a build that
is checked by itself, as a cluster's top-level kustomization usually does. It is reported if it reads the
edited file directly, or if it changes the 0.x objects that it includes.
"""

from __future__ import annotations

import os
import posixpath
import shlex
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path
from typing import Any

from kagent_render.common.diagnostics.model import Diagnostic, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.manifests.globs import compile_filter
from kagent_render.manifests.objects import get_field, walk_fields, walk_strings
from kagent_render.manifests.v0 import OLD_VERSION
from kagent_render.migrate.objects import Catalog, ObjectGroup, SourceObject
from kagent_render.pipeline.projects import OpenedProject
from kagent_render.sources.builds.entrypoints import Candidate, Finder
from kagent_render.sources.builds.selectors import may_select


class UnbuiltUsers:
    """Finds kustomizations and Flux or Argo CD objects that use an edited file, but belong to no project.

    Paths are relative to the repository, except for the absolute paths in `edited`.
    """

    def __init__(self, project: OpenedProject, catalog: Catalog, edited: Collection[Path]) -> None:
        self._project = project
        self._catalog = catalog
        self._checkout = project.checkout
        self._finder = Finder(self._checkout, {}, lambda _: False)
        self._edited = set(map(self._locate, edited))
        self._built = {self._locate(path) for group in catalog.groups for path in group.inputs}

    def check(self) -> Iterator[Diagnostic]:
        """Report each unmigrated build that uses an edited file. Excluded builds get only a warning."""
        users: list[Candidate] = []
        for path in self._finder.manifests:
            if path not in self._built:
                users += filter(self._uses_edited_file, self._finder.candidates(path))
        for user in users:
            own = user.plan.inputs - self._find_included(user, users)
            if own & self._edited or self._changes_objects(user, own):
                yield self._report(user)

    def _locate(self, path: Path) -> str:
        return self._checkout.to_repository(os.path.relpath(path, self._project.directory))

    def _uses_edited_file(self, candidate: Candidate) -> bool:
        # A Flux or Argo CD object that names no source is only a patch for another one.
        is_patch = candidate.deployer and not candidate.deployer.options.keys() & {"path", "sourceRef"}
        if is_patch or self._finder.is_foreign(candidate):
            return False
        return bool(self._finder.reach(candidate) & self._edited)

    def _find_included(self, user: Candidate, users: Sequence[Candidate]) -> set[str]:
        """Return the files that the build `user` includes via another overlay, which gets its own check."""
        inputs, included = user.plan.inputs, set[str]()
        for other in users:
            if other is not user and not other.deployer and other.path in inputs:
                included |= other.plan.inputs
        for group in self._catalog.groups:
            files = set(map(self._locate, group.inputs))
            if group.entry is None:
                # Plain files were verified together. If `user` reads only some of the edited ones, it may
                # miss the Harness that its Agents share with the others.
                if (files & self._edited).issubset(inputs):
                    included |= files
            elif (path := self._locate(group.resolve(group.entry.path))) in inputs:
                included.add(path)  # The deployer's file. `user` does not read the files that it deploys.
            elif group.entry.kind == "kustomize" and self._checkout.find_kustomization(path) in inputs:
                included |= files
        return included

    def _changes_objects(self, user: Candidate, own: set[str]) -> bool:
        """Return whether the build `user` renames, patches or adds 0.x objects through the files in `own`."""
        plan, read = user.plan, self._checkout.documents
        if any(
            document.ref.api_version == OLD_VERSION for path in own - self._built for document in read(path)
        ):
            return True
        # Collect everything that configures the build: the user's own options, and the other files that are
        # not resources, such as patches and nested kustomizations.
        top_level: list[Any] = [user.deployer.edits] if user.deployer else []
        top_level += [document.value for document in read(plan.path) if plan.path in own]
        settings = [*top_level, *(document.value for path in own - plan.resources for document in read(path))]
        # The text of a patch also shows changes that are passed on to another deployer.
        if any(OLD_VERSION in text or "/spec/declarative" in text for text in walk_strings(settings)):
            return True
        selectors = _list_selectors(settings)
        is_renamed = any(options.get("namePrefix") or options.get("nameSuffix") for options in top_level)
        for source in self._list_old_objects(plan.inputs & self._edited):
            deployed = [build.document for build in source.builds]
            if is_renamed or any(may_select(selector, source.written, deployed) for selector in selectors):
                return True
        return False

    def _list_old_objects(self, files: set[str]) -> list[SourceObject]:
        return [
            source
            for source in self._catalog.objects
            if source.ref.api_version == OLD_VERSION and self._locate(source.file) in files
        ]

    def _report(self, user: Candidate) -> Diagnostic:
        path = self._project.directory / self._checkout.to_project(user.path)
        is_excluded = any(_excludes(group, path) for group in self._catalog.groups)
        directory = posixpath.dirname(user.path) or "."
        label = f"{user.path} ({user.deployer.document.ref.name})" if user.deployer else directory
        file = min(self._finder.reach(user) & self._edited)
        hint = (
            f"to migrate that build, run `kagent-render init {shlex.quote(os.path.relpath(path.parent))}`, "
            "or add it to `spec.entrypoints` if it is for this environment; "
            "to convert it by hand, exclude it in `spec.sources` or pass `--keep-going`"
        )
        return Diagnostic(
            Reason.MIGRATION_INCOMPLETE if is_excluded else Reason.MIGRATION_BLOCKED,
            f"the migration changes `{file}` and may break `{label}`, an unmigrated build that uses it",
            severity=Severity.WARNING if is_excluded else Severity.ERROR,
            hint="update its patches for kagent 1.0, and check what it builds" if is_excluded else hint,
            source=self._finder.position(user),
            sensitive=True,
        )


def _list_selectors(settings: list[Any]) -> list[Any]:
    """Return the `target` of each patch and the `select` of each replacement in some kustomizations."""
    return [
        get_field(settings, *field[:-1])
        for field, _ in walk_fields(settings)
        if field[-2] in ("target", "select")
    ]


def _excludes(group: ObjectGroup, path: Path) -> bool:
    """Return whether a file is inside a group's project, but `spec.sources` deliberately leaves it out."""
    name = os.path.relpath(path, group.project.directory)
    return not name.startswith("../") and compile_filter(group.config.sources).excludes(name)
