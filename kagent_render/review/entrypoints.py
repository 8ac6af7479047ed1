"""Find changes that could make the deployed agents differ from the agents that the review compares.

The review compares what each project's entry points build. A pull request could hide a change by switching
the compiled entry point, or by editing an overlay that no project compiles. Both count as widening.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, partial

from kagent_render.common.diagnostics.model import Diagnostic, ObjectRef, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.common.formats.yaml_reader import YAMLInvalidError
from kagent_render.common.fs import MAX_READ_BYTES, Listing, Reader, ReadError
from kagent_render.manifests.config import EntryPoint, compile_filter, output_path
from kagent_render.manifests.objects import find_config_map_names, is_foreign_agent, is_primary, read_objects
from kagent_render.pipeline.check import RootRun
from kagent_render.pipeline.roots import Root
from kagent_render.review import topics
from kagent_render.review.changes import Change, ChangeKind, widening
from kagent_render.review.dependencies import Dependencies
from kagent_render.review.unverified import UnverifiedEdits
from kagent_render.sources.builder import Builder
from kagent_render.sources.built import with_default_namespace
from kagent_render.sources.checkout import BuildCache, Checkout, is_kustomization, is_within
from kagent_render.sources.discovery import discover_sources
from kagent_render.sources.entrypoints import Candidate, Finder
from kagent_render.sources.parsing import mentions_primary_group
from kagent_render.sources.releases import Release, find_releases

_widening = partial(widening, topics.ENTRY_POINT)


def find_changed_entrypoints(before: RootRun, after: RootRun) -> Iterator[Change]:
    """Report each entry point that gained or lost an object, if the object exists in both versions.

    Otherwise a pull request could hide a change: it could compile a new overlay that reverts the change but
    is never deployed. This also reports files that the renderer can no longer fully build, and new agents
    that are not compiled.
    """
    existed, exists = ({it.label for it in run.preparation.entrypoints} for run in (before, after))
    old, new = (_entrypoints_by_object(run) if existed or exists else {} for run in (before, after))
    labels = {label for ref in old.keys() & new.keys() for label, _ in old[ref] ^ new[ref]}
    for label in sorted(labels):
        kind = ChangeKind.CHANGED if label in existed else ChangeKind.ADDED
        note = "objects joined or left this entry point; check that spec.entrypoints matches what you deploy"
        yield _widening(label, kind if label in exists else ChangeKind.REMOVED, note)
    convert = after.root.checkout.to_repository
    for path in sorted(map(convert, _find_gaps(after.diagnostics) - _find_gaps(before.diagnostics))):
        yield _widening(
            path, ChangeKind.CHANGED, "this file cannot be fully built; run kagent-render check for details"
        )
    known = {it.message for it in before.diagnostics}
    for it in after.diagnostics:
        if it.reason is Reason.AGENT_NOT_COMPILED and it.source and it.message not in known:
            yield _widening(convert(it.source.path), ChangeKind.CHANGED, it.message)


def _find_gaps(diagnostics: Iterable[Diagnostic]) -> set[str]:
    """Return the files whose build skipped a kustomization, an option or a source of Flux variables."""
    warnings = (
        (it.reason, it.source.path) for it in diagnostics if it.source and it.severity is Severity.WARNING
    )
    return {
        path
        for reason, path in warnings
        if reason in (Reason.BUILD_UNSUPPORTED, Reason.VARIABLE_UNRESOLVED)
        or (reason is Reason.SOURCE_SKIPPED and is_kustomization(path))
    }


def _entrypoints_by_object(run: RootRun) -> dict[ObjectRef, set[tuple[str, str]]]:
    found: defaultdict[ObjectRef, set[tuple[str, str]]] = defaultdict(set)
    for entry in run.preparation.entrypoints:
        for document in entry.documents:
            found[with_default_namespace(document, run.config.namespace).ref].add((entry.label, entry.origin))
    return {it.ref: found[it.ref] for it in _used_objects(run.preparation.documents)}


def _used_objects(documents: Sequence[Document], config_maps: Iterable[str] = ()) -> list[Document]:
    """Return the kagent objects, plus the ConfigMaps that they reference or that `config_maps` names."""
    names = {*find_config_map_names(documents), *config_maps}
    return [it for it in documents if is_primary(it) or (it.ref.kind == "ConfigMap" and it.ref.name in names)]


@dataclass
class _Compiled:
    """The objects that one or more projects compile, and the repository paths of their input files."""

    objects: list[Document]
    files: set[str]
    deployers: set[str]
    manifests: set[str] = field(default_factory=set)
    builds: list[set[str]] = field(default_factory=list)
    entrypoints: list[tuple[EntryPoint, Checkout]] = field(default_factory=list)

    def add(self, root: Root, documents: Sequence[Document], entrypoints: Sequence[EntryPoint]) -> None:
        used, convert = _used_objects(documents), root.checkout.to_repository
        self.objects += used
        self.entrypoints += ((it, root.checkout) for it in entrypoints)
        self.manifests.update(convert(it.path) for it in used)
        self.files.update(convert(it.path) for it in used)
        self.builds.append({convert(path) for entry in entrypoints for path in entry.inputs})
        self.files |= self.builds[-1]
        self.deployers.update(convert(entry.path) for entry in entrypoints)

    def covers(self, candidate: Candidate) -> bool:
        """Return whether one project already reads every file that the entry point `candidate` needs."""
        is_built = candidate.path in (self.deployers if candidate.deployer else self.files)
        return is_built and any(candidate.plan.inputs <= inputs for inputs in self.builds)


class UncompiledOverlays:
    """Examines kustomizations and Flux or Argo CD objects that use a project's files but are not compiled.

    Args:
        base: The files of the whole repository in the old version.
        head: The same for the new version.
        roots: All projects in the new version, including those that the review does not cover.
        builds: The results of earlier builds.
    """

    def __init__(self, base: Reader, head: Reader, roots: Sequence[Root], builds: BuildCache) -> None:
        self._builds = builds
        self._base = base
        self._head = head
        self._roots = roots
        self._outputs = [output_path(it.repo_path, it.config.output) for it in self._roots if it.config]
        self._finder = self._open(head)
        self._base_finder = self._open(base)
        self.dependencies = Dependencies(self._base_finder, self._finder)

    def find_changes(self, run: RootRun) -> Iterator[Change]:
        """Report edits to uncompiled overlays and Flux or Argo CD objects that change the agents in `run`.

        A change that an overlay only inherits from a compiled file is left out, because the review already
        shows it. On `kagent/v1`, also report uncompiled Agents and edits whose effect the renderer cannot
        compute.
        """
        if run.config.locks_only:
            changes = (
                *self._find_unparsable(run),
                *self._find_hidden_agents(run),
                *self._find_unverified_edits(run),
            )
            yield from {it.name: it for it in changes}.values()
        if not self._finder.all_candidates:
            return
        own = _Compiled([], set(), set())
        own.add(run.root, run.preparation.documents, run.preparation.entrypoints)
        skipped = (
            it.source.path for it in run.diagnostics if it.reason is Reason.AGENT_NOT_COMPILED and it.source
        )
        manifests = set(map(run.root.checkout.to_repository, (*(it.path for it in own.objects), *skipped)))
        for candidate in self._finder.all_candidates:
            if own.covers(candidate) or manifests.isdisjoint(self._finder.reach(candidate)):
                continue
            if not self._compiled.covers(candidate) and self._has_changed(candidate, manifests, run):
                note = "this build changes agents, but no project compiles it; list it in spec.entrypoints"
                yield _widening(candidate.path, self._classify(candidate.path), note)

    def has_changed(self, path: str) -> bool:
        """Return whether a file differs between the old and the new version."""
        return self._unverified.has_changed(path)

    def _find_unparsable(self, run: RootRun) -> Iterator[Change]:
        """Report new or edited manifests that were skipped because they are not valid YAML.

        Flux and Argo CD accept some files that the renderer rejects, such as those with duplicate keys.
        """
        project, sources = run.root.checkout, compile_filter(run.config.sources)
        inputs = {path for it in run.preparation.entrypoints for path in it.inputs}
        names = {
            it.source.path
            for it in run.diagnostics
            if it.source and it.reason is Reason.SOURCE_SKIPPED and it.severity is Severity.WARNING
        }
        for path in {path for it in self._finder.all_candidates for path in it.plan.resources}:
            name = project.to_project(path)
            if name in inputs or (is_within(path, project.root) and not sources.excludes(name)):
                names.add(name)
        for path in filter(self._unverified.has_changed, sorted(map(project.to_repository, names))):
            try:
                read_objects(path, self._finder.checkout.peek(path))
            except YAMLInvalidError:
                note = "this file is not valid YAML, so its effect on agents is unknown; correct it"
                yield _widening(path, self._classify(path), note)

    def _find_hidden_agents(self, run: RootRun) -> Iterator[Change]:
        """Report new or edited Agents in files that `spec.sources` selects, but that no project compiles.

        kagent's controller needs no lock, so it would run such an Agent unreviewed. For example, an unused
        kustomization could list the Agent's file as a patch, which keeps the file from being compiled.
        """
        base, head, project = self._base_finder.checkout, self._finder.checkout, run.root.checkout
        sources, compiled = compile_filter(run.config.sources), {it.path for it in run.preparation.documents}
        for path in head.files(run.root.repo_path):
            name = project.to_project(path)
            if name in compiled or is_within(name, run.config.output) or not sources.matches(name):
                continue
            if self._hides_agent(base, path) and path not in self._compiled.manifests:
                note = "this file may define an unreviewed Agent; compile it or exclude it in spec.sources"
                yield _widening(path, self._classify(path), note)

    def _hides_agent(self, base: Checkout, path: str) -> bool:
        """Return whether a file has a new or edited Agent, or has changed and cannot be parsed."""
        head = self._finder.checkout
        if not self._unverified.has_changed(path):
            return False
        try:
            content = head.read(path)
        except ReadError:
            return True
        if self._finder.parse(path).diagnostics:
            return mentions_primary_group(content)
        if not self._finder.has_primary(path):
            return False
        old = _values_by_ref(_list_agents(base, path))
        changed = (it for it in _list_agents(head, path) if it.value not in old[it.ref])
        # The review already shows the effect of editing a patch that a project applies.
        return any(not old[it.ref] or path not in self._compiled.files for it in changed)

    def _find_unverified_edits(self, run: RootRun) -> Iterator[Change]:
        own = {run.root.checkout.to_repository(it.path) for it in run.preparation.entrypoints}
        deployers = (it.deployer for it in self._finder.all_candidates if it.deployer and it.path in own)
        directories = {it.directory for it in deployers if it.kind == "argocd" and it.directory is not None}
        for path, note in self._unverified.find(run, {run.root.repo_path, *directories}).items():
            yield _widening(path, self._classify(path), note)

    @cached_property
    def _unverified(self) -> UnverifiedEdits:
        def is_compiled(release: Release) -> bool:
            return any(release.is_built_by(*it) for it in self._compiled.entrypoints)

        releases = list(find_releases(self._finder.checkout, self._finder.build_files))
        return UnverifiedEdits(self._base, self._head, releases, is_compiled)

    def _classify(self, path: str) -> ChangeKind:
        existed, exists = self._base.exists(path), self._head.exists(path)
        return ChangeKind.CHANGED if existed == exists else ChangeKind.ADDED if exists else ChangeKind.REMOVED

    def _open(self, reader: Reader) -> Finder:
        checkout = Checkout(reader)
        checkout.builds = self._builds
        return Finder(checkout, {}, lambda path: any(is_within(path, it) for it in self._outputs))

    @cached_property
    def _compiled(self) -> _Compiled:
        compiled = _Compiled([], set(), set())
        for root in self._roots:
            if root.config:
                checkout = root.checkout
                checkout.builds = self._builds
                sources = discover_sources(root.reader, root.config, checkout=checkout)
                compiled.add(root, sources.documents, sources.entrypoints)
        return compiled

    def _has_changed(self, candidate: Candidate, manifests: set[str], run: RootRun) -> bool:
        """Return whether the output of `candidate` changed because of files that no project compiles."""
        reviewed = self._compiled.files - {candidate.path}
        mixed = self._open(_MixedFiles(self._base, self._head, reviewed))
        earlier = [it for it in mixed.candidates(candidate.path) if it.identity[:2] == candidate.identity[:2]]
        new, old = _build(self._finder, [candidate], manifests), _build(mixed, earlier, manifests)
        if _find_gaps(new.diagnostics) - _find_gaps(old.diagnostics):
            return True
        if any(it.is_error for it in new.diagnostics):
            # Part of the result is unknown, so any edit may change it.
            inputs = {path for entry in new.entrypoints for path in entry.inputs}
            return any(mixed.checkout.peek(path) != self._finder.checkout.peek(path) for path in inputs)
        names = find_config_map_names(run.preparation.documents)
        before, after = (
            _used_objects(
                [
                    with_default_namespace(it, run.config.namespace)
                    for entry in side.entrypoints
                    for it in entry.documents
                ],
                names,
            )
            for side in (old, new)
        )
        compiled, deployed = _values_by_ref(self._compiled.objects), _values_by_ref(before)
        return any(it.value not in (deployed[it.ref] or compiled[it.ref]) for it in after)


def _list_agents(checkout: Checkout, path: str) -> list[Document]:
    """Return the Agents in a file. A 1.0 Agent that lacks a required field is skipped as a likely patch."""
    return [
        it
        for it in checkout.documents(path)
        if is_foreign_agent(it.ref.group, it.ref.kind)
        or (it.ref.kind == "Agent" and {"harnessRef", "template"} <= as_mapping(it.value.get("spec")).keys())
    ]


def _build(finder: Finder, candidates: Iterable[Candidate], manifests: set[str]) -> Builder:
    builder = Builder(finder, lambda plan: not manifests.isdisjoint(plan.inputs))
    for candidate in candidates:
        builder.add(candidate, listed=True)
    return builder


def _values_by_ref(documents: Iterable[Document]) -> defaultdict[ObjectRef, list[object]]:
    values: defaultdict[ObjectRef, list[object]] = defaultdict(list)
    for document in documents:
        values[document.ref].append(document.value)
    return values


@dataclass(frozen=True)
class _MixedFiles:
    """A `Reader` that takes the files in `from_head` from the new version, and the rest from the old."""

    base: Reader
    head: Reader
    from_head: set[str]

    def files(self, directory: str = "", *, hidden: bool = False, without: Collection[str] = ()) -> Listing:
        old, new = (it.files(directory, hidden=hidden, without=without) for it in (self.base, self.head))
        paths = (set(old.paths) - self.from_head) | (set(new.paths) & self.from_head)
        return replace(old, paths=tuple(sorted(paths)))

    def read(self, path: str, limit: int = MAX_READ_BYTES) -> bytes:
        return self._side(path).read(path, limit)

    def exists(self, path: str) -> bool:
        return self._side(path).exists(path)

    def mode(self, path: str) -> int | None:
        return self._side(path).mode(path)

    def _side(self, path: str) -> Reader:
        return self.head if path in self.from_head else self.base
