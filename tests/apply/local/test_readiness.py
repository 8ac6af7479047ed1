"""Test the readiness probe against valid and hostile responses."""

from __future__ import annotations

import contextlib
import socket
import threading
import time
from collections.abc import Iterator

import pytest

from kagent_apply.local.processes import find_free_ports, is_ready


@contextlib.contextmanager
def _answering(*parts: bytes, pause: float = 0.0) -> Iterator[int]:
    """Serve one connection in chunks. With `pause`, keep sending bytes indefinitely."""
    done = threading.Event()

    def answer() -> None:
        with contextlib.suppress(OSError), listener.accept()[0] as connection:
            connection.recv(4096)
            for part in parts:
                connection.sendall(part)
            while pause and not done.wait(pause):
                connection.sendall(b"x")

    with socket.create_server(("127.0.0.1", 0)) as listener:
        thread = threading.Thread(target=answer)
        thread.start()
        yield listener.getsockname()[1]
        done.set()
    thread.join(10)


@pytest.mark.parametrize(
    ("parts", "ready"),
    [
        ((b"HTTP/1.1 200 OK\r\n\r\n",), True),
        ((b"HTTP/1.0 200\r\n",), True),
        ((b"HTTP/1.", b"1 20", b"0 OK\r\n"), True),
        ((b"HTTP/1.1 503 no\r\n\r\n",), False),
        ((b"HTTP/1.1 2000 OK\r\n",), False),
        ((b"HTTP/1.1 404 HTTP/1.1 200 OK\r\n",), False),
        ((b"\n",), False),
        ((b"x" * 10_000_000,), False),
        ((), False),
    ],
    ids=range(9),
)
def test_only_status_200_is_ready(
    parts: tuple[bytes, ...], ready: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kagent_apply.local.processes._PROBE_TIMEOUT_SECONDS", 60)
    with _answering(*parts) as port:
        assert is_ready(port, "/readyz") is ready


def test_closed_port_is_not_ready() -> None:
    assert not is_ready(find_free_ports(1, ())[0], "/readyz")


def test_endless_response_times_out(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kagent_apply.local.processes._MAX_STATUS_LINE_BYTES", 600)  # Takes a minute to send.
    began = time.monotonic()
    with _answering(b"HTTP/1.1 ", pause=0.1) as port:
        assert not is_ready(port, "/readyz")
    assert time.monotonic() - began < 30


def test_free_ports_are_below_the_ephemeral_range() -> None:
    assert max(find_free_ports(20, ())) < 32_768


def test_free_ports_exclude_taken_ones() -> None:
    first = find_free_ports(3, ())
    assert len(set(first)) == 3
    assert not set(find_free_ports(20, first)) & set(first)
