"""Quote the errors of other programs without their credentials, and log each one in full.

When Substrate or the database fails, its own message is usually the only clue to the cause. But that text can
be very long, can repeat on every retry, and can include a password or a signed URL. `report_cause` redacts
it, logs it at most once an hour, and returns a shortened line for our own error.
"""

from __future__ import annotations

import json
import logging
import re
import threading
import time
from collections import OrderedDict
from collections.abc import Callable, Iterable
from typing import Final

from kagent_render.redaction.tokens import redact_credentials
from kagent_render.sources.git.command import strip_credentials_in_text

_LOGGER: Final = logging.getLogger(__name__)

MAX_QUOTED_CHARS: Final = 600
"""How much of another program's text goes into one of our error messages."""

MAX_LOGGED_CHARS: Final = 20_000
"""How much of it is logged. gRPC allows 16 KiB for a status, so only a hostile server sends more."""

_MIN_SECRET_CHARS: Final = 4

REDACTED: Final = "(withheld)"

_SECRET_ASSIGNMENT: Final = re.compile(
    r"(password|passwd|secret|token|api[_-]?key|signature|credential|\bsig)=[^\s&;,'\"]+", re.IGNORECASE
)
"""Matches `password=hunter2` in a connection string, or `sig=abc` in a signed URL."""
_IMAGE_DIGEST: Final = re.compile(r"(@sha256:[0-9a-f]{64})")
_AUTH_HEADER: Final = re.compile(
    r"\b(Bearer|Basic)\s+(?!(?:authentication|authorization|credentials)\b)[A-Za-z0-9._~+/-]{8,}=*",
    re.IGNORECASE,
)
"""Matches `Bearer eyJhbGciOi`, but not prose such as "Basic authentication failed"."""

REPEAT_AFTER_SECONDS: Final = 3600.0

_MAX_SUBJECTS: Final = 2048


class Deduplicator:
    """Suppresses repeated log messages about the same problem.

    It remembers the last problem of up to `max_subjects` subjects. A subject is the thing that has the
    problem, such as a readiness check.
    """

    def __init__(
        self,
        clock: Callable[[], float] = time.monotonic,
        max_subjects: int = _MAX_SUBJECTS,
        repeat_after: float = REPEAT_AFTER_SECONDS,
    ) -> None:
        self._clock = clock
        self._repeat_after = repeat_after
        self._max_subjects = max_subjects
        self._logged: OrderedDict[str, tuple[str, float]] = OrderedDict()
        self._lock = threading.Lock()

    def should_log(self, subject: str, problem: str) -> bool:
        """Return whether to log the state of `subject`, such as the name of a readiness check.

        The result is True if `problem` is new, has changed, has just been resolved or was last logged at
        least `repeat_after` seconds ago. Pass an empty `problem` if the subject is healthy. After returning
        True, this method assumes that the caller logs the message.
        """
        with self._lock:
            if not problem:
                return self._logged.pop(subject, None) is not None
            now = self._clock()
            last, logged_at = self._logged.get(subject, ("", now))
            if last == problem and now - logged_at < self._repeat_after:
                return False
            self._logged[subject] = problem, now
            self._logged.move_to_end(subject)
            while len(self._logged) > self._max_subjects:
                self._logged.popitem(last=False)
            return True


_REPORTED: Final = Deduplicator()


def report_cause(
    event: str, text: str, secrets: Iterable[str] = (), *, level: int = logging.WARNING, **fields: str
) -> str:
    """Log all of another program's error `text`, and return a short line to put into our own error.

    Neither has `secrets` or recognizable credentials. Retries repeat an error, so an equal report is logged
    only once an hour.
    """
    line = _clean(text, secrets)
    if len(line) > MAX_QUOTED_CHARS:
        level = max(level, logging.WARNING)  # Only the log has the part that is left out.
    if _REPORTED.should_log(str(hash((event, line, *fields.values()))), "seen"):
        _LOGGER.log(level, event, extra={**fields, "cause": line})
    return _shorten(line, MAX_QUOTED_CHARS)


def redact_text(text: str) -> str:
    """Remove credentials in known formats, including those in URLs."""
    # The name before an image's digest would be mistaken for a URL's user.
    text = "".join(map(strip_credentials_in_text, _IMAGE_DIGEST.split(text)))
    text = redact_credentials(text, REDACTED)
    return _AUTH_HEADER.sub(rf"\1 {REDACTED}", _SECRET_ASSIGNMENT.sub(rf"\1={REDACTED}", text))


def _clean(text: str, secrets: Iterable[str]) -> str:
    """Reduce untrusted text to one printable line without credentials."""
    for value in sorted(secrets, key=len, reverse=True):
        if len(value) >= _MIN_SECRET_CHARS:
            text = text.replace(value, "…").replace(json.dumps(value, ensure_ascii=False)[1:-1], "…")
    if len(text) > MAX_LOGGED_CHARS:
        # Cut between words, because half of a credential would no longer be recognized.
        half = MAX_LOGGED_CHARS // 2 - 2
        text = f"{text[:half].rpartition(' ')[0]} … {text[-half:].partition(' ')[2]}"
    text = "".join(character if character.isprintable() else " " for character in text.replace("`", "'"))
    return redact_text(" ".join(text.split())).rstrip(" .")


def _shorten(line: str, limit: int) -> str:
    """Cut out the middle. Each layer of a Go program puts its context in front, so the cause comes last."""
    head = limit // 4
    return line if len(line) <= limit else f"{line[:head]}…{line[head + 1 - limit :]}"
