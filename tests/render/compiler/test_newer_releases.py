"""Test the fields of kagent 1.1, and what a team can do about a release that we do not know yet."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
import yaml

from tests.git_repositories import commit_all
from tests.render.shop import SERVER, SUBSTRATE, Shop, sub_agent
from tests.render.team import edit
from tests.running import run
from tests.support import REPOSITORY


def list_risks(shop: Shop) -> set[str]:
    shop.lock()
    return {risk["rule"] for risk in shop.run("diff", "-o", "json").json["risks"]}


def test_harness_overrides_the_resources_and_pool_namespace_of_the_project(tmp_path: Path) -> None:
    shop = Shop(tmp_path)
    resources = {"cpu": "1500m", "memory": "3Gi"}
    shop.config["substrate"] = {"resources": resources, "workerPoolNamespace": "workers"}
    expected = shop.lock()["digests"]
    shop.config["substrate"] = {"resources": {"cpu": 4, "memory": "8Gi"}, "workerPoolNamespace": "other"}
    shop.harness["resources"] = resources
    shop.harness["substrate"] = SUBSTRATE | {"workerPoolRef": {"name": "pool", "namespace": "workers"}}
    lock = shop.lock()
    assert (lock["digests"], lock.get("settings")) == (expected, None)


def test_harness_of_the_default_api_sets_its_resources(tmp_path: Path) -> None:
    assert run("init", cwd=tmp_path).status == 0
    assert run("render", "--offline", cwd=tmp_path).status == 0
    commit_all(tmp_path)
    edit(tmp_path / "agents/python-runtime.yaml", "  python: {}", "  python: {}\n  resources: {memory: 4Gi}")
    assert run("render", "--offline", "--strict", cwd=tmp_path).status == 0
    template = tmp_path / "rendered/agent-team/python-runtime/assistant/actortemplates/_top.yaml"
    limits = yaml.safe_load(template.read_text())["spec"]["resources"]["limits"]
    assert limits == {"cpuMillicores": "1000", "memoryBytes": str(4 << 30)}
    assert re.search("resources.memory.*4Gi", run("diff", cwd=tmp_path).out)
    assert run("diff", "-o", "json", cwd=tmp_path).json["risks"] == []


def test_review_of_the_new_fields(tmp_path: Path) -> None:
    shop = Shop(tmp_path)
    shop.config["target"] = "kagent/v1"
    shop.add_template("aide")
    server, child = dict(SERVER), sub_agent("aide")
    child["subAgent"]["mode"] = "AsTool"
    shop.inline["tools"] = [{"mcp": {"server": server, "tools": ["track"]}}, child]
    assert shop.lock()["agents"]["/"]["tools"][1]["subAgent.mode"] == "AsTool"
    commit_all(tmp_path)
    del server["kind"]
    shop.harness["resources"] = {"memory": "4Gi"}
    assert list_risks(shop) == set()
    shop.harness["substrate"] = SUBSTRATE | {"workerPoolRef": {"name": "pool", "namespace": "workers"}}
    assert list_risks(shop) == {"setting"}


def test_lock_keeps_what_we_only_believe_that_kagent_ignores(tmp_path: Path) -> None:
    shop = Shop(tmp_path)
    shop.config["target"], shop.model["provider"], shop.server["timeout"] = "kagent/v1", "Anthropic", "77s"
    shop.harness["claude"] = shop.harness.pop("kagent")
    tools = ["track"]
    shop.inline["tools"] = [{"mcp": {"server": SERVER, "tools": tools}}]
    lock = shop.lock()
    assert lock["servers"]["orders"]["timeout"] == "77s"
    assert lock["agents"]["/"]["tools"] == [{"orders/*": "allowed", "mcp.tools": ["track"]}]
    commit_all(tmp_path)
    tools.append("refund")
    assert "ability" in list_risks(shop)


@pytest.mark.parametrize(
    "novelty", ["value", "version", pytest.param("in a build", marks=pytest.mark.oracle)]
)
def test_documented_procedure_for_a_manifest_that_we_refuse(tmp_path: Path, novelty: str) -> None:
    shop = Shop(tmp_path)
    shop.config["target"] = "kagent/v1"
    shop.add_template("aide")
    child = sub_agent("aide")
    shop.add(
        "Agent",
        "scout",
        harnessRef={"name": "runtime"},
        template={"inline": shop.inline | {"tools": [child]}},
    )
    (tmp_path / "newer").mkdir()
    scout = shop.objects["newer/scout"] = shop.objects.pop("Agent-scout")
    if novelty == "in a build":
        (tmp_path / "newer/kustomization.yaml").write_text("resources: [scout.yaml]\n")
        shop.config["entrypoints"] = [{"kustomize": "newer"}, {"directory": "."}]
    before = shop.lock()
    commit_all(tmp_path)

    if novelty == "version":
        scout["apiVersion"] = "api.kagent.dev/v1beta1"
    else:
        child["subAgent"]["mode"] = "Parallel"
    (error,) = shop.run("render", "-o", "json").errors
    page, anchor = re.findall(r"(docs/\S+\.md)#([\w-]+)", error["hint"])[0]
    section = (REPOSITORY / page).read_text().split(f"# {anchor.replace('-', ' ').capitalize()}\n")[1]
    shop.config |= yaml.safe_load(section.split("```")[1].removeprefix("yaml"))["spec"]
    shop.config.pop("entrypoints", None)
    assert (shop.lock(), shop.errors("check")) == (before, [])

    commit_all(tmp_path)
    shop.inline["systemPrompt"] = "Serve everybody."
    assert list_risks(shop) == set()
    child["subAgent"]["description"] = "Does more."
    assert list_risks(shop) == {"source"}


@pytest.mark.parametrize("target", ["kagent/v1", "ateapi/v1"])
def test_only_the_limits_of_kagent_lead_to_the_procedure(tmp_path: Path, target: str) -> None:
    shop = Shop(tmp_path)
    shop.config["target"] = target
    shop.inline["outputSchema"] = {"type": "object", "minProperties": 1}
    (error,) = shop.run("render", "-o", "json").errors
    assert ("#if-your-kagent-is-newer" in error["hint"]) == (target == "kagent/v1")
