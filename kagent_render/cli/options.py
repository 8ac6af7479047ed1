"""Command line options that several commands share."""

from __future__ import annotations

import dataclasses
import functools
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import click

from kagent_render.common.console import use_color
from kagent_render.manifests.paths import NAMESPACE_PATTERN
from kagent_render.pipeline.options import RunOptions

FORMATS = ("text", "json")
"""The output formats that most commands support."""

SOURCE_FLAGS = frozenset(("--staged", "--rev", "--filename"))
"""The flags that select an input other than the working tree."""

CI_FORMATS = ("sarif", "github", "gitlab", "markdown")
"""The output formats for CI systems. They contain only diagnostics."""


@dataclasses.dataclass(frozen=True)
class CliOptions(RunOptions):
    """The parsed shared options: `RunOptions` plus the flags that only commands use.

    Attributes:
        locked: Check instead of writing.
        format: The value of `--output`.
        color_mode: The value of `--color`.
        verbose: Show notes and do not shorten lists.
        max_size: The maximum size of Markdown output, in bytes.
    """

    locked: bool = False
    format: str = "text"
    color_mode: str = "auto"
    verbose: bool = False
    max_size: int | None = None

    @property
    def color(self) -> bool:
        """True if output on stderr should be colored."""
        return use_color(self.color_mode, sys.stderr)


def shared_options(
    formats: Sequence[str] = FORMATS,
    *,
    takes_path: bool = True,
    hidden: frozenset[str] = frozenset(),
) -> Callable[[Callable[..., Any]], Callable[..., Any]]:
    """Add PATH and the shared flags to a command, which receives `CliOptions` as its first argument.

    Args:
        formats: The values of `--output`. The first is the default.
        takes_path: Add the PATH argument. If False, the path is the current directory.
        hidden: Flags to omit from the help text because the command rejects them.
    """
    parameters = [
        *([_PATH] if takes_path else ()),
        *(click.option(*names, hidden=not hidden.isdisjoint(names), **rest) for names, rest in _FLAGS),
        format_option(formats),
    ]

    def decorate(function: Callable[..., Any]) -> Callable[..., Any]:
        @functools.wraps(function)
        def call(**values: Any) -> Any:
            options = _parse_options(values)
            return function(options, **values)

        decorated: Callable[..., Any] = call
        for parameter in reversed(parameters):
            decorated = parameter(decorated)
        return decorated

    return decorate


def format_option(formats: Sequence[str]) -> Callable[[Callable[..., Any]], Callable[..., Any]]:
    """Add `--output` with the given formats. The first is the default."""
    return click.option(
        "-o",
        "--output",
        "format",
        type=click.Choice(formats),
        default=formats[0],
        show_default=True,
        help="Output format.",
    )


_PATH = click.argument(
    "path", default=".", type=click.Path(exists=True, file_okay=False, path_type=Path), metavar="[PATH]"
)

_FLAGS: tuple[tuple[tuple[str, ...], dict[str, Any]], ...] = (
    (("--locked",), {"is_flag": True, "help": "Check only; do not write any files."}),
    (("--offline",), {"is_flag": True, "help": "Disable network access."}),
    (("--frozen",), {"is_flag": True, "help": "Equivalent to --locked --offline."}),
    (("--staged",), {"is_flag": True, "help": "Read the Git index instead of the working tree."}),
    (("--rev", "revision"), {"metavar": "REV", "help": "Read a Git revision instead of the working tree."}),
    (
        ("-f", "--filename"),
        {"type": click.Choice(["-"]), "metavar": "-", "help": "Read the manifests from stdin."},
    ),
    (
        ("-j", "--jobs"),
        {
            "type": click.IntRange(1, 64),
            "default": 8,
            "show_default": True,
            "metavar": "N",
            "help": "Maximum number of parallel downloads.",
        },
    ),
    (("--namespace",), {"metavar": "NAME", "help": "Namespace for objects that have none."}),
    (("--strict",), {"is_flag": True, "help": "Treat warnings as errors."}),
    (
        ("--color", "color_mode"),
        {"type": click.Choice(["auto", "always", "never"]), "default": "auto", "help": "When to use color."},
    ),
    (
        ("--cache/--no-cache", "use_cache"),
        {"default": True, "help": "Reuse downloads and results from earlier runs. Enabled by default."},
    ),
    (("-v", "--verbose"), {"is_flag": True, "help": "Show notes and do not shorten lists."}),
)


def update_images_option(function: Callable[..., Any]) -> Callable[..., Any]:
    """Add `--update-images` to a command. Place this decorator below `shared_options`."""

    @functools.wraps(function)
    def call(options: CliOptions, update_images: bool, **values: Any) -> Any:
        if update_images and options.offline:
            raise click.UsageError("`--update-images` cannot be used with `--offline`")
        return function(dataclasses.replace(options, update_images=update_images), **values)

    text = "Resolve AgentPlugin image tags again. For Harness images and skills, use `upgrade`."
    return click.option("--update-images", is_flag=True, help=text)(call)


def max_size_option(function: Callable[..., Any]) -> Callable[..., Any]:
    """Add `--max-size` to a command. Place this decorator below `shared_options`."""

    @functools.wraps(function)
    def call(options: CliOptions, max_size: int | None, **values: Any) -> Any:
        if max_size is not None and options.format != "markdown":
            raise click.UsageError("`--max-size` requires `-o markdown`")
        return function(dataclasses.replace(options, max_size=max_size), **values)

    text = "Maximum size of Markdown output.  [default: 65536]"
    return click.option("--max-size", type=click.IntRange(2_048, 1_048_576), metavar="BYTES", help=text)(call)


def _parse_options(values: dict[str, Any]) -> CliOptions:
    """Remove the shared flags from click's `values` and return them as `CliOptions`."""
    frozen, reads_stdin = values.pop("frozen"), values.pop("filename") is not None
    if sum((values["staged"], values["revision"] is not None, reads_stdin)) > 1:
        raise click.UsageError("`--staged`, `--rev` and `-f` cannot be used together")
    if reads_stdin and sys.stdin is None:
        raise click.UsageError("cannot use `-f -` because stdin is closed")
    if values["namespace"] is not None and not NAMESPACE_PATTERN.fullmatch(values["namespace"]):
        raise click.UsageError("`--namespace` must be at most 63 lowercase letters, digits and `-`")
    names = ("staged", "revision", "format", "jobs", "strict", "verbose", "use_cache", "color_mode")
    return CliOptions(
        values.pop("path", Path()),
        namespace=values.pop("namespace"),
        locked=values.pop("locked") or frozen,
        offline=values.pop("offline") or frozen,
        stdin=sys.stdin.buffer.read() if reads_stdin else None,
        **{name: values.pop(name) for name in names},
    )
