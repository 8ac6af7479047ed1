"""Build and render the manifests of the runtime tests."""

from __future__ import annotations

from pathlib import Path

from tests.running import run
from tests.runtime.environments import name_loopback
from tests.runtime.repository import CONFIG, harness
from tests.sample_manifests import format_manifest

SECRETS = {("llm", "token"): "key-of-the-model", ("mcp", "token"): "Bearer key-of-the-server"}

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


def render(root: Path, *manifests: str, variant: str = "python") -> Path:
    """Render manifests for one engine of kagent-runtime."""
    (root / "kagent-render.yaml").write_text(CONFIG)
    (root / "agents.yaml").write_text(harness(variant) + name_loopback("".join(manifests)))
    done = run("render", "--offline", cwd=root)
    assert done.status == 0, done.err
    return root
