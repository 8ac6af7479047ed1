"""Test that `render.kagent.dev/send-user` reaches the lock and the runtime, or is an error."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from kagent_apply.backends.container import read_container
from kagent_runtime.models.requests import OWNER_HEADER
from tests.git_repositories import commit_all
from tests.render.shop import IMAGE, OTHER_RUNTIME, SERVER, KagentShop, Shop, sub_agent
from tests.running import tree

ANNOTATION = "render.kagent.dev/send-user"
ORDERS = "RemoteMCPServer-orders"
MODEL = "ModelConfig-model"
MODEL_USERS = ("root", "sub-agent", "summarizer")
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


def add_model(shop: Shop, user: str) -> str:
    """Give the root, a sub-agent or the summarizer a model like the first one, and return its key."""
    shop.add("ModelConfig", "own", **shop.objects[MODEL]["spec"])
    shop.add_template("helper", systemPrompt="Help.")
    shop.inline["tools"].append(sub_agent("helper"))
    summarizer = {"modelConfigRef": {"name": "model"}}
    shop.harness["kagent"]["compaction"] = {"compactionInterval": 5, "summarizer": summarizer}
    if user == "summarizer":
        summarizer["modelConfigRef"] = {"name": "own"}
    elif user == "sub-agent":
        shop.objects["AgentTemplate-helper"]["spec"]["modelConfig"] = {"name": "own"}
    else:
        shop.inline["modelConfig"] = {"name": "own"}
    return "ModelConfig-own"


@pytest.mark.parametrize("user", MODEL_USERS)
def test_only_the_annotated_model_gets_the_setting(shop: Shop, user: str) -> None:
    annotate(shop, add_model(shop, user))
    models = shop.lock()["models"]
    assert [name for name, lines in models.items() if "sendUser" in lines] == ["own"]
    config = shop.document()
    callers = {"root": config, "sub-agent": config["sub_agents"][0], "summarizer": config["compaction"]}
    assert [name for name, caller in callers.items() if "send_user" in caller["model"]] == [user]
    assert "send_user" not in config["http_tools"][0]
    # The server tells the sandbox the name only if it finds the setting.
    [template] = (path for path in shop.root.glob("rendered/**/*.yaml") if "containers:" in path.read_text())
    assert read_container(template.read_bytes()).sends_user


@pytest.mark.parametrize("user", MODEL_USERS)
@pytest.mark.parametrize(("old", "new"), [("false", "true"), ("true", "false")])
def test_turning_it_on_or_off_for_a_model_stops_the_gate(shop: Shop, old: str, new: str, user: str) -> None:
    model = add_model(shop, user)
    annotate(shop, model, old)
    shop.lock()
    commit_all(shop.root)
    annotate(shop, model, new)
    shop.lock()
    review = shop.run("diff", "--fail-on", "risk", "-o", "json")
    assert (review.status, [risk["rule"] for risk in review.json["risks"]]) == (1, ["setting"])
    assert "sendUser" in shop.run("diff").out


@pytest.mark.parametrize("user", MODEL_USERS)
def test_moving_to_an_annotated_copy_of_a_model_stops_the_gate(shop: Shop, user: str) -> None:
    model = add_model(shop, user)
    shop.lock()
    commit_all(shop.root)
    annotate(shop, model)
    shop.objects[model]["metadata"]["name"] = "renamed"
    shop.objects = json.loads(json.dumps(shop.objects).replace('{"name": "own"}', '{"name": "renamed"}'))
    shop.lock()
    assert shop.run("diff", "--fail-on", "risk").status == 1


def test_lock_of_the_harness_shows_the_setting_of_its_summarizer(shop: Shop) -> None:
    annotate(shop, add_model(shop, "summarizer"))
    shop.lock()
    locks = list(shop.root.glob("rendered/**/*.lock.yaml"))
    assert ["sendUser: true" in path.read_text() for path in locks] == [True, True]


def test_model_cannot_also_fix_the_header(shop: Shop) -> None:
    name = OWNER_HEADER.title()
    shop.objects[MODEL]["spec"]["defaultHeaders"] = {name: "someone"}
    assert shop.errors() == []
    annotate(shop, MODEL)
    assert shop.errors() == [("InvalidSpec", f"spec.defaultHeaders.{name}")]


@pytest.mark.parametrize("name", [ORDERS, MODEL])
def test_false_changes_no_byte(shop: Shop, name: str) -> None:
    shop.lock()
    before = tree(shop.root / "rendered")
    annotate(shop, name, "false")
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


@pytest.mark.parametrize("name", ["Agent-clerk", "Harness-runtime", "ConfigMap-extra"])
def test_other_objects_are_refused(shop: Shop, name: str) -> None:
    shop.add("ConfigMap", "extra", key="value")
    annotate(shop, name)
    assert shop.errors() == [INVALID]


@pytest.mark.parametrize("variant", ["kagent", "byo"])
@pytest.mark.parametrize("name", [ORDERS, MODEL])
def test_other_runtimes_are_refused(shop: Shop, variant: str, name: str) -> None:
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
    annotate(shop, name)
    assert shop.errors() == [INVALID]


@pytest.mark.parametrize("target", ["kagent/v1", "kagent/v0"])
@pytest.mark.parametrize("name", [ORDERS, MODEL])
def test_kagents_controller_is_refused(tmp_path: Path, target: str, name: str) -> None:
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
    annotate(shop, name, "false")
    assert shop.errors() == []
    annotate(shop, name)
    assert shop.errors() == [INVALID]
