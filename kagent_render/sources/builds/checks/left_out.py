"""Find the files with kagent objects that no entry point builds, and that are not read as they are either.

Somebody may have switched such a file off, but a merge may also have lost its line, or a script may deploy
it. So `LeftOutSearch.warn` reports those among the project's own files. Before an agent leaves the output,
`pipeline/safety/switched_off.py` also asks for those that lie elsewhere, as in a team's directory.

Paths are relative to the repository.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cached_property
from itertools import filterfalse
from typing import Final

from kagent_render.common.diagnostics.model import Diagnostic, Severity, SourcePosition
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.redaction import sanitize_text
from kagent_render.common.formats.document import Document
from kagent_render.common.fs.paths import MANIFEST_SUFFIXES, is_within, parent_paths
from kagent_render.common.values import index_by
from kagent_render.manifests.config import projects_among
from kagent_render.manifests.external import is_external
from kagent_render.manifests.objects import is_controller_only, is_primary, is_used
from kagent_render.sources.builds.naming import Naming, merge_namings, read_naming
from kagent_render.sources.builds.planning.graph import Candidate
from kagent_render.sources.builds.planning.owners import Owners
from kagent_render.sources.builds.planning.plan import Renaming
from kagent_render.sources.builds.planning.scope import ProjectScope
from kagent_render.sources.builds.proposal import advise_exclusion, format_directory, format_entry
from kagent_render.sources.builds.result import LeftOut
from kagent_render.sources.files.checkout import is_kustomization, resolve_path

_COMMENTED_PATH: Final = re.compile(r"""(?m)^[ \t]*#[# \t]*(?:- *(?:path: *)?|path: *)["']?([\w./-]+)""")
"""Finds the path in `# - ../base/refunder`, or in a deployer's `#   path: ./apps/refunder`."""


class LeftOutSearch:
    """Searches for what a project's builds leave out.

    Args:
        scope: The project.
        owners: Its kustomizations and deployers.
        builds: The builds that the entry points have led to.
        built: The files that those builds have read.

    Attributes:
        strays: The files that `select_unread` has found to lack only a `directory` entry.
    """

    def __init__(
        self, scope: ProjectScope, owners: Owners, builds: Sequence[Candidate], built: Collection[str]
    ) -> None:
        self._scope = scope
        self._owners = owners
        self._builds = builds
        self._built = built
        self._found: list[LeftOut] = []
        self._namings: dict[Candidate, Naming] = {}
        self.strays: set[str] = set()

    def select_unread(self, paths: Iterable[str]) -> list[str]:
        """Return those of some unclaimed source files that are owned or stray, and so are not plain."""
        unread = []
        for path in filter(self._needs_build, sorted(paths)):
            if self._owners.find(path):
                unread.append(path)
            elif not self._scope.may_be_plain(path):
                unread.append(path)
                self.strays.add(path)
        return unread

    def warn(self, unlisted: Iterable[Candidate], files: Iterable[str]) -> list[Diagnostic]:
        """Return a warning for each of some `unlisted` builds, for the other `files`, and for new teams."""
        scope = self._scope
        new_teams = dict(self._find_new_teams())
        for directory, path in new_teams.items():
            name = sanitize_text(scope.checkout.to_project(directory))
            hint = f'add their kustomization to `spec.entrypoints`, or add `- "!{name}"` to `spec.sources`'
            self._found.append(self._describe(path, scope.checkout.files(directory), hint, name=name))

        explained = set(self._built)
        for build in unlisted:
            inputs = scope.graph.list_inputs(build)
            explained |= inputs
            # A new team's warning also covers the builds that include its files.
            if all(new_teams.keys().isdisjoint(parent_paths(path)) for path in inputs):
                self._found.append(self._describe_build(build))
        for path in sorted(files):
            if path not in explained and self._needs_build(path):
                self._found.append(self._describe_file(path, self._owners.find(path)))
        return [left_out.warning for left_out in self._found]

    def search(self) -> list[LeftOut]:
        """Return what `warn` has found, and the other files that the entry points leave out.

        This reads every manifest in the directories of the builds, which is slow in a large repository.
        """
        scope = self._scope
        dropped = self._find_dropped_files()
        covered: set[str] = set()
        for left_out in self._found:
            # Another environment's overlay may include the same base. Its warning, which the user may have
            # accepted long ago, must not stand for what our own builds have dropped.
            if scope.checkout.to_repository(left_out.file) in dropped:
                covered.update(map(scope.checkout.to_repository, left_out.paths))
        # An overlay that was dropped may have renamed the objects of its bases.
        overlays: list[Candidate] = []
        for path in filter(is_kustomization, dropped):
            overlays += scope.graph.candidates(path)
        naming = merge_namings([self._naming, self._read_naming(overlays)])
        found = []
        for path in sorted(dropped.keys() - covered):
            if scope.is_deselected(path) or scope.catalog.is_excluded(path):
                continue
            if scope.checkout.find_chart(path) is None and self._needs_build(path):
                found.append(replace(self._describe_file(path, dropped[path]), naming=naming))
        return [self._add_unlisted_naming(left_out) for left_out in (*found, *self._found)]

    def _add_unlisted_naming(self, left_out: LeftOut) -> LeftOut:
        """Return `left_out` with the names that it got from a build whose entry has just been removed."""
        paths = map(self._scope.checkout.to_repository, left_out.paths)
        namings = [left_out.naming, self._all_affixes]
        for build in self._scope.graph.select_leading_to(paths):
            if build not in self._namings:
                self._namings[build] = self._read_naming([build])
            namings.append(self._namings[build])
        return replace(left_out, naming=merge_namings(namings))

    @cached_property
    def _all_affixes(self) -> Naming:
        """The prefixes and suffixes in all builds' files. One that was moved or emptied leads to nothing."""
        files = {build.path for build in self._scope.graph.all_candidates}
        written = merge_namings([read_naming(self._scope.checkout.peek(path)) for path in files])
        return replace(written, given=frozenset())

    def _find_dropped_files(self) -> dict[str, Candidate]:
        """Map each manifest or kustomization that one of the builds seems to have dropped to that build."""
        checkout = self._scope.checkout
        dropped: dict[str, Candidate] = {}
        for directory in {build.plan.directory for build in self._builds if build.plan.path}:
            for path in checkout.files(directory):
                if path not in self._built and (owner := self._owners.find(path)):
                    dropped[path] = owner
        # A base elsewhere may lie outside the project, or be built by another overlay. Only the line that
        # was commented out shows that this build had it.
        for build in self._builds:
            for path in self._list_commented_files(build):
                dropped.setdefault(path, build)
        # An overlay that is left out takes its bases with it, wherever they lie.
        for path in list(filter(is_kustomization, dropped)):
            for overlay in self._scope.graph.candidates(path):
                for resource in overlay.plan.resources - dropped[path].plan.inputs:
                    dropped.setdefault(resource, dropped[path])
        return {path: build for path, build in dropped.items() if _may_be_manifest(path)}

    def _list_commented_files(self, build: Candidate) -> set[str]:
        """Return the files that the comments in a build's file name, unless that file includes them too."""
        checkout, graph = self._scope.checkout, self._scope.graph
        start = "" if build.deployer else build.plan.directory
        files: set[str] = set()
        for name in _COMMENTED_PATH.findall(checkout.peek(build.path).decode(errors="replace")):
            if path := resolve_path(start, name):
                files.update([path] if checkout.exists(path) else checkout.files(path))
        if not files:
            return files
        return files.difference(*map(graph.list_inputs, graph.candidates(build.path)))

    def _needs_build(self, path: str) -> bool:
        """Return whether a file has an object that could affect a lock, and that a cluster has to get."""
        parsed = self._scope.catalog.parse(path)
        # People also switch a manifest off because it is broken.
        if not parsed.documents:
            return self._scope.catalog.has_primary(path)
        return any(map(self._is_deployable, parsed.documents))

    def _is_deployable(self, document: Document) -> bool:
        # No cluster gets these, so no kustomization can list them.
        if is_external(document) or document.ref.group == "render.kagent.dev":
            return False
        return is_used(document, self._scope.used_names) or is_controller_only(document)

    def _describe_build(self, build: Candidate) -> LeftOut:
        scope = self._scope
        inputs = scope.graph.list_inputs(build)
        entry = f"add `- {format_entry(scope, build)}` to `spec.entrypoints`"
        if owner := self._owners.find_for_build(build):
            hint = f"include it in `{self._name(owner.path)}`, or if it is deployed by itself, {entry}"
        else:
            hint = f"{entry}, or include it in a listed build"
        left_out = self._describe(build.path, {build.path, *inputs}, hint, owner=owner)
        # Its files are searched together, because a replacement can take the new name from any of them.
        others = filterfalse(scope.catalog.has_primary, sorted({build.path, *inputs}))
        written = read_naming(b"\n".join(map(scope.checkout.peek, others)))
        left_out = replace(
            left_out, naming=merge_namings([self._naming, self._read_naming([build]), written])
        )
        # An overlay of one of our own bases is no dropped base, but another environment. If it sets a
        # namespace, its agents are only there.
        namespaces = [renaming.namespace for renaming in build.plan.renamings if renaming.namespace]
        is_environment = owner is None and not inputs.isdisjoint(self._built)
        if is_environment and namespaces and "${" not in namespaces[-1] and not scope.graph.children(build):
            return replace(left_out, namespace=namespaces[-1])
        return left_out

    def _describe_file(self, path: str, owner: Candidate | None) -> LeftOut:
        directory = format_directory(self._scope, posixpath.dirname(path))
        entry = f"add `- {directory}` to `spec.entrypoints`"
        if path in self.strays:
            hint = f"if it is deployed as it is, {entry}, or else include it in a listed build"
            # An entry for `.` would also switch on the agents in `archive/`.
            if deeper := self._strays_below.get(posixpath.dirname(path)):
                hint += f"; that entry also deploys `{self._name(deeper)}`, unless you first move this file"
                hint += " into a directory of its own and list that instead"
            return replace(self._describe(path, [path], hint), is_stray=True)
        if owner is None:
            return self._describe(path, [path], "include it in a build that `spec.entrypoints` lists")
        hint = f"include it in `{self._name(owner.path)}`"
        # A base elsewhere was dropped by commenting out its line, which is all that has to be undone.
        if not is_within(path, owner.plan.directory):
            return self._describe(path, [path], hint, owner=owner)
        if owner.deployer:
            hint = f"change the filter that hides it from `{sanitize_text(self._scope.graph.label(owner))}`"
        # Without its owner, an agent would still lack an entry.
        lacks_entry = not self._scope.may_be_plain(path)
        if owner.path not in self._built and owner not in self._builds:
            hint += f"; {advise_exclusion(self._scope, owner)}"
            hint += f", and {entry}" if lacks_entry else ""
        else:
            hint += ", or if something else deploys it, move it out of that build's directory"
            hint += ", into a `directory` that you list in `spec.entrypoints`" if lacks_entry else ""
        return self._describe(path, [path], hint, owner=owner)

    def _describe(
        self, file: str, paths: Collection[str], hint: str, *, name: str = "", owner: Candidate | None = None
    ) -> LeftOut:
        """Return the record for `file`, which leads to `paths`. `name` stands for the file in the message."""
        scope = self._scope
        warning = Diagnostic(
            Reason.AGENT_NOT_COMPILED,
            f"the objects in `{name or self._name(file)}` are not compiled: no entry point includes them",
            severity=Severity.WARNING,
            hint=hint,
            source=SourcePosition(scope.checkout.to_project(file), 1, 1),
            sensitive=True,
            advisory=scope.is_draft(file),  # A new team's draft must not fail the checks of the others.
        )
        documents: list[Document] = []
        for path in sorted(paths):
            documents += filter(is_primary, scope.catalog.parse(path).documents)
        return LeftOut(
            file=scope.checkout.to_project(file),
            warning=warning,
            paths=frozenset(map(scope.checkout.to_project, paths)),
            documents=tuple(documents),
            naming=self._naming,
            owner=scope.checkout.to_project(owner.path) if owner else None,
        )

    @cached_property
    def _strays_below(self) -> dict[str, str]:
        """The first stray file in a subdirectory of each directory that has one."""
        found: dict[str, str] = {}
        for path in sorted(self.strays):
            for directory in parent_paths(path):
                if directory != posixpath.dirname(path):
                    found.setdefault(directory, path)
        return found

    @cached_property
    def _naming(self) -> Naming:
        """How the entry points might rename a left-out object if they included it again."""
        # A deployer that is commented out still has its patches and its prefix in its file.
        return self._read_naming(self._builds, self._scope.deployer_files)

    def _read_naming(self, builds: Iterable[Candidate], other_files: Iterable[str] = ()) -> Naming:
        """Return what some builds, and all that they deploy, state about names."""
        # A deployer that has lost its last agent is no longer run, but its parent still leads to it.
        plans = {deployed.plan for build in builds for deployed in self._scope.graph.descend(build)}
        files = set(other_files)
        renamings: set[Renaming] = set()
        for plan in plans:
            files.update(plan.patches, plan.rewritten)
            renamings.update(plan.renamings)
        planned = Naming(
            prefixes=frozenset(renaming.prefix for renaming in renamings),
            suffixes=frozenset(renaming.suffix for renaming in renamings),
        )
        written = [read_naming(self._scope.checkout.peek(path)) for path in files]
        return merge_namings([planned, *written])

    def _name(self, path: str) -> str:
        return sanitize_text(self._scope.checkout.to_project(path))

    def _find_new_teams(self) -> Iterator[tuple[str, str]]:
        """Yield each directory with agents that lies beside the team directories, and its first such file."""
        scope = self._scope
        known = {place for team in scope.teams.directories for place in (team, *parent_paths(team))}
        for parent in sorted(self._list_parents_of_teams()):
            for directory, paths in index_by(scope.checkout.files(parent), parent_paths).items():
                is_beside = directory != parent and posixpath.dirname(directory) == parent
                # No project searches a hidden directory, and a nested project has its own entry points.
                is_searched = "/." not in f"/{directory}" and not projects_among(paths)
                if not is_beside or not is_searched or directory in known or scope.teams.find(directory):
                    continue
                if file := min(filter(self._has_unknown_agents, paths), default=None):
                    yield directory, file

    def _has_unknown_agents(self, path: str) -> bool:
        scope = self._scope
        if not path.endswith(MANIFEST_SUFFIXES) or path in scope.files or path in self._built:
            return False
        if scope.catalog.is_excluded(path) or scope.is_deselected(path):
            return False
        return scope.catalog.has_agents([path])

    def _list_parents_of_teams(self) -> set[str]:
        """Return the directories in which a new team would be added, such as `teams`."""
        scope = self._scope
        teams = {team for team in scope.teams.directories if is_within(team, scope.checkout.project_path)}
        # Outside the project, the platform's base can pass for a team's, with the whole repository beside it.
        for path in self._built:
            team = scope.teams.find(path)
            if team and path.endswith(MANIFEST_SUFFIXES) and scope.defines_agent(path):
                teams.add(team)
        return set(map(posixpath.dirname, teams))


def _may_be_manifest(path: str) -> bool:
    return path.endswith(MANIFEST_SUFFIXES) or is_kustomization(path)
