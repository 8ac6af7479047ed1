"""`kagent-render commit`: renders a revision onto a branch of its own, without touching the work tree.

Prints what `commit` did: data on stdout, all else on stderr.
"""

from __future__ import annotations

import dataclasses
import json
import sys
from dataclasses import replace

import click

from kagent_render.cli.options import SOURCE_FLAGS, CliOptions, shared_options, update_images_option
from kagent_render.cli.progress import show_progress
from kagent_render.cli.report import (
    build_document,
    format_subject_counts,
    print_agents,
    print_diagnostics,
    print_pairs,
    print_summary,
    subjects_to_json,
)
from kagent_render.console import ExitCode
from kagent_render.gitops.branch import CommitRequest, CommitResult, _BranchPublisher, _open_source
from kagent_render.gitops.errors import translate_git_errors
from kagent_render.pipeline.results import exit_code_for


@click.command()
@shared_options(guard_network=False, hidden=SOURCE_FLAGS - {"--rev"})
@update_images_option
@click.option("--branch", required=True, metavar="B", help="The branch that holds the output.")
@click.option(
    "--push",
    "remote",
    is_flag=False,
    flag_value="",
    metavar="[REMOTE]",
    help="Push the branch, to the remote that Git is configured to push it to, else to `origin`.",
)
@click.option("-m", "--message", help="The commit's message; the trailer with the source is added.")
@click.option("--keep-going", is_flag=True, help="Commit the pairs that prepared although others failed.")
@click.option("--forward", is_flag=True, help="Do nothing where the branch has the output of a later commit.")
@click.option("--dry-run", is_flag=True, help="Say what would be committed, and commit nothing.")
def command(
    settings: CliOptions,
    branch: str,
    remote: str | None,
    message: str | None,
    keep_going: bool,
    forward: bool,
    dry_run: bool,
) -> None:
    """Render a revision (`--rev`, else HEAD) and commit the output to the branch B, which is made if missing.

    Neither the work tree nor the index nor HEAD is touched. Where no file of the output changed there is no
    commit. With `--push`, B moves here once the remote took it. `--locked` exits 1 where there is something
    to commit, and commits nothing.
    """
    if settings.staged or settings.stdin is not None:
        raise click.UsageError("`commit` renders a commit: `--staged` and `-f` are not for it")
    if settings.offline and remote is not None:
        raise click.UsageError("`--push` needs the network, which `--offline` forbids")
    if message is not None and "\0" in message:
        raise click.UsageError("a message cannot hold a NUL character")
    from kagent_render.gitops.branch import CommitRequest

    revision = settings.revision if settings.revision is not None else "HEAD"
    request = CommitRequest(branch, remote, message, keep_going, forward, dry_run or settings.locked)
    sys.exit(commit(dataclasses.replace(settings, revision=revision), request))


def _print_result(result: CommitResult, settings: CliOptions) -> None:
    """One JSON object, or what was found and a last line for each root."""
    if settings.format == "json":
        _print_json(result)
        return
    reports = result.update.reports
    for report in reports:
        print_diagnostics(report, settings)
        if not result.update.blocked:
            print_pairs(report, settings)
            print_agents(report, settings)
        pairs = sum(pair.revision is not None for pair in report.pairs)
        agents = sum(agent.revision is not None for agent in report.agents)
        text = (
            "nothing was committed"
            if result.update.blocked
            else f"{format_subject_counts(pairs, agents)} prepared"
        )
        print_summary(text, report, settings, named=len(reports) > 1, stopped=result.update.blocked)
    if not result.update.blocked:
        click.echo(f"  {_describe_result(result)}", err=True)


def _print_json(result: CommitResult) -> None:
    subject = {
        "branch": result.branch,
        "source": result.source,
        "old": result.old,
        "new": result.new,
        "pushed": result.pushed,
        **subjects_to_json(result.update.reports),
    }
    document = build_document(subject, result.update.reports)
    document["changed"] = sorted(result.update.changes)
    click.echo(json.dumps(document, indent=2, ensure_ascii=False))


def _describe_result(result: CommitResult) -> str:
    """What became of the branch, in words."""
    count = len(result.update.changes)
    files = f"{count} file{'s' if count != 1 else ''}"
    source = result.source[:12]
    if result.superseded:
        return f"`{result.branch}` has the output of a commit after {source}: it stays"
    if result.dry_run:
        return f"{files} of `{result.branch}` would change" if count else f"`{result.branch}` is current"
    if result.new is None:
        return f"`{result.branch}` was not made: there is nothing to commit"
    to = f", pushed to {result.pushed}" if result.pushed else ""
    if not count:
        return f"`{result.branch}` is current at {result.new[:12]}{to}"
    made = "made with" if result.old is None else "changed in"
    return f"`{result.branch}` is at {result.new[:12]}, {made} {files} from {source}{to}"


def commit(settings: CliOptions, request: CommitRequest) -> ExitCode:
    """Render a revision onto a branch; the status is what the program exits with."""
    with (
        show_progress(settings) as progress,
        translate_git_errors(),
    ):
        source = _open_source(settings)
        settings = replace(settings, revision=source.commit)
        result = _BranchPublisher(settings, request, source, progress).run()
    _print_result(result, settings)
    found = exit_code_for(diagnostic for report in result.update.reports for diagnostic in report.diagnostics)
    if found is ExitCode.CLEAN and settings.locked and result.update.changes:
        return ExitCode.FINDINGS
    return found
