"""Run a project's kustomize and Helm builds, to obtain the objects that Flux or Argo CD would apply.

Builds nest. A cluster's kustomization may deploy a Flux Kustomization `apps`, which deploys another one
called `agents`, and each level can patch the next or pass variables to it. So `Builder` starts at the top,
takes the Flux and Argo CD objects (the *deployers*) from each build's output, and builds those that lead to
agents. Each build is recorded as an `EntryPoint`.

The same repository usually deploys other applications too. A failed build is an error if it can affect an
agent, and otherwise only a warning.
"""

from __future__ import annotations

import posixpath
from collections.abc import Callable, Hashable, Sequence
from dataclasses import replace

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.redaction import sanitize_text
from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.common.values import fingerprint
from kagent_render.manifests.config import EntryPoint
from kagent_render.sources.builds.built import BuildError, SourceTrace
from kagent_render.sources.builds.confinement import Confinement
from kagent_render.sources.builds.deployers import check_scanned_files
from kagent_render.sources.builds.entrypoints import Candidate, Finder
from kagent_render.sources.builds.helm import ChartBuild
from kagent_render.sources.builds.kustomize import BuildPlan
from kagent_render.sources.builds.output import BuildOutputReader
from kagent_render.sources.builds.substitution import (
    MARKER_PREFIX,
    Variables,
    load_variables,
    read_markers,
    take_unresolved,
)
from kagent_render.sources.builds.variable_sources import VariableSources
from kagent_render.sources.files.checkout import is_within


class Builder:
    """Builds entry points, and any Flux or Argo CD objects that they deploy, and collects the results.

    `is_relevant` returns whether a kustomization includes objects that the caller needs. `consumed`
    collects the repository paths of the manifests, patches and templates that the builds have used.
    `skipped` collects the builds that failed with only a warning.
    """

    def __init__(self, finder: Finder, is_relevant: Callable[[BuildPlan], bool]) -> None:
        self.entrypoints: list[EntryPoint] = []
        self.diagnostics: list[Diagnostic] = []
        self.consumed: set[str] = set()
        self.skipped: list[Candidate] = []
        self._finder = finder
        self._checkout = finder.checkout
        self._is_relevant = is_relevant
        self._output = BuildOutputReader(finder, self.diagnostics)
        self._whole_output = BuildOutputReader(finder, self.diagnostics, every_kind=True)

    def leads_to_input(self, candidate: Candidate) -> bool:
        """Return whether building `candidate` may produce objects that the caller needs, such as Agents.

        The objects can also come from a Flux Kustomization or Argo CD Application that `candidate` deploys.
        If one of those has a `${variable}` in its `path`, its contents are unknown, so the result is True.
        """
        plans = [reached.plan for reached in self._finder.descend(candidate)]
        return any(map(self._is_relevant, plans)) or any("${" in plan.path for plan in plans[1:])

    def add(
        self,
        candidate: Candidate,
        peers: Sequence[Candidate] = (),
        *,
        listed: bool = False,
        confinement: Confinement | None = None,
    ) -> None:
        """Build `candidate`, and then any Flux Kustomizations and Argo CD Applications that it deploys.

        `peers` are other entry points in which to look for the ConfigMaps that hold Flux variables. If
        `listed` is true, a failure to build `candidate` is an error even if it includes no agents. Each of
        the builds fails if it breaks `confinement`.
        """
        seen: set[Hashable] = set()
        # Each item has a build, its peers, and the identities of the builds that led to it.
        pending: list[tuple[Candidate, Sequence[Candidate], set[Hashable]]] = [(candidate, peers, set())]
        while pending:
            current, context, ancestors = pending.pop(0)
            ancestors = ancestors | {current.identity}
            documents = self._add_one(
                current, context, listed=listed and current is candidate, confinement=confinement
            )
            if confinement and documents is None:
                continue  # Its deployers may be the very objects that were refused.
            children = self._finder.children(current, documents)
            for child in children:
                # Two parents can patch one deployer differently, and then both versions are built. But a
                # deployer that deploys its own file, as `flux-system` does, must not start an endless loop.
                version = child.identity, fingerprint(child.deployer and child.deployer.document.value)
                is_new = version not in seen and child.identity not in ancestors
                if is_new and (MARKER_PREFIX in child.plan.path or self.leads_to_input(child)):
                    seen.add(version)
                    pending.append((child, (current, *children, *context), ancestors))

    def add_chart(self, chart: ChartBuild, directory: str, confinement: Confinement | None) -> None:
        """Build the Helm chart in a directory of the repository."""
        try:
            documents = chart.run()
            if confinement:
                confinement.check_objects(documents, chart.label)
        except BuildError as error:
            self.diagnostics += error.diagnostics
            documents = []
        for path in sorted(chart.skipped):
            self.diagnostics += self._finder.parse(path).diagnostics
        # If the project lies inside the chart, its other files are ordinary manifests.
        holds_project = is_within(self._checkout.project_path, directory)
        self.consumed.update(
            path for path in chart.inputs if not holds_project or self._checkout.find_chart(path) is not None
        )
        self.entrypoints.append(
            EntryPoint(
                kind="helm",
                path=self._checkout.to_project(directory),
                label=chart.label,
                documents=tuple(filter(self._output.is_needed, documents)),
                inputs=frozenset(map(self._checkout.to_project, chart.inputs)),
                values=tuple(map(self._checkout.to_project, chart.release.values_files)),
                release=chart.release.name,
                namespace=chart.release.namespace,
                chart_objects=tuple(documents),
                confined_to=confinement.namespace if confinement else None,
            )
        )

    def _add_one(
        self,
        candidate: Candidate,
        context: Sequence[Candidate],
        *,
        listed: bool,
        confinement: Confinement | None,
    ) -> list[Document] | None:
        """Record the result of one build, and return its objects, or None if it failed.

        The deployers among the objects are not built. `context` and `listed` are the `peers` and `listed` of
        `add`.
        """
        plan, deployer = candidate.plan, candidate.deployer
        path = self._checkout.to_project(candidate.path if deployer else posixpath.dirname(candidate.path))
        label = f"{path} ({deployer.document.ref.name})" if deployer else path
        sources = VariableSources(self._finder, self._output, candidate, context)
        self.consumed |= plan.inputs
        documents: list[Document] | None = None
        # Skip unrelated parts that cannot be built, unless that leaves nothing of a listed entry point.
        needs_all = confinement or (listed and not plan.resources)
        self.diagnostics += plan.omitted if needs_all else map(as_skipped, plan.omitted)
        try:
            if confinement:
                confinement.check_plan(plan)
                built = self._build(candidate, sources, label, self._whole_output)
                confinement.check_objects(built, label)
                documents = built
            else:
                documents = self._build(candidate, sources, label, self._output)
        except BuildError as error:
            # A parent that transforms its resources may pass patches or variables to the deployers below it,
            # so its failure affects their agents too.
            affected = self._finder.descend(candidate) if plan.transforms else [candidate]
            required = (
                listed or confinement or any(self._finder.has_agents(reached.plan) for reached in affected)
            )
            self.diagnostics += error.diagnostics if required else map(as_skipped, error.diagnostics)
            if not required:
                self.skipped.append(candidate)
        # The plan also counts kustomizations and the deployer's own file, as they can have inline patches.
        patch_files = [file for file in plan.patches if file not in plan.rewritten and file != candidate.path]
        self.entrypoints.append(
            EntryPoint(
                kind=candidate.kind,
                path=path,
                label=label,
                documents=tuple(map(_expose_unresolved, filter(self._output.is_needed, documents or ()))),
                inputs=frozenset(
                    map(self._checkout.to_project, {candidate.path, *plan.inputs, *sources.inputs})
                ),
                patches=tuple(map(self._checkout.to_project, patch_files)),
                is_skipped=candidate in self.skipped,
                confined_to=confinement.namespace if confinement else None,
            )
        )
        return documents

    def _build(
        self, candidate: Candidate, sources: VariableSources, label: str, output: BuildOutputReader
    ) -> list[Document]:
        """Return the objects that a kustomization or a deployer applies, or raise `BuildError`."""
        plan, deployer = candidate.plan, candidate.deployer
        problems = [
            problem for path in sorted(plan.resources) for problem in self._finder.parse(path).diagnostics
        ]
        self.diagnostics += problems
        if errors := [*plan.errors, *(problem for problem in problems if problem.is_error)]:
            raise BuildError(*errors)
        if deployer is None:
            return output.read(candidate, label=label)

        if MARKER_PREFIX in plan.path:
            hint = "define the variable in `postBuild.substitute` of the parent Kustomization"
            raise BuildError(
                deployer.report(("path",), "`spec.path` uses a variable whose value is unknown", hint)
            )
        variables = load_variables(as_mapping(deployer.options.get("postBuild")), sources.find)
        if invalid := variables.invalid_names:
            raise BuildError.at(
                self._finder.position(candidate),
                f"the variable name `{sanitize_text(invalid[0])}` is invalid, so Flux applies nothing",
                "use only letters, digits and `_` in `substitute` and in the objects of `substituteFrom`",
            )
        if self._finder.has_agents(plan):
            self.diagnostics += check_scanned_files(self._checkout, deployer, plan)
        built = output.read(candidate, None if variables == Variables() else variables, label)
        return [document for document in map(deployer.finish, built) if not deployer.skips(document)]


def _expose_unresolved(document: Document) -> Document:
    """Replace the markers of unresolved Flux variables with `${NAME...}`, and record the affected fields.

    The fields are reported as errors when the object is validated. `substitution.py` adds the markers.
    """
    if not isinstance(document.locator, SourceTrace) or not any(read_markers(document.value)):
        return document
    found: list[tuple[FieldPath, str]] = []
    built = replace(document, value=take_unresolved(document.value, found))
    return replace(document.locator, built=built, unresolved=found).attach()


def as_skipped(error: Diagnostic, severity: Severity = Severity.WARNING) -> Diagnostic:
    """Downgrade to `severity` the error of a build that has no agents, so that rendering can continue."""
    message = f"skipped manifests that cannot be built: {error.message}"
    return replace(error, reason=Reason.SOURCE_SKIPPED, severity=severity, message=message)
