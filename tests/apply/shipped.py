"""Give a server the settings of `kustomize/apply`, so that load and faults meet what users really run.

Only what belongs to a cluster is replaced: the addresses, the mounted files, the repository and Substrate.
TLS, OIDC, the policy, the audit log, and every limit and timeout stay on.
"""

from __future__ import annotations

import ssl
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import grpc
import trustme
import yaml

from kagent_apply import Client
from kagent_apply.settings.model import flag_name
from tests import postgresql
from tests.apply.cli.real_server import ServerProcess, running
from tests.apply.server.a2a_agent import write_access_file
from tests.apply.server.auth import jwts
from tests.support import REPOSITORY

_FILE = yaml.safe_load((REPOSITORY / "kustomize/apply/settings.yaml").read_text())
_KEY_SET = jwts.key_set(jwts.jwk("RS256"))
"""The key is generated on first use. Threads that raced for it would sign with one and trust another."""
SERVICE_HOST = _FILE["advertise-grpc"].partition(":")[0]
CALLER = "ann"
"""The subject of `ShippedSettings.token`."""


class ShippedSettings:
    """Writes the files that a Pod would mount, and connects to servers that use them.

    `values` has the settings by their names in `Settings`. Add the repository, the store and the backend.
    """

    def __init__(self, directory: Path, verbs: Sequence[str] = ("*",)) -> None:
        self._mounts = directory / "mounts"
        self._mounts.mkdir(parents=True)
        self._ca = trustme.CA()
        self.ca_file, self.tls_directory = self._mounts / "ca.crt", self._mounts / "tls"
        self._ca.cert_pem.write_to_path(self.ca_file)
        self.renew_certificate()
        (self._mounts / "jwks.json").write_bytes(_KEY_SET)
        policy: dict[str, Any] = {"rules": [{"subjects": ["*"], "namespaces": ["*"], "verbs": list(verbs)}]}
        if "approve" in verbs:
            policy["requireApprover"] = [{"namespaces": ["*"]}]
        self.token = self.sign_token(CALLER)
        self.headers = {"authorization": f"Bearer {self.token}"}

        self.values: dict[str, Any] = {}
        for name, value in _FILE.items():
            if name.endswith("listen"):
                self.values[name.replace("-", "_")] = "127.0.0.1:0"
            elif not name.startswith(("substrate", "tools-plaintext", "repo", "ref", "state")):
                self.values[name.replace("-", "_")] = value
        files = {
            "tls_cert": self.tls_directory / "tls.crt",
            "tls_key": self.tls_directory / "tls.key",
            "oidc_jwks": self._mounts / "jwks.json",
            "policy": write_access_file(self._mounts / "policy.yaml", kind="AccessPolicy", spec=policy),
            "audit": directory / "audit",
        }
        self.values |= {name: str(path) for name, path in files.items()}

    @property
    def flags(self) -> list[str]:
        return [f"{flag_name(name)}={value}" for name, value in self.values.items()]

    def on_substrate(self, api: str, router: str) -> dict[str, Any]:
        """Return the settings for a server whose Substrate is a fake without TLS."""
        substrate = {"substrate": api, "substrate_router": router, "substrate_plaintext": True}
        return self.values | substrate | {"tools_plaintext": _FILE["tools-plaintext"]}

    @contextmanager
    def serve(self, *flags: str, wrapper: tuple[str, ...] = ()) -> Iterator[ServerProcess]:
        """Run `kagent-apply serve` with these settings, on a PostgreSQL of its own."""
        with (
            postgresql.running() as database,
            self.serve_on(database.fresh_database(), *flags, wrapper=wrapper) as server,
        ):
            yield server

    @contextmanager
    def serve_on(
        self, store: str, *flags: str, env: Mapping[str, str] | None = None, wrapper: tuple[str, ...] = ()
    ) -> Iterator[ServerProcess]:
        """Run `kagent-apply serve` with these settings, on the database with the URL `store`."""
        token_file = self._mounts / "token"
        token_file.write_text(self.token)
        client_flags = (f"--tls-ca={self.ca_file}", f"--token-file={token_file}")
        arguments = (*self.flags, f"--store={store}", *flags)
        with running(self._mounts.parent, *arguments, env=env, wrapper=wrapper) as server:
            yield replace(server, client_flags=client_flags)

    def renew_certificate(self) -> str:
        """Swap a symbolic link to a new certificate, as the kubelet does, and return the certificate."""
        issued = self._ca.issue_cert("127.0.0.1", "localhost", SERVICE_HOST)
        version = Path(tempfile.mkdtemp(dir=self._mounts))
        issued.cert_chain_pems[0].write_to_path(version / "tls.crt")
        issued.private_key_pem.write_to_path(version / "tls.key")
        (self._mounts / "next").symlink_to(version)
        (self._mounts / "next").replace(self.tls_directory)
        return issued.cert_chain_pems[0].bytes().decode()

    def sign_token(self, subject: str) -> str:
        claims = jwts.current_claims(_FILE["oidc-issuer"], aud=_FILE["oidc-audiences"], sub=subject)
        return jwts.sign_token(claims)

    def client(self, address: str, timeout: float = 120) -> Client:
        return Client(address, timeout=timeout, tls_ca=self.ca_file, token=self.token)

    def channel(self, address: str, options: Sequence[tuple[str, int]] = ()) -> grpc.Channel:
        """Open a connection of its own, whose calls all carry the token."""
        credentials = grpc.composite_channel_credentials(
            grpc.ssl_channel_credentials(self.ca_file.read_bytes()),
            grpc.access_token_call_credentials(self.token),
        )
        return grpc.secure_channel(address, credentials, [("grpc.use_local_subchannel_pool", 1), *options])

    def ssl_context(self) -> ssl.SSLContext:
        return ssl.create_default_context(cafile=self.ca_file)


def read_http_url(server: ServerProcess) -> str:
    return server.until(r"https://\S+(?=/agents/)")
