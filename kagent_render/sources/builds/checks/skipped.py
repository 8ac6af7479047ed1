"""List the objects that are deployed by the builds that we skip.

A kustomization without agents is skipped if we cannot build it, for example because it has a remote base.
Flux or Argo CD still deploys it, and it may contain an agent's ModelConfig. If the repository has a second
manifest of that ModelConfig, such as a sample, the lock would describe the sample, and edits of the real one
would never be reviewed. `pipeline/safety/repository_checks.py` uses this list to refuse such a copy.

Without a build, we can only estimate an object's namespace and name from the kustomizations above its file.
"""

from __future__ import annotations

import posixpath
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any

from kagent_render.common.formats.fields import get_field, get_list
from kagent_render.common.values import group_by
from kagent_render.sources.builds.planning.graph import BuildGraph, Candidate
from kagent_render.sources.builds.planning.kustomize import BuildPlan
from kagent_render.sources.builds.result import SkippedObject
from kagent_render.sources.files.checkout import is_kustomization


def list_skipped_objects(
    graph: BuildGraph, candidates: Iterable[Candidate], failed: Collection[Candidate], namespace: str | None
) -> Iterator[SkippedObject]:
    """Yield the objects of the `failed` builds, and of the parts that other builds leave out.

    `candidates` are the project's entry points, and `namespace` is for objects that get none from a build.
    """
    builds = [build for candidate in candidates for build in graph.descend(candidate)]
    pending = [(build, build in failed) for build in (*failed, *builds)]
    seen = set()
    while pending:
        build, is_skipped = item = pending.pop()
        if item in seen:
            continue
        seen.add(item)
        if is_skipped:
            yield from _list_objects(graph, build, build.plan, namespace)
        for part in build.plan.skipped_parts:
            yield from _list_objects(graph, build, part, namespace)
            # The Flux and Argo CD objects in that part are not built either.
            pending += ((child, True) for child in graph.descend(Candidate(part.path, part))[1:])


def _list_objects(
    graph: BuildGraph, build: Candidate, part: BuildPlan, default_namespace: str | None
) -> Iterator[SkippedObject]:
    """Yield the objects of `part`, which is either all of `build` or a kustomization that it includes."""
    if build.deployer:
        destination = get_field(build.deployer.document.value, "spec", "destination", "namespace")
        default_namespace = destination or default_namespace
    contents = dict(build.plan.rewritten)
    for skipped in build.plan.skipped_parts:
        contents |= skipped.rewritten
    references = group_by(build.plan.references, lambda reference: reference[2])

    for path, kind, metadata in _list_written(graph, part):
        above = [get_field(contents.get(file), 0) for file in _list_includers(path, references)]
        namespaces = {str(fields["namespace"]) for fields in above if get_field(fields, "namespace")}
        written_namespace = get_field(metadata, "namespace") or default_namespace
        yield SkippedObject(
            kind=kind,
            name=str(get_field(metadata, "name")),
            namespaces=frozenset(namespaces or [str(written_namespace)]),
            is_renamed=any(map(_renames_objects, above)),
            path=graph.checkout.to_project(path),
            kustomization=graph.checkout.to_project(posixpath.dirname(part.path)),
            has_deployer=build.deployer is not None,
        )


def _list_written(graph: BuildGraph, plan: BuildPlan) -> Iterator[tuple[str, str, object]]:
    """Yield the file, kind and metadata of each object that a kustomization lists or generates."""
    for path in sorted(plan.resources):
        for document in graph.catalog.parse(path).documents:
            yield path, document.ref.kind, document.value.get("metadata")
    for path, documents in plan.rewritten.items():
        for generator in get_list(documents, 0, "configmapgenerator"):
            yield path, "ConfigMap", generator


def _list_includers(path: str, references: Mapping[str, Sequence[tuple[str, Any, str]]]) -> set[str]:
    """Return a file and the kustomizations that lead to it. `references` are grouped by what they name."""
    found = {path}
    # A manifest is included by its own path, and a kustomization by that of its directory.
    pending = [posixpath.dirname(path) if is_kustomization(path) else path]
    while pending:
        for kustomization, _, _ in references.get(pending.pop(), ()):
            if kustomization not in found:
                found.add(kustomization)
                pending.append(posixpath.dirname(kustomization))
    return found


def _renames_objects(kustomization: object) -> bool:
    return bool(get_field(kustomization, "nameprefix") or get_field(kustomization, "namesuffix"))
