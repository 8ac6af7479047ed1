"""Prints what a command found in the format that was asked for: one summary, whoever reads it.

Prints what a command found: diagnostics on stderr, data on stdout.

Source lines for excerpts, withheld where a file may hold a Secret's value, or the line a credential.

Draws what a root prepared: pairs with their trees and boundaries, PlatformAgents with their plugins.
"""

from __future__ import annotations

import json
import os
import re
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import click

from kagent_render.api.credentials import looks_like_credential
from kagent_render.api.hub import Isolation
from kagent_render.api.source_identity import abbreviate_hashes
from kagent_render.cli.options import CliOptions
from kagent_render.diagnostics.model import Diagnostic, Severity, serialize_diagnostic
from kagent_render.diagnostics.text import Style, format_counts, format_diagnostics, printable
from kagent_render.fs import ReadError
from kagent_render.pipeline.results import AgentReport, PairReport, RootReport
from kagent_render.source.config import config_path

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence

    from kagent_render.agentplugin.model import CompiledAgent, PluginStatus
    from kagent_render.diagnostics.ci import Finding
    from kagent_render.fs import Reader
    from kagent_render.graph.tree import AgentNode
    from kagent_render.pipeline.results import StatusCondition
    from kagent_render.pipeline.roots import Root


_DISTRIBUTION: Final = "kagent-gitops"

# A Secret by any spelling; a mention such as `SecretList` or `apiKeySecret` does not make one.
_SECRET = re.compile(rb"""kind["']?\s*:\s*["']?(Secret|List)\b|stringData""")
# User information before a host, and the query of a URL: where addresses carry credentials.
_URL_CREDENTIALS = re.compile(r"@(?!sha256:)|://\S*\?")

_ISOLATION_WIDTH = max(map(len, Isolation))
_MAX_TREES = 12
"""Pairs up to which each is drawn; more of them are only counted unless asked for."""


def print_reports(
    reports: Sequence[RootReport],
    settings: CliOptions,
    format_summary: Callable[[RootReport], str],
    *,
    fails: Callable[[RootReport], bool] = lambda report: False,  # noqa: ARG005
    show: Callable[[RootReport], None] = lambda report: None,  # noqa: ARG005
) -> None:
    """What was found in every root, and a summary of each on stderr.

    A root may fail for another reason than its diagnostics. A text shows more of each before its summary.
    """
    if settings.format == "json":
        print_json(reports)
        return
    named = len(reports) > 1
    if settings.format != "text":
        _print_findings(reports, settings, format_summary, fails)
    for report in reports:
        if settings.format == "text":
            print_diagnostics(report, settings)
            show(report)
        if settings.format == "github":
            _print_github_summary(
                format_summary(report), report, settings, named=named, stopped=fails(report)
            )
        else:
            print_summary(format_summary(report), report, settings, named=named, stopped=fails(report))


def _print_github_summary(
    text: str, report: RootReport, settings: CliOptions, *, named: bool, stopped: bool
) -> None:
    """A summary in which a runner of GitHub Actions, which reads stderr too, finds no command."""
    from kagent_render.diagnostics.ci import escape_workflow_commands

    line = format_summary_line(text, report, settings, Style(), named=named, stopped=stopped)
    click.echo(escape_workflow_commands(line), err=True)


def _print_findings(
    reports: Sequence[RootReport],
    settings: CliOptions,
    format_summary: Callable[[RootReport], str],
    fails: Callable[[RootReport], bool],
) -> None:
    findings = [finding for report in reports for finding in _collect_findings(report, settings)]
    if settings.format == "markdown":
        from kagent_render.diagnostics.markdown import MAX_COMMENT_BYTES, format_markdown_report

        named = len(reports) > 1
        lines = [
            format_summary_line(
                format_summary(report), report, settings, Style(), named=named, stopped=fails(report)
            )
            for report in reports
        ]
        text = format_markdown_report(findings, lines, settings.max_size or MAX_COMMENT_BYTES)
    else:
        text = _format_findings(findings, settings.format)
    click.echo(text, nl=False)


def _format_findings(findings: Sequence[Finding], format: str) -> str:  # noqa: A002
    match format:
        case "github":
            from kagent_render.diagnostics.ci import format_github

            return format_github(findings)
        case "gitlab":
            from kagent_render.diagnostics.ci import format_gitlab

            return format_gitlab(findings)
        case _:
            from kagent_render import __version__
            from kagent_render.diagnostics.ci import format_sarif, load_explanations

            return format_sarif(findings, load_explanations(), __version__, _documentation_url())


def _collect_findings(report: RootReport, settings: CliOptions) -> Iterator[Finding]:
    """What is shown of a root; what is in no file of the repository is told of the root's configuration."""
    from kagent_render.diagnostics.ci import Finding

    for diagnostic in visible_diagnostics(report, settings):
        source = diagnostic.source
        if source is None or source.path.startswith("<"):
            yield Finding(diagnostic, _repository_path(config_path(""), report))
        else:
            yield Finding(diagnostic, _repository_path(source.path, report), source.line, source.column)


def _repository_path(path: str, report: RootReport) -> str:
    """A path of a root from the top of its repository; outside of any, from PATH or from the root itself."""
    root = report.root
    if root.repository is not None:
        prefix = "" if root.repo_path == "." else root.repo_path
    else:
        prefix = "" if root.prefix.startswith("..") else root.prefix
    return "/".join(part for part in (prefix, path) if part)


def _documentation_url() -> str | None:
    """Where the distribution says that its documentation is."""
    from importlib.metadata import PackageNotFoundError, metadata

    try:
        urls = metadata(_DISTRIBUTION).get_all("Project-URL") or []
    except PackageNotFoundError:
        return None
    named = (url.partition(", ") for url in urls)
    return next((address.rstrip("/") for name, _, address in named if name == "Documentation"), None)


def print_json(reports: Sequence[RootReport]) -> None:
    """One JSON object for all roots (DESIGN 14); paths of several roots start at PATH."""
    print_document(subjects_to_json(reports), reports)


def subjects_to_json(reports: Sequence[RootReport]) -> dict[str, Any]:
    """Pairs, and PlatformAgents and plugins where there are any, as JSON."""
    subject: dict[str, Any] = {"pairs": [_pair_to_json(pair) for report in reports for pair in report.pairs]}
    if any(report.agents or report.orphans for report in reports):
        subject["platformAgents"] = [_agent_to_json(agent) for report in reports for agent in report.agents]
        subject["agentPlugins"] = [
            _plugin_to_json(*found) for report in reports for found in _plugin_statuses(report)
        ]
    return subject


def print_document(subject: Mapping[str, Any], reports: Sequence[RootReport]) -> None:
    """What a command is about, then what it found and changed, as one JSON object."""
    click.echo(format_json(build_document(subject, reports)))


def format_json(document: Mapping[str, Any]) -> str:
    """A document as JSON in which a runner of jobs, whose log it may be in, finds no command."""
    return json.dumps(document, indent=2, ensure_ascii=False).replace("##[", "##\\u005b")


def build_document(subject: Mapping[str, Any], reports: Sequence[RootReport]) -> dict[str, Any]:
    """That object, before it is printed."""
    document: dict[str, Any] = {
        **subject,
        "diagnostics": [
            _prefix_source_path(serialize_diagnostic(diagnostic), report)
            for report in reports
            for diagnostic in report.diagnostics
        ],
        "changed": [prefix_path(path, report.root) for report in reports for path in report.changed],
    }
    if any(report.unstaged is not None for report in reports):
        document["unstaged"] = [
            prefix_path(path, report.root) for report in reports for path in report.unstaged or ()
        ]
    return document


def _pair_to_json(report: PairReport) -> dict[str, Any]:
    return {
        "namespace": report.pair.namespace,
        "harness": report.pair.harness,
        "template": report.pair.template,
        "revision": report.revision,
        "conditions": _conditions_to_json(report.conditions),
    }


def _conditions_to_json(conditions: Sequence[StatusCondition]) -> list[dict[str, str]]:
    return [
        {
            "type": condition.type.value,
            "status": "True" if condition.status else "False",
            "reason": condition.reason,
            "message": condition.message,
        }
        for condition in conditions
    ]


def _agent_to_json(report: AgentReport) -> dict[str, Any]:
    return {
        "namespace": report.agent.namespace,
        "name": report.agent.name,
        "revision": report.revision,
        "conditions": _conditions_to_json(report.conditions),
    }


def _plugin_statuses(report: RootReport) -> list[tuple[PluginStatus, CompiledAgent | None]]:
    """The status of every plugin that has one, by namespace and name, with the agent that it is of."""
    statuses: list[tuple[PluginStatus, CompiledAgent | None]] = [(status, None) for status in report.orphans]
    compiled = (agent.compiled for agent in report.agents if agent.compiled is not None)
    statuses += [(status, agent) for agent in compiled for status in agent.statuses]
    return sorted(statuses, key=lambda item: (item[0].plugin.namespace, item[0].plugin.name))


def _plugin_to_json(status: PluginStatus, agent: CompiledAgent | None) -> dict[str, Any]:
    image = agent.image_of(status.plugin) if agent is not None else None
    return {
        "namespace": status.plugin.namespace,
        "name": status.plugin.name,
        "agentRef": status.plugin.agent,
        "profile": status.plugin.profile or None,
        "image": status.plugin.image,
        "digest": image.digest if image is not None else None,
        "rendered": agent is not None and status.plugin in agent.rendered,
        "phase": status.phase,
        "reason": status.reason,
        "message": status.message,
        "targetAgents": list(status.target_agents) if status.target_agents is not None else None,
        "observedGeneration": status.observed_generation,
    }


def _prefix_source_path(document: dict[str, Any], report: RootReport) -> dict[str, Any]:
    if document["source"] is not None:
        document["source"]["path"] = prefix_path(document["source"]["path"], report.root)
    return document


def prefix_path(path: str, root: Root) -> str:
    """A path of a root below PATH from PATH; of the root above PATH from the root itself."""
    if not root.prefix or root.prefix.startswith("..") or path.startswith("<"):
        return path
    return Path(root.prefix, path).as_posix()


def visible_diagnostics(report: RootReport, settings: CliOptions) -> list[Diagnostic]:
    """Those that are for people: notes only with `--verbose`."""
    return [
        diagnostic
        for diagnostic in report.diagnostics
        if settings.verbose or diagnostic.severity is not Severity.INFO
    ]


def print_diagnostics(report: RootReport, settings: CliOptions, *, excerpts: bool = True) -> None:
    """Every diagnostic on stderr, its source line with it if `quoting`; notes only with `--verbose`."""
    shown = visible_diagnostics(report, settings)
    if shown:
        line = SourceExcerpts(report.root.reader).line if excerpts else _no_line
        style = Style(settings.color)
        text = format_diagnostics(shown, style, line, lambda path: _relative_to_cwd(path, report.root))
        click.echo(text + "\n", err=True, color=settings.color)


def _no_line(_path: str, _number: int) -> None:
    """No source line at all."""


def _relative_to_cwd(path: str, root: Root) -> str:
    """A path that can be opened from the working directory."""
    return path if path.startswith("<") else os.path.relpath(root.directory / path)


def format_subject_counts(pairs: int, agents: int) -> str:
    """So many pairs and PlatformAgents, in words; agents are named only where there are any."""
    parts = [f"{pairs or 'no'} pair{'s' if pairs != 1 else ''}"] if pairs or not agents else []
    parts += [f"{agents} platform agent{'s' if agents != 1 else ''}"] if agents else []
    return " and ".join(parts)


def print_summary(
    text: str, report: RootReport, settings: CliOptions, *, named: bool, stopped: bool = False
) -> None:
    """The last line on stderr: what was done, and how much was found.

    It is `named` where there are several roots, and `stopped` where another one kept it from its work.
    """
    style = Style(settings.color)
    line = format_summary_line(text, report, settings, style, named=named, stopped=stopped)
    click.echo(line, err=True, color=settings.color)


def format_summary_line(
    text: str, report: RootReport, settings: CliOptions, style: Style, *, named: bool, stopped: bool = False
) -> str:
    """What `print_summary` prints."""
    totals = format_counts(report.diagnostics, notes_hidden=not settings.verbose)
    failed = stopped or any(diagnostic.is_error for diagnostic in report.diagnostics)
    mark = style.bad("✗") if failed else style.good("✓")
    prefix = f"{printable(os.path.relpath(report.root.directory))}: " if named else ""
    return f"{mark} {prefix}{text}{f' ({totals})' if totals else ''}"


class SourceExcerpts:
    """The lines of a root's source files, each file read once."""

    def __init__(self, reader: Reader) -> None:
        self._reader = reader
        self._lines: dict[str, list[str]] = {}

    def line(self, path: str, number: int) -> str | None:
        """Line `number` of a file, from 1; None where it cannot be read or may not be shown."""
        if path not in self._lines:
            self._lines[path] = self._read(path)
        lines = self._lines[path]
        line = lines[number - 1] if 0 < number <= len(lines) else None
        return line if line is not None and _is_safe_to_show(line) else None

    def _read(self, path: str) -> list[str]:
        try:
            data = self._reader.read(path)
        except ReadError:
            return []
        return [] if _SECRET.search(data) else data.decode(errors="replace").splitlines()


def _is_safe_to_show(line: str) -> bool:
    name, _, value = line.partition(":")
    private = _URL_CREDENTIALS.search(line) is not None
    return not private and not looks_like_credential(name.strip(" \t-{\"'"), value.strip(" \"',}"))


def print_pairs(report: RootReport, settings: CliOptions) -> None:
    """Draw every pair that prepared, on stderr."""
    prepared = [pair for pair in report.pairs if pair.revision is not None]
    if len(prepared) > _MAX_TREES and not settings.verbose:
        return
    _print_columns([line for pair in prepared for line in _pair_lines(pair)], settings)


def print_agents(report: RootReport, settings: CliOptions) -> None:
    """Draw every PlatformAgent that prepared with its plugins, on stderr."""
    prepared = [agent for agent in report.agents if agent.compiled is not None]
    if len(prepared) > _MAX_TREES and not settings.verbose:
        return
    style = Style(settings.color)
    for agent in prepared:
        heading = f"{agent.agent}  {style.dim(abbreviate_hashes(agent.revision or ''))}".rstrip()
        for line in (heading, *_plugin_lines(agent, style)):
            click.echo(line, err=True, color=settings.color)


def describe_binding(isolation: Isolation, template: str) -> str:
    """What stands beside a binding: its isolation, its template and whose runtime it has."""
    runs = "a runtime of its own" if isolation is Isolation.DEDICATED else "in its parent's runtime"
    return f"{isolation:<{_ISOLATION_WIDTH}}  {template}, {runs}"


def _plugin_lines(report: AgentReport, style: Style) -> Iterator[str]:
    """A row for each plugin: its name, its status, its profile and the digest of its image."""
    from kagent_render.agentplugin.model import DEFAULT_PROFILE  # a root of pairs alone loads none of it

    assert report.compiled is not None
    statuses = report.compiled.statuses
    names = max((len(printable(status.plugin.name)) for status in statuses), default=0)
    reasons = max((len(status.reason) for status in statuses), default=0)
    profiles = max((len(status.plugin.profile or DEFAULT_PROFILE) for status in statuses), default=0)
    for index, status in enumerate(statuses):
        branch = "└─" if index == len(statuses) - 1 else "├─"
        image = report.compiled.image_of(status.plugin)
        digest = abbreviate_hashes(image.digest) if image is not None else ""
        reason = (style.dim if status.is_ready else style.bad)(f"{status.reason:<{reasons}}")
        rest = f"{status.plugin.profile or DEFAULT_PROFILE:<{profiles}}  {digest}".rstrip()
        yield f"{branch} {printable(status.plugin.name):<{names}}  {reason}  {style.dim(rest)}"


def _print_columns(lines: Sequence[tuple[str, str]], settings: CliOptions) -> None:
    """Write each line with its note, the notes one below the other."""
    style = Style(settings.color)
    width = max((len(line) for line, _ in lines), default=0)
    for line, note in lines:
        text = f"{line}{' ' * (width - len(line))}  {style.dim(note)}".rstrip()
        click.echo(text, err=True, color=settings.color)


def _pair_lines(pair: PairReport) -> Iterator[tuple[str, str]]:
    yield str(pair.pair), abbreviate_hashes(pair.revision or "")
    if pair.root is not None:
        yield from _child_lines(pair.root, "")


def _child_lines(node: AgentNode, indent: str) -> Iterator[tuple[str, str]]:
    for index, child in enumerate(node.children):
        last = index == len(node.children) - 1
        name = f"{indent}{'└─' if last else '├─'} {child.name}"
        yield name, describe_binding(child.isolation, child.template.name)
        yield from _child_lines(child, indent + ("   " if last else "│  "))
