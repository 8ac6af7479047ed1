"""Compare two projects of the working tree: what would change if production ran what staging runs.

The edits are those of any review. This module pairs the agents, and sets aside the edits of *placement*,
which are meant to differ between environments. Every other edit is one of *behaviour*.

A review looks for what the head gains, so its comparisons may skip what only the base has. Here "the same"
must hold in both directions, so each pair of agents is compared both ways.
"""

from __future__ import annotations

import os
import re
from collections import Counter
from collections.abc import Callable, Hashable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from kagent_render.common.diagnostics.model import AgentNames, PairRef
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.text import printable
from kagent_render.common.diagnostics.wording import format_choices
from kagent_render.common.errors import RenderError
from kagent_render.common.formats.document import as_mapping
from kagent_render.common.values import group_by
from kagent_render.compiler.lock.fields import parse_key
from kagent_render.compiler.lock.model import IN_PROMPT, Lock
from kagent_render.manifests.providers import PROVIDERS
from kagent_render.pipeline.options import Progress, RunOptions
from kagent_render.pipeline.projects import OpenedProject, open_existing_projects, open_repository_files
from kagent_render.sources.git.repository import find_work_tree_root
from kagent_review.access.profiles import Profile
from kagent_review.diff.abilities import compare_roles
from kagent_review.diff.changes import Change, ChangeKind, Effect
from kagent_review.diff.compiled import COMPILED, compare_compiled, compare_pins, join_prompts
from kagent_review.diff.deployed import DeployedFiles
from kagent_review.diff.edits import compare_values
from kagent_review.diff.model import Review, ReviewKind, SideRef, Subject, SubjectType, Unreviewed
from kagent_review.diff.objects import NEWLY_USED, UNUSED, Copy, ObjectComparer, list_reached
from kagent_review.diff.sides import AgentVersion, Side, name_agent
from kagent_review.diff.snapshot import ProjectSnapshot, load_snapshot
from kagent_review.diff.textdiff import reverse_diff
from kagent_review.inventory.view import open_view

# A pattern matches `KIND/KEY/KEY...` and all that is below it, as in `edits.py`.
_ANY: Final = "[^/]+"
_POD: Final = rf"{_ANY}/spec(/template/spec|(/declarative|/byo)?/deployment)?"
_CONTAINER: Final = rf"{_POD}(/(containers|initContainers)/{_ANY})?"
_HEADER: Final = rf"(RemoteMCPServer/spec|{_ANY}/(tools|subAgents)/{_ANY})/headersFrom/{_ANY}"
_PLACEMENT: Final = (
    # Namespaces
    rf"{_ANY}(/spec(/template/inline)?/modelConfig|/spec/kagent/.*/modelConfigRef)?/namespace",
    rf"{_ANY}/(tools|subAgents)/{_ANY}/(mcp/server|mcpServer|agent)/namespace",
    # Snapshot locations and worker pools
    rf"{_ANY}/spec/substrate/(snapshotPolicy/location|workerPoolRef)",
    "WorkerPool",  # Every field of this kind.
    r"compiled/settings/substrate\.(snapshotLocation|workerPool|workerPoolNamespace)",
    # Resources
    rf"{_POD}/replicas|{_CONTAINER}/resources/(limits|requests)|compiled/settings/substrate\.resources\.\w+",
    # Addresses
    *(f"ModelConfig/spec/{provider.block}/{provider.endpoint_field}" for provider in PROVIDERS.values()),
    r"RemoteMCPServer/spec/url|EgressPolicy/spec/destinations/\d+/origin",
    r"Service/spec/externalName|HTTPRoute/spec/hostnames|Ingress/spec/(rules/\d+/host|tls/\d+)",
    r"compiled/settings/(tools\.url|controller\.(name|namespace))",
    # Each environment may keep its own copy of a skill. The files are compared instead.
    rf"Agent(Template)?/spec(/template/inline)?/skills/{_ANY}/source/path",
    # References to Secrets
    rf"ModelConfig/spec/apiKeySecret(Ref|Key)?|{_ANY}/spec/tls/caCertSecret(Ref|Key)",
    rf"{_CONTAINER}/(env/{_ANY}/(credentialRef|valueFrom/secretKeyRef)|envFrom/\d+/secretRef)",
    rf"{_POD}/(imagePullSecrets|secretRefs|volumes/{_ANY}/secret/secretName|skills/gitAuthSecretRef)",
    rf"{_HEADER}/valueFrom/(name|key)|EgressPolicy/spec/destinations/\d+/authentication/secretKeyRef",
)
_PLACEMENT_FIELD: Final = re.compile(f"({'|'.join(_PLACEMENT)})(/.*)?")
_PLACEMENT_KINDS: Final = re.compile(r"Namespace|\w*Secret|\w*SecretStore|Certificate|OnePasswordItem")
"""The kinds that each environment has for itself. The references to them are compared instead."""

_OPPOSITE_KINDS: Final = {
    ChangeKind.ADDED: ChangeKind.REMOVED,
    ChangeKind.REMOVED: ChangeKind.ADDED,
    ChangeKind.CHANGED: ChangeKind.CHANGED,
}

_PAIRING_KEYS: Final[Sequence[Callable[[AgentVersion], Hashable]]] = (
    lambda agent: agent.ref,
    lambda agent: name_agent(agent.ref),
    # A template is one agent for each Harness that it attaches to.
    lambda agent: (name_agent(agent.ref)[1], getattr(agent.ref, "harness", None)),
    lambda agent: name_agent(agent.ref)[1],
)


def diff_projects(source: str, target: str, options: RunOptions, progress: Progress) -> Review:
    """Return what promoting the project `source` would change in `target`, which is the review's base.

    Each is a directory, or the last part of one project's path, such as `prod` for `environments/prod`.

    Raises:
        RenderError: An argument does not name exactly one project, or a project is invalid or stale.
    """
    side = Side(SideRef("the working tree"), options, DeployedFiles(open_repository_files(options)))
    opened = [_open_project(name, options) for name in (source, target)]
    if opened[0].directory == opened[1].directory:
        raise RenderError(printable(f"`{source}` and `{target}` are the same project"), "name two projects")
    compiled = {}
    for name, project in zip((source, target), opened, strict=True):
        snapshot = load_snapshot(project, options, progress, sources_only=bool(project.output_branch))
        _require_current(name, snapshot)
        assert snapshot.preparation is not None
        side.projects[project.repo_path], compiled[project.directory] = snapshot, snapshot.preparation
    side.view = open_view(options, progress, compiled)

    by_project = group_by(side.list_agents(), lambda agent: agent.project.opened.repo_path)
    new, old = (by_project.get(project.repo_path, []) for project in opened)
    names = AgentNames({agent.ref for agent in (*old, *new) if isinstance(agent.ref, PairRef)})
    comparer, behaviour, placement, unchanged = ObjectComparer(side, side), [], [], Counter[SubjectType]()
    for before, after in _pair_agents(old, new):
        subject = _describe_agent(before, after, names)
        if before is None or after is None:
            behaviour.append(subject)
            continue
        by_placement = group_by(_compare_agents(before, after, comparer), _is_placement)
        if changes := by_placement.get(True):
            placement.append(replace(subject, changes=tuple(changes)))
        if changes := by_placement.get(False):
            behaviour.append(replace(subject, changes=tuple(changes)))
        else:
            unchanged[subject.type] += 1
    return Review(
        SideRef(target),
        SideRef(source),
        tuple(behaviour),
        unchanged,
        unreviewed=tuple(_list_uncompared(side)),
        kind=ReviewKind.PROMOTION,
        placement=tuple(placement),
    )


def _open_project(name: str, options: RunOptions) -> OpenedProject:
    directory, root = (options.path / name).resolve(), find_work_tree_root(options.path.resolve())
    nearby = open_existing_projects(options, nested=True)
    # Inside one environment, the others are not below the current directory.
    if root and len(nearby) < 2:
        nearby = open_existing_projects(replace(options, path=root), nested=True)
    if directory.is_dir():
        around = open_existing_projects(replace(options, path=directory))
        matches = [project for project in around if project.directory == directory]
    else:
        matches = [project for project in nearby if f"/{project.repo_path}".endswith(f"/{name.rstrip('/')}")]
    if len(matches) == 1:
        if matches[0].repository != root:
            raise RenderError(printable(f"`{name}` is in another repository"), "run the command there")
        return matches[0]
    problem = "names several projects" if matches else "is not a project: it has no `kagent-render.yaml`"
    choices = [os.path.relpath(project.directory, options.path) for project in matches or nearby]
    hint = f"use {format_choices(choices)}" if choices else "run `kagent-render init` in each environment"
    raise RenderError(printable(f"`{name}` {problem} [{Reason.CONFIG_INVALID}]"), printable(hint))


def _require_current(name: str, project: ProjectSnapshot) -> None:
    """Raise an error unless a project's output, which is what runs, is what its manifests say."""
    path = printable(os.path.relpath(project.opened.directory))
    for error in project.diagnostics:
        if error.is_error:
            place = f" at {error.source.path}:{error.source.line}" if error.source else ""
            message = f"`{name}` does not compile: {error.message}{place} [{error.reason}]"
            raise RenderError(printable(message), f"run `kagent-render check {path}` for details")
    if project.opened.is_review_only:
        message = f"`{name}` renders no agents [{Reason.CONFIG_INVALID}]"
        raise RenderError(printable(message), "set `spec.target` in its `kagent-render.yaml`")
    if all(subject.is_current for subject in (project.project_subject, *project.subjects.values())):
        return
    problem, hint = "is stale", f"run `kagent-render render {path}`"
    if not any(subject.revision for subject in project.subjects.values()):
        problem = "is missing"
        hint += ", or name the branch that has it in `spec.outputBranch`"
    raise RenderError(printable(f"the output of `{name}` {problem} [{Reason.LOCK_STALE}]"), hint)


def _pair_agents(
    old: Sequence[AgentVersion], new: Sequence[AgentVersion]
) -> Iterator[tuple[AgentVersion | None, AgentVersion | None]]:
    """Pair agents by namespace and name, or else by a name that is unique on both sides."""
    paired: set[AgentVersion] = set()
    for identify in _PAIRING_KEYS:
        new_by_key = group_by(new, identify)
        for key, before in group_by(old, identify).items():
            after = new_by_key.get(key, [])
            if len(before) == len(after) == 1 and paired.isdisjoint(before + after):
                paired.update(before + after)
                yield before[0], after[0]
    yield from ((None, agent) for agent in new if agent not in paired)
    yield from ((agent, None) for agent in old if agent not in paired)


def _describe_agent(before: AgentVersion | None, after: AgentVersion | None, names: AgentNames) -> Subject:
    agent = before or after
    assert agent is not None
    return Subject(
        agent.type,
        str(agent.ref),
        agent.project.opened.repo_path,
        ChangeKind.between(before, after),
        revisions=(before.state.revision if before else None, after.state.revision if after else None),
        display_name=names.format(agent.ref),
    )


def _compare_agents(before: AgentVersion, after: AgentVersion, comparer: ObjectComparer) -> list[Change]:
    """Return the changes from `before` to `after`, with any behaviour that only the other direction finds."""
    changes = _compare_one_way(before, after, comparer)
    reported = [change for change in changes if not _is_placement(change)]
    for change in _compare_one_way(after, before, comparer):
        if not _is_placement(change) and not any(_covers(other, change) for other in reported):
            changes.append(_reverse(change))
    for old, new in zip(before.profiles[:1], after.profiles[:1], strict=False):
        changes += compare_roles(old, new)
    return _without_repeats(changes)


def _covers(change: Change, other: Change) -> bool:
    """Return whether a change is about the field of another, or a block around it. Names may differ."""
    is_same_kind = change.name.partition(" ")[0] == other.name.partition(" ")[0]
    return is_same_kind and other.field[: len(change.field)] == change.field


def _reverse(change: Change) -> Change:
    """Return the change that undoes one."""
    patches = []
    for patch in change.patches:
        patches.append(replace(patch, kind=_OPPOSITE_KINDS[patch.kind], lines=reverse_diff(patch.lines)))
    kind = _OPPOSITE_KINDS[change.kind]
    undone = replace(change, kind=kind, before=change.after, after=change.before, patches=tuple(patches))
    if kind is ChangeKind.REMOVED:
        # Without a note, a review would take the loss for the result of another edit, and not show it.
        return replace(undone, effect=Effect.NARROWS, note=change.note or "only in this project")
    return undone


def _compare_one_way(before: AgentVersion, after: AgentVersion, comparer: ObjectComparer) -> list[Change]:
    old, new = next(iter(before.profiles), None), next(iter(after.profiles), None)
    changes = list(compare_values(COMPILED, before.ref.namespace, after.ref.namespace, ("namespace",)))
    old_texts, new_texts = _read_texts(before), _read_texts(after)
    for change in comparer.compare(
        _list_objects(before, old), _list_objects(after, new), is_agent_first=True
    ):
        # A shared ConfigMap may differ only in the prompts of other agents.
        if change.field[:1] == ("prompts",) and old_texts == new_texts:
            continue
        # These notes compare with the rest of the repository, which is the same on both sides.
        changes.append(replace(change, note="") if change.note in (NEWLY_USED, UNUSED) else change)
    changes += compare_pins(old, new)
    # The hosts follow from the addresses in the manifests.
    changes += [change for change in compare_compiled(before, after) if change.field != ("hosts",)]
    # A prompt's template can test the namespace, and a header can select another key of a ConfigMap.
    if all(map(_is_placement, changes)):
        changes += compare_values(COMPILED, old_texts, new_texts)
    return changes


def _without_repeats(changes: Sequence[Change]) -> list[Change]:
    """Keep each change once, also a label or an annotation that kustomize puts on every object."""
    distinct: dict[Change, Change] = {}
    for change in changes:
        is_metadata = change.field[:1] in (("labels",), ("annotations",))
        distinct.setdefault(replace(change, name="", place="") if is_metadata else change, change)
    return list(distinct.values())


def _read_texts(agent: AgentVersion) -> dict[str, object]:
    """Return an agent's final prompts, and each value that it takes from a ConfigMap."""
    lock = agent.state.lock
    if not isinstance(lock, Lock):
        return {}
    values = {}
    for name, entry in lock.spec.get("configMaps", {}).items():
        for line, text in entry.items():
            if line.startswith("data") and text != IN_PROMPT:
                values[f"{name}/{parse_key(line)[-1]}"] = text
    return {"prompt": join_prompts(lock), "configMaps": values}


def _list_objects(agent: AgentVersion, profile: Profile | None) -> list[Copy]:
    """Return what an agent depends on, without namespaces and deployers, so that the objects pair up."""
    copies = []
    for copy in list_reached(agent, profile):
        document = copy.document
        is_own = document in agent.used or (profile and document in profile.reached)
        if is_own and not _PLACEMENT_KINDS.fullmatch(document.ref.kind):
            metadata = {**as_mapping(document.value.get("metadata")), "namespace": None}
            moved = replace(document, value={**document.value, "metadata": metadata})
            copies.append(Copy(moved, None, is_prompt=copy.is_prompt))
    return copies


def _is_placement(change: Change) -> bool:
    # A wildcard, or a query such as `?read_only=true`, says more than where a server is.
    if change.topic != "edit" or change.changes_scope:
        return False
    return _only_places((change.name.partition(" ")[0], *change.field), change.before, change.after)


def _only_places(field: tuple[str, ...], old: object, new: object) -> bool:
    """Return whether an edit of `KIND/KEY/KEY...` changes nothing but placement."""
    if _PLACEMENT_FIELD.fullmatch("/".join(key.replace("/", "_") for key in field)):
        return True
    # A block that only one side has is placement if all its fields are.
    before, after = as_mapping(old), as_mapping(new)
    if (old and new) or not (before or after):
        return False
    return all(_only_places((*field, key), before.get(key), after.get(key)) for key in before or after)


def _list_uncompared(side: Side) -> Iterator[Unreviewed]:
    """Yield the files with which either project deploys something that its locks do not show."""
    directories = [project.opened.directory for project in side.projects.values()]
    for gap in side.view.relevant_gaps:
        path = side.view.top.directory / gap.path
        if any(path.is_relative_to(directory) for directory in directories):
            yield Unreviewed(gap.path, gap.reason, gap.message, gap.remedy)
    for project in side.projects.values():
        for warning in project.diagnostics:
            if warning.reason is Reason.AGENT_NOT_COMPILED and warning.source:
                file = project.opened.checkout.to_repository(warning.source.path)
                yield Unreviewed(file, warning.reason, warning.message, warning.hint or "")
