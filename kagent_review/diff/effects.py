"""Write the sentences about what follows from an edit, apart from its risks.

If an author points an agent at another ModelConfig, the edit is only a new name. The reviewer also wants to
know what that name brings, so the review adds lines such as "now uses ModelConfig large in place of small".

The comparison finds many such consequences that would only repeat an edited field, for example the same new
image in both a manifest and its lock. We leave those out. `layout.py` decides where each sentence goes.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kagent_render.manifests.objects import get_field
from kagent_render.manifests.source_identity import abbreviate_hashes
from kagent_review.diff.changes import Change, ChangeKind, UsageChange
from kagent_review.diff.compiled import COMPILED
from kagent_review.diff.fields import list_fields, tool_name
from kagent_review.diff.model import Subject

_VERBS: Final = {"+": "has", "-": "lacks", "~": "differs in"}


def describe_effect(change: Change, subject: Subject) -> Iterator[str]:
    """Yield the sentences for a change that is no edit, unless a risk or an edit already shows it."""
    if change.usage is UsageChange.STARTS:
        yield from _describe_use(change, subject)
    elif change.manifest or change.is_risky or change.topic == "unexplained":
        return
    elif change.topic == "rename":
        if not any(edit.field and edit.after == change.after for edit in subject.changes):
            yield f"now uses {change.name} in place of {change.before}"
    elif change.topic == "switch":
        for line in list_fields([change]):
            yield f"{change.name} {_VERBS[line.sign]} `{line.text}`"
    elif change.name != COMPILED:
        yield change.name
    elif not _follows_from_manifests(change, subject):
        for line in list_fields([change]):
            yield f"once compiled, {_VERBS[line.sign]} `{line.text}`"


def _describe_use(change: Change, subject: Subject) -> Iterator[str]:
    """Say what an existing model, server or template brings to an agent that starts to use it."""
    document = change.document
    is_other_object = not change.field and document not in (None, subject.document)
    if not is_other_object or "kagent.dev" not in change.after.get("apiGroup", ""):
        return
    for at in (("model",), ("url",), ("workload", "image"), ("byo", "deployment", "image")):
        if value := get_field(change.after, "spec", *at):
            yield f"now uses {change.name} ({abbreviate_hashes(str(value))})"
    tools = [other for other in subject.changes if other.document is document and tool_name(other)]
    for line in list_fields(tool for tool in tools if tool.usage is UsageChange.STARTS):
        yield f"now uses {change.name} with `{line.name}: {line.new}`"


def _follows_from_manifests(change: Change, subject: Subject) -> bool:
    """Return whether a difference between two locks adds nothing to the edits of the manifests."""
    edits = [other for other in subject.changes if other.name != COMPILED]
    # The reader must always see why a gate fails, and why an agent is listed at all.
    if change.note or not edits or (change.widens and not any(edit.widens for edit in edits)):
        return False
    if not change.widens or change.field[0] in ("hosts", "record", "isolation"):
        return True
    # A plugin that comes or goes has a block of its own. A Dedicated sub-agent brings the tools URL.
    if change.kind is not ChangeKind.CHANGED:
        return change.field[0] == "plugins" or change.field == ("settings", "spec.tools.url")
    # The lock repeats an image, or its digest, that the author edited in a manifest.
    return any(str(edit.after).endswith(str(change.after)) for edit in edits)
