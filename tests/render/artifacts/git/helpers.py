"""Stand-ins for SSH, credential helpers and Git servers."""

from __future__ import annotations

from pathlib import Path


def script(path: Path, text: str) -> Path:
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)
    return path


def helper(directory: Path, text: str) -> None:
    """Install a shell script as the user's credential helper."""
    (directory / "gitconfig").write_text(f"[credential]\nhelper = {script(directory / 'helper', text)}\n")


def answering(login: str, host: str = "127.0.0.1") -> str:
    user, _, password = login.replace("$", "\\$").partition(":")
    return f'[ "$1" = get ] && grep -q host={host} && echo username={user} && echo "password={password}"'


def fake_ssh(home: Path) -> str:
    """Return Git settings under which `ssh` records its arguments and runs the remote command here."""
    text = f'echo "$@" > {home}/ssh-arguments; for last; do :; done; exec sh -c "git ${{last#git-}}"'
    return f"[core]\nsshCommand = {script(home / 'ssh', text)}\n"
