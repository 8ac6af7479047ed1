"""Refuse a build that `spec.entrypoints` lacks, if it changes what a listed build deploys.

    entrypoints: [{kustomize: base}]    # and someone adds `prod`, which includes `base` and patches it

The locks would then lack the new patches, and nothing else would show it. So we run the outer build too, and
compare its objects with those of the entry point. Paths are relative to the repository.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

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
from kagent_render.sources.builds.running.builder import Builder, Policy
from kagent_render.sources.files.checkout import is_kustomization


def check_outer_build(
    scope: ProjectScope,
    outer: Candidate,
    roots: Sequence[Candidate],
    entrypoints: Sequence[EntryPoint],
) -> Override | None:
    """Return the error if the unlisted build `outer` changes one of the `roots` that it includes.

    `entrypoints` has the results of building those roots.
    """
    graph = scope.graph
    inputs = graph.list_inputs(outer)
    inner = [root for root in roots if root.path in inputs]
    if not inner or not _may_change(scope, outer, inner):
        return None
    inner_builds = [build for root in inner for build in graph.descend(root)]
    inner_files = {path for build in inner_builds for path in build.plan.resources}

    def has_inner_file(plan: BuildPlan) -> bool:
        return not inner_files.isdisjoint(plan.resources)

    # The outer build may deploy many other applications, which we need not run.
    builder = Builder(graph, has_inner_file)
    builder.add(outer, roots, Policy())
    failures = [failure for failure in builder.failures if failure.impact is Impact.BLOCKING]
    deployed = group_by(_list_used(scope, builder.entrypoints), lambda document: document.ref)

    labels = set(map(graph.label, inner_builds))
    changed = []
    for document in _list_used(scope, (entry for entry in entrypoints if entry.label in labels)):
        # If the outer build fails, it may change any of them.
        if failures or all(other.value != document.value for other in deployed.get(document.ref, ())):
            changed.append(document)
    if not changed:
        return None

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
