"""The whole error policy: what ends a command, and with which status.

Commands by name, each imported when it is called.
"""

from __future__ import annotations

import os
import sys
import traceback
from collections.abc import Iterator
from contextlib import contextmanager
from enum import IntEnum
from importlib import import_module
from typing import TYPE_CHECKING, Any, TextIO

import click

if TYPE_CHECKING:
    from collections.abc import Mapping


class ExitCode(IntEnum):
    """Exit statuses, the same for every command."""

    CLEAN = 0
    FINDINGS = 1
    USAGE = 2
    BUG = 3
    INTERRUPTED = 130
    BROKEN_PIPE = 141


@contextmanager
def handle_errors(program: str, interrupted: str) -> Iterator[None]:
    """Turn whatever a command lets through into one message and the right status, never a traceback.

    `interrupted` is what somebody who interrupts the program has to know.
    """
    try:
        yield
    except click.ClickException as error:
        error.show()
        sys.exit(error.exit_code)
    except (KeyboardInterrupt, click.Abort):
        click.echo(f"interrupted: {interrupted}", err=True)
        sys.exit(ExitCode.INTERRUPTED)
    except Exception as error:
        _report_bug(program, error)
        sys.exit(ExitCode.BUG)


def silence_streams() -> None:
    """Send what is still to come nowhere: Python would complain about a closed pipe again at exit."""
    devnull = os.open(os.devnull, os.O_WRONLY)
    for stream in (sys.stdout, sys.stderr):
        os.dup2(devnull, stream.fileno())


def _report_bug(program: str, error: Exception) -> None:
    """Say that this is ours, and where; the error's own text may quote input, so it stays out."""
    package = program.replace("-", "_")
    debug_variable = f"{package.upper()}_TRACEBACK"
    if os.environ.get(debug_variable):
        traceback.print_exc()
        return
    package_prefix = f"{package}{os.sep}"
    frames = [
        f"{frame.filename.rpartition(package_prefix)[2]}:{frame.lineno}"
        for frame in traceback.extract_tb(error.__traceback__)
        if package_prefix in frame.filename
    ]
    location = f" at {frames[-1]}" if frames else ""
    click.echo(f"bug: {program} failed with {type(error).__name__}{location}", err=True)
    click.echo(f"  hint: report this; `{debug_variable}=1` prints the whole traceback", err=True)


class LazyGroup(click.Group):
    """A group that knows its commands without importing them.

    `summaries` has each command's line of help, in the order of use; its module is in `package`, and
    has its name with `_` for `-`.
    """

    def __init__(self, *, package: str, summaries: Mapping[str, str], **options: Any) -> None:
        super().__init__(**options)
        self._package = package
        self._summaries = summaries

    def list_commands(self, ctx: click.Context) -> list[str]:  # noqa: ARG002
        """The commands in the order of use."""
        return list(self._summaries)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:  # noqa: ARG002
        """Import one command's module."""
        if cmd_name not in self._summaries:
            return None
        module = import_module(f"{self._package}.{cmd_name.replace('-', '_')}")
        command: click.Command = module.command
        return command

    def invoke(self, ctx: click.Context) -> Any:
        """Run a command; one whose reader went away, as `head` does, ends without a word."""
        try:
            return super().invoke(ctx)
        except BrokenPipeError:
            silence_streams()
            raise click.exceptions.Exit(ExitCode.BROKEN_PIPE) from None

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:  # noqa: ARG002
        """List the commands without importing any."""
        with formatter.section("Commands"):
            formatter.write_dl(list(self._summaries.items()))


def use_color(choice: str, stream: TextIO) -> bool:
    """Whether to colour a stream: as asked, else on a terminal unless NO_COLOR is set (no-color.org)."""
    if choice != "auto":
        return choice == "always"
    return stream.isatty() and not os.environ.get("NO_COLOR") and os.environ.get("TERM") != "dumb"
