"""The `show` command, which prints each agent's prompt, model, tools and other settings."""

from __future__ import annotations

import shutil
import sys
import textwrap
from collections.abc import Iterable, Iterator
from typing import Any, Final

import click

from kagent_render.cli.options import (
    CliOptions,
    offline_option,
    shared_options,
    source_options,
)
from kagent_render.cli.report import print_diagnostics, print_document
from kagent_render.cli.selection import Selection, print_projects, select_agents
from kagent_render.common.console import Command
from kagent_render.common.diagnostics.text import Style, printable
from kagent_render.common.diagnostics.wording import plural
from kagent_render.compiler.capabilities import Capability, CapabilityValue, format_capability
from kagent_render.compiler.v0.agents import V0Agent
from kagent_render.manifests.source_identity import abbreviate_hashes
from kagent_render.pipeline.results import exit_code_for
from kagent_render.review import topics
from kagent_render.review.description import describe_pair, describe_platform_agent, describe_v0_agent
from kagent_render.review.facts import REDACTED

_VALUE_COLUMN: Final = 17
_PROMPT_LINES: Final = 4
_UNKNOWN: Final = "not in the project"
_TITLES: Final = {topic.name: topic.title for topic in topics.TOPICS}
_NOTABLE_SETTINGS: Final = (
    topics.COMMAND.name,
    topics.MEMORY.name,
    topics.TLS.name,
    topics.VARIABLE.name,
    topics.POD_VOLUME.name,
)
"""The settings that are shown without `--verbose`."""

_Json = dict[str, Any]
_Row = tuple[str, Iterable[str]]


@click.command(cls=Command)
@click.argument("arguments", nargs=-1, metavar="[AGENT]... [PATH]...")
@shared_options(source_options, offline_option)
def command(options: CliOptions, arguments: tuple[str, ...]) -> None:
    """Show the prompt, model, tools, skills, Secrets, hosts and sub-agents of agents.

    AGENT is `name`, `namespace/name` or `namespace/harness/name`. By default, all agents are shown. With
    `-v`, the output includes whole prompts, all settings and everything that the runtime supports.
    """
    projects = select_agents(options, arguments)
    reports = [project.report for project in projects]
    agents = [list(_describe(project)) for project in projects]
    if options.format == "json":
        print_document({"agents": [agent for group in agents for agent in group]}, reports)
    else:
        print_projects(projects, options, lambda at, style: _format_all(agents[at], style, options.verbose))
        for report in reports:
            print_diagnostics(report, options)
    sys.exit(exit_code_for(diagnostic for report in reports for diagnostic in report.diagnostics))


def _describe(project: Selection) -> Iterator[_Json]:
    """Yield the JSON for each selected agent. If an agent does not compile, its JSON is incomplete."""
    preparation, directory = project.preparation, project.root.assumed or project.root.prefix or "."
    for outcome in (it for it in preparation.outcomes if it.pair in project.agents):
        if isinstance(outcome, V0Agent):
            details = describe_v0_agent(outcome) if outcome.members[0].document else {}
        else:
            compiled = outcome.compiled or outcome.attempted
            details = describe_pair(compiled, preparation.policy) if compiled else {}
        yield {
            "kind": "Agent",
            "id": project.agents[outcome.pair],
            "name": outcome.pair.template,
            "project": directory,
            "namespace": outcome.pair.namespace,
            "harness": outcome.pair.harness,
            "valid": outcome.compiled is not None,
            **details,
        }
    for platform in preparation.agents.outcomes:
        if platform.ref in project.agents:
            yield {
                "kind": "PlatformAgent",
                "id": project.agents[platform.ref],
                "name": platform.ref.name,
                "project": directory,
                "namespace": platform.ref.namespace,
                "valid": platform.compiled is not None,
                **(describe_platform_agent(platform.compiled) if platform.compiled else {}),
            }


def _format_all(agents: Iterable[_Json], style: Style, verbose: bool) -> Iterator[str]:
    for index, agent in enumerate(agents):
        if index:
            yield ""
        kind = f"  {style.dim('PlatformAgent')}" if agent["kind"] == "PlatformAgent" else ""
        state = "" if agent["valid"] else f"  {style.bad('✗ does not compile')}"
        yield f"{style.bold(printable(agent['id']))}{kind}{state}"
        if "members" in agent:
            yield from _format_agent(agent, style, verbose)
        elif "plugins" in agent:
            yield from _format_platform_agent(agent, style, verbose)


def _format_agent(agent: _Json, style: Style, verbose: bool) -> Iterator[str]:
    boundaries = {boundary["path"]: boundary for boundary in agent["boundaries"]}
    for member in agent["members"]:
        path = member["path"]
        rows = [*_member_rows(member, verbose), *_boundary_rows(boundaries.get(path))]
        rows.append(("Settings", _format_settings(member["settings"], verbose)))
        if path:
            runtime = (
                "its own runtime" if member["boundary"] == path else "its parent's runtime, Secrets and hosts"
            )
            note = style.dim(f"{member['isolation']}: uses {runtime}")
            yield from ("", f"  {style.bold(f'Sub-agent {printable(path)}')}  {note}")
        else:
            rows += _runtime_rows(agent, verbose)
        yield from _format_rows(rows, "    " if path else "  ", style)


def _member_rows(member: _Json, verbose: bool) -> Iterator[_Row]:
    yield "Description", member["description"].splitlines()
    if model := member["model"]:
        endpoint = f" at {model['endpoint']}" if model["endpoint"] else ""
        yield "Model", [f"{model['name']} ({model['provider'] or _UNKNOWN}{endpoint})"]
    prompt = member["prompt"].strip().splitlines()
    if not verbose and len(prompt) > _PROMPT_LINES + 1:
        prompt[_PROMPT_LINES:] = [f"… {plural(len(prompt) - _PROMPT_LINES, 'more line')} with -v"]
    yield "Prompt", prompt
    yield "Tools", [line for server in member["servers"] for line in _format_server(server)]
    yield "Skills", [f"{it['name']} from {abbreviate_hashes(it['source'])}" for it in member["skills"]]


def _format_server(server: _Json) -> Iterator[str]:
    yield f"{server['name']} at {server['url']}" if server["url"] else f"{server['name']} ({_UNKNOWN})"
    for approval, prefix in ((False, ""), (True, "with approval: ")):
        names = [tool["name"] for tool in server["tools"] if tool["requireApproval"] is approval]
        if names:
            yield f"  {prefix}{', '.join('all tools' if name == '*' else name for name in names)}"


def _boundary_rows(boundary: _Json | None) -> Iterator[_Row]:
    if boundary is not None:
        yield "Built-in", filter(None, [", ".join(boundary["builtinTools"])])
        yield "Secrets", map(_format_secret, boundary["secrets"])
        hosts = ", ".join(host.removesuffix(":443") for host in boundary["hosts"]) or "none"
        yield "Hosts", [hosts if boundary["hostsEnforced"] else f"{hosts} (not enforced)"]


def _format_secret(secret: _Json) -> str:
    hosts = dict.fromkeys(header["host"] for header in secret["headers"])
    use = f"sent to {', '.join(hosts)}" if hosts else f"in {', '.join(secret['variables'])}"
    return f"{secret['name']}/{secret['key']}" + (f" {use}" if hosts or secret["variables"] else "")


def _runtime_rows(agent: _Json, verbose: bool) -> Iterator[_Row]:
    runtime = agent["runtime"]
    image = [abbreviate_hashes(agent["image"])] if agent["image"] else []
    if runtime is None:  # kagent 0.x has no Harnesses.
        yield "Image", image
        return
    yield "Harness", [f"{agent['harness']} ({agent['variant']}, {runtime['name']})", *image]
    marks = {True: "", False: " (unsupported)", None: " (unproven)"}
    needs = [name + marks[met] for name, met in runtime["requirements"].items() if verbose or not met]
    yield "Needs", [", ".join(needs)] if needs else []
    if verbose:
        features = runtime["capabilities"].items()
        yield (
            "Supports",
            [", ".join(_format_feature(name, it["value"]) for name, it in features if it["value"])],
        )
        yield "Lacks", filter(None, [", ".join(name for name, it in features if not it["value"])])


def _format_feature(name: str, value: CapabilityValue) -> str:
    return name if value is True else f"{name} ({format_capability(Capability(value))})"


def _format_platform_agent(agent: _Json, style: Style, verbose: bool) -> Iterator[str]:
    yield from _format_rows([("Settings", _format_settings(agent["settings"], verbose))], "  ", style)
    for plugin in agent["plugins"]:
        status = (style.dim if plugin["ready"] else style.bad)(plugin["status"])
        yield from ("", f"  {style.bold('Plugin ' + printable(plugin['name']))}  {status}")
        rows = [
            ("Image", [abbreviate_hashes(plugin["image"])]),
            ("Profile", [plugin["profile"]]),
            ("Settings", _format_settings(plugin["settings"], verbose=True)),
        ]
        yield from _format_rows(rows, "    ", style)


def _format_settings(settings: Iterable[_Json], verbose: bool) -> Iterator[str]:
    for setting in settings:
        if verbose or setting["topic"] in _NOTABLE_SETTINGS or setting["name"].endswith("serviceAccountName"):
            name = f"{_TITLES[setting['topic']]} {setting['name']}".strip()
            value = abbreviate_hashes(" ".join(setting["value"].split()))
            yield name if value in ("", REDACTED) else f"{name}: {value}"


def _format_rows(rows: Iterable[_Row], indent: str, style: Style) -> Iterator[str]:
    """Align the values after their labels, wrapped to the terminal. A row without values is omitted."""
    label_width = _VALUE_COLUMN - len(indent)
    width = max(shutil.get_terminal_size((100, 0)).columns - _VALUE_COLUMN, 40)
    for label, values in rows:
        lines = (line for value in values for line in _wrap(printable(value.expandtabs(4)), width))
        for index, line in enumerate(lines):
            yield f"{indent}{style.dim(('' if index else label).ljust(label_width))}{line}".rstrip()


def _wrap(text: str, width: int) -> list[str]:
    hanging = " " * min(len(text) - len(text.lstrip()), width // 2)
    return textwrap.wrap(
        text, width, subsequent_indent=hanging, break_long_words=False, break_on_hyphens=False
    ) or [""]
