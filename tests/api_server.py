"""A real Kubernetes API server that serves custom resources and ConfigMaps.

    with ApiServer() as server:
        server.define(definition)             # creates a CRD and waits for it
        response = server.create(manifest)    # a dry run with strict validation
        server.kubectl("apply", "--server-side", "-f", path)

ConfigMaps use kube-apiserver's validation. No other core resource is served, so namespaces need not exist.
"""

from __future__ import annotations

import base64
import json
import os
import ssl
import subprocess
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self

import urllib3
import yaml

from tests.support import find_program, go_program

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping


_TIMEOUT_SECONDS = 60


@dataclass(frozen=True)
class ApiResponse:
    """An API response. `value` is the object, or a Status if the request failed."""

    status: int
    value: Mapping[str, Any]

    @property
    def refused(self) -> bool:
        """Whether the request failed."""
        return self.status >= 400

    @property
    def fields(self) -> set[str]:
        """The invalid fields. Unknown fields are reported only in the message."""
        causes = self.value.get("details", {}).get("causes", ())
        return {cause["field"] for cause in causes if cause["field"] != "<nil>"}

    @property
    def message(self) -> str:
        """The message of the Status."""
        return str(self.value.get("message", ""))


@dataclass(frozen=True)
class CommandResult:
    """The exit code and output of a command."""

    status: int
    out: str
    err: str


class ApiServer:
    """A context manager that runs `tests/oracles/apiserver` in a temporary directory."""

    def __init__(self) -> None:
        self._directory = tempfile.TemporaryDirectory(prefix="apiserver-")
        self._log = (Path(self._directory.name) / "log").open("wb")
        self._process = subprocess.Popen(
            [str(go_program("apiserver")), self._directory.name],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self._log,
            text=True,
        )
        assert self._process.stdout is not None
        if self._process.stdout.readline().strip() != "ready":
            raise RuntimeError(Path(self._log.name).read_text()[-4000:])
        self._pool, self._headers = _connect(self.kubeconfig)
        self._paths: dict[tuple[str, str], tuple[str, str]] = {}

    @property
    def kubeconfig(self) -> Path:
        """The path of the kubeconfig for this server."""
        return Path(self._directory.name) / "kubeconfig"

    def request(self, method: str, path: str, body: object = None, **parameters: str) -> ApiResponse:
        """Send one request."""
        query = "&".join(f"{key}={value}" for key, value in parameters.items())
        data = None if body is None else json.dumps(body).encode()
        reply = self._pool.request(method, f"{path}?{query}", body=data, headers=self._headers)
        try:
            value = json.loads(reply.data)
        except ValueError:  # unknown paths return plain text
            value = {"message": reply.data.decode()}
        return ApiResponse(reply.status, value)

    def define(self, definition: Mapping[str, Any]) -> Mapping[str, Any]:
        """Create a CustomResourceDefinition and wait until it is established and served.

        The server starts serving a kind shortly before it updates the definition's status.
        """
        resources = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
        created = self.request("POST", resources, definition, fieldValidation="Strict")
        assert created.status == 201, created.message
        spec = definition["spec"]
        for version in spec["versions"]:
            api_version = f"{spec['group']}/{version['name']}"
            self._paths[api_version, spec["names"]["kind"]] = f"/apis/{api_version}", spec["names"]["plural"]
        served = [version["name"] for version in spec["versions"] if version["served"]]
        for version in served:
            self._await(f"/apis/{spec['group']}/{version}/{spec['names']['plural']}")
        return self._await(f"{resources}/{definition['metadata']['name']}", _is_established).value

    def create(self, manifest: Mapping[str, Any], *, keep: bool = False) -> ApiResponse:
        """Create an object with strict validation. This is a dry run unless `keep` is true."""
        root, plural = self._paths[manifest["apiVersion"], manifest["kind"]]
        path = f"{root}/namespaces/{manifest['metadata']['namespace']}/{plural}"
        dry = {} if keep else {"dryRun": "All"}
        return self.request("POST", path, manifest, fieldValidation="Strict", **dry)

    def kubectl(self, *args: str) -> CommandResult:
        """Run kubectl against this server."""
        environment = {**os.environ, "HOME": self._directory.name, "KUBECONFIG": str(self.kubeconfig)}
        result = subprocess.run(
            [find_program("kubectl"), *args], capture_output=True, text=True, env=environment, check=False
        )
        return CommandResult(result.returncode, result.stdout, result.stderr)

    def flux(self, manifests: str) -> CommandResult:
        """Apply manifests with Flux's library. The output has one result line per object."""
        command = [str(go_program("fluxapply")), str(self.kubeconfig)]
        result = subprocess.run(command, input=manifests, capture_output=True, text=True, check=False)
        return CommandResult(result.returncode, result.stdout, result.stderr)

    def close(self) -> None:
        """Stop the server and delete its state."""
        self._process.kill()
        self._process.communicate()
        self._log.close()
        self._directory.cleanup()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _await(
        self, path: str, is_ready: Callable[[ApiResponse], bool] = lambda response: not response.refused
    ) -> ApiResponse:
        end = time.monotonic() + _TIMEOUT_SECONDS
        while not is_ready(response := self.request("GET", path)):
            assert time.monotonic() < end, f"{path} is not ready: {response.message}"
            time.sleep(0.05)
        return response


def _is_established(response: ApiResponse) -> bool:
    conditions = response.value.get("status", {}).get("conditions", [])
    return any(found["type"] == "Established" and found["status"] == "True" for found in conditions)


def _connect(kubeconfig: Path) -> tuple[urllib3.HTTPSConnectionPool, dict[str, str]]:
    config = yaml.safe_load(kubeconfig.read_text())
    cluster, user = config["clusters"][0]["cluster"], config["users"][0]["user"]
    authority = base64.b64decode(cluster["certificate-authority-data"]).decode()
    name = cluster["tls-server-name"]
    where = urllib3.util.parse_url(cluster["server"])
    pool = urllib3.HTTPSConnectionPool(
        where.host or "",
        where.port,
        ssl_context=ssl.create_default_context(cadata=authority),
        server_hostname=name,
        assert_hostname=name,
    )
    return pool, {"Authorization": f"Bearer {user['token']}", "Content-Type": "application/json"}
