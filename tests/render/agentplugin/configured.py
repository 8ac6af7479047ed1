"""Parse AgentPlugins from manifest text, so that their configs have real source positions."""

from __future__ import annotations

import textwrap

from kagent_render.manifests.hub import AgentPlugin
from tests.sample_manifests import read_objects

HEAD = """\
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: AgentPlugin
metadata: {{namespace: team, name: {name}}}
spec:
  agentRef: agent
  image: registry.example.com/plugin:v1
"""
CONFIG_LINE = HEAD.count("\n") + 1
"""The line number of `config:` in the generated manifests."""


def parse_plugins(manifest: str, path: str = "plugins.yaml") -> list[AgentPlugin]:
    return [
        AgentPlugin(
            document.ref,
            document.value["spec"],
            document,
            agent="agent",
            image="registry.example.com/plugin:v1",
            config=document.value["spec"].get("config", ""),
            profile=document.value["spec"].get("targetProfile", ""),
        )
        for document in read_objects(path, manifest.encode())
        if document.ref.kind == "AgentPlugin"
    ]


def plugin_with_field(field: str, name: str = "plugin") -> AgentPlugin:
    """Build a plugin with the raw YAML `field` appended to its spec."""
    return parse_plugins(HEAD.format(name=name) + textwrap.indent(field, "  "), f"{name}.yaml")[0]


def plugin_with_config(config: str, name: str = "plugin", profile: str = "") -> AgentPlugin:
    """Build a plugin whose config is a literal block that starts on the line after CONFIG_LINE."""
    block = "config: |\n" + textwrap.indent(config, "  ") + "\n"
    return plugin_with_field(block + (f"targetProfile: {profile}\n" if profile else ""), name)
