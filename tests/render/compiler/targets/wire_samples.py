"""A hand-encoded sample of every Substrate message, using upstream's field numbers rather than `proto/`.

A sample maps each field name to the field's bytes and its value in protobuf's JSON format.
"""

from __future__ import annotations

from typing import Any

from tests.render.compiler.targets import wire

Field = tuple[bytes, Any]
Sample = dict[str, Field]


def encoded(sample: Sample) -> bytes:
    return b"".join(data for data, _ in sample.values())


def decoded(sample: Sample) -> dict[str, Any]:
    return {name: value for name, (_, value) in sample.items()}


def text(field: int, value: str) -> Field:
    return wire.text(field, value), value


def int32(field: int, value: int) -> Field:
    return wire.number(field, value), value


def int64(field: int, value: int) -> Field:
    return wire.number(field, value), str(value)


def enum(field: int, value: int, name: str) -> Field:
    return wire.number(field, value), name


def timestamp(field: int) -> Field:
    return wire.inner(field, wire.number(1, 1_790_000_000)), "2026-09-21T14:13:20Z"


def nested(field: int, sample: Sample) -> Field:
    return wire.inner(field, encoded(sample)), decoded(sample)


def repeated(item: Field) -> Field:
    return item[0] * 2, [item[1]] * 2


V1: dict[str, Sample] = {}


def v1(names: str, /, **fields: Field) -> Sample:
    """Register a sample for each of the space-separated Substrate 1.0 message names."""
    V1.update(dict.fromkeys(names.split(), fields))
    return fields


# Common types
REF = v1("ObjectRef", atespace=text(1, "payments"), name=text(2, "triage"))
METADATA = v1(
    "ResourceMetadata",
    **REF,
    uid=text(3, "c0ffee"),
    version=int64(4, 300),
    create_time=timestamp(5),
    update_time=timestamp(6),
    delete_time=timestamp(7),
)
DELETE = v1("DeleteOptions", version=int64(1, 7), uid=text(2, "c0ffee"))
PAGE = v1("ListOptions", page_size=int32(1, 500), page_token=text(2, "next"))
EMPTY = v1("AllPorts DurableDirVolumeSource")
v1(
    "ListActorsRequest ListActorTemplatesRequest ListTagsRequest",
    atespace=text(1, "payments"),
    options=nested(2, PAGE),
)
v1("CreateAtespaceRequest", atespace=nested(1, v1("Atespace", metadata=nested(1, METADATA))))
v1("GetAtespaceRequest", atespace=nested(1, REF))

# Egress
JWT = v1("ActorJwtSource", audiences=repeated(text(1, "tools")), expiration_seconds=int64(2, 300))
HEADER = v1(
    "CredentialHeader",
    header=text(1, "authorization"),
    prefix=text(2, "Bearer "),
    credential_uri=text(3, "ate-secret://k8s.io/default/a/b/c"),
    actor_jwt=nested(4, JWT),
)
EFFECTS = v1("HttpRuleEffects", replace_headers=repeated(nested(1, HEADER)))
PORTS = v1("Ports", all=nested(1, EMPTY), numbers=(wire.packed(2, 80, 8080), [80, 8080]))
TLS = v1("TlsPassthroughRule", hostnames=repeated(text(1, "api.example.com")), ports=nested(2, PORTS))
HTTP = v1("HttpRule HttpsRule", **TLS, effects=nested(3, EFFECTS))
RULE = v1("EgressRule", http=nested(1, HTTP), https=nested(2, HTTP), tls_passthrough=nested(3, TLS))
POLICY = v1("EgressPolicy", metadata=nested(1, METADATA), rules=repeated(nested(2, RULE)))
v1("GetActorEgressPolicyRequest", actor=nested(1, REF), name=text(2, "default"))
v1(
    "CreateActorEgressPolicyRequest UpdateActorEgressPolicyRequest",
    actor=nested(1, REF),
    egress_policy=nested(2, POLICY),
)

# ActorTemplates
GET = v1("HttpGetAction", path=text(1, "/readyz"), port=int32(2, 8081))
CONTAINER = v1(
    "Container",
    name=text(1, "kagent"),
    image=text(2, "img@sha256:0"),
    command=repeated(text(3, "run")),
    args=repeated(text(4, "-v")),
    env=repeated(nested(5, v1("EnvVar", name=text(1, "PORT"), value=text(2, "80")))),
    wakeup_probe=nested(6, v1("WakeupProbe", http_get=nested(1, GET), timeout_seconds=int32(2, 30))),
    volume_mounts=repeated(nested(7, v1("VolumeMount", name=text(1, "data"), mount_path=text(2, "/data")))),
)
ITEM = v1("ActorMetadataItem", field=enum(1, 3, "ACTOR_METADATA_FIELD_UID"), path=text(2, "uid"))
TRUST = v1("TrustBundleDataSource", names=repeated(text(1, "egress-mitm.ate.dev")), path=text(2, "ca.pem"))
SOURCE = v1(
    "SystemInfoDataSource",
    actor_metadata=nested(1, v1("ActorMetadataDataSource", items=repeated(nested(1, ITEM)))),
    trust_bundle=nested(2, TRUST),
)
INFO = v1("SystemInfoVolumeSource", data_sources=repeated(nested(1, SOURCE)))
VOLUME = v1("Volume", name=text(1, "data"), durable_dir=nested(2, EMPTY), system_info=nested(4, INFO))
GOLDEN = v1("GoldenSnapshotConfig", mode=enum(1, 1, "GOLDEN_SNAPSHOT_MODE_ENABLED"))
SNAPSHOTS = v1(
    "SnapshotConfig",
    storage_location=text(1, "s3://a"),
    preferred_fidelity=enum(2, 1, "SNAPSHOT_FIDELITY_VOLUMES"),
    golden_snapshot_config=nested(3, GOLDEN),
)
LIMITS = v1("Resources", cpu_millicores=int64(1, 1000), memory_bytes=int64(2, 8 << 30))
GOLDEN_STATUS = v1("GoldenSnapshotStatus", golden_tag=nested(1, REF), error_message=text(3, "crashed"))
TEMPLATE = v1(
    "ActorTemplate",
    metadata=nested(1, METADATA),
    worker_selector=nested(2, v1("Selector", match_labels=(wire.entry(1, "pool", "a"), {"pool": "a"}))),
    containers=repeated(nested(3, CONTAINER)),
    volumes=repeated(nested(4, VOLUME)),
    snapshot_config=nested(5, SNAPSHOTS),
    resources=nested(6, v1("ResourceRequirements", limits=nested(1, LIMITS))),
    status=nested(7, v1("ActorTemplateStatus", golden_snapshot_status=nested(1, GOLDEN_STATUS))),
    golden_egress_policy=nested(9, v1("EgressPolicyTemplate", rules=repeated(nested(1, RULE)))),
)
v1("CreateActorTemplateRequest", actor_template=nested(1, TEMPLATE))
v1("GetActorTemplateRequest", actor_template=nested(1, REF))
v1("DeleteActorTemplateRequest", actor_template=nested(1, REF), options=nested(2, DELETE))
v1("ListActorTemplatesResponse", actor_templates=repeated(nested(1, TEMPLATE)), next_page_token=text(2, "n"))

# Actors
STORAGE = v1("SnapshotStorage", state=enum(1, 2, "SNAPSHOT_STORAGE_STATE_COMPLETED"))
ATTRIBUTE = v1("AttributeEntry", key=text(1, "cpu"), value=text(2, "avx2"))
COMPAT = v1("VersionedSandboxCompat", schema_version=text(1, "v1"), attributes=repeated(nested(2, ATTRIBUTE)))
SANDBOX_RUNTIME = v1("ActorSandboxRuntime", sandbox_class=text(1, "gvisor"), version=nested(2, COMPAT))
SNAPSHOT = v1(
    "Snapshot",
    generation=int32(2, 5),
    owner=enum(3, 2, "SNAPSHOT_OWNER_TAG"),
    fidelity=enum(4, 3, "SNAPSHOT_FIDELITY_MEMORY"),
    actor_template_uid=text(5, "c0ffee"),
    durable_snapshot=nested(7, STORAGE),
    sandbox_runtime=nested(8, SANDBOX_RUNTIME),
)
CRASH = v1("ActorCrash", message=text(1, "out of memory"), crash_time=timestamp(2))
STATUS = v1(
    "ActorStatus",
    state=enum(1, 5, "ACTOR_STATE_CRASHED"),
    crash=nested(4, CRASH),
    snapshots=repeated(nested(6, SNAPSHOT)),
)
ACTOR = v1(
    "Actor",
    metadata=nested(1, METADATA),
    actor_template=nested(2, REF),
    source_tag=nested(4, REF),
    status=nested(5, STATUS),
)
SUSPEND = v1("SuspendOptions", mode=enum(1, 1, "DURABILITY_MODE_SYNCHRONOUS"))
v1("GetActorRequest ResumeActorRequest RevertActorRequest", actor=nested(1, REF))
v1("CreateActorRequest UpdateActorRequest SuspendActorResponse RevertActorResponse", actor=nested(1, ACTOR))
v1("SuspendActorRequest", actor=nested(1, REF), options=nested(2, SUSPEND))
v1("ResumeActorResponse", actor=nested(1, ACTOR), resumed=(wire.number(2, 1), True))
v1("DeleteActorRequest", actor=nested(1, REF), options=nested(2, DELETE))
v1("ListActorsResponse", actors=repeated(nested(1, ACTOR)), next_page_token=text(2, "next"))

# Tags
TAG_STATUS = v1("TagStatus", snapshot=nested(1, SNAPSHOT), actor_template_uid=text(2, "c0ffee"))
TAG = v1(
    "Tag",
    metadata=nested(1, METADATA),
    status=nested(2, TAG_STATUS),
    scope=enum(3, 1, "TAG_SCOPE_ATESPACE"),
    source_actor=nested(4, REF),
)
v1("CreateTagRequest", tag=nested(1, TAG))
v1("GetTagRequest", tag=nested(1, REF))
v1("DeleteTagRequest", tag=nested(1, REF), options=nested(2, DELETE))
v1("ListTagsResponse", tags=repeated(nested(1, TAG)), next_page_token=text(2, "next"))
