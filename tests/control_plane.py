"""Run the real kube-apiserver and etcd on loopback. `oracles/etcd` says why we build the latter."""

from __future__ import annotations

import base64
import contextlib
import json
import secrets
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Self

import trustme
import urllib3

from tests.polling import wait_until
from tests.ports import free_port
from tests.support import find_program, go_program


@dataclass(frozen=True)
class CommandResult:
    """The exit code and output of a command."""

    status: int
    out: str
    err: str


class ControlPlane:
    """An API server that enforces RBAC and keeps its address and objects across restarts.

    Use it as a context manager. No controllers or Pods run, and namespaces need not be created. `flags` are
    passed to kube-apiserver.
    """

    def __init__(self, *flags: str) -> None:
        self._flags = flags
        self._program, etcd = find_program("kube-apiserver"), str(go_program("etcd"))
        self._cleanup = contextlib.ExitStack()
        self.directory = Path(self._cleanup.enter_context(tempfile.TemporaryDirectory(prefix="apiserver-")))
        self.port, self._etcd_url = free_port(), f"http://127.0.0.1:{free_port()}"
        token = secrets.token_hex(16)
        self._write_credentials(token)
        self.kubeconfig = self.write_kubeconfig("admin", token)
        self.pool = urllib3.HTTPSConnectionPool(
            "127.0.0.1",
            self.port,
            ca_certs=str(self.directory / "ca.pem"),
            headers={"Authorization": f"Bearer {token}", "Content-Type": "application/json"},
        )
        try:
            self._spawn(
                etcd,
                "--data-dir=etcd",
                "--unsafe-no-fsync",
                f"--listen-client-urls={self._etcd_url}",
                f"--advertise-client-urls={self._etcd_url}",
                "--listen-peer-urls=http://127.0.0.1:0",
            )
            self.start()
        except BaseException:
            self._cleanup.close()
            raise

    def start(self) -> None:
        """Start the API server on its existing data, and wait until it is ready."""
        self._process = self._spawn(
            self._program,
            f"--etcd-servers={self._etcd_url}",
            "--bind-address=127.0.0.1",
            f"--secure-port={self.port}",
            "--advertise-address=192.0.2.1",
            "--endpoint-reconciler-type=none",
            "--cert-dir=.",
            "--tls-cert-file=server.pem",
            "--tls-private-key-file=server.key",
            "--token-auth-file=tokens.csv",
            "--authorization-mode=RBAC",
            # Without these, the server drops our Deployment's certificate volumes instead of validating them.
            "--feature-gates=PodCertificateRequest=true,ClusterTrustBundle=true,ClusterTrustBundleProjection=true",
            "--service-account-issuer=https://kubernetes.default.svc",
            "--service-account-key-file=server.key",
            "--service-account-signing-key-file=server.key",
            "--service-cluster-ip-range=10.96.0.0/16",
            "--disable-admission-plugins=NamespaceLifecycle",
            *self._flags,
        )
        wait_until(self._read_readiness, lambda answer: answer == "ok", interval=0.1)

    def _read_readiness(self) -> str:
        """Return `ok`, the server's list of unfinished checks, or the reason why it did not answer."""
        assert self._process.poll() is None, (self.directory / "log").read_text()[-4000:]
        try:
            return self.pool.request("GET", "/readyz", retries=False, timeout=10).data.decode()
        except urllib3.exceptions.HTTPError as error:
            return str(error)

    def kill(self) -> None:
        """Kill the API server. etcd keeps running."""
        self._process.kill()
        self._process.wait()

    @contextlib.contextmanager
    def stopped(self) -> Iterator[None]:
        """Freeze the API server, so that it accepts connections but never responds."""
        self._process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self._process.send_signal(signal.SIGCONT)

    def write_kubeconfig(self, name: str, token: str) -> Path:
        """Write a kubeconfig that authenticates with a bearer token, and return its path."""
        authority = base64.b64encode((self.directory / "ca.pem").read_bytes()).decode()
        cluster = {"server": f"https://127.0.0.1:{self.port}", "certificate-authority-data": authority}
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "test", "user": {"token": token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        path = self.directory / f"{name}.kubeconfig"
        path.write_text(json.dumps(config))
        return path

    def kubectl(self, *args: str) -> CommandResult:
        """Run kubectl as the cluster's administrator."""
        options = [f"--kubeconfig={self.kubeconfig}", f"--cache-dir={self.directory / 'cache'}"]
        result = subprocess.run([find_program("kubectl"), *options, *args], capture_output=True, text=True)
        return CommandResult(result.returncode, result.stdout, result.stderr)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.pool.close()
        self._cleanup.close()

    def _write_credentials(self, token: str) -> None:
        authority = trustme.CA()
        server = authority.issue_cert("127.0.0.1")
        authority.cert_pem.write_to_path(self.directory / "ca.pem")
        server.cert_chain_pems[0].write_to_path(self.directory / "server.pem")
        server.private_key_pem.write_to_path(self.directory / "server.key")
        (self.directory / "tokens.csv").write_text(f"{token},admin,1,system:masters\n")

    def _spawn(self, *command: str) -> subprocess.Popen[bytes]:
        with (self.directory / "log").open("ab") as log:
            process = subprocess.Popen(command, cwd=self.directory, stdout=log, stderr=log)
        self._cleanup.callback(process.wait)
        self._cleanup.callback(process.kill)
        return process
