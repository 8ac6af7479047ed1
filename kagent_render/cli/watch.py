"""`kagent-render watch`: renders or checks again whenever something changes that could matter."""

from __future__ import annotations

import dataclasses
import os
import signal
import sys
import time
from contextlib import closing, suppress
from pathlib import Path, PurePosixPath
from typing import TYPE_CHECKING, NoReturn

import click

from kagent_render.cli.options import SOURCE_FLAGS, CliOptions, shared_options, update_images_option
from kagent_render.console import ExitCode, print_error
from kagent_render.errors import RenderError

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kagent_render.cli.watcher import PathKind, RootFilter
    from kagent_render.diagnostics.model import Diagnostic
    from kagent_render.pipeline.results import RootReport
    from kagent_render.pipeline.roots import Root


_CLEAR_SCREEN = "\033[2J\033[H"


@click.command()
@shared_options(("text",), hidden=SOURCE_FLAGS | {"--output"})
@update_images_option
@click.option("--check", "checks", is_flag=True, help="Only check, and write nothing.")
@click.option("--keep-going", is_flag=True, help="Write the pairs that prepared although others failed.")
@click.option("--clear", is_flag=True, help="Clear the terminal's screen before each run.")
def command(settings: CliOptions, checks: bool, keep_going: bool, clear: bool) -> None:
    """Render what is below PATH now, and again whenever a file changes that could matter.

    An edit that does not render is told, and the output stays as it is. `--check`, like `--locked`, checks
    instead. Ctrl-C ends it.
    """
    if settings.staged or settings.revision is not None or settings.stdin is not None:
        raise click.UsageError("`watch` reads files: it takes no `--staged`, `--rev` or `-f`")
    settings = dataclasses.replace(settings, path=settings.path.resolve(), locked=settings.locked or checks)
    sys.exit(watch(_WatchSession(settings, keep_going=keep_going, clear=clear)))


def watch(session: _WatchSession) -> ExitCode:
    """Run until somebody ends it; the status is what the program exits with."""
    from kagent_render.cli.watcher import WatchError

    before = signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        _watch_forever(session)
    except WatchError as error:
        hint = "set `WATCHFILES_FORCE_POLLING=1`, or raise `fs.inotify.max_user_watches`"
        raise RenderError(str(error), hint) from None
    except KeyboardInterrupt:
        return ExitCode.CLEAN
    finally:
        signal.signal(signal.SIGTERM, before)


def _watch_forever(session: _WatchSession) -> NoReturn:
    from kagent_render.cli.watcher import FileWatcher, wait_for_changes

    # Watched from before the first run, so that no edit during it is missed.
    with closing(FileWatcher(session.directories())) as files:
        session.run(frozenset())
        files.watch(session.directories())
        click.echo("watching; Ctrl-C ends it", err=True)
        while True:
            session.run(wait_for_changes(files, session.is_relevant))
            files.watch(session.directories())


class _WatchSession:
    """One watch: its settings, the working directory, and the roots as the last run found them."""

    def __init__(self, settings: CliOptions, *, keep_going: bool, clear: bool) -> None:
        self._settings = settings
        self._keep_going = keep_going
        self._clear = clear
        self._cwd = Path.cwd()
        self._roots: tuple[Path, ...] = ()
        self._filters: tuple[RootFilter, ...] = ()
        self._reported: dict[Path, frozenset[Diagnostic]] = {}

    def directories(self) -> list[Path]:
        """What to watch: the root that PATH is in, else PATH with all roots below."""
        above = [root for root in self._roots if self._settings.path.is_relative_to(root)]
        return above or [self._settings.path]

    def is_relevant(self, path: str) -> bool:
        """Whether a change at a path can matter, by what the last run read."""
        from kagent_render.cli.watcher import is_relevant

        return is_relevant(path, self._filters, _path_kind)

    def run(self, changed: frozenset[str]) -> None:
        """Render or check, and tell how it went in one line below what was found."""
        if self._clear and sys.stderr.isatty():
            click.echo(_CLEAR_SCREEN, err=True, nl=False)
        if (missing := self._find_missing_path()) is not None:
            self._print_status(
                f"waiting for `{self._display_path(missing)}`, which is gone", frozenset(), failed=True
            )
            return
        try:
            self._run(changed)
        except RenderError as error:
            print_error(error.message, error.hint)
            self._print_status("nothing was done", changed, failed=True)

    def _find_missing_path(self) -> Path | None:
        """What of PATH and its root is not where it was; the working directory is entered anew."""
        from kagent_render.source.config import CONFIG_FILE

        if not self._settings.path.is_dir():
            return self._settings.path
        with suppress(OSError):
            os.chdir(self._cwd)
        # Without its file the next root above would be taken instead, which nobody asked for.
        configs = (root / CONFIG_FILE for root in self._roots if self._settings.path.is_relative_to(root))
        return next((file for file in configs if not file.is_file()), None)

    def _run(self, changed: frozenset[str]) -> None:
        from kagent_render.cli.check import check_roots, format_check_summary
        from kagent_render.cli.render import format_render_summary, render_roots

        if self._settings.locked:
            reports, stopped = [checked.report for checked in check_roots(self._settings)], False
            texts = [format_check_summary(report, verified=False) for report in reports]
        else:
            reports, stopped = render_roots(self._settings, keep_going=self._keep_going)
            texts = [format_render_summary(report, stopped=stopped) for report in reports]
        self._update_roots(reports)
        quiet = 0
        for report, text in zip(reports, texts, strict=True):
            self._print_new(report)
            failed = stopped or any(diagnostic.is_error for diagnostic in report.diagnostics)
            if changed and len(reports) > 1 and not failed and not report.changed:
                quiet += 1
                continue
            prefix = f"{self._display_path(report.root.directory)}: " if len(reports) > 1 else ""
            self._print_status(prefix + text + self._format_totals(report), changed, failed=failed)
        if quiet and quiet == len(reports):
            self._print_status(f"{quiet} roots, nothing to do", changed, failed=False)

    def _print_new(self, report: RootReport) -> None:
        """Print errors, and of all else what the last run did not say already."""
        from kagent_render.cli.report import print_diagnostics

        known = self._reported.get(report.root.directory, frozenset())
        shown = [
            diagnostic for diagnostic in report.diagnostics if diagnostic.is_error or diagnostic not in known
        ]
        print_diagnostics(dataclasses.replace(report, diagnostics=shown), self._settings)
        self._reported[report.root.directory] = frozenset(report.diagnostics)

    def _format_totals(self, report: RootReport) -> str:
        from kagent_render.diagnostics.text import format_counts

        totals = format_counts(report.diagnostics, notes_hidden=not self._settings.verbose)
        return f" ({totals})" if totals else ""

    def _update_roots(self, reports: Sequence[RootReport]) -> None:
        """Remember which roots there are, and what of them matters."""
        self._filters = tuple(_build_filter(report.root, checks=self._settings.locked) for report in reports)
        found = tuple(report.root.directory for report in reports if _has_config(report.root.directory))
        self._roots = found or self._roots

    def _print_status(self, text: str, changed: frozenset[str], *, failed: bool) -> None:
        from kagent_render.diagnostics.text import Style

        style = Style(self._settings.color)
        mark = style.bad("✗") if failed else style.good("✓")
        clock = style.dim(time.strftime("%H:%M:%S ")) if sys.stderr.isatty() else ""
        after = style.dim(f"  ← {self._format_cause(changed)}") if changed else ""
        click.echo(f"{clock}{mark} {text}{after}", err=True, color=self._settings.color)

    def _format_cause(self, changed: frozenset[str]) -> str:
        if len(changed) > 1:
            return f"{len(changed)} changes"
        return self._display_path(Path(*changed))

    def _display_path(self, path: Path) -> str:
        from kagent_render.diagnostics.text import printable

        return printable(os.path.relpath(path, self._cwd))


def _build_filter(root: Root, *, checks: bool) -> RootFilter:
    """What matters of one root; what is not valid is written nowhere, so that any file may."""
    from kagent_render.cli.watcher import RootFilter
    from kagent_render.source.discovery import list_source_files
    from kagent_render.source.globs import DEFAULT_SOURCES, compile_filter

    if root.config is None:
        return RootFilter(os.fspath(root.directory), None, compile_filter(DEFAULT_SOURCES).matches)
    directories = {
        directory
        for path in list_source_files(root.reader, root.config).paths
        for directory in map(str, PurePosixPath(path).parents)
    }
    output = None if checks else root.config.output
    admits = compile_filter(root.config.sources).matches
    return RootFilter(os.fspath(root.directory), output, admits, frozenset(directories))


def _has_config(directory: Path) -> bool:
    from kagent_render.source.config import CONFIG_FILE

    return (directory / CONFIG_FILE).is_file()


def _path_kind(path: str) -> PathKind:
    from kagent_render.cli.watcher import PathKind

    if Path(path).is_dir():
        return PathKind.DIRECTORY
    return PathKind.FILE if os.path.lexists(path) else PathKind.MISSING
