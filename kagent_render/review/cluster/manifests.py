"""Review the objects that kagent 1.x's controller runs against those in Git.

kagent's API and UI edit the same objects that Argo CD or Flux applies. Server-side apply leaves the entries
that another manager has added to a list, so such an edit can stay for ever, and no deployer reports it.

`live.py` compiles the cluster's objects. The gate then compares their locks with Git's, as if the cluster
were a pull request. Nobody has reviewed that one, so three more things are risks here: an agent that Git does
not have, an agent that does not compile, and a new tool, even if it needs approval.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import Final

from kagent_render.common.diagnostics.model import Diagnostic, PairRef
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.wording import format_list
from kagent_render.common.formats.document import Document
from kagent_render.compiler.prepare import PairOutcome
from kagent_render.manifests.external import is_external
from kagent_render.manifests.hub import KAGENT_V1_GROUP, ObjectKey
from kagent_render.manifests.kagent_chart import is_chart_agent
from kagent_render.pipeline.model.options import RunOptions
from kagent_render.pipeline.model.status import AgentResult
from kagent_render.pipeline.reporting.results import Compilation
from kagent_render.redaction.display import format_sentence
from kagent_render.review.blocks import BlockWriter
from kagent_render.review.changes import ChangeKind, EditedItem
from kagent_render.review.cluster.drift import CLUSTER, MISSING, Drift
from kagent_render.review.cluster.live import Selection, compile_objects, index_manifests, select_objects
from kagent_render.review.compare import compare_locks
from kagent_render.review.kubectl import KAGENT_ROLE_HINT, KagentObjects, read_kagent_objects
from kagent_render.review.locks.risks import Rule
from kagent_render.review.model import AgentChange, Block, Finding, Role, SideErrors
from kagent_render.review.sides.snapshot import ProjectSnapshot

_MAX_NAMED_TOOLS: Final = 5


def compare_manifests(
    projects: Sequence[ProjectSnapshot], context: str | None, options: RunOptions, drift: Drift
) -> None:
    """Compare projects of the target `kagent/v1` with their namespaces, and add what differs to `drift`.

    Raises:
        RenderError: The cluster cannot be read, or does not serve kagent's API.
    """
    manifests: dict[ObjectKey, Document] = {}
    for project in projects:
        assert project.compilation is not None
        manifests |= index_manifests(project.compilation)
    drift.namespaces = _list_namespaces(manifests.values())
    cluster = read_kagent_objects(context, drift.namespaces)

    selections = [_compare_project(project, cluster, options, drift) for project in projects]
    # One team may know only the name of a model that another team's project locks.
    compared: set[ObjectKey] = set()
    for selection in selections:
        compared.update(ObjectKey.of(document.ref) for document in selection.documents)
    for selection in selections:
        for key, reason in selection.not_compared.items():
            if key not in compared or key.namespace in cluster.unread:
                drift.not_compared.add(_describe(key, reason))
    _find_unknown_agents(manifests, cluster, drift)


def _list_namespaces(manifests: Collection[Document]) -> set[str]:
    """Return the namespaces of kagent's objects. An object can use only the ConfigMaps of its own."""
    namespaces = set()
    for document in manifests:
        if document.ref.group == KAGENT_V1_GROUP and document.ref.namespace:
            namespaces.add(document.ref.namespace)
    return namespaces


def _compare_project(
    project: ProjectSnapshot, cluster: KagentObjects, options: RunOptions, drift: Drift
) -> Selection:
    """Add a project's differences to `drift`, and return the objects that were compared."""
    git = project.compilation
    assert git is not None
    _report_unread_namespaces(git, cluster, drift)
    agents = _select_deployed_agents(git, cluster, drift)
    selection = select_objects(git, cluster, agents)
    for document in selection.missing:
        drift.add_difference([], ChangeKind.REMOVED, document, MISSING)

    live = compile_objects(git, selection.documents, options)
    assert live.compilation is not None
    # No file has the live objects, so an error names only the object and the field.
    if errors := [replace(found, source=None) for found in live.diagnostics if found.is_error]:
        drift.errors.append(SideErrors(CLUSTER, project.opened, errors))
    compiled = set()
    for agent in live.compilation.agents:
        key = _identify(agent.pair)
        if agent.lock:
            compiled.add(key)
        else:
            text = "does not compile as the cluster has it, so it could allow anything"
            _add_agent(drift, ChangeKind.CHANGED, cluster.objects[key], text, agents[key].revision)
    _review_locks(_keep_agents(project, compiled), _keep_agents(live, compiled), drift)
    return selection


def _report_unread_namespaces(git: Compilation, cluster: KagentObjects, drift: Drift) -> None:
    """Add an error for each namespace that we may not read. The other teams' are still compared."""
    errors = []
    for namespace in sorted(_list_namespaces(index_manifests(git).values()) & cluster.unread.keys()):
        message = f"cannot read the namespace `{namespace}`: {cluster.unread[namespace]}"
        errors.append(Diagnostic(Reason.SOURCE_UNREADABLE, message, hint=KAGENT_ROLE_HINT))
    if errors:
        drift.errors.append(SideErrors(CLUSTER, git.project, errors))


def _select_deployed_agents(
    git: Compilation, cluster: KagentObjects, drift: Drift
) -> dict[ObjectKey, AgentResult]:
    """Return the Agents that have a lock in Git and exist in the cluster, and account for the others."""
    manifests = index_manifests(git)
    locked = {}
    for agent in git.agents:
        if isinstance(agent.outcome, PairOutcome) and agent.lock:
            locked[_identify(agent.pair)] = agent

    deployed = {}
    for key, manifest in manifests.items():
        if key.kind != "Agent":
            continue
        if key not in locked:
            drift.not_compared.add(_describe(key, "which has errors in Git"))
        elif key.namespace in cluster.unread:
            drift.not_compared.add(_describe(key, "whose namespace could not be read"))
        elif key not in cluster.objects:
            _add_agent(drift, ChangeKind.REMOVED, manifest, MISSING, locked[key].revision)
        else:
            deployed[key] = locked[key]
    return deployed


def _keep_agents(project: ProjectSnapshot, keys: Collection[ObjectKey]) -> ProjectSnapshot:
    """Return a project with only some of its Agents, so that the gate takes none for added or removed."""
    assert project.compilation is not None
    kept = []
    for agent in project.compilation.agents:
        if isinstance(agent.outcome, PairOutcome) and _identify(agent.pair) in keys:
            kept.append(agent)
    return replace(project, compilation=replace(project.compilation, agents=kept))


def _review_locks(git: ProjectSnapshot, live: ProjectSnapshot, drift: Drift) -> None:
    base = {git.opened.repo_path: git}
    head = {git.opened.repo_path: live}
    writer = BlockWriter(base, head)
    changes = compare_locks(base, head, writer)
    for change in changes:
        if change.new_tools:
            writer.add(_report_guarded_tools(change, git.opened.repo_path))
    drift.agents += changes
    drift.unchanged += len(live.agents) - len(changes)
    # A notice tells the author of a pull request what to do after the merge.
    drift.blocks += (block for block in writer.finish() if block.role is not Role.NOTICE)


def _report_guarded_tools(change: AgentChange, project: str) -> Block:
    namespace, _, name = change.name.partition("/")
    tools = format_list([tool or "all tools of a server" for tool in change.new_tools], _MAX_NAMED_TOOLS)
    message = format_sentence(f"Git does not give this agent {tools}, which it can call with approval")
    finding = Finding(Rule.ABILITY, message, "", 0, (change.name, change.new_tools), (change.name,))
    item = EditedItem("Agent", name, namespace, project=project)
    return Block(item, agents=[change.name], findings=[finding])


def _find_unknown_agents(
    manifests: Mapping[ObjectKey, Document], cluster: KagentObjects, drift: Drift
) -> None:
    """Report the Agents that no project has, in the namespaces to which the projects deploy."""
    own_namespaces = _list_namespaces([found for found in manifests.values() if not is_external(found)])
    for key, document in cluster.objects.items():
        if key.kind != "Agent" or key in manifests or key.namespace not in own_namespaces:
            continue
        if is_chart_agent(document):
            drift.not_compared.add(_describe(key, "which kagent's chart installs"))
        else:
            text = "exists only in the cluster, or in a project that was not selected"
            _add_agent(drift, ChangeKind.ADDED, document, text, None)


def _add_agent(drift: Drift, kind: ChangeKind, document: Document, text: str, in_git: str | None) -> None:
    """Add an agent that has no lock on the cluster's side. `in_git` is its revision on the other."""
    name = f"{document.ref.namespace}/{document.ref.name}"
    in_cluster = None if kind is ChangeKind.REMOVED else "(not compiled)"
    drift.agents.append(AgentChange(name, in_git, in_cluster))
    drift.add_difference([name], kind, document, text)


def _identify(pair: PairRef) -> ObjectKey:
    return ObjectKey("Agent", pair.namespace, pair.template)


def _describe(key: ObjectKey, reason: str) -> str:
    return f"{key.kind} {key.namespace}/{key.name}, {reason}"
