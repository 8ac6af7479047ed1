"""Read a directory on disk as Git would store it: without ignored files, and with its filters applied."""

from __future__ import annotations

import os
import posixpath
from functools import cache, cached_property
from pathlib import Path, PurePosixPath
from typing import TYPE_CHECKING

from kagent_render.common.fs.contents import UNKNOWN_CONTENT
from kagent_render.common.fs.reader import (
    MAX_READ_BYTES,
    Listing,
    MergeConflictError,
    OmissionReason,
    OmittedEntry,
    ReadError,
    TooLargeError,
    split_path,
)
from kagent_render.sources.files.readers.disk import WorkTree
from kagent_render.sources.files.readers.objects import GitIndex
from kagent_render.sources.git.repository import (
    find_work_tree_root,
)
from kagent_render.sources.git.work_tree import (
    FilterState,
    list_converted_files,
    list_excluded,
    list_filtered,
    list_flattened_links,
    list_recorded_executables,
    list_unedited,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable


class _GitAnswers:
    """Caches what Git says about working trees, so that the readers of one command ask only once."""

    def __init__(self) -> None:
        self.list_converted = cache(list_converted_files)
        self.list_executables = cache(list_recorded_executables)
        self.list_excluded = cache(list_excluded)
        self.list_filtered = cache(list_filtered)
        self.list_flattened_links = cache(list_flattened_links)
        self.open_index = cache(GitIndex)


class GitWorkTree(WorkTree):
    """Reads files from disk as Git would store them, so that one lock fits the index and every clone.

    Attributes:
        unseen_edits: The filtered files that were read from the index although they have changed on disk.
    """

    def __init__(self, root: Path, answers: _GitAnswers | None = None) -> None:
        super().__init__(root)
        self.unseen_edits: set[str] = set()
        self._git = answers or _GitAnswers()
        self._locations: dict[str, tuple[Path, str] | None] = {}

    def open_directory(self, directory: str) -> GitWorkTree:
        """Return a reader for a directory below this one, which need not ask Git again."""
        return GitWorkTree(Path(self._root, directory), self._git)

    def files(self, directory: str = "", *, hidden: bool = False, without: Collection[str] = ()) -> Listing:
        """List the regular files under `directory`, except those that are `excluded`.

        If Git ignores the reader's whole root, no commit is involved, and every file is listed.
        """
        excluded = self.excluded
        if not excluded.isdisjoint(map(str, PurePosixPath(directory, "file").parents)):
            return Listing(())
        listing = super().files(directory, hidden=hidden, without={*without, *excluded})
        # A submodule has rules of its own. It has a regular file called `.git`, which no commit can hold.
        submodules = [path.removesuffix(".git") for path in listing.paths if path.endswith("/.git")]
        for prefix in submodules:
            excluded |= {
                prefix + path for path in self._git.list_excluded(Path(self._root, prefix).resolve())
            }
        if submodules:
            listing = super().files(directory, hidden=hidden, without={*without, *excluded})
        paths, omitted = [], [entry for entry in listing.omitted if entry.path not in excluded]
        for path in listing.paths:
            if path in excluded or path.endswith("/.git"):
                continue
            if path in self._flattened_links:
                omitted.append(self._describe_link(path))
            else:
                paths.append(path)
        return Listing(tuple(paths), listing.unreadable, tuple(omitted))

    def read_link(self, path: str) -> str | None:
        """Return the target of what Git would store as a symbolic link, or None if `path` is not one."""
        if path in self._flattened_links and super().mode(path) is not None:
            return super().read(path).decode(errors="replace")
        return super().read_link(path)

    def _describe_link(self, path: str) -> OmittedEntry:
        target = self.read_link(path) or ""
        is_file = Path(self._on_disk(path)).parent.joinpath(target).is_file()
        return OmittedEntry(path, OmissionReason.FILE_LINK if is_file else OmissionReason.LINK, target)

    @cached_property
    def excluded(self) -> frozenset[str]:
        """The paths below the root that no commit would hold: ignored ones, and untracked repositories."""
        return self._select_below_root(self._git.list_excluded)

    @cached_property
    def _flattened_links(self) -> frozenset[str]:
        return self._select_below_root(self._git.list_flattened_links)

    def _select_below_root(self, list_paths: Callable[[Path], Iterable[str]]) -> frozenset[str]:
        """Return those of a repository's paths that are below the root, relative to it. Empty outside Git."""
        root = Path(self._root).resolve()
        repository = find_work_tree_root(root)
        if repository is None:
            return frozenset()
        prefix = "".join(f"{name}/" for name in root.relative_to(repository).parts)
        return frozenset(
            path.removeprefix(prefix) for path in list_paths(repository) if path.startswith(prefix)
        )

    def read(self, path: str, limit: int = MAX_READ_BYTES) -> bytes:
        """Return the content of a file in the form that Git stores.

        A filtered file comes from the index, because the disk may have its decrypted text. If it was never
        staged, the result is `UNKNOWN_CONTENT`.
        """
        if path in self._flattened_links:
            raise ReadError(path, "is a symbolic link")
        location = self._locate(path)
        if location is None:
            return super().read(path, limit)
        repository, name = location
        state = self._git.list_filtered(repository).get(name)
        if state is not None and self.exists(path):
            if state is not FilterState.STAGED:
                self.unseen_edits.add(path)
            try:
                return self._git.open_index(repository).read(name, limit)
            except (MergeConflictError, TooLargeError) as error:
                raise type(error)(path, error.problem) from None
            except ReadError:
                return UNKNOWN_CONTENT
        data = super().read(path, limit)
        if b"\r" in data and name in self._git.list_converted(repository, posixpath.dirname(name)):
            return data.replace(b"\r\n", b"\n")
        return data

    def list_object_ids(self) -> dict[str, str]:
        """Return the Git object IDs that are known without reading a file, by path."""
        return list_unedited(Path(self._root))

    def find_filter_state(self, path: str) -> FilterState | None:
        """Return the state of a file that Git stores through a filter, or None for any other file."""
        if location := self._locate(path):
            repository, name = location
            return self._git.list_filtered(repository).get(name)
        return None

    def exists(self, path: str) -> bool:
        """Return whether `path` is a regular file."""
        return path not in self._flattened_links and super().mode(path) is not None

    def mode(self, path: str) -> int | None:
        """Return the file mode that Git would record, or None if the file is missing."""
        if path in self._flattened_links:
            return None
        on_disk = super().mode(path)
        if on_disk is not None and (location := self._locate(path)):
            repository, name = location
            if (executables := self._git.list_executables(repository)) is not None:
                return 0o755 if name in executables else 0o644
        return on_disk

    def _locate(self, path: str) -> tuple[Path, str] | None:
        """Return the repository or submodule that has a file, and its path there. None outside Git."""
        directory, _, name = path.rpartition("/")
        if directory not in self._locations:
            self._locations[directory] = self._locate_directory(directory)
        if location := self._locations[directory]:
            repository, prefix = location
            return repository, prefix + name
        return None

    def _locate_directory(self, directory: str) -> tuple[Path, str] | None:
        # We must not run Git in a repository that a symbolic link leads to.
        if not self._is_directory(split_path(directory)):
            return None
        if directory and not os.path.lexists(self._on_disk(f"{directory}/.git")):
            outer = self._locate(directory)
            return (outer[0], f"{outer[1]}/") if outer else None
        on_disk = Path(self._on_disk(directory)).resolve()
        if repository := find_work_tree_root(on_disk):
            return repository, "".join(f"{name}/" for name in on_disk.relative_to(repository).parts)
        return None
