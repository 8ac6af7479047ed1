"""Serve an agent to several callers over A2A."""

from __future__ import annotations

import json
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from kagent_apply import Client, RunningServer
from tests.apply.server.a2a_calls import Caller

NAMESPACE = "agent-team"

TOKENS = {name: name * 16 for name in ("ann", "bob", "viewer", "outsider")}
RULES = [
    {"subjects": ["ann", "bob"], "namespaces": ["*"], "verbs": ["*"]},
    {"subjects": ["viewer"], "namespaces": ["*"], "verbs": ["get"]},
]


@dataclass(frozen=True)
class Agent:
    """An instance that Ann owns. Its model repeats each message, but never answers `hold`."""

    server: RunningServer
    client: Client
    id: str
    audit: Path

    def caller(self, binding: str, user: str = "ann", **headers: str) -> Caller:
        named = {name.replace("_", "-"): value for name, value in headers.items()}
        bearer = f"Bearer {TOKENS.get(user, user)}"
        return Caller(self.server, binding, f"{NAMESPACE}/{self.id}", {"authorization": bearer, **named})

    def records(self) -> list[Any]:
        return [json.loads(line) for line in self.audit.read_text().split("\n")[:-1]]


def write_access_file(path: Path, **document: Any) -> Path:
    path.write_text(json.dumps({"apiVersion": "apply.kagent.dev/v1alpha1", **document}))
    path.chmod(0o600)
    return path
