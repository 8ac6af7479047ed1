"""Test that `render.kagent.dev/send-user` reaches the lock and the runtime, or is an error."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from tests.git_repositories import commit_all
from tests.render.shop import IMAGE, OTHER_RUNTIME, SERVER, KagentShop, Shop, sub_agent
from tests.running import tree

ANNOTATION = "render.kagent.dev/send-user"
ORDERS = "RemoteMCPServer-orders"
INVALID = ("InvalidSpec", f"metadata.annotations[{ANNOTATION}]")


@pytest.fixture
def shop(tmp_path: Path) -> Shop:
    shop = Shop(tmp_path)
    shop.config["guardedPaths"] = []
    shop.inline["tools"] = [{"mcp": {"server": SERVER, "tools": ["lookup"]}}]
    return shop


def annotate(shop: Shop, name: str = ORDERS, value: object = "true", key: str = ANNOTATION) -> None:
    shop.objects[name]["metadata"]["annotations"] = {key: value}


@pytest.mark.parametrize("kind", ["RemoteMCPServer", "MCPServer"])
def test_only_the_annotated_server_gets_the_setting(shop: Shop, kind: str) -> None:
    if kind == "MCPServer":
        deployment = {"image": IMAGE, "port": 3000}
        shop.add(kind, "stock", "kagent.dev/v1alpha1", transportType="http", deployment=deployment)
        # Only the proposal's API can refer to kmcp's servers.
        del shop.objects["Agent-clerk"]
        for name in ("ModelConfig-model", "Harness-runtime", ORDERS):
            shop.objects[name]["apiVersion"] = "kagent.dev/v1alpha2"
        shop.harness |= {"python": shop.harness.pop("kagent"), "allowedAgentTemplates": {"selector": {}}}
        shop.inline["harnesses"] = {"include": [{"name": "runtime"}]}
        shop.add("AgentTemplate", "clerk", "kagent.dev/v1alpha2", **shop.inline)
    else:
        shop.add(kind, "stock", description="d", url="https://stock.example.com/mcp")
    shop.inline["tools"].append({"mcp": {"server": {"kind": kind, "name": "stock"}, "tools": ["count"]}})
    annotate(shop, f"{kind}-stock")
    servers = shop.lock()["servers"]
    assert [name.rpartition(":")[2] for name, lines in servers.items() if "sendUser" in lines] == ["stock"]
    settings = {server["name"]: server.get("send_user") for server in shop.document()["http_tools"]}
    assert settings == {"orders": None, "stock": True}


def test_false_changes_no_byte(shop: Shop) -> None:
    shop.lock()
    before = tree(shop.root / "rendered")
    annotate(shop, value="false")
    shop.lock()
    assert tree(shop.root / "rendered") == before


@pytest.mark.parametrize("is_delegated", [False, True], ids=["root", "sub-agent"])
@pytest.mark.parametrize(("old", "new"), [("false", "true"), ("true", "false")])
def test_turning_it_on_or_off_stops_the_gate(shop: Shop, old: str, new: str, is_delegated: bool) -> None:
    if is_delegated:
        shop.add_template("helper", systemPrompt="Help.", tools=shop.inline["tools"])
        shop.inline["tools"] = [sub_agent("helper")]
    annotate(shop, value=old)
    shop.lock()
    commit_all(shop.root)
    annotate(shop, value=new)
    shop.lock()
    review = shop.run("diff", "--fail-on", "risk", "-o", "json")
    assert (review.status, [risk["rule"] for risk in review.json["risks"]]) == (1, ["setting"])
    assert "sendUser" in shop.run("diff").out


@pytest.mark.parametrize("value", [True, "True", "yes", "", None, ["true"]])
def test_other_values_are_refused(shop: Shop, value: object) -> None:
    annotate(shop, value=value)
    assert shop.errors() == [INVALID]


@pytest.mark.parametrize("key", ["render.kagent.dev/send-users", "kagent.dev/send-user"])
def test_misspelling_is_refused(shop: Shop, key: str) -> None:
    annotate(shop, key=key)
    assert shop.errors() == [("UnknownField", f"metadata.annotations[{key}]")]


@pytest.mark.parametrize("name", ["Agent-clerk", "Harness-runtime", "ModelConfig-model", "ConfigMap-extra"])
def test_other_objects_are_refused(shop: Shop, name: str) -> None:
    shop.add("ConfigMap", "extra", key="value")
    annotate(shop, name)
    assert shop.errors() == [INVALID]


@pytest.mark.parametrize("variant", ["kagent", "byo"])
def test_other_runtimes_are_refused(shop: Shop, variant: str) -> None:
    if variant == "byo":
        shop.harness["byo"] = shop.harness.pop("kagent")
    else:
        tools: dict[str, Any] = {"mcpTransports": {"value": ["streamable-http"], "evidence": "a fixture"}}
        tools["mcpInjection"] = {"value": True, "evidence": "a fixture"}
        record: dict[str, Any] = {**OTHER_RUNTIME, "images": [IMAGE.partition("@")[2]]}
        record["capabilities"] = record["capabilities"] | tools
        shop.add("CapabilityRecord", "other", "render.kagent.dev/v1alpha1").update(record)
        del shop.objects["CapabilityRecord-other"]["metadata"]["namespace"]
        shop.config["capabilities"] = ["CapabilityRecord-other.yaml"]
    shop.harness["workload"]["command"] = ["/agent"]
    assert shop.errors() == []
    annotate(shop)
    assert shop.errors() == [INVALID]


@pytest.mark.parametrize("target", ["kagent/v1", "kagent/v0"])
def test_kagents_controller_is_refused(tmp_path: Path, target: str) -> None:
    shop = KagentShop(tmp_path)
    shop.config["target"] = target
    shop.inline["tools"] = [{"mcp": {"server": SERVER, "tools": ["lookup"]}}]
    if target == "kagent/v0":
        del shop.objects["Harness-runtime"]
        tool = {"type": "McpServer", "mcpServer": {**SERVER, "toolNames": ["lookup"]}}
        declarative = {"modelConfig": "model", "systemMessage": "Serve customers.", "tools": [tool]}
        shop.add("Agent", "clerk", type="Declarative", declarative=declarative)
        for value in shop.objects.values():
            value["apiVersion"] = "kagent.dev/v1alpha2"
    annotate(shop, value="false")
    assert shop.errors() == []
    annotate(shop)
    assert shop.errors() == [INVALID]
