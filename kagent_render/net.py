"""The bounds of every transport, and one on work whose libraries only bound single socket operations.

Seconds that a network may take in all, over several requests to it.

A forward-only reader over the bytes that come out of an archive's outer compression.
"""

from __future__ import annotations

import threading
import time
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, TypeVar
from urllib.parse import urlsplit

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator


T = TypeVar("T")

MIB: Final = 1 << 20

_MAX_TEXT_LENGTH: Final = 120


@dataclass(frozen=True, slots=True)
class Timeouts:
    """How long a server may take, in seconds; with the defaults a dead one is told within 15.

    `connect` and `read` bound single operations, `answer` the head of an answer however many attempts it
    takes, `body` the bytes of one artifact. After `retry` no new attempt begins; `pause` is between two.
    """

    connect: float = 4
    read: float = 6
    headers: float = 9
    body: float = 300
    retry_window: float = 7
    retry_delay: float = 0.25


def run_with_timeout(seconds: float, work: Callable[[], T]) -> T:
    """What `work` gives or raises; raises TimeoutError when it takes longer and leaves it behind.

    A server that sends one byte now and then, or a name with many dead addresses, outlasts any time-out of a
    single read or connect.
    """
    results: list[T] = []
    errors: list[BaseException] = []

    def run() -> None:
        try:
            results.append(work())
        except BaseException as error:
            errors.append(error)

    worker = threading.Thread(target=run, daemon=True)
    worker.start()
    worker.join(seconds)
    if errors:
        raise errors[0]
    if not results:
        raise TimeoutError
    return results[0]


class TimeBudget:
    """What is left of a number of seconds; only work that it is spent on counts."""

    def __init__(self, seconds: float, parent: TimeBudget | None = None) -> None:
        self._seconds = seconds
        self._parent = parent

    @property
    def remaining(self) -> float:
        """The seconds that are left, here and in the whole that this is a part of; never less than none."""
        return max(0.0, min(self._seconds, self._parent.remaining if self._parent else self._seconds))

    def sub_budget(self, seconds: float) -> TimeBudget:
        """At most `seconds` of this, which count here as well."""
        return TimeBudget(seconds, self)

    def run(self, work: Callable[[], T]) -> T:
        """What `work` gives or raises; raises TimeoutError when it takes longer than what is left."""
        started = time.monotonic()
        try:
            return run_with_timeout(self.remaining, work)
        finally:
            self._charge(time.monotonic() - started)

    def sleep(self, seconds: float) -> None:
        """Let that much time pass, or what is left where that is less."""
        seconds = min(seconds, self.remaining)
        time.sleep(seconds)
        self._charge(seconds)

    def _charge(self, seconds: float) -> None:
        self._seconds -= seconds
        if self._parent:
            self._parent._charge(seconds)


class ByteStream:
    """Reads exact amounts from an iterator of chunks."""

    def __init__(self, chunks: Iterator[bytes]) -> None:
        self._chunks = chunks
        self._buffer = b""
        self._position = 0

    def read(self, size: int) -> bytes:
        """The next `size` bytes; fewer only at the end of the stream."""
        parts = []
        while size > 0:
            if self._position == len(self._buffer):
                self._buffer, self._position = next(self._chunks, b""), 0
                if not self._buffer and not self._refill():
                    break
            part = self._buffer[self._position : self._position + size]
            self._position += len(part)
            size -= len(part)
            parts.append(part)
        return b"".join(parts)

    def remaining_chunks(self) -> Iterator[bytes]:
        """Everything that is left, in chunks."""
        yield self._buffer[self._position :]
        self._buffer, self._position = b"", 0
        yield from self._chunks

    def _refill(self) -> bool:
        """Skip empty chunks, which a decompressor gives while it fills its window."""
        for chunk in self._chunks:
            if chunk:
                self._buffer = chunk
                return True
        return False


@dataclass(frozen=True, slots=True)
class SizeLimits:
    """Upper bounds of one archive; sizes in bytes, `ratio` as expanded to packed.

    `entries` counts what the archive lists, and again what the tree holds. `ratio` is only checked above
    `ratio_from` expanded bytes, because small files of one character compress well and harm nobody.
    """

    entries: int = 10_000
    content: int = 100 * MIB
    archive: int = 128 * MIB
    ratio: int = 200
    ratio_threshold: int = MIB


def sanitize_text(text: str) -> str:
    """Foreign text that is safe to print in a message: bounded, one line, without backticks."""
    shown = "".join(
        char if char.isprintable() and char != "`" else "�" for char in text[: _MAX_TEXT_LENGTH + 1]
    )
    return shown if len(shown) <= _MAX_TEXT_LENGTH else f"{shown[:_MAX_TEXT_LENGTH]}…"


def redact_url(url: str) -> str:
    """`url` as scheme, host, port and path: without user information, query and fragment."""
    try:
        parts = urlsplit(url)
        host = parts.netloc.rpartition("@")[2]
    except ValueError:
        return "an unreadable URL"
    return sanitize_text(f"{parts.scheme}://{host}{parts.path}" if host else parts.path)


def _ignore_progress(size: int) -> None:
    """Tell nobody."""


@dataclass(frozen=True, slots=True)
class FetchContext:
    """What holds for every fetch of one run; `received` is told the bytes of each piece that arrives."""

    limits: SizeLimits = field(default_factory=SizeLimits)
    timeouts: Timeouts = field(default_factory=Timeouts)
    on_received: Callable[[int], None] = _ignore_progress
