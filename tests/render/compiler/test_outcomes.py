"""Test that every declared agent gets a lock of its own, or else the errors that stop it."""

from __future__ import annotations

import copy
from pathlib import Path
from typing import Any

import pytest

from kagent_render import Project
from tests.render.shop import SERVER, Shop, sub_agent

OLD = "kagent.dev/v1alpha2"
OBJECTS = (
    "Agent-clerk",
    "Harness-runtime",
    "AgentTemplate-root",
    "AgentTemplate-aide",
    "EgressPolicy-extra",
    "ModelConfig-model",
    "ModelConfig-summarizer",
    "RemoteMCPServer-orders",
    "ConfigMap-prompt",
    "ConfigMap-fragment",
    "ConfigMap-schema",
    "ConfigMap-header",
    "ConfigMap-endpoint",
)
SHARED = ("ModelConfig-summarizer", "RemoteMCPServer-orders", "ConfigMap-header", "ConfigMap-endpoint")


def build_shop(root: Path, target: str) -> Shop:
    """Build an agent that uses every kind of reference. On kagent's targets, some cross namespaces."""
    shop = Shop(root)
    shop.config["target"] = target
    home = "shop" if target == "ateapi/v1" else "hub"
    shop.agent["template"] = {"ref": {"name": "root"}}
    shop.add_template(
        "root",
        systemPromptFrom={"name": "prompt", "key": "k"},
        outputSchemaFrom={"name": "schema", "key": "k"},
        tools=[sub_agent("aide")],
    )
    shop.add_template(
        "aide",
        systemPrompt='{{include "fragment/k"}}',
        promptTemplate={"dataSources": [{"name": "fragment"}]},
        tools=[{"mcp": {"server": SERVER | {"namespace": home}, "tools": ["track"]}}],
    )
    foundry = {"deployment": "small", "endpointFrom": {"name": "endpoint", "key": "k"}}
    shop.add(
        "ModelConfig",
        "summarizer",
        **shop.model,
        provider="Foundry",
        foundry=foundry,
        allowedNamespaces={"from": "All"},
    )
    summarizer = {"modelConfigRef": {"name": "summarizer", "namespace": home}}
    shop.harness["kagent"] = {"compaction": {"compactionInterval": 3, "summarizer": summarizer}}
    shop.server["allowedNamespaces"] = {"from": "All"}
    shop.server["headersFrom"] = [
        {"name": "X-Tenant", "valueFrom": {"type": "ConfigMap", "name": "header", "key": "k"}}
    ]
    shop.allow({"origin": "https://orders.example.com"})
    for name in ("prompt", "fragment", "header"):
        shop.add("ConfigMap", name, k="Text")
    shop.add("ConfigMap", "schema", k='{"type": "object"}')
    shop.add("ConfigMap", "endpoint", k="https://models.example.com")
    for name in SHARED:
        shop.objects[name]["metadata"]["namespace"] = home
    return shop


def damage(objects: dict[str, dict[str, Any]], name: str, fault: str) -> None:
    manifest = objects[name]
    body = "data" if "data" in manifest else "spec"
    if fault == "missing":
        del objects[name]
    elif fault == "twice":
        objects["copy"] = copy.deepcopy(manifest)
        objects["copy"]["metadata"]["labels"] = {"copy": "yes"}
    elif fault == "encrypted":
        manifest[body]["description"] = "ENC[AES256_GCM,data:Zm9v,type:str]"
    elif body == "data":
        manifest[body]["unrelated"] = None
    elif fault == "version":
        manifest["apiVersion"] = "api.kagent.dev/v9"
    else:
        manifest["metadata"]["labels"] = {"team": 1}


@pytest.mark.parametrize(
    "target", ["ateapi/v1", "kagent/v1", pytest.param("kagent/v0", marks=pytest.mark.long)]
)
@pytest.mark.parametrize(
    "fault",
    [
        "missing",
        "invalid",
        *(pytest.param(fault, marks=pytest.mark.long) for fault in ("twice", "encrypted", "version")),
    ],
)
@pytest.mark.parametrize("name", OBJECTS)
def test_agent_has_a_lock_or_the_error_that_stops_it(
    tmp_path: Path, target: str, fault: str, name: str
) -> None:
    shop = build_shop(tmp_path, target)
    damage(shop.objects, name, fault)
    result = shop.run("render", "--offline", "-o", "json")
    locks = list(tmp_path.rglob("revision.lock.yaml"))
    if (name, fault) == ("Agent-clerk", "missing"):
        assert (result.status, locks) == (0, [])
    elif fault == "missing" and target != "ateapi/v1":
        assert (result.status, len(locks)) == (0, 1)
        assert shop.run("check", "--offline").status == 0
    else:
        assert (result.status, locks, len({error["message"] for error in result.errors})) == (1, [], 1)
        (agent,) = Project.open(tmp_path).check().agents
        assert {found.message for found in agent.diagnostics if found.is_error} == {
            result.errors[0]["message"]
        }


def test_lock_names_shared_objects_with_their_namespace(tmp_path: Path) -> None:
    lock = build_shop(tmp_path, "kagent/v1").lock()
    sandbox = lock["sandboxes"]["/"]
    assert {"hub/header", "hub/endpoint"} <= lock["configMaps"].keys()
    assert sandbox["reaches"]["https://models.example.com:443"]["api-key"]["secret"] == "hub/llm/key"
    assert sandbox["neededBy"]["https://models.example.com:443"] == "ModelConfig/hub/summarizer"


def test_local_run_does_not_take_a_shared_secret_for_one_of_its_own(tmp_path: Path) -> None:
    build_shop(tmp_path, "kagent/v1").lock()
    errors = [found for found in Project.open(tmp_path).preview().diagnostics if found.is_error]
    assert [(error.reason.value, error.field) for error in errors] == [
        ("CredentialUnsupported", "spec.apiKeySecret")
    ]


def test_name_cannot_pass_for_an_object_of_another_namespace(tmp_path: Path) -> None:
    shop = build_shop(tmp_path, "kagent/v1")
    shop.objects["AgentTemplate-aide"]["spec"]["modelConfig"] = {"name": "hub/summarizer"}
    assert shop.errors() == [("ModelConfigNotFound", "spec.modelConfig.name")]


def test_naming_the_own_namespace_changes_no_lock(tmp_path: Path) -> None:
    shop = Shop(tmp_path)
    before = shop.lock()
    shop.inline["modelConfig"]["namespace"] = "shop"
    assert shop.lock() == before


def half_migrate(root: Path) -> Shop:
    """Build a project with the Agent `clerk` and the ModelConfig `model` in both API groups."""
    shop = Shop(root)
    shop.config["target"] = "kagent/v1"
    shop.objects = {f"new-{name}": manifest for name, manifest in shop.objects.items()}
    shop.add("ModelConfig", "model", OLD, **shop.model | {"model": "old-model"})
    shop.add(
        "Agent",
        "clerk",
        OLD,
        type="Declarative",
        declarative={"modelConfig": "model", "systemMessage": "Help."},
    )
    return shop


def test_each_api_group_has_its_own_names(tmp_path: Path) -> None:
    shop = half_migrate(tmp_path)
    assert shop.lock()["models"]["model"]["model"] == "gpt"
    assert "old-model" in (tmp_path / "rendered/shop/agent/clerk/revision.lock.yaml").read_text()
    shop.objects["ModelConfig-model"]["spec"]["model"] = "edited"
    (stale,) = shop.run("check", "-o", "json").errors
    assert stale["object"]["apiVersion"] == OLD


def test_older_namesake_cannot_declare_an_agent_silently(tmp_path: Path) -> None:
    shop = half_migrate(tmp_path)
    shop.add("Harness", "runtime", OLD, python={})
    assert shop.errors() == [("CapabilityUnsupported", "apiVersion")]


def test_two_agents_cannot_share_a_lock(tmp_path: Path) -> None:
    shop = half_migrate(tmp_path)
    shop.objects["new-Harness-runtime"]["metadata"]["name"] = shop.agent["harnessRef"]["name"] = "agent"
    assert shop.errors() == [("NameInvalid", "metadata.name")] * 2


def test_template_that_no_agent_names_is_unused(tmp_path: Path) -> None:
    shop = Shop(tmp_path)
    shop.add_template("stray")
    assert [error["reason"] for error in shop.run("render", "--strict", "-o", "json").errors] == [
        "TemplateUnused"
    ]


def test_name_that_no_cluster_can_have_is_an_error_at_the_reference(tmp_path: Path) -> None:
    shop = Shop(tmp_path)
    shop.config["target"] = "kagent/v1"
    shop.agent["harnessRef"]["name"], shop.inline["modelConfig"]["name"] = "Runtime", "llama3:8b"
    assert {reason for reason, _ in shop.errors()} == {"HarnessNotFound", "ModelConfigNotFound"}


def test_invalid_pin_stops_an_older_agent(tmp_path: Path) -> None:
    shop = half_migrate(tmp_path)
    shop.objects["Agent-clerk"]["spec"]["declarative"]["tools"] = [{"mcpServer": SERVER}]
    (tmp_path / ".kagent/tools/shop").mkdir(parents=True)
    (tmp_path / ".kagent/tools/shop/orders.yaml").write_text("kind: ToolPin")
    assert shop.run("render", "--keep-going").err.count("[ToolPinInvalid]") == 1
    assert [path.parts[-3] for path in tmp_path.rglob("revision.lock.yaml")] == ["runtime"]


def test_summarizer_with_its_own_key_for_the_same_provider(tmp_path: Path) -> None:
    shop = Shop(tmp_path)
    own: dict[str, Any] = {"apiKeySecret": "other", "openAI": {"baseUrl": "https://models.example.com"}}
    shop.add("ModelConfig", "small", **shop.model | own)
    summarizer = {"modelConfigRef": {"name": "small"}}
    shop.harness["kagent"] = {"compaction": {"compactionInterval": 3, "summarizer": summarizer}}
    config, reaches = shop.document(), shop.lock()["sandboxes"]["/"]["reaches"]
    header = reaches["https://models.example.com:443"]["authorization"]
    assert header["secret"] == "other/key"
    assert header["env"] == config["compaction"]["model"]["key_variable"] != config["model"]["key_variable"]
    shop.config["target"] = "kagent/v1"
    shop.add("ConfigMap", "llm", wrong="")
    shop.objects["ConfigMap-llm"]["kind"] = "Secret"
    assert "Secret `llm` in the repository has no key `key`" in shop.run("render").err
