"""List every route by which a client can reach a method, and make a call by any of them.

A route is a binding, such as gRPC or JSON-RPC, and for A2A also an address: that of an instance, or that of
its agent. Requests are built from the protobuf descriptors, so a new method needs no code here, unless it
names its target by a new field.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, NamedTuple
from uuid import uuid4

import grpc
import httpx
from google.api import annotations_pb2
from google.protobuf.descriptor import MethodDescriptor
from google.protobuf.json_format import MessageToDict, ParseDict
from google.protobuf.message_factory import GetMessageClass

from kagent_apply.api.end_users import END_USER_HEADER
from kagent_apply.server import a2a_v03
from kagent_apply.server.a2a import A2A
from kagent_apply.server.errors import REASON_HEADER
from kagent_runtime.protocol import AFTER_HEADER
from tests.apply.revisions.harness import HARNESS, NAMESPACE
from tests.apply.server.a2a_calls import error_reason, message

AGENT = "incident-reviewer"
PRIVATE_TEXT = "gooseberry"

NO_CONNECTION = "NO_CONNECTION"
"""The outcome of a call whose TLS handshake the server refuses."""

_OLD_NAMES = {method.name: name for name, method in a2a_v03.METHODS.items()}
_CARD_PATHS = {"well-known card": "/.well-known/agent-card.json", "bare card": ""}


class Route(NamedTuple):
    """One way to reach a method. With `at_agent`, the address is the agent's instead of the instance's."""

    method: MethodDescriptor
    binding: str = "gRPC"
    at_agent: bool = False

    def __repr__(self) -> str:
        return f"{self.method.name} by {self.binding}{' at the agent' if self.at_agent else ''}"


def list_routes(method: MethodDescriptor) -> list[Route]:
    """Return every route to a method. Only A2A is served over HTTP."""
    if method.name == "ServerReflectionInfo":  # Its descriptor names only the older of two versions.
        return [Route(method), Route(method, "gRPC reflection v1")]
    if method.containing_service is not A2A:
        return [Route(method)]
    bindings = ["gRPC", "REST", "JSON-RPC"]
    if method.name in _OLD_NAMES:
        bindings.append("JSON-RPC 0.3")
    if method.name == "GetExtendedAgentCard":
        bindings += _CARD_PATHS
    return [Route(method, binding, at_agent) for binding in bindings for at_agent in (False, True)]


@dataclass(frozen=True, slots=True)
class Target:
    """The IDs that a request names."""

    instance: str = ""
    task: str = ""
    checkpoint: str = ""
    namespace: str = NAMESPACE


class Reply(NamedTuple):
    """The outcome of a call, and everything that the server sent.

    The outcome is `OK`, `NOT_FOUND` for any kind of missing target, or else the error's reason code.
    """

    outcome: str
    text: str


@dataclass(frozen=True, slots=True)
class Connection:
    """A client of both listeners, which sends `headers` with each call."""

    channel: grpc.Channel
    http: httpx.Client
    headers: Mapping[str, str]

    def acting_for(self, end_user: str) -> Connection:
        return replace(self, headers={**self.headers, END_USER_HEADER: end_user})

    def call(self, route: Route, target: Target, **changes: Any) -> Reply:
        """Aim a request at `target`. `changes` sets further fields of the request."""
        tenant = f"{target.namespace}/{AGENT if route.at_agent else target.instance}"
        # Each request takes the fields that its type has.
        fields = {
            "namespace": target.namespace,
            "tenant": tenant,
            "harness": HARNESS,
            "agent_template": AGENT,
            "agent_instance_id": target.instance,
            "checkpoint_id": target.checkpoint,
            "id": target.task,
            "context_id": target.instance,
            "request_id": str(uuid4()),
            "message": message(PRIVATE_TEXT) | {"contextId": target.instance},
            "list_services": "",
        }
        request = GetMessageClass(route.method.input_type)()
        ParseDict(fields | changes, request, ignore_unknown_fields=True)
        # The first lets SubscribeToTask replay a finished task. In kagent, the second lets a guest in.
        headers = {AFTER_HEADER: "0", "x-share-token": "A" * 43, **self.headers}
        if route.binding.startswith("gRPC"):
            return self._call_grpc(route, request.SerializeToString(), headers)
        return self._call_http(route, tenant, MessageToDict(request), headers)

    def _call_grpc(self, route: Route, request: bytes, headers: Mapping[str, str]) -> Reply:
        method = route.method
        path = f"/{method.containing_service.full_name}/{method.name}"
        if route.binding == "gRPC reflection v1":
            path = path.replace("v1alpha", "v1")
        stream, text = self.channel.unary_stream(path)(request, 60, tuple(headers.items())), ""
        try:
            for data in stream:
                text += json.dumps(MessageToDict(GetMessageClass(method.output_type).FromString(data)))
                if method.name == "Watch":  # This stream never ends.
                    stream.cancel()
                    break
        except grpc.RpcError as error:
            trailers = dict(error.trailing_metadata())
            if error.code() is grpc.StatusCode.UNAVAILABLE and not trailers:
                return Reply(NO_CONNECTION, "")
            return _refusal(trailers[REASON_HEADER], f"{text} {error.details()} {trailers}")
        return Reply("OK", text)

    def _call_http(self, route: Route, tenant: str, fields: Any, headers: Mapping[str, str]) -> Reply:
        del fields["tenant"]  # It is in the path.
        verb, path, document = _encode_http(route, fields)
        content = {"json" if verb == "POST" else "params": document}
        try:
            response = self.http.request(verb, f"/agents/{tenant}{path}", headers=headers, **content)
        except httpx.TransportError:
            return Reply(NO_CONNECTION, "")
        # An error is the whole response, or the last event of a stream.
        last = json.loads(response.text.rpartition("data: ")[2])
        return _refusal(error_reason(last), response.text) if "error" in last else Reply("OK", response.text)


def _refusal(reason: str, text: str) -> Reply:
    is_missing = reason in ("INSTANCE_NOT_FOUND", "CHECKPOINT_NOT_FOUND", "TASK_NOT_FOUND")
    return Reply("NOT_FOUND" if is_missing else reason, text)


def _encode_http(route: Route, fields: Any) -> tuple[str, str, Any]:
    """Return the HTTP method, the path below the agent's URL, and the body or query of a request."""
    name = route.method.name
    if route.binding in _CARD_PATHS:
        return "GET", _CARD_PATHS[route.binding], {}
    if route.binding == "REST":
        options: Any = route.method.GetOptions()
        rule = options.Extensions[annotations_pb2.http]
        verb = rule.WhichOneof("pattern")
        # Every variable of a path, as in `/tasks/{id=*}`, can take the task's ID.
        return verb.upper(), re.sub("{.*?}", fields.get("id", "any"), getattr(rule, verb)), fields
    if route.binding == "JSON-RPC 0.3":
        name = _OLD_NAMES[name]
        if "message" in fields:
            fields["message"]["role"] = "user"
    return "POST", "", {"jsonrpc": "2.0", "id": 1, "method": name, "params": fields}
