"""Decide which widening changes fail `--fail-on risk`.

A widening change is risky unless a rule here says why it is not, so a new kind of change fails the gate.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Container, Iterable
from dataclasses import replace
from functools import cache
from typing import Final

from kagent_render.manifests.providers import PROVIDERS
from kagent_render.review import topics
from kagent_render.review.changes import Change, ChangeKind, display_value
from kagent_render.review.facts import REDACTED
from kagent_render.review.model import Subject, SubjectSnapshot, SubjectType
from kagent_render.review.topics import image_repository

_EXPLAINED_TOPICS: Final = (
    # `comparison.py` and `fields.py` have already set `is_risky` on those of these changes that are.
    *(topics.ABILITY, topics.PERMISSION, topics.DEPENDENCY),
    # If one of these gives a new ability, `comparison.py` reports that as a risky change of its own.
    *(topics.AGENT, topics.ISOLATION, topics.SERVER, topics.TOOL, topics.APPROVAL, topics.BUILTIN_TOOLS),
    # It does the same if a Secret goes somewhere new, or if an image comes from another repository.
    *(topics.CREDENTIAL, topics.BINDING, topics.HOST, topics.ENDPOINT, topics.IMAGE),
    # Like a prompt, they change how the agent uses what it has.
    *(topics.SKILL, topics.MEMORY, topics.LIMIT),
)
_EXPLAINED_NAMES: Final = (
    # kagent's Python and Go runtimes get the same tools, and placing or pulling a Pod gives it none.
    (topics.SETTING, r"runtime|deployment\.(nodeSelector|tolerations|affinity|imagePullSecrets)\b.*"),
    # These select and tune a model. A new host for its key is reported like any other.
    (topics.SETTING, r"model (?!defaultHeaders)\w+\.(baseUrl|host|azureEndpoint|region)"),
    (topics.SETTING, r"model (?!defaultHeaders)\w+\.(azureDeployment|apiVersion|options\.\w+)"),
    # A missing server or agent gives an unknown or assumed ability.
    (topics.UNDEPLOYED, r"(RemoteMCPServer|MCPServer|Service|Agent) .*"),
    # These come with kagent's chart, so most repositories use them without defining them.
    (topics.UNDEPLOYED, r"ModelConfig default-model-config|ConfigMap kagent-builtin-prompts"),
)
"""Patterns for the names of the changes that pass, although the rest of their topic does not."""


def mark_risks(subjects: Iterable[Subject], base: Iterable[SubjectSnapshot]) -> tuple[Subject, ...]:
    """Set `is_risky` on each widening change that nothing explains. `base` has the agents of the base."""

    @cache
    def list_reviewed() -> set[object]:
        facts = (fact for agent in base if agent.prepared for fact in agent.prepared())
        return {(fact.topic, fact.name, display_value(fact)) for fact in facts}

    return tuple(_mark_subject(subject, list_reviewed) for subject in subjects)


def _mark_subject(subject: Subject, list_reviewed: Callable[[], Container[object]]) -> Subject:
    changes = []
    for change in subject.changes:
        is_risky = change.widens and not _is_explained(change, subject.type)
        # A new agent lists the settings of its Harness, model and servers, which others may already use.
        if is_risky and subject.kind is ChangeKind.ADDED and change.after != REDACTED and not change.note:
            is_risky = (change.topic, change.name, change.after) not in list_reviewed()
        changes.append(replace(change, is_risky=change.is_risky or is_risky))
    return replace(subject, changes=tuple(changes))


def _is_explained(change: Change, subject_type: SubjectType) -> bool:
    # A note says that part of the change cannot be shown, and hidden text is never harmless. The note of a
    # dependency only says that a Secret was rotated.
    added_lines = (line for patch in change.patches for line in patch.lines if line.startswith("+"))
    if (change.note and change.topic != topics.DEPENDENCY) or any("⟦hidden:" in line for line in added_lines):
        return False
    # We do not know where a PlatformAgent sends its credentials.
    if subject_type is SubjectType.AGENT and change.topic == topics.CREDENTIAL:
        return False
    # A new tag for a kmcp server is a routine upgrade from a publisher that is already trusted.
    if change.topic == topics.SETTING and change.name.endswith("deployment.image"):
        is_same_repository = image_repository(change.before or "") == image_repository(change.after or "")
        return is_same_repository and change.after != REDACTED
    # A ModelConfig often has an empty block for its provider.
    if change.name.startswith("model ") and {change.before, change.after} == {None, "{}"}:
        return change.name.removeprefix("model ") in (provider.block for provider in PROVIDERS.values())
    patterns = [pattern for topic, pattern in _EXPLAINED_NAMES if topic == change.topic]
    return change.topic in _EXPLAINED_TOPICS or any(
        re.fullmatch(pattern, change.name) for pattern in patterns
    )
