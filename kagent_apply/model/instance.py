"""What an instance can be, what can be done to it, and what a share permits, by the numbers of the API.

What is stored of an instance's life.

What an instance is made from: one pair's prepared revision, as far as running it goes.

What is stored of an instance, whole: it is replaced by compare and set, never changed in part.

The token of a share: shown once, and kept as a digest.
"""

from __future__ import annotations

import base64
import hashlib
import re
from collections.abc import Callable
from dataclasses import dataclass, field
from enum import IntEnum, StrEnum
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from collections.abc import Mapping
    from datetime import datetime


_AUTHORITY_SUFFIX: Final = "actors.resources.substrate.ate.dev"

RandomBytes = Callable[[int], bytes]
"""So many bytes that nobody can guess: `secrets.token_bytes`."""

_TOKEN_BYTES: Final = 32
_TOKEN_PATTERN: Final = re.compile("[-0-9A-Za-z_]{43}")


class State(IntEnum):
    """Where an instance is in its life, as of the last operation that ended (`AgentInstanceState`)."""

    CREATING = 1
    READY = 2
    SUSPENDED = 3
    FAILED = 4
    DELETING = 5
    DELETED = 6


class Operation(IntEnum):
    """What is done to an instance (`AgentInstanceOperation`)."""

    CREATE = 1
    SUSPEND = 2
    RESUME = 3
    DELETE = 4


class Permission(IntEnum):
    """What the bearer of a share's token may do (`AgentInstanceSharePermission`)."""

    READ_ONLY = 1
    READ_WRITE = 2


class FailureReason(StrEnum):
    """Why an instance became FAILED: what was found in the place of one of its Actors."""

    ACTOR_MISSING = "ActorMissing"
    ACTOR_MISMATCH = "ActorMismatch"
    ACTOR_CRASHED = "ActorCrashed"
    ACTOR_REFUSED = "ActorRefused"
    """Substrate will not make or run it, however often it is asked."""


@dataclass(frozen=True, slots=True)
class Failure:
    """A reason, and one sentence for people that names the member."""

    reason: FailureReason
    message: str


@dataclass(frozen=True, slots=True)
class LifecycleStatus:
    """A state, and the operation that is under way, with the number of its claim.

    `claim` stays as it is when the operation ends, and the next counts on from it. `issued` says that the
    operation may have had an effect outside, so that nobody can take it back.
    """

    state: State
    operation: Operation | None = None
    claim: int = 0
    issued: bool = False
    failure: Failure | None = None


@dataclass(frozen=True, slots=True)
class Reservation:
    """What a caller's `request_id` was used for: an agent, and the instance that came of it."""

    agent: AgentName
    status: LifecycleStatus


def admits_messages(status: LifecycleStatus) -> bool:
    """Whether the agent may be sent a message: it is READY, and nothing else is about to become of it."""
    return status.state is State.READY and status.operation is None


@dataclass(frozen=True, slots=True)
class PreparedMember:
    """One runtime boundary: an ActorTemplate, and what its actors may reach.

    `path` is the boundary's binding path, empty for the root. `actor_template` names the ActorTemplate, whose
    namespace, or atespace, is the agent's. `manifest` has the bytes that were committed, and `spec_digest` is
    the lock's over their spec. `egress` holds the rules of the actors' policy in protojson form; None where
    the target has no policy.
    """

    path: str
    actor_template: str
    spec_digest: str
    manifest: bytes
    egress: tuple[Mapping[str, Any], ...] | None = None


@dataclass(frozen=True, slots=True)
class PreparedRevision:
    """A pair's lock, and the manifests that it names.

    `revision` is the lock's `sha256:<64 hex>`, `target` a Substrate generation as RenderConfig names it.
    `labels` are the root template's and are not part of the revision. `members` are in the order of their
    paths, the root first.
    """

    agent: AgentName
    revision: str
    target: str
    labels: Mapping[str, str]
    members: tuple[PreparedMember, ...]


class MemberProgress(StrEnum):
    """How far a member is, as was last stored: the actor may be further, never less far."""

    PLANNED = "planned"
    CREATED = "created"
    RUNNING = "running"
    FENCED = "fenced"
    """It admits nothing any more, and is about to be suspended or deleted."""
    SUSPENDED = "suspended"
    DELETED = "deleted"


@dataclass(frozen=True, slots=True)
class Member:
    """One actor of the tree; `uid` is Substrate's once it is known, and never changes after that."""

    path: str
    actor: str
    actor_template: str
    uid: str = ""
    progress: MemberProgress = MemberProgress.PLANNED


@dataclass(frozen=True, slots=True)
class Lease:
    """Who carries the operation on. `lapsed`, as of the reading and by the store's clock: nobody does."""

    holder: str
    expired: bool = False


@dataclass(frozen=True, slots=True)
class Instance:
    """One instance; `version` counts its replacements, and times are in UTC.

    `revision` is the id of the PreparedRevision that it was created from, pinned for life.
    """

    id: str
    agent: AgentName
    creator: str
    request_id: str
    revision: str
    labels: Mapping[str, str]
    status: LifecycleStatus
    members: tuple[Member, ...]
    created_at: datetime
    updated_at: datetime
    lease: Lease | None = None
    version: int = 0

    @property
    def authority(self) -> str:
        """What a request to the root's actor is addressed to."""
        return f"{self.members[0].actor}.{self.agent.namespace}.{_AUTHORITY_SUFFIX}"


@dataclass(frozen=True, slots=True)
class Share:
    """One share of an instance; `digest` is of the token, which is kept nowhere."""

    id: str
    namespace: str
    instance: str
    creator: str
    permission: Permission
    created_at: datetime
    digest: bytes


def plan_members(instance_id: str, revision: PreparedRevision) -> tuple[Member, ...]:
    """An actor for every boundary of a revision: the root's is named as upstream does (facts 8.3).

    The others are told apart by their place among the boundaries, which the revision fixes.
    """
    return tuple(
        Member(member.path, f"ai-{instance_id}" + (f"-{index}" if index else ""), member.actor_template)
        for index, member in enumerate(revision.members)
    )


@dataclass(frozen=True, slots=True)
class ShareToken:
    """What the caller is told, which no text of this value shows, and the digest that is stored."""

    text: str = field(repr=False)
    digest: bytes


def new_share_token(random_bytes: RandomBytes) -> ShareToken:
    """A token of 32 random bytes in base64url without padding; ValueError where the source gives others."""
    data = random_bytes(_TOKEN_BYTES)
    if len(data) != _TOKEN_BYTES:
        raise ValueError(f"a source of random bytes gave {len(data)} instead of {_TOKEN_BYTES}")
    text = base64.urlsafe_b64encode(data).rstrip(b"=").decode()
    return ShareToken(text, _hash_token(text))


def share_digest(presented: str) -> bytes | None:
    """What to look a presented token up by, or None for text that is no token of ours."""
    return _hash_token(presented) if _TOKEN_PATTERN.fullmatch(presented) else None


def _hash_token(text: str) -> bytes:
    """The sha256 of the token as it is written, not of what it encodes (facts 8.2)."""
    return hashlib.sha256(text.encode("ascii")).digest()


@dataclass(frozen=True, slots=True)
class InstanceName:
    """One instance: to get, suspend, resume or delete."""

    namespace: str
    id: str


@dataclass(frozen=True, slots=True)
class AgentName:
    """What an instance is created of: a pair, by its Harness and its AgentTemplate."""

    namespace: str
    harness: str
    agent_template: str
