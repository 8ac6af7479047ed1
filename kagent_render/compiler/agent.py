"""The interface that the three kinds of agent share: AgentTemplates, kagent 0.x agents and PlatformAgents."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, Protocol, TypeAlias, TypeVar

from kagent_render.common.diagnostics.model import Diagnostic
from kagent_render.common.values import value_class

if TYPE_CHECKING:
    from kagent_render.compiler.lock.model import Lock
    from kagent_render.compiler.lock.staleness import StaleCause

SealedLock: TypeAlias = "tuple[Lock, dict[str, Any]]"
"""A lock with its revision digest, and the document to write."""


@value_class
class AgentFiles:
    """An agent's revision digest, and the files of its output directory by relative path.

    `missing_skills` has an error for each skill whose copy is left out, because only its digest is known.
    Such an agent can be reviewed, but its files must not be written.
    """

    revision: str
    files: Mapping[str, bytes]
    missing_skills: Sequence[Diagnostic] = ()


@value_class
class LockDifference:
    """Why a committed lock differs from the one that `render` would write.

    Attributes:
        causes: The inputs that were edited.
        errors: What is wrong with the committed lock, or with an artifact that it pins.
        blocking: The errors that forbid overwriting the agent's files.
        is_equivalent: True if a newer, compatible release wrote the lock and only added fields.
    """

    causes: Sequence[StaleCause] = ()
    errors: Sequence[Diagnostic] = ()
    blocking: Sequence[Diagnostic] = ()
    is_equivalent: bool = False


LockType_co = TypeVar("LockType_co", covariant=True)


class Agent(Protocol[LockType_co]):
    """A compiled agent of any kind."""

    def build_lock(self) -> LockType_co:
        """Return the lock that `files` writes. This can be slow, since `files` may come from a cache."""

    def files(self) -> AgentFiles | list[Diagnostic]:
        """Build the agent's output, or return the errors that prevent it."""

    def explain(self, old_lock: bytes, path: str) -> LockDifference:
        """Compare the agent with its committed lock, which is at `path` in the project."""
