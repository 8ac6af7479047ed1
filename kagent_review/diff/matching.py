"""Decide which old agent each new one continues, and which agents are new or removed.

Names alone cannot pair the agents of two sides: `shop/clerk` may be renamed, or exist in both a `dev` and a
`prod` overlay. The package `access` has already paired the *profiles*, each of which describes one agent in
one cluster, so `match_agents` follows its result. An agent without a profile, such as one of which only a
lock remains, is paired by its project and name.

An error can make agents seem to come or go, although the cluster keeps running what it had. The error itself
fails the review, so we leave such agents out.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from kagent_render.common.diagnostics.model import PairRef
from kagent_render.common.fs import Subdirectory
from kagent_render.common.values import index_by
from kagent_review.access.comparison import Comparison
from kagent_review.access.profiles import Profile
from kagent_review.diff.locks import find_orphaned_locks
from kagent_review.diff.model import LockState
from kagent_review.diff.sides import AgentVersion, Side, list_invalid_projects, name_agent
from kagent_review.inventory.versions import has_changed

_ProfilePair = tuple[Profile | None, Profile | None]
"""An agent's old and new profile in one environment."""


class MatchedAgent(NamedTuple):
    """An agent in the base and in the head, with its old and its new profile in each environment."""

    before: AgentVersion | None
    after: AgentVersion | None
    profiles: Sequence[_ProfilePair] = ()

    @property
    def latest(self) -> AgentVersion:
        """The agent in the head, unless it was removed."""
        agent = self.after or self.before
        assert agent is not None
        return agent


def match_agents(base: Side, head: Side, access: Comparison) -> list[MatchedAgent]:
    """Pair the agents of two versions, and sort the pairs by project and name.

    If an agent only looks new because of an error, its findings are removed from `access`.
    """
    stranded = _find_stranded(base, head)
    access.forget([profile for agent in stranded for profile in agent.profiles])
    # With an invalid configuration on either side, there is nothing to compare a project's agents with.
    unknown = list_invalid_projects(base, head)

    def is_comparable(agent: AgentVersion) -> bool:
        return agent not in stranded and (agent.is_inferred or agent.project.opened.repo_path not in unknown)

    old = list(filter(is_comparable, base.agents))
    new = [*filter(is_comparable, head.agents), *_list_orphans(base, head)]
    matches = sorted(_pair_agents(old, new, access), key=_sort_key)
    return [match for match in matches if not _is_left_by_error(match, head)]


def _pair_agents(
    base: Sequence[AgentVersion], head: Sequence[AgentVersion], access: Comparison
) -> list[MatchedAgent]:
    """Pair the agents of two versions as `access` paired their profiles, or else by their locks."""
    versions = index_by(base, lambda agent: agent.profiles)
    locks = {(agent.project.opened.repo_path, agent.is_inferred, agent.ref): agent for agent in base}
    pairs: defaultdict[tuple[AgentVersion | None, AgentVersion], list[_ProfilePair]] = defaultdict(list)
    remaining = {_locate(profile) for agent in head for profile in agent.profiles}
    for agent in head:
        same_lock = locks.get((agent.project.opened.repo_path, agent.is_inferred, agent.ref))
        for profile in agent.profiles:
            # Prefer the candidate in the same place, then that with the same lock, then that in the same
            # stack.
            ranks = {}
            for old in access.earlier[profile]:
                # A second copy or Harness is a new agent, as long as the first one is still there.
                is_unmoved = _locate(old) == _locate(profile)
                if not is_unmoved and _locate(old) in remaining:
                    continue
                for version in versions.get(old, ()):
                    if _may_replace(version, agent):
                        ranks[version, old] = is_unmoved, version is same_lock, old.stack == profile.stack
            if ranks:
                before, earlier = max(ranks, key=ranks.__getitem__)
                pairs[before, agent].append((earlier, profile))
            elif same_lock and not same_lock.profiles:
                pairs[same_lock, agent].append((None, None))
            else:
                pairs[None, agent].append((None, profile))
        if not agent.profiles:
            pairs[same_lock, agent].append((None, None))
    removed = list(_list_removed(base, {before for before, _ in pairs}, access))
    return [MatchedAgent(*agents, profiles) for agents, profiles in pairs.items()] + removed


def _list_removed(
    base: Sequence[AgentVersion], matched: set[AgentVersion | None], access: Comparison
) -> Iterator[MatchedAgent]:
    """Yield the agents that leave all or some of their environments."""
    continued = {old for earlier in access.earlier.values() for old in earlier}
    for agent in base:
        if agent not in matched:
            yield MatchedAgent(agent, None)
            continue
        # Equal copies without a project are compiled as one agent, which may leave only production.
        kept = [profile for profile in agent.profiles if profile in continued]
        # If its own source still deploys it, two environments have only become one.
        sources = set(map(_locate, kept))
        gone = [profile for profile in agent.profiles if profile.place and _locate(profile) not in sources]
        if agent.is_inferred and kept and gone:
            yield MatchedAgent(agent, None, [(profile, None) for profile in gone])


def _locate(profile: Profile) -> object:
    """Return a key for where an agent is defined: its name, its file, its Harness and its build."""
    assert profile.document is not None
    return (
        profile.document.ref,
        profile.document.path,
        profile.harness,
        profile.environment.sources[profile.document].place,
    )


def _may_replace(before: AgentVersion, after: AgentVersion) -> bool:
    # Each project's output is deployed separately, so an agent is new to the project that it moves to.
    is_same_project = before.project.opened.repo_path == after.project.opened.repo_path
    return type(before.ref) is type(after.ref) and (
        before.is_inferred or after.is_inferred or is_same_project
    )


def _list_orphans(base: Side, head: Side) -> Iterator[AgentVersion]:
    """Yield the agents of deleted projects. They keep running for as long as their output is committed."""
    for path, project in base.projects.items():
        if path not in head.projects and project.opened.config:
            files = Subdirectory(head.files.reader, path)
            orphans = find_orphaned_locks(project.subjects, files, project.opened.config.output)
            for ref, state in orphans.items():
                yield AgentVersion(head, project, ref, state)


def _find_stranded(base: Side, head: Side) -> set[AgentVersion]:
    """Return the agents that only look new because the overlay that includes them no longer builds.

    Without the overlay, the manifests in its base directory look like agents that are deployed on their own.
    """
    included: set[str] = set()
    for agent in base.agents:
        project = head.projects.get(agent.project.opened.repo_path)
        if project and project.project_subject.state is LockState.FAILED and not agent.is_inferred:
            included.update(*(source.inputs for source in agent.sources))
    untouched = {path for path in included if not has_changed(base.inventory, head.inventory, path)}
    if not untouched:
        return set()
    known = {source.label for agent in base.agents for source in agent.sources}
    loose = [agent for agent in head.agents if _is_loose_within(agent, untouched)]
    return {agent for agent in loose if known.isdisjoint(source.label for source in agent.sources)}


def _is_loose_within(agent: AgentVersion, files: set[str]) -> bool:
    """Return whether an agent has neither a project nor a deployer, and is built only from `files`."""
    has_deployer = any(outer.definition for source in agent.sources for outer in source.chain)
    return agent.is_inferred and not has_deployer and all(source.inputs <= files for source in agent.sources)


def _is_left_by_error(match: MatchedAgent, head: Side) -> bool:
    """Return whether an agent only seems to be removed, because of an error such as a missing Harness."""
    if match.after and match.after.state.state is not LockState.ORPHANED:
        return False
    project = head.projects.get(match.latest.project.opened.repo_path)
    return project is not None and name_agent(match.latest.ref) in project.rejected_agents


def _sort_key(match: MatchedAgent) -> tuple[object, ...]:
    agent = match.latest
    return agent.project.opened.repo_path, not isinstance(agent.ref, PairRef), str(agent.ref)
