"""Look up HTTP credentials in Git's credential helpers and the netrc file.

Lookups are read-only: `git credential approve` and `reject` are never run.
"""

from __future__ import annotations

import contextlib
import netrc
import os
import signal
import subprocess
from base64 import b64encode
from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final
from urllib.parse import SplitResult, unquote, urlsplit

from kagent_render.git.errors import fetch_error
from kagent_render.net import run_with_timeout
from kagent_render.trust import PROBE_HOST

_MAX_OUTPUT_BYTES: Final = 1 << 16
_MAX_NETRC_BYTES: Final = 1 << 20
# Other GIT_* variables could point to an untrusted repository, whose configuration can run programs.
_INHERITED_GIT_VARIABLES: Final = ("GIT_CONFIG_", "GIT_EXEC_PATH")


@dataclass(frozen=True, slots=True)
class GitCredentials:
    """A username and password, both hidden from `repr`."""

    user: str
    password: str

    def __repr__(self) -> str:
        return "GitCredentials()"

    @property
    def header(self) -> str:
        """The value of an `Authorization` header."""
        return "Basic " + b64encode(f"{self.user}:{self.password}".encode()).decode()


def find_credentials(url: str, timeout: float) -> GitCredentials | None:
    """Return credentials for `url`, trying Git's helpers for `timeout` seconds and then the netrc file."""
    parts = urlsplit(url)
    return _query_helpers(parts, timeout) or _read_netrc(parts.hostname or "")


def has_catch_all_helper(url: str, timeout: float) -> bool:
    """Return whether the user's Git credential helper hands out credentials regardless of the host.

    To find out, this asks the helper about `url` with the host replaced by one that does not exist.
    """
    return _query_helpers(urlsplit(url)._replace(netloc=PROBE_HOST), timeout) is not None


def _query_helpers(parts: SplitResult, timeout: float) -> GitCredentials | None:
    query = {"protocol": parts.scheme, "host": parts.netloc, "path": unquote(parts.path).strip("/")}
    # A newline in the URL could inject a query for another host's credentials.
    if not all(value.isprintable() for value in query.values()):
        return None
    text = "".join(f"{name}={value}\n" for name, value in query.items())
    output = query_git(["credential", "fill"], f"{text}\n".encode(), timeout)
    found = dict(line.partition("=")[::2] for line in output.decode(errors="replace").split("\n"))
    if not found.get("password"):
        return None
    return GitCredentials(found.get("username", ""), found["password"])


def query_git(arguments: list[str], query: bytes, timeout: float) -> bytes:
    """Run Git outside any repository. Return its output, or empty bytes if it fails or times out."""
    try:
        process = subprocess.Popen(  # noqa: S603  (no shell is involved)
            ["git", *arguments],  # noqa: S607  (found on PATH)
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            cwd=os.sep,  # avoid helpers configured in the current repository
            env=_helper_environment(os.environ),
            start_new_session=True,
        )
    except (OSError, ValueError):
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
    # Disable all prompts. An empty GIT_ASKPASS also overrides `core.askPass`.
    return kept | {
        "GIT_TERMINAL_PROMPT": "0",
        "GIT_ASKPASS": "",
        "SSH_ASKPASS": "",
        "GCM_INTERACTIVE": "never",
    }


def _read_netrc(host: str) -> GitCredentials | None:
    """Return the netrc credentials for `host`.

    The `default` entry is ignored, because it would be sent to any server that a manifest names.
    """
    path = Path(os.environ.get("NETRC") or "~/.netrc").expanduser()
    try:
        if host == "default" or not path.is_file() or path.stat().st_size > _MAX_NETRC_BYTES:
            return None
        login = netrc.netrc(str(path)).hosts.get(host)
    except (OSError, ValueError, RuntimeError, netrc.NetrcParseError) as error:
        line = getattr(error, "lineno", None)
        raise fetch_error(
            "the server requires credentials, but the netrc file cannot be read",
            "fix the netrc file" + (f" at line {line}" if line else ""),
        ) from None
    return GitCredentials(login[0] or login[1] or "", login[2] or "") if login else None
