"""Rendered output applies to a real API server and leaves no diff."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest

from tests.api_server import ApiServer
from tests.cluster.definitions import shipped_crd, upstream
from tests.support import REPOSITORY

pytestmark = pytest.mark.server

RENDERED = str(REPOSITORY / "examples/incident/rendered")


@pytest.fixture(scope="module")
def server() -> Iterator[ApiServer]:
    with ApiServer() as running:
        running.define(upstream("ate.dev_actortemplates"))
        running.define(shipped_crd("PreparedRevision"))
        running.define(shipped_crd("PreparedSkill"))
        yield running


def _list_generations(server: ApiServer, manager: str) -> list[tuple[str, int]]:
    """List the name and generation of each ActorTemplate, and check its field manager."""
    listed = json.loads(server.kubectl("get", "actortemplates", "--all-namespaces", "-o", "json").out)
    for item in listed["items"]:
        assert manager in {entry["manager"] for entry in _get_managed_fields(server, item)}
    return sorted((item["metadata"]["name"], item["metadata"]["generation"]) for item in listed["items"])


def _get_managed_fields(server: ApiServer, item: dict[str, dict[str, str]]) -> list[dict[str, str]]:
    metadata = item["metadata"]
    path = f"/apis/ate.dev/v1alpha1/namespaces/{metadata['namespace']}/actortemplates/{metadata['name']}"
    managed: list[dict[str, str]] = server.request("GET", path).value["metadata"]["managedFields"]
    return managed


def test_server_side_apply_is_idempotent(server: ApiServer) -> None:
    server.kubectl("delete", "actortemplates,preparedrevisions,preparedskills", "--all", "--all-namespaces")
    applied = server.kubectl("apply", "--server-side", "-k", RENDERED)
    assert applied.status == 0, applied.err
    first = _list_generations(server, "kubectl")
    assert first
    again = server.kubectl("diff", "--server-side", "-k", RENDERED)
    assert (again.status, again.out) == (0, "")
    assert server.kubectl("apply", "--server-side", "-k", RENDERED).status == 0
    assert _list_generations(server, "kubectl") == first
    again = server.kubectl("diff", "--server-side", "-k", RENDERED)
    assert (again.status, again.out) == (0, "")


def test_client_side_apply_leaves_no_diff(server: ApiServer) -> None:
    server.kubectl("delete", "actortemplates,preparedrevisions,preparedskills", "--all", "--all-namespaces")
    assert server.kubectl("apply", "-k", RENDERED).status == 0
    again = server.kubectl("diff", "-k", RENDERED)
    assert (again.status, again.out) == (0, "")


def test_diff_detects_manual_change(server: ApiServer) -> None:
    server.kubectl("apply", "--server-side", "-k", RENDERED)
    name = _list_generations(server, "kubectl")[0][0]
    server.kubectl(
        "annotate",
        "actortemplates",
        "--namespace",
        "agent-team",
        name,
        "--overwrite",
        "kustomize.toolkit.fluxcd.io/prune=enabled",
    )
    assert server.kubectl("diff", "--server-side", "--force-conflicts", "-k", RENDERED).status == 1
