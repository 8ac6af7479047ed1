"""Review changes to objects that agents depend on but that the renderer does not compile.

On the targets `kagent/v1` and `kagent/v0`, the cluster runs whatever Flux or Argo CD builds. An agent
therefore also depends on the Git source that those tools read, on kagent's Helm chart, on the workloads
behind its MCP servers, and on the objects that create its Secrets. A change to any of these has an unknown
effect, so it counts as widening access. All paths are relative to the repository.
"""

from __future__ import annotations

import posixpath
import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cache, cached_property, partial
from typing import Any, Final

from kagent_render.common.diagnostics.model import PairRef
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document, as_list, as_mapping
from kagent_render.common.formats.json import text_digest
from kagent_render.compiler.output.layout import Owner
from kagent_render.manifests.config import EntryPoint
from kagent_render.manifests.credentials import may_be_credential
from kagent_render.manifests.external import is_external
from kagent_render.manifests.objects import get_field, is_primary, walk_fields, walk_strings
from kagent_render.pipeline.check import RootRun
from kagent_render.review import topics
from kagent_render.review.changes import Change, ChangeKind, Patch, widening
from kagent_render.review.facts import REDACTED, flatten, key_by_name
from kagent_render.review.hidden import reveal
from kagent_render.review.references import ObjectIndex, Reference, find_chart_settings, list_references
from kagent_render.review.textdiff import redact_lines
from kagent_render.sources.builder import Builder
from kagent_render.sources.built import BuildError, parse_built, split_stream, with_default_namespace
from kagent_render.sources.checkout import parent_paths, resolve_path
from kagent_render.sources.deployers import apply_policy
from kagent_render.sources.entrypoints import Candidate, Finder
from kagent_render.sources.parsing import mentions_compiled_version
from kagent_render.sources.secrets import without_comments

_SCHEDULING_FIELDS: Final = (
    "interval",
    "retryInterval",
    "timeout",
    "refreshInterval",
    "dependsOn",
    "replicas",
)
"""The fields of `spec` that decide only when an object is reconciled, or how many copies run."""
_DEPLOYER_FIELDS: Final = ("sourceRef", "kubeConfig", "destination", "ignoreDifferences")
"""The Flux and Argo CD fields that affect what is applied and where, but not the output of the build."""
_FIELDS_WITHOUT_EDITS: Final = (
    "apiversion",
    "kind",
    "metadata",
    "resources",
    "bases",
    "helmcharts",
    "secretgenerator",
)
"""The kustomization fields that do not modify objects, or that the review compares elsewhere."""
_NAMES_AN_OBJECT: Final = re.compile(
    r"(?:^|\.)(?:key|name|kind|property|secretKey|secretName|\w+Secret(?:Key)?)$"
)
_widening = partial(widening, topics.DEPENDENCY)

_Copies = tuple[tuple[str, Document], ...]
"""Every copy of one object, each paired with the name of the file or build that it comes from."""
_INCLUDED: Final = "included by: "
_BUILT: Final = "built by: "


class Dependencies:
    """Compares the objects that agents depend on in the old (base) and new (head) version of a repository."""

    def __init__(self, base: Finder, head: Finder) -> None:
        self._base = base
        self._head = head
        self._has_changed = cache(lambda path: base.checkout.peek(path) != head.checkout.peek(path))

    def find_changes(self, before: RootRun | None, after: RootRun | None) -> dict[Owner | None, list[Change]]:
        """Return the changes to each existing agent's dependencies. The key None has project-wide ones."""
        if not (before and after and after.config.locks_only):
            return {}
        old, new = _Project(before), _Project(after)
        built = [_build(it, self._affected_builds) for it in (self._base, self._head)]
        base, head = (
            _Version(finder, [*builder.entrypoints, *project.charts], partial(self._read, finder))
            for finder, builder, project in zip((self._base, self._head), built, (old, new), strict=True)
        )
        changes: dict[Owner | None, list[Change]] = {None: list(self._find_disguised(*built))}
        compare = cache(_compare)
        for owner in (it.owner for it in after.agents if isinstance(it.owner, PairRef)):
            agents, earlier = new.find_agents(owner), old.find_agents(owner)
            if not earlier:
                continue
            used = new.list_used(agents)
            sides = [(side, side.collect(new, old, agents, used)) for side in (base, head)]
            own = {new.to_repository(it.path) for it in used}
            builders = {it for side, documents in sides for it in side.find_builders(own, documents)}
            objects = [side.group(documents, builders) for side, documents in sides]
            found = [
                compare(name, objects[0][name], objects[1][name])
                for name in sorted({*objects[0], *objects[1]})
            ]
            known = [
                *old.list_used(earlier),
                *(it for it in used if is_external(it) or new.is_deployed(it, agents, old)),
            ]
            note = "the review cannot confirm that this manifest is deployed with the agent"
            found += (
                _widening(it, ChangeKind.ADDED, note)
                for it in sorted({*map(_title, used)} - {*map(_title, known)})
            )
            changes[owner] = list(dict.fromkeys(filter(None, found)))
        return {owner: found for owner, found in changes.items() if found}

    def _read(self, side: Finder, path: str) -> Iterator[Document]:
        """Yield the objects in a file. A Secret's values are replaced with their digest."""
        checkout = (side if self._has_changed(path) else self._head).checkout
        for document in checkout.documents(path):
            for generator in as_list(document.value.get("secretGenerator")):
                names = (it.rpartition("=")[2] for it in walk_strings(generator))
                files = filter(None, (resolve_path(posixpath.dirname(path), it) for it in names))
                # A file that Git ignores exists only in the working tree.
                data = [side.checkout.peek(it) for it in files if self._base.checkout.exists(it)]
                secret = {
                    "kind": "Secret",
                    "metadata": generator,
                    "secretValues": text_digest(repr([generator, data])),
                }
                yield replace(document, value=secret)
            if document.ref.kind != "Secret":
                yield document
                continue
            texts = split_stream(checkout.peek(path).decode(errors="replace"))
            own = [
                without_comments(it)
                for it in texts
                if "Secret" in it and str(document.ref.name) in it and "kagent.dev/v" not in it
            ]
            yield replace(document, value={**document.value, "secretValues": text_digest(repr(own))})

    @cached_property
    def _affected_builds(self) -> set[str]:
        """The kustomizations in the whole repository whose output may differ between the two versions."""
        sides = (self._base, self._head)
        inputs = {path for side in sides for it in side.all_candidates for path in (it.path, *it.plan.inputs)}
        changed = set(filter(self._has_changed, inputs.union(*(it.manifests for it in sides))))
        affected: set[str] = set()
        for side in sides:
            for it in side.all_candidates:
                variables = get_field(it.deployer.options, "postBuild") if it.deployer else None
                if changed and (variables or not changed.isdisjoint((it.path, *it.plan.inputs))):
                    reached = side.descend(it) if it.plan.transforms or variables else [it]
                    affected.update(each.plan.path for each in reached)
        return affected

    def _find_disguised(self, base: Builder, head: Builder) -> Iterator[Change]:
        """Report builds in which a patch or variable may turn some other object into a kagent object."""
        known = [it.value for entry in base.entrypoints for it in entry.documents if is_primary(it)]
        note = "a patch or Flux variable may change an object's kind to kagent's; write the kind literally"
        resources = {path for it in self._head.all_candidates for path in it.plan.resources}
        for entry in head.entrypoints:
            written = {
                it.ref.kind for path in entry.inputs & resources for it in self._head.parse(path).documents
            }
            if any(
                is_primary(it) and it.ref.kind not in written and it.value not in known
                for it in entry.documents
            ):
                yield _widening(entry.label, ChangeKind.CHANGED, note)
        for it in head.diagnostics:
            if (
                it.reason is Reason.VARIABLE_UNRESOLVED
                and it.field
                and it.source
                and it not in base.diagnostics
            ):
                yield _widening(it.source.path, ChangeKind.CHANGED, note)
        for candidate in self._head.all_candidates:
            if candidate.plan.errors and not self._head.has_agents(candidate.plan):
                for path in filter(self._has_changed, candidate.plan.patches):
                    if mentions_compiled_version(self._head.checkout.peek(path)):
                        yield _widening(path, ChangeKind.CHANGED, note)
        for path in filter(self._has_changed, self._head.manifests):
            old, new = (_list_embedded(it.checkout.documents(path)) for it in (self._base, self._head))
            if any(it not in old for it in new):
                yield _widening(path, ChangeKind.CHANGED, note)


def _list_embedded(documents: Iterable[Document]) -> list[object]:
    """Return the kagent objects inside other objects, such as a HelmRelease's values or a ResourceSet."""
    inner = (
        replace(it, value=get_field(it.value, *field[:-1]))
        for it in documents
        if it.ref.kind
        for field, _ in walk_fields(it.value)
        if field[0] == "spec" and field[-1] == "apiVersion"
    )
    return [it.value for it in inner if is_primary(it) and "spec" in it.value]


def _build(finder: Finder, paths: set[str]) -> Builder:
    builder = Builder(finder, lambda plan: plan.path in paths)
    for candidate in filter(builder.leads_to_input, finder.tops if paths else ()):
        builder.add(candidate, finder.tops)
    return builder


class _Project:
    """The objects that a project compiles, and the entry points that build each of those objects."""

    def __init__(self, run: RootRun) -> None:
        self.to_repository = run.root.checkout.to_repository
        self.index = ObjectIndex(
            it for it in run.preparation.documents if is_primary(it) or it.ref.kind == "ConfigMap"
        )
        self.entrypoints = run.preparation.entrypoints
        self.charts = [it for it in self.entrypoints if it.kind == "helm"]
        patches = (path for it in self.entrypoints for path in it.patches)
        self.files = set(map(self.to_repository, (*(it.path for it in self.index.documents), *patches)))
        self._is_listed = run.config.entrypoints is not None
        self._builders: defaultdict[object, list[EntryPoint]] = defaultdict(list)
        for entry in self.entrypoints:
            for it in entry.documents:
                self._builders[with_default_namespace(it, run.config.namespace).ref, it.path].append(entry)
        self.references = cache(lambda document: list(dict.fromkeys(list_references(document))))

    def find_agents(self, pair: PairRef) -> list[Document]:
        """Return the manifests of an agent."""
        named = self.index.find_named(pair.namespace, pair.template)
        return [it for kind, it in named if "Agent" in kind and kind != "AgentTemplate"]

    def list_used(self, agents: Sequence[Document]) -> list[Document]:
        """Return an agent's manifests and the compiled objects that it uses, directly or indirectly."""
        used = list(agents)
        for document in used:
            references = (it for it in self.references(document) if it.is_compiled)
            used += dict.fromkeys(it for each in references for it in self.index.find(each) if it not in used)
        return used

    def is_deployed(self, document: Document, agents: Sequence[Document], base: _Project) -> bool:
        """Return whether deploying the agent also deploys the object in `document`.

        A kustomization or Flux or Argo CD object that the pull request adds is not accepted as proof, because
        nothing may ever apply it.
        """
        entries = self._builders[document.ref, document.path]
        own = [entry for it in agents for entry in self._builders[it.ref, it.path]]
        if document in agents or apply_policy(document):
            return document in agents
        approved = {it.label for it in base.entrypoints if it.kind in ("flux", "argocd")}
        return any(
            self._is_listed or it.label in approved or any(it is each for each in own) for it in entries
        ) or not (entries or own)


class _Version:
    """All objects in one version of the repository, both from source files and built by `entrypoints`."""

    def __init__(
        self, finder: Finder, entrypoints: Iterable[EntryPoint], read: Callable[[str], Iterable[Document]]
    ) -> None:
        self._finder = finder
        paths = sorted(
            {*finder.manifests, *(path for it in finder.all_candidates for path in it.plan.resources)}
        )
        self._written = dict.fromkeys(it for path in paths for it in read(path))
        self._built: dict[Document, str] = {}
        self._joined: list[EntryPoint] = []
        for entry in entrypoints:
            self._joined += [] if entry.texts else [entry]
            for text in entry.texts:
                with suppress(BuildError):
                    self._built |= dict.fromkeys(parse_built(text, entry.label), entry.label)
        self._index = ObjectIndex([*self._written, *self._built])
        self._chart = self._follow(find_chart_settings(self._index, finder.checkout))
        self._deployers = [
            (it, finder.reach(it))
            for it in finder.all_candidates
            if it.deployer and not finder.is_foreign(it)
        ]
        self._tops = [(it.path, finder.reach(it)) for it in finder.tops]
        self._unbuilt = {path for it in finder.all_candidates if it.plan.errors for path in it.plan.resources}
        self._partly_built = [
            (it, self._unbuilt & (it.plan.inputs if it.plan.errors else it.plan.inputs - it.plan.resources))
            for it in finder.all_candidates
            if it.plan.errors or it.plan.omitted
        ]
        self._find_edits = cache(lambda it: list(self._describe_edits(it)))
        self._find_source = cache(lambda it: self._follow(self._describe_source(it)))
        self._locate = cache(lambda document: tuple(self._list_places(document)))
        self._find = cache(lambda reference: self._follow(self._index.find(reference)))

    def collect(
        self, project: _Project, base: _Project, agents: Sequence[Document], used: Sequence[Document]
    ) -> list[Document]:
        """Return every copy of the objects that an agent depends on but that the renderer does not compile.

        `used` has the objects that the agent uses in the new version. Objects that it no longer uses are
        therefore not compared.
        """
        found, reviewed = list(self._chart), project.files | base.files
        for reference in (it for document in used for it in project.references(document)):
            direct = self._index.find(reference)
            if reference.is_compiled and any(is_primary(it) or it.ref.kind == "ConfigMap" for it in direct):
                # The cluster may get any copy of an object that is not deployed with the agent, and a
                # kustomization that cannot be built may override one that is.
                compiled = (it for it in project.index.find(reference) if not is_external(it))
                is_known = any(project.is_deployed(it, agents, base) for it in compiled)
                copies = (it for it in direct if it in self._written and it.path not in reviewed)
                found += (it for it in copies if not is_known or it.path in self._unbuilt)
            else:
                found += self._find(reference)
        return found

    def find_builders(self, paths: set[str], documents: Iterable[Document]) -> Iterator[object]:
        """Yield the Flux or Argo CD objects and partly failed builds that read `paths` or `documents`."""
        paths = paths.union(it.path for it in documents if it in self._written)
        for candidate, inputs in (*self._deployers, *self._partly_built):
            if not paths.isdisjoint(inputs):
                yield candidate.identity

    def group(self, documents: Iterable[Document], builders: set[object]) -> defaultdict[str, _Copies]:
        """Group `documents` by kind and name, along with the settings of the builds in `builders`."""
        found = list(documents)
        found += (
            it for each, _ in self._deployers if each.identity in builders for it in self._find_source(each)
        )
        found += (
            it for each, _ in self._partly_built if each.identity in builders for it in self._find_edits(each)
        )
        objects: defaultdict[str, _Copies] = defaultdict(tuple)
        for it in dict.fromkeys(found):
            objects[_title(it)] += self._locate(it)
        return objects

    def _list_places(self, document: Document) -> Iterator[tuple[str, Document]]:
        """Yield each file and build that contains an object, to detect changes in where it is deployed."""
        if document in self._built:
            yield _BUILT + self._built[document], document
            return
        yield document.path, document
        yield from ((_INCLUDED + path, document) for path, reach in self._tops if document.path in reach)
        # kustomize does not run if it would only join files, and its result would lack a Secret's digest.
        built = replace(
            document, value={key: it for key, it in document.value.items() if key != "secretValues"}
        )
        for entry in self._joined if document in self._written else ():
            if document.path in entry.resources:
                yield _BUILT + entry.label, built

    def _follow(self, documents: Iterable[Document]) -> list[Document]:
        found = list(documents)
        for document in found:
            referenced = (it for each in list_references(document) for it in self._index.find(each))
            found += dict.fromkeys(it for it in referenced if it not in found)
        return found

    def _describe_edits(self, candidate: Candidate) -> Iterator[Document]:
        """Yield a digest of the patches and other edits in a kustomization that cannot be fully built."""
        checkout, deployer, plan = self._finder.checkout, candidate.deployer, candidate.plan
        # If only an included kustomization is left out, the build shows the generated ConfigMaps.
        ignored = _FIELDS_WITHOUT_EDITS if plan.errors else (*_FIELDS_WITHOUT_EDITS, "configmapgenerator")
        for document in [deployer.document] if deployer else checkout.documents(candidate.path):
            fields = deployer.edits if deployer else document.value
            edits = {key: it for key, it in fields.items() if key.lower() not in ignored}
            named = {resolve_path(posixpath.dirname(plan.path), it) for it in walk_strings(edits)}
            files = (
                it
                for it in sorted(plan.inputs - plan.resources - self._unbuilt)
                if not named.isdisjoint((it, *parent_paths(it)))
            )
            if edits:
                digest = text_digest(repr([edits, *map(checkout.peek, files)]))
                yield Document(candidate.path, {"unbuiltEdits": digest}, document.locator)

    def _describe_source(self, candidate: Candidate) -> Iterator[Document]:
        """Yield the settings that decide what a Flux or Argo CD object reads and where it deploys."""
        assert candidate.deployer is not None
        deployer, checkout = candidate.deployer, self._finder.checkout
        document = deployer.document
        spec = {it: get_field(document.value, "spec", it) for it in _DEPLOYER_FIELDS}
        spec |= {it: deployer.options.get(it) for it in ("repoURL", "targetRevision")}
        # If several sources of an Application define an object, the last one wins.
        spec["otherSources"] = [
            it for it in as_list(get_field(document.value, "spec", "sources")) if it is not deployer.options
        ]
        spec["filesWithVariables"] = sorted(
            copy.path
            for it in as_list(get_field(deployer.options, "postBuild", "substituteFrom"))
            for copy in self._index.find(
                Reference(
                    str(get_field(it, "kind")).lower(), document.ref.namespace, str(get_field(it, "name"))
                )
            )
            if copy in self._written
        )
        yield replace(document, value={**document.value, "spec": spec})
        directories = {it for path in candidate.plan.inputs for it in parent_paths(path)}
        for path in (
            (posixpath.join(it, ".sourceignore") for it in sorted(directories))
            if deployer.kind == "flux"
            else ()
        ):
            if rules := re.findall(r"(?m)^[^#\s].*", checkout.peek(path).decode(errors="replace")):
                yield Document(path, {"rules": "\n".join(rules)}, document.locator)


def _title(document: Document) -> str:
    return (
        f"{document.ref.kind} {document.ref.name}"
        if document.ref.kind and document.ref.name
        else document.path
    )


def _content(document: Document) -> Any:
    """Return the parts of an object that can affect an agent."""
    value = {key: it for key, it in document.value.items() if key not in ("apiVersion", "status")}
    if document.ref.kind:
        value["metadata"] = {"annotations": get_field(value, "metadata", "annotations") or None}
    if spec := as_mapping(value.get("spec")):
        value["spec"] = {key: it for key, it in spec.items() if key not in _SCHEDULING_FIELDS}
    return value


def _compare(name: str, before: _Copies, after: _Copies) -> Change | None:
    old, new = ([(place, _content(it)) for place, it in side] for side in (before, after))
    old_places, new_places = (
        {it for it, _ in side if it.startswith((_INCLUDED, _BUILT))} for side in (old, new)
    )
    # A copy that only moves to another file is unchanged, but two files that swap their content are not.
    removed, added = (
        [
            value
            for path, value in side
            if value not in ([it for at, it in other if at == path] or [it for _, it in other])
        ]
        for side, other in ((old, new), (new, old))
    )
    if not removed and not added and old_places == new_places:
        return None
    # If only one version has a copy, compare it with the manifest.
    old_lines = _list_lines(removed or [it for _, it in old[:1] if added])
    new_lines = _list_lines(added or [it for _, it in new[:1] if removed])
    if before and after:
        old_lines |= {it: it for it in sorted(old_places)}
        new_lines |= {it: it for it in sorted(new_places)}
    lines = [f"-{shown}" for line, shown in old_lines.items() if line not in new_lines]
    lines += [f"+{shown}" for line, shown in new_lines.items() if line not in old_lines]
    kind = ChangeKind.CHANGED if before and after else ChangeKind.ADDED if after else ChangeKind.REMOVED
    note = "the agent depends on this object or file, and the effect of the change is unknown"
    return replace(_widening(name, kind, note), patches=(Patch("", kind, tuple(lines)),) if lines else ())


def _list_lines(values: Iterable[Any]) -> dict[str, str]:
    """Format objects as `field: line` strings, and map each string to a copy with credentials hidden."""
    lines = {}
    for field, text in (it for value in values for it in flatten(key_by_name(value)) if it[1] != "{}"):
        parts = reveal(text).rstrip("\n").split("\n")
        for line, shown in zip(parts, redact_lines(parts), strict=True):
            name, value = field.removesuffix(".value"), line
            if len(parts) > 1 and (entry := re.match(r"""[\s"'-]*([\w.-]+)["']?\s*[:=]\s*(.+)""", line)):
                name, value = entry.groups()
            name = "" if _NAMES_AN_OBJECT.search(name) else name.rpartition(".")[2]
            lines[f"{field}: {line}"] = f"{field}: {REDACTED if may_be_credential(name, value) else shown}"
    return lines
