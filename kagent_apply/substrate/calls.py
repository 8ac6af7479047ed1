"""How long something may still take, and how long to wait before the next look.

One call of the Control service, and asking again where that can do no harm.

What a status of Substrate's means to who asked: try again, or change something first.

What a server says, made fit to be shown: it may be hostile, or quote what is nobody's business.
"""

from __future__ import annotations

import json
import random
import re
import time
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, Generic, Protocol

from kagent_apply.model.errors import DriverDeniedError, DriverRejectedError, DriverUnavailableError
from kagent_apply.substrate.transport import ReplyT, StatusError
from kagent_render.api.credentials import looks_like_credential

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from google.protobuf.message import Message

    from kagent_apply.model.errors import DriverError
    from kagent_apply.substrate.transport import Transport


_MIN_REMAINING_SECONDS: Final = 0.02
_INITIAL_DELAY_SECONDS: Final = 0.05
_MAX_DELAY_SECONDS: Final = 2.0
_READ_BACK_FRACTION: Final = 0.1

_UNAVAILABLE: Final = "UNAVAILABLE"
_DEADLINE_EXCEEDED: Final = "DEADLINE_EXCEEDED"

AMBIGUOUS_CODES: Final = frozenset(
    {"UNAVAILABLE", "DEADLINE_EXCEEDED", "ABORTED", "RESOURCE_EXHAUSTED", "INTERNAL", "UNKNOWN", "CANCELLED"}
)
"""Statuses after which nobody knows whether there was an effect, and after which asking again may help."""

_RETRY_HINT: Final = "try again; if it stays so, look at Substrate's API server and its logs"
_UNAVAILABLE_HINTS: Final = {
    "UNAVAILABLE": "see that Substrate's API server runs, and that its address and certificates are right",
    "DEADLINE_EXCEEDED": "try again; if it stays so, see whether Substrate has workers that are free",
    "NOT_FOUND": "see that Substrate has what it names; what it lost is made again when it is asked next",
}
_REJECTED_HINTS: Final = {
    "INVALID_ARGUMENT": "see that the agent was rendered for the release of Substrate that runs",
    "FAILED_PRECONDITION": "see that Substrate has what it names, and that the Actor is in a state for it",
}
_DENIED_HINTS: Final = {
    "PERMISSION_DENIED": "give this service a role in Substrate's access policy of the atespace",
    "UNAUTHENTICATED": "give this service a client certificate that Substrate knows",
    "UNIMPLEMENTED": "run a release of Substrate of the generation that the agents are rendered for",
}
_DEFAULT_HINT: Final = "look at Substrate's API server and its logs"

MAX_TEXT_LENGTH: Final = 200
"""Characters of a server's text in one of our messages."""

MAX_NAME_LENGTH: Final = 253
"""Characters of a UID or of a name in a reply."""

_NAME: Final = re.compile(r"[0-9A-Za-z](?:[0-9A-Za-z._-]*[0-9A-Za-z])?")
_MIN_SECRET_LENGTH: Final = 4
_MAX_SCAN_LENGTH: Final = 20_000


class DriverClock(Protocol):
    """Time that passes, in seconds."""

    def now(self) -> float:
        """Seconds since some moment that stays."""
        ...

    def wait(self, seconds: float) -> None:
        """Return after `seconds`."""
        ...


class SystemClock:
    """The time of this machine, which never goes back, with that in which it slept where it counts that."""

    def now(self) -> float:
        """Seconds since some moment that stays."""
        boot = getattr(time, "CLOCK_BOOTTIME", None)
        return time.monotonic() if boot is None else time.clock_gettime(boot)

    def wait(self, seconds: float) -> None:
        """Return after `seconds`."""
        time.sleep(seconds)


@dataclass(slots=True)
class RetryBudget:
    """The end of one method of the port.

    Jitter keeps many who wait for one server from asking it at the same moment.
    """

    clock: DriverClock
    end: float
    jitter: Callable[[], float] = random.random
    _next: float = field(default=_INITIAL_DELAY_SECONDS, init=False)

    def remaining(self) -> float:
        """Seconds that remain; at least a moment, since a call without any would not be made."""
        return max(self.end - self.clock.now(), 0.001)

    def mutation_timeout(self) -> float:
        """Seconds for a call that changes something: the rest is for a look at what became of it."""
        return self.remaining() * (1 - _READ_BACK_FRACTION)

    def is_expired(self) -> bool:
        """Whether nothing remains."""
        return self.clock.now() >= self.end

    def pause(self) -> bool:
        """Wait, longer each time, and half of what remains at most; False at once where that is nothing."""
        rest = self.end - self.clock.now()
        if rest < _MIN_REMAINING_SECONDS:
            return False
        wanted = self._next * (0.5 + self.jitter())
        self._next = min(self._next * 2, _MAX_DELAY_SECONDS)
        self.clock.wait(min(wanted, rest / 2))
        return True


def start_budget(clock: DriverClock, seconds: float) -> RetryBudget:
    """The end of what may take `seconds` from now on."""
    return RetryBudget(clock, clock.now() + seconds)


@dataclass(frozen=True, slots=True)
class Call(Generic[ReplyT]):
    """A method with its request and the message of its reply; `subject` says what it is about."""

    method: str
    subject: str
    request: Message
    reply: type[ReplyT]


def call_once(transport: Transport, call: Call[ReplyT], deadline: RetryBudget) -> ReplyT | StatusError:
    """The reply of a method, called once; after some statuses it takes a look to know what became of it.

    It is not called when its time is over: whoever slept until then may no longer be the one who changes it.
    """
    if deadline.is_expired():
        return StatusError(_DEADLINE_EXCEEDED, "the time was over before the call was made")
    return _invoke(transport, call, deadline.mutation_timeout())


def call_with_retry(transport: Transport, call: Call[ReplyT], deadline: RetryBudget) -> ReplyT | StatusError:
    """The reply of a method with one effect however often it is called: again while no server answers."""
    while True:
        reply = _invoke(transport, call, deadline.remaining())
        if not isinstance(reply, StatusError) or reply.code != _UNAVAILABLE or not deadline.pause():
            return reply


def read_resource(transport: Transport, call: Call[ReplyT], deadline: RetryBudget) -> ReplyT | None:
    """The reply of a method that changes nothing, which `repeat` calls; None where there is no such thing.

    Raises ComputeUnavailableError, ComputeDeniedError and ComputeRefusedError.
    """
    reply = call_with_retry(transport, call, deadline)
    if not isinstance(reply, StatusError):
        return reply
    if reply.code == "NOT_FOUND":
        return None
    raise to_driver_error(call.method, call.subject, reply)


def _invoke(transport: Transport, call: Call[ReplyT], timeout: float) -> ReplyT | StatusError:
    """A status as a value: what is raised for it later then carries no server's text along as its context."""
    try:
        return transport.call(call.method, call.request, call.reply, timeout)
    except StatusError as error:
        return error.with_traceback(None)


def to_driver_error(
    method: str, subject: str, error: StatusError, secrets: Iterable[str] = ()
) -> DriverError:
    """What to raise for a status: `subject` says of what a method was called, `hidden` is never shown.

    Final is only what speaks of the request itself, or of what it would need.
    """
    code = error.code if error.code.isascii() and error.code.isidentifier() else "UNKNOWN"
    message = f"`{method}` of {subject} ended with `{code}`"
    if text := sanitize_text(error.text, secrets):
        message += f": {text}"
    if code in AMBIGUOUS_CODES or code in _UNAVAILABLE_HINTS:
        return DriverUnavailableError(message, _hint(code))
    if code in _DENIED_HINTS:
        return DriverDeniedError(message, _DENIED_HINTS[code])
    return DriverRejectedError(message, _REJECTED_HINTS.get(code, _DEFAULT_HINT))


def unconfirmed_error(
    method: str, subject: str, error: StatusError, secrets: Iterable[str] = ()
) -> DriverError:
    """What to raise where a look would tell what became of a call, and no time is left for it: try again."""
    return DriverUnavailableError(to_driver_error(method, subject, error, secrets).message, _hint(error.code))


def _hint(code: str) -> str:
    return _UNAVAILABLE_HINTS.get(code, _RETRY_HINT)


def sanitize_text(text: str, secrets: Iterable[str] = ()) -> str:
    """One printable line of at most 200 characters without a full stop, and without any of the `hidden`.

    A text with what looks like a credential is not shown at all.
    """
    text = text[:_MAX_SCAN_LENGTH]
    for value in sorted(secrets, key=len, reverse=True):
        if len(value) >= _MIN_SECRET_LENGTH:
            text = text.replace(value, "…").replace(_json_escape(value), "…")
    line = " ".join("".join(_printable(character) for character in text).split()).rstrip(" .")
    if looks_like_credential("", line):
        return ""
    return line if len(line) <= MAX_TEXT_LENGTH else line[: MAX_TEXT_LENGTH - 1].rstrip() + "…"


def is_safe_name(text: str) -> bool:
    """Whether a UID or name can be one: letters, digits and `.-_`, so that it can be shown and kept."""
    return len(text) <= MAX_NAME_LENGTH and _NAME.fullmatch(text) is not None


def _printable(character: str) -> str:
    """A character as it may stand in a line; our messages have backticks of their own."""
    if character == "`":
        return "'"
    return character if character.isprintable() else " "


def _json_escape(value: str) -> str:
    """A value as servers quote it."""
    return json.dumps(value, ensure_ascii=False)[1:-1]
