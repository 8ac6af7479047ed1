"""Run a real server, in threads of this process, for each way to authenticate.

Each server comes with a connection for each of its users, and for each stranger: a client whose credential is
missing or wrong. All of them connect from the loopback address, which must earn them nothing.
"""

from __future__ import annotations

import json
import sqlite3
import ssl
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import grpc
import httpx
import trustme

from kagent_apply import Settings, serve
from kagent_apply.server.auth.model import Verb
from kagent_apply.server.auth.policy import parse_policy
from tests.apply.revisions.harness import NAMESPACE
from tests.apply.server.a2a_agent import write_access_file
from tests.apply.server.auth.certificates import issue_certificate
from tests.apply.server.auth.helpers import replace_file
from tests.apply.server.auth.jwts import AUDIENCE, ISSUER, current_claims, jwk, key_set, sign_token
from tests.apply.server.auth.routes import Connection

OWNER = "spiffe://example.com/ann"
OTHER = "spiffe://example.com/bob"
OPERATOR = "operator"
READER = "reader"


class Credential(NamedTuple):
    """What a client presents. `certificate` has the key and the certificate in PEM format."""

    token: str = ""
    certificate: bytes | None = None


@dataclass(frozen=True, slots=True)
class Authentication:
    """One way to authenticate, with the credentials of its users by subject, and those of its strangers.

    The server refuses the TLS handshake of the strangers in `untrusted`. `authority` is set if it uses TLS.
    """

    settings: dict[str, Any]
    users: dict[str, Credential]
    strangers: dict[str, Credential] = field(default_factory=dict)
    untrusted: tuple[str, ...] = ()
    authority: trustme.CA | None = None


def _use_tokens(directory: Path) -> Authentication:
    """Configure static tokens. Only this server has a detailed policy, and the users to test it with."""
    rules: list[dict[str, Any]] = [
        {"subjects": [OWNER, OTHER], "namespaces": ["*"], "verbs": ["*"]},
        {"subjects": [OPERATOR], "namespaces": [NAMESPACE], "verbs": ["*", "all-creators"]},
        {"subjects": [OTHER], "namespaces": ["other"], "verbs": ["all-creators"]},
        {"subjects": [READER], "namespaces": [NAMESPACE], "verbs": ["*", "read-all"]},
    ]
    subjects = [OWNER, OTHER, OPERATOR, READER]
    for missing in Verb:
        subjects.append(f"without-{missing}")
        verbs = [verb for verb in Verb if verb is not missing]
        rules.append({"subjects": [f"without-{missing}"], "namespaces": [NAMESPACE], "verbs": verbs})
        rules.append({"subjects": [f"without-{missing}"], "namespaces": ["other"], "verbs": [missing]})
    users = {subject: Credential(f"token-{number:032}") for number, subject in enumerate(subjects)}
    tokens = [{"subject": subject, "token": user.token} for subject, user in users.items()]
    policy = {"rules": rules, "requireApprover": [{"namespaces": ["*"]}]}
    settings = {
        "tokens": write_access_file(directory / "tokens", kind="TokenList", spec={"tokens": tokens}),
        "policy": write_access_file(directory / "policy", kind="AccessPolicy", spec=policy),
    }
    strangers = {"no token": Credential(), "a part of the owner's token": Credential(users[OWNER].token[:-1])}
    return Authentication(settings, users, strangers)


def _use_oidc(directory: Path) -> Authentication:
    keys = replace_file(directory / "keys", key_set(jwk("ES256")).decode())
    rules = [{"subjects": ["*"], "namespaces": ["*"], "verbs": ["*"]}]
    policy = write_access_file(directory / "policy", kind="AccessPolicy", spec={"rules": rules})
    settings = {"oidc_issuer": ISSUER, "oidc_audiences": AUDIENCE, "oidc_jwks": keys, "policy": policy}
    users = {name: Credential(sign_token(current_claims(sub=name), "ES256")) for name in (OWNER, OTHER)}
    forged = sign_token(current_claims(sub=OWNER), "ES256", number=1)
    return Authentication(settings, users, {"no token": Credential(), "a forged token": Credential(forged)})


def _use_certificates(directory: Path) -> Authentication:
    authority = trustme.CA()
    authority.cert_pem.write_to_path(directory / "ca.pem")
    authority.issue_cert("127.0.0.1").private_key_and_cert_chain_pem.write_to_path(directory / "server.pem")
    settings = {
        "tls_cert": directory / "server.pem",
        "tls_key": directory / "server.pem",
        "tls_client_ca": directory / "ca.pem",
        "client_cert_identity": "uri",
    }
    untrusted = {
        "no certificate": Credential(),
        "another CA": Credential(certificate=issue_certificate(trustme.CA(), OWNER)),
    }
    strangers = {**untrusted, "two names": Credential(certificate=issue_certificate(authority, OWNER, OTHER))}
    users = {name: Credential(certificate=issue_certificate(authority, name)) for name in (OWNER, OTHER)}
    return Authentication(settings, users, strangers, tuple(untrusted), authority)


def _use_nothing(_directory: Path) -> Authentication:
    return Authentication({}, {"local": Credential()})


AUTHENTICATIONS: Mapping[str, Callable[[Path], Authentication]] = {
    "tokens": _use_tokens,
    "oidc": _use_oidc,
    "certificate": _use_certificates,
    "local": _use_nothing,
}
"""Every way to authenticate, by its name in the audit log. The first user of each is the owner."""


class Server:
    """A server of echo agents and its clients, which all run until `stack` is closed."""

    def __init__(self, name: str, repository: Path, directory: Path, stack: ExitStack) -> None:
        self.authentication = AUTHENTICATIONS[name](directory)
        settings = Settings(
            repo=str(repository),
            echo=True,
            state=directory,
            listen="127.0.0.1:0",
            audit=directory / "audit",
            **self.authentication.settings,
        )
        self._running = stack.enter_context(serve(settings))
        self._audit = stack.enter_context((directory / "audit").open())
        self._database = stack.enter_context(closing(sqlite3.connect(directory / "store.sqlite", timeout=60)))
        connect = partial(self._connect, directory, stack)
        self.users = {subject: connect(user) for subject, user in self.authentication.users.items()}
        self.strangers = {label: connect(wrong) for label, wrong in self.authentication.strangers.items()}
        self.owner_subject, self.owner = next(iter(self.users.items()))

    @property
    def address(self) -> str:
        return self._running.address

    @contextmanager
    def use_policy(self, *rules: dict[str, Any], **spec: Any) -> Iterator[None]:
        """Replace the server's policy for the duration of a block. A rule is for `NAMESPACE` by default."""
        path = self.authentication.settings["policy"]
        original = path.read_text()
        spec["rules"] = [{"namespaces": [NAMESPACE], **rule} for rule in rules]
        replace_file(path, json.dumps({**json.loads(original), "spec": spec}))
        parse_policy(
            str(path), path.read_bytes()
        )  # The server would only log an error, and keep the old one.
        self._running.reload()
        try:
            yield
        finally:
            replace_file(path, original)
            self._running.reload()

    def read_audit(self) -> list[Any]:
        """Return the audit records of the requests that have ended since the last call."""
        records = map(json.loads, self._audit.readlines())
        return [record for record in records if "peer" in record]

    def read_state(self) -> list[Any]:
        """Return what a request can change in the database, without what changes in the background."""
        rows = []
        for query in (
            "SELECT id, creator, state, revision, blocked, used_at FROM instance ORDER BY id",
            "SELECT id, stop, ended_at FROM task ORDER BY id",
            "SELECT id FROM checkpoint WHERE state = 'ready' ORDER BY id",
            "SELECT namespace, harness, agent_template, epoch FROM agent_epoch ORDER BY 1, 2, 3, 4",
        ):
            rows.append(self._database.execute(query).fetchall())
        return rows

    def _connect(self, directory: Path, stack: ExitStack, credential: Credential) -> Connection:
        address, context = self._running.address, ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        if authority := self.authentication.authority:
            pem = credential.certificate
            secure = grpc.ssl_channel_credentials(authority.cert_pem.bytes(), pem, pem)
            channel = grpc.secure_channel(address, secure)
            authority.configure_trust(context)
            if pem:
                context.load_cert_chain(replace_file(directory / "client.pem", pem.decode()))
        else:
            channel = grpc.insecure_channel(address)
        http = httpx.Client(base_url=self._running.http_url, verify=context, trust_env=False, timeout=60)
        if self.authentication.settings:  # Only a server without authentication insists on a loopback name.
            http.headers["host"] = "agents.example.com"
        headers = {"authorization": f"Bearer {credential.token}"} if credential.token else {}
        return Connection(stack.enter_context(channel), stack.enter_context(http), headers)
