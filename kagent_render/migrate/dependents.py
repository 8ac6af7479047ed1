"""Find what depends on the converted objects, but is not converted with them.

`plan.py` verifies only what the migrated projects build. The checks here cover the whole repository.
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
from kagent_render.manifests.config import compile_filter
from kagent_render.manifests.objects import get_field, walk_fields, walk_strings
from kagent_render.migrate.fields import OLD_VERSION, get_list
from kagent_render.migrate.objects import Catalog, SourceObject
from kagent_render.pipeline.roots import Root
from kagent_render.sources.checkout import Checkout
from kagent_render.sources.entrypoints import Candidate, Finder
from kagent_render.sources.selectors import may_select


def check_health_checks(checkout: Checkout, converted: Collection[SourceObject]) -> Iterator[Diagnostic]:
    """Warn about Flux health checks that may wait for the 0.x version of a converted object."""
    refs = {build.document.ref for it in converted for build in it.builds}
    for document in Finder(checkout, {}, lambda _: False).search("healthCheck"):
        for key in ("healthChecks", "healthCheckExprs"):
            for index, check in enumerate(get_list(document.value, "spec", key)):
                kind, name, namespace = (get_field(check, it) for it in ("kind", "name", "namespace"))
                if get_field(check, "apiVersion") == OLD_VERSION and any(
                    kind == it.kind and _may_equal(name, it.name) and _may_equal(namespace, it.namespace)
                    for it in refs
                ):
                    yield document.diagnostic(
                        Reason.MIGRATION_INCOMPLETE,
                        ("spec", key, index, "apiVersion"),
                        f"this Flux health check still refers to the 0.x version of a converted {kind}",
                        hint="update it for `api.kagent.dev/v1alpha3`, or Flux may never report it as ready",
                        severity=Severity.WARNING,
                    )


def _may_equal(written: object, deployed: str | None) -> bool:
    return written in (None, deployed) or "${" in str(written)


class UnbuiltUsers:
    """Finds the kustomizations and deployers that use an edited file, but that no migrated project builds.

    Their patches are not converted, so they would fail or silently stop matching. Paths are relative to the
    repository, except for the absolute paths in `edited`.
    """

    def __init__(self, root: Root, catalog: Catalog, edited: Collection[Path]) -> None:
        self._root = root
        self._catalog = catalog
        self._checkout = root.checkout
        self._finder = Finder(self._checkout, {}, lambda _: False)
        self._edited = set(map(self._locate, edited))
        self._built = {self._locate(path) for unit in catalog.units for path in unit.inputs}

    def check(self) -> Iterator[Diagnostic]:
        """Report each one as an error, or as a warning if a project's `spec.sources` excludes it."""
        finder = self._finder
        found = (it for path in finder.manifests if path not in self._built for it in finder.candidates(path))
        users = [it for it in found if self._is_local(it) and finder.reach(it) & self._edited]
        for user in users:
            own = user.plan.inputs - self._find_included(user, users)
            if own & self._edited or self._changes_objects(user, own):
                yield self._report(user)

    def _locate(self, path: Path) -> str:
        return self._checkout.to_repository(os.path.relpath(path, self._root.directory))

    def _is_local(self, candidate: Candidate) -> bool:
        """Return False for a deployer that reads another repository, or that is only a patch for one."""
        options = candidate.deployer.options if candidate.deployer else None
        is_complete = options is None or "path" in options or "sourceRef" in options
        return is_complete and not self._finder.is_foreign(candidate)

    def _find_included(self, user: Candidate, users: Sequence[Candidate]) -> set[str]:
        """Return the files that `user` reads through another overlay, which is checked separately."""
        inputs, included = user.plan.inputs, set[str]()
        for other in users:
            if other is not user and not other.deployer and other.path in inputs:
                included |= other.plan.inputs
        for unit in self._catalog.units:
            files = set(map(self._locate, unit.inputs))
            if unit.entry is None:
                included |= files if files & self._edited <= inputs else set()
            elif (path := self._locate(unit.resolve(unit.entry.path))) in inputs:
                included.add(path)  # The deployer's file. `user` does not read the files that it deploys.
            elif unit.entry.kind == "kustomize" and self._checkout.find_kustomization(path) in inputs:
                included |= files
        return included

    def _changes_objects(self, user: Candidate, own: set[str]) -> bool:
        """Return whether `user` renames or patches 0.x objects, or adds some, through the files in `own`."""
        plan, read = user.plan, self._checkout.documents
        if any(it.ref.api_version == OLD_VERSION for path in own - self._built for it in read(path)):
            return True
        top: list[Any] = [user.deployer.edits] if user.deployer else []
        top += [it.value for it in read(plan.path) if plan.path in own]
        settings = [*top, *(it.value for path in own - plan.resources for it in read(path))]
        # The text of a patch also shows changes that are passed on to another deployer.
        if any(OLD_VERSION in it or "/spec/declarative" in it for it in walk_strings(settings)):
            return True
        files = plan.inputs & self._edited
        fields = (field[:-1] for field, _ in walk_fields(settings))
        selectors = [get_field(settings, *it) for it in fields if it[-1] in ("target", "select")]
        is_renamed = any(it.get("namePrefix") or it.get("nameSuffix") for it in top)
        return any(
            is_renamed or any(may_select(it, source.written, [build.document]) for it in selectors)
            for source in self._catalog.objects
            if source.ref.api_version == OLD_VERSION and self._locate(source.file) in files
            for build in source.builds
        )

    def _report(self, user: Candidate) -> Diagnostic:
        path = self._root.directory / self._checkout.to_project(user.path)
        is_excluded = any(
            compile_filter(it.config.sources).excludes(name)
            for it in self._catalog.units
            if not (name := os.path.relpath(path, it.root.directory)).startswith("../")
        )
        directory = posixpath.dirname(user.path) or "."
        label = f"{user.path} ({user.deployer.document.ref.name})" if user.deployer else directory
        file = min(self._finder.reach(user) & self._edited)
        hint = (
            f"adopt it with `kagent-render init {shlex.quote(os.path.relpath(path.parent))}`, "
            "or list it in `spec.entrypoints` if it is the same environment; "
            "to convert it by hand, exclude it in `spec.sources` or pass `--keep-going`"
        )
        return Diagnostic(
            Reason.MIGRATION_INCOMPLETE if is_excluded else Reason.MIGRATION_BLOCKED,
            f"the migration changes `{file}` and may break `{label}`, which no migrated project builds",
            severity=Severity.WARNING if is_excluded else Severity.ERROR,
            hint="update its patches for kagent 1.0, and check what it builds" if is_excluded else hint,
            source=self._finder.position(user),
            sensitive=True,
        )
