"""Credentials for a server that asked: from Git's own helpers, else from a netrc file.

Git's stores are only read. Telling helpers which credentials worked would change what a user keeps.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import subprocess
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final
from urllib.parse import SplitResult, unquote, urlsplit

from kagent_render.git.errors import fetch_error
from kagent_render.net import run_with_timeout

if TYPE_CHECKING:
    from collections.abc import Mapping


_MAX_OUTPUT_BYTES: Final = 1 << 16
_MAX_NETRC_BYTES: Final = 1 << 20
# Hooks run with variables that lead Git to the repository at hand; only settings of a user's own stay.
_INHERITED_GIT_VARIABLES: Final = ("GIT_CONFIG_", "GIT_EXEC_PATH")


@dataclass(frozen=True, slots=True)
class GitCredentials:
    """A user name and a password; neither shows in any representation."""

    user: str
    password: str

    def __repr__(self) -> str:
        return "Credentials()"

    @property
    def header(self) -> str:
        """The value of an `Authorization` header."""
        from base64 import b64encode

        return "Basic " + b64encode(f"{self.user}:{self.password}".encode()).decode()


def find_credentials(url: str, timeout: float) -> GitCredentials | None:
    """What Git's helpers, given `seconds`, or else the netrc file have for the server of `url`."""
    parts = urlsplit(url)
    return _query_helpers(parts, timeout) or _read_netrc(parts.hostname or "")


def _query_helpers(parts: SplitResult, timeout: float) -> GitCredentials | None:
    git = shutil.which("git")
    query = {"protocol": parts.scheme, "host": parts.netloc, "path": unquote(parts.path).strip("/")}
    # A line break would let a URL ask for the credentials of another host.
    if git is None or not all(value.isprintable() for value in query.values()):
        return None
    text = "".join(f"{name}={value}\n" for name, value in query.items())
    output = _run_helper([git, "credential", "fill"], f"{text}\n".encode(), timeout)
    found = dict(line.partition("=")[::2] for line in output.decode(errors="replace").split("\n"))
    if not found.get("password"):
        return None
    return GitCredentials(found.get("username", ""), found["password"])


def _run_helper(command: list[str], query: bytes, timeout: float) -> bytes:
    """What the helpers print; nothing where they fail, or take too long and are ended with all they began."""
    try:
        process = subprocess.Popen(  # noqa: S603  (the command is ours, the question goes to its stdin)
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            cwd=os.sep,  # outside of any repository, whose configuration could name helpers
            env=_helper_environment(os.environ),
            start_new_session=True,
        )
    except OSError:
        return b""
    with process:
        try:
            return run_with_timeout(timeout, partial(_communicate, process, query))
        except (OSError, TimeoutError):
            return b""
        finally:
            _kill_process_group(process)


def _communicate(process: subprocess.Popen[bytes], query: bytes) -> bytes:
    assert process.stdin is not None
    assert process.stdout is not None
    process.stdin.write(query)
    process.stdin.close()
    return process.stdout.read(_MAX_OUTPUT_BYTES)


def _kill_process_group(process: subprocess.Popen[bytes]) -> None:
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


def _helper_environment(variables: Mapping[str, str]) -> dict[str, str]:
    kept = {
        name: value
        for name, value in variables.items()
        if not name.startswith("GIT_") or name.startswith(_INHERITED_GIT_VARIABLES)
    }
    # Nobody is there to be asked; an empty GIT_ASKPASS outdoes `core.askPass` too.
    return kept | {
        "GIT_TERMINAL_PROMPT": "0",
        "GIT_ASKPASS": "",
        "SSH_ASKPASS": "",
        "GCM_INTERACTIVE": "never",
    }


def _read_netrc(host: str) -> GitCredentials | None:
    """The entry of a host; `default` is not used, since it would go to every server that asks."""
    import netrc

    path = Path(os.environ.get("NETRC") or "~/.netrc").expanduser()
    try:
        if not path.is_file() or path.stat().st_size > _MAX_NETRC_BYTES:
            return None
        login = netrc.netrc(str(path)).hosts.get(host)
    except (OSError, ValueError, RuntimeError, netrc.NetrcParseError) as error:
        line = getattr(error, "lineno", None)
        raise fetch_error(
            "the server asks for credentials, and the netrc file cannot be read",
            "correct the netrc file" + (f" at line {line}" if line else ""),
        ) from None
    return GitCredentials(login[0] or login[1] or "", login[2] or "") if login else None
