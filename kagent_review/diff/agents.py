"""Compare the two versions of each agent, and decide whether the review lists it.

`matching.py` pairs the versions. In each environment, an agent's changes then come from four places: its
rendered files that no manifest explains (`projects.py`), its abilities (`abilities.py`), the objects that it
depends on (`objects.py`), and its pins, skills and lock (`compiled.py`). An agent is listed if it has a
change, a finding, a new warning or a problem such as a stale lock. All others are only counted.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from itertools import chain

from kagent_render.common.diagnostics.model import AgentNames, PairRef
from kagent_render.common.values import group_by
from kagent_render.manifests.objects import is_input
from kagent_review.access.comparison import Comparison
from kagent_review.access.names import Located
from kagent_review.access.profiles import Profile
from kagent_review.diff.abilities import compare_abilities
from kagent_review.diff.changes import Change, ChangeKind, Effect
from kagent_review.diff.compiled import compare_compiled, compare_pins
from kagent_review.diff.matching import MatchedAgent, match_agents
from kagent_review.diff.model import (
    LockState,
    Subject,
    SubjectSnapshot,
    SubjectType,
    Unreviewed,
    make_subject,
)
from kagent_review.diff.objects import ObjectComparer, list_reached
from kagent_review.diff.projects import AgentOutput
from kagent_review.diff.refusals import add_warnings, find_new_warnings
from kagent_review.diff.sides import AgentVersion, Side, name_agent


@dataclass
class ComparedAgents:
    """The agents that the review lists, and those that it only counts. `Review` explains the fields."""

    subjects: list[Subject] = field(default_factory=list)
    unchanged: Counter[SubjectType] = field(default_factory=Counter)
    unchanged_agents: list[Located] = field(default_factory=list)
    invalid: int = 0


class AgentComparer:
    """Compares the agents of the base with those of the head.

    Args:
        base: The current version.
        head: The proposed version.
        access: The comparison of their grants. We remove the findings that only follow from an error.
        objects: Compares the objects that agents depend on.
        unreviewed: The changed files that could not be read.
    """

    def __init__(
        self,
        base: Side,
        head: Side,
        access: Comparison,
        objects: ObjectComparer,
        unreviewed: Sequence[Unreviewed],
    ) -> None:
        self._base, self._head, self._access, self._objects = base, head, access, objects
        self._unread_files = head.failed_inputs | {file.path for file in unreviewed}
        self._restored = _list_restored(base, head)
        self._result = ComparedAgents()

    def compare(self, output: AgentOutput) -> ComparedAgents:
        """Compare all agents. `output` has the unexplained edits of their rendered files, and is consumed."""
        # An agent that compiles again, to the revision that was running all along, gains nothing under
        # these four rules. A revision does not record claims about tools, exposure or deployers, so the
        # other rules still apply.
        self._access.forget(self._restored, ("ability", "egress", "credential", "workload"))
        matches = match_agents(self._base, self._head, self._access)
        latest = {match.latest for match in matches}
        names = AgentNames({agent.ref for agent in latest if isinstance(agent.ref, PairRef)})
        copies = Counter(agent.ref for agent in latest)
        for match in matches:
            agent = match.latest
            # An inferred project has no name that the user knows. If several define the same agent, we tell
            # the copies apart by their source, such as `overlays/prod`.
            if agent.is_inferred and agent.sources and copies[agent.ref] > 1:
                place = agent.sources[0].label
            else:
                place = agent.project.opened.repo_path
            if not self._may_remain(match):
                edits = [] if agent.is_inferred else output.pop((place, agent.ref), [])
                self._add_agent(match, place, names.format(agent.ref), edits)
        # What is left is the output of agents that have neither a manifest nor a lock.
        for (path, ref), edits in output.items():
            self._result.subjects.append(
                Subject(SubjectType.of(ref), str(ref), path, ChangeKind.CHANGED, tuple(edits))
            )
        return self._result

    def _may_remain(self, match: MatchedAgent) -> bool:
        """Return whether an agent may be missing from the head only because its source is not reviewed."""
        agent = match.latest
        if match.after or not agent.is_inferred:
            return False
        paths = {manifest.path for manifest in agent.manifests}
        return not paths.isdisjoint(self._unread_files) or any(map(self._head.has_failed, agent.sources))

    def _add_agent(self, match: MatchedAgent, place: str, display_name: str, output: list[Change]) -> None:
        """Compare the two versions of an agent, and either report it or count it as unchanged or invalid."""
        agent = match.latest
        by_environment = self._compare_environments(match, place, output)
        changes = list(chain.from_iterable(by_environment.values()))
        subject = make_subject(agent.type, str(agent.ref), place, *_read_states(match), changes)
        warnings = find_new_warnings(match.before, match.after)
        is_risky = any(self._access.by_profile[profile] for _, profile in match.profiles if profile)

        if subject or warnings or is_risky:
            subject = replace(
                subject or Subject(agent.type, str(agent.ref), place, ChangeKind.CHANGED),
                display_name=display_name,
                is_risky=is_risky,
                is_rendered=agent.project.opened.has_output,
                by_environment=by_environment,
                document=next((profile.document for profile in agent.profiles), None),
            )
            self._result.subjects.append(add_warnings(subject, warnings))
        elif match.before and match.before.is_broken_and_inferred:
            self._result.invalid += 1
        else:
            self._result.unchanged[agent.type] += 1
            self._result.unchanged_agents += [Located(display_name, name) for name in by_environment]

    def _compare_environments(
        self, match: MatchedAgent, default: str, output: list[Change]
    ) -> dict[str, tuple[Change, ...]]:
        """Return an agent's changes in each environment.

        Args:
            match: The two versions of the agent.
            default: The name to use where the agent has no environment.
            output: The unexplained edits of its rendered files, which come first in every environment.
        """
        # A removed agent has nothing to compare. If the compiler rejects the new version, that version will
        # not run, so its edits neither add nor remove any access.
        if match.after is None or match.after.is_rejected:
            profiles = [new or old for old, new in match.profiles] or match.latest.profiles
            places = [profile.place or default for profile in profiles if profile]
            return dict.fromkeys(places or [default], tuple(output))
        by_environment = {}
        pairs_by_place = group_by(match.profiles, lambda pair: pair[1].place if pair[1] else default)
        for place, pairs in pairs_by_place.items():
            abilities = compare_abilities(
                [new for _, new in pairs if new and new not in self._restored], self._access
            )
            edits = self._compare_agent(match._replace(profiles=pairs))
            by_environment[place] = tuple(dict.fromkeys([*output, *abilities, *edits]))
        return by_environment

    def _compare_agent(self, match: MatchedAgent) -> list[Change]:
        """Return the edits of the objects, pins and compiled settings that an agent depends on."""
        before, after = match.before, match.after
        changes: list[Change] = []
        if after is None or not after.used:
            return []
        has_agent = bool(after.manifests and before and before.manifests)
        for old, new in match.profiles:
            if before and before.is_rejected:
                # The old version did not compile, so we can compare only the compiler's inputs.
                changes += self._objects.compare(
                    list_reached(before, None), list_reached(after, None), is_agent_first=True
                )
                continue
            reached = list_reached(before, old) if before else []
            changes += self._objects.compare(reached, list_reached(after, new), is_agent_first=has_agent)
            changes += compare_pins(old, new)
        changes += compare_compiled(before, after)
        return changes or _describe_other_output(before, after)


def _describe_other_output(before: AgentVersion | None, after: AgentVersion) -> list[Change]:
    """Explain why an agent's rendered files differ although we found no edit, or return [] if they do not.

    An agent whose output changes must never be reported as unchanged.
    """
    if not (before and before.state.files and after.state.files) or before.state.files == after.state.files:
        return []
    if [found.value for found in before.used] != [found.value for found in after.used]:
        text = "changes only in order, formatting or descriptive metadata, such as a chart's version label"
        return [Change("edit", text, ChangeKind.CHANGED, Effect.NEUTRAL)]
    if before.is_inferred != after.is_inferred:
        return []  # Only one of the versions has a project, so the other one has no real files.
    # The manifests are equal, so something that we do not compare has changed what the cluster gets.
    return [Change("unexplained", "the rendered files", ChangeKind.CHANGED)]


def _list_restored(base: Side, head: Side) -> list[Profile]:
    """Return the profiles of the agents whose compile error the head repairs without changing them.

    While an agent does not compile, its last committed revision keeps running, but the base lists no grants
    for it. If the head compiles to that same revision, its grants only look new. `unrendered.py` reports any
    change of that revision during the time when the agent did not compile.
    """
    restored = []
    for agent in head.agents:
        project = base.projects.get(agent.project.opened.repo_path)
        if agent.is_inferred or project is None or name_agent(agent.ref) not in project.rejected_agents:
            continue
        committed = project.subjects.get(agent.ref)
        if not (committed and agent.state.is_current and committed.revision == agent.state.revision):
            continue
        for profile in agent.profiles:
            # A server's workload and roles are not in the revision, and may have changed unseen.
            if all(is_input(document) for document in profile.reached):
                restored.append(profile)
    return restored


def _read_states(match: MatchedAgent) -> tuple[SubjectSnapshot | None, SubjectSnapshot | None]:
    """Return the state of an agent's lock in the base and in the head, or None where it does not exist."""
    old = match.before.state if match.before else None
    new = match.after.state if match.after else None
    # Without a configuration, a broken example cannot be excluded and would fail every review. Its
    # manifests are compared anyway, so a blank state takes the place of the compile error.
    if match.before and match.before.is_broken_and_inferred:
        old = SubjectSnapshot(LockState.CURRENT)
        if match.after and match.after.is_broken_and_inferred:
            new = old
    return old, new
