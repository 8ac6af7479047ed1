"""Find files and objects that depend on the migrated objects but are not migrated themselves.

`plan.py` verifies only what the migrated projects build. The checks here cover the whole repository.
"""

from __future__ import annotations

import os
import posixpath
import re
import shlex
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from kagent_render.common.diagnostics.model import Diagnostic, Severity, SourcePosition
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document
from kagent_render.manifests.globs import compile_filter
from kagent_render.manifests.objects import get_field, get_list, walk_fields, walk_strings
from kagent_render.manifests.paths import LOCK, MANIFEST_SUFFIXES
from kagent_render.manifests.v0 import (
    OLD_VERSION,
)
from kagent_render.migrate.objects import Catalog, SourceObject
from kagent_render.pipeline.projects import OpenedProject
from kagent_render.sources.builds.entrypoints import Candidate, Finder
from kagent_render.sources.builds.selectors import may_select
from kagent_render.sources.files.checkout import Checkout

_OLD_API: Final = (
    r"(?<![\w./-])((agents|modelconfigs|remotemcpservers)\.)?kagent\.dev(/v1alpha2(/\w+)?|/\*)?(?![\w./-])"
    r"|\bspec\.\??(declarative|byo)\b"
)
"""Matches the API group of kagent 0.x outside URLs and label keys, or a field that only 0.x has."""
_OWN_OBJECT: Final = re.compile(
    r"""(?m)^[ -]{0,4}"?(apiVersion"?: *["']?(api\.)?kagent\.dev/"""
    r"""|kind"?: *["']?CustomResourceDefinition|healthCheck)"""
)


def check_installation(project: OpenedProject) -> Diagnostic:
    """Warn that kagent 0.x cannot read the migrated files. Name the installed chart version, if known."""
    checkout = project.checkout
    warning = Diagnostic(
        Reason.MIGRATION_INCOMPLETE,
        "kagent 0.x cannot read the converted manifests",
        severity=Severity.WARNING,
        hint="do not merge or apply them until the cluster runs kagent 1.0; with pruning on, Argo CD or "
        "Flux would delete the running agents",
        source=project.config.document.position(("spec", "target")) if project.config else None,
    )
    for path in _list_manifests(checkout):
        for document in _read_if(checkout, path, b"kagent"):
            for version, position in _list_chart_versions(document):
                if re.fullmatch(r"[v^~=> ]*0\.[\w.*<>= -]+", version):
                    message = f"{warning.message}, and this repository installs kagent {version}"
                    return replace(warning, message=message, source=position)
    return warning


def _list_chart_versions(document: Document) -> Iterator[tuple[str, SourcePosition]]:
    """Yield the text of each field that may hold the version of kagent's chart, with the chart's position."""
    for field, name in walk_fields(document.value):
        # A HelmRelease, OCIRepository, Application, chart dependency or entry of `helmCharts`
        if field[-1] in ("chart", "name", "url", "repoURL") and name.rpartition("/")[2] == "kagent":
            for keys in (("version",), ("targetRevision",), ("ref", "tag"), ("ref", "semver")):
                yield str(get_field(document.value, *field[:-1], *keys)), document.position(field)


def _list_manifests(checkout: Checkout) -> list[str]:
    return [
        path for path in checkout.files("") if path.endswith(MANIFEST_SUFFIXES) and not path.endswith(LOCK)
    ]


def _read_if(checkout: Checkout, path: str, word: bytes) -> Sequence[Document]:
    return checkout.documents(path) if word in checkout.peek(path) else ()


def check_selectors(checkout: Checkout, converted: Collection[SourceObject]) -> Iterator[Diagnostic]:
    """Warn about other objects that select the 0.x API, or the pod or ServiceAccount of a converted Agent.

    Examples are admission policies, RBAC rules and NetworkPolicies. The search is textual, so that it also
    covers Helm templates and the expressions in policies.
    """
    agents = (
        build.document.ref.name
        for source in converted
        if source.ref.kind == "Agent"
        for build in source.builds
    )
    name = rf"""["']?({"|".join(re.escape(agent or "") for agent in agents)})(?![\w.-])"""
    pod = rf"\bkagent: {name}|- \{{?kind: ServiceAccount,?\s+name: {name}"
    patterns = {
        "the API of kagent 0.x": _OLD_API,
        "the pod or ServiceAccount of a 0.x Agent": pod,
    }
    for path in _list_manifests(checkout):
        text = checkout.peek(path).decode(errors="replace")
        text = re.sub(r"(?m)^\s*?#.*", lambda match: "\n" * match[0].count("\n"), text)
        for document in re.finditer(r"(?ms)^(?!---).*?(?=^---|\Z)", text):
            if "api.kagent.dev" in document[0] or _OWN_OBJECT.search(document[0]):
                continue
            for what, pattern in patterns.items():
                if match := re.search(pattern, document[0]):
                    line = text.count("\n", 0, document.start() + match.start()) + 1
                    yield Diagnostic(
                        Reason.MIGRATION_INCOMPLETE,
                        f"`{path}` refers to {what}, so it will not match the converted objects",
                        severity=Severity.WARNING,
                        hint="update the file; kagent 1.0 uses the API group `api.kagent.dev`, and agents"
                        " no longer have their own pods",
                        source=SourcePosition(checkout.to_project(path), line, 1),
                    )


def check_health_checks(checkout: Checkout, converted: Collection[SourceObject]) -> Iterator[Diagnostic]:
    """Warn about Flux health checks that may wait for the 0.x version of a converted object."""
    refs = {build.document.ref for source in converted for build in source.builds}
    for document in Finder(checkout, {}, lambda _: False).search("healthCheck"):
        for key in ("healthChecks", "healthCheckExprs"):
            for index, check in enumerate(get_list(document.value, "spec", key)):
                kind, name, namespace = (get_field(check, key) for key in ("kind", "name", "namespace"))
                if get_field(check, "apiVersion") == OLD_VERSION and any(
                    kind == ref.kind and _may_equal(name, ref.name) and _may_equal(namespace, ref.namespace)
                    for ref in refs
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
    """Finds kustomizations and Flux or Argo CD objects that use an edited file, but belong to no project.

    The migration does not convert their patches, which could then fail or silently stop matching. Paths are
    relative to the repository, except for the absolute paths in `edited`.
    """

    def __init__(self, project: OpenedProject, catalog: Catalog, edited: Collection[Path]) -> None:
        self._project = project
        self._catalog = catalog
        self._checkout = project.checkout
        self._finder = Finder(self._checkout, {}, lambda _: False)
        self._edited = set(map(self._locate, edited))
        self._built = {self._locate(path) for unit in catalog.units for path in unit.inputs}

    def check(self) -> Iterator[Diagnostic]:
        """Report each unmigrated build that uses an edited file. Excluded builds get only a warning."""
        finder = self._finder
        users = []
        for path in finder.manifests:
            if path in self._built:
                continue
            for candidate in finder.candidates(path):
                if self._is_local(candidate) and finder.reach(candidate) & self._edited:
                    users.append(candidate)
        for user in users:
            own = user.plan.inputs - self._find_included(user, users)
            if own & self._edited or self._changes_objects(user, own):
                yield self._report(user)

    def _locate(self, path: Path) -> str:
        return self._checkout.to_repository(os.path.relpath(path, self._project.directory))

    def _is_local(self, candidate: Candidate) -> bool:
        """Return False for a Flux or Argo CD object that reads another repository or is only a patch."""
        options = candidate.deployer.options if candidate.deployer else None
        is_complete = options is None or "path" in options or "sourceRef" in options
        return is_complete and not self._finder.is_foreign(candidate)

    def _find_included(self, user: Candidate, users: Sequence[Candidate]) -> set[str]:
        """Return the files that the build `user` includes via another overlay, which gets its own check."""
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
        """Return whether the build `user` renames, patches or adds 0.x objects through the files in `own`."""
        plan, read = user.plan, self._checkout.documents
        if any(
            document.ref.api_version == OLD_VERSION for path in own - self._built for document in read(path)
        ):
            return True
        top: list[Any] = [user.deployer.edits] if user.deployer else []
        top += [document.value for document in read(plan.path) if plan.path in own]
        settings = [*top, *(document.value for path in own - plan.resources for document in read(path))]
        # The text of a patch also shows changes that are passed on to another deployer.
        if any(OLD_VERSION in text or "/spec/declarative" in text for text in walk_strings(settings)):
            return True
        files = plan.inputs & self._edited
        selectors = list(_find_selectors(settings))
        is_renamed = any(options.get("namePrefix") or options.get("nameSuffix") for options in top)
        for written, built in self._list_old_objects(files):
            if is_renamed or any(may_select(selector, written, [built]) for selector in selectors):
                return True
        return False

    def _list_old_objects(self, files: set[str]) -> Iterator[tuple[Document, Document]]:
        """Yield each 0.x object in `files` as it is written, with each form in which it is built."""
        for source in self._catalog.objects:
            if source.ref.api_version == OLD_VERSION and self._locate(source.file) in files:
                for build in source.builds:
                    yield source.written, build.document

    def _report(self, user: Candidate) -> Diagnostic:
        path = self._project.directory / self._checkout.to_project(user.path)
        is_excluded = any(
            compile_filter(unit.config.sources).excludes(name)
            for unit in self._catalog.units
            if not (name := os.path.relpath(path, unit.project.directory)).startswith("../")
        )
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


def _find_selectors(settings: list[Any]) -> Iterator[Any]:
    """Yield the selectors of the patches and replacements in some kustomizations."""
    for field, _ in walk_fields(settings):
        if field[-2] in ("target", "select"):
            yield get_field(settings, *field[:-1])
