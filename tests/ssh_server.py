"""Run OpenSSH's server on loopback, as a Git host that knows its clients by their keys."""

from __future__ import annotations

import getpass
import os
import shutil
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.polling import wait_until
from tests.ports import free_port
from tests.support import find_program

# As root, sshd needs an account and a directory that only its package creates, so it gets private ones.
_ACCOUNTS = "git:x:0:0::/:/bin/sh\nsshd:x:65534:65534::/run/sshd:/bin/false\n"
_ISOLATE = 'mount -t tmpfs none /run && mkdir /run/sshd && mount --bind "$0" /etc/passwd && exec "$@"'


@contextmanager
def serve_git_over_ssh(directory: Path, clients: list[str]) -> Iterator[str]:
    """Yield a URL to which the absolute path of a repository can be appended.

    `directory` gets the file `known_hosts`, and a private key with the name of each client. The
    repository's hooks find that name in the variable `CLIENT`.
    """
    sshd = shutil.which("/usr/sbin/sshd") or find_program("sshd")
    port = free_port()
    (directory / "known_hosts").write_text(f"[127.0.0.1]:{port} {_create_key(directory / 'host')}")
    with (directory / "authorized_keys").open("w") as file:
        for client in clients:
            shell = f'CLIENT={client} git shell -c \\"$SSH_ORIGINAL_COMMAND\\"'
            file.write(f'command="{shell}" {_create_key(directory / client)}')
    (directory / "sshd_config").write_text(
        f"ListenAddress 127.0.0.1:{port}\n"
        f"HostKey {directory}/host\n"
        f"AuthorizedKeysFile {directory}/authorized_keys\n"
        "PidFile none\n"
        "StrictModes no\n"  # Everyone can write to the parent of a temporary directory.
    )
    user, command = getpass.getuser(), [sshd, "-D", "-e", "-f", f"{directory}/sshd_config"]
    if os.geteuid() == 0:
        user = "git"
        (directory / "passwd").write_text(_ACCOUNTS)
        command = [find_program("unshare"), "--mount", "sh", "-c", _ISOLATE, f"{directory}/passwd", *command]
    with subprocess.Popen(command) as server:
        try:
            wait_until(lambda: server.poll() is not None or _is_listening(port))
            assert server.poll() is None, "sshd has exited"
            yield f"ssh://{user}@127.0.0.1:{port}"
        finally:
            server.terminate()


def _create_key(path: Path) -> str:
    """Write a private key, and return the public one as a line."""
    subprocess.run([find_program("ssh-keygen"), "-q", "-t", "ed25519", "-N", "", "-f", path], check=True)
    return path.with_suffix(".pub").read_text()


def _is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0
