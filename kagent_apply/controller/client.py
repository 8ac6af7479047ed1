"""The kinds of a cluster that are watched, and where an API server has them.

What an API server is asked, and how it fails: the port between the cluster part and Kubernetes.

Talks to an API server that a kubeconfig or the pod's service account names.
"""

from __future__ import annotations

import json
from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final, Protocol
from urllib.parse import quote, urlencode

import urllib3
from kubernetes import client, config

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping
    from pathlib import Path


_CONNECT_TIMEOUT_SECONDS: Final = 10.0
_READ_TIMEOUT_SECONDS: Final = 30.0
_MAX_RESPONSE_BYTES: Final = 256 * 1024 * 1024
"""Bytes of a reply: a page of objects, none of which etcd would keep if it were far beyond a MiB."""

_MAX_EVENT_BYTES: Final = 16 * 1024 * 1024
"""Bytes of one change that a watch tells."""

_CHUNK_BYTES: Final = 64 * 1024


@dataclass(frozen=True, slots=True)
class ApiResource:
    """A kind whose objects have namespaces; `versions` are asked for in their order, until one is served."""

    group: str
    plural: str
    kind: str
    versions: tuple[str, ...]

    def __str__(self) -> str:
        return f"{self.plural}.{self.group}"

    def collection_path(self, version: str, namespace: str) -> str:
        """The path of all objects of a namespace, or of all namespaces where it is empty."""
        scope = f"/namespaces/{quote(namespace, safe='')}" if namespace else ""
        return f"/apis/{self.group}/{version}{scope}/{self.plural}"

    def object_path(self, version: str, namespace: str, name: str) -> str:
        """The path of one object."""
        return f"{self.collection_path(version, namespace)}/{quote(name, safe='')}"


ACTOR_TEMPLATES: Final = ApiResource("ate.dev", "actortemplates", "ActorTemplate", ("v1alpha1",))
WORKER_POOLS: Final = ApiResource("ate.dev", "workerpools", "WorkerPool", ("v1alpha1",))
HARNESSES: Final = ApiResource("kagent.dev", "harnesses", "Harness", ("v1alpha3", "v1alpha2"))
AGENT_TEMPLATES: Final = ApiResource(
    "kagent.dev", "agenttemplates", "AgentTemplate", ("v1alpha3", "v1alpha2")
)

WATCHED_RESOURCES: Final = (ACTOR_TEMPLATES, WORKER_POOLS, HARNESSES, AGENT_TEMPLATES)
"""All that is watched."""


class KubernetesError(Exception):
    """No answer from the API server, or none that can be read; the message is fit for logs."""


@dataclass(frozen=True, slots=True)
class ApiResponse:
    """A status and what came with it: an object, or the Status that refuses it."""

    status: int
    value: Mapping[str, Any] = field(default_factory=dict)

    @property
    def failed(self) -> bool:
        """Whether the request failed."""
        return self.status >= 300


class WatchStream(Protocol):
    """A watch under way."""

    def lines(self) -> Iterator[bytes]:
        """Every line as it comes, until the server ends it; raises ApiError."""
        ...

    def close(self) -> None:
        """End it, from any thread: whoever reads lines gets no more."""
        ...


class KubernetesApi(Protocol):
    """Requests to one API server; every method raises ApiError, and may be called from any thread."""

    def request(
        self,
        method: str,
        path: str,
        query: Mapping[str, str],
        body: Mapping[str, Any] | None = None,
        content_type: str = "application/json",
    ) -> ApiResponse:
        """Send a request, and read what comes back."""
        ...

    def stream(self, path: str, query: Mapping[str, str], seconds: float) -> WatchStream | ApiResponse:
        """Begin a watch that is quiet for `seconds` at most; a Reply where it is refused."""
        ...

    def close(self) -> None:
        """Let go of connections."""
        ...


class KubeconfigError(Exception):
    """There is no cluster to talk to: one sentence, and what to do."""

    def __init__(self, message: str, hint: str) -> None:
        super().__init__(message)
        self.message = message
        self.hint = hint


def connect(kubeconfig: Path | None, context: str | None = None) -> KubernetesClient:
    """The API server of a kubeconfig, or without one that of the pod; raises ConnectionFailedError.

    Nothing is written to the kubeconfig, and nothing is asked of the server yet.
    """
    settings = client.Configuration()
    settings.retries = False  # whoever asks knows what may be asked again
    try:
        if kubeconfig is None:
            config.load_incluster_config(client_configuration=settings)  # type: ignore[no-untyped-call]
        else:
            config.load_kube_config(  # type: ignore[no-untyped-call]
                str(kubeconfig), context, client_configuration=settings, persist_config=False
            )
    except config.ConfigException:
        raise _config_error(kubeconfig) from None
    except Exception as error:  # the loader lets through whatever a strange file raises
        raise _config_error(kubeconfig) from error
    return KubernetesClient(settings)


def _config_error(kubeconfig: Path | None) -> KubeconfigError:
    if kubeconfig is None:
        return KubeconfigError(
            "there is no service account of a pod", "name a kubeconfig, or run in a cluster"
        )
    return KubeconfigError(
        f"the kubeconfig `{kubeconfig}` cannot be used",
        "try it with `kubectl --kubeconfig`, and name a context that it has",
    )


class KubernetesClient:
    """An API server over HTTP; tokens are read again as they are rotated."""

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
        """Send a request, and read what comes back."""
        data = None if body is None else json.dumps(body).encode()
        response = self._send(method, path, query, data, content_type, _READ_TIMEOUT_SECONDS)
        try:
            return _read_response(response)
        finally:
            response.close()

    def stream(self, path: str, query: Mapping[str, str], seconds: float) -> WatchStream | ApiResponse:
        """Begin a watch that is quiet for `seconds` at most; a Reply where it is refused."""
        response = self._send("GET", path, query, None, "application/json", seconds)
        if response.status == 200:
            return _HttpWatchStream(response)
        try:
            return _read_response(response)
        finally:
            response.close()

    def close(self) -> None:
        """Let go of connections."""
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
        except Exception as error:  # a hook that renews a token may raise anything
            raise _transport_error(error) from None


class _HttpWatchStream:
    """The lines of a response as they come."""

    def __init__(self, response: urllib3.BaseHTTPResponse) -> None:
        self._response = response

    def lines(self) -> Iterator[bytes]:
        pending = b""
        try:
            for chunk in self._response.stream(_CHUNK_BYTES, decode_content=True):
                *whole, pending = (pending + chunk).split(b"\n")
                yield from (line for line in whole if line)
                if len(pending) > _MAX_EVENT_BYTES:
                    raise KubernetesError(f"a change is longer than {_MAX_EVENT_BYTES} bytes")
        except (urllib3.exceptions.HTTPError, OSError, ValueError, AttributeError) as error:
            raise _transport_error(error) from None
        finally:
            self.close()

    def close(self) -> None:
        with suppress(ValueError, OSError, RuntimeError, AttributeError):
            self._response.shutdown()  # wakes who reads, for whom closing would wait
        with suppress(OSError, ValueError, RuntimeError, AttributeError):
            self._response.close()


def _read_response(response: urllib3.BaseHTTPResponse) -> ApiResponse:
    try:
        data = response.read(_MAX_RESPONSE_BYTES + 1, decode_content=True)
    except (urllib3.exceptions.HTTPError, OSError, ValueError) as error:
        raise _transport_error(error) from None
    if len(data) > _MAX_RESPONSE_BYTES:
        raise KubernetesError(f"a reply is longer than {_MAX_RESPONSE_BYTES} bytes")
    try:
        value = json.loads(data)
    except (ValueError, RecursionError):
        value = None
    if not isinstance(value, dict):
        if response.status < 300:
            raise KubernetesError("a reply is no JSON object")
        value = {}
    return ApiResponse(response.status, value)


def _transport_error(error: Exception) -> KubernetesError:
    """What went wrong by the name of its kind: its text may hold an address with a credential."""
    return KubernetesError(f"the API server does not answer: `{type(error).__name__}`")
