"""The `merge` command: the Git merge driver, its installer and its hook."""

from __future__ import annotations

import sys
from pathlib import Path

import click

from kagent_render.cli.options import CliOptions
from kagent_render.cli.render import run_render
from kagent_render.console import ExitCode
from kagent_render.diagnostics.text import printable
from kagent_render.diagnostics.wording import plural
from kagent_render.git.command import GitRunner
from kagent_render.gitops.branch import translate_git_errors
from kagent_render.gitops.merge import merge_file
from kagent_render.gitops.merge_setup import (
    find_output_directories,
    find_work_tree,
    install_driver,
    is_tracked,
    list_unstaged,
    stage_files,
)

_ARGS_WITHOUT_LABELS = 4
_ARGS_WITH_LABELS = 7
_FINISH_HINT = "resolve any conflicts in the manifests, then run `kagent-render merge --finish`"


@click.command()
@click.argument("files", nargs=-1, metavar="[%O %A %B %P [%S %X %Y]]")
@click.option("--install", is_flag=True, help="Install the merge driver and its hook in this clone.")
@click.option("--finish", is_flag=True, help="Render the merged manifests and stage the output.")
@click.option("--hook", is_flag=True, help="Like --finish, but exit with 1 if anything was staged.")
def command(files: tuple[str, ...], install: bool, finish: bool, hook: bool) -> None:
    """Resolve merge conflicts in rendered files.

    Run `merge --install` once per clone. Git then calls this command as a merge driver, which renders each
    conflicting file from the merged manifests. If a merge or rebase stops, resolve the source manifests and
    run `merge --finish`.
    """
    if sum((bool(files), install, finish, hook)) != 1:
        raise click.UsageError(
            "pass exactly one of `--install`, `--finish`, `--hook` or the driver arguments"
        )
    if install:
        for message in install_driver():
            click.echo(message, err=True)
        sys.exit(ExitCode.CLEAN)
    if finish or hook:
        sys.exit(_finish_merge(hook=hook))
    if len(files) not in (_ARGS_WITHOUT_LABELS, _ARGS_WITH_LABELS):
        raise click.UsageError("the merge driver expects `%O %A %B %P`, optionally followed by `%S %X %Y`")
    base, ours, theirs = (Path(name) for name in files[:3])
    # Git versions before 2.44 do not expand `%Y`.
    label = files[6] if len(files) == _ARGS_WITH_LABELS and files[6] != "%Y" else ""
    result = merge_file(base, ours, theirs, files[3], label)
    if result.message:
        click.echo(f"kagent-render: {printable(result.message)}", err=True)
    if not result.resolved:
        click.echo(f"  hint: {_FINISH_HINT}", err=True)
        sys.exit(ExitCode.FINDINGS)


def _finish_merge(*, hook: bool = False) -> ExitCode:
    """Render every project whose output is tracked by Git, and stage the changed files.

    Set `hook` when running as Git's `pre-merge-commit` hook. Git does not add files staged by that hook
    to the merge commit. So if any are staged, return a failing exit code to stop the merge, and tell the
    user to run `git commit`.
    """
    repository = find_work_tree()
    git = GitRunner(repository)
    with translate_git_errors():
        outputs = [output for output in find_output_directories(repository) if is_tracked(git, output)]
    statuses = [_render_output(repository / output) for output in outputs]
    if any(statuses):
        return max(statuses)
    paths = sorted({path for output in outputs for path in list_unstaged(git, output)})
    with translate_git_errors():
        stage_files(git, paths)
    if paths:
        click.echo(f"staged {plural(len(paths), 'output file')}", err=True)
    if paths and hook:
        click.echo("  hint: run `git commit --no-edit` to complete the merge", err=True)
        return ExitCode.FINDINGS
    return ExitCode.CLEAN


def _render_output(output: Path) -> ExitCode:
    directory = output.parent
    while not (directory / "kagent-render.yaml").is_file():
        directory = directory.parent
    return run_render(CliOptions(directory))
