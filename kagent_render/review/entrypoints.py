"""Report changes to how an agent is deployed, which could make the reviewed agent differ from the real one.

Git does not say which outermost build a cluster applies. A pull request could therefore widen the deployed
overlay, and add a decoy on top that undoes the change. So a new build for an existing agent counts as
widening.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence

from kagent_render.common.diagnostics.model import ObjectRef
from kagent_render.manifests.objects import find_config_map_names, is_primary
from kagent_render.pipeline.results import Compilation
from kagent_render.review import topics
from kagent_render.review.changes import Change, ChangeKind, unconfirmed
from kagent_render.review.sides import Side
from kagent_render.sources.built import with_default_namespace
from kagent_render.sources.kinds import Source


def find_new_place(
    head: Side, before: Sequence[Source], after: Sequence[Source], own: Sequence[Source]
) -> Change | None:
    """Report a source that has started to deploy an object, unless the object has only moved there.

    `before` and `after` have the sources of all copies of the object, and `own` has those to report.
    """
    old_places, new_places = {source.place for source in before}, {source.place for source in after}
    vacated = [source for source in before if source.place not in new_places]
    # A source that another one now includes may still be applied directly.
    included = {
        path for source in after for outer in source.chain if not outer.is_plain for path in outer.inputs
    }
    # Each place that the object really left excuses one new place.
    moves = sum(
        source.chain[0].path not in included or source.chain[0].label in head.outermost for source in vacated
    )
    for source in after:
        if source.place not in old_places:
            moves -= 1
            if moves < 0 and source in own:
                return unconfirmed(
                    topics.ENTRY_POINT,
                    source.chain[0].label,
                    ChangeKind.ADDED,
                    "this now deploys the agent, or something that it uses",
                )
    return None


def find_changed_entrypoints(before: Compilation, after: Compilation) -> Iterator[Change]:
    """Report each entry point of a project that gained or lost an object that exists in both versions."""
    existed = {entry.label for entry in before.preparation.entrypoints}
    exists = {entry.label for entry in after.preparation.entrypoints}
    if not existed and not exists:
        return
    old, new = _map_entrypoints(before), _map_entrypoints(after)
    checkout = after.root.checkout
    paths = {entry.label: checkout.to_repository(entry.path) for entry in before.preparation.entrypoints}
    deleted = {
        label
        for label in existed - exists
        if not checkout.exists(paths[label]) and not checkout.files(paths[label])
    }
    labels: set[str] = set()
    for ref in old.keys() & new.keys():
        left, joined = dict(old[ref] - new[ref]), dict(new[ref] - old[ref])
        # A build that was moved or deleted can no longer be the one that the cluster applies.
        if not (left.keys() <= deleted and Counter(joined.values()) <= Counter(left.values())):
            labels.update(left, joined)
    for label in sorted(labels):
        kind = ChangeKind.CHANGED if label in existed else ChangeKind.ADDED
        note = "objects joined or left this entry point; check that it is what you deploy"
        yield unconfirmed(topics.ENTRY_POINT, label, kind if label in exists else ChangeKind.REMOVED, note)


def _map_entrypoints(compilation: Compilation) -> dict[ObjectRef, set[tuple[str, str]]]:
    """Map each object that agents may use to the label and origin of the entry points that build it."""
    documents = compilation.preparation.documents
    config_maps = find_config_map_names(documents)
    found: dict[ObjectRef, set[tuple[str, str]]] = {}
    for document in documents:
        if is_primary(document) or (document.ref.kind == "ConfigMap" and document.ref.name in config_maps):
            found[document.ref] = set()
    for entry in compilation.preparation.entrypoints:
        for document in entry.documents:
            ref = with_default_namespace(document, compilation.config.namespace).ref
            found.get(ref, set()).add((entry.label, entry.origin))
    return found
