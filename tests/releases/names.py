"""List the names and numbers that another release relies on. A release may add lines, but must keep each."""

from __future__ import annotations

import dataclasses
import hashlib
import json
import re
import sqlite3
from collections.abc import AsyncIterator, Iterable, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any, get_args, get_type_hints

import grpc
import yaml
from a2a.types import a2a_pb2
from google.protobuf import descriptor_pb2, json_format

from kagent_apply import Settings
from kagent_apply.api import answers
from kagent_apply.api.gitops.v1alpha1 import approvals_pb2, revisions_pb2
from kagent_apply.api.v1alpha1 import agent_instances_pb2, checkpoints_pb2, common_pb2
from kagent_apply.common.loop import run_on_loop
from kagent_apply.controller.client import FIELD_MANAGER
from kagent_apply.conversations import history, tools
from kagent_apply.model import instance
from kagent_apply.model.checkpoint import CheckpointState
from kagent_apply.model.errors import RpcReason
from kagent_apply.model.requests import encode_page_token
from kagent_apply.model.task import Stop
from kagent_apply.server import a2a_access, errors
from kagent_apply.server.auth.model import Verb
from kagent_apply.store import backups, postgresql, schema
from kagent_render.common.diagnostics.reasons import Condition
from kagent_runtime import protocol
from kagent_runtime.config import AgentConfig, parse_config
from kagent_runtime.models.history import history_path
from kagent_runtime.protocol import approvals, attachments, usage
from tests.apply.store import builders
from tests.support import REPOSITORY

API_FILES = [
    module.DESCRIPTOR
    for module in (common_pb2, agent_instances_pb2, checkpoints_pb2, revisions_pb2, approvals_pb2)
]


def list_names() -> set[str]:
    actor = {*_list_protocol(), *run_on_loop(_list_calls()), *_list_payloads()}
    return {*actor, *_list_schemas(), *_list_shared(), *_list_enums(), *_list_stored()}


def _list_protocol() -> Iterator[str]:
    for module in (protocol, approvals, attachments, usage, a2a_access, errors, answers, history):
        for name, value in vars(module).items():
            if name.endswith(("_HEADER", "_KEY", "_SERVICE", "EXTENSION", "_ARTIFACT", "_DOMAIN")):
                yield f"protocol {name.lstrip('_')} = {value}"
    for states in ("TERMINAL_STATES", "WAITING_STATES", "TASK_METADATA_KEYS"):
        yield from (f"protocol {states} has {value}" for value in getattr(protocol, states))
    for field in ("kind", "phase"):
        values = get_args(get_type_hints(protocol.Activity)[field])
        yield from (f"protocol activity {field} {value}" for value in values)
    yield from _list_fields(f"sub-agent {tools._PREFIX} {tools._TOOL}", tools._INPUT_SCHEMA)
    # An update gives a sandbox a new runtime, but keeps its files.
    yield from (f"file {history_path(Path(), agent).as_posix()}" for agent in ("", "clerk"))
    # A released ActorTemplate sets these variables, or counts on their defaults.
    for path in REPOSITORY.glob("kagent_runtime/**/*.py"):
        source = path.read_text()
        yield from (f"variable {name}" for name in re.findall(r'"(KAGENT_\w+)"', source))
        for name, default in re.findall(r'get\("(KAGENT_\w+)", "([^"]+)"', source):
            yield f"variable {name} = {default}"


async def _list_calls() -> list[str]:
    """Make each call to an actor, and describe what is sent and how a released actor's reply is read.

    The server and the runtime share one module, so a change on both sides passes every other test.
    """
    lines = []
    replies = {"CountEvents": b"3 permit", "ListMissing": b"sha256:a\nsha256:b"}

    class Recorder(grpc.GenericRpcHandler):  # type: ignore[misc]
        def service(self, details: Any) -> Any:
            for name, value in details.invocation_metadata:
                if name != "user-agent":
                    lines.append(f"call {details.method} header {name} = {value!r}")

            async def answer(requests: AsyncIterator[bytes], _context: object) -> bytes:
                lines.append(f"call {details.method} = {[request async for request in requests]}")
                return replies.get(details.method.rpartition("/")[2], b"")

            return grpc.stream_unary_rpc_method_handler(answer)

    server = grpc.aio.server(handlers=[Recorder()])
    port = server.add_insecure_port("127.0.0.1:0")
    await server.start()
    try:
        async with grpc.aio.insecure_channel(f"127.0.0.1:{port}") as channel:
            actor = protocol.ActorClient(channel)
            lines.append(f"reply CountEvents = {await actor.count_events('task')}")
            lines.append(f"reply ListMissing = {await actor.missing_skills()}")
            await actor.upload_skill("digest", b"archive")
            await actor.restore([b"first", b"second"])
            await actor.cancel("task")
            sent = actor.send(a2a_pb2.Message(task_id="task"), token="token", after=2, previous="previous")
            for stream in (sent, actor.subscribe("task", after=2, token="token")):
                async for _ in stream:
                    pass
    finally:
        await server.stop(None)
    return lines


def _list_schemas() -> Iterator[str]:
    # The frozen projects use only some of the settings that the renderer can write.
    for model in AgentConfig.model_json_schema()["$defs"].values():
        yield from _list_fields(f"setting {model['title']}", model)
    start, rest = '{"name": "clerk",', '"model": {"type": "openai", "model": "small"}}'
    joined = parse_config({"KAGENT_CONFIG_JSON": start, "KAGENT_CONFIG_JSON_2": rest})
    yield f"setting in parts = {joined.name}"
    # An earlier server still writes its status after the CRDs were upgraded.
    for path in REPOSITORY.glob("kustomize/crds/*_*.yaml"):
        spec = yaml.safe_load(path.read_text())["spec"]
        for version in spec["versions"]:
            label = f"crd {spec['names']['plural']}.{spec['group']}/{version['name']}"
            yield f"{label} scope = {spec['scope']}, served: {version['served']}"
            yield from (f"{label} subresource {name}" for name in version.get("subresources", ()))
            yield from _list_fields(label, version["schema"]["openAPIV3Schema"])


def _list_fields(label: str, field: dict[str, Any]) -> Iterator[str]:
    """Yield a line with all rules of each field in a JSON Schema, so that a new rule changes that line."""
    rules = {key: field[key] for key in field.keys() - {"title", "description", "properties", "items"}}
    if isinstance(rules.get("default"), dict):
        del rules[
            "default"
        ]  # It repeats the defaults of an object's fields, and would change with a new one.
    if "enum" in rules:
        yield from (f"{label} allows {value}" for value in rules["enum"])
        rules["enum"] = True
    yield f"{label} = {json.dumps(rules, sort_keys=True)}"
    if "items" in field:
        yield from _list_fields(f"{label}[]", field["items"])
    for name, inner in field.get("properties", {}).items():
        yield from _list_fields(f"{label}.{name}", inner)


def _list_shared() -> Iterator[str]:
    """List what the replicas of two releases must agree on, and what an operator's files refer to."""
    yield f"page token = {encode_page_token('01a2d308-d540-7e15-aa36-c13b67a6911e')}"
    yield f"field manager = {FIELD_MANAGER}"
    yield f"migration lock = {postgresql._MIGRATION_LOCK}"
    # If this query changed, the other release would take the database for a restored backup.
    yield f"fingerprint = {' '.join(backups._POSTGRESQL_FINGERPRINT.text.split())}"
    yield from _flatten("no snapshot", schema.record_value(instance.NO_SNAPSHOT))
    yield from (f"server setting {name}" for name in Settings.model_fields)


def _list_payloads() -> Iterator[str]:
    call = approvals.ToolCall("call", "pay", {"sum": 1}, "clerk", "1", "till", "loss", "pay_1")
    answer = approvals.answer_message([approvals.Decision(call, approved=True, reason="why")])
    for label, message in {"question": approvals.request_message([call]), "answer": answer}.items():
        yield from _flatten(label, json_format.MessageToDict(message.metadata))
    for detail in (protocol.Activity("1", "tool", "pay", "started"), protocol.TaskFailure("CODE", "text")):
        status = protocol.status_event("", "", a2a_pb2.TASK_STATE_WORKING, detail).status_update.status
        yield from _flatten("status", json_format.MessageToDict(status.message.parts[-1]))
    parts = [a2a_pb2.Part(text="Look."), a2a_pb2.Part(raw=b"%PDF-", filename="a.pdf")]
    attached = a2a_pb2.Message(parts=parts)
    yield f"detached files = {attachments.detach_files(attached)!r}"
    yield f"file label = {attached.parts[1].text}"
    tokens = usage.Usage()
    tokens.add("small", 10, 5, reasoning=2, cached=1)
    yield from _flatten("usage", tokens.payload())


def _list_enums() -> Iterator[str]:
    lifecycle = instance.State, instance.Operation, instance.FailureReason, instance.MemberProgress
    for kind in (*lifecycle, CheckpointState, Stop, RpcReason, protocol.Refusal, Verb, Condition):
        for name, member in kind.__members__.items():
            yield f"enum {kind.__name__}.{name} = {member.value}"


def _list_stored() -> Iterator[str]:
    # A database that has run a migration never runs it again, so an edit would reach only new databases.
    for path in REPOSITORY.glob("kagent_apply/store/migrations/versions/[!_]*.py"):
        yield f"migration {path.name} = {hashlib.sha256(path.read_bytes()).hexdigest()}"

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
    yield from _flatten("stored credential", schema.record_value(instance.Credential("KEY", "login", "key")))


def list_written(installation: Path) -> Iterator[str]:
    """Yield the files, the filled columns and the JSON keys of a saved installation, without their values."""
    for path in installation.glob("sandboxes/**/*"):
        if path.is_file():
            yield re.sub("[-0-9a-f]{36,}", "*", path.relative_to(installation).as_posix())
        if path.suffix == ".json":
            yield from (
                line.partition(" = ")[0] for line in _flatten(path.name, json.loads(path.read_bytes()))
            )
    with closing(sqlite3.connect(":memory:")) as database:
        database.executescript((installation / "database.sql").read_text())
        (fingerprint,) = database.execute("SELECT fingerprint FROM origin").fetchone()
        yield f"fingerprint {re.sub('[0-9]+', '*', fingerprint)}"
        columns = "SELECT t.name, c.name, c.type FROM sqlite_master t, pragma_table_info(t.name) c"
        for table, column, kind in database.execute(columns).fetchall():
            query = f'SELECT typeof("{column}") FROM {table} WHERE "{column}" IS NOT NULL'
            if kind == "JSON":
                query = f'SELECT node.fullkey, node.type FROM {table}, json_tree({table}."{column}") node'
            yield from (f"{table}.{column} {shape}" for shape in database.execute(query))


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
    for file in API_FILES:
        descriptors.file.add().ParseFromString(file.serialized_pb)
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
