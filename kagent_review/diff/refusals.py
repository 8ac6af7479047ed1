"""Find the warnings that an edit introduces, and those that mean that kagent will refuse the agent.

The old agent then keeps running, so nothing that the edit takes away is really gone.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import as_mapping
from kagent_render.manifests.objects import get_field
from kagent_review.diff.changes import Change, Effect
from kagent_review.diff.model import AgentWarning, Subject
from kagent_review.diff.sides import AgentVersion
from kagent_review.inventory.links.routes import matches_selector

_REFUSALS: Final = frozenset(
    (Reason.REFUSED_BY_KAGENT, Reason.PROMPT_TEMPLATE_INVALID, Reason.PROMPT_RENDER_FAILED)
)


def find_new_warnings(before: AgentVersion | None, after: AgentVersion | None) -> tuple[AgentWarning, ...]:
    """Return the warnings about an agent and its objects that the base did not have."""
    new = dict.fromkeys(_list_warnings(after)) if after else {}
    old = set(_list_warnings(before)) if before and new else set()
    return tuple(warning for warning in new if warning not in old)


def _list_warnings(agent: AgentVersion) -> Iterator[AgentWarning]:
    for profile in agent.profiles:
        if tools := ", ".join(profile.list_disabled_tools()):
            yield AgentWarning(Reason.INVALID_SPEC, f"its server turns off {tools}", is_refusal=False)
    for document in agent.used:
        for found in agent.project.warnings.get(document.ref, ()):
            # A missing object is a change of its own.
            if not found.reason.endswith("NotFound"):
                yield AgentWarning(found.reason, found.message, found.reason in _REFUSALS, document)
        # The compiler sees no Namespaces, so selectors are checked here.
        allowed, namespace = get_field(document.value, "spec", "allowedNamespaces"), agent.ref.namespace
        if get_field(allowed, "from") == "Selector" and document.ref.namespace != namespace:
            copies = agent.side.inventory.graph.find("Namespace", None, namespace)
            labels = [
                {
                    "kubernetes.io/metadata.name": namespace,
                    **as_mapping(get_field(copy.value, "metadata", "labels")),
                }
                for copy in copies
            ]
            if labels and not any(
                matches_selector(allowed.get("selector"), {"metadata": {"labels": known}}) for known in labels
            ):
                message = (
                    f"{document.ref.kind} `{document.ref.name}` does not admit the namespace `{namespace}`"
                )
                yield AgentWarning(Reason.REFUSED_BY_KAGENT, message, is_refusal=True)


def add_warnings(subject: Subject, warnings: tuple[AgentWarning, ...]) -> Subject:
    """Attach warnings to an agent's changes. If kagent will refuse the agent, none of them narrows."""
    if not any(warning.is_refusal for warning in warnings):
        return replace(subject, warnings=warnings)
    by_environment = {name: _without_narrowing(changes) for name, changes in subject.by_environment.items()}
    return replace(
        subject, changes=_without_narrowing(subject.changes), by_environment=by_environment, warnings=warnings
    )


def _without_narrowing(changes: tuple[Change, ...]) -> tuple[Change, ...]:
    kept = []
    for change in changes:
        if change.effect is not Effect.NARROWS:
            kept.append(change)
        elif change.topic != "ability":
            kept.append(replace(change, effect=Effect.NEUTRAL, note=change.note or "will not take effect"))
    return tuple(kept)
