"""Run a program in a network namespace of its own, from which it reaches only chosen loopback ports.

Argo CD's application controller always serves its metrics on every address. Inside the namespace, no other
machine can reach them. This file is also the program that starts there:

    python isolation.py PORT,PORT COMMAND...

It listens on the ports inside the namespace, and relays each connection to the same port outside.
"""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import fcntl
import functools
import os
import signal
import socket
import struct
import sys

_CLONE_NEWUSER, _CLONE_NEWNET = 0x10000000, 0x40000000
_PR_SET_PDEATHSIG = 1
_SIOCSIFFLAGS, _IFF_UP = 0x8914, 1


def isolate(command: list[str], *ports: int) -> list[str]:
    """Return a command line that runs `command` with access to nothing but `ports` on 127.0.0.1."""
    return [sys.executable, "-I", __file__, ",".join(map(str, ports)), *command]


def _run_inside(channel: socket.socket, ports: list[int], command: list[str]) -> None:
    """Enter a new namespace, send listeners on `ports` to the parent, and become `command`."""
    libc = ctypes.CDLL(None, use_errno=True)
    # Only root may create a network namespace without a user namespace around it.
    if libc.unshare(_CLONE_NEWNET if os.geteuid() == 0 else _CLONE_NEWUSER | _CLONE_NEWNET):
        raise OSError(ctypes.get_errno(), "cannot create a network namespace")
    libc.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
    fcntl.ioctl(socket.socket(), _SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", _IFF_UP))
    listeners = [socket.create_server(("127.0.0.1", port)) for port in ports]
    socket.send_fds(channel, [b"."], [listener.fileno() for listener in listeners])
    os.execv(command[0], command)


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with contextlib.closing(writer), contextlib.suppress(OSError):
        while data := await reader.read(1 << 16):
            writer.write(data)
            await writer.drain()


async def _relay(port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with contextlib.closing(writer), contextlib.suppress(OSError):
        outer_reader, outer_writer = await asyncio.open_connection("127.0.0.1", port)
        await asyncio.gather(_copy(reader, outer_writer), _copy(outer_reader, writer))


async def _relay_until_exit(child: int, ports: list[int], descriptors: list[int]) -> None:
    for port, descriptor in zip(ports, descriptors, strict=True):
        await asyncio.start_server(functools.partial(_relay, port), sock=socket.socket(fileno=descriptor))
    await asyncio.to_thread(os.waitpid, child, 0)


def main() -> None:
    ports = [int(port) for port in sys.argv[1].split(",")]
    outside, inside = socket.socketpair()
    child = os.fork()
    if child == 0:
        _run_inside(inside, ports, sys.argv[2:])
    inside.close()
    _, descriptors, _, _ = socket.recv_fds(outside, 1, len(ports))
    asyncio.run(_relay_until_exit(child, ports, descriptors))


if __name__ == "__main__":
    main()
