"""Review the objects that kagent 1.x's controller runs against those in Git.

kagent's API and UI edit the same objects that Argo CD or Flux applies. Server-side apply leaves the entries
that another manager has added to a list, so such an edit can stay for ever, and no deployer reports it.

`live.py` compiles the cluster's objects, and the gate compares their locks with Git's, which explains what an
edit allows. `unlocked.py` compares Git's other objects. The gate lets a prompt pass because a person reads
the pull request, but nobody reads an edit in the cluster, so here every differing line is a risk.

Each object of kagent's API that we read is compared, reported as a risk, or named as not compared.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace

from kagent_render.common.diagnostics.model import Diagnostic, PairRef
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document
from kagent_render.compiler.prepare import PairOutcome
from kagent_render.manifests.decoding import decode_document
from kagent_render.manifests.external import is_external
from kagent_render.manifests.hub import KAGENT_V1_GROUP, ObjectKey
from kagent_render.manifests.kagent_chart import is_active_chart_object
from kagent_render.pipeline.model.options import RunOptions
from kagent_render.pipeline.model.status import AgentResult
from kagent_render.pipeline.reporting.results import Compilation
from kagent_render.review.blocks import BlockWriter
from kagent_render.review.changes import ChangeKind
from kagent_render.review.cluster.drift import CLUSTER, MISSING, Drift, mark_unreviewed
from kagent_render.review.cluster.live import Selection, compile_objects, index_manifests, select_objects
from kagent_render.review.cluster.unlocked import compare_unlocked
from kagent_render.review.compare import compare_locks
from kagent_render.review.kubectl import KAGENT_ROLE_HINT, KagentObjects, read_kagent_objects
from kagent_render.review.model import UNCHANGED, AgentChange, Block, Role, SideErrors
from kagent_render.review.outside.standalone import acts_by_itself, list_kagent_objects
from kagent_render.review.sides.snapshot import ProjectSnapshot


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
    expected = {key for key in manifests if key.kind != "ConfigMap"}
    known_by_name: set[ObjectKey] = set()
    for selection in selections:
        expected |= selection.keys
        known_by_name |= selection.known_by_name
    # One team may know only the name of a model that another team's project has.
    for key in known_by_name - expected:
        drift.not_compared.add(_describe(key, "which Git knows only by name"))
    for key in expected:
        if key.namespace in cluster.unread:
            drift.not_compared.add(_describe(key, "whose namespace could not be read"))

    own_namespaces = _list_namespaces([found for found in manifests.values() if not is_external(found)])
    for key in sorted(cluster.objects.keys() - expected - known_by_name):
        document = cluster.objects[key]
        if document.ref.group == KAGENT_V1_GROUP:
            _report_unknown_object(document, own_namespaces, drift)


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
    _compare_other_objects(project, selection, cluster, drift)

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


def _compare_other_objects(
    project: ProjectSnapshot, selection: Selection, cluster: KagentObjects, drift: Drift
) -> None:
    """Compare the objects in Git that none of the cluster's agents uses."""
    selected = selection.keys
    for manifest in list_kagent_objects(project):
        key = ObjectKey.of(manifest.ref)
        if manifest.ref.group != KAGENT_V1_GROUP:
            drift.not_compared.add(_describe(key, "which is not in the API of kagent 1.x"))
        elif key.kind == "Agent" or key in selected or key.namespace in cluster.unread:
            continue
        elif key not in cluster.objects:
            drift.add_difference([], ChangeKind.REMOVED, manifest, MISSING)
        else:
            if block := compare_unlocked(manifest, cluster.objects[key], project.opened):
                drift.blocks.append(block)
            _name_config_maps(manifest, drift)


def _name_config_maps(unused: Document, drift: Drift) -> None:
    """Name the ConfigMaps that the controller reads for an object in no lock, as for a server's headers."""
    resource = decode_document(unused, for_controller=True).resource
    if resource is None or not acts_by_itself(unused):
        return
    for reference in resource.references():
        if reference.target.kind == "ConfigMap":
            reader = f"{unused.ref.kind} {unused.ref.name}"
            drift.not_compared.add(_describe(reference.target, f"as far as the unused {reader} reads it"))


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
        if key.kind != "Agent" or key.namespace in cluster.unread:
            continue
        if key not in locked:
            drift.not_compared.add(_describe(key, "which has errors in Git"))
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
    drift.agents += changes
    drift.unchanged += len(live.agents) - len(changes)
    # A notice tells the author of a pull request what to do after the merge.
    blocks = [block for block in writer.finish() if block.role is not Role.NOTICE]
    _mark_remaining_differences(blocks)
    drift.blocks += blocks


def _mark_remaining_differences(blocks: Sequence[Block]) -> None:
    """Make a risk of each difference that the gate would let a pull request make."""
    for block in blocks:
        # A block without a sign shows what an agent starts to use. The edit is the line that refers to it.
        if not block.sign:
            continue
        lines = [edit.name for edit in block.fields if edit.sign != UNCHANGED and not edit.is_risky]
        if lines or not block.findings:
            mark_unreviewed(block, lines)

    # A lock can differ without an edited line, as when a list has another order.
    at_risk = {agent for block in blocks for finding in block.findings for agent in finding.agents}
    for block in blocks:
        if not at_risk.issuperset(block.agents):
            mark_unreviewed(block, [])
            at_risk.update(block.agents)


def _report_unknown_object(live: Document, own_namespaces: Collection[str], drift: Drift) -> None:
    """Account for an object of kagent's API that no project has, and that none of their agents uses."""
    key = ObjectKey.of(live.ref)
    text = "exists only in the cluster, or in a project that was not selected"
    # We read such a namespace only for its recorded copies. Its other objects belong to someone else.
    if key.namespace not in own_namespaces:
        drift.not_compared.add(_describe(key, "in whose namespace Git deploys nothing"))
    elif is_active_chart_object(live):
        drift.not_compared.add(_describe(key, "which kagent's chart installs"))
    elif not acts_by_itself(live):
        drift.not_compared.add(_describe(key, "which Git does not have, and no compared agent uses"))
    elif key.kind == "Agent":
        _add_agent(drift, ChangeKind.ADDED, live, text, None)
    else:
        drift.add_difference([], ChangeKind.ADDED, live, text)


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
