"""Tests for the field numbers, wire format and generated code of Substrate's messages."""

from __future__ import annotations

import re
import tomllib
from pathlib import Path
from typing import Any

import pytest
from google.protobuf.json_format import MessageToDict
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass

from kagent_render.target.messages import SERVICE, ateapi_june_pb2, ateapi_pb2, call_path
from tests.docs.markdown import read_page
from tests.support import REPOSITORY
from tests.target.generation import ALL, generate
from tests.target.replies import REPLIES
from tests.target.v1_requests import V1
from tests.target.v1alpha1_requests import V1ALPHA1
from tests.target.wire import inner, number, text
from tests.target.wire_fragments import REF

V1_FIELDS = {
    "ActorTemplate": "metadata=1 worker_selector=2 containers=3 volumes=4 snapshot_config=5 sandbox_config=6"
    " resources=7 status=8 default_egress_policy=9",
    "Selector": "match_labels=1",
    "Container": "name=1 image=2 command=3 args=4 env=5 wakeup_probe=6 volume_mounts=7 security_context=8"
    " resources=9",
    "EnvVar": "name=1 value=2",
    "ContainerWakeupProbe": "http_get=1 timeout_seconds=2",
    "HTTPGetAction": "path=1 port=2",
    "VolumeMount": "name=1 mount_path=2",
    "SecurityContext": "capabilities=1",
    "Capabilities": "add=1 drop=2",
    "Volume": "name=1 durable_dir=2 external_volume_template=3 system_info=5 image=6",
    "DurableDirVolumeSource": "",
    "ExternalVolumeTemplate": "capacity=1 storage_class_name=2",
    "SystemInfoVolumeSource": "data_sources=1",
    "SystemInfoDataSource": "actor_metadata=1 trust_bundle=2",
    "ActorMetadataDataSource": "items=1",
    "ActorMetadataItem": "field=1 path=2",
    "TrustBundleDataSource": "name=1 path=2 names=3",
    "ImageVolumeSource": "reference=1",
    "SnapshotConfig": "on_pause=1 on_commit=2 on_resume=3 storage_location=4",
    "OnResumeConfig": "from_data=1",
    "SandboxConfig": "sandbox_class=1 config_name=2",
    "Resources": "limits=1",
    "Limits": "name=1 quantity=2",
    "ActorTemplateStatus": "golden_snapshot_status=1",
    "GoldenSnapshotStatus": "golden_tag=1 take_golden_snapshot_at=2 error_message=3",
    "ResourceMetadata": "atespace=1 name=2 uid=3 version=4 create_time=5 update_time=6",
    "ObjectRef": "atespace=1 name=2",
    "DeleteOptions": "version=1 uid=2",
    "Actor": "metadata=1 actor_template=4 worker_selector=5 source_tag=6 status=7",
    "ActorStatus": "state=1 worker_assignment=2 in_progress_snapshot_uri=3 external_snapshot=4"
    " local_snapshot=5 actor_volumes=7 in_progress_local_snapshot_name=8 crash=9 assigned_node=10",
    "LocalSnapshot": "snapshot_name=1",
    "ExternalSnapshot": "snapshot_uri=1 content_scope=2 actor_template_uid=3",
    "CreateActorRequest": "actor=1",
    "DeleteActorRequest": "actor=1 any_state=2 options=3",
    "ResumeActorResponse": "actor=1 resumed=2",
    "ListActorsRequest": "atespace=1 page_size=2 page_token=3",
    "CreateActorEgressPolicyRequest": "actor=1 egress_policy=2",
    "UpdateActorEgressPolicyRequest": "actor=1 egress_policy=2",
    "Tag": "metadata=1 status=2 scope=3 source_actor=4",
    "TagStatus": "snapshot=1 actor_template_uid=2 storage_location=3",
    "EgressPolicy": "metadata=1 rules=2",
    "EgressRule": "http=1 https=2 tls_passthrough=3",
    "HTTPRule": "hostnames=1 ports=2 effects=3",
    "HTTPSRule": "hostnames=1 ports=2 effects=3",
    "TLSPassthroughRule": "hostnames=1 ports=2",
    "Ports": "all=1 numbers=2",
    "AllPorts": "",
    "HttpRuleEffects": "replace_headers=1",
    "CredentialHeader": "header=1 prefix=2 credential_uri=3 actor_jwt=4",
    "Atespace": "metadata=1",
}

V1ALPHA1_FIELDS = {
    "ActorRef": "atespace=1 name=2",
    "Actor": "actor_id=1 version=2 actor_template_namespace=3 actor_template_name=4 status=5"
    " ateom_pod_namespace=6 ateom_pod_name=7 ateom_pod_ip=8 in_progress_snapshot=10 ateom_pod_uid=11"
    " latest_snapshot_info=12 worker_selector=13 worker_pool_name=14 atespace=15",
    "CreateActorRequest": "actor_ref=1 actor_template_namespace=2 actor_template_name=3 worker_selector=4",
    "CreateActorResponse": "actor=1",
    "GetActorResponse": "actor=1",
    "ResumeActorRequest": "actor_ref=1 boot=2",
    "SnapshotInfo": "type=1 external=2 local=3",
}

ENUMS = {
    "SandboxClass": "UNSPECIFIED GVISOR MICROVM",
    "SnapshotContentScope": "UNSPECIFIED FULL DATA",
    "ResumeSource": "UNSPECIFIED COLD_BOOT GOLDEN",
    "ActorMetadataField": "UNSPECIFIED NAME ATESPACE UID",
    "ActorState": "UNSPECIFIED RESUMING RUNNING SUSPENDING SUSPENDED PAUSING PAUSED CRASHED DELETING"
    " REVERTING",
    "TagScope": "UNSPECIFIED ATESPACE PUBLISHED",
    "WorkerState": "UNSPECIFIED ACTIVE DRAINING",
}

APIS = {"v0.4": (ateapi_pb2.DESCRIPTOR, V1), "v1alpha1": (ateapi_june_pb2.DESCRIPTOR, V1ALPHA1)}


UNKNOWN_FIELDS = {
    "field from a fork": (ateapi_pb2.SuspendActorRequest, inner(1, REF) + text(10001, "holder")),
    "old LocalSnapshot fields": (
        ateapi_pb2.LocalSnapshot,
        text(1, "s") + text(2, "node") + number(3, 2),
    ),
    "new LocalSnapshot fields": (ateapi_pb2.LocalSnapshot, text(1, "s") + number(2, 2)),
}

FIELDS = [
    pytest.param(file, message, fields, id=f"{file.package}.{message}")
    for file, table in ((ateapi_pb2.DESCRIPTOR, V1_FIELDS), (ateapi_june_pb2.DESCRIPTOR, V1ALPHA1_FIELDS))
    for message, fields in table.items()
]


@pytest.mark.parametrize(("file", "message", "fields"), FIELDS)
def test_field_numbers(file: object, message: str, fields: str) -> None:
    descriptor = file.message_types_by_name[message]  # type: ignore[attr-defined]
    assert " ".join(f"{field.name}={field.number}" for field in descriptor.fields) == fields


@pytest.mark.parametrize("enum", ENUMS)
def test_enum_numbers(enum: str) -> None:
    prefix = "".join(f"_{letter}" if letter.isupper() else letter.upper() for letter in enum)[1:]
    values = ateapi_pb2.DESCRIPTOR.enum_types_by_name[enum].values
    expected = [(f"{prefix}_{name}", number) for number, name in enumerate(ENUMS[enum].split())]
    assert [(value.name, value.number) for value in values] == expected


def test_v1alpha1_actor_states() -> None:
    names = ("UNSPECIFIED", "RESUMING", "RUNNING", "SUSPENDING", "SUSPENDED", "PAUSING", "PAUSED")
    values = ateapi_june_pb2.Actor.Status.DESCRIPTOR.values
    assert [(value.name, value.number) for value in values] == [
        (f"STATUS_{name}", number) for number, name in enumerate(names)
    ]


def test_excludes_fields_from_forks() -> None:
    numbers = [
        field.number
        for message in ateapi_pb2.DESCRIPTOR.message_types_by_name.values()
        for field in message.fields
    ]
    assert max(numbers) < 10001


def test_removed_fields_are_deprecated() -> None:
    marked = {
        f"{message.name}.{field.name}"
        for message in ateapi_pb2.DESCRIPTOR.message_types_by_name.values()
        for field in message.fields
        if field.GetOptions().deprecated
    }
    assert marked == {"SnapshotConfig.on_pause", "SnapshotConfig.on_resume", "TrustBundleDataSource.name"}


REQUESTS = [
    pytest.param(file.message_types_by_name[request], data, decoded, id=f"{api} {call}")
    for api, (file, calls) in APIS.items()
    for call, (request, _, data, decoded) in calls.items()
]


def _check(message: Message, data: bytes, decoded: dict[str, Any]) -> None:
    message.ParseFromString(data)
    assert MessageToDict(message, preserving_proto_field_name=True) == decoded
    assert message.SerializeToString(deterministic=True) == data


@pytest.mark.parametrize(("descriptor", "data", "decoded"), REQUESTS)
def test_request_wire_format(descriptor: Any, data: bytes, decoded: dict[str, Any]) -> None:
    _check(GetMessageClass(descriptor)(), data, decoded)


@pytest.mark.parametrize(("kind", "data", "decoded"), REPLIES.values(), ids=REPLIES)
def test_response_wire_format(kind: type[Message], data: bytes, decoded: dict[str, Any]) -> None:
    _check(kind(), data, decoded)


@pytest.mark.parametrize("api", APIS)
def test_rpc_signatures(api: str) -> None:
    file, calls = APIS[api]
    (service,) = file.services_by_name.values()
    declared = {call.name: (call.input_type.name, call.output_type.name) for call in service.methods}
    assert declared == {name: case[:2] for name, case in calls.items()}


def test_call_path() -> None:
    assert ateapi_pb2.DESCRIPTOR.services_by_name["Control"].full_name == SERVICE
    assert call_path("CreateActor") == "/ateapi.Control/CreateActor"


@pytest.mark.parametrize(("kind", "data"), UNKNOWN_FIELDS.values(), ids=UNKNOWN_FIELDS)
def test_preserves_unknown_fields(kind: type[Message], data: bytes) -> None:
    assert kind.FromString(data).SerializeToString() == data


@pytest.mark.parametrize("group", ALL)
def test_generated_code_is_current(tmp_path: Path, group: str) -> None:
    written = generate(ALL[group], tmp_path)
    committed = {path.name: path.read_bytes() for path in ALL[group].directory.glob("*_pb2*.py*")}
    assert committed.keys() == written.keys()
    assert {name for name, data in written.items() if committed[name] != data} == set(), "run `make proto`"


def test_every_proto_file_is_compiled() -> None:
    sources = {path.name for path in (REPOSITORY / "proto").rglob("*.proto")}
    assert sources == {Path(file).name for messages in ALL.values() for file in messages.files}


@pytest.mark.parametrize("group", ALL)
def test_generated_code_matches_minimum_protobuf_version(group: str) -> None:
    allowed = tomllib.loads(read_page("pyproject.toml"))["project"]["dependencies"]
    (oldest,) = (match[1] for line in allowed if (match := re.match(r"protobuf>=([0-9.]+)", line)))
    for path in ALL[group].directory.glob("*_pb2.py"):
        (made_for,) = re.findall(r"^# Protobuf Python Version: ([0-9.]+)$", path.read_text(), re.MULTILINE)
        assert made_for == oldest, path.relative_to(REPOSITORY)
