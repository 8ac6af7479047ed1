"""Builders for every kind of manifest that a pair can depend on.

The builders write the proposal's API, and `to_kagent_v1` converts their results to that of kagent 1.0.
"""

from __future__ import annotations

import copy
from typing import Any, Final

from tests.sample_manifests import build_manifest

Manifest = dict[str, Any]

PROPOSAL_API: Final = "kagent.dev/v1alpha2"
KAGENT_API: Final = "api.kagent.dev/v1alpha3"
S3_OBJECT: Final = {"bucket": "agent-content", "key": "plugins/practices.zip", "versionId": "one"}
S3_ENDPOINT: Final = "https://s3.example.com"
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


def harness(name: str, namespace: str = "team", env: list[Any] | None = None) -> Manifest:
    """Build a Harness that admits every template in its namespace."""
    spec: dict[str, Any] = {
        "python": {},
        "workload": {"image": IMAGE},
        "allowedAgentTemplates": {"selector": {}},
    }
    if env:
        spec["env"] = env
    return build_manifest(PROPOSAL_API, "Harness", name, namespace, spec=spec)


def template(name: str, harnesses: list[str], namespace: str = "team", **spec: Any) -> Manifest:
    """Build an AgentTemplate that runs on `harnesses`."""
    content: dict[str, Any] = {"modelConfig": {"name": "model"}, **spec}
    content["harnesses"] = {"include": [{"name": one} for one in harnesses]}
    return build_manifest(
        PROPOSAL_API, "AgentTemplate", name, namespace, spec=content, labels={"tier": "one"}
    )


def model(provider: str, name: str = "model", namespace: str = "team") -> Manifest:
    """Build a ModelConfig for `provider`."""
    spec = {"model": f"{name}-1", "provider": provider, **copy.deepcopy(PROVIDERS[provider])}
    return build_manifest(PROPOSAL_API, "ModelConfig", name, namespace, spec=spec)


def server(name: str, namespace: str = "team", **spec: Any) -> Manifest:
    """Build a RemoteMCPServer whose URL is derived from its name."""
    content = {"description": name, "url": f"https://{name}.example.com/mcp", **spec}
    return build_manifest(PROPOSAL_API, "RemoteMCPServer", name, namespace, spec=content)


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


def plugin() -> dict[str, Any]:
    """Select a skill from the example plugin."""
    return {"source": {"bucket": {"s3": dict(S3_OBJECT)}}, "skills": ["code-review"]}


def to_kagent_v1(manifests: list[Manifest]) -> list[Manifest]:
    """Return manifests that define the same agents in the API of kagent 1.0."""
    converted = []
    for manifest in map(copy.deepcopy, manifests):
        converted.append(manifest)
        if manifest["apiVersion"] == PROPOSAL_API:
            manifest["apiVersion"] = KAGENT_API
        if manifest["kind"] == "Harness":
            _convert_harness(manifest["spec"])
        if manifest["kind"] == "AgentTemplate":
            _convert_template(manifest)
            name, namespace = manifest["metadata"]["name"], manifest["metadata"]["namespace"]
            # The Agent takes the name of its template, so the template can run on only one Harness.
            (harness_ref,) = manifest["spec"].pop("harnesses")["include"]
            spec = {"template": {"ref": {"name": name}}, "harnessRef": harness_ref}
            converted.append(build_manifest(KAGENT_API, "Agent", name, namespace, spec=spec))
    return converted


def _convert_harness(spec: dict[str, Any]) -> None:
    del spec["allowedAgentTemplates"]
    spec["kagent"] = spec.pop("python")
    spec["substrate"] = {
        "workerPoolRef": {"name": "own-pool"},
        "snapshotPolicy": {"location": "s3://snapshots/own"},
    }
    if "env" in spec:  # This API has no `credentialRef`.
        spec["env"] = [variable for variable in spec["env"] if "value" in variable]


def _convert_template(manifest: Manifest) -> None:
    dedicated = []
    for tool in manifest["spec"].get("tools", ()):
        if "agent" in tool:
            binding = tool["subAgent"] = tool.pop("agent")
            if binding.pop("isolation", None) == "Dedicated":
                dedicated.append(binding["name"])
    if dedicated:
        manifest["metadata"]["annotations"] = {"render.kagent.dev/dedicated": ",".join(dedicated)}
    for bundle in manifest["spec"].get("plugins", ()):
        bundle["source"]["bucket"]["s3"]["endpoint"] = S3_ENDPOINT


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
