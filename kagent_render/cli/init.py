"""The `init` command."""

from __future__ import annotations

import os
import shlex
import sys
from pathlib import Path

import click

from kagent_render.api.syntax import is_dns_label
from kagent_render.cli.starter import example_files
from kagent_render.errors import RenderError
from kagent_render.git.repository import find_work_tree_root
from kagent_render.output.plan import attributes_text
from kagent_render.pipeline.plan import uses_config_maps

TARGETS = {
    "ateapi/v1": "kagent-apply runs the agents, locally or on Substrate 1.0",
    "kagent/v1": "kagent 1.0's controller runs the agents; only locks are written",
    "ate.dev/v1alpha1": "kagent-apply runs the agents on the Substrate of June 2026",
}
"""The description of each target. The first one is the default."""

_ATTRIBUTES = "rendered/.gitattributes"
"""The file that tells Git which output is generated and how to merge it. `render` updates it."""


@click.command()
@click.argument("path", default=".", type=click.Path(file_okay=False, path_type=Path), metavar="[PATH]")
@click.option(
    "--target", type=click.Choice(list(TARGETS)), help="What runs the agents. Defaults to ateapi/v1."
)
@click.option(
    "--namespace", default="agent-team", show_default=True, help="The namespace of the example agent."
)
def command(path: Path, target: str | None, namespace: str) -> None:
    """Create a `kagent-render.yaml` and an example agent in PATH. Existing files are never overwritten."""
    if not is_dns_label(namespace):
        raise click.UsageError(f"`{namespace}` is not a valid namespace name")
    chosen = target or _prompt_for_target()
    texts = example_files(chosen, namespace)
    existing = [name for name in (*texts, _ATTRIBUTES) if os.path.lexists(path / name)]
    if existing:
        raise RenderError(
            f"`{path / existing[0]}` already exists", "choose an empty directory, or edit the existing files"
        )
    texts[_ATTRIBUTES] = attributes_text(packaged=uses_config_maps(chosen)).decode()
    for name, text in texts.items():
        _create_file(path / name, text)
        click.echo(f"wrote {path / name}", err=True)
    click.echo(f"\ntarget: {chosen} ({TARGETS[chosen]})", err=True)
    if target is None and not sys.stdin.isatty():
        click.echo("if kagent's controller runs your agents, use --target kagent/v1 instead", err=True)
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
    click.echo("What will run your agents?", err=True)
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
