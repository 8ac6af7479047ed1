"""The `run` command: render the working tree in memory and talk to one of its agents."""

from __future__ import annotations

import os
import re
import shlex
import signal
import sys
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

import click

from kagent_apply.cli.conversations import converse, read_message
from kagent_apply.cli.defaults import LocalFlags, local_options, open_project, parse_assignments
from kagent_apply.cli.names import choose_agent, shorten_names
from kagent_apply.cli.options import FORMATS, detect_screen
from kagent_apply.cli.preview.servers import McpOptions, check_names, open_replacements, suggest_replacement
from kagent_apply.cli.preview.workspace import Workspace
from kagent_apply.errors import ConfigError
from kagent_render.common.console import (
    Command,
    ExitCode,
    color_option,
    output_option,
    path_option,
)
from kagent_render.common.diagnostics.text import printable
from kagent_render.common.errors import RenderError

if TYPE_CHECKING:
    from kagent_apply.backends.local.overrides import Endpoint
    from kagent_apply.cli.preview.session import Session


@click.command(cls=Command)
@click.argument("agent", default="")
@path_option
@click.option("-m", "--message", callback=read_message, help="Send one message and exit. `-` reads stdin.")
@click.option("--continue", "resume", is_flag=True, help="Continue the latest conversation.")
@click.option(
    "--skill",
    "skills",
    multiple=True,
    metavar="NAME=DIR",
    callback=parse_assignments,
    help="Replace or add a skill from a local directory. Can be repeated.",
)
@local_options
@output_option(FORMATS)
@color_option
def command(
    agent: str,
    path: Path,
    message: str | None,
    resume: bool,
    skills: dict[str, str],
    local: LocalFlags,
    output: str,
    color: str,
) -> None:
    """Chat with an agent from the working tree. No commit, server or cluster is needed.

    AGENT is NAME or NAMESPACE/NAME. Omit it if the project has one top-level agent.
    The agent runs in local processes, without a sandbox.
    In the chat, /reload applies your edits, /retry replaces the last turn, and /help lists the rest.

    Keys come from --secrets, or from OPENAI_API_KEY, ANTHROPIC_API_KEY, GOOGLE_API_KEY or MISTRAL_API_KEY.
    These variables are sent only to their provider's own host.

    \b
    Examples:
      kagent-apply run
      kagent-apply run assistant -m "What can you do?"
      kagent-apply run --base-url http://localhost:11434/v1 --model qwen3
      kagent-apply run --mcp git="uvx mcp-server-git" --mcp tickets=none
    """  # noqa: D301
    if re.search(r"[\s?]", agent):
        raise ConfigError("the argument is not an agent's name", "to send a message, use `-m MESSAGE`")
    directories = {name: Path(os.path.expanduser(directory)) for name, directory in skills.items()}  # noqa: PTH111 - cannot raise
    workspace = Workspace(open_project(path).path, directories, color)
    if workspace.report_errors(agent):
        raise click.exceptions.Exit(ExitCode.FINDINGS)

    # Imported late so that --help and errors in manifests do not wait for the server's libraries.
    from kagent_apply.cli.preview.session import Conversation, open_session
    from kagent_apply.cli.terminal import Terminal

    pairs = workspace.plan.pairs
    pair = choose_agent(agent, pairs) if agent else ""
    if resume:
        conversation = Conversation.latest(workspace.path, pair)
    else:
        conversation = Conversation.new(
            workspace.path, pair or choose_agent("", workspace.top_level_agents())
        )
    settings = local.with_defaults(workspace.path)
    chosen = local if resume else settings  # A conversation keeps its model if the defaults change.
    conversation.model = chosen.model or conversation.model
    conversation.base_url = chosen.base_url or conversation.base_url
    pair = choose_agent(conversation.pair, pairs)
    check_names(local.mcp, workspace.plan.servers)
    secrets, mcp = (
        settings.secrets,
        settings.select_servers([server.name for server in workspace.plan.servers]),
    )
    revision = workspace.revision(pair)
    _print_warnings(workspace, pair, mcp)

    for number in (signal.SIGTERM, signal.SIGHUP):  # Unwind the stack, so that the actors are stopped.
        if signal.getsignal(number) is signal.SIG_DFL:
            signal.signal(number, lambda received, _frame: sys.exit(128 + received))
    endpoint = f", using {conversation.base_url}" if conversation.base_url else ""
    name = shorten_names(pairs)[pairs.index(pair)]
    click.echo(f"Starting {name} locally (not a sandbox){printable(endpoint)}", err=True)
    with open_replacements(mcp) as servers, open_session(conversation, revision, secrets, servers) as session:
        instance = session.instance
        if instance.prepared_revision != revision.revision:
            click.echo(
                "warning: the agent has changed, but this conversation keeps its original revision\n"
                "  hint: type `/reload` in the chat, or omit `--continue`",
                err=True,
            )
        if message is None:
            short = instance.id[-8:]
            click.echo(f"Details: kagent-apply transcript {short}, kagent-apply logs {short}", err=True)
        again = ["kagent-apply", "run", "--continue", *(["--path", str(path)] if path != Path() else [])]
        again += (word for name, directory in skills.items() for word in ("--skill", f"{name}={directory}"))
        again += replace(local, model=None, base_url=None).to_arguments()
        terminal = Terminal(
            session.client,
            instance.namespace,
            instance.id,
            detect_screen(color),
            output,
            shlex.join([*again, "-m"]),
            conversation.switch_to,
            Development(workspace, pair, session, servers, secrets, mcp),
        )
        converse(terminal, message)
        if message is None and sys.stdin.isatty():
            click.echo(printable(f"To continue: {shlex.join(again)}"), err=True)


@dataclass(slots=True)
class Development:
    """Implements the chat commands that need the working tree, such as `/reload`."""

    workspace: Workspace
    pair: str
    session: Session
    servers: Mapping[str, Endpoint | None]
    secrets: Path | None
    mcp: McpOptions

    def has_new_edits(self, instance_id: str) -> bool:
        """Return whether file edits since the last check would change the revision that the instance runs."""
        if not self.workspace.has_edits():
            return False
        try:
            self.workspace.compile()
            return self.workspace.revision(self.pair).revision != self._revision_of(instance_id)
        except (RenderError, ConfigError):
            return True  # `/reload` shows the error.

    def reload(self, instance_id: str) -> bool:
        """Apply the edits to the instance, and return whether there were any."""
        self._compile()
        self.workspace.report_warnings(self.pair)
        before, revision = self._revision_of(instance_id), self.workspace.revision(self.pair)
        self.session.update(instance_id, revision)
        return before != revision.revision

    def restart(self, instance_id: str, before_task: str = "") -> str:
        """Start the edited agent with the turns before a task, or with none. Return the new instance's ID."""
        self._compile()
        return self.session.restart(instance_id, self.workspace.revision(self.pair), before_task)

    def describe_tools(self, instance_id: str) -> Iterator[str]:
        """Yield lines that list the agent's tools, skills and sub-agents."""
        from kagent_apply.backends.local.secrets import Secrets, read_secrets

        self._compile()
        secrets = read_secrets(self.secrets) if self.secrets else Secrets()
        yield from self.workspace.describe_tools(self.pair, self.servers, secrets)
        if self.workspace.revision(self.pair).revision != self._revision_of(instance_id):
            yield "This list includes your edits. Type /reload to apply them."

    def save_test(self, instance_id: str, name: str) -> str:
        """Write the conversation as a test case, and return the file's path."""
        from kagent_apply.backends.local.secrets import Secrets, read_secrets
        from kagent_apply.cli.testing.records import remove_secrets, save_case

        client, instance = self.session.client, (self.session.instance.namespace, instance_id)
        turns = [client.get_turn(*instance, task.id) for task in reversed(client.list_tasks(*instance).tasks)]
        completed = [turn for turn in turns if turn["state"] == "COMPLETED"]
        secrets = read_secrets(self.secrets) if self.secrets else Secrets()
        completed = remove_secrets(completed, secrets, self.mcp.credentials)
        return os.path.relpath(
            self.workspace.path
            / save_case(
                self.workspace.path, self.pair, name, completed, self.workspace.pinned_tools(self.pair)
            )
        )

    def _compile(self) -> None:
        self.workspace.compile()
        if self.workspace.report_errors(self.pair) or self.pair not in self.workspace.plan.pairs:
            raise ConfigError(
                "the edited agent has errors, so it was not reloaded", "fix the errors and retry"
            )

    def _revision_of(self, instance_id: str) -> str:
        return self.session.client.get(self.session.instance.namespace, instance_id).prepared_revision


def _print_warnings(workspace: Workspace, pair: str, mcp: McpOptions) -> None:
    workspace.report_warnings(pair)
    if (config := workspace.plan.report.root.config) and config.replaces_runtimes:
        note = "note: this run uses kagent-runtime, without the shell and file tools of kagent's own runtimes"
        click.echo(note, err=True)
    for server in workspace.servers(pair).values():
        if server.name in mcp.replacements:
            continue
        problem = "has an address in the cluster, which this machine cannot reach"
        hint = suggest_replacement(server)
        if not server.url:
            problem = "is not defined in the project, so the agent runs without its tools"
            hint = f"add `--mcp {server.name}=URL|COMMAND`"
        if hint:
            click.echo(f"warning: the MCP server `{server.name}` {problem}\n  hint: {hint}", err=True)
