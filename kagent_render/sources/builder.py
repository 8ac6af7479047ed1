"""Build entry points, to obtain the objects that the deployer would apply."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath, Severity, SourcePosition
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document
from kagent_render.manifests.config import EntryPoint
from kagent_render.manifests.objects import as_mapping, get_field, is_input, is_primary, walk_fields
from kagent_render.sources.built import (
    BuildError,
    SourceTrace,
    build_diagnostic,
    may_be_source,
    parse_built,
    with_metadata,
)
from kagent_render.sources.checkout import is_within, parent_paths
from kagent_render.sources.entrypoints import Candidate, Finder
from kagent_render.sources.helm import ChartBuild
from kagent_render.sources.kustomize import ORIGIN_ANNOTATION, BuildPlan, run_kustomize
from kagent_render.sources.parsing import (
    may_contain_input,
    mentions_deployer,
)
from kagent_render.sources.substitution import MARKER_PREFIX, Variables, load_variables, take_unresolved

_VARIABLE_TYPE: Final = re.compile(r"^(?:apiVersion|kind): .*\$\{", re.MULTILINE)
"""Matches a built object whose type is known only after Flux has substituted its variables."""
_HASHED_NAME: Final = re.compile(r"(.+)-[24-9bcdfghkmt]{10}")
"""Matches a name to which a kustomize generator has added a hash."""


class Builder:
    """Builds entry points, including any deployers that they deploy, and collects the results.

    `is_relevant` returns whether a kustomization includes objects that the caller needs. `consumed`
    collects the repository paths of the manifests, patches and templates that the builds have used.
    """

    def __init__(self, finder: Finder, is_relevant: Callable[[BuildPlan], bool]) -> None:
        self.entrypoints: list[EntryPoint] = []
        self.diagnostics: list[Diagnostic] = []
        self.consumed: set[str] = set()
        self._finder = finder
        self._checkout = finder.checkout
        self._is_relevant = is_relevant
        self._outputs: dict[str, list[tuple[str, str]]] = {}

    def leads_to_input(self, candidate: Candidate) -> bool:
        """Return whether building `candidate` may produce objects that the caller needs, such as Agents.

        The objects can also come from a Flux Kustomization or Argo CD Application that `candidate` deploys.
        If one of those has a `${variable}` in its `path`, its contents are unknown, so the result is True.
        """
        plans = [it.plan for it in self._finder.descend(candidate)]
        return any(map(self._is_relevant, plans)) or any("${" in it.path for it in plans[1:])

    def add(self, candidate: Candidate, peers: Sequence[Candidate] = (), *, listed: bool = False) -> None:
        """Build a candidate and the deployers that it deploys.

        `peers` are other candidates in which to look for the ConfigMaps that hold Flux variables. If `listed`
        is true, a failure to build `candidate` is an error even if it includes no agents.
        """
        seen: set[object] = set()
        pending: list[tuple[Candidate, Sequence[Candidate], tuple[object, ...]]] = [(candidate, peers, ())]
        while pending:
            current, context, parents = pending.pop(0)
            documents = self._add_one(current, context, listed=listed and current is candidate)
            children = (
                self._finder.children(current)
                if documents is None
                else [it for it in self._finder.deployers_among(documents) if not self._finder.is_foreign(it)]
            )
            chain = (*parents, current.identity)
            for child in children:
                key = child.identity, repr(child.deployer and child.deployer.document.value)
                is_new = child.identity not in chain and key not in seen
                matters = MARKER_PREFIX in child.plan.path or self.leads_to_input(child)
                if is_new and matters:
                    seen.add(key)
                    pending.append((child, (current, *children, *context), chain))

    def add_chart(self, chart: ChartBuild, directory: str) -> None:
        """Build the Helm chart in a directory of the repository."""
        path, values = self._checkout.to_project(directory), ", ".join(chart.entry.values)
        label = f"{path} ({values})" if values else path
        try:
            documents = chart.run(directory, label)
        except BuildError as error:
            self.diagnostics += error.diagnostics
            documents = []
        # If the project lies inside the chart, its other files are ordinary manifests.
        holds_project = is_within(self._checkout.root, directory)
        self.consumed.update(
            it for it in chart.inputs if not holds_project or self._checkout.find_chart(it) is not None
        )
        inputs = frozenset(map(self._checkout.to_project, chart.inputs))
        files = tuple(map(self._checkout.to_project, chart.values))
        self.entrypoints.append(EntryPoint("helm", path, label, tuple(documents), inputs, values=files))

    def _add_one(
        self, candidate: Candidate, context: Sequence[Candidate], *, listed: bool
    ) -> list[Document] | None:
        """Record the result of one build, and return its objects, or None if it failed."""
        plan, deployer = candidate.plan, candidate.deployer
        path = self._checkout.to_project(candidate.path if deployer else posixpath.dirname(candidate.path))
        kind = deployer.kind if deployer else "kustomize"
        label = f"{path} ({deployer.document.ref.name})" if deployer else path
        inputs = {candidate.path, *plan.inputs}
        self.consumed |= plan.inputs
        documents: list[Document] | None = None
        # Skip unrelated parts that cannot be built, unless that leaves nothing of a listed entry point.
        self.diagnostics += plan.omitted if listed and not plan.resources else map(as_skipped, plan.omitted)
        try:
            documents = self._build(candidate, context, inputs, label)
        except BuildError as error:
            # A parent that transforms its resources may pass patches or variables to the deployers below it,
            # so its failure affects their agents too.
            affected = self._finder.descend(candidate) if plan.transforms else [candidate]
            required = listed or any(self._finder.has_agents(it.plan) for it in affected)
            self.diagnostics += error.diagnostics if required else map(as_skipped, error.diagnostics)
        self.entrypoints.append(
            EntryPoint(
                kind,
                path,
                label,
                tuple(_expose_unresolved(it) for it in documents or () if is_input(it)),
                frozenset(map(self._checkout.to_project, inputs)),
                tuple(
                    self._checkout.to_project(it)
                    for it in plan.patches
                    if it not in plan.rewritten and it != candidate.path
                ),
                deployer.origin if deployer else "",
                substitutes=bool(deployer and any(as_mapping(deployer.options.get("postBuild")).values())),
            )
        )
        return documents

    def _build(
        self, candidate: Candidate, context: Sequence[Candidate], inputs: set[str], label: str
    ) -> list[Document]:
        plan, deployer = candidate.plan, candidate.deployer
        problems = [it for path in sorted(plan.resources) for it in self._finder.parse(path).diagnostics]
        self.diagnostics += problems
        if errors := [*plan.errors, *(it for it in problems if it.is_error)]:
            raise BuildError(*errors)
        if deployer and MARKER_PREFIX in plan.path:
            hint = "define the variable in `postBuild.substitute` of the parent Kustomization"
            raise BuildError(
                deployer.report(("path",), "the path has a variable whose value is unknown", hint)
            )
        variables = None
        post_build = as_mapping(deployer.options.get("postBuild")) if deployer else {}
        if post_build and (plan.transforms or any(b"$" in self._checkout.peek(it) for it in plan.resources)):
            variables = load_variables(
                post_build, lambda kind, name: self._find_variables(candidate, context, inputs, (kind, name))
            )
        documents = self._read_objects(candidate, variables, label)
        return [deployer.finish(it) for it in documents] if deployer else documents

    def _read_objects(self, candidate: Candidate, variables: Variables | None, label: str) -> list[Document]:
        """Return a candidate's input objects and deployers. kustomize runs only if it would change them."""
        plan = candidate.plan
        documents: list[Document] = []
        if not plan.transforms and variables is None:
            for path in sorted(plan.resources):
                documents += self._finder.parse(path).documents
                documents += dict.fromkeys(
                    it.deployer.document for it in self._finder.candidates(path) if it.deployer
                )
            return documents
        if (key := repr(plan.rewritten)) not in self._outputs:
            self._outputs[key] = list(run_kustomize(self._checkout, plan, self._finder.position(candidate)))
        for origin, text in self._outputs[key]:
            if (
                may_contain_input(data := text.encode())
                or mentions_deployer(data)
                or _VARIABLE_TYPE.search(text)
            ):
                for built in self._substitute(
                    text, self._checkout.to_project(origin or candidate.path), variables
                ):
                    traced = _without_origin(built if origin else self._guess_source(plan, built))
                    documents.append(SourceTrace(self._checkout, traced, plan.patches, label).attach())
        return _mark_hashed_secrets(plan, documents)

    def _substitute(self, text: str, path: str, variables: Variables | None) -> list[Document]:
        documents = [
            it
            for it in parse_built(text, path)
            if is_input(it) or mentions_deployer(it.ref.api_version.encode()) or _VARIABLE_TYPE.search(text)
        ]
        if not variables or "$" not in text or not any(map(variables.applies_to, documents)):
            return documents
        variables.assumed.clear()
        documents = parse_built(variables.substitute(text), path)
        for name, source in variables.assumed.items() if any(map(is_primary, documents)) else ():
            message = f"{source} is not in the repository, and may override the variable `{name}`"
            hint = "record that object in `.kagent/external/`; for a Secret, only its key names are needed"
            diagnostic = build_diagnostic(
                Reason.VARIABLE_UNRESOLVED, SourcePosition(path, 1, 1), message, hint
            )
            self.diagnostics.append(replace(diagnostic, severity=Severity.WARNING))
        return documents

    def _guess_source(self, plan: BuildPlan, built: Document) -> Document:
        """Find a built object's file by its kind and name, if a patch removed the origin annotation."""
        written = (it for path in sorted(plan.resources) for it in self._finder.parse(path).documents)
        return replace(built, path=next((it.path for it in written if may_be_source(it, built)), built.path))

    def _find_variables(
        self, candidate: Candidate, context: Sequence[Candidate], inputs: set[str], wanted: tuple[str, str]
    ) -> Document | None:
        """Find the ConfigMap or Secret of a `substituteFrom` entry, and add its files to `inputs`.

        An object that is deployed along with the Kustomization is preferred. Otherwise, the file that is
        closest to the Kustomization is used, because each cluster usually has its own copy.
        """
        namespace = candidate.deployer.document.ref.namespace if candidate.deployer else None

        def matches(it: Document) -> bool:
            return (it.ref.kind, it.ref.name) == wanted and (
                not namespace or it.ref.namespace in (None, namespace)
            )

        def closeness(path: str) -> int:
            return len(set(parent_paths(path)) & set(parent_paths(candidate.path)))

        found: list[tuple[int, Document]] = []
        for other in (*context, candidate):
            if not other.plan.errors and self._finder.defines(other.plan, {wanted[1]}):
                inputs |= other.plan.inputs
                found += (
                    (closeness(other.path), it) for it in self._read_objects(other, None, "") if matches(it)
                )
        if not found:
            written = [
                (self._checkout.to_repository(it.path), it)
                for it in self._finder.search(wanted[1])
                if matches(it)
            ]
            inputs.update(path for path, _ in written)
            found = [(closeness(path), it) for path, it in written]
        best = [it for score, it in found if score == max(score for score, _ in found)]
        for other_copy in best[1:]:
            if other_copy.value.get("data") != best[0].value.get("data"):
                message = (
                    f"{wanted[0]} `{wanted[1]}` differs between `{best[0].path}` and `{other_copy.path}`"
                )
                hint = "list the kustomization that deploys this file and its variables in `spec.entrypoints`"
                position = self._finder.position(candidate)
                raise BuildError(build_diagnostic(Reason.VARIABLE_UNRESOLVED, position, message, hint))
        return best[0] if best else None


def _without_origin(document: Document) -> Document:
    annotations = as_mapping(get_field(document.value, "metadata", "annotations"))
    if ORIGIN_ANNOTATION not in annotations:
        return document
    kept = {key: value for key, value in annotations.items() if key != ORIGIN_ANNOTATION}
    document = with_metadata(document, {"annotations": kept})
    if not kept:
        del document.value["metadata"]["annotations"]
    return document


def _mark_hashed_secrets(plan: BuildPlan, documents: list[Document]) -> list[Document]:
    """Record the fields that name a generated Secret whose name depends on the content of files.

    Such files are often ignored by Git or encrypted, so the name would differ between a working tree, a
    commit and the cluster. The fields are reported as errors when the object is validated.
    """
    names = []
    for ref in (it.ref for it in documents if plan.file_secrets and it.ref.kind == "Secret"):
        if match := _HASHED_NAME.fullmatch(ref.name or ""):
            # The name may also have a prefix or suffix, so the longest match identifies the generator.
            generators = [it for it in sorted(plan.generated) if it in match[1]]
            if max(generators, key=len, default=None) in plan.file_secrets:
                names.append(match[0])

    def mark(document: Document) -> Document:
        fields = [at for at, text in walk_fields(document.value) if any(name in text for name in names)]
        if fields and is_primary(document) and isinstance(document.locator, SourceTrace):
            return replace(document.locator, hashed_secrets=fields).attach()
        return document

    return list(map(mark, documents)) if names else documents


def _expose_unresolved(document: Document) -> Document:
    """Replace the markers of unresolved Flux variables with `${...}`, and record the affected fields.

    The fields are reported as errors when the object is validated. See `substitution.py` for the markers.
    """
    if not isinstance(document.locator, SourceTrace) or MARKER_PREFIX not in repr(document.value):
        return document
    found: list[tuple[FieldPath, str]] = []
    built = replace(document, value=take_unresolved(document.value, found))
    return replace(document.locator, built=built, unresolved=found).attach()


def as_skipped(error: Diagnostic, severity: Severity = Severity.WARNING) -> Diagnostic:
    """Convert the error of a build that defines no agents into a diagnostic that does not stop the render."""
    message = f"skipped manifests that cannot be built: {error.message}"
    return replace(error, reason=Reason.SOURCE_SKIPPED, severity=severity, message=message)
