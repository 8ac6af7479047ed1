"""Find the earlier version of each agent and sub-agent, whose grants it may keep.

Most keep their names. One with a new name continues one that is gone, if it was merely renamed. Each earlier
version is continued at most once, so a copy of an agent is new, and so is all of its access.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from difflib import SequenceMatcher
from typing import Final, TypeVar

from kagent_render.review.locks.agent import LockedAgent
from kagent_render.review.locks.contents import Contents, Member

Holder = TypeVar("Holder", LockedAgent, Member)

_MIN_SHARED_WORDS: Final = 0.8
"""The share of its prompt that a renamed agent must keep. A prompt often includes the agent's name."""


def pair_agents(
    base: Sequence[LockedAgent], head: Sequence[LockedAgent], lasting_projects: Collection[str]
) -> dict[LockedAgent, LockedAgent]:
    """Return the version in `base` of each agent in `head` that has one.

    `lasting_projects` are the directories that hold a project in both versions.
    """
    removed = {(agent.project, agent.ref): agent for agent in base}
    earlier = {}
    for agent in head:
        if (agent.project, agent.ref) in removed:
            earlier[agent] = removed.pop((agent.project, agent.ref))

    def is_in_same_place(old: LockedAgent, new: LockedAgent) -> bool:
        # A whole project may move. But an agent that goes from staging to production is new there.
        has_moved = old.project not in lasting_projects and new.project not in lasting_projects
        return old.ref.namespace == new.ref.namespace and (old.project == new.project or has_moved)

    def is_unchanged(old: LockedAgent, new: LockedAgent) -> bool:
        return is_in_same_place(old, new) and old.lock.revision == new.lock.revision

    def has_same_name(old: LockedAgent, new: LockedAgent) -> bool:
        return is_in_same_place(old, new) and old.ref.name == new.ref.name

    def is_renamed(old: LockedAgent, new: LockedAgent) -> bool:
        return is_in_same_place(old, new) and _keeps_prompt(
            old.contents.members[""], new.contents.members[""]
        )

    added = [agent for agent in head if agent not in earlier]
    return earlier | _pair(list(removed.values()), added, [is_unchanged, has_same_name, is_renamed])


def pair_members(base: Contents, head: Contents) -> dict[Member, Member]:
    """Return the version in `base` of each member of `head` that has one.

    A sub-agent must keep its parent, because another parent could now make it use its grants.
    """
    tests: list[Callable[[Member, Member], bool]] = [
        lambda old, new: (old.name, old.definition.key) == (new.name, new.definition.key),
        lambda old, new: old.definition.key == new.definition.key,
        _keeps_prompt,
    ]
    earlier = {head.members[""]: base.members[""]}
    for parent in head.members.values():
        if parent in earlier:
            earlier |= _pair(base.list_children(earlier[parent]), head.list_children(parent), tests)
    return earlier


def _pair(
    base: Sequence[Holder], head: Sequence[Holder], tests: Sequence[Callable[[Holder, Holder], bool]]
) -> dict[Holder, Holder]:
    """Pair as many as possible by the first test, then the rest by the second one, and so on."""
    unpaired, earlier = list(base), {}
    for is_same in tests:
        for new in head:
            if new in earlier:
                continue
            if match := next((old for old in unpaired if is_same(old, new)), None):
                earlier[new] = match
                unpaired.remove(match)
    return earlier


def _keeps_prompt(old: Member, new: Member) -> bool:
    # If we have only an agent's name, another name is another agent.
    if old.definition.is_unknown or new.definition.is_unknown:
        return False
    return SequenceMatcher(None, old.prompt.split(), new.prompt.split()).quick_ratio() >= _MIN_SHARED_WORDS
