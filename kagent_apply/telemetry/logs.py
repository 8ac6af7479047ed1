"""Where log lines go: one handler for this program and for the libraries that it uses.

Log lines as JSON for machines, as text for files, and in short for who sits at a terminal.

What a log line says, whatever form it has: bounded, without credentials, and all of it plain values.

Text without credentials, however it came into a log: the one place that takes them out.

Where an exception passed through our own modules: its text may quote anything, and is never told.

What goes on being wrong is told once, again when it changes, and otherwise every hour.
"""

from __future__ import annotations

import json
import logging
import re
import shutil
import threading
import time
import traceback
from collections import OrderedDict
from collections.abc import Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from enum import StrEnum
from functools import partial
from typing import IO, TYPE_CHECKING, Final

from kagent_apply.telemetry.tracing import current
from kagent_render.api.credentials import looks_like_credential, redact_credentials
from kagent_render.diagnostics.text import printable
from kagent_render.git.command import strip_credentials_in_text

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from types import TracebackType


LEVELS: Final = ("debug", "info", "warning", "error")
"""What may be asked for, each with all that come after it."""

APP_LOGGER: Final = "kagent_apply"
"""The logger above all of this program's; that of a module has the module's name."""

_DIGEST: Final = re.compile(r"(?:sha256:)?\b([0-9a-f]{12})[0-9a-f]{28,52}\b")
_PAIR_FIELDS: Final = ("namespace", "harness", "agent_template")
_INDENT: Final = "\n" + " " * len("12:34:56  ")
_COLOURS: Final = {"debug": "2", "info": "36", "warning": "33", "error": "31", "critical": "1;31"}

_MAX_MESSAGE_CHARS: Final = 4096
_MAX_VALUE_CHARS: Final = 1024
_MAX_NAME_CHARS: Final = 64
_MAX_FIELDS: Final = 32
_STANDARD_ATTRIBUTES: Final = frozenset({*vars(logging.makeLogRecord({})), "message", "asctime", "taskName"})

FieldValue = str | int | float | bool | None

REDACTED: Final = "(withheld)"

_SECRET_ASSIGNMENT: Final = re.compile(
    r"(password|passwd|secret|token|api[_-]?key)=[^\s&;,'\"]+", re.IGNORECASE
)
_AUTH_HEADER: Final = re.compile(r"\b(Bearer|Basic)\s+[A-Za-z0-9._~+/-]{8,}=*", re.IGNORECASE)
_SECRET_NAME: Final = re.compile(
    r"password|passwd|secret|token$|authorization|cookie|api_?key", re.IGNORECASE
)

_PROJECT_PACKAGES: Final = ("kagent_apply.", "kagent_render.")
_MAX_FRAMES: Final = 8

REPEAT_AFTER_SECONDS: Final = 3600.0
"""Seconds."""

_MAX_SUBJECTS: Final = 2048


class LogFormat(StrEnum):
    """How lines are written; `auto` is text on a terminal and JSON elsewhere, and text is short there."""

    AUTO = "auto"
    JSON = "json"
    TEXT = "text"


@contextmanager
def logging_to(stream: IO[str], level: str, style: LogFormat, *, colour: bool = True) -> Iterator[None]:
    """Write the lines of a block to `stream`: ours from `level` on, those of libraries from warnings on."""
    handler = _Handler(stream)
    handler.setFormatter(_choose_formatter(stream, style, colour=colour))
    handler.addFilter(LibraryRepeatFilter(APP_LOGGER))
    root, app = logging.getLogger(), logging.getLogger(APP_LOGGER)
    previous = root.level, app.level
    hook = threading.excepthook
    threading.excepthook = _log_thread_exception
    root.addHandler(handler)
    root.setLevel(logging.WARNING)
    app.setLevel(level.upper())
    try:
        yield
    finally:
        threading.excepthook = hook
        root.removeHandler(handler)
        root.setLevel(previous[0])
        app.setLevel(previous[1])


class _Handler(logging.StreamHandler[IO[str]]):
    """Without the traceback that the library prints in place of a line that cannot be written."""

    def handleError(self, record: logging.LogRecord) -> None:  # noqa: N802
        """Nothing: nobody is there to be told."""


def _log_thread_exception(args: threading.ExceptHookArgs) -> None:
    """In place of a traceback on stderr, which would be no line of the log."""
    if args.exc_value is None or issubclass(args.exc_type, SystemExit):
        return
    name = args.thread.name if args.thread else ""
    info = (args.exc_type, args.exc_value, args.exc_traceback)
    logging.getLogger(APP_LOGGER).error(
        "a thread ended by an error", exc_info=info, extra={"of_thread": name}
    )


def is_interactive(stream: IO[str], style: LogFormat) -> bool:
    """Whether lines go to a terminal, for somebody who looks on."""
    return stream.isatty() and style is not LogFormat.JSON


def _choose_formatter(stream: IO[str], style: LogFormat, *, colour: bool) -> logging.Formatter:
    if is_interactive(stream, style):
        return TerminalFormatter(lambda: shutil.get_terminal_size().columns, colour=colour)
    return TextFormatter() if style is LogFormat.TEXT else JsonFormatter()


class JsonFormatter(logging.Formatter):
    """One JSON object on one line of ASCII; `trace_id` and `span_id` where there are some."""

    def format(self, record: logging.LogRecord) -> str:
        """The line of a record, without its end."""
        line = sanitize_record(record)
        document: dict[str, object] = {
            "time": line.time,
            "level": line.level,
            "logger": line.logger,
            "message": line.message,
        }
        if line.trace_id:
            document |= {"trace_id": line.trace_id, "span_id": line.span_id}
        if line.fields:
            document["fields"] = line.fields
        return json.dumps(document, separators=(",", ":"))


class TextFormatter(logging.Formatter):
    """Time, level, message and `name=value`."""

    def format(self, record: logging.LogRecord) -> str:
        """The line of a record, without its end and without a character that moves a cursor."""
        line = sanitize_record(record)
        fields = [f"{printable(name)}={_quote_value(value)}" for name, value in line.fields.items()]
        trace = [f"trace_id={line.trace_id}"] if line.trace_id else []
        text = " ".join([printable(line.message), *fields, *trace])
        return f"{line.time} {printable(line.level).upper():<7} {text}"


class TerminalFormatter(logging.Formatter):
    """The time of day, the level where it is not `info`, the message and its fields, as wide as the terminal.

    Digests have the 12 digits by which tables show them.
    """

    def __init__(self, width: Callable[[], int], *, colour: bool) -> None:
        super().__init__()
        self._width = width
        self._colour = colour

    def format(self, record: logging.LogRecord) -> str:
        """The lines of a record: each after the first begins with a whole word, below the message."""
        line = sanitize_record(record)
        fields = [
            f"{printable(name)}={_quote_value(value)}"
            for name, value in _abbreviate_fields(line.fields).items()
        ]
        level = "" if line.level == "info" else f"{printable(line.level)}: "
        message = f"{level}{_abbreviate_digests(printable(line.message))}"
        text = _wrap_words(" ".join([message, *fields]).split(" "), self._width() - len(_INDENT))
        styled = f"{self._style_level(level, line.level)}{text[len(level) :]}"
        return f"{datetime.fromtimestamp(record.created):%H:%M:%S}  {styled}"

    def _style_level(self, text: str, level: str) -> str:
        return f"\x1b[{_COLOURS.get(level, '0')}m{text}\x1b[0m" if self._colour and text else text


def _abbreviate_fields(fields: Mapping[str, FieldValue]) -> dict[str, FieldValue]:
    """Fields with short digests, and a pair as one of them."""
    short = {
        name: _abbreviate_digests(value) if isinstance(value, str) else value
        for name, value in fields.items()
    }
    if all(name in short for name in _PAIR_FIELDS):
        pair = "/".join(str(short.pop(name)) for name in _PAIR_FIELDS)
        return {"pair": pair, **short}
    return short


def _abbreviate_digests(text: str) -> str:
    return _DIGEST.sub(r"\1", text)


def _wrap_words(words: list[str], width: int) -> str:
    """Words in lines of a width, as far as each of them fits."""
    text = line = words[0]
    for word in words[1:]:
        fits = len(line) + 1 + len(word) <= width
        text += f" {word}" if fits else f"{_INDENT}{word}"
        line = f"{line} {word}" if fits else word
    return text


def _quote_value(value: FieldValue) -> str:
    """A value that cannot be taken for the next field."""
    plain = isinstance(value, str) and value and not set(value) & set(' "=')
    return printable(str(value) if plain else json.dumps(value, ensure_ascii=False))


@dataclass(frozen=True, slots=True)
class LogLine:
    """One record; `fields` has the `extra` of a call, and of an exception its type and places in our code."""

    time: str
    level: str
    logger: str
    message: str
    trace_id: str
    span_id: str
    fields: Mapping[str, FieldValue]


def sanitize_record(record: logging.LogRecord) -> LogLine:
    """What a record says; never raises, whatever it was given."""
    context = current()
    return LogLine(
        time=_format_time(record.created),
        level=record.levelname.lower(),
        logger=record.name,
        message=_redact_and_truncate(_format_message(record), _MAX_MESSAGE_CHARS, redact_text),
        trace_id=context.trace_id if context else "",
        span_id=context.span_id if context else "",
        fields={**_extra_fields(record), **_exception_fields(record)},
    )


def _format_time(seconds: float) -> str:
    return datetime.fromtimestamp(seconds, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def _format_message(record: logging.LogRecord) -> str:
    message, arguments = _safe_str(record.msg), record.args
    try:
        if isinstance(arguments, Mapping):
            return message % {name: _hide_exception_text(argument) for name, argument in arguments.items()}
        return (
            message % tuple(_hide_exception_text(argument) for argument in arguments)
            if arguments
            else message
        )
    except Exception:  # arguments that do not fit, or an object whose text cannot be had
        return message


def _hide_exception_text(value: object) -> object:
    """An exception as its type: its text may quote what was sent, and libraries log it as an argument."""
    return type(value).__qualname__ if isinstance(value, BaseException) else value


def _extra_fields(record: logging.LogRecord) -> dict[str, FieldValue]:
    extra = [(name, value) for name, value in vars(record).items() if name not in _STANDARD_ATTRIBUTES]
    return {
        _truncate(_safe_str(name), _MAX_NAME_CHARS): _sanitize_value(_safe_str(name), value)
        for name, value in extra[:_MAX_FIELDS]
    }


def _sanitize_value(name: str, value: object) -> FieldValue:
    if value is None or isinstance(value, bool):
        return value
    if isinstance(value, int) and abs(value) < 1 << 53:  # what a reader in another language can hold
        return int(value)
    if isinstance(value, float) and abs(value) < float("inf"):
        return float(value)
    return _redact_and_truncate(_safe_str(value), _MAX_VALUE_CHARS, partial(redact_field, name))


def _exception_fields(record: logging.LogRecord) -> dict[str, FieldValue]:
    """Neither its text, which may quote what was sent, nor lines of source."""
    if not record.exc_info or record.exc_info[0] is None:
        return {}
    kind, _, trace = record.exc_info
    return {"exception": kind.__qualname__, "raised_at": " < ".join(project_frames(trace))}


def _safe_str(value: object) -> str:
    """The text of anything, without halves of characters that no UTF-8 can carry."""
    try:
        return str(_hide_exception_text(value)).encode(errors="replace").decode()
    except Exception:
        return "(cannot be shown)"


def _redact_and_truncate(text: str, max_chars: int, mask: Callable[[str], str]) -> str:
    """Text without credentials, and with a bound on how much is looked at."""
    window = text[: 2 * max_chars]
    if len(window) < len(text):
        # A word that was cut may be a credential without the end that tells of it.
        window = f"{window.rpartition(' ')[0]}…"
    return _truncate(mask(window), max_chars)


def _truncate(text: str, length: int) -> str:
    return text if len(text) <= length else f"{text[: length - 1]}…"


def redact_text(text: str) -> str:
    """Text in which known shapes of credentials, and the user information of addresses, are replaced."""
    text = redact_credentials(strip_credentials_in_text(text), REDACTED)
    return _AUTH_HEADER.sub(rf"\1 {REDACTED}", _SECRET_ASSIGNMENT.sub(rf"\1={REDACTED}", text))


def redact_field(name: str, value: str) -> str:
    """The value of a field, wholly replaced where the field's name says that it is a credential."""
    sensitive = _SECRET_NAME.search(name) is not None
    return REDACTED if sensitive or looks_like_credential(name, value) else redact_text(value)


def project_frames(trace: TracebackType | None) -> list[str]:
    """`module:line` of each of our own frames, the innermost first, and at most 8."""
    frames = ((frame.f_globals.get("__name__"), line) for frame, line in traceback.walk_tb(trace))
    found = [f"{name}:{line}" for name, line in frames if str(name).startswith(_PROJECT_PACKAGES)]
    return found[::-1][:_MAX_FRAMES]


@dataclass(frozen=True, slots=True)
class _LastLogged:
    problem: str
    at: float


class Deduplicator:
    """Which problem of each subject was told when; the one told longest ago is forgotten first."""

    def __init__(
        self, clock: Callable[[], float] = time.monotonic, max_subjects: int = _MAX_SUBJECTS
    ) -> None:
        self._clock = clock
        self._max_subjects = max_subjects
        self._logged: OrderedDict[str, _LastLogged] = OrderedDict()
        self._lock = threading.Lock()

    def should_log(self, subject: str, problem: str) -> bool:
        """Whether to tell of `problem`, which is empty where all is well; asking counts as telling."""
        with self._lock:
            last = self._logged.get(subject)
            if not problem:
                return self._logged.pop(subject, None) is not None
            now = self._clock()
            if last is not None and last.problem == problem and now - last.at < REPEAT_AFTER_SECONDS:
                return False
            self._logged[subject] = _LastLogged(problem, now)
            self._logged.move_to_end(subject)
            while len(self._logged) > self._max_subjects:
                self._logged.popitem(last=False)
            return True


class LibraryRepeatFilter(logging.Filter):
    """Drops what a library repeats; what this program logs passes, as it knows by itself what it told."""

    def __init__(self, app_logger: str, clock: Callable[[], float] = time.monotonic) -> None:
        super().__init__()
        self._app_logger = app_logger
        self._deduplicator = Deduplicator(clock)

    def filter(self, record: logging.LogRecord) -> bool:
        """Whether a record is written."""
        if record.name == self._app_logger or record.name.startswith(f"{self._app_logger}."):
            return True
        # The text before its arguments are put in, so that a counter or an address does not make it another.
        return self._deduplicator.should_log(
            f"{record.name} {record.levelno} {str(record.msg)[:512]}", "told"
        )
