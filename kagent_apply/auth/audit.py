"""One call as the audit log has it.

The audit log: a line for every call, in a file or a stream.
"""

from __future__ import annotations

import hashlib
import json
import os
import stat
import threading
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final, Protocol

from kagent_apply.auth.model import AccessConfigError

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from kagent_apply.auth.model import Caller, Verb, Warn


_MAX_VALUE_CHARS: Final = 300
"""Characters of one value: more than any that passed validation has."""

_UNSAFE_MODE_BITS: Final = stat.S_IWGRP | stat.S_IRWXO


@dataclass(frozen=True, slots=True)
class AuditRecord:
    """Who asked for what, and what came of it.

    `time` is when the call began, `duration` in seconds. `caller` is None where nobody was named, `verb`
    where the call is none that a policy knows; `call` is its method of the API. `target` is the id, or the
    agent, that it was about. `request` is `request_digest` of its `request_id`, `status` the gRPC status by
    name.
    """

    time: datetime
    caller: Caller | None
    call: str
    verb: Verb | None
    namespace: str
    target: str
    status: str
    duration: float
    peer: str
    request: str = ""


def request_digest(request_id: str) -> str:
    """What tells the calls of one `request_id` from others, without telling it."""
    return hashlib.sha256(request_id.encode(errors="surrogatepass")).hexdigest()[:16]


def encode_record(record: AuditRecord) -> bytes:
    """A record as a line of JSON in ASCII, whatever its values hold."""
    caller = record.caller
    return _encode_line(
        {
            "time": record.time.astimezone(UTC).isoformat(timespec="milliseconds"),
            "subject": caller.subject if caller else "",
            "method": caller.method if caller else "",
            "call": record.call,
            "verb": record.verb.value if record.verb else "",
            "namespace": record.namespace,
            "target": record.target,
            "request": record.request,
            "status": record.status,
            "duration": round(record.duration, 6),
            "peer": record.peer,
        }
    )


def _encode_line(values: Mapping[str, str | float]) -> bytes:
    """One object on one line; values that are too long end in `...`."""
    truncated = {key: _truncate(value) for key, value in values.items()}
    return json.dumps(truncated, ensure_ascii=True, separators=(",", ":")).encode("ascii") + b"\n"


def _truncate(value: str | float) -> str | float:
    return (
        value[:_MAX_VALUE_CHARS] + "..."
        if isinstance(value, str) and len(value) > _MAX_VALUE_CHARS
        else value
    )


class AuditFileError(AccessConfigError):
    """The file of the log cannot be opened: one sentence, and what to do."""

    def __init__(self, message: str, hint: str) -> None:
        super().__init__(f"{message}; {hint}")
        self.message = message
        self.hint = hint


class AuditSink(Protocol):
    """Where records go."""

    @property
    def lost(self) -> int:
        """How many records could not be written since the start."""
        ...

    def write(self, record: AuditRecord) -> None:
        """Keep a record; a call never fails for it."""
        ...


class NullAuditSink:
    """Keeps nothing, and loses nothing."""

    lost = 0

    def write(self, record: AuditRecord) -> None:
        """Let a record go."""


def open_audit_file(path: str) -> int:
    """A descriptor that appends to a file, made with mode 0600 where there is none; raises AuditFileError."""
    flags = os.O_RDWR | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW | os.O_NONBLOCK
    try:
        descriptor = os.open(path, flags, 0o600)
    except (OSError, ValueError) as error:
        cause = (isinstance(error, OSError) and error.strerror) or "not a path"
        message = f"the audit log cannot be opened: {cause.lower()}"
        raise AuditFileError(message, "see to its folder and mode; links are not followed") from None
    status = os.fstat(descriptor)
    if not stat.S_ISREG(status.st_mode) or status.st_mode & _UNSAFE_MODE_BITS:
        os.close(descriptor)
        message = "the audit log is no regular file, or others may read or write it"
        raise AuditFileError(message, "give the path of a file, and run `chmod 640` on it")
    return descriptor


class AuditLog:
    """Writes each record at once, whole lines in the order of the calls' ends.

    `open_descriptor` gives where to; it is called again by `reopen`, after the file was renamed. A record
    that cannot be written is lost: `told` hears of the first, and the log itself says how many there were.
    """

    def __init__(self, open_descriptor: Callable[[], int], warn: Warn) -> None:
        self._open_descriptor = open_descriptor
        self._warn = warn
        self._lock = threading.Lock()
        self._descriptor = open_descriptor()
        self._lost = self._unreported_losses = 0
        self._partial_line = _ends_mid_line(self._descriptor)

    @property
    def lost(self) -> int:
        """How many records could not be written since the start."""
        return self._lost

    def write(self, record: AuditRecord) -> None:
        """Write a record; a full disk does not stop the call."""
        line = encode_record(record)
        with self._lock:
            if self._append(self._recovery_prefix() + line):
                self._record_success()
            else:
                self._record_loss()

    def reopen(self) -> None:
        """Go on in the file that has the name now; in the old one where that cannot be opened."""
        try:
            descriptor = self._open_descriptor()
        except AuditFileError as error:
            self._warn(f"the audit log goes on in its old file: {error.message}; {error.hint}")
            return
        with self._lock:
            before, self._descriptor, self._partial_line = (
                self._descriptor,
                descriptor,
                _ends_mid_line(descriptor),
            )
        os.close(before)

    def close(self) -> None:
        """Let go of the file; nothing may be written afterwards."""
        with self._lock:
            os.close(self._descriptor)

    def _recovery_prefix(self) -> bytes:
        """The end of a line of which only a part could be written, and how many records are missing."""
        end = b"\n" if self._partial_line else b""
        if not self._unreported_losses:
            return end
        now = datetime.now(UTC).isoformat(timespec="milliseconds")
        return end + _encode_line({"time": now, "lost": self._unreported_losses})

    def _append(self, data: bytes) -> bool:
        try:
            written = os.write(self._descriptor, data)
        except OSError:
            return False
        if 0 < written < len(data):
            self._partial_line = data[:written][-1:] != b"\n"
        return written == len(data)

    def _record_loss(self) -> None:
        if not self._unreported_losses:
            self._warn("the audit log cannot be written to, and calls go on without it; make room for it")
        self._lost += 1
        self._unreported_losses += 1

    def _record_success(self) -> None:
        if self._unreported_losses:
            self._warn(f"the audit log is written to again; {self._unreported_losses} records are missing")
        self._unreported_losses, self._partial_line = 0, False


def _ends_mid_line(descriptor: int) -> bool:
    """Whether a file ends within a line, as after a full disk; False for a stream."""
    try:
        size = os.fstat(descriptor).st_size
        return size > 0 and os.pread(descriptor, 1, size - 1) != b"\n"
    except OSError:
        return False
