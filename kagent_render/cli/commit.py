"""The `commit` command, which keeps the rendered output on a branch of its own.

`kagent_render.gitops.branch` does the work. This module parses the arguments and prints the result.
"""

from __future__ import annotations

import shlex
import sys

import click

from kagent_render.cli.agent_list import print_agents
from kagent_render.cli.options import (
    CliOptions,
    offline_option,
    path_argument,
    rev_option,
    shared_options,
    update_images_option,
)
from kagent_render.cli.progress import show_progress
from kagent_render.cli.report import (
    build_document,
    format_json,
    format_prepared,
    print_diagnostics,
    print_new_plugin_copies,
    print_removals,
    print_summary,
    subjects_to_json,
)
from kagent_render.common.console.errors import ExitCode, print_hint
from kagent_render.common.console.options import Command
from kagent_render.common.diagnostics.wording import plural
from kagent_render.gitops.branch import CommitRequest, CommitResult, commit_output
from kagent_render.pipeline.reporting.results import exit_code_for


@click.command(cls=Command)
@shared_options(path_argument, rev_option, offline_option, update_images_option)
@click.option(
    "--branch",
    metavar="NAME",
    help="The branch to commit the output to. Default: `spec.outputBranch` in kagent-render.yaml.",
)
@click.option(
    "--push",
    "remote",
    is_flag=False,
    flag_value="",
    metavar="[REMOTE]",
    help="Also push the branch, to REMOTE if you name one. Default: the branch's push remote, or `origin`.",
)
@click.option(
    "-m", "--message", help="The commit message. The ID of the source commit is added to it as a trailer."
)
@click.option(
    "--keep-going",
    is_flag=True,
    help="Commit the output of the valid agents even if other agents fail to compile.",
)
@click.option(
    "--allow-empty",
    is_flag=True,
    help="Allow the removal of every agent. Without this option, the command stops if it finds no"
    " agents left, because that is often caused by a wrong path.",
)
@click.option("--dry-run", is_flag=True, help="Show what would change without committing.")
@click.option(
    "--locked", is_flag=True, help="Commit nothing, and exit with 1 if the branch is not up to date."
)
def command(
    options: CliOptions,
    branch: str | None,
    remote: str | None,
    message: str | None,
    keep_going: bool,
    allow_empty: bool,
    dry_run: bool,
) -> None:
    """Render a commit and save the output on a separate branch.

    Use this if you want to keep generated files out of your main branch. Typically, CI runs it after each
    merge, and you deploy from the output branch.

    The command renders HEAD, or the commit that `--rev` names. It does not touch your working tree or staged
    files, and it makes a commit only if the output changed. With `--locked`, it makes no commit, and exits
    with 1 if one is needed. It refuses to replace the output of a newer commit.

    \b
    Example:
      kagent-render commit --push
    """
    if options.offline and remote is not None:
        raise click.UsageError("`--push` cannot be used with `--offline`")
    request = CommitRequest(
        branch,
        remote,
        message,
        keep_going=keep_going,
        dry_run=dry_run or options.locked,
        allow_empty=allow_empty,
    )
    with show_progress(options) as progress:
        result = commit_output(request, options, progress)
    _print_result(result, options)
    # CI often clones only one branch. We then cannot know whether the output branch exists.
    if request.dry_run and remote is None and result.old is None and options.format == "text":
        fetch = shlex.join(
            ["git", "fetch", "origin", f"refs/heads/{result.branch}:refs/heads/{result.branch}"]
        )
        print_hint(
            f"this clone has no `{result.branch}`; if `origin` has it, run `{fetch}`", color=options.color
        )
    code = exit_code_for(diagnostic for report in result.update.reports for diagnostic in report.diagnostics)
    if code is ExitCode.CLEAN and options.locked and result.update.changes:
        code = ExitCode.FINDINGS
    sys.exit(code)


def _print_result(result: CommitResult, options: CliOptions) -> None:
    if options.format == "json":
        _print_json(result)
        return
    reports = result.update.reports
    for report in reports:
        print_diagnostics(report, options)
        if not result.update.blocked:
            print_agents(report, options)
            print_removals(report, options)
            print_new_plugin_copies(report)
        text = "nothing was committed" if result.update.blocked else format_prepared(report)
        print_summary(text, report, options, named=len(reports) > 1, stopped=result.update.blocked)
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
    click.echo(format_json(document | {"changed": sorted(result.update.changes)}))


def _describe_result(result: CommitResult) -> str:
    count = len(result.update.changes)
    branch, files, source = f"`{result.branch}`", plural(count, "file"), result.source[:12]
    if result.dry_run:
        return f"{files} on {branch} would change" if count else f"{branch} is up to date"
    if result.new is None:
        return f"{branch} was not created: there is nothing to commit"
    pushed = f", pushed to {result.pushed}" if result.pushed else ""
    if not count:
        return f"{branch} is up to date at {result.new[:12]}{pushed}"
    verb = "added" if result.old is None else "changed"
    return f"{branch} is at {result.new[:12]}: rendered {source}, {verb} {files}{pushed}"
