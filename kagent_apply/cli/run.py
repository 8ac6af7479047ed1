"""The `run` command: render the working tree in memory and talk to one of its agents."""

from __future__ import annotations

import os
import re
import shlex
import signal
import sys
from pathlib import Path
from typing import TYPE_CHECKING

import click

import kagent_render
from kagent_apply.cli.conversations import converse, read_message
from kagent_apply.cli.names import choose_agent, shorten_names
from kagent_apply.cli.options import color_option, detect_screen, output_option
from kagent_apply.errors import ConfigError
from kagent_render.common.console import ExitCode, use_color
from kagent_render.common.diagnostics.model import Severity
from kagent_render.common.diagnostics.text import Style, format_diagnostics, printable
from kagent_render.manifests.credentials import SourceExcerpts

if TYPE_CHECKING:
    from kagent_render import Plan, Project


def _validate_url(_context: click.Context, _parameter: click.Parameter, value: str) -> str:
    if value and not re.fullmatch(r"https?://([\w.-]+|\[[\w:.%]+\])(:\d{1,5})?(/[^?#\s]*)?", value):
        raise click.BadParameter("expected a URL without credentials, such as `http://localhost:11434/v1`")
    return value


def _parse_skills(
    _context: click.Context, _parameter: click.Parameter, values: tuple[str, ...]
) -> dict[str, Path]:
    skills = {}
    for value in values:
        name, _, directory = value.partition("=")
        if not name or not directory:
            raise click.BadParameter(f"`{value}` is not `NAME=DIR`")
        if name in skills:
            raise click.BadParameter(f"the skill `{name}` is given twice")
        skills[name] = Path(os.path.expanduser(directory))  # noqa: PTH111 - Path.expanduser can raise
    return skills


@click.command()
@click.argument("agent", default="")
@click.option("--repo", default=".", metavar="PATH", help="Project directory. Defaults to the current one.")
@click.option("-m", "--message", callback=read_message, help="Send one message and exit. `-` reads stdin.")
@click.option("--continue", "resume", is_flag=True, help="Continue the latest conversation.")
@click.option(
    "--secrets",
    type=click.Path(path_type=Path, dir_okay=False),
    help="Kubernetes Secret manifests with the agent's credentials.",
)
@click.option("--model", default="", metavar="NAME", help="Use this model for the agent and its sub-agents.")
@click.option(
    "--base-url",
    default="",
    metavar="URL",
    callback=_validate_url,
    help="Use this OpenAI-compatible endpoint instead of the configured provider. A `codex` agent needs its"
    " Responses API, and a `claude` agent needs Anthropic's Messages API.",
)
@click.option(
    "--skill",
    "skills",
    multiple=True,
    metavar="NAME=DIR",
    callback=_parse_skills,
    help="Replace or add a skill from a local directory. Can be repeated.",
)
@output_option
@color_option
def command(
    agent: str,
    repo: str,
    message: str | None,
    resume: bool,
    secrets: Path | None,
    model: str,
    base_url: str,
    skills: dict[str, Path],
    output: str,
    color: str,
) -> None:
    """Chat with an agent from the working tree. No commit, server or cluster is needed.

    AGENT is an agent's name or NAMESPACE/HARNESS/NAME. Omit it if the project has one top-level agent.
    The agent runs in local processes, without a sandbox. Nothing is written to the project.

    Keys come from --secrets, or from OPENAI_API_KEY, ANTHROPIC_API_KEY, GOOGLE_API_KEY or MISTRAL_API_KEY.
    These variables are sent only to their provider's own host.

    \b
    Examples:
      kagent-apply run
      kagent-apply run assistant -m "What can you do?"
      kagent-apply run --base-url http://localhost:11434/v1 --model qwen3
    """  # noqa: D301
    project = _open_project(repo)
    plan = _render(project, agent, color)

    # Imported late so that --help and errors in manifests do not wait for the server's libraries.
    from kagent_apply.cli.preview.agent import build_revision
    from kagent_apply.cli.preview.session import Conversation, open_session
    from kagent_apply.cli.terminal import Terminal
    from kagent_runtime import ENGINES

    pair = choose_agent(agent, plan.pairs) if agent else ""
    if resume:
        conversation = Conversation.latest(project.path, pair)
    else:
        conversation = Conversation.new(project.path, pair or choose_agent("", _top_level_pairs(plan)))
    conversation.model = model or conversation.model
    conversation.base_url = base_url or conversation.base_url
    pair = choose_agent(conversation.pair, plan.pairs)
    revision = build_revision(plan.revision(pair), pair, project.path, skills)
    if variants := {member.adapter for member in revision.members} - ENGINES.keys():
        hint = "attach the template to a Harness of the `kagent`, `python`, `claude` or `codex` variant"
        raise ConfigError(f"`run` does not support the `{min(variants)}` variant", hint)

    for number in (signal.SIGTERM, signal.SIGHUP):  # Unwind the stack, so that the actors are stopped.
        if signal.getsignal(number) is signal.SIG_DFL:
            signal.signal(number, lambda received, _frame: sys.exit(128 + received))
    endpoint = f", using {conversation.base_url}" if conversation.base_url else ""
    name = dict(zip(plan.pairs, shorten_names(plan.pairs), strict=True))[pair]
    click.echo(f"Starting {name} locally (not a sandbox){printable(endpoint)}", err=True)
    with open_session(conversation, revision, secrets) as session:
        instance = session.instance
        if instance.prepared_revision != revision.revision:
            click.echo(
                "warning: the agent has changed, but this conversation keeps its original revision\n"
                "  hint: omit `--continue` to try the changes",
                err=True,
            )
        if message is None:
            click.echo(f"Logs: kagent-apply logs {instance.id[-8:]}", err=True)
        again = ["kagent-apply", "run", "--continue", *(["--repo", repo] if repo != "." else [])]
        again += [*(["--secrets", str(secrets)] if secrets else []), "-m"]
        converse(
            Terminal(
                session.client,
                instance.namespace,
                instance.id,
                detect_screen(color),
                output,
                shlex.join(again),
                conversation.switch_to,
            ),
            message,
        )


def _open_project(repo: str) -> Project:
    projects = kagent_render.Project.discover(repo)
    if len(projects) > 1:
        options = ", ".join(f"`--repo {shlex.quote(os.path.relpath(it.path))}`" for it in projects)
        raise ConfigError(f"`{repo}` contains {len(projects)} projects", printable(f"pass one of {options}"))
    return projects[0] if projects else kagent_render.Project.open(repo)  # `open` reports that there is none


def _render(project: Project, agent: str, color: str) -> Plan:
    """Compile the project and print its warnings. Exit if it has errors."""
    plan = project.preview()
    runnable, shown = plan.writable, [it for it in plan.diagnostics if it.severity is not Severity.INFO]
    if runnable and any(it.is_error for it in shown):
        # The preview of a `kagent/v1` project omits agents that kagent-runtime cannot run. The others work.
        runnable = (
            bool(plan.pairs) and choose_agent(agent, [str(it.pair) for it in plan.report.pairs]) in plan.pairs
        )
        shown = [it for it in shown if not (runnable and it.is_error)]
    if shown:
        colored = use_color(color, sys.stderr)
        lines = SourceExcerpts(plan.report.root.checkout.read_source).line
        text = format_diagnostics(
            shown, Style(colored), lines, lambda path: os.path.relpath(project.path / path)
        )
        click.echo(f"{text}\n", err=True, color=colored)
    if not runnable:
        raise click.exceptions.Exit(ExitCode.FINDINGS)
    if (config := plan.report.root.config) and config.replaces_runtimes:
        click.echo(
            "note: this run uses kagent-runtime, without the shell and file tools of kagent's own runtimes",
            err=True,
        )
    return plan


def _top_level_pairs(plan: Plan) -> list[str]:
    """Return the pairs that an Agent object declares or that no other pair uses as a sub-agent."""
    children = {
        f"{pair.rpartition('/')[0]}/{template.name}"
        for pair in plan.pairs
        for template in plan.revision(pair).lock.templates
        if template.path
    }
    return [pair for pair in plan.pairs if pair not in children or plan.revision(pair).lock.agent]
