"""Run every check for gaps, once the search has built all that the agents need.

A gap has one of four origins: a source that could not be built, a file that no source reads, a link or
submodule that we cannot follow, or an object from which a controller creates other objects.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from kagent_render.common.fs import SkippedEntry
from kagent_review.inventory.gaps.files import check_files, check_skipped
from kagent_review.inventory.gaps.generators import check_object
from kagent_review.inventory.gaps.installation import check_settings
from kagent_review.inventory.gaps.repository import SearchedRepository
from kagent_review.inventory.kinds.base import BuildContext, Gap, Source
from kagent_review.inventory.needs import Needs


def list_gaps(
    context: BuildContext,
    sources: Sequence[Source],
    needs: Needs,
    unbuilt_files: Sequence[str],
    unreadable: Iterable[SkippedEntry],
) -> list[Gap]:
    """Return whatever may hold an agent or an agent's dependency, but could not be built.

    Args:
        context: The repository, and the objects that the search has found in it.
        sources: All of its sources, whether they were built or not.
        needs: What the agents depend on.
        unbuilt_files: The files whose effect no source accounts for.
        unreadable: The links and missing submodules.
    """
    relevant_files: set[str] = set()
    gaps: list[Gap] = []
    for source in sources:
        if source.matters:
            relevant_files |= source.inputs
            gaps += source.list_gaps(needs)
    repository = SearchedRepository(context.checkout, unbuilt_files, relevant_files, needs.reached)
    gaps += check_files(repository)
    gaps += filter(None, (check_skipped(repository, entry) for entry in unreadable))
    understood = needs.reached | {source.definition for source in sources}
    for document, owners in context.owners.items():
        if document in understood:
            gap = check_settings(document, context.graph, context.checkout)
        else:
            # A controller may create agents from any other object, as it does from an ApplicationSet.
            gap = check_object(repository, document, context.owners)
        if gap:
            gaps += [replace(gap, source=owner) for owner in owners]
    return gaps


def number_copies(gaps: Iterable[Gap]) -> Iterator[Gap]:
    """Make the grants of identical gaps differ, if no build or deployer says which cluster each is for.

    Suppose that somebody edits `values-prod.yaml` to equal `values-staging.yaml`. Its digest would be one
    that the base already has, and the edit would pass. So the second copy of a digest gets the suffix `+`,
    the third `++`, and so on.
    """
    copies: Counter[str] = Counter()
    for gap in gaps:
        if gap.source is None or gap.source.chain[0].is_plain:
            copies.update(gap.grants)
            yield replace(gap, grants=frozenset(digest + "+" * (copies[digest] - 1) for digest in gap.grants))
        else:
            yield gap
