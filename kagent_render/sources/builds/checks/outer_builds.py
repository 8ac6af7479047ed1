"""Refuse a build that `spec.entrypoints` lacks, if it changes what a listed build deploys.

    entrypoints: [{kustomize: base}]    # and someone adds `prod`, which includes `base` and patches it

The locks would then lack the new patches, and nothing else would show it. So we run the outer build too, and
compare its objects with those of the entry point. Paths are relative to the repository.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from enum import Enum, auto

from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.redaction import sanitize_text
from kagent_render.common.formats.document import Document
from kagent_render.common.values import group_by
from kagent_render.manifests.config import EntryPoint
from kagent_render.manifests.objects import is_used, with_default_namespace
from kagent_render.sources.builds.planning.graph import Candidate
from kagent_render.sources.builds.planning.includes import read_kustomization
from kagent_render.sources.builds.planning.plan import BuildPlan
from kagent_render.sources.builds.planning.scope import ProjectScope
from kagent_render.sources.builds.problems import Impact, build_diagnostic
from kagent_render.sources.builds.proposal import advise_exclusion, format_entry
from kagent_render.sources.builds.result import Override
from kagent_render.sources.builds.running.builder import Builder, Failure, Policy
from kagent_render.sources.files.checkout import is_kustomization


class Outcome(Enum):
    """What an unlisted build deploys, if it changes no entry point."""

    NOTHING_NEW = auto()
    OTHER_OBJECTS = auto()


def check_outer_build(
    scope: ProjectScope, outer: Candidate, roots: Sequence[Candidate], listed: Builder
) -> Override | Outcome:
    """Compare the unlisted build `outer` with the `roots` that it includes, which `listed` has run."""
    graph = scope.graph
    inputs = graph.list_inputs(outer)
    inner = [root for root in roots if root.path in inputs]
    has_other_files = not inner or any(map(scope.catalog.has_primary, inputs - listed.inputs))
    outcome = Outcome.OTHER_OBJECTS if has_other_files else Outcome.NOTHING_NEW
    if not inner or not _may_change(scope, outer, inner):
        return outcome
    inner_builds = [build for root in inner for build in graph.descend(root)]
    inner_files = {path for build in inner_builds for path in build.plan.resources}

    def has_inner_file(plan: BuildPlan) -> bool:
        return not inner_files.isdisjoint(plan.resources)

    # The outer build may deploy many other applications, which we need not run.
    builder = Builder(graph, has_inner_file)
    builder.add(outer, roots, Policy())
    failures = [failure for failure in builder.failures if failure.impact is Impact.BLOCKING]
    deployed = _list_used(scope, builder.entrypoints)
    labels = set(map(graph.label, inner_builds))
    locked = _list_used(scope, (entry for entry in listed.entrypoints if entry.label in labels))
    # If the outer build fails, it may change any of them.
    changed = locked if failures else _subtract(locked, deployed)
    if changed:
        return _report(scope, outer, changed, failures)
    # Beside the entry point, it may deploy a copy of the same base, as in another namespace.
    return Outcome.OTHER_OBJECTS if _subtract(deployed, _list_used(scope, listed.entrypoints)) else outcome


def _subtract(documents: Iterable[Document], others: Iterable[Document]) -> list[Document]:
    """Return the objects that have no exact copy among `others`."""
    copies = group_by(others, lambda other: other.ref)
    remaining = []
    for document in documents:
        if all(copy.value != document.value for copy in copies.get(document.ref, ())):
            remaining.append(document)
    return remaining


def _report(
    scope: ProjectScope, outer: Candidate, changed: Sequence[Document], failures: Sequence[Failure]
) -> Override:
    graph = scope.graph
    namespaces = frozenset(filter(None, (document.ref.namespace for document in changed)))
    name = sanitize_text(graph.label(outer))
    exclusion = advise_exclusion(scope, outer)
    if failures:
        cause = failures[0].errors[0]
        hint = f"{cause.hint}; `{name}` includes an entry point, and may change its agents; {exclusion}"
        return Override(replace(cause, hint=hint), namespaces)
    error = build_diagnostic(
        Reason.ENTRY_POINT_MISSING,
        graph.position(outer),
        f"`{name}` changes {changed[0].ref.kind} `{changed[0].ref.name}`, but is not in `spec.entrypoints`,"
        " so the locks would lack that change",
        f"list `{format_entry(scope, outer)}` in `spec.entrypoints` in place of the entries that it includes,"
        f" or beside them if it deploys a copy to another namespace; {exclusion}",
    )
    return Override(error, namespaces)


def _may_change(scope: ProjectScope, outer: Candidate, inner: Iterable[Candidate]) -> bool:
    """Return False if `outer` reaches the `inner` builds through kustomizations that only list resources."""
    if outer.deployer or scope.graph.children(outer):
        return True
    # A mistake keeps it from deploying them at all. A remote base does not, although we cannot build it.
    if any(error.reason is Reason.BUILD_FAILED for error in outer.plan.errors):
        return True
    own_files = outer.plan.inputs.difference(*(root.plan.inputs for root in inner))
    for path in filter(is_kustomization, own_files):
        if read_kustomization(scope.checkout, path).may_transform:
            return True
    return False


def _list_used(scope: ProjectScope, entrypoints: Iterable[EntryPoint]) -> list[Document]:
    """Return the built objects that can be a part of a lock."""
    used = []
    for entry in entrypoints:
        for document in entry.documents:
            if is_used(document, scope.used_names):
                used.append(with_default_namespace(document, scope.config.namespace))
    return used
