"""Compare the agents of two environments in the working tree, as in `diff envs/production envs/staging`.

An environment is a directory with projects or entry points. We pair the namespaces of the two, then the
agents in each pair, and then compare their parsed locks. Those name objects without their namespace, and have
none of the digests that depend on it, so the lines that differ are the real differences. This is no review:
it judges nothing, and never passes or fails a change.

The first environment is the one that changes are promoted to, and the second is where they are tried.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Collection, Hashable, Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final, TypeVar

from kagent_render.common.diagnostics.printable import printable
from kagent_render.common.diagnostics.wording import plural
from kagent_render.common.errors import RenderError
from kagent_render.common.values import group_by
from kagent_render.review.changes import EditedItem
from kagent_render.review.edits import describe_lines
from kagent_render.review.locks.agent import LockedAgent
from kagent_render.review.locks.contents import LockedObject
from kagent_render.review.model import JSON_VERSION, Block
from kagent_render.review.report.serialization import edit_to_json
from kagent_render.review.sides.snapshot import ProjectSnapshot

_Item = TypeVar("_Item")
_USAGE: Final = "name two directories such as `envs/production envs/staging`, or two Git revisions"
_ARTIFACT_PATH: Final = re.compile(r"(?P<artifact>skills\[[^]]+\]|plugins\W.+)\.path")
"""Matches the line that says where a skill or a plugin lies, such as `skills[triage].path`."""


@dataclass(frozen=True, slots=True)
class NamespacePair:
    """Two namespaces that were compared, and how many of their agents differ. One may have no counterpart."""

    base: str | None
    head: str | None
    agents: int
    different: int

    def __str__(self) -> str:
        names = f"{self.base or '(none)'} → {self.head or '(none)'}"
        return f"{names}: {self.different} of {plural(self.agents, 'agent')} different"


@dataclass(frozen=True, slots=True)
class Differences:
    """How two environments differ.

    Attributes:
        namespaces: Every pair of namespaces, so that a wrong pair cannot go unnoticed.
        excluded: The names of the lines that were not compared.
    """

    namespaces: Sequence[NamespacePair]
    blocks: Sequence[Block]
    excluded: Sequence[str]


@dataclass(frozen=True, slots=True, eq=False)
class _Namespace:
    """The agents that one project has in one namespace of an environment.

    Attributes:
        environment: The directory, as the user wrote it.
        place: Where the agents are defined, relative to the environment, such as `support`.
    """

    environment: Path
    name: str
    place: str
    agents: Sequence[LockedAgent]

    @property
    def stem(self) -> str:
        """Its name without that of its environment, such as `support-` for `support-staging`."""
        return self.name.replace(self.environment.resolve().name, "")


_NAMESPACE_KEYS: Final[Sequence[Callable[[_Namespace], Hashable]]] = (
    lambda namespace: (namespace.name, namespace.place),
    lambda namespace: namespace.name,
    lambda namespace: namespace.stem,
    lambda namespace: namespace.place,
    lambda namespace: frozenset(agent.ref.name for agent in namespace.agents),
)
_AGENT_KEYS: Final[Sequence[Callable[[LockedAgent], Hashable]]] = (
    lambda agent: (agent.ref.name, agent.contents.harness),
    lambda agent: agent.ref.name,
)
"""What two counterparts have in common, from the strongest evidence to the weakest."""


def compare_environments(
    base: Path, head: Path, projects: Sequence[ProjectSnapshot], excluded: Sequence[str] = ()
) -> Differences:
    """Return how the agents in the directory `head` differ from those in `base`.

    `excluded` has the printed names of the lines that are meant to differ, such as `url`.

    Raises:
        RenderError: A directory has no agents, or contains the other.
    """
    if base.resolve().is_relative_to(head.resolve()) or head.resolve().is_relative_to(base.resolve()):
        raise RenderError(
            printable(f"`{base}` and `{head}` overlap, so they are not two environments"), _USAGE
        )
    before, after = _list_namespaces(base, projects), _list_namespaces(head, projects)
    # If each environment has only one namespace, the user has paired them.
    pairs = _pair(before, after, [lambda _: None] if len(before) == len(after) == 1 else _NAMESPACE_KEYS)
    namespaces: list[NamespacePair] = []
    blocks: dict[Hashable, Block] = {}
    for old, new in pairs:
        agents = _pair(old.agents if old else (), new.agents if new else (), _AGENT_KEYS)
        different = 0
        for old_agent, new_agent in agents:
            found = list(_compare_agents(old_agent, new_agent, base, head, excluded))
            different += bool(found)
            for block in found:
                _merge_block(blocks, block)
        old_name = old.name if old else None
        new_name = new.name if new else None
        namespaces.append(NamespacePair(old_name, new_name, agents=len(agents), different=different))
    return Differences(namespaces, list(blocks.values()), excluded)


def differences_to_json(differences: Differences) -> dict[str, Any]:
    """Convert a comparison of two environments to JSON data. Its `edits` are those of a review."""
    namespaces = [
        {"base": pair.base, "head": pair.head, "agents": pair.agents, "different": pair.different}
        for pair in differences.namespaces
    ]
    edits = []
    unpaired = []
    for block in differences.blocks:
        edits += [edit_to_json(block, edit) for edit in block.fields]
        # Only an agent without a counterpart has a block without lines.
        if not block.edits:
            change = "added" if block.sign == "+" else "removed"
            unpaired += [{"id": name, "change": change} for name in block.agents]
    return {
        "version": JSON_VERSION,
        "differs": bool(differences.blocks),
        "namespaces": namespaces,
        "agents": unpaired,
        "edits": edits,
        "excluded": list(differences.excluded),
    }


def _list_namespaces(environment: Path, projects: Sequence[ProjectSnapshot]) -> list[_Namespace]:
    """Return the namespaces in which the projects and the entry points in a directory define agents."""
    top, namespaces = environment.resolve(), []
    for project in projects:
        has_whole_project = project.opened.directory.resolve().is_relative_to(top)
        places = _locate_agents(project)
        agents = [agent for agent in places if has_whole_project or places[agent].is_relative_to(top)]
        for name, members in group_by(agents, lambda agent: agent.ref.namespace).items():
            place = os.path.commonpath([places[agent] for agent in members])
            namespaces.append(_Namespace(environment, name, os.path.relpath(place, top), members))
    if not namespaces:
        raise RenderError(printable(f"`{environment}` has no project or entry point with agents"), _USAGE)
    return namespaces


def _locate_agents(project: ProjectSnapshot) -> dict[LockedAgent, Path]:
    """Return the absolute path of each agent's entry point, or of its manifest if no build defines it."""
    home = project.opened.directory.resolve()
    entry_paths: dict[str | None, str] = {entry.label: entry.path for entry in project.entrypoints}
    places = {}
    for agent in project.agents:
        kind = agent.contents.root.key.kind
        document = project.documents_by_name[kind, agent.ref.namespace, agent.ref.name]
        places[agent] = Path(os.path.normpath(home / entry_paths.get(document.entrypoint, document.path)))
    return places


def _pair(
    base: Sequence[_Item], head: Sequence[_Item], keys: Sequence[Callable[[_Item], Hashable]]
) -> list[tuple[_Item | None, _Item | None]]:
    """Pair the items that alone have the same first key, then the same second one, and so on.

    An item without a counterpart is paired with None.
    """
    earlier: dict[_Item, _Item] = {}
    unpaired = dict.fromkeys(base)
    for key in keys:
        candidates = group_by(unpaired, key)
        for value, same in group_by((new for new in head if new not in earlier), key).items():
            if len(same) == len(candidates[value]) == 1:
                earlier[same[0]] = candidates[value][0]
                del unpaired[candidates[value][0]]
    return [*((earlier.get(new), new) for new in head), *((old, None) for old in unpaired)]


def _compare_agents(
    old: LockedAgent | None, new: LockedAgent | None, base: Path, head: Path, excluded: Collection[str]
) -> Iterator[Block]:
    """Yield a block for each object that differs between two agents, or one for an agent that is alone."""
    if old and new:
        yield from _compare_objects(old, new, excluded)
    elif old:
        yield _describe_single_agent(old, "-", base)
    elif new:
        yield _describe_single_agent(new, "+", head)


def _describe_single_agent(agent: LockedAgent, sign: str, environment: Path) -> Block:
    item = EditedItem(agent.contents.root.key.kind, agent.ref.name, agent.ref.namespace)
    return Block(item, sign, agents=[agent.name], note=f"only in {environment}")


def _compare_objects(old: LockedAgent, new: LockedAgent, excluded: Collection[str]) -> Iterator[Block]:
    for key in {**new.objects, **old.objects}:
        before, after = old.objects.get(key), new.objects.get(key)
        if before and after:
            before = replace(before, lines=before.lines | _explain_lines(before, after))
        edits = describe_lines(before or LockedObject(key), after or LockedObject(key), [new, old])
        edits = [edit for edit in edits if edit.name not in excluded]
        if not edits:
            continue
        if after is None:
            sign, holder = "-", old
        else:
            sign, holder = "+" if before is None else "~", new
        namespace, _, name = key.name.rpartition("/")
        item = EditedItem(key.kind, name, namespace or holder.ref.namespace)
        yield Block(item, sign, edits, agents=[holder.name])


def _explain_lines(before: LockedObject, after: LockedObject) -> dict[str, Any]:
    """Return the value in `after` of each line whose difference leaves nothing to promote."""
    explained = {}
    # An incident in production raises only its epoch. A higher one in staging is a withdrawal to promote.
    if "epoch" in before.consumed and before.lines["epoch"] > after.lines.get("epoch", 0):
        explained["epoch"] = after.lines.get("epoch")
    for name in before.consumed | after.consumed:
        match = _ARTIFACT_PATH.fullmatch(name)
        if match and _has_read(before, match["artifact"]) and _has_read(after, match["artifact"]):
            explained[name] = after.lines.get(name)
    return explained


def _has_read(locked: LockedObject, artifact: str) -> bool:
    """Return whether an object has a skill or a plugin whose files other lines compare, wherever they lie."""
    has_artifact = any(name.startswith(f"{artifact}.") for name in locked.lines)
    return has_artifact and f"{artifact}.unread" not in locked.unread


def _merge_block(blocks: dict[Hashable, Block], block: Block) -> None:
    """Add a block, or join it with an equal one, so that a shared model or prompt is shown once."""
    key = (block.manifest.kind, block.sign, *block.edits) if block.edits else block
    first = blocks.setdefault(key, block)
    if first is not block:
        first.copies.add(block.manifest)
        first.agents += block.agents
