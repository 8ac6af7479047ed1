"""A repository that uses every kind of input, and edits that must change its output."""

from __future__ import annotations

import copy
from typing import TYPE_CHECKING, Any, Final

from tests.properties import manifests as make
from tests.properties.repositories import CONFIG

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.properties.manifests import Manifest


def objects() -> list[Manifest]:
    """Return the manifests of two namespaces, one per API version."""
    return edited(lambda _manifests: None)


def _namespace(name: str, provider: str) -> list[Manifest]:
    return [
        make.harness("runtime", name, make.ENV),
        make.model(provider, "model", name),
        make.server("headers", name, headersFrom=make.HEADERS),
        make.template(
            "lead",
            ["runtime"],
            name,
            systemPrompt='{{ include "texts/rules" }}',
            promptTemplate={"dataSources": [{"name": "texts"}]},
            tools=[
                make.mcp("headers", "b", "a"),
                make.agent("one", "helper"),
                make.agent("two", "critic", "Dedicated"),
            ],
            plugins=[make.plugin()],
        ),
        make.template("helper", ["runtime"], name, tools=[make.agent("three", "critic", "Dedicated")]),
        make.template("critic", ["runtime"], name, systemPrompt="Zweifle – ständig.\n"),
        *make.supporting(name),
    ]


def _set(kind: str, name: str, *steps: str | int, to: object) -> Callable[[list[Manifest]], None]:
    """Return an edit that sets one field of the named object in both namespaces."""

    def edit(manifests: list[Manifest]) -> None:
        for manifest in manifests:
            if manifest["kind"] == kind and manifest["metadata"]["name"] == name:
                value: Any = manifest
                for step in steps[:-1]:
                    value = value[step]
                value[steps[-1]] = to

    return edit


RELATED: Final[dict[str, Callable[[list[Manifest]], None]]] = {
    "the key of a credential": _set(
        "Harness", "runtime", "spec", "env", -1, "credentialRef", "key", to="other"
    ),
    "an optional credential": _set(
        "Harness", "runtime", "spec", "env", -1, "credentialRef", "optional", to=True
    ),
    "a prompt in a ConfigMap": _set("ConfigMap", "texts", "data", "rules", to="Other."),
    "a header in a ConfigMap": _set("ConfigMap", "texts", "data", "agent", to="other/1"),
    "a prompt": _set("AgentTemplate", "critic", "spec", "systemPrompt", to="Other."),
    "templating disabled": _set("AgentTemplate", "lead", "spec", "promptTemplate", to=None),
    "a description": _set("AgentTemplate", "helper", "spec", "description", to="Other."),
    "a label": _set("AgentTemplate", "helper", "metadata", "labels", "tier", to="two"),
    "the tools of a server": _set("AgentTemplate", "lead", "spec", "tools", 0, "mcp", "tools", to=["a"]),
    "the order of tools": _set("AgentTemplate", "lead", "spec", "tools", 0, "mcp", "tools", to=["a", "b"]),
    "the name of a binding": _set("AgentTemplate", "lead", "spec", "tools", 1, "agent", "name", to="other"),
    "the description of a binding": _set(
        "AgentTemplate", "lead", "spec", "tools", 1, "agent", "description", to="Other."
    ),
    "an isolation": _set("AgentTemplate", "lead", "spec", "tools", 1, "agent", "isolation", to="Dedicated"),
    "the target of a binding": _set(
        "AgentTemplate", "lead", "spec", "tools", 2, "agent", "templateRef", "name", to="helper"
    ),
    "a selection of skills": _set(
        "AgentTemplate", "lead", "spec", "plugins", 0, "skills", to=["commit-messages"]
    ),
    "a model": _set("ModelConfig", "model", "spec", "model", to="other"),
    "headers of a model": _set("ModelConfig", "model", "spec", "defaultHeaders", to={"X-A": "b"}),
    "an address": _set("RemoteMCPServer", "headers", "spec", "url", to="https://other.example.com/mcp"),
    "a protocol": _set("RemoteMCPServer", "headers", "spec", "protocol", to="SSE"),
    "a time-out": _set("RemoteMCPServer", "headers", "spec", "timeout", to="7s"),
    "a header": _set("RemoteMCPServer", "headers", "spec", "headersFrom", 0, "value", to="other"),
    "the key of a header": _set(
        "RemoteMCPServer", "headers", "spec", "headersFrom", 2, "valueFrom", "key", to="other"
    ),
    "a variable": _set("Harness", "runtime", "spec", "env", 0, "value", to="other"),
    "the name of a variable": _set("Harness", "runtime", "spec", "env", 0, "name", to="OTHER"),
    "an image": _set(
        "Harness", "runtime", "spec", "workload", "image", to=f"registry.example.com/x@sha256:{make.ZEROS}"
    ),
}
"""Edits that each change an input of at least one pair."""

RELATED_SETTINGS: Final[dict[str, dict[str, Any]]] = {
    "tools": {"subAgents": {"url": "https://other:1"}},
    "region": {"artifacts": {"s3": {"region": "eu-west-1"}}},
    "endpoint": {"artifacts": {"s3": {"region": "eu-central-1", "endpoint": "https://other.example.com"}}},
    **{
        field: {"substrate": {**CONFIG["spec"]["substrate"], field: value}}
        for field, value in {
            "workerPool": "other",
            "snapshotLocation": "s3://other/x",
            "workerPoolNamespace": "other",
            "resources": {"cpu": 2},
            "snapshots": "files",
            "probeTimeoutSeconds": 45,
        }.items()
    },
}
"""A changed value for each RenderConfig setting that affects the output."""


def edited(edit: Callable[[list[Manifest]], None]) -> list[Manifest]:
    """Return a copy of the manifests with `edit` applied."""
    team = copy.deepcopy(_namespace("team", "OpenAI"))
    other = copy.deepcopy(_namespace("other", "Bedrock"))
    edit([*team, *other])
    return [*team, *make.to_kagent_v1(other)]
