"""Build PlatformAgents and plugins with source positions, and compile them."""

from __future__ import annotations

from typing import Any

import yaml

from kagent_render.agentplugin.compile import compile_agent
from kagent_render.agentplugin.configmap import config_map_data
from kagent_render.agentplugin.model import CompiledAgent, PluginImage, PullFailure
from kagent_render.common.formats.document import Document
from kagent_render.manifests.hub import KUBEAGENTS_GROUP, AgentPlugin, PlatformAgent, PluginEnvVar
from tests.sample_manifests import build_manifest, documents

NAMESPACE = "kubeagents-system"
AGENT = "platform-agent"
DIGEST = "sha256:" + "a" * 64

Images = dict[str, PluginImage | PullFailure]


def agent(name: str = AGENT, namespace: str = NAMESPACE, **values: Any) -> PlatformAgent:
    annotations = values.get("pod_annotations", {})
    spec = {"deployment": {"podAnnotations": dict(annotations)}}
    document = _document("PlatformAgent", name, namespace, spec)
    return PlatformAgent(document.ref, document.value["spec"], document, **values)


def plugin(name: str, of: str = AGENT, namespace: str = NAMESPACE, **values: Any) -> AgentPlugin:
    """Build a plugin for the agent `of`. Its image defaults to `registry.example.com/<name>:v1`."""
    image = values.pop("image", f"registry.example.com/{name}:v1")
    spec = {"agentRef": of, "image": image, "env": [_entry(entry) for entry in values.get("env", ())]}
    if values.get("profile"):
        spec["targetProfile"] = values["profile"]
    document = _document("AgentPlugin", name, namespace, spec)
    return AgentPlugin(document.ref, document.value["spec"], document, agent=of, image=image, **values)


def variables(**values: str) -> tuple[PluginEnvVar, ...]:
    return tuple(PluginEnvVar(name, value) for name, value in values.items())


def image(of: AgentPlugin, digest: str = DIGEST) -> Images:
    return {of.image: PluginImage(of.image, digest)}


def compile_plugins(
    *plugins: AgentPlugin,
    of: PlatformAgent | None = None,
    kube_version: str | None = "1.35",
    images: Images | None = None,
) -> CompiledAgent:
    """Compile an agent with `plugins`. By default, the cluster supports image volumes."""
    return compile_agent(of or agent(), plugins, kube_version, images or {})


def entries(result: CompiledAgent) -> dict[str, str]:
    """Return the operator's overlays with the patch applied."""
    return dict(sorted({**config_map_data(result.agent, ()), **result.data}.items()))


def overlay(result: CompiledAgent, profile: str) -> Any:
    """Return a profile's parsed overlay, or None if it has none."""
    text = entries(result).get(f"profile-{profile}.overlay.yaml")
    return None if text is None else yaml.safe_load(text)


def _document(kind: str, name: str, namespace: str, spec: Any) -> Document:
    value = build_manifest(f"{KUBEAGENTS_GROUP}/v1alpha1", kind, name, namespace, spec=spec)
    return documents(yaml.dump(value, Dumper=yaml.CSafeDumper, sort_keys=False))[0]


def _entry(entry: PluginEnvVar) -> dict[str, Any]:
    return {"name": entry.name, "value": entry.value, "valueFrom": entry.source}
