"""In-memory fakes of the controller's dependencies."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from kagent_apply.controller.client import ApiResponse, WatchStream
from kagent_apply.model.errors import DriverUnavailableError
from kagent_apply.model.instance import AgentName, PreparedMember, PreparedRevision
from kagent_apply.revisions.status import NotServed, PairStatus
from kagent_apply.store.interface import StoreError


def make_revision(agent: AgentName, *names: str, digest: str = "sha256:0") -> PreparedRevision:
    """Build a revision with one ActorTemplate per name."""
    members = tuple(
        PreparedMember(f"p{index}" if index else "", name, digest, b"") for index, name in enumerate(names)
    )
    return PreparedRevision(agent, "sha256:" + "1" * 64, "ate.dev/v1alpha1", {}, members)


@dataclass
class MemoryRevisions:
    """A revision source with a fixed serving revision per agent."""

    by_agent: dict[AgentName, PreparedRevision] = field(default_factory=dict)
    error: str = ""
    changing: bool = False

    def serving(self, agent: AgentName) -> PreparedRevision | NotServed:
        if self.changing or agent not in self.by_agent:
            return NotServed("no serving revision", "wait")
        return self.by_agent[agent]

    def pairs(self, namespace: str | None = None) -> Sequence[PairStatus]:
        return [
            PairStatus(agent, revision.revision, revision.revision, "c" * 40)
            for agent, revision in self.by_agent.items()
            if namespace in (None, agent.namespace)
        ]

    def problem(self) -> str:
        return self.error


@dataclass
class MemoryStore:
    """Reports the ActorTemplates in use. If set, `needed_later` is returned from the second call on."""

    needed: Mapping[str, Sequence[str]] = field(default_factory=dict)
    needed_later: Mapping[str, Sequence[str]] | None = None
    down: bool = False
    calls: int = 0

    def actor_templates(self) -> Mapping[str, Sequence[str]]:
        self.calls += 1
        if self.down:
            raise StoreError("the database is unavailable")
        return self.needed_later if self.calls > 1 and self.needed_later is not None else self.needed


@dataclass
class MemoryTemplates:
    """A driver that stores ActorTemplate names, as Substrate 1.0 does."""

    names: dict[str, list[str]] = field(default_factory=dict)
    down: bool = False

    def templates(self, namespace: str, timeout: float) -> Sequence[str]:
        if self.down:
            raise DriverUnavailableError("Substrate is unavailable", "try again")
        return list(self.names.get(namespace, ()))

    def delete_template(self, namespace: str, actor_template: str, timeout: float) -> None:
        self.names[namespace].remove(actor_template)


@dataclass
class RecordingApi:
    """A Kubernetes client that records requests and returns scripted responses."""

    respond: Callable[[str, str], ApiResponse] = field(default=lambda method, path: ApiResponse(200))
    requests: list[tuple[str, str, Any]] = field(default_factory=list)

    def request(
        self,
        method: str,
        path: str,
        query: Mapping[str, str],
        body: Mapping[str, Any] | None = None,
        content_type: str = "application/json",
    ) -> ApiResponse:
        self.requests.append((method, path, body))
        return self.respond(method, path)

    def stream(self, path: str, query: Mapping[str, str], seconds: float) -> WatchStream | ApiResponse:
        raise NotImplementedError

    def close(self) -> None:
        raise NotImplementedError
