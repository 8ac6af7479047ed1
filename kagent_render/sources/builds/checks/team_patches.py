"""Warn about a team's patch that matches none of the team's objects.

kustomize applies a patch only to what the patch's own kustomization includes, and says nothing if the
`target` selects no object there. A team that patches the platform's ModelConfig would therefore believe that
it tests another model. A patch without a `target` needs no warning, because kustomize refuses it.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document, as_list
from kagent_render.common.formats.fields import get_field
from kagent_render.common.values import group_by
from kagent_render.sources.builds.checks.effects import Effects
from kagent_render.sources.builds.planning.includes import (
    PATCH_FIELDS,
    Kustomization,
    fold_fields,
    list_includes,
    read_kustomization,
)
from kagent_render.sources.builds.planning.plan import BuildPlan
from kagent_render.sources.builds.planning.scope import ProjectScope
from kagent_render.sources.builds.planning.selectors import may_match, may_select
from kagent_render.sources.builds.problems import build_warning
from kagent_render.sources.builds.running.builder import Builder
from kagent_render.sources.files.checkout import Checkout, is_kustomization


def check_team_patches(scope: ProjectScope, builder: Builder) -> Iterator[Diagnostic]:
    """Yield a warning for each patch without effect in the teams' kustomizations that `builder` has built."""
    # A build that has failed has an error, and we do not know all of its objects.
    unbuilt = {path for failure in builder.failures for path in failure.candidate.plan.inputs}
    effects = Effects(scope.checkout)
    reported = set()
    for path in sorted(filter(is_kustomization, builder.inputs - unbuilt)):
        if not scope.teams.find(path) or not scope.checkout.exists(path):
            continue
        kustomization = read_kustomization(scope.checkout, path)
        # A Component has the objects of the kustomization that includes it, and is checked with that one.
        if kustomization.is_component:
            continue
        for part in _list_with_components(scope.checkout, kustomization):
            for field, target in _list_targets(effects, part):
                position = part.locate(field)
                if position is None or position in reported or _may_apply(scope, builder, path, target):
                    continue
                reported.add(position)
                yield build_warning(
                    Reason.PATCH_UNUSED,
                    position,
                    "the patch matches none of the team's objects, so kustomize ignores it",
                    "correct its target or remove it; only the entry point's own kustomization can patch"
                    " the platform's objects",
                )


def _list_with_components(checkout: Checkout, kustomization: Kustomization) -> list[Kustomization]:
    """Return a kustomization and the Components that patch its objects."""
    parts = [kustomization]
    for part in parts:
        for include in list_includes(checkout, part):
            if not include.is_component or include.path is None:
                continue
            file = checkout.find_kustomization(include.path)
            if file and all(known.path != file for known in parts):
                parts.append(read_kustomization(checkout, file))
    return parts


def _list_targets(effects: Effects, kustomization: Kustomization) -> Iterator[tuple[FieldPath, object]]:
    """Yield each target that a kustomization selects objects with, and the entry that has it."""
    for field in (*PATCH_FIELDS, "replacements", "transformers"):
        for index, entry in enumerate(as_list(kustomization.fields.get(field))):
            for target, _ in effects.list_patches(kustomization, field, entry):
                if target is not None:
                    yield (field, index), target


def _may_apply(scope: ProjectScope, builder: Builder, path: str, target: object) -> bool:
    """Return whether a target may select an object of the kustomization at `path`."""
    plan = scope.graph.candidates(path)[0].plan
    # The built objects show the names and labels that the team's bases give them, and the generated ones.
    built = []
    for document in builder.objects:
        file = scope.checkout.to_repository(document.path)
        if file == path or file in plan.inputs:
            built.append(document)
    written = [document for file in plan.resources for document in scope.checkout.documents(file)]
    written += _list_generated(scope.checkout, plan)

    # The entry point sets its namespace only after the team's patches have run.
    conditions = fold_fields(target)
    namespaces = {document.ref.namespace or "default" for document in written}
    namespaces.update(renaming.namespace for renaming in plan.renamings)
    if not may_match(str(conditions.pop("namespace", None) or ".*"), namespaces):
        return False
    by_kind = group_by(built, lambda document: document.ref.kind)
    return any(may_select(conditions, found, by_kind[found.ref.kind]) for found in (*written, *built))


def _list_generated(checkout: Checkout, plan: BuildPlan) -> Sequence[Document]:
    """Return the ConfigMaps and Secrets of a build's generators, under the names that patches can use."""
    documents = []
    for kind in ("ConfigMap", "Secret"):
        for path, generator in plan.list_generators(kind):
            options = fold_fields(generator)
            metadata = {key: get_field(options, key) for key in ("name", "namespace")}
            source = read_kustomization(checkout, path).document
            if source:
                value = {"apiVersion": "v1", "kind": kind, "metadata": metadata}
                documents.append(Document(source.path, value, source.locator))
    return documents
