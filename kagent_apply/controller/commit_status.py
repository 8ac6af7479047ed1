"""The data from a commit that the controller uses for status updates and garbage collection."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Protocol

from kagent_apply.errors import ApplyError
from kagent_apply.model.instance import AgentName

ObjectName = tuple[str, str, str]
"""Kind, namespace and name."""


class CommitUnreadableError(ApplyError):
    """The commit cannot be read. The message is safe to log."""


@dataclass(frozen=True, slots=True)
class StatusCondition:
    """A Kubernetes status condition. `status` is `True`, `False` or `Unknown`."""

    type: str
    status: str
    reason: str
    message: str = ""


@dataclass(frozen=True, slots=True)
class CommittedPair:
    """A pair's status conditions, as computed by `kagent-render check --frozen`.

    `revision` is the digest of the pair's revision, or empty if the check produced no revision.
    """

    agent: AgentName
    revision: str
    conditions: tuple[StatusCondition, ...]


@dataclass(frozen=True, slots=True)
class CommittedHarness:
    """The status of a Harness. `error` is the reason code and message of its first error, if any.

    `pool_labels` are the labels that its WorkerPool must have. The pool is expected in `pool_namespace`.
    """

    namespace: str
    name: str
    capabilities: Mapping[str, Any]
    pool_namespace: str
    pool_labels: Mapping[str, str]
    error: tuple[str, str] | None = None


@dataclass(frozen=True, slots=True)
class CommitStatus:
    """The combined `kagent-render check` results of all projects in a commit.

    Attributes:
        spec_digests: The spec digest of each object that has a status, or empty for an invalid object.
        actor_templates: The ActorTemplates named in the rendered output, by namespace.
        rendered_agents: The pairs that have a lock or an ActorTemplate in the rendered output.
        problem: Why these results may be incomplete, or empty if they are complete.
        agent_images: The runtime image of each pair that a kagent 1.0 Agent declares.
    """

    commit: str
    pairs: tuple[CommittedPair, ...] = ()
    harnesses: tuple[CommittedHarness, ...] = ()
    spec_digests: Mapping[ObjectName, str] = field(default_factory=dict)
    actor_templates: Mapping[str, frozenset[str]] = field(default_factory=dict)
    rendered_agents: frozenset[AgentName] = frozenset()
    problem: str = ""
    agent_images: Mapping[AgentName, str] = field(default_factory=dict)


class CommitStatusReader(Protocol):
    """Provides the `kagent-render check` results for the latest commit of the Git ref."""

    def __call__(self) -> CommitStatus:
        """Return the check results for the latest commit, or raise CommitUnreadableError."""
        ...
