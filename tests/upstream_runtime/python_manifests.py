"""Build and render manifests that use every feature of the python adapter."""

from __future__ import annotations

import json
from pathlib import Path

from kagent_render.compiler.capabilities import CAPABILITY_TYPES
from tests.running import run
from tests.sample_manifests import format_manifest
from tests.upstream_runtime.environments import name_loopback
from tests.upstream_runtime.repository import CONFIG, harness

SECRETS = {("llm", "token"): "key-of-the-model", ("mcp", "token"): "Bearer key-of-the-server"}

OPTIONS = {
    "temperature": 0.5,
    "top_p": 0.25,
    "frequency_penalty": 0.75,
    "presence_penalty": 1.0,
    "max_tokens": 99,
    "seed": 7,
    "n": 1,
    "reasoning_effort": "low",
}
"""The request parameters that the options in `_MODEL` should produce."""

_MODEL = """\
---
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata: {{namespace: team, name: {name}}}
spec:
  model: {name}
  apiKeySecret: llm
  apiKeySecretKey: token
  defaultHeaders: {{X-Model: {name}}}
  openAI:
    baseUrl: "{url}"
    temperature: "0.5"
    topP: "0.25"
    frequencyPenalty: "0.75"
    presencePenalty: "1"
    maxTokens: 99
    seed: 7
    "n": 1
    reasoningEffort: low
"""
_SERVER = """\
---
apiVersion: kagent.dev/v1alpha2
kind: RemoteMCPServer
metadata: {{namespace: team, name: {name}}}
spec:
  description: Serves.
  url: "{url}"
  protocol: {protocol}
  headersFrom:
  - {{name: X-Plain, value: plain-{name}}}
  - {{name: Authorization, valueFrom: {{type: Secret, name: mcp, key: token}}}}
"""
_TEMPLATE = """\
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {{namespace: team, name: {name}}}
spec:
  description: "{name} in general"
  modelConfig: {{name: {model}}}
  systemPrompt: "I am {name}"
  tools: [{tools}]
  skills: [{skills}]
  harnesses: {{include: [{{name: runtime}}]}}
"""


def manifest(kind: str, name: str, spec: str) -> str:
    return "---\n" + format_manifest("kagent.dev/v1alpha2", kind, name, spec)


def model(name: str, url: str) -> str:
    return _MODEL.format(name=name, url=url)


def server(name: str, url: str, protocol: str = "STREAMABLE_HTTP") -> str:
    return _SERVER.format(name=name, url=url, protocol=protocol)


def template(name: str, *tools: str, model: str = "gpt-lead", skills: str = "") -> str:
    return _TEMPLATE.format(name=name, model=model, tools=", ".join(tools), skills=skills)


def mcp(server: str, *tools: str) -> str:
    return f"{{mcp: {{server: {{kind: RemoteMCPServer, name: {server}}}, tools: [{', '.join(tools)}]}}}}"


def agent(name: str, of: str, isolation: str = "Shared") -> str:
    return (
        f"{{agent: {{name: {name}, description: {of} as {name}, isolation: {isolation},"
        f" templateRef: {{name: {of}}}}}}}"
    )


_OTHER_RUNTIME = f"""\
apiVersion: render.kagent.dev/v1alpha1
kind: CapabilityRecord
metadata: {{name: untested}}
spec:
  sameAs: kagent-adk-0.10.4
  images: ["sha256:{"0" * 64}"]
  capabilities: {json.dumps({name: {"value": "unproven"} for name in CAPABILITY_TYPES})}
"""


def render(root: Path, *manifests: str, variant: str = "python", allow_everything: bool = False) -> Path:
    """Render for kagent-runtime, or for a runtime whose capability record rejects nothing."""
    config = CONFIG
    if allow_everything:
        (root / "record.yaml").write_text(_OTHER_RUNTIME)
        config += "  capabilities: [record.yaml]\n"
    (root / "kagent-render.yaml").write_text(config)
    (root / "agents.yaml").write_text(harness(variant) + name_loopback("".join(manifests)))
    done = run("render", "--offline", cwd=root)
    assert done.status == 0, done.err
    return root
