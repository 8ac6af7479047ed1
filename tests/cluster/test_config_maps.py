"""Applying, pruning and size limits of revision ConfigMaps on a real API server."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from kagent_render.common.diagnostics.model import PairRef
from kagent_render.compiler.output.configmap import MAX_CONFIG_MAP_BYTES, config_map_name
from kagent_render.compiler.output.plan import Files, OutputPlan, pair_files, plan_output
from kagent_render.pipeline.disk import DiskOutput
from kagent_render.pipeline.sync import write_plan
from tests.api_server import ApiServer
from tests.compiler.output.outputs import packaged_output
from tests.support import find_program

pytestmark = pytest.mark.server

PAIR = PairRef("team", "py", "planner")
PRUNING = ("--prune", "--applyset=configmaps/agents", "--namespace=a")


@pytest.fixture(scope="module")
def running() -> Iterator[ApiServer]:
    with ApiServer() as server:
        yield server


@pytest.fixture
def server(running: ApiServer) -> ApiServer:
    """A server without any ConfigMap."""
    running.kubectl("delete", "configmaps", "--all", "--all-namespaces")
    return running


def write_output(root: Path, plan: OutputPlan) -> str:
    with DiskOutput(root, "rendered") as output:
        write_plan(plan, output)
    return str(root / "rendered")


def list_config_maps(server: ApiServer) -> dict[str, dict[str, Any]]:
    listed = server.kubectl("get", "configmaps", "--all-namespaces", "-o", "json")
    return {item["metadata"]["name"]: item for item in json.loads(listed.out)["items"]}


def apply_directory(server: ApiServer, directory: str) -> dict[str, dict[str, Any]]:
    """Apply a directory, assert that no diff remains, and return the live ConfigMaps."""
    result = server.kubectl("apply", "--server-side", "-k", directory)
    assert result.status == 0, result.err
    compared = server.kubectl("diff", "--server-side", "-k", directory)
    assert (compared.status, compared.out) == (0, "")
    return list_config_maps(server)


def test_applying_twice_changes_nothing(server: ApiServer, tmp_path: Path) -> None:
    plan = plan_output([packaged_output("a", "py", "one", "v2 ${X}"), packaged_output("b", "c", "a-b", "v1")])
    directory = write_output(tmp_path, plan)
    first = apply_directory(server, directory)
    assert apply_directory(server, directory) == first
    for value in first.values():
        pair = Path(directory, value["metadata"]["annotations"]["render.kagent.dev/pair"])
        files = [pair / "revision.lock.yaml", *pair.glob("actortemplates/*")]
        assert {key: text.encode() for key, text in value["data"].items()} == {
            path.name: path.read_bytes() for path in files
        }


def test_new_revision_is_an_update_of_the_same_object(server: ApiServer, tmp_path: Path) -> None:
    (before,) = apply_directory(
        server, write_output(tmp_path, plan_output([packaged_output("a", "py", "one", "v1")]))
    ).values()
    (after,) = apply_directory(
        server, write_output(tmp_path, plan_output([packaged_output("a", "py", "one", "v2")]))
    ).values()
    assert after["metadata"]["uid"] == before["metadata"]["uid"]
    assert after["data"].keys() != before["data"].keys()


def test_prunes_removed_pair_but_not_unmanaged_config_map(
    server: ApiServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("KUBECTL_APPLYSET", "true")
    unmanaged = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "one-py-settings"}}
    server.request("POST", "/api/v1/namespaces/a/configmaps", unmanaged)
    one, two = packaged_output("a", "py", "one", "v1"), packaged_output("a", "py", "two", "v1")
    for outputs, pairs in (([one, two], {"a/py/one", "a/py/two"}), ([two], {"a/py/two"})):
        directory = write_output(tmp_path, plan_output(outputs))
        result = server.kubectl("apply", "--server-side", "-k", directory, *PRUNING)
        assert result.status == 0, result.err
        assert list_pairs(list_config_maps(server)) == pairs
    assert {"agents", "one-py-settings"} < list_config_maps(server).keys()


def list_pairs(found: dict[str, dict[str, Any]]) -> set[str]:
    annotated = (value["metadata"].get("annotations", {}) for value in found.values())
    return {
        annotations["render.kagent.dev/pair"]
        for annotations in annotated
        if "render.kagent.dev/pair" in annotations
    }


def test_flux_apply_is_idempotent(server: ApiServer, tmp_path: Path) -> None:
    directory = write_output(tmp_path, plan_output([make_sized_output(MAX_CONFIG_MAP_BYTES)]))
    built = subprocess.run(
        [find_program("kubectl"), "kustomize", directory], capture_output=True, text=True, check=True
    )
    name = f"ConfigMap/team/{config_map_name(PAIR)}"
    for action in ("created", "unchanged"):
        result = server.flux(built.stdout)
        assert (result.status, result.out) == (0, f"{name} {action}\n"), result.err


def make_sized_output(size: int) -> tuple[PairRef, Files]:
    """Build a pair with `size` bytes of files."""
    lock, manifest = b"l" * (size // 2), b"m" * (size - size // 2)
    return PAIR, pair_files(PAIR, lock, {f"planner-py-{'0' * 12}": manifest}, packaged=True)


@pytest.mark.parametrize("size", [MAX_CONFIG_MAP_BYTES - 1, MAX_CONFIG_MAP_BYTES])
def test_server_accepts_config_map_at_size_limit(server: ApiServer, tmp_path: Path, size: int) -> None:
    (created,) = apply_directory(
        server, write_output(tmp_path, plan_output([make_sized_output(size)]))
    ).values()
    assert sum(map(len, created["data"].values())) == size


def test_server_rejects_config_map_over_size_limit(server: ApiServer, tmp_path: Path) -> None:
    directory = write_output(tmp_path, plan_output([make_sized_output(MAX_CONFIG_MAP_BYTES + 1)]))
    result = server.kubectl("apply", "--server-side", "-k", directory)
    assert result.status == 1
    assert f"Too long: may not be more than {MAX_CONFIG_MAP_BYTES} bytes" in result.err


def test_large_config_map_requires_server_side_apply(server: ApiServer, tmp_path: Path) -> None:
    directory = write_output(tmp_path, plan_output([make_sized_output(270_000)]))
    result = server.kubectl("apply", "-k", directory)
    assert "metadata.annotations: Too long: may not be more than 262144 bytes" in result.err
    (created,) = apply_directory(server, directory).values()
    assert created["metadata"]["annotations"]["argocd.argoproj.io/sync-options"] == "ServerSideApply=true"


def test_longest_names_produce_a_valid_object(server: ApiServer, tmp_path: Path) -> None:
    pair = PairRef("n" * 63, "h" * 245, "t" * 250)
    output = pair, pair_files(pair, b"l", {"m" * 60: b"m"}, packaged=True)
    (created,) = apply_directory(server, write_output(tmp_path, plan_output([output]))).values()
    assert created["metadata"]["annotations"]["render.kagent.dev/pair"] == str(pair)
    assert len(created["data"]) == 2
