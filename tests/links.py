"""A TCP proxy on the loopback address, whose connections fail as those of a real network do."""

from __future__ import annotations

import contextlib
import socket
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Self
from urllib.parse import urlsplit


@dataclass(eq=False)
class Connection:
    """One proxied connection. While `is_flowing` is clear, its data is held back, and neither end is told."""

    client: socket.socket
    server: socket.socket
    is_flowing: threading.Event = field(default_factory=threading.Event)
    loses_reply: bool = False
    """Whether to break the connection when the server next answers."""

    def close(self) -> None:
        for end in self.client, self.server:
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
        self.is_flowing.set()


class Link:
    """Forwards connections from `port` to `target`, which may change, as the Pod behind a Service does.

    Attributes:
        opened: The number of connections so far.
        received: The bytes that the clients have been sent so far.
        watch: Called with each piece of data from a client, before it is forwarded.
    """

    def __init__(self, target: int) -> None:
        self.target = target
        self.opened = self.received = 0
        self.watch: Callable[[Connection, bytes], None] = lambda _connection, _data: None
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self._listener.getsockname()[1]
        self._connections: set[Connection] = set()
        self._is_partitioned = False
        self._changed = threading.Condition()
        threading.Thread(target=self._accept, daemon=True).start()

    def cut(self) -> None:
        """Close the open connections. New ones work."""
        with self._changed:
            for connection in self._connections:
                connection.close()

    def stall(self) -> None:
        """Silence the open connections, as a frozen proxy does. New ones work."""
        with self._changed:
            for connection in self._connections:
                connection.is_flowing.clear()

    def partition(self) -> None:
        """Silence the open connections, and new ones too."""
        with self._changed:
            self._is_partitioned = True
            self.stall()

    def heal(self) -> None:
        """End a stall or a partition. What was held back arrives now, even if its sender has given up."""
        with self._changed:
            self._is_partitioned = False
            for connection in self._connections:
                connection.is_flowing.set()

    def wait_for_open(self, connections: int, seconds: float) -> bool:
        """Wait until exactly this many connections are open."""
        with self._changed:
            return self._changed.wait_for(lambda: len(self._connections) == connections, seconds)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        with contextlib.suppress(OSError):
            self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()
        self.cut()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                threading.Thread(target=self._serve, args=(client,), daemon=True).start()

    def _serve(self, client: socket.socket) -> None:
        address = "127.0.0.1", self.target
        with client, contextlib.suppress(OSError), socket.create_connection(address) as server:
            for end in client, server:
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            connection = Connection(client, server)
            with self._changed:
                if not self._is_partitioned:
                    connection.is_flowing.set()
                self.opened += 1
                self._connections.add(connection)
                self._changed.notify_all()
            replies = threading.Thread(target=self._forward, args=(connection, server, client), daemon=True)
            replies.start()
            self._forward(connection, client, server)
            replies.join()
            with self._changed:
                self._connections.remove(connection)
                self._changed.notify_all()

    def _forward(self, connection: Connection, source: socket.socket, sink: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                if source is connection.client:
                    self.watch(connection, data)
                elif connection.loses_reply:
                    break
                else:
                    self.received += len(data)
                connection.is_flowing.wait()
                sink.sendall(data)
        connection.is_flowing.wait()
        connection.close()


@contextlib.contextmanager
def link_to(url: str) -> Iterator[tuple[Link, str]]:
    """Yield a link to the port in a loopback URL, and the URL that leads through the link."""
    with Link(urlsplit(url).port or 0) as link:
        yield link, url.replace(f":{link.target}/", f":{link.port}/")


def lose_commit_reply(connection: Connection, data: bytes) -> None:
    """Let PostgreSQL commit a transaction, but drop its reply. Use this as a link's `watch`."""
    if b"\x0bCOMMIT\0" in data:
        connection.loses_reply = True
