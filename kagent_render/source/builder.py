"""Build entry points, to obtain the objects that the deployer would apply.

`build_project` combines those objects with the files that no entry point reaches. See
`docs/reference/inputs.md` for the rules.
"""

from __future__ import annotations

import posixpath
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final

from kagent_render.diagnostics.model import Diagnostic, FieldPath, Severity, SourcePosition
from kagent_render.diagnostics.reasons import Reason
from kagent_render.formats.document import Document
from kagent_render.fs import CONFIG_FILE
from kagent_render.source.built import (
    BuildError,
    EntryPoint,
    SourceTrace,
    build_diagnostic,
    may_be_source,
    parse_built,
    with_metadata,
)
from kagent_render.source.checkout import Checkout, is_within, parent_paths, resolve_path
from kagent_render.source.config import EntryPointConfig, RenderConfig, compile_filter
from kagent_render.source.entrypoints import Candidate, Finder
from kagent_render.source.helm import ChartBuild
from kagent_render.source.kustomize import ORIGIN_ANNOTATION, BuildPlan, run_kustomize
from kagent_render.source.objects import (
    ParsedFile,
    as_mapping,
    find_config_map_names,
    get_field,
    is_input,
    is_primary,
    may_contain_input,
    mentions_deployer,
)
from kagent_render.source.substitution import MARKER_PREFIX, Variables, load_variables, take_unresolved

_NOUNS: Final = {"kustomize": "kustomization", "flux": "Flux Kustomization", "argocd": "Argo CD Application"}


class Builder:
    """Builds candidates and the deployers below them, and collects the results.

    `is_relevant` decides whether a kustomization includes something that is worth building.
    """

    def __init__(self, finder: Finder, is_relevant: Callable[[BuildPlan], bool]) -> None:
        self.entrypoints: list[EntryPoint] = []
        self.diagnostics: list[Diagnostic] = []
        self._finder = finder
        self._checkout = finder.checkout
        self._is_relevant = is_relevant
        self._outputs: dict[str, list[tuple[str, str]]] = {}

    def leads_to_input(self, candidate: Candidate) -> bool:
        """Return whether a candidate, or a deployer below it, includes something that is worth building."""
        return any(
            self._is_relevant(it.plan) or "${" in it.plan.path or MARKER_PREFIX in it.plan.path
            for it in self._finder.descend(candidate)
        )

    def add(self, candidate: Candidate, peers: Sequence[Candidate] = (), *, listed: bool = False) -> None:
        """Build a candidate and the deployers that it deploys.

        `peers` may define the ConfigMaps that hold its variables. `listed` makes every failure an error.
        """
        seen: set[object] = set()
        pending = [(candidate, tuple(peers), ())] if candidate else []
        while pending:
            current, context, parents = pending.pop(0)
            documents = self._add_one(current, context, listed=listed and current is candidate)
            children = self._finder.children(current) if documents is None else self._finder.deployers_among(documents)
            chain = (*parents, current.identity)
            for child in children:
                key = child.identity, repr(child.deployer and child.deployer.document.value)
                is_new = child.identity not in chain and key not in seen
                if is_new and not self._finder.is_foreign(child) and self.leads_to_input(child):
                    seen.add(key)
                    pending.append((child, (current, *children, *context), chain))

    def _add_one(self, candidate: Candidate, context: Sequence[Candidate], *, listed: bool) -> list[Document] | None:
        """Record the result of one build, and return its objects, or None if it failed."""
        plan, deployer = candidate.plan, candidate.deployer
        path = self._checkout.to_project(candidate.path if deployer else posixpath.dirname(candidate.path))
        kind = deployer.kind if deployer else "kustomize"
        label = f"{path} ({deployer.document.ref.name})" if deployer else path
        inputs = {candidate.path, *plan.inputs}
        documents: list[Document] | None = None
        self.diagnostics += map(_as_skipped, plan.omitted)
        try:
            documents = self._build(candidate, context, inputs, label)
        except BuildError as error:
            # Without its transformations, a parent could not pass patches or variables on to its children.
            affected = self._finder.descend(candidate) if plan.transforms else [candidate]
            required = listed or any(self._finder.has_agents(it.plan) for it in affected)
            self.diagnostics += error.diagnostics if required else map(_as_skipped, error.diagnostics)
        self.entrypoints.append(
            EntryPoint(
                kind,
                path,
                label,
                tuple(_expose_unresolved(it) for it in documents or () if is_input(it)),
                frozenset(map(self._checkout.to_project, inputs)),
                tuple(self._checkout.to_project(it) for it in plan.patches if it not in plan.rewritten and it != candidate.path),
                deployer.origin if deployer else "",
            )
        )
        return documents

    def _build(self, candidate: Candidate, context: Sequence[Candidate], inputs: set[str], label: str) -> list[Document]:
        plan, deployer = candidate.plan, candidate.deployer
        problems = [it for path in sorted(plan.resources) for it in self._finder.parse(path).diagnostics]
        self.diagnostics += problems
        if errors := [*plan.errors, *(it for it in problems if it.is_error)]:
            raise BuildError(*errors)
        if deployer and MARKER_PREFIX in plan.path:
            hint = "define the variable in `postBuild.substitute` of the parent Kustomization"
            raise BuildError(deployer.report(("path",), "the path has a variable whose value is unknown", hint))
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
                documents += dict.fromkeys(it.deployer.document for it in self._finder.candidates(path) if it.deployer)
            return documents
        if (key := repr(plan.rewritten)) not in self._outputs:
            self._outputs[key] = list(run_kustomize(self._checkout, plan, self._finder.position(candidate)))
        for origin, text in self._outputs[key]:
            if may_contain_input(data := text.encode()) or mentions_deployer(data):
                for built in self._substitute(text, self._checkout.to_project(origin or candidate.path), variables):
                    traced = _without_origin(built if origin else self._guess_source(plan, built))
                    documents.append(SourceTrace(self._checkout, traced, plan.patches, label).attach())
        return documents

    def _substitute(self, text: str, path: str, variables: Variables | None) -> list[Document]:
        documents = [it for it in parse_built(text, path) if is_input(it) or mentions_deployer(it.ref.api_version.encode())]
        if not variables or "$" not in text or not any(map(variables.applies_to, documents)):
            return documents
        variables.assumed.clear()
        documents = parse_built(variables.substitute(text), path)
        for name, source in variables.assumed.items() if any(map(is_primary, documents)) else ():
            message = f"{source} is not in the repository, and may override the variable `{name}`"
            hint = "record that object in `.kagent/external/`; for a Secret, only its key names are needed"
            diagnostic = build_diagnostic(Reason.VARIABLE_UNRESOLVED, SourcePosition(path, 1, 1), message, hint)
            self.diagnostics.append(replace(diagnostic, severity=Severity.WARNING))
        return documents

    def _guess_source(self, plan: BuildPlan, built: Document) -> Document:
        """Find an object's file by the object's name, for when a patch has replaced all its annotations."""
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
            return (it.ref.kind, it.ref.name) == wanted and (not namespace or it.ref.namespace in (None, namespace))

        def closeness(path: str) -> int:
            return len(set(parent_paths(path)) & set(parent_paths(candidate.path)))

        found: list[tuple[int, Document]] = []
        for other in (*context, candidate):
            if not other.plan.errors and self._finder.defines(other.plan, {wanted[1]}):
                inputs |= other.plan.inputs
                found += ((closeness(other.path), it) for it in self._read_objects(other, None, "") if matches(it))
        if not found:
            written = [(self._checkout.to_repository(it.path), it) for it in self._finder.search(wanted[1]) if matches(it)]
            inputs.update(path for path, _ in written)
            found = [(closeness(path), it) for path, it in written]
        best = [it for score, it in found if score == max(score for score, _ in found)]
        for other_copy in best[1:]:
            if other_copy.value.get("data") != best[0].value.get("data"):
                message = f"{wanted[0]} `{wanted[1]}` differs between `{best[0].path}` and `{other_copy.path}`"
                hint = "list the kustomization that deploys both the variables and this file in `spec.entrypoints`"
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


def _expose_unresolved(document: Document) -> Document:
    """Turn the markers of unresolved Flux variables into errors that are reported when it is validated."""
    if not isinstance(document.locator, SourceTrace) or MARKER_PREFIX not in repr(document.value):
        return document
    found: list[tuple[FieldPath, str]] = []
    built = replace(document, value=take_unresolved(document.value, found))
    return replace(document.locator, built=built, unresolved=found).attach()


def _as_skipped(error: Diagnostic, severity: Severity = Severity.WARNING) -> Diagnostic:
    message = f"skipped manifests that cannot be built: {error.message}"
    return replace(error, reason=Reason.SOURCE_SKIPPED, severity=severity, message=message)


def build_project(
    checkout: Checkout, config: RenderConfig, files: Mapping[str, ParsedFile], kustomizations: Iterable[str]
) -> tuple[list[EntryPoint], list[Diagnostic], set[str]]:
    """Build the entry points that the configuration lists, or else those that are found in the project.

    Args:
        checkout: The repository.
        config: The project's configuration.
        files: The project's source files, by path relative to the project.
        kustomizations: The project's kustomization files, relative to the project.

    Returns:
        The entry points, their diagnostics, and the paths in `files` that must not also be read directly.
    """
    project = _ProjectBuild(checkout, config, {checkout.to_repository(path): it for path, it in files.items()})
    claimed = project.run([checkout.to_repository(path) for path in kustomizations])
    return project.builder.entrypoints, project.builder.diagnostics, set(map(checkout.to_project, claimed))


class _ProjectBuild:
    """Selects and builds the entry points of one project. Paths are relative to the repository."""

    def __init__(self, checkout: Checkout, config: RenderConfig, files: Mapping[str, ParsedFile]) -> None:
        self._checkout = checkout
        self._config = config
        self._files = files
        self._filter = compile_filter(config.sources)
        self._output = checkout.to_repository(config.output)
        self._is_project = cache(lambda directory: checkout.exists(f"{directory}/{CONFIG_FILE}"))
        self._finder = Finder(checkout, files, self._is_skipped)
        self.builder = Builder(self._finder, self._is_relevant)

    def run(self, kustomizations: Sequence[str]) -> set[str]:
        """Build the entry points, and return the files that belong to a kustomization, deployer or chart."""
        finder, builder = self._finder, self.builder
        deployer_files = [path for path, it in self._files.items() if it.mentions_deployer]
        found = [it for path in (*deployer_files, *kustomizations) for it in finder.candidates(path)]
        patches = {path for it in found for path in it.plan.patches if path != it.path}
        patches -= {path for it in found for path in it.plan.resources}
        found = [
            it
            for it in found
            if not self._filter.excludes(self._checkout.to_project(it.path))
            and not (it.deployer and it.path in patches)
            and not finder.is_foreign(it)
        ]
        relevant = list(filter(builder.leads_to_input, found))
        if self._config.entrypoints is None:
            peers = finder.outermost(found) if deployer_files else []
            for candidate in finder.outermost(relevant):
                if candidate.deployer or not self._is_built(candidate.path):
                    builder.add(candidate, peers)
            builder.diagnostics += self._report_unrelated(it for it in found if it not in relevant)
            used = [*(it.path for it in relevant), *filter(finder.has_primary, self._files)]
            builder.diagnostics += finder.check_application_sets(deployer_files, used)
        for index, entry in enumerate(self._config.entrypoints or ()):
            try:
                self._add_listed(entry, self._config.document.position(("spec", "entrypoints", index)))
            except BuildError as error:
                builder.diagnostics += error.diagnostics
        unbuilt = {path for it in relevant for path in it.plan.resources if not self._is_built(path)}
        builder.diagnostics += self._report_unbuilt(unbuilt)
        return patches | unbuilt | builder.consumed

    def _is_built(self, path: str) -> bool:
        return path in self.builder.consumed

    def _is_skipped(self, path: str) -> bool:
        """Return whether a path is rendered output or, unless entry points are listed, in a nested project."""
        root = self._checkout.root
        directories = (it for it in (path, *parent_paths(path)) if it != root and is_within(it, root))
        return is_within(path, self._output) or (
            self._config.entrypoints is None and path not in self._files and any(map(self._is_project, directories))
        )

    def _is_relevant(self, plan: BuildPlan) -> bool:
        return any(self._is_selected(it) and self._finder.has_primary(it) for it in plan.resources) or (
            self._finder.defines(plan, self._config_maps)
        )

    @cached_property
    def _config_maps(self) -> set[str]:
        return find_config_map_names(it for parsed in self._files.values() for it in parsed.documents)

    def _is_selected(self, path: str) -> bool:
        """Return whether `spec.sources` allows a file that a kustomization lists, whatever its extension."""
        if path in self._files or not is_within(path, self._checkout.root):
            return True
        name = self._checkout.to_project(path)
        return self._filter.matches(f"{name}.yaml") and not self._filter.excludes(name)

    def _add_listed(self, entry: EntryPointConfig, position: SourcePosition) -> None:
        path = resolve_path(self._checkout.root, entry.path)
        hint = "use a path in the same Git repository, relative to `kagent-render.yaml`"
        if path is None:
            message = f"`{entry.path}` is outside the repository"
            raise BuildError(build_diagnostic(Reason.BUILD_UNSUPPORTED, position, message, hint))
        if entry.kind == "helm":
            self.builder.add_chart(ChartBuild(self._checkout, self._config, entry, position), path)
            return
        file = self._checkout.find_kustomization(path) or path
        candidates = self._finder.candidates(file) if self._checkout.exists(file) else []
        candidates = [it for it in candidates if entry.kind == (it.deployer.kind if it.deployer else "kustomize")]
        if not candidates:
            message = f"there is no {_NOUNS[entry.kind]} at `{entry.path}`"
            raise BuildError(build_diagnostic(Reason.BUILD_FAILED, position, message, hint))
        for candidate in list(filter(self.builder.leads_to_input, candidates)) or candidates:
            if candidate.deployer and not candidate.plan.resources and not candidate.plan.errors:
                message, hint = "there are no manifests at this path", "use a path from the top of the repository"
                raise BuildError(build_diagnostic(Reason.BUILD_FAILED, self._finder.position(candidate), message, hint))
            self.builder.add(candidate, candidates, listed=True)

    def _report_unrelated(self, candidates: Iterable[Candidate]) -> Iterator[Diagnostic]:
        """Report broken kustomizations without agents: as a note, or a warning if they seem to hide agents."""
        is_empty = not self.builder.entrypoints and not any(map(self._finder.has_primary, self._files))
        for it in candidates:
            if it.plan.errors and not it.deployer and not self._is_built(it.path):
                suspect = is_empty or any(mentions_primary_group(self._checkout.peek(path)) for path in it.plan.patches)
                yield _as_skipped(it.plan.errors[0], Severity.WARNING if suspect else Severity.INFO)

    def _report_unbuilt(self, paths: set[str]) -> Iterator[Diagnostic]:
        for path in sorted(paths & self._files.keys()):
            for document in filter(is_primary, self._files[path].documents):
                yield document.diagnostic(
                    Reason.AGENT_NOT_COMPILED,
                    ("kind",),
                    f"{document.ref.kind} `{document.ref.name}` is not compiled, because no entry point includes it",
                    hint="add its kustomization to `spec.entrypoints`, or exclude the file in `spec.sources`",
                    severity=Severity.WARNING,
                )
