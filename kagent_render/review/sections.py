"""Arrange a review into sections, with the most important changes first.

A change that several agents have in common is shown once. The text, Markdown and HTML formats use these
sections, whereas JSON output repeats the change for each agent.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Final

from kagent_render.common.diagnostics.wording import plural
from kagent_render.review import topics
from kagent_render.review.changes import Change, ChangeKind, change_sort_key
from kagent_render.review.model import INSTALLATION, Review, Subject, SubjectType
from kagent_render.review.topics import Effect

_MIN_GROUP_SIZE: Final = 3

_Places = tuple[tuple[int, str], ...]
"""Where a change occurs, as (index in `Review.subjects`, sub-agent path) tuples."""


@dataclass(frozen=True, slots=True)
class Section:
    """A section of the review, for one agent or project, or for a group of agents with the same changes.

    Attributes:
        subject: The agent or project that the section is about. The heading summarizes all its changes,
            including those that are shown in a group's section.
        changes: The changes to show in this section.
        agents: The members of a group. Empty for a single agent or project.
        note: Says how many of the changes were moved to a group's section.
    """

    subject: Subject
    changes: tuple[Change, ...]
    agents: tuple[str, ...] = ()
    note: str = ""

    @property
    def has_priority(self) -> bool:
        """Whether the section shows a change to a skill, tool or credential."""
        return any(change.topic in topics.PRIORITY for change in self.changes)


def subject_title(subject: Subject) -> str:
    """Return an unescaped heading, such as `team/helper` or `platform agent team/ops in prod`."""
    root = f" in {subject.root}" if subject.root and subject.type is not SubjectType.ROOT else ""
    kind = f"{subject.type} " if subject.type is not SubjectType.PAIR and subject.name != INSTALLATION else ""
    return f"{kind}{subject.display_name or subject.name}{root}"


def build_sections(review: Review) -> list[Section]:
    """Return the sections in display order.

    An agent gets no section of its own if all its changes are shown in sections for groups of agents.
    """
    groups = _find_shared_changes(review.subjects)
    shared: defaultdict[int, dict[Change, _Places]] = defaultdict(dict)
    for places, changes in groups.items():
        for index, path in places:
            shared[index].update({replace(change, path=path): places for change in changes})

    singles = []
    for index, subject in enumerate(review.subjects):
        moved = shared[index]
        rest = [change for change in subject.changes if change not in moved]
        if rest or subject.caveats or not moved:
            note = f"also has {plural(len(moved), 'shared change')}" if moved else ""
            singles.append(Section(subject, _arrange(rest), note=note))
    grouped = [_group_section(review.subjects, places, changes) for places, changes in groups.items()]
    return sorted(
        [*grouped, *singles],
        key=lambda it: (
            it.subject.effect is not Effect.WIDENS,
            not any(change.is_critical for change in it.changes),
            not it.has_priority,
        ),
    )


def _find_shared_changes(subjects: Sequence[Subject]) -> dict[_Places, list[Change]]:
    """Find identical changes in several existing agents, and group those that affect the same agents."""
    occurrences: defaultdict[Change, list[tuple[int, str]]] = defaultdict(list)
    for index, subject in enumerate(subjects):
        if subject.kind is ChangeKind.CHANGED and subject.type in (SubjectType.PAIR, SubjectType.AGENT):
            for change in subject.changes:
                occurrences[replace(change, path="")].append((index, change.path))
    groups: defaultdict[_Places, list[Change]] = defaultdict(list)
    for change, places in occurrences.items():
        if len({index for index, _ in places}) >= _MIN_GROUP_SIZE:
            groups[tuple(places)].append(change)
    return groups


def _group_section(subjects: Sequence[Subject], places: _Places, changes: Iterable[Change]) -> Section:
    agents = tuple(subject_title(subjects[index]) + (f" at {path}" if path else "") for index, path in places)
    arranged = _arrange(changes)
    subject = Subject(SubjectType.PAIR, plural(len(agents), "agent"), "", ChangeKind.CHANGED, arranged)
    return Section(subject, arranged, agents)


def _arrange(changes: Iterable[Change]) -> tuple[Change, ...]:
    """Sort changes for display: widening ones first, and skills, tools and credentials before the rest."""
    return tuple(
        sorted(changes, key=lambda it: (not it.widens, it.topic not in topics.PRIORITY, change_sort_key(it)))
    )
