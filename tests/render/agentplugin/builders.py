"""Build CompiledAgent values directly, without running the compiler."""

from __future__ import annotations

from typing import Any

from kagent_render.agentplugin.model import (
    APPLIED,
    CompiledAgent,
    HermesManifest,
    ImageVolumes,
    PluginConfig,
    PluginImage,
    PluginStatus,
    PluginVariable,
    PluginVolume,
)
from kagent_render.common.diagnostics.model import ObjectRef
from kagent_render.common.formats.document import Document
from kagent_render.common.formats.json import json_digest
from kagent_render.common.formats.yaml_reader import read_yaml
from kagent_render.manifests.hub import (
    KUBEAGENTS_GROUP,
    AgentPlugin,
    PlatformAgent,
    PluginEnvVar,
)

NAMESPACE = "kubeagents-system"
AGENT = "platform-agent"
HASH = "0e" * 32
DATA = {"profile-default.overlay.yaml": "approvals:\n  mode: manual\n"}


def sourced(kind: str, name: str, namespace: str, spec: dict[str, Any]) -> dict[str, Any]:
    """Return the constructor arguments that all manifest objects share, with an empty document."""
    document = read_yaml(b"{}\n")[0]
    return {
        "ref": ObjectRef(f"{KUBEAGENTS_GROUP}/v1alpha1", kind, namespace, name),
        "spec": spec,
        "document": Document("agents.yaml", document.value, document.locator),
    }


def platform_agent(name: str = AGENT, namespace: str = NAMESPACE, **fields: Any) -> PlatformAgent:
    return PlatformAgent(
        **sourced("PlatformAgent", name, namespace, {"harness": {"clusterName": "c"}}), **fields
    )


def agent_plugin(
    name: str, *env: PluginEnvVar, image: str = "", namespace: str = NAMESPACE, **fields: Any
) -> AgentPlugin:
    image = image or f"registry.example.com/plugins/{name}:v1"
    spec = {"agentRef": AGENT, "image": image, **{key: str(value) for key, value in fields.items()}}
    return AgentPlugin(
        **sourced("AgentPlugin", name, namespace, spec), agent=AGENT, image=image, env=env, **fields
    )


def plugin_image(plugin: AgentPlugin, content: str = "1", **fields: Any) -> PluginImage:
    manifest = HermesManifest(plugin.name, "1.10", ("pubsub",), ("TOKEN",))
    return PluginImage(plugin.image, json_digest(content), **{"manifest": manifest, **fields})


def compiled_agent(
    *plugins: AgentPlugin, agent: PlatformAgent | None = None, **changes: Any
) -> CompiledAgent:
    """Build a compiled agent whose plugins are all Ready."""
    agent = agent or platform_agent()
    images = {plugin.image: plugin_image(plugin) for plugin in plugins}
    fields: dict[str, Any] = {
        "rendered": plugins,
        "image_volumes": ImageVolumes(True, "kubeVersion"),
        "data": DATA,
        "config_hash": HASH,
        "volumes": tuple(volume(plugin, images) for plugin in plugins),
        "env": tuple(
            PluginVariable(plugin, index, variable)
            for plugin in plugins
            for index, variable in enumerate(plugin.env)
        ),
        "statuses": tuple(PluginStatus(plugin, APPLIED) for plugin in plugins),
        "configured": tuple((plugin, PluginConfig()) for plugin in plugins),
        "images": images,
    }
    return CompiledAgent(agent, **{**fields, **changes})


def volume(plugin: AgentPlugin, images: dict[str, PluginImage]) -> PluginVolume:
    home = f"/opt/agent-plugins/{plugin.profile}" if plugin.profile else "/opt/data/plugins"
    reference = f"{plugin.image}@{images[plugin.image].digest}"
    policy = plugin.pull_policy or "IfNotPresent"
    return PluginVolume(plugin, f"plugin-{plugin.name}", reference, policy, f"{home}/{plugin.name}")
