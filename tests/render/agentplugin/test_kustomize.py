"""Apply rendered Components to the operator's objects with real kustomize."""

from __future__ import annotations

import copy
from typing import TYPE_CHECKING, Any

import pytest

from kagent_render.manifests.hub import AgentPlugin, PluginEnvVar
from tests.render.agentplugin.builders import (
    AGENT,
    HASH,
    NAMESPACE,
    agent_plugin,
    compiled_agent,
    platform_agent,
    plugin_image,
)
from tests.render.agentplugin.kustomized import by_identity, kustomize, unordered
from tests.render.agentplugin.operator_objects import config_map, workload

if TYPE_CHECKING:
    from pathlib import Path


pytestmark = pytest.mark.server

SECRET = {"secretKeyRef": {"name": "slack", "key": "token"}}
CONFIG_KEY = {"configMapKeyRef": {"name": "settings", "key": "salt", "optional": True}}
FIELD = {"fieldRef": {"fieldPath": "metadata.namespace"}}
KINDS = ["Deployment", "StatefulSet"]

FIRST = agent_plugin(
    "investigator",
    PluginEnvVar("SLACK_API_TOKEN", source=SECRET),
    PluginEnvVar("SESSION_KV_DB_PATH", source=FIELD),
    PluginEnvVar("SESSION_KV_SALT", source=CONFIG_KEY),
    profile="platform",
)
SECOND = agent_plugin(
    "pubsub",
    PluginEnvVar("SESSION_KV_API_KEY", "literal"),
    PluginEnvVar("HERMES_GATEWAY_PROFILE", "x"),
    PluginEnvVar("NOTHING"),
)
DATA = {
    "managed-config.yaml": "platforms:\n  pubsub:\n    enabled: true\n",
    "managed.env": "",
    "profile-default.overlay.yaml": "plugins:\n  enabled:\n  - pubsub\n",
}
COMPILED = compiled_agent(FIRST, SECOND, data=DATA)


def container(gateway: Any, name: str = AGENT) -> Any:
    containers = gateway["spec"]["template"]["spec"]["containers"]
    return next(found for found in containers if found["name"] == name)


def add_mount(gateway: Any, plugin: AgentPlugin, path: str) -> None:
    """Add a plugin's volume and mount to the operator's workload."""
    image = {
        "reference": f"{plugin.image}@{plugin_image(plugin).digest}",
        "pullPolicy": "IfNotPresent",
    }
    volume = f"plugin-{plugin.name}"
    gateway["spec"]["template"]["spec"]["volumes"].append({"name": volume, "image": image})
    mounts = container(gateway)["volumeMounts"]
    container(gateway)["volumeMounts"] = [*mounts, {"name": volume, "mountPath": path}]


def with_env(gateway: Any, *entries: dict[str, Any]) -> None:
    """Replace or add variables of the operator's workload."""
    names = {entry["name"] for entry in entries}
    kept = [entry for entry in container(gateway)["env"] if entry["name"] not in names]
    container(gateway)["env"] = [*kept, *entries]


def expected_gateway(kind: str, **identity: Any) -> Any:
    gateway = copy.deepcopy(workload(kind, **identity))
    add_mount(gateway, FIRST, "/opt/agent-plugins/platform/investigator")
    add_mount(gateway, SECOND, "/opt/data/plugins/pubsub")
    with_env(
        gateway,
        {"name": "SLACK_API_TOKEN", "valueFrom": SECRET},
        {"name": "SESSION_KV_DB_PATH", "valueFrom": FIELD},
        {"name": "SESSION_KV_SALT", "valueFrom": CONFIG_KEY},
        {"name": "SESSION_KV_API_KEY", "value": "literal"},
        {"name": "HERMES_GATEWAY_PROFILE", "value": "x"},
        {"name": "NOTHING"},
    )
    gateway["spec"]["template"]["metadata"]["annotations"]["kubeagents.x-k8s.io/config-hash"] = HASH
    return gateway


def expected_config_map(**identity: Any) -> Any:
    found = copy.deepcopy(config_map(**identity))
    found["data"].update(DATA)
    return found


@pytest.mark.parametrize("kind", KINDS)
def test_patches_add_plugins_and_keep_existing_fields(tmp_path: Path, kind: str) -> None:
    found = kustomize(tmp_path, [workload(kind), config_map()], COMPILED)
    assert found == by_identity([expected_gateway(kind), expected_config_map()])


def test_agent_without_plugins_gets_data_and_annotation(tmp_path: Path) -> None:
    expected = copy.deepcopy(workload())
    expected["spec"]["template"]["metadata"]["annotations"]["kubeagents.x-k8s.io/config-hash"] = HASH
    found = kustomize(tmp_path, [workload(), config_map()], compiled_agent(data=DATA))
    assert found == by_identity([expected, expected_config_map()])


def test_empty_patch_has_no_effect(tmp_path: Path) -> None:
    frozen = platform_agent(pod_annotations={"kubeagents.x-k8s.io/config-hash": "mine"})
    found = kustomize(tmp_path, [workload(), config_map()], compiled_agent(agent=frozen, data=DATA))
    assert found == by_identity([workload(), expected_config_map()])


@pytest.mark.parametrize("kind", KINDS)
def test_patches_are_idempotent(tmp_path: Path, kind: str) -> None:
    once = kustomize(tmp_path / "once", [workload(kind), config_map()], COMPILED)
    assert kustomize(tmp_path / "twice", list(once.values()), COMPILED) == once


@pytest.mark.parametrize("kind", KINDS)
def test_patches_match_objects_without_namespace(tmp_path: Path, kind: str) -> None:
    bare: dict[str, Any] = {"namespace": None}
    found = kustomize(tmp_path, [workload(kind, **bare), config_map(**bare)], COMPILED, namespace="elsewhere")
    there = {"namespace": "elsewhere"}
    assert found == by_identity([expected_gateway(kind, **there), expected_config_map(**there)])


@pytest.mark.parametrize(
    ("agent", "namespace"),
    [
        pytest.param("other-agent", NAMESPACE, id="another agent"),
        pytest.param(f"{AGENT}-2", NAMESPACE, id="a longer name"),
        pytest.param(f"my-{AGENT}", NAMESPACE, id="a name with a prefix"),
        pytest.param(AGENT, "other", id="another namespace"),
        pytest.param(AGENT, f"{NAMESPACE}-2", id="a longer namespace"),
        pytest.param(AGENT, "my-default", id="a namespace that ends with the default's name"),
    ],
)
def test_other_agents_are_not_patched(tmp_path: Path, agent: str, namespace: str) -> None:
    others = [
        workload(agent=agent, namespace=namespace),
        workload("StatefulSet", agent, namespace),
        config_map(agent, namespace),
    ]
    found = kustomize(tmp_path, [workload(), config_map(), *others], COMPILED)
    assert found == by_identity([expected_gateway("Deployment"), expected_config_map(), *others])


def test_dot_in_name_is_not_a_wildcard(tmp_path: Path) -> None:
    ours = compiled_agent(agent=platform_agent("a.b"), data=DATA)
    objects = [config_map(agent) for agent in ("a.b", "axb")]
    found = kustomize(tmp_path, objects, ours)
    assert found == by_identity([expected_config_map(agent="a.b"), config_map("axb")])


def test_two_components_can_be_combined(tmp_path: Path) -> None:
    other = compiled_agent(agent=platform_agent("second"), data=DATA, config_hash="ab" * 32)
    objects = [workload(), config_map(), config_map("second")]
    found = kustomize(tmp_path, objects, COMPILED, other)
    expected = [expected_gateway("Deployment"), expected_config_map(), expected_config_map(agent="second")]
    assert found == by_identity(expected)


ENTRIES: dict[str, tuple[PluginEnvVar, dict[str, Any]]] = {
    "text": (PluginEnvVar("A", "text"), {"value": "text"}),
    "empty text": (PluginEnvVar("A", ""), {"value": ""}),
    "nothing": (PluginEnvVar("A"), {}),
    "a Secret": (PluginEnvVar("A", source=SECRET), {"valueFrom": SECRET}),
    "another Secret": (
        PluginEnvVar("A", source={"secretKeyRef": {"name": "b", "key": "k", "optional": True}}),
        {"valueFrom": {"secretKeyRef": {"name": "b", "key": "k", "optional": True}}},
    ),
    "a ConfigMap": (PluginEnvVar("A", source=CONFIG_KEY), {"valueFrom": CONFIG_KEY}),
    "a field": (PluginEnvVar("A", source=FIELD), {"valueFrom": FIELD}),
    "a resource": (
        PluginEnvVar("A", source={"resourceFieldRef": {"resource": "limits.cpu", "divisor": "1"}}),
        {"valueFrom": {"resourceFieldRef": {"resource": "limits.cpu", "divisor": "1"}}},
    ),
    "a file": (
        PluginEnvVar(
            "A", source={"fileKeyRef": {"volumeName": "v", "path": "p", "key": "k", "optional": False}}
        ),
        {"valueFrom": {"fileKeyRef": {"volumeName": "v", "path": "p", "key": "k", "optional": False}}},
    ),
}


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize(("variable", "written"), ENTRIES.values(), ids=ENTRIES)
def test_variable_replaces_any_existing_definition(
    tmp_path: Path, kind: str, variable: PluginEnvVar, written: dict[str, Any]
) -> None:
    """Test all kinds of existing entry in one kustomize run, using a separate agent for each."""
    earlier: dict[str, list[dict[str, Any]]] = {
        f"agent-{number}": [{"name": "A", **before}] for number, (_, before) in enumerate(ENTRIES.values())
    }
    earlier["agent-none"] = []
    objects, agents, expected = [], [], []
    for agent, entries in earlier.items():
        before, after = (copy.deepcopy(workload(kind, agent)) for _ in range(2))
        container(before)["env"] = [*entries, {"name": "B", "value": "b"}]
        container(after)["env"] = [{"name": "A", **written}, {"name": "B", "value": "b"}]
        after["spec"]["template"]["metadata"]["annotations"]["kubeagents.x-k8s.io/config-hash"] = HASH
        plugin = agent_plugin("p", variable)
        agents.append(compiled_agent(plugin, agent=platform_agent(agent), volumes=()))
        objects.append(before)
        expected.append(after)
    assert kustomize(tmp_path, objects, *agents) == by_identity(expected)


# U+0085 is excluded, because kustomize writes it unescaped and then reads it as a line break.
TEXTS = {
    "shell variable": "home: ${HOME} $(HOME) $HOME $${HOME}\n",
    "a tab": "a:\tb\n\tc\n",
    "beyond the basic plane": "emoji: 😀\n𝒳: 1\n",
    "CRLF": "a: 1\r\nb: 2\r\n",
    "a lone CR": "a\rb",
    "a long line": "a: " + "word " * 40 + "end\n",
    "a long line without spaces": "a: " + "x" * 200 + "\n",
    "a leading space": " a\n  b\n",
    "trailing spaces": "a  \nb \n \n",
    "no line feed at the end": "a\nb",
    "trailing newlines": "a\nb\n\n\n",
    "only line feeds": "\n\n",
    "a document's end": "---\na: 1\n...\n",
    "a comment": "# a: b #c\n",
    "YAML 1.1 boolean": "off",
    "a number": "010",
    "a quote": "a: \"b\" 'c' \\n\n",
    "separators of Unicode": "a\u2028b\u2029c\n",
    "a byte order mark": "\ufeffa: 1\n",
    "a template": "{{ .Values.a }}\n",
    "a conflict marker": "<<<<<<< a\n=======\n>>>>>>> b\n",
}


def test_config_map_strings_are_preserved(tmp_path: Path) -> None:
    data = {f"profile-{number}.overlay.yaml": text for number, text in enumerate(TEXTS.values())}
    found = kustomize(tmp_path, [config_map()], compiled_agent(data=data))
    assert found["ConfigMap", NAMESPACE, f"{AGENT}-config"]["data"] == config_map()["data"] | data


def test_variable_strings_are_preserved(tmp_path: Path) -> None:
    variables = [PluginEnvVar(f"V{number}", text) for number, text in enumerate(TEXTS.values())]
    found = kustomize(tmp_path, [workload()], compiled_agent(agent_plugin("p", *variables)))
    env = container(found["Deployment", NAMESPACE, f"{AGENT}-gateway"])["env"]
    assert [entry for entry in env if entry["name"].startswith("V")] == unordered(
        [{"name": variable.name, "value": variable.value} for variable in variables]
    )
