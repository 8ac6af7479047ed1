"""Run `kagent-render` in the test process and capture its exit code and output."""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import re
import shlex
import shutil
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from unittest.mock import patch

import yaml
from click.testing import CliRunner

from kagent_render.cli.main import program
from kagent_render.pipeline.output.disk import DiskOutput
from tests.offline import network_guard
from tests.support import REPOSITORY

EXAMPLE = REPOSITORY / "examples" / "incident"
"""The incident agents, rendered for the default target."""
_KEEP = os.environ.get("RENDERED_TEMPLATES_DIR")
RENDERED_TEMPLATES_DIR = REPOSITORY / _KEEP if _KEEP else None
"""If set, `run` copies each rendered ActorTemplate here, for the oracle tests to validate."""


@dataclass(frozen=True)
class Run:
    """The exit code, stdout and stderr of one command."""

    status: int
    out: str
    err: str

    @property
    def json(self) -> Any:
        """The parsed output of `-o json`."""
        return json.loads(self.out)

    @property
    def errors(self) -> list[dict[str, Any]]:
        """The diagnostics with severity `error` in the JSON output."""
        return [item for item in self.json["diagnostics"] if item["severity"] == "error"]


def run(
    *args: str,
    cwd: Path,
    stdin: bytes | None = None,
    env: Mapping[str, str] | None = None,
    guard_network: bool = True,
) -> Run:
    """Run a command in `cwd`. Unexpected exceptions propagate to the test.

    The guard of an offline command covers every thread, so turn it off if a server may run in this process.
    """
    with _chdir(cwd), _collect_actor_templates(), network_guard(args if guard_network else ()):
        result = CliRunner().invoke(program, args, input=stdin, env=env, prog_name="kagent-render")
    if result.exception is not None and not isinstance(result.exception, SystemExit):
        raise result.exception
    return Run(result.exit_code, result.stdout, result.stderr)


def find_commands(hint: str, program: str = "kagent-render") -> list[list[str]]:
    """Return the arguments of each command of `program` that a hint quotes, as a shell would split them."""
    return [shlex.split(arguments) for arguments in re.findall(f"`{program} ([^`]*)`", hint)]


def follow_hint(hint: str, cwd: Path) -> Run:
    """Run the only `kagent-render` command that a hint quotes."""
    [arguments] = find_commands(hint)
    return run(*arguments, cwd=cwd)


@contextlib.contextmanager
def _chdir(directory: Path) -> Iterator[None]:
    before = Path.cwd()
    os.chdir(directory)
    try:
        yield
    finally:
        os.chdir(before)


@contextlib.contextmanager
def _collect_actor_templates() -> Iterator[None]:
    if RENDERED_TEMPLATES_DIR is None:
        yield
        return
    directory = RENDERED_TEMPLATES_DIR
    directory.mkdir(parents=True, exist_ok=True)
    replace = DiskOutput.replace

    def replace_and_keep(output: DiskOutput, source: str, target: str) -> None:
        replace(output, source, target)
        if "/actortemplates/" in target:
            data = output.read(target, 1 << 20)
            partial = directory / f"{os.getpid()}.partial"  # Other workers read the YAML files meanwhile.
            partial.write_bytes(data)
            partial.replace(directory / f"{hashlib.sha256(data).hexdigest()}.yaml")

    with patch.object(DiskOutput, "replace", replace_and_keep):
        yield


def copy_example(target: Path, *, rendered: bool = True, example: Path = EXAMPLE) -> Path:
    """Copy the incident example to `target`, with or without its rendered files."""
    ignored = None if rendered else shutil.ignore_patterns("rendered")
    shutil.copytree(example, target, ignore=ignored)
    return target


def object_name(manifest: bytes) -> str:
    """Return the name of the first object in a rendered file."""
    return str(yaml.load(manifest.partition(b"\nspec:")[0], yaml.CSafeLoader)["metadata"]["name"])


def tree(directory: Path) -> dict[str, bytes]:
    """Read all files in a directory recursively, keyed by relative path."""
    return {
        path.relative_to(directory).as_posix(): path.read_bytes()
        for path in sorted(directory.rglob("*"))
        if path.is_file()
    }
