"""The `run` command: render the working tree in memory and talk to one of its agents."""

from __future__ import annotations

import functools
import os
import re
import shlex
import signal
import sys
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

import kagent_render
from kagent_apply.cli.conversations import converse, read_message
from kagent_apply.cli.names import choose_agent, shorten_names
from kagent_apply.cli.options import FILE, FORMATS, detect_screen
from kagent_apply.cli.preview.servers import McpOptions, check_names, open_replacements, suggest_replacement
from kagent_apply.cli.preview.workspace import Workspace
from kagent_apply.errors import ConfigError
from kagent_render.common.console import (
    Command,
    ExitCode,
    add_options,
    color_option,
    option_section,
    output_option,
    path_option,
)
from kagent_render.common.diagnostics.text import printable
from kagent_render.common.errors import RenderError

if TYPE_CHECKING:
    from kagent_apply.backends.local.overrides import Endpoint
    from kagent_apply.cli.preview.session import Session
    from kagent_render import Project

_URL = re.compile(r"https?://([\w.-]+|\[[\w:.%]+\])(:\d{1,5})?(/[^?#\s]*)?")

_model = option_section("Models and credentials")
_servers = option_section("MCP servers")
secrets_option = _model(
    "--secrets", type=FILE, help="Kubernetes Secret manifests with the agents' credentials."
)


def _validate_url(_context: click.Context, _parameter: click.Parameter, value: str) -> str:
    if value and not _URL.fullmatch(value):
        raise click.BadParameter("expected a URL without credentials, such as `http://localhost:11434/v1`")
    return value


model_options = add_options(
    _model("--model", default="", metavar="NAME", help="Use this model for the agent and its sub-agents."),
    _model(
        "--base-url",
        default="",
        metavar="URL",
        callback=_validate_url,
        help="Use this OpenAI-compatible endpoint. `codex` agents need its Responses API, and `claude` agents"
        " need Anthropic's Messages API.",
    ),
)


def _parse_assignments(
    _context: click.Context, parameter: click.Parameter, values: tuple[str, ...]
) -> dict[str, str]:
    assignments = {}
    for name, _, value in (it.partition("=") for it in values):
        if not re.fullmatch(r"[\w.-]+", name) or not value.strip():
            raise click.BadParameter(f"expected `{parameter.metavar}`")
        if name in assignments:
            raise click.BadParameter(f"`{name}` is given twice")
        assignments[name] = value
    return assignments


def mcp_options(function: Callable[..., None]) -> Callable[..., None]:
    """Add `--mcp` and its related flags to a click command, which receives them as `mcp: McpOptions`."""

    @_servers(
        "--mcp",
        multiple=True,
        metavar="NAME=URL|COMMAND|none",
        callback=_parse_assignments,
        help="Replace an MCP server with a URL or a stdio command, or omit it (`none`). Can be repeated.",
    )
    @_servers("--mcp-env", multiple=True, metavar="VARIABLE[=VALUE]", help="Env var for --mcp commands.")
    @_servers(
        "--mcp-secrets", multiple=True, metavar="NAME", help="Send the Secrets of NAME to its --mcp URL."
    )
    @functools.wraps(function)
    def wrapper(
        mcp: dict[str, str], mcp_env: tuple[str, ...], mcp_secrets: tuple[str, ...], **others: Any
    ) -> None:
        for name, value in mcp.items():
            try:
                is_valid = bool(
                    _URL.fullmatch(value.partition("?")[0])
                    if re.match(r"\w+://", value)
                    else shlex.split(value)
                )
            except ValueError:
                is_valid = False
            if not is_valid:
                message = f"`{name}` needs an HTTP URL without credentials, or a command with balanced quotes"
                raise click.BadParameter(message, param_hint="--mcp")
        variables = {}
        for name, has_value, value in (it.partition("=") for it in mcp_env):
            if not has_value and name not in os.environ:
                raise click.BadParameter(f"the variable `{name}` is not set", param_hint="--mcp-env")
            variables[name] = value if has_value else os.environ[name]
        for name in (it for it in mcp_secrets if not _URL.match(mcp.get(it, ""))):
            raise click.BadParameter(f"`{name}` also needs `--mcp {name}=URL`", param_hint="--mcp-secrets")
        function(mcp=McpOptions(mcp, variables, mcp_secrets), **others)

    return wrapper


@click.command(cls=Command)
@click.argument("agent", default="")
@path_option
@click.option("-m", "--message", callback=read_message, help="Send one message and exit. `-` reads stdin.")
@click.option("--continue", "resume", is_flag=True, help="Continue the latest conversation.")
@secrets_option
@model_options
@click.option(
    "--skill",
    "skills",
    multiple=True,
    metavar="NAME=DIR",
    callback=_parse_assignments,
    help="Replace or add a skill from a local directory. Can be repeated.",
)
@mcp_options
@output_option(FORMATS)
@color_option
def command(
    agent: str,
    path: Path,
    message: str | None,
    resume: bool,
    secrets: Path | None,
    model: str,
    base_url: str,
    skills: dict[str, str],
    mcp: McpOptions,
    output: str,
    color: str,
) -> None:
    """Chat with an agent from the working tree. No commit, server or cluster is needed.

    AGENT is NAME or NAMESPACE/NAME. Omit it if the project has one top-level agent.
    The agent runs in local processes, without a sandbox.
    In the chat, /reload applies your edits, /retry repeats the last message, /tools lists the tools and
    /save-test NAME saves a test case.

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
    directories = {name: Path(os.path.expanduser(it)) for name, it in skills.items()}  # noqa: PTH111 - cannot raise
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
    conversation.model = model or conversation.model
    conversation.base_url = base_url or conversation.base_url
    pair = choose_agent(conversation.pair, pairs)
    check_names(mcp.replacements, workspace.plan.servers)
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
        again += ["--secrets", str(secrets)] if secrets else []
        again += (word for name, it in skills.items() for word in ("--skill", f"{name}={it}"))
        again += _repeat_mcp_options(mcp)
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
        turns = [client.get_turn(*instance, it.id) for it in reversed(client.list_tasks(*instance).tasks)]
        completed = [turn for turn in turns if turn["state"] == "COMPLETED"]
        secrets = read_secrets(self.secrets) if self.secrets else Secrets()
        completed = remove_secrets(completed, secrets, self.mcp.credentials)
        return os.path.relpath(
            self.workspace.path / save_case(self.workspace.path, self.pair, name, completed)
        )

    def _compile(self) -> None:
        self.workspace.compile()
        if self.workspace.report_errors(self.pair) or self.pair not in self.workspace.plan.pairs:
            raise ConfigError(
                "the edited agent has errors, so it was not reloaded", "fix the errors and retry"
            )

    def _revision_of(self, instance_id: str) -> str:
        return self.session.client.get(self.session.instance.namespace, instance_id).prepared_revision


def open_project(path: Path) -> Project:
    """Open the one project at `path`. Raise ConfigError or RenderError if there is not exactly one."""
    projects = kagent_render.Project.discover(path)
    if len(projects) > 1:
        options = ", ".join(f"`--path {shlex.quote(os.path.relpath(it.path))}`" for it in projects)
        raise ConfigError(f"`{path}` contains {len(projects)} projects", printable(f"pass one of {options}"))
    return projects[0] if projects else kagent_render.Project.open(path)  # `open` reports that there is none


def _print_warnings(workspace: Workspace, pair: str, mcp: McpOptions) -> None:
    workspace.report_warnings(pair)
    if (config := workspace.plan.report.root.config) and config.replaces_runtimes:
        note = "note: this run uses kagent-runtime, without the shell and file tools of kagent's own runtimes"
        click.echo(note, err=True)
    for server in (it for it in workspace.servers(pair).values() if it.name not in mcp.replacements):
        problem, hint = (
            "has an address in the cluster, which this machine cannot reach",
            suggest_replacement(server),
        )
        if not server.url:
            problem, hint = (
                "is not defined in the project, so the agent runs without its tools",
                f"add `--mcp {server.name}=URL|COMMAND`",
            )
        if hint:
            click.echo(f"warning: the MCP server `{server.name}` {problem}\n  hint: {hint}", err=True)


def _repeat_mcp_options(mcp: McpOptions) -> Iterator[str]:
    """Convert MCP options back to command-line arguments, omitting values that may be credentials."""
    for name, value in mcp.replacements.items():
        yield from ("--mcp", f"{name}={value.partition('?')[0] if _URL.match(value) else value}")
    yield from (word for name in mcp.environment for word in ("--mcp-env", name))
    yield from (word for name in mcp.keep_secrets for word in ("--mcp-secrets", name))
