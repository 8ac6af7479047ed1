"""`kagent-render merge`: a Git merge driver for the output, and what goes with it."""

from __future__ import annotations

import sys
from pathlib import Path

import click

from kagent_render.cli.options import CliOptions
from kagent_render.cli.render import run_render
from kagent_render.console import ExitCode
from kagent_render.git.command import GitRunner
from kagent_render.gitops.errors import translate_git_errors
from kagent_render.gitops.merge_setup import (
    find_output_directories,
    find_work_tree,
    is_tracked,
    list_unstaged,
    stage_files,
)

_ARGS_WITHOUT_LABELS = 4
_ARGS_WITH_LABELS = 7


@click.command()
@click.argument("files", nargs=-1, metavar="[%O %A %B %P [%S %X %Y]]")
@click.option("--install", is_flag=True, help="Set the driver up in this clone, and nowhere else.")
@click.option("--finish", is_flag=True, help="Render what a merge gives, and stage it.")
@click.option("--hook", is_flag=True, help="The same, and exit 1 where anything was staged.")
def command(files: tuple[str, ...], install: bool, finish: bool, hook: bool) -> None:
    """Merge one file of the output by rendering it from the merged manifests; Git calls this.

    %A is written; exit 0 says that it is merged, 1 that it needs you. `--install` lets Git call it: it
    writes this clone's configuration, attributes and, where there is none, its `pre-merge-commit` hook.
    `--finish` renders every root of the work tree and stages the output: run it once the manifests of a
    merge that stopped are resolved. `--hook` is what the hook runs.
    """
    if sum((bool(files), install, finish, hook)) != 1:
        raise click.UsageError("give `--install`, `--finish`, `--hook`, or what Git gives a merge driver")
    if install:
        from kagent_render.gitops.merge_setup import install_driver

        install_driver()
        sys.exit(ExitCode.CLEAN)
    if finish or hook:
        sys.exit(finish_merge(hook=hook))
    if len(files) not in (_ARGS_WITHOUT_LABELS, _ARGS_WITH_LABELS):
        raise click.UsageError("a merge driver is given `%O %A %B %P`, and perhaps `%S %X %Y`")
    from kagent_render.gitops.merge import merge_file

    base, ours, theirs = (Path(name) for name in files[:3])
    # A Git that does not know `%Y` leaves it as it is.
    label = files[6] if len(files) == _ARGS_WITH_LABELS and files[6] != "%Y" else ""
    sys.exit(merge_file(base, ours, theirs, files[3], label))


def finish_merge(*, hook: bool = False) -> ExitCode:
    """Render every root whose output is committed and stage what that wrote; 1 where a root cannot be.

    As Git's `pre-merge-commit` hook it stops the merge where it staged anything: Git made the tree of the
    merge before, and would commit that.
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
        click.echo(f"staged {len(paths)} file{'s' if len(paths) != 1 else ''} of the output", err=True)
    if paths and hook:
        click.echo("  hint: the merge is done but for the commit: `git commit --no-edit`", err=True)
        return ExitCode.FINDINGS
    return ExitCode.CLEAN


def _render_output(output: Path) -> ExitCode:
    directory = output.parent
    while not (directory / "kagent-render.yaml").is_file():
        directory = directory.parent
    return run_render(CliOptions(directory))
