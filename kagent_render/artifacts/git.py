"""Fetch the files of a Git commit as an artifact.

If the server supports partial fetches, only the requested paths and their link targets are downloaded.
The files must follow the same safety rules as archive entries.
"""

from __future__ import annotations

import stat
import unicodedata
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from kagent_render.api.hub import GitSource, Origin
from kagent_render.api.source_identity import format_origin
from kagent_render.artifacts.archive.tree import (
    MAX_LINK_DEPTH,
    FileTree,
    SizeMeter,
    parse_entry_path,
    parse_link_target,
)
from kagent_render.artifacts.errors import ArchiveError, ArtifactError, Violation
from kagent_render.artifacts.package import Package, PackageFile
from kagent_render.diagnostics.reasons import Reason
from kagent_render.git.errors import (
    FSCK_HINT,
    GitFetchError,
    ObjectError,
    UploadPackError,
    fetch_error,
    malformed_error,
    mismatch_error,
    not_found_error,
    too_large_error,
)
from kagent_render.git.objects import MAX_TREE_BYTES, ObjectFormat, TreeEntry, format_of_id, iter_tree
from kagent_render.git.pack import GitObject, Pack
from kagent_render.git.protocol import FetchRequest
from kagent_render.git.remote import UploadPackClient, fetch_commit
from kagent_render.git.transport import ConnectionPools
from kagent_render.net import FetchContext, SizeLimits, sanitize_text

_MAX_BLOB_REQUESTS: Final = 10  # each level of symbolic links needs another request
_MAX_TOTAL_TREE_BYTES: Final = 32 << 20  # parsed trees use about ten times as much memory
_MAX_LOOKUPS: Final = 1_000_000
_SUPPORTED_MODES: Final = frozenset({stat.S_IFDIR, stat.S_IFLNK, 0o100644, 0o100664, 0o100755})
_SUMMARIES: Final = {
    Reason.ARTIFACT_FETCH_FAILED: "could not be fetched",
    Reason.ARTIFACT_NOT_FOUND: "cannot be found",
    Reason.ARTIFACT_DIGEST_MISMATCH: "failed verification",
    Reason.ARTIFACT_TOO_LARGE: "is too large",
    Reason.ARTIFACT_UNSAFE: "cannot be used",
}

_PathParts = tuple[str, ...]


class GitFetcher:
    """A `Fetcher` for Git commits over HTTP."""

    reads_paths = True

    def __init__(self) -> None:
        self._connections = ConnectionPools()

    def settings(self, origin: Origin) -> dict[str, str]:  # noqa: ARG002
        """Return no download settings for the cache key, because the commit ID alone determines the files."""
        return {}

    def fetch(self, origin: Origin, paths: Sequence[str], context: FetchContext) -> Package:
        """Download the files under `paths` and their link targets. Raises ArtifactError on failure."""
        assert isinstance(origin, GitSource)
        try:
            server = UploadPackClient(origin.url, self._connections, context, format_of_id(origin.commit))
            return _fetch_package(origin.commit, server, paths, context.limits)
        except GitFetchError as error:
            message = f"{format_origin(origin)} {_SUMMARIES[error.reason]}: {error.message}"
            raise ArtifactError(error.reason, message, error.hint) from None
        except ArchiveError as error:
            raise _unsafe_commit_error(error, origin) from None


def _fetch_package(
    commit: str, server: UploadPackClient, paths: Sequence[str], limits: SizeLimits
) -> Package:
    """Download the files under `paths` in a Git commit, along with the targets of their symlinks.

    If the server allows it, directory listings are fetched first and then only the necessary files. Each
    symlink can require another request. After too many requests, the whole commit is fetched instead.
    """
    blobless = server.advertisement.supports_filter and "" not in paths
    objects = _CommitObjects(format_of_id(commit), commit)
    objects.add(fetch_commit(commit, server, blobless=blobless))
    entries = _TreeWalker(objects, limits).collect(paths)
    rounds = _MAX_BLOB_REQUESTS
    while blobless and (missing := _missing_blobs(entries, objects)):
        rounds -= 1
        objects.add(
            _fetch_blobs(missing, commit, server) if rounds else fetch_commit(commit, server, blobless=False)
        )
        # Stop if the server omitted a requested blob. Requesting it again would not help.
        blobless = rounds > 0 and not _missing_ids(objects, missing)
        entries = _TreeWalker(objects, limits).collect(paths)
    return _checkout(entries, objects, limits)


def _missing_blobs(entries: Mapping[str, TreeEntry], objects: _CommitObjects) -> list[str]:
    return _missing_ids(objects, (entry.id for entry in entries.values() if not entry.is_directory))


def _fetch_blobs(names: Sequence[str], commit: str, server: UploadPackClient) -> Pack:
    """Download specific blobs, or the whole commit if the server refuses requests by blob ID."""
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
            tree.add_file(path, PackageFile(data, bool(entry.mode & stat.S_IXUSR)))
    return tree.to_package()


def _read_tree(tree: GitObject) -> Mapping[str, TreeEntry]:
    """Return a Git tree's entries, keyed by their Unicode-normalized (NFC) names.

    Empty names, duplicates and names containing `/` are rejected here. Other unsafe names cause an error only
    if the artifact uses that entry.
    """
    if len(tree.data) > MAX_TREE_BYTES:
        raise too_large_error(f"a tree object is larger than {MAX_TREE_BYTES >> 20} MiB")
    entries: dict[str, TreeEntry] = {}
    seen: set[bytes] = set()
    try:
        for raw, entry in iter_tree(tree.id, tree.data):
            name = unicodedata.normalize("NFC", raw.decode(errors="surrogateescape"))
            if b"/" in raw or not raw:
                raise malformed_error("a tree entry with an invalid name")
            if name in entries:
                raise ArchiveError(Violation.DUPLICATE if raw in seen else Violation.NAME_COLLISION, name)
            seen.add(raw)
            entries[name] = entry
    except ObjectError:
        raise malformed_error("a malformed tree") from None
    return entries


class _CommitObjects:
    """The objects received for one commit, possibly in several packs."""

    def __init__(self, object_format: ObjectFormat, commit: str) -> None:
        self._format = object_format
        self._commit = commit
        self._packs: list[Pack] = []
        self._trees: dict[str, Mapping[str, TreeEntry]] = {}
        self._trees_bytes = 0

    def __contains__(self, object_id: str) -> bool:
        return any(object_id in pack for pack in self._packs)

    def add(self, pack: Pack) -> None:
        self._packs.append(pack)

    def root(self) -> str:
        """Return the ID of the commit's root tree."""
        found = self._read(self._commit, "commit")
        if found.kind != "commit":
            raise not_found_error(
                f"the ID refers to a {found.kind}, not a commit",
                "set `commit` to the output of `git rev-parse NAME^{commit}`",
            )
        return self._parse_tree_id(found.data)

    def tree(self, object_id: str) -> Mapping[str, TreeEntry]:
        if object_id not in self._trees:
            found = self._read(object_id, "tree")
            if found.kind != "tree":
                raise malformed_error(f"a {found.kind} instead of a tree")
            self._trees_bytes += len(found.data)
            if self._trees_bytes > _MAX_TOTAL_TREE_BYTES:
                raise too_large_error(f"the tree objects exceed {_MAX_TOTAL_TREE_BYTES >> 20} MiB in total")
            self._trees[object_id] = _read_tree(found)
        return self._trees[object_id]

    def blob(self, object_id: str) -> bytes:
        found = self._read(object_id, "blob")
        if found.kind != "blob":
            raise malformed_error(f"a {found.kind} instead of a blob")
        return found.data

    def _read(self, object_id: str, kind: str) -> GitObject:
        for pack in self._packs:
            if object_id in pack:
                return pack.read(object_id)
        raise self._missing_object_error(object_id, kind)

    def _missing_object_error(self, object_id: str, kind: str) -> GitFetchError:
        """Build the error for a Git object that the server did not send.

        If the server sent an unrequested object of the same type, that is probably an altered copy of the
        missing one, so the error reports a digest mismatch.
        """
        unexpected = {found for pack in self._packs for found, object_kind in pack if object_kind == kind}
        unexpected.difference_update(self._referenced_ids(kind))
        if unexpected:
            return mismatch_error(f"the server sent a different {kind}", object_id, min(unexpected))
        return fetch_error(f"the server did not send the {kind} `{object_id}`", FSCK_HINT)

    def _referenced_ids(self, kind: str) -> Iterator[str]:
        """Yield the IDs that the received commits and trees refer to."""
        for pack in self._packs if kind != "commit" else ():
            for object_id, object_kind in pack:
                if object_kind == "commit":
                    yield self._parse_tree_id(pack.read(object_id).data)
                elif object_kind == "tree":
                    yield from (entry.id for entry in self.tree(object_id).values())

    def _parse_tree_id(self, commit: bytes) -> str:
        word, _, object_id = commit.partition(b"\n")[0].partition(b" ")
        tree = object_id.decode(errors="replace")
        if word != b"tree" or not self._format.is_id(tree):
            raise malformed_error("a commit without a tree")
        return tree


def _missing_ids(objects: _CommitObjects, object_ids: Iterable[str]) -> list[str]:
    return [object_id for object_id in dict.fromkeys(object_ids) if object_id not in objects]


class _TreeWalker:
    """Collects the tree entries under a set of paths, following symbolic links."""

    def __init__(self, objects: _CommitObjects, limits: SizeLimits) -> None:
        self._objects = objects
        self._limits = limits
        self._root = objects.root()
        self._entries: dict[str, TreeEntry] = {}
        self._visited: set[_PathParts] = set()
        self._steps = 0

    def collect(self, paths: Sequence[str]) -> dict[str, TreeEntry]:
        """Return the Git tree entries under `paths`, keyed by Unicode-normalized path.

        Git stores a symlink's target in a blob, so a link is followed only if that blob has been
        downloaded.
        """
        pending: list[tuple[_PathParts, Sequence[str]]] = [((), path.split("/")) for path in paths]
        while pending:
            parts = self._resolve(*pending.pop())
            if parts is not None and not any(parts[:end] in self._visited for end in range(len(parts) + 1)):
                self._visited.add(parts)
                pending.extend(self._walk(parts))
        return self._entries

    def _resolve(self, start: _PathParts, segments: Sequence[str]) -> _PathParts | None:
        """Resolve `segments` relative to `start`, like realpath(3). Return None if there is no such path."""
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
                if target is None or links > MAX_LINK_DEPTH:
                    return None
                todo.extend(reversed(target))
            else:
                parts.append(segment)
        return tuple(parts)

    def _walk(self, parts: _PathParts) -> Iterator[tuple[_PathParts, Sequence[str]]]:
        """Collect all entries under the path `parts`, and yield each symlink's directory and target."""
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
        """Return the tree entry at the path whose segments are `parts`, without following links."""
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
        if parts[0] == ".":  # parse_entry_path would silently strip a leading `./`
            raise ArchiveError(Violation.DOT_SEGMENT, "/".join(parts))
        path = parse_entry_path("/".join(parts).encode(errors="surrogateescape"))
        if entry.is_submodule:
            raise GitFetchError(
                Reason.ARTIFACT_UNSAFE,
                f"`{sanitize_text(path)}` is a submodule, which is not supported",
                "use the submodule's repository as the source, or choose a `source.path` that excludes it",
            )
        if entry.mode not in _SUPPORTED_MODES:
            raise ArchiveError(Violation.UNSUPPORTED_KIND, path)
        self._entries[path] = entry
        if len(self._entries) > self._limits.entries:
            raise ArchiveError(Violation.TOO_MANY_ENTRIES)

    def _count(self, steps: int) -> None:
        self._steps += steps
        if self._steps > _MAX_LOOKUPS:
            raise ArchiveError(Violation.TOO_MANY_ENTRIES)


def _unsafe_commit_error(error: ArchiveError, origin: GitSource) -> ArtifactError:
    """Reword an ArchiveError for a Git commit, whose files go through the same checks as an archive's."""
    subject = f"`{sanitize_text(error.entry)}`" if error.entry is not None else "the commit"
    text = error.violation.text.replace("the archive", "the commit")
    large = error.reason is Reason.ARTIFACT_TOO_LARGE
    return ArtifactError(
        error.reason,
        f"{format_origin(origin)}: {subject} {text}",
        "set `source.path` to a smaller directory that contains the plugin or skill"
        if large
        else "commit only regular files with portable names, and links that stay inside the repository",
    )
