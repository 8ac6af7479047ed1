"""`kagent-apply serve`: settings in, a server until a signal ends it.

What a server says before anything else: what it serves, where, to whom, and what it stands on.
"""

from __future__ import annotations

import logging
import os
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import click

from kagent_apply.settings.loader import ENV_PREFIX, ConfigFile, SettingsError, flag_name, load_settings
from kagent_apply.settings.model import Settings
from kagent_render.console import ExitCode, print_error
from kagent_render.errors import RenderError

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from kagent_apply.server.app import SignalQueue


_MAX_CONFIG_BYTES: Final = 1 << 20

_LOGGER: Final = logging.getLogger(__name__)

_CLUSTER_MODES: Final = {
    "all": "watched; status is written, and ActorTemplates that nothing needs are deleted",
    "status": "watched; status is written",
    "nothing": "watched",
}


def _setting_options(function: Callable[..., None]) -> Callable[..., None]:
    """A flag for every setting, without a default: what is not given is left to the other sources."""
    for name, field in reversed(Settings.model_fields.items()):
        extra = field.json_schema_extra if isinstance(field.json_schema_extra, dict) else {}
        told = str(field.description)
        help_text = f"{told[0].upper()}{told[1:]}." + _format_default(field.default)
        if field.annotation is bool:
            option = click.option(
                f"{flag_name(name)}/--no-{flag_name(name)[2:]}", name, default=None, help=help_text
            )
        else:
            option = click.option(flag_name(name), name, metavar=str(extra["metavar"]), help=help_text)
        function = option(function)
    return function


def _format_default(value: object) -> str:
    if value in (None, "", (), False):
        return ""
    return f"  [default: {value:g}]" if isinstance(value, float) else f"  [default: {value}]"


@click.command(context_settings={"max_content_width": 110})
@click.option("--config", type=click.Path(path_type=Path), metavar="FILE", help="A YAML file with settings.")
@_setting_options
def command(config: Path | None, **flags: Any) -> None:
    """Serve instances of the agents that a Git ref has committed.

    Each setting may also be a key of the file, without the dashes in front, or a variable: `--tls-cert` is
    `tls-cert` there, and KAGENT_APPLY_TLS_CERT. Flags win over variables, and these over the file.

    \b
    SIGTERM or SIGINT   takes no more calls, lets those under way end, and ends
    SIGHUP              reads everything again that may have changed
    """  # noqa: D301
    from kagent_apply.server.app import capture_signals

    with capture_signals() as told:
        ended = _serve(config, flags, told)
    if not ended:
        sys.stderr.flush()
        os._exit(ExitCode.CLEAN)  # everything is closed, and Python would wait for threads that were cut off


def _serve(config: Path | None, flags: dict[str, Any], told: SignalQueue) -> bool:
    """Serve by the settings; False where Python would wait for threads that were cut off."""

    from kagent_apply.server.app import serve
    from kagent_apply.server.components import open_components
    from kagent_apply.settings.model import state_directory
    from kagent_apply.telemetry.logs import LogFormat, is_interactive, logging_to
    from kagent_render.console import use_color

    settings = _load_settings(config, flags)
    directory = state_directory(settings, os.environ, Path.home(), Path.cwd())
    style, colour = LogFormat(settings.log_format), use_color("auto", sys.stderr)
    with logging_to(sys.stderr, settings.log_level, style, colour=colour):
        print_banner(settings, directory, interactive=is_interactive(sys.stderr, style))
        return serve(settings, directory, open_components, told)


def _load_settings(config: Path | None, flags: dict[str, Any]) -> Settings:
    """The settings; ends the command with every fault of them."""
    named = config or (Path(path) if (path := os.environ.get(f"{ENV_PREFIX}CONFIG")) else None)
    try:
        settings, odd = load_settings(flags, os.environ, _read_config_file(named) if named else None)
    except SettingsError as error:
        for fault in error.problems:
            print_error(fault.message, fault.hint)
        raise click.exceptions.Exit(ExitCode.USAGE) from None
    for fault in odd:
        click.echo(f"warning: {fault.message}\n  hint: {fault.hint}", err=True)
    return settings


def _read_config_file(path: Path) -> ConfigFile:
    try:
        with path.open("rb") as file:
            data = file.read(_MAX_CONFIG_BYTES + 1)
    except OSError as error:
        cause = (error.strerror or "it failed").lower()
        raise RenderError(f"`{path}` cannot be read: {cause}", "give a file in `--config`") from None
    if len(data) > _MAX_CONFIG_BYTES:
        raise RenderError(f"`{path}` is larger than 1 MiB", "give a file of settings in `--config`")
    try:
        return ConfigFile(str(path), data.decode())
    except UnicodeDecodeError:
        raise RenderError(f"`{path}` is not UTF-8", "write it as text") from None


def print_banner(settings: Settings, directory: Path, *, interactive: bool) -> None:
    """Say what will be served: to people in lines of their own, else as one line of the log."""
    summary = summarize_settings(settings, directory)
    if not interactive:
        _LOGGER.info("serving", extra=dict(summary))
        return
    click.echo(f"kagent-apply serves `{summary['ref']}` of `{summary['repository']}`", err=True)
    for name in ("commits", "calls", "callers", "actors", "store", "cluster"):
        if name in summary:
            click.echo(f"  {name:<7}  {summary[name]}", err=True)


def summarize_settings(settings: Settings, directory: Path) -> Mapping[str, str]:
    """What there is to know of a server, without a value that may be secret."""
    from kagent_render.diagnostics.text import printable

    summary = {
        "repository": _redact_repository(settings.repo),
        "ref": settings.ref,
        "commits": f"read every {settings.poll:g} s, and at SIGHUP",
        "calls": f"{settings.listen}, {_describe_tls(settings)}",
        "callers": "known by what they show" if settings.authenticated else "everybody is `local`",
        "actors": _describe_actors(settings),
        "store": _describe_store(settings, directory),
    }
    if settings.cluster:
        summary["cluster"] = _CLUSTER_MODES[settings.cluster_writes]
    return {name: printable(text) for name, text in summary.items()}


def _describe_tls(settings: Settings) -> str:
    return "with TLS" if settings.tls_cert else "without TLS: this machine alone"


def _describe_actors(settings: Settings) -> str:
    if not settings.embedded:
        return settings.substrate
    if settings.echo:
        return "echoes in this process"
    if settings.commands is None:
        return "none: neither `--commands` nor `--echo` is given"
    return f"processes of this machine, by `{settings.commands}`"


def _describe_store(settings: Settings, directory: Path) -> str:
    if settings.store.startswith("postgresql:"):
        return "PostgreSQL"
    return settings.store or f"{directory}/store.sqlite"


def _redact_repository(repo: str) -> str:
    from kagent_render.net import redact_url

    return redact_url(repo) if "://" in repo else repo
