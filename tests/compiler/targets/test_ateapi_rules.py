"""Tests for the field constraints of `ateapi` ActorTemplates."""

from __future__ import annotations

from typing import Any

import pytest
from syrupy.assertion import SnapshotAssertion

from kagent_render.compiler.targets.ateapi_rules import RULES, UNCONSTRAINED
from kagent_render.compiler.targets.ateapi_validation import read_template
from kagent_render.compiler.targets.messages.ateapi_v1_pb2 import ActorTemplate
from tests.compiler.targets.templates import ABSENT, DIGEST, IMAGE, TEMPLATE, with_field
from tests.compiler.targets.test_ateapi_validation import violations


def many(count: int, **entry: Any) -> list[dict[str, Any]]:
    """Build `count` entries, replacing `{}` in each string with the entry's index."""
    return [
        {key: value.format(index) if isinstance(value, str) else value for key, value in entry.items()}
        for index in range(count)
    ]


def containers(count: int) -> list[dict[str, Any]]:
    return many(count, name="c{}", image=IMAGE)


LIMITS: dict[str, tuple[str, Any, Any]] = {
    "containers": ("containers", containers(10), containers(11)),
    "no container": ("containers", containers(1), []),
    "variables": ("containers.0.env", many(32, name="V{}"), many(33, name="V{}")),
    "variable name": ("containers.0.env.0.name", "n" * 256, "n" * 257),
    "variable value": ("containers.0.env.0.value", "ü" * 32_768, "ü" * 32_769),
    "image": (
        "containers.0.image",
        "i" * (511 - len(DIGEST)) + "@" + DIGEST,
        "i" * (512 - len(DIGEST)) + "@" + DIGEST,
    ),
    "command": ("containers.0.command", ["a"] * 64, ["a"] * 65),
    "command item": ("containers.0.command.0", "a" * 4096, "a" * 4097),
    "arguments": ("containers.0.args", ["a"] * 64, ["a"] * 65),
    "argument": ("containers.0.args.0", "a" * 4096, "a" * 4097),
    "volumes": (
        "volumes",
        TEMPLATE["volumes"] + many(27, name="v{}", durableDir={}),
        TEMPLATE["volumes"] + many(28, name="v{}", durableDir={}),
    ),
    "mounts": (
        "containers.0.volumeMounts",
        many(32, name="data", mountPath="/m{}"),
        many(33, name="data", mountPath="/m{}"),
    ),
    "labels": (
        "workerSelector.matchLabels",
        {f"l{index}": "" for index in range(10)},
        {f"l{index}": "" for index in range(11)},
    ),
    "no label": ("workerSelector.matchLabels", {"a": "b"}, {}),
    "location": ("snapshotConfig.storageLocation", "s3://" + "b" * 1019, "s3://" + "b" * 1020),
    "timeout": ("containers.0.wakeupProbe.timeoutSeconds", 3600, 3601),
    "negative timeout": ("containers.0.wakeupProbe.timeoutSeconds", 1, -1),
    "port": ("containers.0.wakeupProbe.httpGet.port", 65_535, 65_536),
    "CPU": ("resources.limits.cpuMillicores", "999999", "1000000"),
    "name": ("metadata.name", "n" * 63, "n" * 64),
    "trust bundles": (
        "volumes.1.systemInfo.dataSources.0.trustBundle.names",
        [f"n{index}" for index in range(8)],
        [f"n{index}" for index in range(9)],
    ),
    "data sources": (
        "volumes.1.systemInfo.dataSources",
        [{"trustBundle": {"names": ["a"], "path": f"p{index}"}} for index in range(8)],
        [{"trustBundle": {"names": ["a"], "path": f"p{index}"}} for index in range(9)],
    ),
    "path segments": (
        "volumes.1.systemInfo.dataSources.0.trustBundle.path",
        "/".join("a" * 16),
        "/".join("a" * 17),
    ),
}


@pytest.mark.parametrize(("path", "at_limit", "past_limit"), LIMITS.values(), ids=LIMITS)
def test_limit_is_inclusive(path: str, at_limit: Any, past_limit: Any, snapshot: SnapshotAssertion) -> None:
    assert not isinstance(read_template(with_field(TEMPLATE, path, at_limit)), list)
    (violation,) = violations(with_field(TEMPLATE, path, past_limit))
    assert violation.message == snapshot


INVALID_VALUES: dict[str, tuple[str, Any, str]] = {
    "image by tag": ("containers.0.image", "img:v1", "containers[0].image"),
    "truncated digest": ("containers.0.image", IMAGE[:-1], "containers[0].image"),
    "uppercase container name": ("containers.0.name", "Kagent", "containers[0].name"),
    "missing container name": ("containers.0.name", ABSENT, "containers[0].name"),
    "empty image": ("containers.0.image", "", "containers[0].image"),
    "variable with `=`": ("containers.0.env.0.name", "A=B", "containers[0].env[0].name"),
    "no atespace": ("metadata.atespace", ABSENT, "metadata.atespace"),
    "no metadata": ("metadata", ABSENT, "metadata"),
    "no resources": ("resources", ABSENT, "resources"),
    "no limits": ("resources.limits", ABSENT, "resources.limits"),
    "no CPU": ("resources.limits.cpuMillicores", "0", "resources.limits.cpuMillicores"),
    "no memory": ("resources.limits.memoryBytes", ABSENT, "resources.limits.memoryBytes"),
    "location that is a path": ("snapshotConfig.storageLocation", "a/b", "snapshotConfig.storageLocation"),
    "location with a password": (
        "snapshotConfig.storageLocation",
        "s3://u:p@b",
        "snapshotConfig.storageLocation",
    ),
    "label value": ("workerSelector.matchLabels.a", "b c", "workerSelector.matchLabels"),
    "label key": ("workerSelector.matchLabels", {"a b": "c"}, "workerSelector.matchLabels"),
    "probe without httpGet": (
        "containers.0.wakeupProbe.httpGet",
        ABSENT,
        "containers[0].wakeupProbe.httpGet",
    ),
    "probe with a query": (
        "containers.0.wakeupProbe.httpGet.path",
        "/a?b",
        "containers[0].wakeupProbe.httpGet.path",
    ),
    "path traversal": (
        "volumes.1.systemInfo.dataSources.0.trustBundle.path",
        "../ca.pem",
        "volumes[1].systemInfo.dataSources[0].trustBundle.path",
    ),
}

CROSS_FIELD: dict[str, tuple[str, Any, str]] = {
    "duplicate container": ("containers.1", {"name": "kagent", "image": IMAGE}, "containers[1].name"),
    "duplicate variable": ("containers.0.env.1", {"name": "PORT"}, "containers[0].env[1].name"),
    "duplicate volume": ("volumes.5", {"name": "data", "durableDir": {}}, "volumes[5].name"),
    "duplicate mount path": (
        "containers.0.volumeMounts.3",
        {"name": "tools", "mountPath": "/data"},
        "containers[0].volumeMounts[3].mountPath",
    ),
    "nested mount": (
        "containers.0.volumeMounts.3",
        {"name": "tools", "mountPath": "/data/tools"},
        "containers[0].volumeMounts[3].mountPath",
    ),
    "enclosing mount": (
        "containers.0.volumeMounts",
        [{"name": "data", "mountPath": "/a/b"}, {"name": "tools", "mountPath": "/a"}],
        "containers[0].volumeMounts[0].mountPath",
    ),
    "unknown volume": ("containers.0.volumeMounts.0.name", "nothing", "containers[0].volumeMounts[0].name"),
    "volume without source": ("volumes.0.durableDir", ABSENT, "volumes[0]"),
    "volume with two sources": ("volumes.0.systemInfo", {}, "volumes[0]"),
    "empty data source": ("volumes.1.systemInfo.dataSources.0", {}, "volumes[1].systemInfo.dataSources[0]"),
    "duplicate file": (
        "volumes.1.systemInfo.dataSources.1",
        {"trustBundle": {"names": ["a"], "path": "trust-bundle.pem"}},
        "volumes[1].systemInfo.dataSources",
    ),
    "duplicate actorMetadata": (
        "volumes.2.systemInfo.dataSources.1",
        {"actorMetadata": {"items": [{"field": "ACTOR_METADATA_FIELD_UID", "path": "b"}]}},
        "volumes[2].systemInfo.dataSources",
    ),
    "duplicate metadata field": (
        "volumes.2.systemInfo.dataSources.0.actorMetadata.items.1.field",
        "ACTOR_METADATA_FIELD_NAME",
        "volumes[2].systemInfo.dataSources[0].actorMetadata.items[1].field",
    ),
}


@pytest.mark.parametrize(
    ("path", "value", "error_path"),
    [*INVALID_VALUES.values(), *CROSS_FIELD.values()],
    ids=[*INVALID_VALUES, *CROSS_FIELD],
)
def test_rejects_invalid_field(path: str, value: Any, error_path: str, snapshot: SnapshotAssertion) -> None:
    (violation,) = violations(with_field(TEMPLATE, path, value))
    assert violation.path == error_path
    assert violation.message == snapshot


MOUNTS = ["", "data", "/", "/a/", "//a", "/a//b", "/a/../b", "/..", "/.", "/a/./b", "/a:b", "/a\nb", "/a\x1b"]


@pytest.mark.parametrize("mount", [*MOUNTS, "/dev", "/proc/1", "/sys"])
def test_rejects_invalid_mount_path(mount: str) -> None:
    document = with_field(TEMPLATE, "containers.0.volumeMounts.0.mountPath", mount)
    assert [violation.path for violation in violations(document)] == [
        "containers[0].volumeMounts[0].mountPath"
    ]


def test_mounts_with_common_prefix_are_not_nested() -> None:
    mounts = [{"name": "data", "mountPath": "/data"}, {"name": "tools", "mountPath": "/data-of-tools/x"}]
    assert not isinstance(read_template(with_field(TEMPLATE, "containers.0.volumeMounts", mounts)), list)


def test_every_list_has_a_limit() -> None:
    waiting: list[Any] = [ActorTemplate.DESCRIPTOR]
    unbounded = set()
    while waiting:
        message = waiting.pop()
        for field in message.fields:
            if field.is_repeated and not RULES.get(f"{message.name}.{field.json_name}", UNCONSTRAINED).items:
                unbounded.add(f"{message.name}.{field.json_name}")
            if field.message_type and not field.message_type.GetOptions().map_entry:
                waiting.append(field.message_type)
    assert not unbounded


def test_oversized_list_yields_one_violation(snapshot: SnapshotAssertion) -> None:
    (violation,) = violations(with_field(TEMPLATE, "containers", [None] * 1_000_000))
    assert violation.message == snapshot


def test_reports_multiple_violations() -> None:
    document = with_field(TEMPLATE, "containers.0.image", "img:v1")
    document = with_field(document, "containers.0.env.1", {"name": "PORT"})
    document = with_field(document, "resources.limits", ABSENT)
    assert [violation.path for violation in violations(document)] == [
        "containers[0].image",
        "containers[0].env[1].name",
        "resources.limits",
    ]
