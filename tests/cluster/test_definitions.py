"""A real API server accepts the shipped and upstream CRDs."""

from __future__ import annotations

import pytest

from tests.api_server import ApiServer
from tests.cluster.definitions import UPSTREAM, shipped_crds, upstream
from tests.sample_manifests import HARNESS, documents

pytestmark = pytest.mark.server


@pytest.mark.parametrize("origin", ["upstream", "shipped"])
def test_every_definition_is_established_and_structural(server: ApiServer, origin: str) -> None:
    expected = [upstream(name) for name in UPSTREAM] if origin == "upstream" else shipped_crds()
    for definition in expected:
        stored = server.define(definition)
        if origin != "upstream":
            for given, kept in zip(definition["spec"]["versions"], stored["spec"]["versions"], strict=True):
                assert kept["schema"] == given["schema"]
        state = stored["status"]
        conditions = {found["type"]: found["status"] for found in state["conditions"]}
        assert conditions["Established"] == "True"
        assert conditions["NamesAccepted"] == "True"
        assert conditions.get("NonStructuralSchema", "False") == "False"


def test_kubectl_shows_columns_categories_and_help(server: ApiServer) -> None:
    for definition in shipped_crds():
        server.define(definition)
    server.create(documents(HARNESS)[0].value, keep=True)
    listed = server.kubectl("get", "kagent", "--namespace", "team").out
    assert listed.split()[:3] == ["NAME", "READY", "AGE"]
    assert "runtime" in listed
    # The server publishes OpenAPI schemas some time after it starts serving a kind.
    server.await_output("AgentTemplates that may run", "explain", "harness.spec")
    assert server.kubectl("get", "ap", "--namespace", "team").status == 0
