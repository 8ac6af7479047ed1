"""Find the warnings that an edit introduces, and those that mean that kagent will refuse the agent.

Suppose that a pull request removes a dangerous tool, and also breaks the agent's prompt template. kagent's
controller refuses the new version, and the old agent keeps running with that tool. The review must therefore
not say that such an edit narrows access.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document, as_mapping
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
        if _rejects_namespace(document, agent):
            message = (
                f"{document.ref.kind} `{document.ref.name}`"
                f" does not admit the namespace `{agent.ref.namespace}`"
            )
            yield AgentWarning(Reason.REFUSED_BY_KAGENT, message, is_refusal=True)


def _rejects_namespace(shared: Document, agent: AgentVersion) -> bool:
    """Return whether the selector in an object's `allowedNamespaces` is known to leave out an agent.

    The compiler cannot check this, because it does not read Namespace objects.
    """
    allowed, namespace = get_field(shared.value, "spec", "allowedNamespaces"), agent.ref.namespace
    if get_field(allowed, "from") != "Selector" or shared.ref.namespace == namespace:
        return False
    copies = agent.side.inventory.graph.find("Namespace", None, namespace)
    for copy in copies:
        # Kubernetes labels every Namespace with its own name.
        labels = {
            "kubernetes.io/metadata.name": namespace,
            **as_mapping(get_field(copy.value, "metadata", "labels")),
        }
        if matches_selector(allowed.get("selector"), {"metadata": {"labels": labels}}):
            return False
    return bool(copies)


def add_warnings(subject: Subject, warnings: tuple[AgentWarning, ...]) -> Subject:
    """Attach warnings to an agent's changes. If kagent will refuse the agent, none of them narrows."""
    if not any(warning.is_refusal for warning in warnings):
        return replace(subject, warnings=warnings)
    by_environment = {name: _without_narrowing(changes) for name, changes in subject.by_environment.items()}
    return replace(
        subject, changes=_without_narrowing(subject.changes), by_environment=by_environment, warnings=warnings
    )


def _without_narrowing(changes: tuple[Change, ...]) -> tuple[Change, ...]:
    """Drop the lost abilities, and mark the other narrowing changes as having no effect."""
    kept = []
    for change in changes:
        if change.effect is not Effect.NARROWS:
            kept.append(change)
        elif change.topic != "ability":
            kept.append(replace(change, effect=Effect.NEUTRAL, note=change.note or "will not take effect"))
    return tuple(kept)
