"""The `init` command."""

from __future__ import annotations

import os
import shlex
import sys
from pathlib import Path

import click

from kagent_render.api.syntax import is_dns_label
from kagent_render.errors import RenderError
from kagent_render.git.repository import find_work_tree_root
from kagent_render.output.plan import attributes_text
from kagent_render.pipeline.plan import uses_config_maps
from kagent_render.pipeline.policy import needs_pause_image

TARGETS = {
    "ate.dev/v1alpha1": "ActorTemplate custom resources, for Substrate before v0.0.22",
    "ateapi/v1": "ActorTemplates in the Substrate gRPC API, for Substrate v0.4.0",
}
"""The description of each target. The first one is the default."""

_ZEROS = "0" * 64

_CONFIG = """\
apiVersion: render.kagent.dev/v1alpha1
kind: RenderConfig
spec:
  target: {target}
  substrate:
{substrate}"""

_WITH_PAUSE_IMAGE = """\
    # These values are placeholders and are not checked against a cluster. Set your WorkerPool,
    # your snapshot location, and the pause image of your nodes with its real digest.
    workerPool: default
    snapshotLocation: s3://agent-snapshots/{namespace}
    pauseImage: registry.k8s.io/pause@sha256:{zeros}
"""

_WITHOUT_PAUSE_IMAGE = """\
    # These values are placeholders. Set your WorkerPool and your snapshot location.
    workerPool: default
    snapshotLocation: s3://agent-snapshots/{namespace}
"""

_HARNESS = """\
# A Harness is a reusable runtime for agents. Replace the placeholder image and digest with yours.
# `kagent-render explain PAIR capabilities` shows which features the runtime supports.
apiVersion: kagent.dev/v1alpha2
kind: Harness
metadata:
  namespace: {namespace}
  name: python-runtime
spec:
  python: {{}}
  workload:
    image: registry.example.com/agent-runtime@sha256:{zeros}
  allowedAgentTemplates:
    selector:
      matchLabels:
        example.com/runtime: python
"""

_TEMPLATE = """\
# An AgentTemplate defines an agent's model, prompt and tools.
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata:
  namespace: {namespace}
  name: assistant
  labels:
    example.com/runtime: python
spec:
  description: Answers questions about the team's services.
  modelConfig:
    name: default-model
  systemPrompt: |
    You answer questions about the team's services.
    Say so when you do not know.
  harnesses:
    include:
    - name: python-runtime
---
# Create the Secret in your cluster, then set its name and key here.
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata:
  namespace: {namespace}
  name: default-model
spec:
  provider: OpenAI
  model: gpt-6.1-terra
  apiKeySecret: model-credentials
  apiKeySecretKey: token
"""

_FILES = {
    "kagent-render.yaml": _CONFIG,
    "agents/python-runtime.yaml": _HARNESS,
    "agents/assistant.yaml": _TEMPLATE,
}

_ATTRIBUTES = "rendered/.gitattributes"
"""The file that tells Git which output is generated and how to merge it. `render` updates it."""


@click.command()
@click.argument("path", default=".", type=click.Path(file_okay=False, path_type=Path), metavar="[PATH]")
@click.option("--target", type=click.Choice(list(TARGETS)), help="The Substrate API version to render for.")
@click.option(
    "--namespace", default="agent-team", show_default=True, help="The namespace of the example agent."
)
def command(path: Path, target: str | None, namespace: str) -> None:
    """Create a `kagent-render.yaml` and an example agent in PATH. Existing files are never overwritten."""
    if not is_dns_label(namespace):
        raise click.UsageError(f"`{namespace}` is not a valid namespace name")
    existing = [name for name in (*_FILES, _ATTRIBUTES) if os.path.lexists(path / name)]
    if existing:
        raise RenderError(
            f"`{path / existing[0]}` already exists", "choose an empty directory, or edit the existing files"
        )
    chosen = target or _prompt_for_target()
    values = {"target": chosen, "namespace": namespace, "zeros": _ZEROS}
    substrate = _WITH_PAUSE_IMAGE if needs_pause_image(chosen) else _WITHOUT_PAUSE_IMAGE
    values["substrate"] = substrate.format(**values)
    texts = {name: text.format(**values) for name, text in _FILES.items()}
    texts[_ATTRIBUTES] = attributes_text(packaged=uses_config_maps(chosen)).decode()
    for name, text in texts.items():
        _create_file(path / name, text)
        click.echo(f"wrote {path / name}", err=True)
    click.echo(f"\ntarget: {chosen} ({TARGETS[chosen]})", err=True)
    if target is None and not sys.stdin.isatty():
        click.echo("to use another Substrate version, edit spec.target in kagent-render.yaml", err=True)
    quoted = shlex.quote(str(path))
    click.echo(f"next: kagent-render render {quoted}", err=True)
    repo = "" if quoted == "." else f" --repo {quoted}"
    click.echo(f"to chat with the agent, set OPENAI_API_KEY and run: kagent-apply run{repo}", err=True)
    if find_work_tree_root(path) is not None:
        click.echo("run once in each clone: kagent-render merge --install", err=True)


def _prompt_for_target() -> str:
    """Prompt for a target, or return the default if stdin is not a terminal."""
    names = list(TARGETS)
    if not sys.stdin.isatty():
        return names[0]
    click.echo("Which Substrate API version does your cluster use?", err=True)
    for name, meaning in TARGETS.items():
        description = click.wrap_text(meaning, 78, initial_indent="      ", subsequent_indent="      ")
        click.echo(f"  {name}\n{description}", err=True)
    answer: str = click.prompt("target", default=names[0], type=click.Choice(names), err=True)
    return answer


def _create_file(path: Path, text: str) -> None:
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("x", encoding="utf-8", newline="\n") as file:
            file.write(text)
    except OSError as error:
        raise RenderError(f"cannot write `{path}`: {error.strerror}") from None
