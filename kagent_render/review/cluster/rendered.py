"""Compare the rendered objects in a cluster with those that the manifests in Git compile to.

kagent-apply verifies digests, but anyone who may apply an object can also compute them. So we trust neither
the revision that an object states nor the committed output. We compile the manifests, and compare each
object's `spec` with the result.

A template or skill that no lock names never runs, and is ignored.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from kagent_render.common.diagnostics.model import ObjectRef, PairRef
from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.common.formats.fields import get_field
from kagent_render.common.formats.json import CanonicalFormError
from kagent_render.common.formats.yaml_reader import read_valid_yaml
from kagent_render.review.changes import ChangeKind
from kagent_render.review.cluster.drift import MISSING, Drift
from kagent_render.review.kubectl import RENDERED_GROUP, read_rendered_objects
from kagent_render.review.locks.agent import LockedAgent
from kagent_render.review.model import AgentChange, abbreviate_revision
from kagent_render.review.sides.snapshot import ProjectSnapshot
from kagent_render.revision.lock_file import KIND, compute_revision


class _Difference(NamedTuple):
    """An object that the cluster has added, changed or removed, with a sentence about it."""

    kind: ChangeKind
    document: Document
    text: str


def compare_rendered(projects: Sequence[ProjectSnapshot], context: str | None, drift: Drift) -> None:
    """Compare the agents that kagent-apply should serve with all namespaces, and add what differs to `drift`.

    Raises:
        RenderError: The cluster cannot be read.
    """
    remaining = {document.ref: document for document in read_rendered_objects(context)}
    for project in projects:
        for agent in project.agents:
            if isinstance(agent.ref, PairRef):
                _compare_agent(agent, remaining, drift)

    for document in remaining.values():
        if document.ref.kind == KIND:
            name = _name_agent(document)
            revision = _recompute_revision(document)
            text = f"is at revision {abbreviate_revision(revision)}, and Git does not produce this agent"
            drift.agents.append(AgentChange(name, None, revision))
            drift.add_difference([name], ChangeKind.ADDED, document, text)


def _compare_agent(agent: LockedAgent, remaining: dict[ObjectRef, Document], drift: Drift) -> None:
    """Compare an agent's objects with the cluster's, and take those out of `remaining`."""
    differences = []
    revision = None
    for document in _read_objects(agent):
        actual = remaining.pop(document.ref, None)
        if actual and document.ref.kind == KIND:
            revision = _recompute_revision(actual)
        if difference := _compare_object(document, actual):
            differences.append(difference)
    if not differences:
        drift.unchanged += 1
        return
    drift.agents.append(AgentChange(agent.name, agent.lock.revision, revision))
    # Another revision has other templates, so a difference in the lock explains all the rest.
    in_lock = [difference for difference in differences if difference.document.ref.kind == KIND]
    for difference in in_lock or differences:
        drift.add_difference([agent.name], difference.kind, difference.document, difference.text)


def _read_objects(agent: LockedAgent) -> Iterator[Document]:
    """Yield the objects that Argo CD or Flux would apply for an agent."""
    for path, data in agent.files.items():
        for parsed in read_valid_yaml(data):
            document = Document(path, as_mapping(parsed.value), parsed.locator)
            if document.ref.group == RENDERED_GROUP:
                yield document


def _compare_object(expected: Document, actual: Document | None) -> _Difference | None:
    if actual is None:
        return _Difference(ChangeKind.REMOVED, expected, MISSING)
    revision = get_field(expected.value, "spec", "revision")
    in_git = f"but Git produces {abbreviate_revision(revision)}"
    if actual.value.get("spec") == expected.value["spec"]:
        # kagent-apply keeps serving an earlier revision for as long as it cannot prepare the applied one.
        serving = get_field(actual.value, "status", "servingRevision")
        if not serving or serving == revision:
            return None
        text = f"is still served at revision {abbreviate_revision(str(serving))}, {in_git}"
    elif expected.ref.kind == KIND and _recompute_revision(actual) != revision:
        text = f"is at revision {abbreviate_revision(_recompute_revision(actual))}, {in_git}"
    else:
        # A lock can differ without a new digest, because its revision leaves out its labels.
        text = "has a `spec` that Git does not produce"
    return _Difference(ChangeKind.CHANGED, actual, text)


def _recompute_revision(lock: Document) -> str:
    try:
        return compute_revision(as_mapping(lock.value.get("spec")))
    except (CanonicalFormError, RecursionError):
        return "(unreadable)"


def _name_agent(lock: Document) -> str:
    """Return `NAMESPACE/AGENT` for a PreparedRevision, which is named `AGENT-HARNESS`."""
    harness = get_field(lock.value, "spec", "harness", "name")
    return f"{lock.ref.namespace}/{lock.ref.name}".removesuffix(f"-{harness}")
