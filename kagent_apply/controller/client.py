"""A minimal Kubernetes API client, and the resource types that the controller watches."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final, Protocol
from urllib.parse import quote, urlencode

import urllib3
from kubernetes import client, config

from kagent_apply.errors import ApplyError

_CONNECT_TIMEOUT_SECONDS: Final = 10.0
_READ_TIMEOUT_SECONDS: Final = 30.0
_MAX_RESPONSE_BYTES: Final = 256 * 1024 * 1024
"""Enough for one page of a list, given that etcd limits objects to about 1 MiB each."""

_MAX_EVENT_BYTES: Final = 16 * 1024 * 1024

_CHUNK_BYTES: Final = 64 * 1024


@dataclass(frozen=True, slots=True)
class ApiResource:
    """A namespaced resource type. `versions` lists the supported API versions, preferred first."""

    group: str
    plural: str
    kind: str
    versions: tuple[str, ...]

    def __str__(self) -> str:
        return f"{self.plural}.{self.group}"

    def collection_path(self, version: str, namespace: str) -> str:
        """Return the URL path for listing objects. An empty namespace means all namespaces."""
        scope = f"/namespaces/{quote(namespace, safe='')}" if namespace else ""
        return f"/apis/{self.group}/{version}{scope}/{self.plural}"

    def object_path(self, version: str, namespace: str, name: str) -> str:
        """Return the URL path of one object."""
        return f"{self.collection_path(version, namespace)}/{quote(name, safe='')}"


ACTOR_TEMPLATES: Final = ApiResource("ate.dev", "actortemplates", "ActorTemplate", ("v1alpha1",))
WORKER_POOLS: Final = ApiResource("ate.dev", "workerpools", "WorkerPool", ("v1alpha1", "v1"))
HARNESSES: Final = ApiResource("kagent.dev", "harnesses", "Harness", ("v1alpha3", "v1alpha2"))
AGENT_TEMPLATES: Final = ApiResource(
    "kagent.dev", "agenttemplates", "AgentTemplate", ("v1alpha3", "v1alpha2")
)
AGENTS: Final = ApiResource("api.kagent.dev", "agents", "Agent", ("v1alpha3",))

WATCHED_RESOURCES: Final = (ACTOR_TEMPLATES, WORKER_POOLS, HARNESSES, AGENT_TEMPLATES, AGENTS)


class KubernetesError(ApplyError):
    """The API server is unreachable or sent an invalid response. The message is safe to log."""


@dataclass(frozen=True, slots=True)
class ApiResponse:
    """An HTTP status code and the decoded JSON body."""

    status: int
    value: Mapping[str, Any] = field(default_factory=dict)

    @property
    def failed(self) -> bool:
        """Whether the request failed."""
        return self.status >= 300


class WatchStream(Protocol):
    """An open watch connection."""

    def lines(self) -> Iterator[bytes]:
        """Yield one JSON event per line until the watch ends. Raises KubernetesError on failure."""
        ...

    def close(self) -> None:
        """Close the connection and unblock `lines`. Safe to call from any thread."""
        ...


class KubernetesApi(Protocol):
    """A thread-safe connection to an API server.

    HTTP errors are returned as responses. Transport failures raise KubernetesError.
    """

    def request(
        self,
        method: str,
        path: str,
        query: Mapping[str, str],
        body: Mapping[str, Any] | None = None,
        content_type: str = "application/json",
    ) -> ApiResponse:
        """Send a request and return the response."""
        ...

    def stream(self, path: str, query: Mapping[str, str], seconds: float) -> WatchStream | ApiResponse:
        """Open a watch with a read timeout of `seconds`, or return the server's error response."""
        ...

    def close(self) -> None:
        """Close all connections."""
        ...


class KubeconfigError(ApplyError):
    """The cluster address and credentials could not be loaded."""


def connect(kubeconfig: Path | None, context: str | None = None) -> KubernetesClient:
    """Create a client from a kubeconfig or, if that is None, from the Pod's service account.

    This does not contact the server or modify the kubeconfig.

    Raises:
        KubeconfigError: The configuration is missing or invalid.
    """
    settings = client.Configuration()
    settings.retries = False  # only the caller knows which requests are safe to retry
    try:
        if kubeconfig is None:
            config.load_incluster_config(client_configuration=settings)  # type: ignore[no-untyped-call]
        else:
            config.load_kube_config(  # type: ignore[no-untyped-call]
                str(kubeconfig), context, client_configuration=settings, persist_config=False
            )
    except config.ConfigException:
        raise _config_error(kubeconfig) from None
    except Exception as error:  # a malformed file can make the loader raise any exception
        raise _config_error(kubeconfig) from error
    return KubernetesClient(settings)


def _config_error(kubeconfig: Path | None) -> KubeconfigError:
    if kubeconfig is None:
        return KubeconfigError(
            "no in-cluster service account found", "pass `--kubeconfig`, or run the server in a Pod"
        )
    return KubeconfigError(
        f"cannot load kubeconfig `{kubeconfig}`",
        "check the file and the context name with `kubectl --kubeconfig`",
    )


class KubernetesClient:
    """The HTTP implementation of `KubernetesApi`. It picks up rotated tokens automatically."""

    def __init__(self, settings: client.Configuration) -> None:
        self._settings = settings
        self._client = client.ApiClient(settings)
        self._pool = self._client.rest_client.pool_manager

    def request(
        self,
        method: str,
        path: str,
        query: Mapping[str, str],
        body: Mapping[str, Any] | None = None,
        content_type: str = "application/json",
    ) -> ApiResponse:
        """Send a request and return the response."""
        data = None if body is None else json.dumps(body).encode()
        response = self._send(method, path, query, data, content_type, _READ_TIMEOUT_SECONDS)
        try:
            return _read_response(response)
        finally:
            response.close()

    def stream(self, path: str, query: Mapping[str, str], seconds: float) -> WatchStream | ApiResponse:
        """Open a watch with a read timeout of `seconds`, or return the server's error response."""
        response = self._send("GET", path, query, None, "application/json", seconds)
        if response.status == 200:
            return _HttpWatchStream(response)
        try:
            return _read_response(response)
        finally:
            response.close()

    def close(self) -> None:
        """Close all connections."""
        self._pool.clear()
        self._client.close()  # type: ignore[no-untyped-call]

    def _send(
        self,
        method: str,
        path: str,
        query: Mapping[str, str],
        data: bytes | None,
        content_type: str,
        seconds: float,
    ) -> urllib3.BaseHTTPResponse:
        headers = {"Accept": "application/json", "User-Agent": "kagent-apply"}
        if data is not None:
            headers["Content-Type"] = content_type
        try:
            if token := self._settings.auth_settings().get("BearerToken"):
                headers[token["key"]] = str(token["value"])
            return self._pool.request(
                method,
                f"{self._settings.host}{path}?{urlencode(query)}",
                body=data,
                headers=headers,
                timeout=urllib3.Timeout(connect=_CONNECT_TIMEOUT_SECONDS, read=seconds),
                preload_content=False,
                redirect=False,
            )
        except Exception as error:  # a token refresh hook can raise any exception
            raise _transport_error(error) from None


class _HttpWatchStream:
    """Splits a streaming HTTP response into lines."""

    def __init__(self, response: urllib3.BaseHTTPResponse) -> None:
        self._response = response

    def lines(self) -> Iterator[bytes]:
        pending = b""
        try:
            for chunk in self._response.stream(_CHUNK_BYTES, decode_content=True):
                *whole, pending = (pending + chunk).split(b"\n")
                yield from (line for line in whole if line)
                if len(pending) > _MAX_EVENT_BYTES:
                    raise KubernetesError(f"watch event exceeds {_MAX_EVENT_BYTES} bytes")
        except (urllib3.exceptions.HTTPError, OSError, ValueError, AttributeError) as error:
            raise _transport_error(error) from None
        finally:
            self.close()

    def close(self) -> None:
        with suppress(ValueError, OSError, RuntimeError, AttributeError):
            self._response.shutdown()  # unblock the reader first, or close() would wait for it
        with suppress(OSError, ValueError, RuntimeError, AttributeError):
            self._response.close()


def _read_response(response: urllib3.BaseHTTPResponse) -> ApiResponse:
    try:
        data = response.read(_MAX_RESPONSE_BYTES + 1, decode_content=True)
    except (urllib3.exceptions.HTTPError, OSError, ValueError) as error:
        raise _transport_error(error) from None
    if len(data) > _MAX_RESPONSE_BYTES:
        raise KubernetesError(f"API server response exceeds {_MAX_RESPONSE_BYTES} bytes")
    try:
        value = json.loads(data)
    except (ValueError, RecursionError):
        value = None
    if not isinstance(value, dict):
        if response.status < 300:
            raise KubernetesError("API server response is not a JSON object")
        value = {}
    return ApiResponse(response.status, value)


def _transport_error(error: Exception) -> KubernetesError:
    """Build the error for a failed connection to the API server.

    It names only the type of `error`, whose message may contain a URL with credentials.
    """
    return KubernetesError(f"cannot reach the API server: `{type(error).__name__}`")
