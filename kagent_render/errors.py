"""TODO."""

from __future__ import annotations

import click

from kagent_render.console import ExitCode


class RenderError(click.ClickException):
    """Something around the program keeps it from going on: a missing root, an unreadable repository."""

    exit_code = ExitCode.USAGE

    def __init__(self, message: str, hint: str | None = None) -> None:
        super().__init__(message)
        self.hint = hint

    def show(self, file: object = None) -> None:  # noqa: ARG002
        """Print the message and its hint on stderr."""
        click.echo(f"error: {self.message}", err=True)
        if self.hint:
            click.echo(f"  hint: {self.hint}", err=True)
