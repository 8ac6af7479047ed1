"""Show the edits of a Helm release's values, and say if they do less than their author may expect.

The rest of the review compares the objects that a chart produces. But the author edited a value, such as
`k8s-agent.enabled`, and the reviewer should see that too. Helm silently ignores a value in the wrong place,
so we also point out when new values change nothing in the chart's output.

`overview.py` adds the results to the review. They affect no gate.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from kagent_render.common.diagnostics.model import ObjectRef
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.wording import format_list
from kagent_render.common.formats.document import as_mapping
from kagent_render.manifests.objects import walk_strings
from kagent_render.manifests.redaction.display import HIDDEN, HIDDEN_NEW
from kagent_review.access.report import format_names
from kagent_review.diff.changes import Change, Effect
from kagent_review.diff.edits import compare_values
from kagent_review.diff.model import Review
from kagent_review.diff.objects import locate_release
from kagent_review.diff.sides import Side
from kagent_review.inventory.kinds.helm import HelmSource
from kagent_review.inventory.switches import format_remedy
from kagent_review.inventory.value_roles import merge_layers


def pair_releases(base: Side, head: Side) -> Iterator[tuple[HelmSource | None, HelmSource]]:
    """Yield each downloaded chart that the head builds, after its version in the base."""
    earlier = {(old.place[0], old.path, old.release.chart_name): old for old in list_built_charts(base)}
    for source in list_built_charts(head):
        yield earlier.get((source.place[0], source.path, source.release.chart_name)), source


def compare_releases(old: HelmSource, new: HelmSource) -> list[Change]:
    """Return the edited values of a chart. The changes of agents show only the chart's output."""
    release = locate_release(new)
    visible = "\n".join(walk_strings([dict(document.value) for document in (*old.objects, *new.objects)]))
    edits, has_edited_secret = [], bool(_list_edited_secrets(old, new))
    for edit in compare_values(release.title, _merge_values(old), _merge_values(new), ("values",), release):
        shown = replace(edit, effect=Effect.NEUTRAL)
        # A text that appears in none of the chart's other objects may be what went into the Secret.
        if has_edited_secret and not all(text in visible for text in walk_strings([edit.before, edit.after])):
            shown = replace(shown, before=edit.before and HIDDEN, after=edit.after and HIDDEN_NEW)
        edits.append(shown)
    return edits


def _list_edited_secrets(old: HelmSource, new: HelmSource) -> list[ObjectRef]:
    # The built objects do not include the values of Secrets, so compare their digests.
    secrets = [found for found in new.objects if found.ref.kind == "Secret"]
    return [found.ref for found in secrets if old.digest_secret(found) != new.digest_secret(found)]


def describe_release(
    old: HelmSource | None, new: HelmSource, edits: Sequence[Change], review: Review
) -> Iterator[str]:
    """Say if the `edits` of a chart's values have less effect than their author may expect."""
    ignored = new.list_ignored_switches()
    if old:
        # A switch is a value such as `k8s-agent.enabled`, which a chart ignores if it is in the wrong place.
        # We mention an ignored switch only if it is new, or if the author flips it and so expects an effect.
        known = set(old.list_ignored_switches()).difference(".".join(edit.field[1:]) for edit in edits)
        ignored = {name: switch for name, switch in ignored.items() if name not in known}
        if edits and (effect := _describe_effect(old, new, review)):
            yield f"the new values of {new.release.name} change {effect}"
    if ignored:
        names, remedy = format_list(list(ignored), 1), format_remedy(ignored)
        yield f"this chart ignores {names}, so agents disabled only there stay on; {remedy}"


def _merge_values(source: HelmSource) -> object:
    """Return a release's merged Helm values, with its name among them so that a new name is an edit too."""
    return merge_layers([{"releaseName": source.release.name}, *map(as_mapping, source.layers)])


def _describe_effect(old: HelmSource, new: HelmSource, review: Review) -> str:
    """Say what new values do to a chart's output, unless the rest of the review shows it."""
    if old.overrides or new.overrides or any(gap.reason is Reason.ARTIFACT_FETCH_FAILED for gap in new.gaps):
        return ""  # Values, patches or a subchart that the build lacks may change the outcome.
    before = {document.ref: document.value for document in old.objects}
    after = {document.ref: document.value for document in new.objects}
    edited = [ref for ref in before | after if before.get(ref) != after.get(ref)]
    edited = edited or _list_edited_secrets(old, new)
    if not edited:
        return "nothing in the output of `helm template`"
    names = format_names([f"{ref.kind} {ref.name}" for ref in edited])
    return "" if review.subjects else f"only {names}"


def list_built_charts(side: Side) -> Iterator[HelmSource]:
    """Yield the releases of downloaded charts that agents depend on, and that could be built."""
    for source in side.inventory.sources:
        if isinstance(source, HelmSource) and source.is_remote and source.is_built and source.matters:
            yield source
