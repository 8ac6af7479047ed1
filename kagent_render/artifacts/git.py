"""Git repositories over HTTP: one commit by its full id, without a Git program.

Fetches one commit: asks for it, checks every object by its id, and gives the wanted files.

The entries of one tree object.

All objects that came for one commit, from however many packs.

The part of a commit's tree that is wanted: what lies below some paths, and what links there lead to.
"""

from __future__ import annotations

import unicodedata
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from kagent_render.api.hub import GitSource, Origin
from kagent_render.api.source_identity import format_origin
from kagent_render.artifacts.archive.tree import FileTree, SizeMeter, parse_entry_path, parse_link_target
from kagent_render.artifacts.errors import ArchiveError, ArtifactError, Violation
from kagent_render.artifacts.package import PackageFile
from kagent_render.diagnostics.reasons import Reason
from kagent_render.git.errors import (
    GitFetchError,
    UploadPackError,
    fetch_error,
    malformed_error,
    mismatch_error,
    not_found_error,
    too_large_error,
)
from kagent_render.git.objects import format_of_id
from kagent_render.git.protocol import FetchRequest
from kagent_render.git.remote import UploadPackClient, fetch_commit
from kagent_render.git.transport import ConnectionPools, HttpTransport
from kagent_render.net import sanitize_text

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from kagent_render.artifacts.package import Package
    from kagent_render.git.objects import ObjectFormat
    from kagent_render.git.pack import GitObject, Pack
    from kagent_render.net import FetchContext, SizeLimits


__all__ = ["GitFetcher"]

_MAX_BLOB_REQUESTS: Final = (
    10  # requests for blobs: one, and one more for each link that leads to further links
)

_MAX_TREE_BYTES: Final = 8 << 20
_DIRECTORY: Final = 0o040000
_LINK: Final = 0o120000
_SUBMODULE: Final = 0o160000
_FILES: Final = {0o100644: False, 0o100664: False, 0o100755: True}

_MAX_TOTAL_TREE_BYTES: Final = (
    32 << 20
)  # of all directories that are looked at; in memory they take ten times as much

_MAX_LINK_DEPTH: Final = 40  # as Linux, and as the tree that resolves the links in the end
_MAX_LOOKUPS: Final = 1_000_000  # directories that are looked into, on the way to another one too

_PathParts = tuple[str, ...]


class GitFetcher:
    """Fetches commits of Git repositories over HTTP; connections are shared by all of them."""

    reads_paths = True

    def __init__(self) -> None:
        self._connections = ConnectionPools()

    def settings(self, origin: Origin) -> dict[str, str]:  # noqa: ARG002
        """Nothing: a commit's id alone decides on its content."""
        return {}

    def fetch(self, origin: Origin, paths: Sequence[str], context: FetchContext) -> Package:
        """The commit's files below `paths`, and those that links there lead to; raises ArtifactFailure."""
        assert isinstance(origin, GitSource)
        try:
            transport = HttpTransport(origin.url, self._connections, context)
            server = UploadPackClient(transport, format_of_id(origin.commit), context.limits)
            return _fetch_package(origin.commit, server, paths, context.limits)
        except GitFetchError as failure:
            raise failure.of(origin) from None
        except ArchiveError as error:
            raise _unsafe_commit_error(error, origin) from None


def _fetch_package(
    commit: str, server: UploadPackClient, paths: Sequence[str], limits: SizeLimits
) -> Package:
    """The wanted files; a server that can leave blobs out is asked for those that are wanted only.

    Where links lead to further links too often, it is asked for all of them in the end.
    """
    blobless = server.advertisement.supports_filter and "" not in paths
    objects = _CommitObjects(format_of_id(commit), commit)
    objects.add(fetch_commit(commit, server, blobless=blobless))
    entries = _select_entries(objects, paths, limits)
    rounds = _MAX_BLOB_REQUESTS
    while blobless and (missing := _missing_blobs(entries, objects)):
        rounds -= 1
        objects.add(
            _fetch_blobs(missing, commit, server) if rounds else fetch_commit(commit, server, blobless=False)
        )
        # What was left out once will not come.
        blobless = rounds > 0 and not _missing_ids(objects, missing)
        entries = _select_entries(objects, paths, limits)
    return _checkout(entries, objects, limits)


def _missing_blobs(entries: Mapping[str, TreeEntry], objects: _CommitObjects) -> list[str]:
    return _missing_ids(objects, (entry.id for entry in entries.values() if not entry.is_directory))


def _fetch_blobs(names: Sequence[str], commit: str, server: UploadPackClient) -> Pack:
    """A pack with blobs; all of the commit where the server does not give them by their ids after all."""
    try:
        return server.fetch(FetchRequest(names))[0]
    except UploadPackError:
        return fetch_commit(commit, server, blobless=False)


def _checkout(entries: Mapping[str, TreeEntry], objects: _CommitObjects, limits: SizeLimits) -> Package:
    tree, meter = FileTree(limits), SizeMeter(limits, limits.archive)
    for path, entry in entries.items():
        if entry.is_directory:
            tree.add_directory(path)
        elif entry.is_link:
            tree.add_symbolic_link(path, objects.blob(entry.id))
        else:
            data = objects.blob(entry.id)
            meter.count_content(len(data))
            tree.add_file(path, PackageFile(data, entry.is_executable))
    return tree.to_package()


@dataclass(frozen=True, slots=True)
class TreeEntry:
    """One name of a directory, with the id of what it names."""

    raw: bytes
    mode: int
    id: str

    @property
    def is_directory(self) -> bool:
        """Whether it is a directory of this repository."""
        return self.mode == _DIRECTORY

    @property
    def is_link(self) -> bool:
        """Whether it is a symbolic link, whose target is the blob's text."""
        return self.mode == _LINK

    @property
    def is_submodule(self) -> bool:
        """Whether it stands for a commit of another repository."""
        return self.mode == _SUBMODULE

    @property
    def is_file(self) -> bool:
        """Whether it is a regular file."""
        return self.mode in _FILES

    @property
    def is_executable(self) -> bool:
        """Whether it is a regular file that may be executed."""
        return _FILES.get(self.mode, False)


def _read_tree(data: bytes, object_format: ObjectFormat) -> Mapping[str, TreeEntry]:
    """The entries of a tree by their names in NFC, as they are: what is unsafe is told where it is used."""
    from dulwich.errors import ObjectFormatException
    from dulwich.objects import parse_tree

    if len(data) > _MAX_TREE_BYTES:
        raise too_large_error(f"a directory has more than {_MAX_TREE_BYTES >> 20} MiB of names")
    entries: dict[str, TreeEntry] = {}
    try:
        for raw, mode, target in parse_tree(data, object_format.size):
            name = unicodedata.normalize("NFC", raw.decode(errors="surrogateescape"))
            if b"/" in raw or not raw:
                raise malformed_error("a directory with a name that is none")
            if name in entries:
                twice = entries[name].raw == raw
                raise ArchiveError(Violation.DUPLICATE if twice else Violation.NAME_COLLISION, name)
            entries[name] = TreeEntry(raw, mode, target.decode())
    except (ObjectFormatException, ValueError, OverflowError):
        raise malformed_error("a malformed directory") from None
    return entries


class _CommitObjects:
    """Objects by id; what is asked for and did not come is told as the lie or the gap that it is."""

    def __init__(self, object_format: ObjectFormat, commit: str) -> None:
        self._format = object_format
        self._commit = commit
        self._packs: list[Pack] = []
        self._trees: dict[str, Mapping[str, TreeEntry]] = {}
        self._trees_bytes = 0

    def __contains__(self, object_id: str) -> bool:
        return any(object_id in pack for pack in self._packs)

    def add(self, pack: Pack) -> None:
        """Add what one answer brought."""
        self._packs.append(pack)

    def root(self) -> str:
        """The id of the commit's tree."""
        found = self._read(self._commit, "commit")
        if found.kind != "commit":
            raise not_found_error(
                f"the id is that of a {found.kind} and not of a commit",
                "pin the commit itself: `git rev-parse NAME^{commit}` prints its id",
            )
        return self._parse_tree_id(found.data)

    def tree(self, object_id: str) -> Mapping[str, TreeEntry]:
        """The entries of a tree by their names in NFC."""
        if object_id not in self._trees:
            found = self._read(object_id, "tree")
            if found.kind != "tree":
                raise malformed_error(f"a {found.kind} in the place of a tree")
            self._trees_bytes += len(found.data)
            if self._trees_bytes > _MAX_TOTAL_TREE_BYTES:
                raise too_large_error(
                    f"its directories have more than {_MAX_TOTAL_TREE_BYTES >> 20} MiB of names"
                )
            self._trees[object_id] = _read_tree(found.data, self._format)
        return self._trees[object_id]

    def blob(self, object_id: str) -> bytes:
        """The bytes of a blob."""
        found = self._read(object_id, "blob")
        if found.kind != "blob":
            raise malformed_error(f"a {found.kind} in the place of a blob")
        return found.data

    def _read(self, object_id: str, kind: str) -> GitObject:
        for pack in self._packs:
            if object_id in pack:
                return pack.read(object_id)
        raise self._missing_object_error(object_id, kind)

    def _missing_object_error(self, object_id: str, kind: str) -> GitFetchError:
        """Something of the same kind that nothing refers to came in the place of what is missing."""
        unexpected = {found for pack in self._packs for found, object_kind in pack if object_kind == kind}
        unexpected.difference_update(self._referenced_ids(kind))
        if unexpected:
            return mismatch_error(f"the server sent another {kind}", object_id, min(unexpected))
        return fetch_error(
            f"the server left out the {kind} `{object_id}`",
            "run `git fsck` on the repository where it is served",
        )

    def _referenced_ids(self, kind: str) -> Iterator[str]:
        """The ids that the commits and trees that came refer to."""
        for pack in self._packs if kind != "commit" else ():
            for object_id, object_kind in pack:
                if object_kind == "commit":
                    yield self._parse_tree_id(pack.read(object_id).data)
                elif object_kind == "tree":
                    yield from (entry.id for entry in self.tree(object_id).values())

    def _parse_tree_id(self, commit: bytes) -> str:
        """What the first line of a commit names."""
        word, _, object_id = commit.partition(b"\n")[0].partition(b" ")
        tree = object_id.decode(errors="replace")
        if word != b"tree" or not self._format.is_id(tree):
            raise malformed_error("a commit without a tree")
        return tree


def _missing_ids(objects: _CommitObjects, object_ids: Iterable[str]) -> list[str]:
    """Which of `names` did not come, each once."""
    return [object_id for object_id in dict.fromkeys(object_ids) if object_id not in objects]


def _select_entries(
    objects: _CommitObjects, paths: Sequence[str], limits: SizeLimits
) -> dict[str, TreeEntry]:
    """Every wanted entry by its NFC path; a link whose target did not come yet leads nowhere so far."""
    return _TreeWalker(objects, limits).collect(paths)


class _TreeWalker:
    def __init__(self, objects: _CommitObjects, limits: SizeLimits) -> None:
        self._objects = objects
        self._limits = limits
        self._root = objects.root()
        self._entries: dict[str, TreeEntry] = {}
        self._visited: set[_PathParts] = set()
        self._steps = 0

    def collect(self, paths: Sequence[str]) -> dict[str, TreeEntry]:
        pending: list[tuple[_PathParts, Sequence[str]]] = [((), path.split("/")) for path in paths]
        while pending:
            parts = self._resolve(*pending.pop())
            if parts is not None and not any(parts[:end] in self._visited for end in range(len(parts) + 1)):
                self._visited.add(parts)
                pending.extend(self._walk(parts))
        return self._entries

    def _resolve(self, start: _PathParts, segments: Sequence[str]) -> _PathParts | None:
        """Where a path really is, as a kernel resolves it; None where it leads nowhere."""
        parts, links = list(start), 0
        todo = [segment for segment in reversed(segments) if segment]
        while todo:
            segment = todo.pop()
            if segment == "..":
                self._count(1)
                if not parts:
                    return None
                parts.pop()
                continue
            entry = self._lookup((*parts, segment))
            if entry is None:
                return None
            self._add((*parts, segment), entry)
            if entry.is_link:
                links += 1
                target = self._read_link(entry, "/".join((*parts, segment)))
                if target is None or links > _MAX_LINK_DEPTH:
                    return None
                todo.extend(reversed(target))
            else:
                parts.append(segment)
        return tuple(parts)

    def _walk(self, parts: _PathParts) -> Iterator[tuple[_PathParts, Sequence[str]]]:
        """Keep all that lies below a place; gives each link there as where it is and its target."""
        pending = [parts]
        while pending:
            current = pending.pop()
            entry = self._lookup(current) if current else None
            if entry is None or entry.is_directory:
                name = self._root if entry is None else entry.id
                for child, child_entry in self._objects.tree(name).items():
                    self._count(1)
                    self._add((*current, child), child_entry)
                    if child_entry.is_directory or child_entry.is_link:
                        pending.append((*current, child))
            elif entry.is_link:
                target = self._read_link(entry, "/".join(current))
                if target is not None:
                    yield current[:-1], target

    def _lookup(self, parts: _PathParts) -> TreeEntry | None:
        """What is at a place that no link is on the way to."""
        self._count(len(parts) + 1)
        entry = None
        name = self._root
        for depth, segment in enumerate(parts):
            if depth and (entry is None or not entry.is_directory):
                return None
            entry = self._objects.tree(name).get(segment)
            if entry is not None:
                name = entry.id
        return entry

    def _read_link(self, link: TreeEntry, path: str) -> list[str] | None:
        if link.id not in self._objects:
            return None
        return parse_link_target(self._objects.blob(link.id), path)

    def _add(self, parts: _PathParts, entry: TreeEntry) -> None:
        if "/".join(parts) in self._entries:
            return
        if parts[0] == ".":  # at the start of an archive's name it is no directory
            raise ArchiveError(Violation.DOT_SEGMENT, "/".join(parts))
        path = parse_entry_path("/".join(parts).encode(errors="surrogateescape"))
        if entry.is_submodule:
            raise GitFetchError(
                Reason.ARTIFACT_UNSAFE,
                f"`{sanitize_text(path)}` is a submodule, and submodules are not followed",
                "use the submodule's own repository and commit as a source, or a `source.path` without it",
            )
        if not (entry.is_file or entry.is_directory or entry.is_link):
            raise ArchiveError(Violation.UNSUPPORTED_KIND, path)
        self._entries[path] = entry
        if len(self._entries) > self._limits.entries:
            raise ArchiveError(Violation.TOO_MANY_ENTRIES)

    def _count(self, steps: int) -> None:
        self._steps += steps
        if self._steps > _MAX_LOOKUPS:
            raise ArchiveError(Violation.TOO_MANY_ENTRIES)


def _unsafe_commit_error(error: ArchiveError, origin: GitSource) -> ArtifactError:
    """A refusal of the archive reader's catalogue, whose rules hold for a commit's files too."""
    subject = f"`{sanitize_text(error.entry)}`" if error.entry is not None else "the commit"
    text = error.violation.text.replace("the archive", "the commit")
    large = error.reason is Reason.ARTIFACT_TOO_LARGE
    return ArtifactError(
        error.reason,
        f"{format_origin(origin)}: {subject} {text}",
        "set `source.path` to a smaller directory that holds the plugin or skill"
        if large
        else "commit regular files under plain names, and links that stay inside the repository",
    )
