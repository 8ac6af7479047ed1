"""An artifact's files in memory: what every fetcher gives and every reader of plugins takes.

The tree digest: one sha256 for the names, modes and bytes of a package.

What is pinned of one artifact: by reading it, or where it is not at hand by the word of a lock.
"""

from __future__ import annotations

import hashlib
import unicodedata
from bisect import bisect_left
from dataclasses import dataclass, field
from types import MappingProxyType
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from kagent_render.artifacts.errors import ArtifactError


@dataclass(frozen=True, slots=True)
class PackageFile:
    """One regular file: its bytes and whether its owner may execute it."""

    data: bytes
    executable: bool = False

    @property
    def mode(self) -> int:
        """The only two modes that content is pinned with: 0o644 or 0o755."""
        return 0o755 if self.executable else 0o644


@dataclass(frozen=True, slots=True)
class Package:
    """A tree of regular files by NFC POSIX path, in byte order; links are there as their targets' bytes.

    `links` maps each path that was reached through a link, file or directory, to where its bytes really are.
    `outside` names the paths of a subtree whose real place is not in that subtree: they are not in `files`.
    `place` says where the bytes were read, for messages.
    """

    files: Mapping[str, PackageFile]
    links: Mapping[str, str] = field(default_factory=dict)
    outside: tuple[str, ...] = ()
    location: str = field(default="", compare=False, repr=False)
    _paths: tuple[str, ...] = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        ordered = {path: self.files[path] for path in sorted(self.files)}
        object.__setattr__(self, "files", MappingProxyType(ordered))
        object.__setattr__(self, "_paths", tuple(ordered))

    def subtree(self, path: str) -> Package:
        """The package rooted at the directory `path`; empty where there is no such directory.

        A file whose bytes are really outside of that directory is left out and named in `outside`
        (Agent Plugins 1.0.0 §4.1: the plugin root bounds what may be read).
        """
        path = unicodedata.normalize("NFC", path).strip("/")
        if not path:
            return self
        root = self._real_path(path)
        inside = self._paths_under(path)
        outside = {name for name in inside if not self._real_path(name).startswith(f"{root}/")}
        outside.update(name for name in self.outside if name.startswith(f"{path}/"))
        return Package(
            {name[len(path) + 1 :]: self.files[name] for name in inside if name not in outside},
            {
                name[len(path) + 1 :]: real[len(root) + 1 :]
                for name, real in self.links.items()
                if name.startswith(f"{path}/")
                and real.startswith(f"{root}/")
                and name[len(path) :] != real[len(root) :]
            },
            tuple(sorted(name[len(path) + 1 :] for name in outside)),
            self.location,
        )

    def select(self, *paths: str) -> Package:
        """The files that are one of `paths` or below one of them, at their own paths."""
        chosen = [path for path in paths if path in self.files]
        for path in paths:
            chosen += self._paths_under(path)
        return Package({path: self.files[path] for path in chosen})

    def directory(self, path: str) -> Package:
        """The files below `path` at their paths from there, wherever in this package they really are."""
        return Package(
            {name[len(path) + 1 :]: self.files[name] for name in self._paths_under(path)},
            outside=tuple(name[len(path) + 1 :] for name in self.outside if name.startswith(f"{path}/")),
        )

    def has_directory(self, path: str) -> bool:
        """Whether any file lies below `path`."""
        return bool(self._paths_under(path))

    def children(self, path: str) -> tuple[str, ...]:
        """The names of the directories immediately below `path`, in byte order."""
        below = [name[len(path) + 1 :] for name in self._paths_under(path)] if path else self._paths
        return tuple(sorted({name.partition("/")[0] for name in below if "/" in name}))

    def _paths_under(self, path: str) -> tuple[str, ...]:
        """The paths under the directory `path`: a run of the sorted paths, `0` being the successor of `/`."""
        start = bisect_left(self._paths, f"{path}/")
        return self._paths[start : bisect_left(self._paths, f"{path}0")]

    def _real_path(self, path: str) -> str:
        """Where `path` really is: the longest linked prefix decides, and nothing below it is a link."""
        prefix = path
        while prefix:
            if prefix in self.links:
                return self.links[prefix] + path[len(prefix) :]
            prefix = prefix.rpartition("/")[0]
        return path


def tree_digest(package: Package) -> str:
    """`sha256:<hex>` over one line per file in byte order: `mode SP path NUL size NUL sha256(bytes) LF`."""
    digest = hashlib.sha256()
    for path, file in package.files.items():
        content = hashlib.sha256(file.data).hexdigest()
        digest.update(f"{file.mode:o} {path}\0{len(file.data)}\0{content}\n".encode())
    return f"sha256:{digest.hexdigest()}"


@dataclass(frozen=True, slots=True)
class PinnedSelection:
    """The tree digest of what was selected, the digest of each skill in it, and a plugin's name and version.

    `manifest` is None for a standalone skill. `place` says where the content was read.
    """

    tree_digest: str
    skills: Mapping[str, str]
    manifest: tuple[str, str | None] | None = None
    location: str = ""


@dataclass(frozen=True, slots=True)
class LockedContent:
    """An artifact that cannot be had, and what committed locks pin of it."""

    error: ArtifactError
    selections: tuple[PinnedSelection, ...]

    def find_selection(self, names: Iterable[str], *, plugin: bool) -> PinnedSelection | None:
        """What the locks pin of exactly these skills; None where they pin nothing, or two things."""
        wanted = set(names)
        found = [
            selection
            for selection in self.selections
            if selection.skills.keys() == wanted and (selection.manifest is not None) is plugin
        ]
        return found[0] if len(found) == 1 and self.find_conflict(wanted, plugin=plugin) is None else None

    def find_conflict(self, names: Iterable[str], *, plugin: bool) -> tuple[str, str] | None:
        """Two digests that locks pin of these skills together, or of one of them; None where they agree."""
        wanted = set(names)
        pinned: dict[str, str] = {}
        for selection in self.selections:
            if (selection.manifest is not None) is not plugin:
                continue
            whole = {"": selection.tree_digest} if selection.skills.keys() == wanted else {}
            shared = {name: digest for name, digest in selection.skills.items() if name in wanted}
            for name, digest in (whole | shared).items():
                if pinned.setdefault(name, digest) != digest:
                    return pinned[name], digest
        return None
