"""Tests for the exact contents of a PlatformAgent's rendered files."""

from __future__ import annotations

import pytest
import yaml

from kagent_render.manifests.hub import PluginEnvVar
from tests.render.agentplugin.agents import compile_plugins
from tests.render.agentplugin.builders import (
    agent_plugin,
    compiled_agent,
    platform_agent,
    plugin_image,
    volume,
)
from tests.render.agentplugin.kustomized import files_of

SECRET = {"secretKeyRef": {"name": "slack", "key": "token"}}
PLUGIN = agent_plugin(
    "stockout",
    PluginEnvVar("SLACK_API_TOKEN", source=SECRET),
    PluginEnvVar("HOME", "/opt/home"),
    PluginEnvVar("EMPTY"),
    PluginEnvVar("off", ""),
    profile="platform",
    pull_policy="Always",
)

KUSTOMIZATION = r"""# Written by kagent-render: edits are replaced.
# The changes that the kube-agents operator would make for
# PlatformAgent kubeagents-system/platform-agent and its plugins.
# If the operator manages this agent, set `spec.pluginTarget: operator` instead.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: configmap.yaml
    target:
      version: v1
      kind: ConfigMap
      name: platform-agent-config
      namespace: kubeagents-system|default
  - path: gateway.yaml
    target:
      group: apps
      version: v1
      kind: Deployment|StatefulSet
      name: platform-agent-gateway
      namespace: kubeagents-system|default
"""

CONFIG_MAP = """apiVersion: v1
kind: ConfigMap
metadata:
  name: platform-agent-config
data:
  profile-default.overlay.yaml: |
    approvals:
      mode: manual
"""

GATEWAY_START = f"""apiVersion: apps/v1
kind: Deployment
metadata:
  name: platform-agent-gateway
spec:
  template:
    metadata:
      annotations:
        kubeagents.x-k8s.io/config-hash: {"0e" * 32} # pragma: allowlist secret
"""

GATEWAY_POD = f"""    spec:
      containers:
        - name: platform-agent
          env:
            - name: SLACK_API_TOKEN
              value: null
              valueFrom:
                $patch: replace
                secretKeyRef:
                  name: slack
                  key: token
            - name: HOME
              value: /opt/home
              valueFrom: null
            - name: EMPTY
              value: null
              valueFrom: null
            - name: "off"
              value: ""
              valueFrom: null
          volumeMounts:
            - name: plugin-stockout
              mountPath: /opt/agent-plugins/platform/stockout
      volumes:
        - name: plugin-stockout
          image:
            reference: registry.example.com/plugins/stockout:v1@{plugin_image(PLUGIN).digest}
            pullPolicy: Always
"""

EMPTY_GATEWAY_PATCH = """apiVersion: apps/v1
kind: Deployment
metadata:
  name: platform-agent-gateway
"""


@pytest.mark.parametrize(
    ("file", "expected"),
    [
        ("kustomization.yaml", KUSTOMIZATION),
        ("configmap.yaml", CONFIG_MAP),
        ("gateway.yaml", GATEWAY_START + GATEWAY_POD),
    ],
)
def test_files_with_one_plugin(file: str, expected: str) -> None:
    assert files_of(compiled_agent(PLUGIN))[file].decode() == expected


@pytest.mark.parametrize(
    ("file", "expected"),
    [
        ("kustomization.yaml", KUSTOMIZATION),
        ("configmap.yaml", CONFIG_MAP),
        ("gateway.yaml", GATEWAY_START),
    ],
)
def test_files_without_plugins(file: str, expected: str) -> None:
    assert files_of(compiled_agent())[file].decode() == expected


def test_every_plugin_change_alters_the_pod_template() -> None:
    agents = [
        compile_plugins(),
        compile_plugins(agent_plugin("p")),
        compile_plugins(agent_plugin("p", PluginEnvVar("A", "1"))),
        compile_plugins(agent_plugin("p", image="registry.example.com/other:v2")),
        compile_plugins(agent_plugin("p", pull_policy="Always")),
        compile_plugins(agent_plugin("p", profile="platform")),
        compile_plugins(agent_plugin("p", config="approvals: {mode: manual}")),
    ]
    templates = {str(yaml.safe_load(files_of(agent)["gateway.yaml"])["spec"]["template"]) for agent in agents}
    assert len(templates) == len(agents)


def test_file_names() -> None:
    names = {"kustomization.yaml", "configmap.yaml", "gateway.yaml", "revision.lock.yaml"}
    assert set(files_of(compiled_agent(PLUGIN))) == names


def test_user_config_hash_annotation_is_not_overwritten() -> None:
    frozen = platform_agent(pod_annotations={"kubeagents.x-k8s.io/config-hash": "mine"})
    other = platform_agent(pod_annotations={"example.com/a": "b"})
    assert files_of(compiled_agent(agent=frozen))["gateway.yaml"].decode() == EMPTY_GATEWAY_PATCH
    assert files_of(compiled_agent(agent=other))["gateway.yaml"].decode() == GATEWAY_START


def test_empty_image_reference_is_omitted() -> None:
    bare = volume(PLUGIN, {PLUGIN.image: plugin_image(PLUGIN)})
    changed = compiled_agent(PLUGIN, volumes=(type(bare)(PLUGIN, "plugin-stockout", "", "Never", "/p"),))
    pod = yaml.safe_load(files_of(changed)["gateway.yaml"])["spec"]["template"]["spec"]
    assert pod["volumes"] == [{"name": "plugin-stockout", "image": {"pullPolicy": "Never"}}]


def test_variables_are_patched_without_image_volumes() -> None:
    patch = yaml.safe_load(files_of(compiled_agent(PLUGIN, volumes=()))["gateway.yaml"])
    pod = patch["spec"]["template"]["spec"]
    assert list(pod) == ["containers"]
    assert list(pod["containers"][0]) == ["name", "env"]


@pytest.mark.parametrize(
    ("name", "namespace", "expected"),
    [
        ("a.b", "team", {"name": r"a\.b-gateway", "namespace": "team|default"}),
        ("a", "default", {"name": "a-gateway", "namespace": "default"}),
        ("a-1", "t-1", {"name": "a-1-gateway", "namespace": "t-1|default"}),
    ],
)
def test_patch_target_escapes_names(name: str, namespace: str, expected: dict[str, str]) -> None:
    compiled = compiled_agent(agent=platform_agent(name, namespace))
    _, gateway = yaml.safe_load(files_of(compiled)["kustomization.yaml"])["patches"]
    assert {key: gateway["target"][key] for key in ("name", "namespace")} == expected


def test_multiline_data_uses_literal_blocks() -> None:
    text = files_of(compiled_agent(data={"profile-platform.overlay.yaml": "a:\n  b: 1\n\nc: 2"}))
    assert "  profile-platform.overlay.yaml: |-\n    a:\n      b: 1\n\n    c: 2\n" in (
        text["configmap.yaml"].decode()
    )


@pytest.mark.parametrize(
    ("config", "variable", "annotated"),
    [
        ("a: ${HOME}\n", "x", ["configmap.yaml"]),
        ("a: $HOME\n", "${HOME}", ["gateway.yaml"]),
        ("a: b\n", "$(HOME)", []),
    ],
)
def test_flux_substitution_is_disabled_when_needed(config: str, variable: str, annotated: list[str]) -> None:
    plugin = agent_plugin("stockout", PluginEnvVar("A", variable))
    files = files_of(compiled_agent(plugin, data={"profile-default.overlay.yaml": config}))
    annotation = {"kustomize.toolkit.fluxcd.io/substitute": "disabled"}
    for name in ("configmap.yaml", "gateway.yaml"):
        found = yaml.safe_load(files[name])["metadata"].get("annotations")
        assert found == (annotation if name in annotated else None)
