"""Search two versions of a repository together, so that their inventories can be compared.

`search.py` builds only the sources that may affect an agent, and two versions may disagree about which those
are. If only the head built `overlays/prod`, all of its objects would seem to be new. So the two searches take
turns, and each also builds what the other one did.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from functools import cache, partial

from kagent_render.common.values import fingerprint
from kagent_review.inventory.kinds.base import Gap, Source
from kagent_review.inventory.search import Inventory
from kagent_review.inventory.units import digest_units


def has_changed(base: Inventory, head: Inventory, path: str) -> bool:
    """Return whether a file, link or submodule differs between two versions."""
    has_other_target = base.unreadable.get(path) != head.unreadable.get(path)
    return has_other_target or base.checkout.read_any(path) != head.checkout.read_any(path)


def complete_both(base: Inventory, head: Inventory) -> None:
    """Complete the inventories of two versions, so that they can be compared.

    Every local source that differs is built, because a patch or a variable can turn any object into an agent.
    Finally, the head gets a gap for each values file that it stops treating as one.
    """

    @cache
    def list_edited_words() -> set[str]:
        """Return the words in the added and removed lines that could be the names of Flux variables."""
        lines: set[bytes] = set()
        for path in {path for source in (*base.sources, *head.sources) for path in source.inputs}:
            old, new = base.checkout.peek(path), head.checkout.peek(path)
            if old != new:
                lines |= set(old.splitlines()) ^ set(new.splitlines())
        # Using a variable does not change its value, so the pattern skips a word after a brace, as in
        # `${NAME}`. But `data: {NAME: x}` does set the value, so we remove that brace first.
        text = b"\n".join(lines).replace(b": {", b": ").decode(errors="replace")
        return set(re.findall(r"(?<![\w{])\w+", text))

    is_edited = cache(partial(has_changed, base, head))

    def is_changed(source: Source) -> bool:
        if source.identity not in base_identities or any(map(is_edited, source.inputs)):
            return True
        # A Flux variable is defined in another source, so any edited line that names it counts.
        return any(name in list_edited_words() for name in source.list_variables())

    while True:
        # Each version builds what the other did, which may reveal more references. Unlike `or`, the operator
        # `|` runs both sides in every round.
        while head.build_next(base) | base.build_next(head):
            pass
        # Only now can identities be compared, because building a source changes those that it deploys.
        base_identities = base.list_identities()
        if not head.build_next(base, is_changed):
            break
    head.gaps += _list_adopted_values(base, head)


def _list_adopted_values(base: Inventory, head: Inventory) -> Iterator[Gap]:
    """Yield a gap for each values file that nothing builds in the base, and that a source reads in the head.

    Somebody may still pass the file to `helm install`. If a pull request names it in a `configMapGenerator`,
    we stop looking at it as values for kagent. Like a new exclusion, that must fail even if the file stays
    the same, or else the next pull request could edit it unseen. A Helm release is no exception, because its
    chart may ignore the values.
    """
    read = set(head.paths).difference(head.unbuilt_files)
    for gap in base.gaps:
        if gap.restricts and gap.grants and gap.path in read:
            yield replace(
                gap,
                message="a build now reads these values, so any other use of them is no longer reviewed",
                remedy="check that the build passes them to the chart that they are meant for",
                # An approval covers only this file, with this content.
                grants=digest_units([[gap.path, fingerprint(head.checkout.read_any(gap.path))]]),
            )
