"""A real API server that keeps its port, certificates and objects across restarts."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from typing import Any

from kagent_apply.controller.client import ApiResponse, KubernetesClient, KubernetesError, connect
from tests.control_plane import ControlPlane

TIMEOUT = 60.0
_CRD_PATH = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"


class RestartableApiServer(ControlPlane):
    """An API server that tests access through the controller's own client."""

    def __init__(self) -> None:
        super().__init__()
        self.api: KubernetesClient = connect(self.kubeconfig)
        self._cleanup.callback(self.api.close)

    def define(self, definition: Mapping[str, Any]) -> None:
        """Create a CRD and wait until all its versions are served."""
        response = self.api.request("POST", _CRD_PATH, {}, definition)
        assert response.status == 201, response.value
        spec = definition["spec"]
        for version in (entry["name"] for entry in spec["versions"] if entry["served"]):
            path = f"/apis/{spec['group']}/{version}/{spec['names']['plural']}"
            eventually(lambda path=path: not self.api.request("GET", path, {}).failed)  # type: ignore[misc]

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
