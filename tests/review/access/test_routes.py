"""An MCP address is followed through Services, gateways and operators."""

from typing import Any

import pytest
from kagent_review.inventory.links.routes import Route, Routes

from tests.review.access.objects import Json, manifest, parse, workload

TOOLHIVE = "toolhive.stacklok.dev/v1beta1"
GATEWAY = manifest("Gateway", "edge/hub", spec={"listeners": [{"hostname": "*.corp.example"}]})
BACKEND = {"kind": "AgentgatewayBackend", "name": "servers"}


def accounts(route: Route) -> list[tuple[str, str]]:
    return [account for _, account in route.accounts_by_workload]


def trace(url: str, *objects: Json) -> Route:
    return Routes(parse([*workload(), *workload("ops/other", "other"), *objects])).trace(url, "ops")


def http_route(name: str, backend: Json, path: str = "/mcp", **spec: Any) -> Json:
    rules = [{"matches": [{"path": {"type": "PathPrefix", "value": path}}], "backendRefs": [backend]}]
    parents = [{"name": "hub", "namespace": "edge"}]
    return manifest("HTTPRoute", f"ops/{name}", spec={"parentRefs": parents, "rules": rules, **spec})


@pytest.mark.parametrize(
    "host", ["tools", "Tools.ops:80", "me@tools.ops.svc", "pod-0.tools.ops.svc.cluster.local."]
)
def test_spellings_of_a_service(host: str) -> None:
    route = trace(f"http://{host}/mcp")
    assert [document.ref.kind for document in route.objects] == ["Service", "Deployment"]
    assert (accounts(route), route.dead_ends) == ([("ops", "tools")], [])


@pytest.mark.parametrize("url", ["http://hub.edge/mcp", "https://tools.corp.example/mcp/"])
@pytest.mark.parametrize(
    "target",
    [
        {"static": {"host": "tools.ops.svc.cluster.local"}},
        {"static": {"backendRef": {"name": "tools"}}},
        {"selector": {"services": {"matchLabels": {"app": "tools"}}}},
    ],
)
def test_gateway_with_policy_and_unrelated_routes(url: str, target: Json) -> None:
    route = trace(
        url,
        GATEWAY,
        http_route("mcp", BACKEND),
        http_route("other-path", {"name": "other"}, "/mc"),
        http_route("other-host", {"name": "other"}, hostnames=["shop.corp.example"]),
        manifest("AgentgatewayBackend", "ops/servers", spec={"mcp": {"targets": [target]}}),
        manifest("AgentgatewayPolicy", "ops/allow", spec={"targetRefs": [BACKEND]}),
    )
    assert {document.ref.name for document in route.objects} == {"hub", "mcp", "servers", "allow", "tools"}
    assert (accounts(route), route.dead_ends, route.external_hosts) == ([("ops", "tools")], [], [])


def test_external_name_and_ingress() -> None:
    paths = [{"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "tools"}}}]
    ingress = manifest("Ingress", "ops/in", spec={"rules": [{"host": "a.example", "http": {"paths": paths}}]})
    alias = manifest("Service", "alias", spec={"externalName": "a.example"})
    assert accounts(trace("http://alias/mcp", ingress, alias)) == [("ops", "tools")]


@pytest.mark.parametrize(
    ("host", "account"), [("kmcp", "kmcp"), ("mcp-hive-proxy", "hive-sa"), ("vmcp-all", "hive-sa")]
)
def test_operators(host: str, account: str) -> None:
    route = trace(
        f"http://{host}/mcp",
        manifest("MCPServer", "kmcp", "kagent.dev/v1alpha1", spec={}),
        manifest("MCPServer", "hive", TOOLHIVE, spec={"groupRef": {"name": "group"}}),
        manifest("VirtualMCPServer", "all", TOOLHIVE, spec={"config": {"groupRef": "group"}}),
    )
    assert accounts(route) == [("ops", account)]


def test_routes_that_end_early() -> None:
    empty = manifest("Service", "ops/empty", spec={"selector": {"app": "tools", "tier": "none"}})
    endpoints = manifest("Endpoints", "ops/tools", subsets=[{"addresses": [{"ip": "10.0.0.1"}]}])
    loop = manifest("Service", "ops/loop", spec={"externalName": "loop.ops.svc"})
    assert trace("http://tools.shop/mcp").dead_ends == [("shop", "tools")]
    assert trace("http://empty/mcp", empty).dead_ends == [("ops", "empty")]
    assert trace("https://tools.com/mcp").external_hosts == ["tools.com"]
    assert trace("http://tools/mcp", endpoints).external_hosts == ["10.0.0.1"]
    assert trace("http://loop/mcp", loop).accounts_by_workload == []


@pytest.mark.parametrize(
    ("kind", "spec"),
    [
        ("RemoteMCPServer", {"url": "http://tools"}),
        ("ToolServer", {"config": {"sse": {"url": "http://tools"}}}),
    ],
)
def test_server_objects(kind: str, spec: Json) -> None:
    documents = parse([manifest(kind, "ops/server", spec=spec), *workload()])
    assert Routes(documents).trace_server(documents[0]).objects == documents
