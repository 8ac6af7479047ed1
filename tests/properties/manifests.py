"""Builders for every kind of manifest that a pair can depend on."""

from __future__ import annotations

import copy
from typing import Any, Final

from tests.sample_manifests import build_manifest

Manifest = dict[str, Any]

ZEROS: Final = "0" * 64
IMAGE: Final = f"registry.example.com/agent-runtime@sha256:{ZEROS}"
LLM: Final = {"apiKeySecret": "llm", "apiKeySecretKey": "token"}

PROVIDERS: Final[dict[str, dict[str, Any]]] = {
    "OpenAI": {**LLM, "openAI": {"organization": "org", "temperature": "0.5", "maxTokens": 100}},
    "Anthropic": {**LLM, "anthropic": {"baseUrl": "https://claude.example.com/v1", "topK": 3}},
    "AzureOpenAI": {
        **LLM,
        "azureOpenAI": {"azureEndpoint": "https://azure.example.com", "apiVersion": "2024-10-21"},
    },
    "Ollama": {"ollama": {"host": "ollama.team:11434", "options": {"temperature": "0.5"}}},
    "Gemini": {**LLM, "gemini": {"maxOutputTokens": 200}},
    "GeminiVertexAI": {"geminiVertexAI": {"projectID": "project", "location": "europe-west1"}},
    "AnthropicVertexAI": {"anthropicVertexAI": {"projectID": "project", "location": "global"}},
    "Bedrock": {"apiKeySecret": "aws", "bedrock": {"region": "eu-central-1", "readTimeout": 30}},
    "SAPAICore": {
        "apiKeySecret": "sap",
        "sapAICore": {"baseUrl": "https://sap.example.com", "authUrl": "https://login.example.com"},
    },
    "Foundry": {**LLM, "foundry": {"endpointFrom": {"name": "texts", "key": "foundry"}, "deployment": "d"}},
}
"""A valid ModelConfig spec for each provider, without `model` and `provider`."""

DEFAULTS: Final[dict[str, tuple[tuple[str, Any], ...]]] = {
    "openAI": (("apiFormat", "chatCompletions"),),
    "bedrock": (("promptCaching", False), ("cacheTTL", "5m")),
    "sapAICore": (("resourceGroup", "default"),),
    "foundry": (("apiVersion", "2024-10-21"),),
}
"""The defaults that an API server sets in each provider block."""


def providers() -> list[str]:
    """List the providers that kagent-runtime supports. It has no SAP AI Core client."""
    return sorted(PROVIDERS.keys() - {"SAPAICore"})


def harness(version: str, name: str, namespace: str = "team", env: list[Any] | None = None) -> Manifest:
    """Build a Harness that admits every template in its namespace."""
    spec: dict[str, Any] = {
        "python" if version == "v1alpha2" else "kagent": {},
        "workload": {"image": IMAGE},
        "allowedAgentTemplates": {"selector": {}},
    }
    if version == "v1alpha3":
        spec["substrate"] = {
            "workerPoolRef": {"name": "own-pool"},
            "snapshotPolicy": {"location": "s3://snapshots/own"},
        }
    if env:
        spec["env"] = env
    return build_manifest(f"kagent.dev/{version}", "Harness", name, namespace, spec=spec)


def template(version: str, name: str, harnesses: list[str], namespace: str = "team", **spec: Any) -> Manifest:
    """Build an AgentTemplate. `harnesses` applies only to v1alpha2."""
    content: dict[str, Any] = {"modelConfig": {"name": "model"}, **spec}
    if version == "v1alpha2":
        content["harnesses"] = {"include": [{"name": one} for one in harnesses]}
    return build_manifest(
        f"kagent.dev/{version}", "AgentTemplate", name, namespace, spec=content, labels={"tier": "one"}
    )


def model(version: str, provider: str, name: str = "model", namespace: str = "team") -> Manifest:
    """Build a ModelConfig for `provider`."""
    spec = {"model": f"{name}-1", "provider": provider, **copy.deepcopy(PROVIDERS[provider])}
    return build_manifest(f"kagent.dev/{version}", "ModelConfig", name, namespace, spec=spec)


def server(version: str, name: str, namespace: str = "team", **spec: Any) -> Manifest:
    """Build a RemoteMCPServer whose URL is derived from its name."""
    content = {"description": name, "url": f"https://{name}.example.com/mcp", **spec}
    return build_manifest(f"kagent.dev/{version}", "RemoteMCPServer", name, namespace, spec=content)


def agent(name: str, target: str, isolation: str | None = None) -> dict[str, Any]:
    """Build a binding to another template, Shared by default."""
    binding: dict[str, Any] = {
        "name": name,
        "description": f"asks {target}",
        "templateRef": {"name": target},
    }
    if isolation is not None:
        binding["isolation"] = isolation
    return {"agent": binding}


def mcp(name: str, *tools: str, kind: str = "RemoteMCPServer") -> dict[str, Any]:
    """Build a binding to the tools of an MCP server."""
    return {"mcp": {"server": {"kind": kind, "name": name}, "tools": list(tools)}}


def plugin(version: str) -> dict[str, Any]:
    """Select a skill from the example plugin."""
    return {"source": {"bucket": {"s3": plugin_object(version)}}, "skills": ["code-review"]}


def plugin_object(version: str) -> dict[str, str]:
    """Return the example plugin's S3 location. v1alpha3 requires an endpoint."""
    found = {"bucket": "agent-content", "key": "plugins/practices.zip", "versionId": "one"}
    return found if version == "v1alpha2" else {**found, "endpoint": "https://s3.example.com"}


def supporting(namespace: str = "team") -> list[Manifest]:
    """Build the ConfigMap and Secret that the other manifests reference."""
    texts = {
        "prompt": "Read this first.\n\nThen that: ${HOME} and $${HOME}.\n",
        "rules": "Mind {{ .AgentTemplateName }}'s äöü.",
        "foundry": "https://foundry.example.com\n",
        "agent": "tests/1.0",
    }
    return [
        build_manifest("v1", "ConfigMap", "texts", namespace, data=texts),
        build_manifest("v1", "Secret", "aws", namespace, data={"AWS_BEARER_TOKEN_BEDROCK": ""}),
    ]


HEADERS: Final = [
    {"name": "X-Plain", "value": "plain"},
    {"name": "User-Agent", "valueFrom": {"type": "ConfigMap", "name": "texts", "key": "agent"}},
    {"name": "Authorization", "valueFrom": {"type": "Secret", "name": "mcp", "key": "token"}},
]
"""A literal header, one from a ConfigMap and one from a Secret."""

ENV: Final[list[dict[str, Any]]] = [
    {"name": "LOG_LEVEL", "value": "debug"},
    {"name": "GREETING", "value": "a: b"},
    {
        "name": "EXTRA_TOKEN",
        "credentialRef": {
            "name": "extra",
            "key": "token",
            "url": "https://extra.example.com",
            "header": "X-Token",
        },
    },
]
