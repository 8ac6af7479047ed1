"""Run the commands in documentation examples and compare their output."""

from __future__ import annotations

import re
import shlex
import subprocess
from collections.abc import Iterator
from pathlib import Path

from tests.docs.markdown import code_blocks
from tests.git_repositories import ENVIRONMENT
from tests.running import run

_ELISION = "…\n"
_OPEN_QUOTE = re.compile(r"[^'\"]*'[^']*")


def console_commands(text: str, name: str) -> Iterator[tuple[str, str]]:
    """Yield each command and its expected output from the console blocks labelled `name`."""
    for block in code_blocks(text, "console"):
        if block.path == name:
            for part in re.split(r"^\$ ", block.text, flags=re.MULTILINE)[1:]:
                command, _, output = part.partition("\n")
                # A command continues after a backslash, and inside single quotes.
                while command.endswith("\\") or _OPEN_QUOTE.fullmatch(command):
                    line, _, output = output.partition("\n")
                    command = command.removesuffix("\\") + line
                yield command, output


def run_command(command: str, directory: Path) -> tuple[int, str]:
    """Run a command and return its exit code and its stdout followed by its stderr."""
    arguments = shlex.split(command)
    if arguments[0] == "kagent-render":
        done = run(*arguments[1:], cwd=directory)
        return done.status, done.out + done.err
    assert arguments[0] in ("git", "perl")
    other = subprocess.run(arguments, cwd=directory, env=ENVIRONMENT, capture_output=True, text=True)
    return other.returncode, other.stdout + other.stderr


def matches_output(shown: str, real: str) -> bool:
    """Return whether `real` matches `shown`, in which a line with an ellipsis matches any text."""
    pattern = ".*".join(re.escape(part) for part in shown.split(_ELISION))
    return re.fullmatch(pattern, real, re.DOTALL) is not None
