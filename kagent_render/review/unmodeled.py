"""Compare the fields of a compiled agent's manifests that `facts.py` has no rule for.

Only `spec` is read. A kagent 1.0 agent has no Pod that could inherit its annotations, and the labels and
annotations that the compiler reads show in its facts.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from kagent_render.access.known_fields import read_unknown_fields
from kagent_render.common.formats.document import Document
from kagent_render.manifests.objects import is_foreign_agent
from kagent_render.review import topics
from kagent_render.review.changes import Change
from kagent_render.review.dependencies import describe_edit


def compare_unmodeled(before: Sequence[Document], after: Sequence[Document]) -> Iterator[Change]:
    """Yield a change for each of an agent's objects whose unmodeled fields differ."""
    # `v0.py` turns every field of a kagent 0.x agent and its objects into a fact.
    before = [old for old in before if not is_foreign_agent(old.ref.group, old.ref.kind)]
    after = [new for new in after if not is_foreign_agent(new.ref.group, new.ref.kind)]
    if not any(new.ref.kind in ("Agent", "AgentTemplate", "PlatformAgent") for new in after):
        return
    for document in after:
        same_kind = [old for old in before if old.ref.kind == document.ref.kind]
        # An object that was renamed is compared with those that are no longer used.
        earlier = [old for old in same_kind if old.ref == document.ref] or [
            old for old in same_kind if all(old.ref != new.ref for new in after)
        ]
        if any(old.value == document.value for old in earlier):
            continue
        fields, old_fields = read_unknown_fields(document), list(map(read_unknown_fields, earlier)) or [{}]
        if fields not in old_fields and (change := describe_edit(document, old_fields[0], fields)):
            note = "kagent-render does not know what this field does"
            yield replace(change, topic=topics.OTHER, effect=topics.Effect.WIDENS, note=note)
