"""List the objects that are deployed by the builds that we skip.

A kustomization without agents is skipped if we cannot build it, for example because it has a remote base.
Flux or Argo CD still deploys it, and it may contain an agent's ModelConfig. If the repository has a second
manifest of that ModelConfig, such as a sample, the lock would describe the sample, and edits of the real one
would never be reviewed. `pipeline/safety/repository_checks.py` uses this list to refuse such a copy.

Without a build, we can only estimate an object's namespace and name from the kustomizations above its file.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import chain

from kagent_render.common.formats.fields import get_field
from kagent_render.sources.builds.planning.argocd import ArgoSource
from kagent_render.sources.builds.planning.catalog import Catalog
from kagent_render.sources.builds.planning.graph import Candidate
from kagent_render.sources.builds.planning.plan import BuildPlan
from kagent_render.sources.builds.planning.scope import ProjectScope
from kagent_render.sources.builds.problems import Impact
from kagent_render.sources.builds.result import SkippedObject
from kagent_render.sources.builds.running.builder import Failure


def list_skipped_objects(
    scope: ProjectScope, candidates: Iterable[Candidate], failures: Iterable[Failure]
) -> Iterator[SkippedObject]:
    """Yield the objects of the builds that were skipped, and of the parts that other builds leave out.

    `candidates` are the project's entry points. What they deploy is searched too.
    """
    graph = scope.graph
    skipped = [failure.candidate for failure in failures if failure.impact is Impact.SKIPPED]
    pending = [*skipped, *chain.from_iterable(map(graph.descend, candidates))]
    seen = set()
    while pending:
        build = pending.pop()
        if build in seen:
            continue
        seen.add(build)
        for part in build.plan.skipped_parts:
            yield from _list_objects(scope, build, part)
            # The Flux and Argo CD objects in that part are not built either.
            _, *deployers = graph.descend(Candidate(part.path, part))
            skipped += deployers
            pending += deployers
    for build in dict.fromkeys(skipped):
        yield from _list_objects(scope, build, build.plan)


def _list_objects(scope: ProjectScope, build: Candidate, part: BuildPlan) -> Iterator[SkippedObject]:
    """Yield the objects of `part`, which is either all of `build` or a kustomization that it includes."""
    destination = build.deployer.namespace if isinstance(build.deployer, ArgoSource) else None
    for path, kind, metadata in _list_written(scope.catalog, part):
        renamings = [renaming for renaming in build.plan.renamings if path in renaming.files]
        # Several overlays can include one file, so the object may be in the namespace of any of them.
        namespaces = {renaming.namespace for renaming in renamings if renaming.namespace}
        own_namespace = get_field(metadata, "namespace") or destination or scope.config.namespace
        yield SkippedObject(
            kind=kind,
            name=str(get_field(metadata, "name")),
            namespaces=frozenset(namespaces or [str(own_namespace)]),
            is_renamed=any(renaming.prefix or renaming.suffix for renaming in renamings),
            path=scope.checkout.to_project(path),
            kustomization=scope.checkout.to_project(part.directory),
            has_deployer=build.deployer is not None,
        )


def _list_written(catalog: Catalog, plan: BuildPlan) -> Iterator[tuple[str, str, object]]:
    """Yield the file, kind and metadata of each object that a kustomization lists or generates."""
    for path in sorted(plan.resources):
        for document in catalog.parse(path).documents:
            yield path, document.ref.kind, document.value.get("metadata")
    for path, generator in plan.list_generators("ConfigMap"):
        yield path, "ConfigMap", generator
