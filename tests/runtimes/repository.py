"""Build and render manifests for the runtime tests."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

from tests.running import run
from tests.runtimes.environments import Secrets, actor_environments

_ZEROS = "0" * 64
CONFIG = f"""\
apiVersion: render.kagent.dev/v1alpha1
kind: RenderConfig
spec:
  target: ate.dev/v1alpha1
  substrate:
    workerPool: pool
    snapshotLocation: s3://snapshots/team
    pauseImage: registry.example.com/pause@sha256:{_ZEROS}
"""
_HARNESS = f"""\
apiVersion: kagent.dev/v1alpha2
kind: Harness
metadata: {{{{namespace: team, name: runtime}}}}
spec:
  {{variant}}: {{{{}}}}
  workload: {{{{image: "registry.example.com/runtime@sha256:{_ZEROS}"}}}}
  allowedAgentTemplates: {{{{selector: {{{{}}}}}}}}
"""
ROOT = "lead-runtime"
"""The KAGENT_NAME of the root boundary."""


def harness(variant: str) -> str:
    return _HARNESS.format(variant=variant)


def mcp_server(url: str, name: str, spec: str = "") -> str:
    more = "".join(f"  {line}\n" for line in spec.splitlines())
    return (
        "apiVersion: kagent.dev/v1alpha2\nkind: RemoteMCPServer\n"
        f"metadata: {{namespace: team, name: {name}}}\nspec:\n  description: d\n  url: {url}\n{more}"
    )


def template(
    name: str, prompt: str, tools: str = "", llm: str = "model", skills: tuple[str, ...] = ()
) -> str:
    used = ", ".join(
        f"{{name: {skill}, source: {{bucket: {{s3: {{bucket: agent-content, key: skills/{skill}.zip,"
        " versionId: v1}}}}"
        for skill in skills
    )
    return (
        f"apiVersion: kagent.dev/v1alpha2\nkind: AgentTemplate\nmetadata: {{namespace: team, name: {name}}}\n"
        f"spec:\n  modelConfig: {{name: {llm}}}\n  systemPrompt: {yaml_string(prompt)}\n"
        f"  tools: [{tools}]\n  skills: [{used}]\n  harnesses: {{include: [{{name: runtime}}]}}\n"
    )


def yaml_string(text: str) -> str:
    return json.dumps(text, ensure_ascii=False).replace("\u2028", "\\u2028")


def mcp_binding(server: str, *tools: str) -> str:
    return f"{{mcp: {{server: {{kind: RemoteMCPServer, name: {server}}}, tools: {json.dumps(tools)}}}}}"


def agent_binding(name: str, of: str, description: str = "Helps.", isolation: str = "Shared") -> str:
    return (
        f"{{agent: {{name: {name}, description: {yaml_string(description)}, isolation: {isolation},"
        f" templateRef: {{name: {of}}}}}}}"
    )


def render_manifests(directory: Path, variant: str, secrets: Secrets, *manifests: str) -> dict[str, str]:
    """Render manifests for a variant and return the environment of the root template `lead`."""
    source = directory / "source"
    source.mkdir()
    (source / "kagent-render.yaml").write_text(CONFIG)
    (source / "manifests.yaml").write_text("---\n".join((harness(variant), *manifests)))
    return render_repository(directory, source, secrets)[ROOT]


def render_repository(directory: Path, source: Path, secrets: Secrets) -> dict[str, dict[str, str]]:
    """Render a copy of `source` and return each boundary's environment, keyed by KAGENT_NAME."""
    root = directory / "repository"
    shutil.copytree(source, root)
    # Do not use `--offline`, which would also block the test servers' sockets in this process.
    done = run("render", "-o", "json", cwd=root)
    assert done.status == 0, done.out
    return actor_environments(root, secrets)
