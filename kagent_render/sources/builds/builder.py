"""Run a project's kustomize and Helm builds, to obtain the objects that Flux or Argo CD would apply."""

from __future__ import annotations

import posixpath
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import lru_cache

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath, Severity, SourcePosition
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.redaction import sanitize_text
from kagent_render.common.formats.document import Document, as_list, as_mapping
from kagent_render.common.formats.yaml_reader import YAMLInvalidError, read_yaml
from kagent_render.manifests.config import EntryPoint
from kagent_render.manifests.objects import get_field, is_collected, is_primary, walk_fields
from kagent_render.sources.builds.built import (
    BuildError,
    SourceTrace,
    build_diagnostic,
    parse_built,
)
from kagent_render.sources.builds.deployers import check_scanned_files
from kagent_render.sources.builds.entrypoints import Candidate, Finder
from kagent_render.sources.builds.helm import ChartBuild
from kagent_render.sources.builds.kustomize import BuildPlan, KustomizeBuild, check_images
from kagent_render.sources.builds.secrets import NAME_HASH
from kagent_render.sources.builds.substitution import (
    MARKER_PREFIX,
    Variables,
    list_variables,
    load_variables,
    mark_emptied,
    read_markers,
    take_unresolved,
)
from kagent_render.sources.files.checkout import is_within, parent_paths
from kagent_render.sources.files.parsing import (
    may_contain_input,
    may_contain_variable,
    mentions_deployer,
)


@dataclass
class _Result:
    """The results so far of one build. See `EntryPoint` for the attributes."""

    label: str
    inputs: set[str]
    variable_files: list[str] = field(default_factory=list)


class Builder:
    """Builds entry points, and any Flux or Argo CD objects that they deploy, and collects the results.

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
        self._builds: dict[str, KustomizeBuild] = {}

    def _keeps(self, document: Document) -> bool:
        return self._finder.for_inventory or is_collected(document)

    def leads_to_input(self, candidate: Candidate) -> bool:
        """Return whether building `candidate` may produce objects that the caller needs, such as Agents.

        The objects can also come from a Flux Kustomization or Argo CD Application that `candidate` deploys.
        If one of those has a `${variable}` in its `path`, its contents are unknown, so the result is True.
        """
        plans = [reached.plan for reached in self._finder.descend(candidate)]
        return any(map(self._is_relevant, plans)) or any("${" in plan.path for plan in plans[1:])

    def add(self, candidate: Candidate, peers: Sequence[Candidate] = (), *, listed: bool = False) -> None:
        """Build `candidate`, and then any Flux Kustomizations and Argo CD Applications that it deploys.

        `peers` are other entry points in which to look for the ConfigMaps that hold Flux variables. If
        `listed` is true, a failure to build `candidate` is an error even if it includes no agents.
        """
        seen: set[object] = set()
        pending: list[tuple[Candidate, Sequence[Candidate], tuple[object, ...]]] = [(candidate, peers, ())]
        while pending:
            current, context, parents = pending.pop(0)
            documents = self.add_one(current, context, listed=listed and current is candidate)
            children = (
                self._finder.children(current)
                if documents is None
                else [
                    child
                    for child in self._finder.deployers_among(documents)
                    if not self._finder.is_foreign(child)
                ]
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
        path = self._checkout.to_project(directory)
        try:
            documents = chart.run_for_locks()
        except BuildError as error:
            self.diagnostics += error.diagnostics
            documents = []
        # If the project lies inside the chart, its other files are ordinary manifests.
        holds_project = is_within(self._checkout.project_path, directory)
        self.consumed.update(
            path for path in chart.inputs if not holds_project or self._checkout.find_chart(path) is not None
        )
        inputs = frozenset(map(self._checkout.to_project, chart.inputs))
        files = tuple(map(self._checkout.to_project, chart.release.values_files))
        used = tuple(filter(self._keeps, documents))
        self.entrypoints.append(
            EntryPoint("helm", path, chart.label, used, inputs, values=files, chart_objects=tuple(documents))
        )

    def add_one(
        self, candidate: Candidate, context: Sequence[Candidate], *, listed: bool
    ) -> list[Document] | None:
        """Record the result of one build, and return its objects, or None if it failed."""
        plan, deployer = candidate.plan, candidate.deployer
        path = self._checkout.to_project(candidate.path if deployer else posixpath.dirname(candidate.path))
        kind = deployer.kind if deployer else "kustomize"
        label = f"{path} ({deployer.document.ref.name})" if deployer else path
        result = _Result(label, {candidate.path, *plan.inputs})
        self.consumed |= plan.inputs
        documents: list[Document] | None = None
        # Skip unrelated parts that cannot be built, unless that leaves nothing of a listed entry point.
        self.diagnostics += plan.omitted if listed and not plan.resources else map(as_skipped, plan.omitted)
        try:
            documents = self._build(candidate, context, result)
        except BuildError as error:
            # A parent that transforms its resources may pass patches or variables to the deployers below it,
            # so its failure affects their agents too.
            affected = self._finder.descend(candidate) if plan.transforms else [candidate]
            required = listed or any(self._finder.has_agents(reached.plan) for reached in affected)
            self.diagnostics += error.diagnostics if required else map(as_skipped, error.diagnostics)
        self.entrypoints.append(
            EntryPoint(
                kind,
                path,
                label,
                tuple(_expose_unresolved(document) for document in documents or () if self._keeps(document)),
                frozenset(map(self._checkout.to_project, result.inputs)),
                tuple(
                    self._checkout.to_project(patch)
                    for patch in plan.patches
                    if patch not in plan.rewritten and patch != candidate.path
                ),
                substitutes=bool(deployer and any(as_mapping(deployer.options.get("postBuild")).values())),
                variable_files=tuple(result.variable_files),
            )
        )
        return documents

    def _build(self, candidate: Candidate, context: Sequence[Candidate], result: _Result) -> list[Document]:
        plan, deployer = candidate.plan, candidate.deployer
        problems = [
            problem for path in sorted(plan.resources) for problem in self._finder.parse(path).diagnostics
        ]
        self.diagnostics += problems
        if errors := [*plan.errors, *(problem for problem in problems if problem.is_error)]:
            raise BuildError(*errors)
        if deployer and MARKER_PREFIX in plan.path:
            hint = "define the variable in `postBuild.substitute` of the parent Kustomization"
            raise BuildError(
                deployer.report(("path",), "`spec.path` uses a variable whose value is unknown", hint)
            )
        if deployer is None:
            return self._read_objects(candidate, None, result)
        variables = load_variables(
            as_mapping(deployer.options.get("postBuild")),
            lambda kind, name: self._find_variables(candidate, context, result, (kind, name)),
        )
        for name in variables.invalid_names:
            message = f"the variable name `{sanitize_text(name)}` is invalid, so Flux applies nothing"
            hint = "use only letters, digits and `_` in `substitute` and in the objects of `substituteFrom`"
            raise BuildError(
                build_diagnostic(Reason.BUILD_FAILED, self._finder.position(candidate), message, hint)
            )
        if self._finder.has_agents(plan):
            self.diagnostics += check_scanned_files(self._checkout, deployer, plan)
        documents = map(deployer.finish, self._read_objects(candidate, variables, result))
        return [document for document in documents if not deployer.skips(document)]

    def _read_objects(
        self, candidate: Candidate, variables: Variables | None, result: _Result
    ) -> list[Document]:
        """Return the relevant objects of a build. kustomize is skipped if it would only concatenate files."""
        plan = candidate.plan
        written = [document for path in sorted(plan.resources) for document in self._read_file(path)]
        if variables == Variables():
            variables = None
        is_plain_argocd = candidate.deployer and candidate.deployer.kind == "argocd" and plan.scanned
        # Of a duplicate key, as after a missing `---`, we would read the last value, whereas kustomize fails.
        is_doubtful = (
            self._finder.for_inventory
            and not (is_plain_argocd or plan.transforms)
            and any(map(self._may_have_duplicate_key, plan.resources))
        )
        if not (plan.transforms or is_doubtful or (variables and self._may_have_variables(plan))):
            return [document for document in written if is_plain_argocd or not _is_local_config(document)]
        return self._build_objects(candidate, written, variables, result.label)

    def _build_objects(
        self, candidate: Candidate, written: Sequence[Document], variables: Variables | None, label: str
    ) -> list[Document]:
        """Run kustomize, and trace each object that it builds back to the file in which it is `written`."""
        plan, documents = candidate.plan, []
        if (key := repr(plan.rewritten)) not in self._builds:
            self._builds[key] = KustomizeBuild(self._checkout, plan, self._finder.position(candidate))
        build, sources = self._builds[key], self._index_sources(plan, written)
        if self._finder.for_inventory and any(build.texts) and not all(build.texts):
            message = "an object is left out, because the build copies the value of a Secret into it"
            self._warn(
                Reason.BUILD_UNSUPPORTED,
                self._finder.position(candidate),
                message,
                "refer to the Secret by name",
                "kind",
            )
        for index, text in enumerate(build.texts):
            for built in self._parse(text, candidate, variables):
                # Files have the name with its variables. Asking kustomize for the file takes another build.
                ref = next(iter(parse_built(text, "")), built).ref if variables and "$" in text else built.ref
                name = NAME_HASH.sub("", ref.name or "")
                paths = sources[ref.kind, ref.namespace, name] or sources[ref.kind, "*", name]
                if not paths and self._finder.for_inventory:
                    paths = _list_files_of_kind(written, ref.kind)
                if len(paths) == 1:
                    path = paths[0]
                else:
                    path = self._checkout.to_project(build.origins[index] or candidate.path)
                trace = SourceTrace(self._checkout, replace(built, path=path), plan.patches, label)
                documents.append(trace.attach())
                if variables and "${" in text and is_primary(built):
                    self._check_sources(variables, text, path)
        self.diagnostics += check_images(
            self._checkout, plan, list(filter(is_primary, documents)), build.texts
        )
        return _mark_hashed_secrets(plan, documents)

    def _may_have_duplicate_key(self, path: str) -> bool:
        data, documents = self._checkout.peek(path), self._checkout.documents(path)
        # Parsing again is slow, so of other applications' files we only count the objects.
        if any(map(is_primary, documents)):
            return not _is_strict_yaml(data)
        return 0 < len(documents) < data.count(b"\nkind: ")

    def _may_have_variables(self, plan: BuildPlan) -> bool:
        return plan.transforms or any(
            may_contain_variable(self._checkout.peek(path)) for path in plan.resources
        )

    def _read_file(self, path: str) -> list[Document]:
        if self._finder.for_inventory:
            return self._checkout.documents(path)
        deployers = dict.fromkeys(
            candidate.deployer.document for candidate in self._finder.candidates(path) if candidate.deployer
        )
        return [*self._finder.parse(path).documents, *deployers]

    def _index_sources(
        self, plan: BuildPlan, written: Sequence[Document]
    ) -> defaultdict[tuple[str, str | None, object], list[str]]:
        """Map (kind, namespace or `*`, name) to the files that define or generate that object."""
        sources: defaultdict[tuple[str, str | None, object], list[str]] = defaultdict(list)
        for document in written:
            for namespace in (document.ref.namespace, "*"):
                sources[document.ref.kind, namespace, document.ref.name].append(document.path)
        for path, values in plan.rewritten.items():
            for kind in ("ConfigMap", "Secret"):
                for generator in as_list(get_field(values, 0, f"{kind.lower()}generator")):
                    sources[kind, "*", str(get_field(generator, "name"))].append(
                        self._checkout.to_project(path)
                    )
        return sources

    def _parse(self, text: str, candidate: Candidate, variables: Variables | None) -> list[Document]:
        """Substitute Flux variables in a built object, and parse it if the renderer needs its kind."""
        path, documents = self._checkout.to_project(candidate.path), None
        if variables and "$" in text and any(map(variables.applies_to, before := parse_built(text, path))):
            text = variables.substitute(text)
            documents = [
                replace(document, value=mark_emptied(before[0].value, document.value))
                for document in parse_built(text, path)
            ]
            self._check_substituted(documents, candidate, variables)
        if documents is None:
            data = text.encode()
            is_wanted = self._finder.for_inventory or may_contain_input(data) or mentions_deployer(data)
            documents = parse_built(text, path) if is_wanted else []
        return [
            document
            for document in documents
            if self._keeps(document) or mentions_deployer(document.ref.api_version.encode())
        ]

    def _check_substituted(
        self, documents: Sequence[Document], candidate: Candidate, variables: Variables
    ) -> None:
        """Warn about unresolved Flux variables that could make Flux fail or obscure an object's kind."""
        position = self._finder.position(candidate)
        for document in documents:
            title = sanitize_text(f"{document.ref.kind} {document.ref.name}")
            for problem in read_markers(
                " ".join([document.ref.api_version, document.ref.kind, *document.value])
            ):
                message = f"cannot tell whether an object in this build is an agent, because {problem}"
                hint = "do not use variables in an object's `apiVersion`, `kind` or top-level keys"
                self._warn(Reason.VARIABLE_UNRESOLVED, position, message, hint, "kind")
            if not is_primary(document):
                for problem in sorted(variables.undefined.intersection(read_markers(repr(document.value)))):
                    message = (
                        f"in `{title}`, {problem}, so Flux 1.9 will apply nothing from this Kustomization"
                    )
                    self._warn(
                        Reason.BUILD_FAILED, position, message, "define the variable, or escape `${` as `$${`"
                    )

    def _check_sources(self, variables: Variables, text: str, path: str) -> None:
        """Warn if a ConfigMap or Secret outside the repository may override an object's Flux variables."""
        for name in sorted(list_variables(text)):
            fallback = None if name in variables.values else next(iter(variables.optional), None)
            if source := variables.overridable.get(name, fallback):
                message = f"{source} is not in the repository, and may override the variable `{name}`"
                hint = "save its manifest in `.kagent/external/`; for a Secret, only the key names are needed"
                self._warn(Reason.VARIABLE_UNRESOLVED, SourcePosition(path, 1, 1), message, hint)

    def _warn(
        self, reason: Reason, position: SourcePosition, message: str, hint: str, at: str | None = None
    ) -> None:
        diagnostic = build_diagnostic(reason, position, message, hint)
        self.diagnostics.append(replace(diagnostic, severity=Severity.WARNING, field=at))

    def _find_variables(
        self, candidate: Candidate, context: Sequence[Candidate], result: _Result, wanted: tuple[str, str]
    ) -> Document | None:
        """Return the ConfigMap or Secret that a `substituteFrom` entry names, and whether it is deployed.

        If there are several copies, prefer one that is deployed with the Kustomization, then any that is
        deployed. Among equals, prefer the file nearest the Kustomization, because each cluster may have its
        own. The files that were read are added to `result`.
        """
        namespace = candidate.deployer.document.ref.namespace if candidate.deployer else None

        def matches(document: Document) -> bool:
            return (document.ref.kind, document.ref.name) == wanted and (
                not namespace or document.ref.namespace in (None, namespace)
            )

        def closeness(path: str) -> int:
            return len(set(parent_paths(path)) & set(parent_paths(candidate.path)))

        def build(others: Iterable[Candidate]) -> Iterator[tuple[int, Document]]:
            for other in others:
                if not other.plan.errors and self._finder.defines(other.plan, {wanted[1]}):
                    result.inputs.update(other.plan.inputs)
                    try:
                        documents = self._read_objects(other, None, _Result("", set()))
                    except BuildError:
                        # The inventory reports that build on its own. A lock must not guess its variables.
                        if self._finder.for_inventory:
                            continue
                        raise
                    yield from (
                        (closeness(other.path), document) for document in documents if matches(document)
                    )

        deployed = list(build((*context, candidate))) or list(
            build(peer for peer in self._finder.all_candidates if peer.deployer)
        )
        written = () if deployed else filter(matches, self._finder.search(wanted[1]))
        copies = [(self._checkout.to_repository(document.path), document) for document in written]
        result.inputs.update(path for path, _ in copies)
        found = deployed or [(closeness(path), document) for path, document in copies]
        best = [document for score, document in found if score == max(score for score, _ in found)]
        if self._may_have_variables(candidate.plan):
            for other_copy in best[1:]:
                if other_copy.value.get("data") != best[0].value.get("data"):
                    message = (
                        f"{wanted[0]} `{wanted[1]}` is defined differently in `{best[0].path}`"
                        f" and `{other_copy.path}`"
                    )
                    hint = (
                        "add the kustomization that deploys this file and the right copy"
                        " to `spec.entrypoints`"
                    )
                    position = self._finder.position(candidate)
                    raise BuildError(build_diagnostic(Reason.VARIABLE_UNRESOLVED, position, message, hint))
        result.variable_files += [document.path for document in best[:1]]
        return best[0] if best else None


def _list_files_of_kind(written: Sequence[Document], kind: str) -> list[str]:
    """Return the files from which a renamed object may come. A generator can make ConfigMaps and Secrets."""
    if kind in ("ConfigMap", "Secret"):
        return []
    return sorted({document.path for document in written if document.ref.kind == kind})


@lru_cache(maxsize=4096)
def _is_strict_yaml(data: bytes) -> bool:
    try:
        read_yaml(data)
    except YAMLInvalidError:
        return False
    return True


def _is_local_config(document: Document) -> bool:
    """Return whether kustomize leaves an object out of its output."""
    return get_field(document.value, "metadata", "annotations", "config.kubernetes.io/local-config") not in (
        None,
        "false",
    )


def _mark_hashed_secrets(plan: BuildPlan, documents: list[Document]) -> list[Document]:
    """Record the fields that name a generated Secret whose name depends on the content of files.

    Such files are often ignored by Git or encrypted, so the name would differ between a working tree, a
    commit and the cluster. The fields are reported as errors when the object is validated.
    """
    names = []
    for ref in (
        document.ref for document in documents if plan.file_secrets and document.ref.kind == "Secret"
    ):
        if NAME_HASH.search(name := ref.name or ""):
            # The name may also have a prefix or suffix, so the longest match identifies the generator.
            generators = [
                generator for generator in sorted(plan.generated) if generator in NAME_HASH.sub("", name)
            ]
            if max(generators, key=len, default=None) in plan.file_secrets:
                names.append(name)

    def mark(document: Document) -> Document:
        fields = [at for at, text in walk_fields(document.value) if any(name in text for name in names)]
        if fields and is_primary(document) and isinstance(document.locator, SourceTrace):
            return replace(document.locator, hashed_secrets=fields).attach()
        return document

    return list(map(mark, documents)) if names else documents


def _expose_unresolved(document: Document) -> Document:
    """Replace the markers of unresolved Flux variables with `${NAME...}`, and record the affected fields.

    The fields are reported as errors when the object is validated. `substitution.py` adds the placeholders.
    """
    if not isinstance(document.locator, SourceTrace) or MARKER_PREFIX not in repr(document.value):
        return document
    found: list[tuple[FieldPath, str]] = []
    built = replace(document, value=take_unresolved(document.value, found))
    return replace(document.locator, built=built, unresolved=found).attach()


def as_skipped(error: Diagnostic, severity: Severity = Severity.WARNING) -> Diagnostic:
    """Downgrade to `severity` the error of a build that has no agents, so that rendering can continue."""
    message = f"skipped manifests that cannot be built: {error.message}"
    return replace(error, reason=Reason.SOURCE_SKIPPED, severity=severity, message=message)
