"""Validate and apply manifests with a real Kubernetes API server."""

from __future__ import annotations

import json
import shutil
import subprocess
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any

from tests.control_plane import CommandResult, ControlPlane
from tests.polling import wait_until
from tests.support import go_program

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping


_DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"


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


class ApiServer(ControlPlane):
    """An API server with methods for defining CRDs and validating objects."""

    def __init__(self, *flags: str) -> None:
        super().__init__(*flags)
        self._paths: dict[tuple[str, str], tuple[str, str]] = {}

    def request(
        self,
        method: str,
        path: str,
        body: object = None,
        content_type: str = "application/json",
        **parameters: str,
    ) -> ApiResponse:
        """Send one request."""
        query = "&".join(f"{key}={value}" for key, value in parameters.items())
        data = None if body is None else _encode_json(body)
        reply = self.pool.request(
            method, f"{path}?{query}", body=data, headers={**self.pool.headers, "Content-Type": content_type}
        )
        try:
            value = json.loads(reply.data)
        except ValueError:  # unknown paths return plain text
            value = {"message": reply.data.decode()}
        return ApiResponse(reply.status, value)

    def define(self, definition: Mapping[str, Any]) -> Mapping[str, Any]:
        """Create a CustomResourceDefinition and wait until it is established and served.

        The server starts serving a kind shortly before it updates the definition's status.
        """
        created = self.request("POST", _DEFINITIONS, definition, fieldValidation="Strict")
        assert created.status == 201, created.message
        spec = definition["spec"]
        for version in spec["versions"]:
            api_version = f"{spec['group']}/{version['name']}"
            self._paths[api_version, spec["names"]["kind"]] = f"/apis/{api_version}", spec["names"]["plural"]
        self._await_served(spec)
        # kubectl finds kinds through discovery, which the server updates in the background.
        if any(version["served"] for version in spec["versions"]):
            self.await_output(definition["metadata"]["name"], "api-resources", "--output=name")
        return self.await_established(definition["metadata"]["name"])

    def delete_definitions(self) -> None:
        """Delete every CustomResourceDefinition and its objects, and wait until they are gone."""
        # If the server cannot list a new kind's objects yet, its deletion can stall for five minutes.
        for definition in self.request("GET", _DEFINITIONS).value["items"]:
            self._await_served(definition["spec"])
        self.request("DELETE", _DEFINITIONS)
        self._await(_DEFINITIONS, lambda response: not response.value["items"])
        shutil.rmtree(self.directory / "cache", ignore_errors=True)  # kubectl's discovery cache

    def await_established(self, name: str) -> Mapping[str, Any]:
        """Wait until a CustomResourceDefinition is established, and return it."""
        return self._await(f"{_DEFINITIONS}/{name}", _is_established).value

    def await_output(self, text: str, *args: str) -> None:
        """Run kubectl until its output contains `text`."""
        wait_until(lambda: self.kubectl(*args), lambda result: text in result.out)

    def create(self, manifest: Mapping[str, Any], *, keep: bool = False) -> ApiResponse:
        """Create an object with strict validation. This is a dry run unless `keep` is true."""
        root, plural = self._paths[manifest["apiVersion"], manifest["kind"]]
        path = f"{root}/namespaces/{manifest['metadata']['namespace']}/{plural}"
        dry = {} if keep else {"dryRun": "All"}
        return self.request("POST", path, manifest, "application/json", fieldValidation="Strict", **dry)

    def flux(self, manifests: str) -> CommandResult:
        """Apply manifests with Flux's library. The output has one result line per object."""
        command = [str(go_program("fluxapply")), str(self.kubeconfig)]
        result = subprocess.run(command, input=manifests, capture_output=True, text=True, check=False)
        return CommandResult(result.returncode, result.stdout, result.stderr)

    def _await_served(self, spec: Mapping[str, Any]) -> None:
        for version in spec["versions"]:
            if version["served"]:
                path = f"/apis/{spec['group']}/{version['name']}/{spec['names']['plural']}"
                # The first answer is a 429, after which urllib3's own retry would wait a whole second.
                read = partial(self.pool.request, "GET", path, retries=False)
                wait_until(read, lambda reply: reply.status == 200)

    def _await(
        self, path: str, is_ready: Callable[[ApiResponse], bool] = lambda response: not response.refused
    ) -> ApiResponse:
        return wait_until(lambda: self.request("GET", path), is_ready)


def _is_established(response: ApiResponse) -> bool:
    conditions = response.value.get("status", {}).get("conditions") or []  # null on a new definition
    return any(found["type"] == "Established" and found["status"] == "True" for found in conditions)


def _encode_json(body: object) -> bytes:
    """Encode as Go clients do. The server parses an apply patch as YAML, which has no surrogate pairs."""
    text = json.dumps(body, ensure_ascii=False)
    return text.replace("\u2028", "\\u2028").replace("\u2029", "\\u2029").encode(errors="backslashreplace")
