"""The examples are up to date and behave as their READMEs describe."""

from __future__ import annotations

import copy
import json
import re
import shutil
import subprocess
from os.path import relpath
from pathlib import Path
from typing import Any

import pytest
import yaml

from kagent_render.agentplugin.configmap import config_map_data
from kagent_render.manifests.decoding import decode_documents
from tests.render.agentplugin.kustomized import by_identity
from tests.render.team import edit
from tests.running import run, tree
from tests.sample_manifests import documents
from tests.support import REPOSITORY, find_program, require_checkout

EXAMPLES = REPOSITORY / "examples"
VARIANTS = EXAMPLES / "variants"
PLUGINS = EXAMPLES / "plugins"
ROOTS = sorted(path.parent for path in EXAMPLES.rglob("kagent-render.yaml"))
SHARED = {"summarizer", "assessor"}
BUILT_BY_KUSTOMIZE = [
    EXAMPLES / name for name in ("environments/production", "environments/staging", "teams")
]


@pytest.mark.usefixtures("fresh_cache")
@pytest.mark.parametrize(
    "root",
    [pytest.param(root, marks=pytest.mark.oracle) if root in BUILT_BY_KUSTOMIZE else root for root in ROOTS],
    ids=lambda root: root.relative_to(EXAMPLES).as_posix(),
)
def test_example_is_up_to_date(root: Any) -> None:
    if root in BUILT_BY_KUSTOMIZE:
        find_program("kustomize")
    if root.parent.name == "environments":
        require_checkout()  # An overlay may use files outside its project only within a repository.
    result = run("check", "--frozen", cwd=root)
    assert result.status == 0, result.err


def test_the_same_templates_are_attached_to_all_three_runtimes() -> None:
    found = {path.name: (path / "agents.yaml").read_bytes() for path in VARIANTS.iterdir() if path.is_dir()}
    assert set(found) == {"python", "claude", "codex"}
    assert len(set(found.values())) == 1


def variables(variant: str, template: str) -> dict[str, Any]:
    """Parse the JSON variables of the root boundary's ActorTemplate."""
    directory = VARIANTS / variant / "rendered/release-team/runtime" / template / "actortemplates"
    for path in sorted(directory.iterdir()):
        manifest = yaml.safe_load(path.read_text())
        if "render.kagent.dev/binding-path" not in manifest["metadata"].get("annotations", {}):
            env = manifest["spec"]["containers"][0]["env"]
            return {
                entry["name"]: json.loads(entry["value"]) for entry in env if entry["name"].endswith("_JSON")
            }
    raise LookupError(template)


@pytest.mark.parametrize("variant", ["python", "claude", "codex"])
def test_variant_has_two_shared_agents_and_one_dedicated_agent(variant: str) -> None:
    found = variables(variant, "release-manager")
    config = found["KAGENT_CONFIG_JSON"]
    assert config.get("engine", "python") == variant
    assert {agent["name"] for agent in config["sub_agents"]} == SHARED
    urls = [tool["params"]["url"] for tool in config["http_tools"]]
    assert "http://127.0.0.1:8082/mcp/reviewer" in urls
    assert len(tree(VARIANTS / variant / "rendered/release-team/runtime/release-manager/actortemplates")) == 2


GATEWAY = Path(__file__).with_name("gateway")
"""The objects that the operator creates for the example's agent, without plugins."""

MOUNTS = [
    "/opt/data/plugins/pubsubadapter",
    "/opt/data/plugins/runbooks",
    "/opt/agent-plugins/platform/stockoutinvestigator",
]


def manifest(*path: str) -> Any:
    """Read a manifest from the plugins example."""
    return yaml.safe_load(PLUGINS.joinpath(*path).read_text())


def gateway_with_plugins() -> Any:
    """Build the expected Deployment independently of the compiler."""
    deployment = copy.deepcopy(yaml.safe_load((GATEWAY / "deployment.yaml").read_text()))
    template = deployment["spec"]["template"]
    container = template["spec"]["containers"][0]
    for directory in MOUNTS:
        name = directory.rpartition("/")[2]
        plugin = manifest("plugins", f"{name}.yaml")["spec"]
        container["volumeMounts"].append({"name": f"plugin-{name}", "mountPath": directory})
        container["env"] += plugin.get("env", [])
        image = {"reference": plugin["image"], "pullPolicy": "IfNotPresent"}
        template["spec"]["volumes"].append({"name": f"plugin-{name}", "image": image})
    return deployment


def test_component_adds_the_plugins_to_the_operator_objects(tmp_path: Path) -> None:
    root = shutil.copytree(PLUGINS, tmp_path / "plugins")
    edit(root / "kagent-render.yaml", "pluginTarget: operator", "pluginTarget: kustomize")
    for path in (root / "plugins").iterdir():  # The Component leaves `platforms` to the user's ConfigMap.
        path.write_text(re.sub(r"(?m)^    platforms:\n(      .*\n)+", "", path.read_text()))
    assert run("render", "--offline", cwd=root).status == 0
    component = str(root / "rendered/kubeagents-system/_agentplugins/platform-agent")
    overlay = shutil.copytree(GATEWAY, tmp_path / "gateway")
    listed = {"resources": ["configmap.yaml", "deployment.yaml"], "components": [relpath(component, overlay)]}
    (overlay / "kustomization.yaml").write_text(yaml.safe_dump(listed))
    command = [find_program("kubectl"), "kustomize", str(overlay)]
    result = subprocess.run(command, capture_output=True, check=True)
    built = {found["kind"]: found for found in yaml.safe_load_all(result.stdout)}
    trigger = "kubeagents.x-k8s.io/config-hash"
    patch = manifest(component, "gateway.yaml")["spec"]["template"]["metadata"]["annotations"]
    expected = gateway_with_plugins()
    expected["spec"]["template"]["metadata"]["annotations"][trigger] = patch[trigger]
    assert by_identity([built["Deployment"]]) == by_identity([expected])
    before = yaml.safe_load((GATEWAY / "configmap.yaml").read_text())["data"]
    assert built["ConfigMap"]["data"] == {**before, **manifest(component, "configmap.yaml")["data"]}
    assert built["ConfigMap"]["data"]["managed-config.yaml"] == before["managed-config.yaml"]


def test_example_config_map_matches_an_agent_without_plugins() -> None:
    text = (PLUGINS / "agents" / "platform-agent.yaml").read_text()
    (agent,) = decode_documents(documents(text))[0].platform_agents.values()
    shown = yaml.safe_load((GATEWAY / "configmap.yaml").read_text())["data"]
    assert shown.pop("leader_elect.py").startswith("#")
    del shown["managed.env"]
    del shown["managed-config.yaml"]
    assert shown == config_map_data(agent, [])
