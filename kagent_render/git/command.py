"""Runs the Git program where it has to decide: identities, signatures, references, remotes."""

from __future__ import annotations

import os
import re
import subprocess
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from kagent_render.diagnostics.text import printable

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping
    from pathlib import Path


# Git sets these for its hooks, and they would lead to another repository, index or store than the one meant.
_REPOSITORY_VARIABLES: Final = (
    "GIT_DIR",
    "GIT_WORK_TREE",
    "GIT_INDEX_FILE",
    "GIT_PREFIX",
    "GIT_COMMON_DIR",
    "GIT_NAMESPACE",
    "GIT_OBJECT_DIRECTORY",
    "GIT_ALTERNATE_OBJECT_DIRECTORIES",
    "GIT_QUARANTINE_PATH",
    "GIT_SHALLOW_FILE",
    "GIT_EXTERNAL_DIFF",
)
_USERINFO_IN_TEXT: Final = re.compile(r"(\b[A-Za-z][A-Za-z0-9+.-]*://)[^\s'\"]*@")
_USERINFO_IN_URL: Final = re.compile(r"\A([A-Za-z][A-Za-z0-9+.-]*://).*@", re.DOTALL)
_MAX_LINES: Final = 12
_MAX_LINE_LENGTH: Final = 500


class GitCommandError(Exception):  # noqa: N818  (Git failed; it need not be an error of ours)
    """The Git program refused or failed; `lines` are what it said, made safe to print."""

    def __init__(self, message: str, stderr: bytes = b"", *, hint: str | None = None) -> None:
        super().__init__(message)
        self.message = message
        self.lines = sanitize_stderr(stderr)
        self.hint = hint


@dataclass(frozen=True, slots=True)
class GitResult:
    """How a run of Git ended."""

    status: int
    stdout: bytes
    stderr: bytes

    @property
    def text(self) -> str:
        """What it printed, without the line end."""
        return self.stdout.decode(errors="replace").strip()


@dataclass(frozen=True, slots=True)
class GitRunner:
    """Git in one repository, whatever surroundings a hook may have been started with."""

    repository: Path

    def run(
        self,
        *arguments: str,
        stdin: bytes = b"",
        accept: Collection[int] | None = (0,),
        environment: Mapping[str, str] | None = None,
    ) -> GitResult:
        """Run a command; raises GitFailure at a status that is not accepted. None accepts any."""
        inherited = {name: value for name, value in os.environ.items() if name not in _REPOSITORY_VARIABLES}
        try:
            result = subprocess.run(  # noqa: S603  (arguments, never a shell)
                ["git", "-C", str(self.repository), *arguments],  # noqa: S607  (the user's own Git)
                input=stdin,
                capture_output=True,
                check=False,
                env={**inherited, "LC_ALL": "C", **(environment or {})},
            )
        except FileNotFoundError:
            raise GitCommandError("the Git program is not installed", hint="install Git") from None
        except OSError as error:
            raise GitCommandError(f"the Git program cannot be started: {error.strerror}") from None
        if accept is not None and result.returncode not in accept:
            raise GitCommandError(f"`git {arguments[0]}` failed", result.stderr)
        return GitResult(result.returncode, result.stdout, result.stderr)


def sanitize_stderr(stderr: bytes) -> tuple[str, ...]:
    """What Git and remotes said: few lines, no control characters, no credentials of addresses."""
    lines = [line.rstrip() for line in re.split(rb"[\r\n]+", stderr) if line.strip()]
    # Cut twice: what is looked at has a bound, and a credential must not lose the `@` that tells of it.
    shown = (
        line[: 4 * _MAX_LINE_LENGTH].decode(errors="replace").expandtabs() for line in lines[-_MAX_LINES:]
    )
    return tuple(strip_credentials_in_text(printable(line))[:_MAX_LINE_LENGTH] for line in shown)


def strip_url_credentials(url: str) -> str:
    """An address that names no user and no password, whatever characters these have."""
    return _USERINFO_IN_URL.sub(r"\1", url)


def strip_credentials_in_text(text: str) -> str:
    """Text whose addresses name no user and no password."""
    return _USERINFO_IN_TEXT.sub(r"\1", text)
