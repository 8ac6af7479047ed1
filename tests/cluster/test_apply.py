"""Rendered output applies to a real API server and leaves no diff."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest

from tests.api_server import ApiServer
from tests.cluster.definitions import shipped_crd
from tests.running import EXAMPLE

pytestmark = pytest.mark.server

KINDS = "preparedactortemplates,preparedrevisions,preparedskills"


@pytest.fixture(scope="module")
def server() -> Iterator[ApiServer]:
    with ApiServer() as running:
        running.define(shipped_crd("PreparedActorTemplate"))
        running.define(shipped_crd("PreparedRevision"))
        running.define(shipped_crd("PreparedSkill"))
        yield running


@pytest.fixture
def rendered(server: ApiServer) -> str:
    """Empty the cluster, and return the output directory of the incident agents."""
    server.kubectl("delete", KINDS, "--all", "--all-namespaces")
    return str(EXAMPLE / "rendered")


def _list_generations(server: ApiServer) -> list[tuple[str, int]]:
    """List the name and generation of each rendered object."""
    listed = json.loads(server.kubectl("get", KINDS, "--all-namespaces", "-o", "json").out)
    return sorted((item["metadata"]["name"], item["metadata"]["generation"]) for item in listed["items"])


def test_server_side_apply_is_idempotent(server: ApiServer, rendered: str) -> None:
    applied = server.kubectl("apply", "--server-side", "-k", rendered)
    assert applied.status == 0, applied.err
    first = _list_generations(server)
    assert first
    again = server.kubectl("diff", "--server-side", "-k", rendered)
    assert (again.status, again.out) == (0, "")
    assert server.kubectl("apply", "--server-side", "-k", rendered).status == 0
    assert _list_generations(server) == first
    again = server.kubectl("diff", "--server-side", "-k", rendered)
    assert (again.status, again.out) == (0, "")


def test_client_side_apply_leaves_no_diff(server: ApiServer, rendered: str) -> None:
    assert server.kubectl("apply", "-k", rendered).status == 0
    again = server.kubectl("diff", "-k", rendered)
    assert (again.status, again.out) == (0, "")


def test_diff_detects_manual_change(server: ApiServer, rendered: str) -> None:
    assert server.kubectl("apply", "--server-side", "-k", rendered).status == 0
    patch = json.dumps({"spec": {"revision": "sha256:" + "0" * 64}})
    lock = f"{rendered}/agent-team/python-runtime/incident-reviewer/revision.lock.yaml"
    assert server.kubectl("patch", "-f", lock, "--type", "merge", "--patch", patch).status == 0
    assert server.kubectl("diff", "--server-side", "--force-conflicts", "-k", rendered).status == 1
