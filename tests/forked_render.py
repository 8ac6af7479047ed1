"""A `kagent-render` for tests of shell scripts, which would otherwise spend most of their time on imports.

Each call runs the real `main` in its own process, with the caller's arguments, directory, environment and
streams. That process is forked from one that has only imported modules. Calls run one at a time, and
signals do not reach them.
"""

from __future__ import annotations

import gc
import json
import os
import select
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from importlib import import_module
from pathlib import Path

_COMMANDS = ("check", "commit", "diff", "render", "show")

_CLIENT = """\
import json, os, socket, sys
server = socket.socket(socket.AF_UNIX)
server.connect(os.path.dirname(__file__) + "/socket")
socket.send_fds(server, [b"."], [0, 1, 2])
server.sendall(json.dumps((sys.argv[1:], os.getcwd(), dict(os.environ))).encode() + b"\\n")
status = server.recv(1)
sys.exit(status[0] if status else 255)
"""


@contextmanager
def serve_program() -> Iterator[Path]:
    """Yield the path of the program."""
    with tempfile.TemporaryDirectory() as directory, socket.socket(socket.AF_UNIX) as listener:
        listener.bind(f"{directory}/socket")
        listener.listen()
        Path(directory, "client.py").write_text(_CLIENT)
        program = Path(directory, "kagent-render")
        program.write_text(f'#!/bin/sh\nexec "{sys.executable}" -IS "{directory}/client.py" "$@"\n')
        program.chmod(0o755)
        command = [sys.executable, "-P", __file__, str(listener.fileno())]
        pipe = subprocess.PIPE  # Python remembers whether its streams can seek, and a caller's may not.
        with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, pass_fds=[listener.fileno()]):
            listener.close()
            yield program


def _wait_for_call(listener: socket.socket) -> socket.socket:
    """Return each connection in a new process, and send back its exit status. Exit when stdin closes."""
    while sys.stdin not in select.select([listener, sys.stdin], [], [])[0]:
        connection, _ = listener.accept()
        if (pid := os.fork()) == 0:
            listener.close()
            return connection
        status = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
        with connection, suppress(BrokenPipeError):
            connection.sendall(bytes([status % 256]))
    sys.exit()


def _main() -> None:
    import click

    from kagent_render.cli.main import main, program

    import_module("networkx")
    for name in _COMMANDS:
        program.get_command(click.Context(program), name)
    gc.freeze()  # A collection would visit, and so copy, all inherited objects.
    with _wait_for_call(socket.socket(fileno=int(sys.argv[1]))) as caller, caller.makefile("rb") as request:
        for number, stream in enumerate(socket.recv_fds(caller, 1, 3)[1]):
            os.dup2(stream, number)
            os.close(stream)
        sys.argv[1:], directory, environment = json.loads(request.readline())
    os.chdir(directory)
    os.environ.clear()
    os.environ.update(environment)
    main()


if __name__ == "__main__":
    _main()
