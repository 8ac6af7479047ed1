"""The `migrate` command, which rewrites manifests of kagent 0.x for kagent 1.0.

`kagent_render.migrate` plans all the edits in memory. This module prints the plan's problems, stops unless
the user has accepted what would be lost, and only then writes. Several files cannot be replaced atomically,
so an interrupted run leaves a recovery file, which says how to restore them.
"""

from __future__ import annotations

import os
import shlex
from collections import Counter
from pathlib import Path

import click

from kagent_render.cli.options import CliOptions, path_argument
from kagent_render.cli.report import print_diagnostics, print_project_heading
from kagent_render.common.console import ExitCode, print_error
from kagent_render.common.diagnostics.model import Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.text import printable
from kagent_render.common.diagnostics.wording import plural
from kagent_render.common.errors import RenderError
from kagent_render.common.values import group_by
from kagent_render.manifests.external import is_external
from kagent_render.migrate.losses import is_shell_warning
from kagent_render.migrate.plan import Migration, plan_migration
from kagent_render.pipeline.results import ProjectReport
from kagent_render.sources.files.edits import write_edits
from kagent_render.sources.git.repository import find_work_tree_root


@click.command()
@path_argument
@click.option("--dry-run", is_flag=True, help="Print the changes as a diff instead of writing them.")
@click.option(
    "--allow-shell",
    is_flag=True,
    help="Accept that kagent 1.0 gives agents shell and file tools. Any other new access, or a dropped"
    " field, still stops the migration.",
)
@click.option(
    "--allow-lossy",
    is_flag=True,
    help="Migrate even if fields are dropped or agents get more access than they had.",
)
@click.option("--keep-going", is_flag=True, help="Convert the other Agents if some cannot be converted.")
@click.option(
    "--expand-charts",
    is_flag=True,
    help="Overwrite the templates of your own Helm charts with their converted output.",
)
@click.option(
    "--offline", is_flag=True, help="Do not use the network to look up image tags or to download skills."
)
def command(
    path: Path,
    dry_run: bool,
    allow_shell: bool,
    allow_lossy: bool,
    keep_going: bool,
    expand_charts: bool,
    offline: bool,
) -> None:
    """Convert kagent 0.x Agents to the kagent 1.0 API.

    The command converts the Agents in PATH (default: the current directory), along with their models, MCP
    servers and kustomize patches. It edits the files in place and keeps their comments. Start with
    `--dry-run` to see the changes as a diff.

    Nothing is written unless the converted agents compile. The command also stops, and exits with 1, if the
    conversion would drop a field or give an agent more access. Read its warnings, then accept them with
    `--allow-shell` or `--allow-lossy`.
    """
    recovery_file = (find_work_tree_root(path) or path).resolve() / "kagent-migrate-recovery.txt"
    if os.path.lexists(recovery_file):
        raise RenderError(
            "an earlier migration was interrupted, and may have converted only some files",
            f"restore the files with the commands in `{os.path.relpath(recovery_file)}`, then migrate again",
        )
    options = CliOptions(path, offline=offline, verbose=True)
    migration = plan_migration(options, keep_going=keep_going, expand_charts=expand_charts)
    if allow_shell:
        migration.problems = [
            problem for problem in migration.problems if not is_shell_warning(problem.diagnostic)
        ]
    if dry_run:
        for edit in migration.edits:
            click.echo("".join(edit.diff()), nl=False)
    _print_problems(migration, options)
    errors = [problem for problem in migration.problems if problem.diagnostic.is_error]
    if not migration.edits:
        if errors:
            hint = "fix the errors above"
            if not keep_going and any(error.source for error in errors):
                hint += ", or pass `--keep-going` to convert the other Agents"
            print_error("nothing was migrated", hint)
            raise SystemExit(ExitCode.FINDINGS)
        click.echo("nothing to migrate: found no `kagent.dev/v1alpha2` Agents", err=True)
        return
    if not allow_lossy:
        _refuse_losses(migration)
    if not dry_run:
        write_edits(migration.edits, recovery_file)
    _print_summary(migration, dry_run=dry_run)
    if not dry_run:
        click.echo(f"next: kagent-render render {shlex.quote(str(path))}", err=True)
    if errors:
        raise SystemExit(ExitCode.FINDINGS)


def _refuse_losses(migration: Migration) -> None:
    """Exit with an error if the conversion would drop settings or widen access."""
    warnings = [
        problem.diagnostic
        for problem in migration.problems
        if problem.diagnostic.severity is Severity.WARNING
    ]
    losses = [warning for warning in warnings if warning.reason is Reason.MIGRATION_LOSSY]
    if losses:
        flag = "--allow-shell" if all(map(is_shell_warning, losses)) else "--allow-lossy"
        message = "nothing was migrated, because the conversion drops settings or widens access"
        print_error(message, f"review the warnings above, then pass `{flag}`")
        raise SystemExit(ExitCode.FINDINGS)


def _print_problems(migration: Migration, options: CliOptions) -> None:
    by_project = group_by(migration.problems, lambda problem: problem.project.directory)
    for problems in by_project.values():
        # A missing object or the shell of kagent's own runtime can affect every Agent, and is reported only
        # once.
        unique = {}
        for diagnostic in (problem.diagnostic for problem in problems):
            is_shared = (diagnostic.is_error and diagnostic.object) or is_shell_warning(diagnostic)
            place = None if is_shared else (diagnostic.source, diagnostic.field)
            unique[diagnostic.message, place] = diagnostic
        report = ProjectReport(problems[-1].project, list(unique.values()))
        print_project_heading(report, options, named=len(by_project) > 1)
        print_diagnostics(report, options)


def _print_summary(migration: Migration, *, dry_run: bool) -> None:
    lines = [
        f"{'removed' if edit.after is None else 'wrote'} {os.path.relpath(edit.path)}"
        for edit in migration.edits
        if not dry_run
    ]
    kinds = Counter(source.ref.kind for source in migration.converted)
    counts = ", ".join(plural(count, kind) for kind, count in sorted(kinds.items()))
    lines.append(f"{'would convert' if dry_run else 'converted'} {counts}")
    if migration.remaining:
        lines.append(
            f"left {plural(len(migration.remaining), 'agent')} on kagent 0.x, for the reasons above:"
        )
        # The order is reversed so that each agent's first error is the one that remains.
        errors = {
            problem.source: problem.diagnostic
            for problem in reversed(migration.problems)
            if problem.diagnostic.is_error
        }
        for agent in migration.remaining:
            reason = errors[agent].reason if agent in errors else Reason.AGENT_NOT_COMPILED
            lines.append(f"  {agent.ref} in {os.path.relpath(agent.file)} ({reason.value})")
    if any(is_external(source.written) for source in migration.converted):
        lines.append("note: after you install kagent 1.0, record the objects in .kagent/external/ again")
    click.echo("\n".join(map(printable, lines)), err=True)
