"""What a commit says that a cluster is told of, or that keeps an ActorTemplate there.

What the status of a Harness says of its runtime, out of the capability record (facts 1.1).
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final, Protocol

from kagent_render.compile.capabilities import CAPABILITY_TYPES, COUNT, FLAG

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kagent_apply.model.instance import AgentName
    from kagent_render.compile.capabilities import CapabilityRecord


ObjectName = tuple[str, str, str]
"""Kind, namespace and name."""

_MAX_LIST_ITEMS: Final = 16

STATUS_CAPABILITIES: Final = (
    "nativeAgentTools",
    "maxNativeAgentDepth",
    "dedicatedAgentTools",
    "mcpInjection",
    "streaming",
    "interruption",
    "inputRequired",
    "approvals",
    "inputModalities",
    "outputModalities",
    "resume",
    "checkpoint",
)
"""The capabilities that the status has a field for."""


class CommitUnreadableError(Exception):
    """The ref cannot be read; the message is fit for logs."""


@dataclass(frozen=True, slots=True)
class StatusCondition:
    """One condition as it is to be published; `status` is `True`, `False` or `Unknown`."""

    type: str
    status: str
    reason: str
    message: str = ""


@dataclass(frozen=True, slots=True)
class CommittedPair:
    """A pair with the conditions of `kagent-render check --frozen`; `revision` is empty where it has none."""

    agent: AgentName
    revision: str
    conditions: tuple[StatusCondition, ...]


@dataclass(frozen=True, slots=True)
class CommittedHarness:
    """What the manifests, the RenderConfig and the capability records of a commit make of a Harness.

    `fault` is a reason and a sentence, where something keeps every pair of it from being prepared.
    """

    namespace: str
    name: str
    capabilities: Mapping[str, Any]
    worker_pool: str
    error: tuple[str, str] | None = None


@dataclass(frozen=True, slots=True)
class CommitStatus:
    """One commit, read as a whole.

    `spec_digests` has every Harness and AgentTemplate with the digest of its spec, empty where that is not
    valid. `actor_templates` are by namespace the names that locks, manifests and InUse documents hold, and
    `known` the pairs that have a lock or a manifest. `problem` says why there may be more; empty if there is
    not.
    """

    commit: str
    pairs: tuple[CommittedPair, ...] = ()
    harnesses: tuple[CommittedHarness, ...] = ()
    spec_digests: Mapping[ObjectName, str] = field(default_factory=dict)
    actor_templates: Mapping[str, frozenset[str]] = field(default_factory=dict)
    rendered_agents: frozenset[AgentName] = frozenset()
    problem: str = ""


class CommitStatusReader(Protocol):
    """Reads the newest commit of the ref, at once where it was read before; raises CommitUnreadableError."""

    def __call__(self) -> CommitStatus:
        """What the newest commit says."""
        ...


def status_capabilities(record: CapabilityRecord) -> dict[str, Any]:
    """`status.capabilities`: what no run has shown is published as if it were not there (DESIGN 11)."""
    return {"version": record.version, **{name: _status_value(record, name) for name in STATUS_CAPABILITIES}}


def _status_value(record: CapabilityRecord, name: str) -> bool | int | list[str]:
    value = record.capability(name).value
    match CAPABILITY_TYPES[name]:
        case kind if kind == FLAG:
            return value is True
        case kind if kind == COUNT:
            return value if isinstance(value, int) and not isinstance(value, bool) else 0
        case _:
            return list(value)[:_MAX_LIST_ITEMS] if isinstance(value, tuple) else []
