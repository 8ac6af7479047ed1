"""A sample PlatformAgent lock."""

from __future__ import annotations

from kagent_render.agentplugin.lock import (
    AgentLock,
    LockedImageVolumes,
    LockedPlatformAgent,
    LockedPlugin,
    PluginSummary,
    seal_agent_lock,
)
from kagent_render.agentplugin.model import UPSTREAM, HermesManifest, PluginImage
from kagent_render.common.formats.json import json_digest, text_digest
from kagent_render.manifests.hub import IMAGE_VOLUMES_ANNOTATION, KUBEAGENTS_GROUP

AGENT_SPEC = {"harness": {"clusterName": "c"}, "deployment": {"replicas": 1}}
PLUGIN_SPEC = {"agentRef": "platform-agent", "image": "registry.example.com/p:v1", "config": "a: 1\n"}
MANIFEST = HermesManifest("pubsub", "1.10", ("zeta", "alpha"), ("TOKEN",))


def full_lock() -> AgentLock:
    """Build a lock that uses the optional fields and has unsorted lists."""
    return seal_agent_lock(
        AgentLock(
            namespace="team",
            summary=(PluginSummary("pubsub", "registry.example.com/pubsub:v1", "default"),),
            upstream=UPSTREAM,
            agent=LockedPlatformAgent(
                api_version=f"{KUBEAGENTS_GROUP}/v1alpha1",
                name="platform-agent",
                spec_digest=json_digest(AGENT_SPEC),
                annotations={IMAGE_VOLUMES_ANNOTATION: "true"},
            ),
            image_volumes=LockedImageVolumes(True, "kubeVersion", "1.35"),
            plugins=(
                plugin(
                    "stockout", profile="platform", image=image("stockout", note="its layers are private")
                ),
                plugin("pubsub", image=image("pubsub", manifest=MANIFEST)),
                plugin("my-plugin", phase="Degraded", reason="InvalidPluginName"),
            ),
            config={
                "profile-default.overlay.yaml": text_digest("o"),
                "managed.env": text_digest(""),
                "managed-config.yaml": text_digest("m"),
            },
            config_hash="0e" * 32,
            files={"status.yaml": text_digest("s"), "configmap.yaml": text_digest("c")},
        )
    )


def plugin(
    name: str,
    phase: str = "Ready",
    reason: str = "Applied",
    profile: str = "",
    image: PluginImage | None = None,
) -> LockedPlugin:
    return LockedPlugin(
        name=name,
        api_version=f"{KUBEAGENTS_GROUP}/v1alpha1",
        spec_digest=json_digest(PLUGIN_SPEC),
        config_digest=text_digest("a: 1\n"),
        phase=phase,
        reason=reason,
        profile=profile,
        image=image,
    )


def image(name: str, manifest: HermesManifest | None = None, note: str = "") -> PluginImage:
    return PluginImage(f"registry.example.com/{name}:v1", json_digest(name), manifest, note)
