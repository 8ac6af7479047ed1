"""The `verify` command."""

from __future__ import annotations

import dataclasses
import sys

import click

from kagent_render.cli.check import run_check
from kagent_render.cli.options import (
    CI_FORMATS,
    FORMATS,
    CliOptions,
    offline_option,
    path_argument,
    shared_options,
    source_options,
)
from kagent_render.common.console import Command


@click.command(cls=Command)
@shared_options(path_argument, source_options, offline_option, formats=(*FORMATS, *CI_FORMATS))
def command(options: CliOptions) -> None:
    """Check that the committed output can be reproduced from its sources.

    This downloads every artifact again and compares it with the lock and with the copies in the output. With
    `--offline`, it reads the cache instead.
    """
    sys.exit(run_check(dataclasses.replace(options, refresh=True)))
