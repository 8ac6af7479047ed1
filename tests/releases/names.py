"""List the names and numbers that another release relies on. A release may add lines, but must keep each."""

from __future__ import annotations

import dataclasses
import hashlib
import inspect
import re
from collections.abc import Iterable, Iterator
from typing import Any

from a2a.types import a2a_pb2
from google.protobuf import descriptor_pb2, json_format

from kagent_apply.api.gitops.v1alpha1 import revisions_pb2
from kagent_apply.api.v1alpha1 import agent_instances_pb2, checkpoints_pb2, common_pb2
from kagent_apply.model import instance
from kagent_apply.model.checkpoint import CheckpointState
from kagent_apply.model.errors import RpcReason
from kagent_apply.server import a2a_access, errors
from kagent_apply.store import schema
from kagent_apply.store.tasks import Stop
from kagent_runtime import protocol
from kagent_runtime.protocol import approvals, attachments, usage
from tests.apply.store import builders
from tests.support import REPOSITORY


def list_names() -> set[str]:
    return {*_list_protocol(), *_list_payloads(), *_list_enums(), *_list_stored()}


def _list_protocol() -> Iterator[str]:
    for module in (protocol, approvals, attachments, usage, a2a_access, errors):
        for name, value in vars(module).items():
            if name.endswith(("_HEADER", "_KEY", "_SERVICE", "EXTENSION", "_ARTIFACT")):
                yield f"protocol {value}"
    # The runtime's own two services have no .proto file.
    for service, method in re.findall(r'"/\{(\w+)}/(\w+)"', inspect.getsource(protocol)):
        yield f"protocol {getattr(protocol, service)}/{method}"


def _list_payloads() -> Iterator[str]:
    call = approvals.ToolCall("call", "pay", {"sum": 1}, "clerk", "1", "till", "session")
    answer = approvals.answer_message([approvals.Decision(call, approved=True, reason="why")])
    for label, message in {"question": approvals.request_message([call]), "answer": answer}.items():
        yield from _flatten(label, json_format.MessageToDict(message.metadata))
    for detail in (protocol.Activity("1", "tool", "pay", "started"), protocol.TaskFailure("CODE", "text")):
        status = protocol.status_event("", "", a2a_pb2.TASK_STATE_WORKING, detail).status_update.status
        yield from _flatten("status", json_format.MessageToDict(status.message.parts[-1]))
    tokens = usage.Usage()
    tokens.add("small", 10, 5, reasoning=2, cached=1)
    yield from _flatten("usage", tokens.payload())


def _list_enums() -> Iterator[str]:
    lifecycle = instance.State, instance.Operation, instance.FailureReason, instance.MemberProgress
    for kind in (*lifecycle, CheckpointState, Stop, RpcReason, protocol.Refusal):
        for name, member in kind.__members__.items():
            yield f"enum {kind.__name__}.{name} = {member.value}"


def _list_stored() -> Iterator[str]:
    # A database that has run a migration never runs it again, so an edit would reach only new databases.
    for path in REPOSITORY.glob("kagent_apply/store/migrations/versions/[!_]*.py"):
        yield f"migration {path.name} = {hashlib.sha256(path.read_bytes()).hexdigest()}"
    for table in schema.METADATA.tables.values():
        for column in table.columns:
            yield f"column {column} = {column.type}, nullable: {column.nullable}"
        yield from (f"index {index.name}" for index in table.indexes)

    digests = {
        "message": schema.message_key("instance", "path", "parent", "é"),
        "request": schema.request_key("zoë", "shop", "request"),
        "revision": schema.revision_key(instance.AgentName("shop", "desk", "clerk"), "revision"),
        "listing": schema.listing_key("shop", None, None),
        "filtered listing": schema.listing_key("shop", "zoë", ("team", "a")),
        "member token": instance.new_member_token(bytes).digest,
    }
    yield from (f"digest {name} = {digest.hex()}" for name, digest in digests.items())

    # These keys are stored only after a failure or during an operation, so the frozen database lacks them.
    source, spare = instance.Snapshot("tag", "1"), instance.SpareActor("spare", "2")
    member = instance.Member("path", "actor", "new", source=source, previous_template="old", spare=spare)
    failure = instance.InstanceFailure(instance.FailureReason.ACTOR_CRASHED, "text")
    status = instance.LifecycleStatus(instance.State.FAILED, failure=failure)
    row = schema.mutable_values(dataclasses.replace(builders.instance(), members=(member,), status=status))
    yield from _flatten("stored", {"members": row["members"], "failure": row["failure"]})
    yield from _flatten("stored credential", dataclasses.asdict(instance.Credential("KEY", "login", "key")))


def _flatten(label: str, value: Any) -> Iterator[str]:
    if isinstance(value, list):
        value = dict(enumerate(value))
    if isinstance(value, dict):
        for key, inner in value.items():
            yield from _flatten(f"{label} {key}", inner)
    else:
        yield f"{label} = {value!r}"


def build_descriptors() -> descriptor_pb2.FileDescriptorSet:
    """Return the descriptors of the gRPC API that the server offers."""
    descriptors = descriptor_pb2.FileDescriptorSet()
    for module in (common_pb2, agent_instances_pb2, checkpoints_pb2, revisions_pb2):
        descriptors.file.add().ParseFromString(module.DESCRIPTOR.serialized_pb)
    return descriptors


def list_api(descriptors: descriptor_pb2.FileDescriptorSet) -> Iterator[str]:
    """Yield a line for each method, field and enum value, with all that gRPC and JSON clients see of it."""
    for file in descriptors.file:
        yield from _list_types(file.package, file.message_type, file.enum_type)
        for service in file.service:
            for method in service.method:
                types = (
                    method.input_type,
                    method.client_streaming,
                    method.output_type,
                    method.server_streaming,
                )
                yield f"{file.package}.{service.name}/{method.name} = {types}"


def _list_types(
    scope: str,
    messages: Iterable[descriptor_pb2.DescriptorProto],
    enums: Iterable[descriptor_pb2.EnumDescriptorProto],
) -> Iterator[str]:
    for enum in enums:
        yield from (f"{scope}.{enum.name}.{value.name} = {value.number}" for value in enum.value)
    for message in messages:
        yield from _list_types(f"{scope}.{message.name}", message.nested_type, message.enum_type)
        for field in message.field:
            shape = field.label, field.type, field.type_name, field.json_name, field.HasField("oneof_index")
            yield f"{scope}.{message.name}.{field.name} = {field.number} {shape}"
