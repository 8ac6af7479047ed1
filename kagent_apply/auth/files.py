"""Small files of the operator's, read whole, with what tells whether they have changed.

A file's meaning, read again when the file changes.

YAML files of the operator's: fields by name, and all that is wrong with them by line.

Nothing that such a file holds is quoted.
"""

from __future__ import annotations

import os
import stat
import threading
from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final, Generic, TypeVar

from kagent_apply.auth.model import AccessConfigError, Clock, Warn
from kagent_render.diagnostics.wording import suggest_field
from kagent_render.formats.yaml_reader import YAMLInvalidError, read_yaml

if TYPE_CHECKING:
    from kagent_render.diagnostics.model import FieldPath
    from kagent_render.formats.document import Locator


MAX_FILE_BYTES: Final = 1024 * 1024
"""The largest file that is read."""

_UNSAFE_MODE_BITS: Final = stat.S_IWGRP | stat.S_IRWXO

T = TypeVar("T")

_POLL_SECONDS: Final = 1.0

API_VERSION: Final = "apply.kagent.dev/v1alpha1"

MAX_ITEMS: Final = 10_000
"""Items of one list."""

_MAX_PROBLEMS: Final = 20


@dataclass(frozen=True, slots=True)
class FileProblem:
    """A file of the operator's and the line in it, from 1; one sentence, and what to do."""

    path: str
    line: int
    message: str
    hint: str

    def __str__(self) -> str:
        return f"{self.path}:{self.line}: {self.message}; {self.hint}"


class InvalidFileError(AccessConfigError):
    """Everything that is wrong with one file."""

    def __init__(self, *problems: FileProblem) -> None:
        super().__init__("\n".join(str(problem) for problem in problems))
        self.problems = problems


@dataclass(frozen=True, slots=True)
class FileStamp:
    """What is different after a file was written, replaced, or given another mode."""

    device: int
    inode: int
    size: int
    modified: int
    changed: int


def read_config_file(path: str, *, private: bool) -> tuple[bytes, FileStamp]:
    """A file's bytes and stamp; raises FileFaultError.

    A private one may be written by its owner alone, and be read by its owner and group; others just may not
    be written by everybody.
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
    """The stamp of a file as it is now, links followed; None where it cannot be asked for."""
    try:
        return _make_stamp(os.stat(path))  # noqa: PTH116  (a Path for each question costs more than the answer)
    except (OSError, ValueError):
        return None


def _open(path: str) -> int:
    try:
        # A pipe in the place of the file would be waited for.
        return os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK)
    except (OSError, ValueError) as error:
        raise _read_error(path, error) from None


def _check_mode(path: str, status: os.stat_result, *, private: bool) -> None:
    if not stat.S_ISREG(status.st_mode):
        raise _file_error(path, "this is no regular file", "give the path of a file")
    if private and status.st_mode & _UNSAFE_MODE_BITS:
        message = "others than its owner and group may read the file, or others than its owner write it"
        raise _file_error(
            path, message, "run `chmod 640`; in Kubernetes set `defaultMode: 0440` and `fsGroup`"
        )
    if status.st_mode & stat.S_IWOTH:
        raise _file_error(path, "everybody may write the file", "run `chmod o-w`")


def _make_stamp(status: os.stat_result) -> FileStamp:
    return FileStamp(status.st_dev, status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns)


def _read_error(path: str, error: OSError | ValueError) -> InvalidFileError:
    cause = error.strerror if isinstance(error, OSError) and error.strerror else "not a path"
    return _file_error(path, f"the file cannot be read: {cause.lower()}", "see to its path and mode")


def _file_error(path: str, message: str, hint: str) -> InvalidFileError:
    return InvalidFileError(FileProblem(path, 1, message, hint))


class WatchedFile(Generic[T]):
    """What `read` makes of a file; looked at once a second at most, by whoever needs it.

    What was understood last stays while a new file is not, and that is told once. Raises FileFaultError
    where the first cannot be understood. `read` raises it too.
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

    @property
    def problem(self) -> str:
        """Why the file as it is now does not count; empty if it does."""
        return self._problem

    def current(self) -> T:
        """The meaning of the file; several threads at once get it, and one of them looks."""
        if self._clock() >= self._next_poll and self._lock.acquire(blocking=False):
            try:
                self._poll(force=False)
            finally:
                self._lock.release()
        return self._value

    def reload(self) -> None:
        """Read the file again, whether or not it seems to have changed."""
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
            self._warn(f"the file as it was before goes on counting: {problem}")
        self._problem = problem


def read_sections(path: str, data: bytes, kind: str, read: Callable[[Section], T]) -> T:
    """What `read` makes of the `spec` of one document of `kind`; raises FileFaultError with all faults."""
    value, locator = _parse_yaml(path, data)
    problems: list[FileProblem] = []
    root = Section(path, locator, problems, (), value)
    root.constant("apiVersion", API_VERSION)
    root.constant("kind", kind)
    spec = root.section("spec")
    result = read(spec)
    spec.close()
    root.close()
    if problems:
        raise InvalidFileError(*sorted(problems, key=lambda problem: problem.line)[:_MAX_PROBLEMS])
    return result


def _parse_yaml(path: str, data: bytes) -> tuple[object, Locator]:
    try:
        documents = [document for document in read_yaml(data) if document.value is not None]
    except YAMLInvalidError as error:
        problem = FileProblem(path, error.line, "the file is not valid YAML", "correct this line")
        raise InvalidFileError(problem) from None
    if len(documents) != 1:
        raise InvalidFileError(FileProblem(path, 1, "the file must hold one document", "keep one document"))
    return documents[0].value, documents[0].locator


class Section:
    """One mapping: each read notes its field as known, and what is wrong with it."""

    def __init__(
        self, path: str, locator: Locator, problems: list[FileProblem], field: FieldPath, value: object
    ) -> None:
        self._path = path
        self._locator = locator
        self._faults = problems
        self._field = field
        self._known: list[str] = []
        self._values: dict[str, Any] = value if isinstance(value, dict) else {}
        if not isinstance(value, dict):
            self.fault("", "this must be a mapping", "write one `name: value` line for each field")

    def constant(self, key: str, expected: str) -> None:
        """Note a fault unless the field has the one value that it can have."""
        if self._take(key) != expected:
            self.fault(key, f"`{key}` must be `{expected}`", f"write `{key}: {expected}`")

    def section(self, key: str) -> Section:
        """The mapping that a field has to be; of one that is missing nothing else is told."""
        value, field = self._take(key), (*self._field, key)
        if value is None:
            self.fault(key, f"`{key}` is missing", f"write `{key}:`, and its fields below it")
            return Section(self._path, self._locator, [], field, {})
        return self._below(field, value)

    def sections(self, key: str) -> list[Section]:
        """The mappings of a list that has to be there, and may be empty."""
        value = self._take(key)
        if not isinstance(value, list) or len(value) > MAX_ITEMS:
            self.fault(key, f"`{key}` must be a list of at most {MAX_ITEMS:,}", "begin each item with `-`")
            return []
        return [self._below((*self._field, key, at), item) for at, item in enumerate(value)]

    def text(self, key: str, rule: Callable[[str], bool], told: str) -> str:
        """A text that `rule` takes; empty where the field is absent, and where it is at fault."""
        value = self._take(key)
        if value is None or (isinstance(value, str) and rule(value)):
            return value or ""
        self.fault(
            key, f"`{key}` must be {told}", "correct the value; write it in quotes where it is a number"
        )
        return ""

    def texts(self, key: str, rule: Callable[[str], bool], told: str, *, least: int = 0) -> tuple[str, ...]:
        """A list of texts that `rule` takes, `least` of them or more; empty where the field is absent."""
        value = self._take(key)
        items = [] if value is None else value
        if not isinstance(items, list) or not least <= len(items) <= MAX_ITEMS:
            bounds = f"from {least} to {MAX_ITEMS:,} items"
            self.fault(key, f"`{key}` must be a list of {bounds}", f"write `{key}: [A, B]`")
            return ()
        good = tuple(item for item in items if isinstance(item, str) and rule(item))
        if len(good) != len(items):
            self.fault(key, f"each of `{key}` must be {told}", "correct the values")
        return good

    def has(self, key: str) -> bool:
        """Whether the field is there, whatever it holds."""
        return self._values.get(key) is not None

    def close(self) -> None:
        """Note every field that nothing read, with the name that was probably meant."""
        for key in self._values:
            if key not in self._known:
                near = suggest_field(key, self._known)
                hint = f"write `{near}`" if near else "remove the field"
                self.fault(key, "the field is unknown", hint)

    def fault(self, key: str, message: str, hint: str) -> None:
        """Note what is wrong with a field of this mapping, or with the mapping itself."""
        line, _ = self._locator.locate((*self._field, key) if key else self._field)
        self._faults.append(FileProblem(self._path, line, message, hint))

    def _below(self, field: FieldPath, value: object) -> Section:
        return Section(self._path, self._locator, self._faults, field, value)

    def _take(self, key: str) -> Any:
        self._known.append(key)
        return self._values.get(key)
