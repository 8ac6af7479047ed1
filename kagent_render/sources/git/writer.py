"""Write a modified Git tree as loose objects.

The new objects are unreachable until the caller updates a ref, so an interrupted write is harmless. Each
object is written through a uniquely named temporary file instead of a `.lock` file, because a `.lock` file
left by a killed process would block later writes of that object.
"""

from __future__ import annotations

import os
import secrets
import stat
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

from kagent_render.common.fs import OutputBlockedError, OutputError, ReadError
from kagent_render.sources.git.repository import translate_object_errors

if TYPE_CHECKING:
    from dulwich.objects import ObjectID, ShaFile, Tree
    from dulwich.repo import Repo


_FILE_MODE: Final = 0o100644
_EXECUTABLE_MODE: Final = 0o100755
_DIRECTORY_MODE: Final = 0o040000
_OBJECT_MODE: Final = 0o444
_CREATE_FLAGS: Final = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC

_Changes = dict[str, "bytes | _Changes | None"]


class ExecutableContent(bytes):
    """File content that `write_tree` stores with the executable bit."""


def write_tree(repository: Repo, base: ObjectID | None, changes: Mapping[str, bytes | None]) -> ObjectID:
    """Apply `changes` to the tree `base` and return the new tree's ID.

    `changes` maps each path to its new content, or to None to delete it. Empty directories are removed.

    Raises:
        OutputBlockedError: An existing entry has the wrong type, such as a link instead of a file.
        OutputError: An object cannot be read or written.
    """
    nested: _Changes = {}
    for path, content in changes.items():
        _insert_change(nested, path.split("/"), content)
    found = _write_subtree(repository, base, nested, "")
    return found if found is not None else _store_object(repository, _new_tree(repository))


def _insert_change(changes: _Changes, parts: list[str], content: bytes | None) -> None:
    *directories, name = parts
    for directory in directories:
        inner = changes.setdefault(directory, {})
        assert isinstance(inner, dict)
        changes = inner
    changes[name] = content


def _write_subtree(repository: Repo, base: ObjectID | None, changes: _Changes, path: str) -> ObjectID | None:
    """Write one modified directory and return its ID, or None if it is now empty."""
    tree = _copy_tree(repository, base, path)
    entries = {item.path: item for item in tree.items()}
    for name, change in changes.items():
        child_path, key = f"{path}/{name}" if path else name, name.encode()
        entry = entries.get(key)
        if isinstance(change, dict):
            if entry is not None and not stat.S_ISDIR(entry.mode):
                raise OutputBlockedError(
                    child_path, "is not a directory on the branch", "remove it from the branch"
                )
            inner = _write_subtree(repository, entry.sha if entry is not None else None, change, child_path)
            _set_entry(tree, key, _DIRECTORY_MODE, inner)
        elif entry is not None and not stat.S_ISREG(entry.mode):
            raise OutputBlockedError(
                child_path, "is not a regular file on the branch", "remove it from the branch"
            )
        else:
            mode = _EXECUTABLE_MODE if isinstance(change, ExecutableContent) else _FILE_MODE
            _set_entry(tree, key, mode, _store_blob(repository, change) if change is not None else None)
    return _store_object(repository, tree) if len(tree) else None


def _set_entry(tree: Tree, name: bytes, mode: int, object_id: ObjectID | None) -> None:
    if object_id is not None:
        tree[name] = (mode, object_id)
    elif name in tree:
        del tree[name]


def _copy_tree(repository: Repo, object_id: ObjectID | None, path: str) -> Tree:
    from dulwich.objects import Tree

    if object_id is None:
        return _new_tree(repository)
    try:
        with translate_object_errors(repository, path or "."):
            found = repository.object_store[object_id]
            if not isinstance(found, Tree):
                raise KeyError(object_id)
    except ReadError as error:
        raise OutputError(error.path, error.problem) from None
    copy = _new_tree(repository)
    for item in found.items():
        copy[item.path] = (item.mode, item.sha)
    return copy


def _new_tree(repository: Repo) -> Tree:
    from dulwich.objects import Tree

    tree = Tree()
    tree.object_format = repository.object_format
    return tree


def _store_blob(repository: Repo, content: bytes) -> ObjectID:
    from dulwich.objects import Blob

    blob = Blob.from_string(content)
    blob.object_format = repository.object_format
    return _store_object(repository, blob)


def _store_object(repository: Repo, stored: ShaFile) -> ObjectID:
    """Write an object unless it already exists, and return its ID."""
    from dulwich.file import adjust_shared_perm
    from dulwich.objects import ObjectID

    object_id = ObjectID(stored.get_id(repository.object_format))
    name = object_id.decode("ascii")
    directory = Path(os.fsdecode(repository.object_store.path)) / name[:2]
    path = directory / name[2:]
    try:
        if path.exists():
            os.utime(path)  # stop `git gc` from pruning the object before a ref points to it
        elif object_id not in repository.object_store:
            directory.mkdir(exist_ok=True)
            _write_file(directory, path, stored.as_legacy_object())
            # Apply the permissions from `core.sharedRepository`.
            for created in (directory, path):
                adjust_shared_perm(created, repository.object_store.shared_perm)
    except OSError as error:
        problem = f"cannot be written: {(error.strerror or 'unknown error').lower()}"
        raise OutputError("the Git object store", problem) from None
    return object_id


def _write_file(directory: Path, path: Path, data: bytes) -> None:
    # `git gc` cleans up abandoned files with this prefix.
    temporary = directory / f"tmp_obj_{secrets.token_hex(8)}"
    try:
        with open(os.open(temporary, _CREATE_FLAGS, _OBJECT_MODE), "wb") as file:
            file.write(data)
        temporary.replace(path)
    except BaseException:
        with suppress(OSError):
            temporary.unlink()
        raise
