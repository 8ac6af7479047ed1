"""A real API server that keeps its port, certificates and objects across restarts."""

from __future__ import annotations

import base64
import contextlib
import json
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any, Self

import trustme

from kagent_apply.controller.client import ApiResponse, KubernetesClient, KubernetesError, connect
from tests.ports import free_port
from tests.support import go_program

TIMEOUT = 60.0
_CRD_PATH = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
_LEASE_CRD = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {
        "name": "leases.coordination.k8s.io",
        "annotations": {"api-approved.kubernetes.io": "unapproved, for tests only"},
    },
    "spec": {
        "group": "coordination.k8s.io",
        "names": {"kind": "Lease", "listKind": "LeaseList", "plural": "leases", "singular": "lease"},
        "scope": "Namespaced",
        "versions": [
            {
                "name": "v1",
                "served": True,
                "storage": True,
                "schema": {
                    "openAPIV3Schema": {
                        "type": "object",
                        "properties": {
                            "spec": {
                                "type": "object",
                                "properties": {
                                    "holderIdentity": {"type": "string"},
                                    "leaseDurationSeconds": {"type": "integer"},
                                    "acquireTime": {"type": "string", "format": "date-time"},
                                    "renewTime": {"type": "string", "format": "date-time"},
                                    "leaseTransitions": {"type": "integer"},
                                },
                            }
                        },
                    }
                },
            }
        ],
    },
}
"""A CRD that stands in for the built-in Lease, because the test server only serves custom resources."""


class RestartableApiServer:
    """Runs `tests/oracles/apiserver` with an admin client certificate. Use it as a context manager."""

    def __init__(self) -> None:
        self._directory = tempfile.TemporaryDirectory(prefix="apiserver-")
        self.directory = Path(self._directory.name)
        self._port = free_port()
        self._flags = self._write_certificates()
        self._process: subprocess.Popen[str] | None = None
        self.start()
        self.api: KubernetesClient = connect(self.kubeconfig)

    @property
    def kubeconfig(self) -> Path:
        """The path of a kubeconfig that stays valid across restarts."""
        return self.directory / "admin.kubeconfig"

    def start(self) -> None:
        """Start the server on its existing data."""
        with (self.directory / "log").open("ab") as log:
            self._process = subprocess.Popen(
                [str(go_program("apiserver")), str(self.directory), str(self._port), *self._flags],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                text=True,
            )
        assert self._process.stdout is not None
        if self._process.stdout.readline().strip() != "ready":
            raise RuntimeError((self.directory / "log").read_text()[-4000:])

    def kill(self) -> None:
        if self._process is not None:
            self._process.kill()
            self._process.communicate()
            self._process = None

    @contextlib.contextmanager
    def stopped(self) -> Iterator[None]:
        """Freeze the server, so that it accepts connections but never responds."""
        assert self._process is not None
        self._process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self._process.send_signal(signal.SIGCONT)

    def define(self, definition: Mapping[str, Any]) -> None:
        """Create a CRD and wait until all its versions are served."""
        response = self.api.request("POST", _CRD_PATH, {}, definition)
        assert response.status == 201, response.value
        spec = definition["spec"]
        for version in (entry["name"] for entry in spec["versions"] if entry["served"]):
            path = f"/apis/{spec['group']}/{version}/{spec['names']['plural']}"
            eventually(lambda path=path: not self.api.request("GET", path, {}).failed)  # type: ignore[misc]

    def define_leases(self) -> None:
        self.define(_LEASE_CRD)

    def post(self, plural: str, value: Mapping[str, Any]) -> Mapping[str, Any]:
        """Create an object."""
        metadata = value["metadata"]
        path = f"/apis/{value['apiVersion']}/namespaces/{metadata['namespace']}/{plural}"
        return _expect_success(self.api.request("POST", path, {}, value))

    def get(self, plural: str, value: Mapping[str, Any]) -> Mapping[str, Any]:
        return _expect_success(self.api.request("GET", _path(plural, value), {}))

    def exists(self, plural: str, value: Mapping[str, Any]) -> bool:
        return self.api.request("GET", _path(plural, value), {}).status != 404

    def delete(self, plural: str, value: Mapping[str, Any]) -> None:
        _expect_success(self.api.request("DELETE", _path(plural, value), {}))

    def apply_status(
        self, plural: str, value: Mapping[str, Any], status: Mapping[str, Any], manager: str
    ) -> Mapping[str, Any]:
        """Set the status with server-side apply, as the field manager `manager`."""
        body = {key: value[key] for key in ("apiVersion", "kind")}
        names = {key: value["metadata"][key] for key in ("namespace", "name")}
        query = {"fieldManager": manager}
        body |= {"metadata": names, "status": dict(status)}
        path = f"{_path(plural, value)}/status"
        return _expect_success(self.api.request("PATCH", path, query, body, "application/apply-patch+yaml"))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.api.close()
        self.kill()
        self._directory.cleanup()

    def _write_certificates(self) -> list[str]:
        authority = trustme.CA()
        server = authority.issue_cert("127.0.0.1")
        client = authority.issue_cert("tester", common_name="tester", organization_name="system:masters")
        ca, certificate, key = (self.directory / name for name in ("ca.pem", "server.pem", "server.key"))
        authority.cert_pem.write_to_path(ca)
        server.cert_chain_pems[0].write_to_path(certificate)
        server.private_key_pem.write_to_path(key)
        self.kubeconfig.write_text(json.dumps(_kubeconfig(self._port, authority, client)))
        return [f"--client-ca-file={ca}", f"--tls-cert-file={certificate}", f"--tls-private-key-file={key}"]


def _kubeconfig(port: int, authority: trustme.CA, client: trustme.LeafCert) -> dict[str, Any]:
    def encoded(blob: trustme.Blob) -> str:
        return base64.b64encode(blob.bytes()).decode()

    cluster = {
        "server": f"https://127.0.0.1:{port}",
        "certificate-authority-data": encoded(authority.cert_pem),
    }
    user = {
        "client-certificate-data": encoded(client.cert_chain_pems[0]),
        "client-key-data": encoded(client.private_key_pem),
    }
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "test", "user": user}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        "current-context": "test",
    }


def _path(plural: str, value: Mapping[str, Any]) -> str:
    metadata = value["metadata"]
    return f"/apis/{value['apiVersion']}/namespaces/{metadata['namespace']}/{plural}/{metadata['name']}"


def _expect_success(response: ApiResponse) -> Mapping[str, Any]:
    assert not response.failed, response.value
    return response.value


def eventually(condition: Callable[[], bool], timeout: float = TIMEOUT) -> None:
    """Wait until `condition` returns true. A connection error counts as false."""
    deadline = time.monotonic() + timeout
    while not _holds(condition):
        assert time.monotonic() < deadline, "timed out waiting for the condition"
        time.sleep(0.02)


def _holds(condition: Callable[[], bool]) -> bool:
    try:
        return condition()
    except KubernetesError:
        return False
