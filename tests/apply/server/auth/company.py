"""A server for the tests of `agents`, `endUsers` and `requireApprover`, with tokens, OIDC and an audit log.

Its agents ask for approval of each tool that a message or a denial names, as in `call refund`.
`call gdpr/erase` stands for a call of the Shared sub-agent `gdpr`. They never answer the message `hold`.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any
from unittest.mock import patch

from a2a.types.a2a_pb2 import Task

from kagent_apply import Client, Settings, serve
from kagent_apply.api.end_users import END_USER_HEADER
from kagent_apply.server.auth.policy import parse_policy
from kagent_runtime.engine import ApprovalRequiredError, EchoEngine, Turn
from kagent_runtime.protocol.approvals import ToolCall
from tests.apply.cli.calling import call
from tests.apply.cli.real_server import commit
from tests.apply.revisions.harness import HARNESS, NAMESPACE
from tests.apply.server.a2a_agent import write_access_file
from tests.apply.server.a2a_calls import Caller
from tests.apply.server.auth.helpers import replace_file
from tests.apply.server.auth.jwts import AUDIENCE, ISSUER, current_claims, jwk, key_set, sign_token
from tests.running import EXAMPLE, Run

AGENT = "incident-reviewer"
ARGUMENTS = {"order": 2**53 + 1, "note": "Größe \x1b[2K"}

_GROUPS = {
    "rep": ["support"],
    "lead": ["support", "leads"],
    "lead2": ["leads"],
    "portal": ["support"],
    "bot": [],
    "operator": [],
}


def rule(verbs: str, **fields: list[str]) -> dict[str, list[str]]:
    return {"namespaces": [NAMESPACE], "verbs": verbs.split(), **fields}


class Company:
    """A running server. `who` is a subject such as `rep` or `oidc:ann`, or `APPLICATION+END_USER`.

    Attributes:
        ran: The names of the approved calls that have reached an agent.
    """

    def __init__(self, directory: Path, stack: ExitStack, **settings: Any) -> None:
        self.ran: list[str] = []
        self.directory = directory
        self._stack = stack
        tokens = []
        for subject, groups in _GROUPS.items():
            tokens.append({"subject": subject, "groups": groups, "token": _token(subject)})
        self.settings = Settings(
            repo=str(commit(directory / "repository", EXAMPLE)),
            echo=True,
            state=directory / "state",
            listen="127.0.0.1:0",
            tokens=write_access_file(directory / "tokens", kind="TokenList", spec={"tokens": tokens}),
            policy=write_access_file(directory / "policy", kind="AccessPolicy", spec={"rules": []}),
            oidc_issuer=ISSUER,
            oidc_audiences=(AUDIENCE,),
            oidc_jwks=replace_file(directory / "keys", key_set(jwk("ES256")).decode()),
            oidc_groups_claim="groups",
            oidc_prefix="oidc:",
            **{"audit": directory / "audit", **settings},
        )
        stack.enter_context(patch.object(EchoEngine, "run", self._run))
        self.server = stack.enter_context(serve(self.settings))
        (directory / "audit").touch(0o600)
        self._audit = stack.enter_context((directory / "audit").open())

    async def _run(self, turn: Turn) -> None:
        if turn.text == "hold":
            await asyncio.Event().wait()
        self.ran += [decision.call.name for decision in turn.decisions if decision.approved]
        text = turn.text
        if turn.decisions:
            text = " ".join(f"{each.call.name}={each.approved}{each.reason}" for each in turn.decisions)
        calls = []
        for word in text.partition("call ")[2].split():
            sub_agent, _, tool = word.rpartition("/")
            calls.append(ToolCall(word, tool, ARGUMENTS, sub_agent, server="orders"))
        if calls:
            raise ApprovalRequiredError(calls)
        turn.write(text)

    def set_policy(self, *rules: dict[str, list[str]], **spec: Any) -> None:
        path = write_access_file(
            self.directory / "policy", kind="AccessPolicy", spec={"rules": rules, **spec}
        )
        parse_policy(
            str(path), path.read_bytes()
        )  # The server would only log an error, and keep the old one.
        self.server.reload()

    def client(self, who: str) -> Client:
        subject, _, end_user = who.partition("+")
        client = Client(self.server.address, token=_token(subject), end_user=end_user or None)
        return self._stack.enter_context(client)

    def caller(self, who: str, binding: str, name: str, headers: dict[str, str] | None = None) -> Caller:
        """Return an A2A client for an agent's name or an instance's ID."""
        subject, _, end_user = who.partition("+")
        own = {"authorization": f"Bearer {_token(subject)}"}
        if end_user:
            own[END_USER_HEADER] = end_user
        return Caller(self.server, binding, f"{NAMESPACE}/{name}", own | (headers or {}))

    def flags(self, who: str) -> list[str]:
        """Return the options with which a command acts as `who`."""
        subject, _, end_user = who.partition("+")
        token_file = replace_file(self.directory / f"{subject}.token", _token(subject))
        flags = ["--server", self.server.address, "--token-file", str(token_file)]
        return [*flags, "--end-user", end_user] if end_user else flags

    def cli(self, who: str, *arguments: str, stdin: bytes = b"") -> Run:
        return call(*arguments, *self.flags(who), stdin=stdin)

    def start(self, who: str, text: str = "Hello") -> Task:
        """Start a conversation, and return its first task."""
        client = self.client(who)
        instance = client.create(NAMESPACE, harness=HARNESS, template=AGENT)
        return client.send(NAMESPACE, instance.id, text)

    def read_audit(self) -> list[Any]:
        """Return the lines that the audit log has gained since the last call."""
        return [json.loads(line) for line in self._audit.readlines()]


def _token(subject: str) -> str:
    if subject.startswith("oidc:"):
        return sign_token(current_claims(sub=subject.removeprefix("oidc:"), groups=["leads"]), "ES256")
    return subject.encode().hex().ljust(40, "z")


@contextmanager
def open_company(directory: Path, **settings: Any) -> Iterator[Company]:
    with ExitStack() as stack:
        yield Company(directory, stack, **settings)
