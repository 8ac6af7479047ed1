"""Format the section that `show AGENT` prints for each agent: its abilities, their causes and its settings.

The settings are those of `show -o json`. Most of the section consists of *rows*, each of which is a label
with one or more lines beside it:

    Model          gpt-6.1-terra (OpenAI)
    Tools          orders at http://orders.shop/mcp
                     with approval: refund

The functions whose names end in `_rows` yield them. `format_rows` then escapes and aligns the lines, and
leaves out each row that has none.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Final

from kagent_render.common.diagnostics.text import Style, printable
from kagent_render.common.diagnostics.wording import plural
from kagent_render.manifests.source_identity import abbreviate_hashes
from kagent_review.access.entrances import NO_DEPLOYER
from kagent_review.access.profiles import Profile
from kagent_review.access.report import describe_paths, format_ability, group_by_ability
from kagent_review.cli.selection import format_rows, wrap
from kagent_review.show.agents import ShownAgent
from kagent_review.show.description import describe_outcome
from kagent_review.show.revisions import RenderedAgent, format_conditions, format_tree

_VALUE_COLUMN: Final = 17
_PROMPT_LINES: Final = 4
_UNKNOWN: Final = "not found"
NO_ABILITIES: Final = "none found that read Secrets, write, run code or send data"
_NOTABLE_SETTINGS: Final = (
    "command",
    "cmd",
    "args",
    "env",
    "volumes",
    "serviceAccountName",
    "disableVerify",
    "ttlDays",
)
"""The settings that are shown without `--verbose`."""

_Json = dict[str, Any]
_Row = tuple[str, Iterable[str]]


def format_details(agents: Sequence[ShownAgent], style: Style, verbose: bool) -> Iterator[str]:
    """Yield the escaped lines for some agents. `verbose` adds their whole prompts and all their settings."""
    for index, agent in enumerate(agents):
        if index:
            yield ""
        settings = describe_outcome(agent.outcome)
        kind = f"  {style.dim('PlatformAgent')}" if agent.is_platform_agent else ""
        state = "" if settings["valid"] else f"  {style.bad('✗ does not compile')}"
        where = f" in {agent.environment}" if agent.environment else ""
        where += "" if agent.profile.is_deployed else NO_DEPLOYER
        yield f"{style.bold(printable(agent.name + where))}{kind}{state}"
        if agent.rendered:
            rows = _revision_rows(agent, agent.rendered, verbose)
            yield from (*format_rows(rows, "  ", _VALUE_COLUMN, style.dim), "")
        yield from _format_abilities(agent.profile, style)
        if "agents" in settings:
            yield from _format_agent(settings, agent.profile, style, verbose)
        elif "plugins" in settings:
            yield from _format_platform_agent(settings, style, verbose)


def _revision_rows(agent: ShownAgent, rendered: RenderedAgent, verbose: bool) -> Iterator[_Row]:
    revision = rendered.revision or "none"
    note = " (from the manifests; not in the output)" if rendered.is_pending else ""
    yield "Revision", [(revision if verbose else abbreviate_hashes(revision)) + note]
    yield "Conditions", format_conditions(rendered)
    yield "Tree", [agent.ref.name, *format_tree(rendered.tree)] if rendered.tree else []
    yield "Abilities", [] if agent.rows else [NO_ABILITIES]


def _format_abilities(profile: Profile, style: Style) -> Iterator[str]:
    if profile.is_installed_elsewhere:
        yield "  This agent is installed from elsewhere. The project adds these plugins to it:"
        return
    abilities = group_by_ability(profile.list_tool_powers())
    for ways in abilities:
        paint = style.bold if ways[0].tool.needs_approval else style.bad
        yield from map(paint, wrap(f"  Can {format_ability(ways)}"))
    for (first, *rest), given in describe_paths(profile).items():
        rows = [("Path", [first, *(f"→ {step}" for step in rest)]), ("  gives", given)]
        yield from ("", *format_rows(rows, "  ", _VALUE_COLUMN, style.dim))
    if abilities:
        yield ""


def _format_agent(agent: _Json, profile: Profile, style: Style, verbose: bool) -> Iterator[str]:
    """Yield the settings of an agent, and then a section for each of its sub-agents."""
    sandboxes = {sandbox["path"]: _sandbox_rows(sandbox) for sandbox in agent["sandboxes"]}
    for member in agent["agents"]:
        path = member["path"]
        rows = [*_member_rows(member, verbose), *sandboxes.get(path, ())]
        rows.append(("Settings", _format_settings(member["settings"], verbose)))
        if path:
            runtime = (
                "its own runtime" if member["sandbox"] == path else "its parent's runtime, Secrets and hosts"
            )
            note = style.dim(f"{member['isolation']}: uses {runtime}")
            yield from ("", f"  {style.bold(f'Sub-agent {printable(path)}')}  {note}")
        else:
            rows += _runtime_rows(agent, profile, verbose)
        yield from format_rows(rows, "    " if path else "  ", _VALUE_COLUMN, style.dim)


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
    yield "Skills", [line for skill in member["skills"] for line in _format_skill(skill)]


def _format_skill(skill: _Json) -> Iterator[str]:
    yield f"{skill['name']} from {abbreviate_hashes(skill['source'])}"
    yield from (f"  ! {problem}" for problem in skill["limits"])


def _format_server(server: _Json) -> Iterator[str]:
    yield f"{server['name']} at {server['url']}" if server["url"] else f"{server['name']} ({_UNKNOWN})"
    for approval, prefix in ((False, ""), (True, "with approval: ")):
        names = [tool["name"] for tool in server["tools"] if tool["requireApproval"] is approval]
        if names:
            yield f"  {prefix}{', '.join('all tools' if name == '*' else name for name in names)}"


def _sandbox_rows(sandbox: _Json) -> Iterator[_Row]:
    yield "Built-in", filter(None, [", ".join(sandbox["builtinTools"])])
    yield "Secrets", map(_format_secret, sandbox["secrets"])
    hosts = ", ".join(host.removesuffix(":443") for host in sandbox["hosts"]) or "none"
    yield "Hosts", [hosts if sandbox["hostsEnforced"] else f"{hosts} (not enforced)"]


def _format_secret(secret: _Json) -> str:
    """Return text such as `openai/key sent to api.openai.com`, or `openai/key in OPENAI_API_KEY`."""
    hosts = dict.fromkeys(header["host"] for header in secret["headers"])
    use = f"sent to {', '.join(hosts)}" if hosts else f"in {', '.join(secret['variables'])}"
    return f"{secret['name']}/{secret['key']}" + (f" {use}" if hosts or secret["variables"] else "")


def _runtime_rows(agent: _Json, profile: Profile, verbose: bool) -> Iterator[_Row]:
    yield (
        "Not followed",
        [
            f"{name}: its server or workload is not in Git; try `--cluster`"
            for name in profile.list_dead_ends()
        ],
    )
    yield "Cannot work", [f"{name}: its server turns it off" for name in profile.list_disabled_tools()]
    runtime = agent["runtime"]
    image = [abbreviate_hashes(agent["image"])] if agent["image"] else []
    if runtime is None:  # kagent 0.x has no Harnesses.
        yield "Image", image
        return
    assumed = " assumed" if runtime["assumed"] else ""
    yield "Harness", [f"{agent['harness']} ({agent['engine']}, {runtime['name']}{assumed})", *image]
    marks = {True: "", False: " (unsupported)", None: " (unproven)"}
    needs = [name + marks[met] for name, met in runtime["requirements"].items() if verbose or not met]
    yield "Needs", [", ".join(needs)] if needs else []
    if verbose:
        features = runtime["capabilities"].items()
        supported = [
            _format_feature(name, feature["value"]) for name, feature in features if feature["value"]
        ]
        yield "Supports", [", ".join(supported)]
        yield "Lacks", filter(None, [", ".join(name for name, feature in features if not feature["value"])])


def _format_feature(name: str, value: bool | int | str | list[str]) -> str:
    return name if value is True else f"{name} ({', '.join(value) if isinstance(value, list) else value})"


def _format_platform_agent(agent: _Json, style: Style, verbose: bool) -> Iterator[str]:
    yield from format_rows(
        [("Settings", _format_settings(agent["settings"], verbose))], "  ", _VALUE_COLUMN, style.dim
    )
    for plugin in agent["plugins"]:
        status = (style.bad if plugin["ready"] is False else style.dim)(plugin["status"])
        yield from ("", f"  {style.bold('Plugin ' + printable(plugin['name']))}  {status}")
        rows = [
            ("Image", [abbreviate_hashes(plugin["image"])]),
            ("Profile", [plugin["profile"]]),
            ("Settings", _format_settings(plugin["settings"], verbose=True)),
        ]
        yield from format_rows(rows, "    ", _VALUE_COLUMN, style.dim)


def _format_settings(settings: Iterable[_Json], verbose: bool) -> Iterator[str]:
    for setting in settings:
        if verbose or setting["name"].partition("[")[0].endswith(_NOTABLE_SETTINGS):
            yield f"{setting['name']}: {abbreviate_hashes(' '.join(setting['value'].split()))}"
