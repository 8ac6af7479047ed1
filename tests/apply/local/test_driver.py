"""Test converting `ate.dev/v1alpha1` templates to the Substrate 1.0 format."""

from __future__ import annotations

import copy
import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
import yaml

from kagent_apply.errors import ApplyError
from kagent_apply.local.driver import from_custom_resource, open_control
from kagent_apply.settings.model import Settings
from kagent_render.target.ateapi_validation import read_template
from kagent_render.target.messages import ateapi_v1_pb2
from tests.apply.local.calls import Client, code_of
from tests.support import REPOSITORY


def _manifest(example: str, stem: str) -> dict[str, Any]:
    rendered = REPOSITORY / "examples" / example / "rendered"
    (path,) = rendered.rglob(f"incident-coordinator/actortemplates/{stem}*.yaml")
    read: dict[str, Any] = yaml.safe_load(Path(path).read_text())
    return read


_ROOT = "incident-coordinator-python-runtime-"
_V1ALPHA1 = _manifest("incident", f"{_ROOT}[0-9a-f]")


def test_conversion_matches_v1_rendering_on_shared_fields(echo: Client) -> None:
    got = from_custom_resource(_V1ALPHA1)
    wanted = read_template(_manifest("substrate-v1", f"{_ROOT}[0-9a-f]"))
    assert isinstance(wanted, ateapi_v1_pb2.ActorTemplate)
    echo.atespace(got.metadata.atespace)
    created = echo.template(got)
    converted = {entry.name: entry.value for entry in created.containers[0].env}
    rendered = {entry.name: entry.value for entry in wanted.containers[0].env}
    # Substrate 1.0 needs full DNS names in URLs.
    assert converted == {name: rendered[name].replace(".svc.cluster.local", "") for name in converted}
    assert created.snapshot_config.preferred_fidelity == wanted.snapshot_config.preferred_fidelity
    for template in (created, wanted):
        del template.containers[0].env[:]
    del wanted.volumes[1:], wanted.containers[0].volume_mounts[1:]
    for field in ("metadata", "status", "worker_selector", "snapshot_config"):
        created.ClearField(field)
        wanted.ClearField(field)
    assert created == wanted


@pytest.mark.parametrize(
    ("path", "value"),
    [
        (("apiVersion",), "v1"),
        (("kind",), "Pod"),
        (("metadata",), None),
        (("metadata", "namespace"), 1),
        (("spec",), []),
        (("spec", "containers"), "x"),
        (("spec", "containers"), [None]),
        (("spec", "snapshotsConfig", "onCommit"), "Some"),
        (("spec", "containers", 0, "readyz"), {"httpGet": {"port": "x"}}),
        (("spec", "containers", 0, "env"), [{"value": "x"}]),
    ],
    ids=str,
)
def test_rejects_invalid_custom_resource(path: tuple[Any, ...], value: object) -> None:
    manifest: Any = copy.deepcopy(_V1ALPHA1)
    inner = manifest
    for key in path[:-1]:
        inner = inner[key]
    inner[path[-1]] = value
    assert code_of(lambda: from_custom_resource(manifest)) == "INVALID_ARGUMENT"


def test_state_from_before_substrate_1_is_rejected(tmp_path: Path) -> None:
    """Its stored messages have other field numbers, so they would be misread."""
    (tmp_path / "substrate").mkdir()
    with closing(sqlite3.connect(tmp_path / "substrate/control.sqlite")) as database:
        database.execute("PRAGMA user_version = 1")
    with pytest.raises(ApplyError, match="incompatible version") as caught:
        open_control(Settings(echo=True), tmp_path / "substrate")
    assert f"`{tmp_path}`" in caught.value.message
