"""Read, validate and reload the token, policy and JWKS files.

These files can contain secrets, so errors give line numbers and never quote the contents.
"""

from __future__ import annotations

import os
import stat
import threading
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Any, Final, Generic, Literal, TypeVar, get_args

from pydantic import AfterValidator, BaseModel, ConfigDict, Field, ValidationError
from pydantic_core import ErrorDetails

from kagent_apply.server.auth.model import AccessConfigError, Clock, Warn, is_valid_name
from kagent_render.common.diagnostics.wording import unknown_field_hint
from kagent_render.common.formats.document import Locator
from kagent_render.common.formats.yaml_reader import YAMLInvalidError, read_yaml

MAX_FILE_BYTES: Final = 1024 * 1024
MAX_ITEMS: Final = 10_000
"""The maximum number of items in any list in the token file or policy file."""

_MAX_PROBLEMS: Final = 20
_POLL_SECONDS: Final = 1.0
_UNSAFE_MODE_BITS: Final = stat.S_IWGRP | stat.S_IRWXO

_MESSAGES: Final = {
    "missing": ("is required", "add the field"),
    "model_type": ("must be a mapping", "write one `name: value` line per field"),
    "list_type": ("must be a list", "write `[A, B]`, or start each item with `-`"),
    "string_type": ("must be a string", "quote the value"),
    "literal_error": ("must be {expected}", "correct the value"),
    "too_short": ("must not be empty", "add at least one item"),
    "too_long": ("must have at most {max_length} items", "remove some items"),
    "value_error": ("{error}", "correct the value"),
}
"""The message template and hint for each pydantic error type."""

T = TypeVar("T")
DocumentT = TypeVar("DocumentT", bound="ConfigDocument")


@dataclass(frozen=True, slots=True)
class FileProblem:
    """An error in a configuration file. Lines are numbered from 1."""

    path: str
    line: int
    message: str
    hint: str

    def __str__(self) -> str:
        return f"{self.path}:{self.line}: {self.message}; {self.hint}"


class InvalidFileError(AccessConfigError):
    """A configuration file is unreadable or invalid. `problems` lists the errors."""

    def __init__(self, *problems: FileProblem) -> None:
        super().__init__("\n".join(str(problem) for problem in problems))
        self.problems = problems


@dataclass(frozen=True, slots=True)
class FileStamp:
    """Metadata that changes when a file is written, replaced or given new permissions."""

    device: int
    inode: int
    size: int
    modified: int
    changed: int


def read_config_file(path: str, *, private: bool) -> tuple[bytes, FileStamp]:
    """Return a file's contents, and the metadata used to detect later changes to it.

    The file must not be world-writable. A `private` file must also not be world-readable or group-writable.

    Raises:
        InvalidFileError: The file is unreadable, too large, or has unsafe permissions.
    """
    descriptor = _open(path)
    try:
        status = os.fstat(descriptor)
        _check_mode(path, status, private=private)
        with os.fdopen(descriptor, "rb", closefd=False) as file:
            data = file.read(MAX_FILE_BYTES + 1)
    except OSError as error:
        raise _read_error(path, error) from None
    finally:
        os.close(descriptor)
    if len(data) > MAX_FILE_BYTES:
        raise _file_error(
            path, f"the file is larger than {MAX_FILE_BYTES // 1024 // 1024} MiB", "make it smaller"
        )
    return data, _make_stamp(status)


def read_stamp(path: str) -> FileStamp | None:
    """Return the metadata used to detect changes to a file, or None if `stat` fails.

    Symlinks are followed.
    """
    try:
        return _make_stamp(Path(path).stat())
    except (OSError, ValueError):
        return None


def _open(path: str) -> int:
    try:
        # Without O_NONBLOCK, opening a FIFO would hang.
        return os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK)
    except (OSError, ValueError) as error:
        raise _read_error(path, error) from None


def _check_mode(path: str, status: os.stat_result, *, private: bool) -> None:
    if not stat.S_ISREG(status.st_mode):
        raise _file_error(path, "not a regular file", "check the path")
    if private and status.st_mode & _UNSAFE_MODE_BITS:
        message = "the file is group-writable or accessible to other users"
        raise _file_error(
            path, message, "run `chmod 640`; in Kubernetes set `defaultMode: 0440` and `fsGroup`"
        )
    if status.st_mode & stat.S_IWOTH:
        raise _file_error(path, "the file is world-writable", "run `chmod o-w`")


def _make_stamp(status: os.stat_result) -> FileStamp:
    return FileStamp(status.st_dev, status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns)


def _read_error(path: str, error: OSError | ValueError) -> InvalidFileError:
    cause = error.strerror if isinstance(error, OSError) and error.strerror else "invalid path"
    return _file_error(path, f"cannot read the file: {cause.lower()}", "check its path and permissions")


def _file_error(path: str, message: str, hint: str) -> InvalidFileError:
    return InvalidFileError(FileProblem(path, 1, message, hint))


class WatchedFile(Generic[T]):
    """A parsed file that is reloaded when it changes.

    If the file is invalid at first, the constructor raises `InvalidFileError`. If it becomes invalid later,
    the last valid version stays in effect and `warn` is called once.
    """

    def __init__(
        self, path: str, read: Callable[[str, bytes], T], warn: Warn, clock: Clock, *, private: bool
    ) -> None:
        self._path = path
        self._read = read
        self._warn = warn
        self._clock = clock
        self._private = private
        self._lock = threading.Lock()
        self._stamp: FileStamp | None
        self._value, self._stamp = self._load()
        self._next_poll = clock() + _POLL_SECONDS
        self._problem = ""

    def current(self) -> T:
        """Return the parsed contents, checking for changes at most once a second. Thread-safe."""
        if self._clock() >= self._next_poll and self._lock.acquire(blocking=False):
            try:
                self._poll(force=False)
            finally:
                self._lock.release()
        return self._value

    def reload(self) -> None:
        """Reload the file, even if it appears unchanged."""
        with self._lock:
            self._poll(force=True)

    def _poll(self, *, force: bool) -> None:
        self._next_poll = self._clock() + _POLL_SECONDS
        found = read_stamp(self._path)
        if found == self._stamp and not force:
            return
        try:
            self._value, self._stamp = self._load()
        except InvalidFileError as error:
            self._stamp = found
            self._report_problem(str(error))
        else:
            self._problem = ""

    def _load(self) -> tuple[T, FileStamp]:
        data, found = read_config_file(self._path, private=self._private)
        return self._read(self._path, data), found

    def _report_problem(self, problem: str) -> None:
        if problem != self._problem:
            self._warn(f"reload failed; keeping the previous version of the file: {problem}")
        self._problem = problem


class ConfigModel(BaseModel):
    """A section of the token file or policy file. Unknown fields and wrong types are rejected."""

    model_config = ConfigDict(strict=True, extra="forbid", hide_input_in_errors=True, defer_build=True)


class ConfigDocument(ConfigModel):
    """The root of a configuration file. Subclasses add `kind` and `spec`."""

    api_version: Literal["apply.kagent.dev/v1alpha1"] = Field(alias="apiVersion")


def require(predicate: Callable[[str], object], expected: str) -> AfterValidator:
    """Return a validator that reports "must be `expected`" for strings that fail `predicate`."""

    def validate(value: str) -> str:
        if not predicate(value):
            raise ValueError(f"must be {expected}")
        return value

    return AfterValidator(validate)


Name = Annotated[str, require(is_valid_name, "a printable name without surrounding whitespace")]
Names = Annotated[list[Name], Field(max_length=MAX_ITEMS)]


def parse_document(path: str, data: bytes, model: type[DocumentT]) -> tuple[DocumentT, Locator]:
    """Validate a YAML document against `model`, and return it with a lookup of field positions.

    Raises:
        InvalidFileError: The document is invalid. Up to 20 errors are listed in line order.
    """
    value, locator = _parse_yaml(path, data)
    try:
        return model.model_validate(value), locator
    except ValidationError as error:
        problems = [
            FileProblem(path, locator.locate(item["loc"])[0], *_describe_error(item, model))
            for item in error.errors(include_input=False)
        ]
    raise InvalidFileError(*sorted(problems, key=lambda problem: problem.line)[:_MAX_PROBLEMS])


def _parse_yaml(path: str, data: bytes) -> tuple[object, Locator]:
    try:
        documents = [document for document in read_yaml(data) if document.value is not None]
    except YAMLInvalidError as error:
        problem = FileProblem(path, error.line, "the file is not valid YAML", "fix the syntax")
        raise InvalidFileError(problem) from None
    if len(documents) != 1:
        raise InvalidFileError(
            FileProblem(path, 1, "the file must contain exactly one YAML document", "check its contents")
        )
    return documents[0].value, documents[0].locator


def _describe_error(error: ErrorDetails, root: type[ConfigDocument]) -> tuple[str, str]:
    """Return the message and hint for a validation error."""
    location = error["loc"]
    if error["type"] in ("extra_forbidden", "invalid_key"):
        # The key is not quoted, because it could be a misplaced token.
        return "unknown field", unknown_field_hint(str(location[-1]), _field_names(root, location[:-1]))
    field = "".join(f"[{part}]" if isinstance(part, int) else f".{part}" for part in location)[1:]
    subject = f"`{field}`" if field else "the document"
    template, hint = _MESSAGES.get(error["type"], ("is invalid", "correct the value"))
    return f"{subject} {template.format(**error.get('ctx', {}))}", hint


def _field_names(model: Any, location: tuple[int | str, ...]) -> list[str]:
    """Return the field names that are allowed at a path in the document, such as `("spec", "rules", 0)`."""
    for part in location:
        model = get_args(model)[0] if isinstance(part, int) else model.model_fields[part].annotation
    return [field.alias or name for name, field in model.model_fields.items()]
