"""Compare the rendered objects in a cluster with those that the manifests in Git compile to.

kagent-apply verifies digests, but anyone who may apply an object can also compute them. So we trust neither
the revision that an object states nor the committed output. We compile the manifests, and compare each
object's `spec` with the result.

Content that Git does not produce is a risk, because nobody has reviewed it. A missing object is only a
difference, because it grants nothing. A template or skill that no lock names never runs, and is ignored.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterator, Mapping, Sequence
from functools import cache, partial
from typing import NamedTuple

from kagent_render.common.diagnostics.model import PairRef
from kagent_render.common.formats.document import ClusterOrigin, Document, as_mapping
from kagent_render.common.formats.json import CanonicalFormError
from kagent_render.common.formats.yaml_reader import read_valid_yaml
from kagent_render.compiler.lock.io import KIND, compute_revision
from kagent_render.manifests.config import config_path
from kagent_render.manifests.objects import get_field
from kagent_render.pipeline.status import AgentResult
from kagent_review.access.environments import Environment
from kagent_review.access.evaluation import Access
from kagent_review.access.findings import Fact, Finding
from kagent_review.access.names import Located
from kagent_review.access.steps import Step
from kagent_review.diff.changes import Change, ChangeKind, EditedItem, Effect
from kagent_review.diff.model import Subject, SubjectType, abbreviate_revision
from kagent_review.diff.sides import Side
from kagent_review.inventory.cluster import RENDERED_GROUP


class AppliedDrift(NamedTuple):
    """The rendered agents that differ from Git, the risks among them, and how many others are equal."""

    subjects: list[Subject]
    findings: list[Finding]
    unchanged: int


class _Difference(NamedTuple):
    """An object that the cluster has added, changed or removed, with a sentence about it."""

    kind: ChangeKind
    document: Document
    text: str


def compare_applied(
    side: Side, environment: Access, applied: Mapping[str, Sequence[Document]]
) -> AppliedDrift:
    """Compare the rendered agents of one environment with the result of `Kubectl.read_rendered`."""
    remaining = {document.ref: document for documents in applied.values() for document in documents}
    unchanged = 0
    drifted: list[tuple[str, list[_Difference]]] = []
    for pair, agent in _list_expected(side, environment).items():
        objects = list(_read_objects(agent))
        # If we could not list a kind, we cannot tell that an object of that kind is missing.
        listed = [document for document in objects if f"{document.ref.kind.lower()}s" in applied]
        differences = []
        for expected in listed:
            if difference := _compare_object(expected, remaining.pop(expected.ref, None)):
                differences.append(difference)
        # Another revision has other templates, so a difference in the lock explains all the rest.
        in_lock = [difference for difference in differences if difference.document.ref.kind == KIND]
        if differences:
            drifted.append((f"{pair.namespace}/{pair.template}", in_lock or differences))
        elif len(listed) == len(objects):
            unchanged += 1
    for document in remaining.values():
        if document.ref.kind == KIND:
            text = f"is at revision {_recompute_revision(document)}, and Git does not produce this agent"
            drifted.append((_name_agent(document), [_Difference(ChangeKind.ADDED, document, text)]))

    subjects = []
    findings: list[Finding] = []
    for name, differences in drifted:
        subjects.append(_make_subject(name, differences))
        findings += (
            _make_finding(name, found) for found in differences if found.kind is not ChangeKind.REMOVED
        )
    return AppliedDrift(subjects, findings, unchanged)


def _list_expected(side: Side, environment: Access) -> dict[PairRef, AgentResult]:
    """Return the rendered agents in Git, except those that belong only to other environments."""
    here = _identify_agents([environment])
    anywhere = _identify_agents(side.access)
    list_destinations = cache(partial(_list_destinations, side))
    expected: dict[PairRef, AgentResult] = {}
    for path, project in side.projects.items():
        if project.compilation is None or not project.opened.is_rendered:
            continue
        config = config_path(path)
        # If production defines one of staging's agents, then a team that only staging has is not here either.
        elsewhere = {identity[1:] for identity in anywhere - here if identity[0] == config}
        is_replaced = any(identity[1:] in elsewhere for identity in here)
        output = posixpath.join(path, project.compilation.config.output)
        for agent in project.compilation.agents:
            if not isinstance(agent.ref, PairRef) or agent.lock is None:
                continue
            identity = config, agent.ref.namespace, agent.ref.template
            if destinations := list_destinations(path, f"{output}/{agent.ref.namespace}"):
                if environment.environment in destinations:
                    expected[agent.ref] = agent
            elif not is_replaced and (identity in here or identity not in anywhere):
                expected.setdefault(agent.ref, agent)
    return expected


def _list_destinations(side: Side, project: str, output: str) -> list[Environment]:
    """Return the environments that sync a directory of output, or none if that does not tell them apart."""
    destinations = []
    for access in side.access:
        delivery = access.environment.delivery
        if delivery is None:
            continue
        own = {*access.environment.sources, *(source.definition for source in access.environment.stacks)}
        # An Application may be kept in one cluster and deploy to another. Where its build goes decides.
        for other in side.access:
            foreign = other.environment.stacks.keys() - access.environment.stacks.keys()
            own -= {source.definition for source in foreign}
        if any(
            delivery.syncs(deployer, project, output) for deployer in delivery.deployers if deployer in own
        ):
            destinations.append(access.environment)
    return destinations if len(destinations) < len(side.access) else []


def _identify_agents(environments: Sequence[Access]) -> set[tuple[str, str, str]]:
    """Return the project's configuration file, the namespace and the name of each agent."""
    agents = set()
    for environment in environments:
        for profile in environment.profiles:
            if profile.project.config:
                agents.add((profile.project.config.path, profile.namespace, profile.name))
    return agents


def _read_objects(agent: AgentResult) -> Iterator[Document]:
    """Yield the objects that Argo CD or Flux would apply for an agent."""
    for data in agent.files.values():
        for parsed in read_valid_yaml(data):
            document = Document("", as_mapping(parsed.value), ClusterOrigin())
            if document.ref.group == RENDERED_GROUP:
                yield document


def _compare_object(expected: Document, actual: Document | None) -> _Difference | None:
    if actual is None:
        return _Difference(ChangeKind.REMOVED, expected, "is in Git, but missing from the cluster")
    if actual.value.get("spec") == expected.value["spec"]:
        # kagent-apply keeps serving an earlier revision for as long as it cannot prepare the applied one.
        serving = get_field(actual.value, "status", "servingRevision")
        if not serving or serving == get_field(expected.value, "spec", "revision"):
            return None
        served, in_git = abbreviate_revision(str(serving)), _recompute_revision(expected)
        text = f"is still served at revision {served}, but Git produces {in_git}"
        return _Difference(ChangeKind.CHANGED, actual, text)
    # A lock can differ without a new digest, for example in the labels that an access policy selects.
    text = "has a `spec` that Git does not produce"
    if expected.ref.kind == KIND:
        in_git, in_cluster = _recompute_revision(expected), _recompute_revision(actual)
        if in_git != in_cluster:
            text = f"is at revision {in_cluster}, but Git produces {in_git}"
    return _Difference(ChangeKind.CHANGED, actual, text)


def _recompute_revision(lock: Document) -> str:
    try:
        return abbreviate_revision(compute_revision(as_mapping(lock.value.get("spec"))))
    except (CanonicalFormError, RecursionError):
        return "(unreadable)"


def _name_agent(lock: Document) -> str:
    """Return `NAMESPACE/AGENT` for a PreparedRevision, which is named `AGENT-HARNESS`."""
    harness = get_field(lock.value, "spec", "harness", "name")
    name = lock.ref.name or ""
    return f"{lock.ref.namespace}/{name.removesuffix(f'-{harness}') if isinstance(harness, str) else name}"


def _make_subject(name: str, differences: Sequence[_Difference]) -> Subject:
    changes = []
    for kind, document, text in differences:
        item = EditedItem.of(document)
        if kind is ChangeKind.REMOVED:
            changes.append(Change("edit", item.title, kind, Effect.NARROWS, note=text, manifest=item))
        else:  # Its finding has the text.
            changes.append(Change("edit", item.title, kind, manifest=item))
    first = differences[0]
    kind = first.kind if first.document.ref.kind == KIND else ChangeKind.CHANGED
    return Subject(SubjectType.AGENT, name, "", kind, tuple(changes), document=first.document)


def _make_finding(name: str, difference: _Difference) -> Finding:
    step, agent = Step("", difference.document), Located(name, "")
    return Finding(
        rule="unreviewed",
        facts=(Fact(difference.text, cause=step, edited=(step,), agent=agent),),
        detail="",
        agents=(name,),
        environment="",
        file=difference.document.path,
        line=0,
        granted=frozenset([(difference.document.path, difference.text)]),
        located=(agent,),
    )
