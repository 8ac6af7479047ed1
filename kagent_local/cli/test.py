"""The `test` command: select the cases that need a run, and report their results."""

from __future__ import annotations

import json
import signal
import sys
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Final
from xml.etree import ElementTree

import click

import kagent_render
from kagent_apply.errors import ApplyError, ConfigError, RequestError
from kagent_apply.names import choose_agent
from kagent_local.cli.defaults import local_options, open_project, with_defaults
from kagent_local.cli.workspace import ConsoleWorkspace, print_warning
from kagent_local.preview.flags import LocalFlags
from kagent_local.preview.servers import check_names
from kagent_render.common.console import Command, ExitCode, color_option, path_option, use_color
from kagent_render.common.diagnostics.model import Diagnostic, deduplicate
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.text import Style, printable
from kagent_render.common.diagnostics.wording import plural

if TYPE_CHECKING:
    from kagent_local.testing.runner import AgentRunner, Outcome
    from kagent_render import AgentCase, AgentTests, ProjectReport

_MAX_ERRORS_IN_A_ROW: Final = 3
"""After this many consecutive cases end in an error, assume that the model provider is down."""


@click.command(cls=Command)
@click.argument("agents", nargs=-1, metavar="[AGENT]...")
@path_option
@click.option(
    "-k", "--case", "names", multiple=True, metavar="TEXT", help="Run the cases whose name contains TEXT."
)
@click.option("--all", "run_all", is_flag=True, help="Also run cases that have an up-to-date passing result.")
@click.option(
    "--repeat",
    type=click.IntRange(min=1),
    default=1,
    metavar="N",
    help="Run each case N times.",
)
@click.option(
    "--threshold",
    type=click.FloatRange(0, 1, min_open=True),
    default=1.0,
    metavar="FRACTION",
    help="Share of those runs that must pass. Default: 1.",
)
@click.option("--junit", type=click.Path(path_type=Path, dir_okay=False), help="Write a JUnit XML report.")
@local_options
@click.option("--schema", is_flag=True, help="Print the JSON Schema of test files, for an editor.")
@color_option
def command(
    agents: tuple[str, ...],
    path: Path,
    names: tuple[str, ...],
    run_all: bool,
    repeat: int,
    threshold: float,
    junit: Path | None,
    local: LocalFlags,
    schema: bool,
    color: str,
) -> None:
    """Run the cases in .kagent/tests on the agents' real models, with mock tools.

    By default, a case runs only if its last result is stale or a failure. Transcripts are written to
    .kagent/transcripts. API keys are read as in `run`. Exits with 1 if a case fails or is invalid, and with 2
    if one cannot run.
    """
    from kagent_local.testing.evaluators import editor_schema  # Imported late to keep --help fast.

    if schema:
        click.echo(json.dumps(editor_schema(), indent=2))
        return
    project = open_project(path)
    checked = project.check()
    tests, workspace = checked.tests, ConsoleWorkspace(project.path, color=color)
    _exit_on(workspace, tests.errors if workspace.plan.writable else workspace.plan.diagnostics)
    cases = _select_by_name(_select_by_agent(checked, agents), names)
    check_names(local.mcp, workspace.plan.servers)
    local = with_defaults(local, project.path)
    _exit_on(workspace, () if all(case.digest for case in cases) else checked.diagnostics)
    workspace.print_diagnostics(
        [found for found in checked.diagnostics if found.reason is Reason.SKILL_PIN_OUTDATED]
    )
    runners = _create_runners(workspace, cases, local)
    _print_notes(checked, runners)
    if not agents and not names:
        for file in tests.orphans:
            tests.write(file, None)
            click.echo(printable(f"deleted {file}, whose test no longer exists"), err=True)

    if signal.getsignal(signal.SIGTERM) is signal.SIG_DFL:  # Unwind the stack, so that the state is deleted.
        signal.signal(signal.SIGTERM, lambda received, _frame: sys.exit(128 + received))
    run_all = run_all or bool(names) or repeat > 1
    due = [case for case in cases if run_all or case.state != "passed" or runners[case.pair].replaces_model]
    outcomes: list[Outcome] = []
    try:
        _run_cases(due, runners, repeat, threshold, tests, outcomes, use_color(color, sys.stdout))
    except RequestError as error:  # The agent did not start, which is not a failure of a case.
        raise ConfigError(str(error), error.hint) from None
    finally:
        click.echo(_summarize(outcomes, len(cases) - len(due), len(due) - len(outcomes)))
        if junit:
            _write_junit(junit, cases, outcomes)
    _exit_unless_passed(outcomes)


def _exit_unless_passed(outcomes: Sequence[Outcome]) -> None:
    verdicts = set(map(_verdict, outcomes))
    if verdicts - {"passed"}:
        raise click.exceptions.Exit(ExitCode.USAGE if "error" in verdicts else ExitCode.FINDINGS)


def _select_by_agent(checked: ProjectReport, agents: Sequence[str]) -> list[AgentCase]:
    """Return the cases of the named agents, or all cases. Raise ConfigError if there is nothing to do."""
    tests = checked.tests
    declared = [str(result.pair) for result in checked.pairs]
    chosen = {choose_agent(agent, declared) for agent in agents}
    cases = [case for case in tests.cases.values() if case.pair in chosen or not chosen]
    if not cases and (agents or not tests.orphans):
        raise ConfigError(
            "there are no tests", "add a file to `.kagent/tests/`, or type `/save-test NAME` in `run`"
        )
    return cases


def _print_notes(checked: ProjectReport, runners: Mapping[str, AgentRunner]) -> None:
    """Say how this run differs from the deployed agents."""
    if (config := checked.project.config) and config.locks_only:
        click.echo("note: tests use kagent-runtime; kagent's own runtime may behave differently", err=True)
    if any(runner.replaces_model for runner in runners.values()):
        click.echo(
            "note: `--model` overrides the agent's model, so the saved transcripts will count as out of date;"
            " to avoid that, pass `--model ''` or put the model in the ModelConfig",
            err=True,
        )


def _create_runners(
    workspace: ConsoleWorkspace, cases: Sequence[AgentCase], local: LocalFlags
) -> dict[str, AgentRunner]:
    """Return a runner for each agent that has a case. If a case is invalid, print why and exit."""
    from kagent_local.testing.records import is_previewed_as
    from kagent_local.testing.runner import AgentRunner

    runners = {}
    for pair in dict.fromkeys(case.pair for case in cases):
        previewed = next((name for name in workspace.plan.locked if is_previewed_as(pair, name)), None)
        if previewed is None:
            _exit_on(workspace, workspace.plan.diagnostics)
            raise ConfigError(f"`{pair}` cannot run on kagent-runtime", "remove this agent's tests")
        workspace.report_warnings(previewed)
        runners[pair] = AgentRunner(workspace, previewed, local, print_warning)
    invalid: list[Diagnostic] = []
    for case in cases:
        invalid += runners[case.pair].validate(case)
    _exit_on(workspace, deduplicate(invalid))
    return runners


def _select_by_name(cases: list[AgentCase], names: Sequence[str]) -> list[AgentCase]:
    selected: dict[str, AgentCase] = {}
    for name in names:
        exact = [case for case in cases if case.spec.name == name]
        matches = exact or [case for case in cases if name.lower() in case.spec.name.lower()]
        if not matches:
            known = ", ".join(f"`{case.spec.name}`" for case in cases)
            raise ConfigError(
                printable(f"no test case matches `{name}`"), printable(f"the cases are {known}")
            )
        selected |= {case.path: case for case in matches}
    return list(selected.values()) if names else cases


def _exit_on(workspace: ConsoleWorkspace, diagnostics: Sequence[Diagnostic]) -> None:
    """Print the errors among `diagnostics` and exit, if there are any."""
    if errors := [diagnostic for diagnostic in diagnostics if diagnostic.is_error]:
        workspace.print_diagnostics(errors)
        raise click.exceptions.Exit(ExitCode.FINDINGS)


def _run_cases(
    cases: Sequence[AgentCase],
    runners: Mapping[str, AgentRunner],
    repeat: int,
    threshold: float,
    tests: AgentTests,
    outcomes: list[Outcome],
    colored: bool,
) -> None:
    """Run the test cases.

    As each case ends, write its transcript, print its result and add it to `outcomes`, so that Ctrl-C loses
    no finished case.
    """
    from rich.console import Console
    from rich.progress import MofNCompleteColumn, Progress

    from kagent_local.testing.records import format_transcript
    from kagent_local.testing.runner import Outcome

    columns, is_shown = (*Progress.get_default_columns()[:2], MofNCompleteColumn()), sys.stdout.isatty()
    with Progress(
        *columns, console=Console(soft_wrap=True), transient=True, disable=not is_shown
    ) as progress:
        bar = progress.add_task("Testing", total=len(cases) * repeat)
        for pair in dict.fromkeys(case.pair for case in cases):
            errors = 0
            with runners[pair].start() as session:
                for outcome in (Outcome(case, threshold) for case in cases if case.pair == pair):
                    try:
                        for _ in range(repeat):
                            runners[pair].run(session, outcome)
                            progress.advance(bar)
                    except ApplyError as error:
                        outcome.error = "; ".join(filter(None, (error.message, error.hint)))
                    else:
                        tests.write(outcome.case.path, format_transcript(outcome.transcript))
                    outcomes.append(outcome)
                    click.echo("\n".join(_format_outcome(outcome, Style(colored))), sys.stdout, color=colored)
                    errors = errors + 1 if outcome.error else 0
                    if errors == _MAX_ERRORS_IN_A_ROW:
                        break


def _verdict(outcome: Outcome) -> str:
    return "error" if outcome.error else "passed" if outcome.transcript.passed else "failed"


def _format_outcome(outcome: Outcome, style: Style) -> Iterator[str]:
    case, verdict, runs = outcome.case, _verdict(outcome), outcome.runs
    sign = {"passed": style.good("✓"), "failed": style.bad("✗"), "error": style.bad("!")}[verdict]
    rate = f"{sum(run.passed for run in runs)} of {len(runs)} runs passed, " if len(runs) > 1 else ""
    usage = f"({rate}{outcome.seconds:.1f}s, {plural(outcome.input_tokens + outcome.output_tokens, 'token')})"
    yield f"{sign} {printable(f'{case.agent}: {case.spec.name}')} {style.dim(usage)}"
    if outcome.error:
        yield printable(f"    error: {outcome.error}")
    elif verdict == "failed":
        yield from (printable(f"    {line}") for line in (*outcome.transcript.failures, f"see {case.path}"))


def _summarize(outcomes: Sequence[Outcome], current: int, skipped: int) -> str:
    counts = Counter(map(_verdict, outcomes))
    parts = {"passed": counts["passed"], "failed": counts["failed"], "without a result": counts["error"]}
    parts |= {"not run": skipped, "already current": current}
    sent = sum(outcome.input_tokens for outcome in outcomes)
    received = sum(outcome.output_tokens for outcome in outcomes)
    usage = f"; tokens: {sent:,} in, {received:,} out" if outcomes else ""
    return ", ".join(f"{count} {label}" for label, count in parts.items() if count) + usage


def _write_junit(path: Path, cases: Sequence[AgentCase], outcomes: Sequence[Outcome]) -> None:
    root, by_path = ElementTree.Element("testsuites"), {outcome.case.path: outcome for outcome in outcomes}
    suite = ElementTree.SubElement(root, "testsuite", name="kagent-apply test", tests=str(len(cases)))
    for case in cases:
        item = ElementTree.SubElement(suite, "testcase", classname=case.agent, name=printable(case.spec.name))
        if (outcome := by_path.get(case.path)) is None:
            ElementTree.SubElement(
                item, "skipped", message="current" if case.state == "passed" else "not run"
            )
            continue
        item.set("time", f"{outcome.seconds:.3f}")
        if problem := outcome.error or "; ".join(outcome.transcript.failures):
            ElementTree.SubElement(item, "error" if outcome.error else "failure", message=printable(problem))
    for attribute, tag in (("failures", "failure"), ("errors", "error"), ("skipped", "skipped")):
        suite.set(attribute, str(len(suite.findall(f"*/{tag}"))))
    kagent_render.write_file(path, ElementTree.tostring(root, encoding="utf-8", xml_declaration=True))
