"""Tests for the field names and types of `ateapi` ActorTemplates."""

from __future__ import annotations

from typing import Any

import pytest
from google.protobuf.json_format import MessageToDict
from syrupy.assertion import SnapshotAssertion

from kagent_render.compiler.targets.ateapi_validation import read_template
from kagent_render.compiler.targets.base import SchemaViolation
from tests.compiler.targets.templates import ABSENT, RULES, TEMPLATE, with_field

HIDDEN = "sensitive value"


def violations(document: Any) -> list[SchemaViolation]:
    read = read_template(document)
    assert isinstance(read, list), "expected validation errors"
    return read


def test_template_round_trip() -> None:
    read = read_template(TEMPLATE)
    assert not isinstance(read, list)
    assert MessageToDict(read) == TEMPLATE


NAMES: dict[str, tuple[str, Any]] = {
    "removed in 1.0": ("sandboxConfig", {}),
    "renamed in 1.0": ("snapshotConfig.onCommit", HIDDEN),
    "in an egress rule": ("goldenEgressPolicy.rules.0.hostnames", {}),
    "valueFrom": ("containers.0.env.0.valueFrom", {}),
    "snake case": ("worker_selector", {}),
    "nested snake case": ("containers.0.volume_mounts", []),
    "mistyped name": ("contianers", []),
}


@pytest.mark.parametrize(("path", "value"), NAMES.values(), ids=NAMES)
def test_rejects_unknown_field_with_hint(path: str, value: Any, snapshot: SnapshotAssertion) -> None:
    document = {**TEMPLATE, "goldenEgressPolicy": {"rules": RULES}}
    (violation,) = violations(with_field(document, path, value))
    assert violation.path == _format_path(path)
    assert (violation.message, violation.hint) == snapshot


def _format_path(path: str) -> str:
    steps = [f"[{step}]" if step.isdecimal() else f".{step}" for step in path.split(".")]
    return "".join(steps).removeprefix(".")


def test_reports_all_unknown_fields() -> None:
    document = with_field(TEMPLATE, "containers.0.readyz", {"httpGet": {}})
    document = with_field(document, "snapshotsConfig", {"location": HIDDEN})
    document = with_field(document, "metadata.labels", {})
    paths = [violation.path for violation in violations(document)]
    assert sorted(paths) == ["containers[0].readyz", "metadata.labels", "snapshotsConfig"]


def test_rejects_kubernetes_object() -> None:
    (violation,) = violations({"apiVersion": "ate.dev/v1alpha1", "kind": "ActorTemplate", "spec": {}})
    assert violation.path == "spec"


SHAPES: dict[str, tuple[str, Any]] = {
    "null": ("containers.0.env", None),
    "null in a list": ("containers.0.args.0", None),
    "null for a message": ("snapshotConfig", None),
    "number for an enum": ("snapshotConfig.preferredFidelity", 1),
    "boolean for an enum": ("snapshotConfig.preferredFidelity", True),
    "short enum name": ("snapshotConfig.preferredFidelity", "VOLUMES"),
    "unspecified enum": ("snapshotConfig.preferredFidelity", "SNAPSHOT_FIDELITY_UNSPECIFIED"),
    "list for an enum": ("snapshotConfig.preferredFidelity", ["x"]),
    "list for a mapping": ("metadata", []),
    "text for a mapping": ("volumes.0.durableDir", HIDDEN),
    "mapping for a list": ("containers", {}),
    "text for a list": ("containers.0.command", HIDDEN),
    "number for text": ("containers.0.env.0.value", 80),
    "boolean for text": ("containers.0.env.0.value", True),
    "unpaired surrogate": ("containers.0.env.0.value", "\ud800"),
    "text for a number": ("containers.0.wakeupProbe.httpGet.port", "8081"),
    "boolean for a number": ("containers.0.wakeupProbe.timeoutSeconds", True),
    "fraction": ("containers.0.wakeupProbe.timeoutSeconds", 1.5),
    "int32 overflow": ("containers.0.wakeupProbe.timeoutSeconds", 1 << 31),
    "int64 overflow": ("metadata.version", "9223372036854775808"),
    "exponent in version": ("metadata.version", "1e3"),
    "malformed time": ("metadata.createTime", "2026-09-01 12:00"),
    "invalid date": ("metadata.createTime", "2026-02-30T12:00:00Z"),
    "non-UTC time": ("metadata.createTime", "2026-09-01T12:00:00+01:00"),
    "numeric label": ("workerSelector.matchLabels.pool", 1),
    "labels in a list": ("workerSelector.matchLabels", []),
}


@pytest.mark.parametrize(("path", "value"), SHAPES.values(), ids=SHAPES)
def test_rejects_wrong_type(path: str, value: Any, snapshot: SnapshotAssertion) -> None:
    (violation,) = violations(with_field(TEMPLATE, path, value))
    assert violation.path == _format_path(path.replace(".pool", ""))
    assert violation.message == snapshot
    assert HIDDEN not in violation.message + violation.hint


@pytest.mark.parametrize("document", [None, [], "text", 1, {}])
def test_rejects_malformed_document(document: Any) -> None:
    assert violations(document)


@pytest.mark.parametrize(
    "key",
    ["<b>x</b>", "a\x1b[31mb", "::error::x", "", "x" * 65, 3, None, ("a",), f"ghp_{'a1' * 18}"],
)
def test_does_not_print_unsafe_key(key: Any) -> None:
    (violation,) = violations(with_field(TEMPLATE, "metadata", {**TEMPLATE["metadata"], key: HIDDEN}))
    assert violation == SchemaViolation(
        ("metadata",), "invalid field name in `ResourceMetadata`", "remove it"
    )


ACCEPTED: dict[str, tuple[str, Any]] = {
    "version as string": ("metadata.version", "7"),
    "version as number": ("metadata.version", 7),
    "time": ("metadata.createTime", "2026-09-01T12:00:00.500Z"),
    "no worker selector": ("workerSelector", ABSENT),
    "no probe": ("containers.0.wakeupProbe", ABSENT),
    "no snapshot settings": ("snapshotConfig", ABSENT),
    "golden egress policy": ("goldenEgressPolicy", {"rules": RULES}),
    "status": ("status", {"goldenSnapshotStatus": {"errorMessage": "no such image"}}),
}


@pytest.mark.parametrize(("path", "value"), ACCEPTED.values(), ids=ACCEPTED)
def test_accepts_optional_fields(path: str, value: Any) -> None:
    assert not isinstance(read_template(with_field(TEMPLATE, path, value)), list)
