"""Fetch commits from a Git server without cloning the repository.

`fetch_commit` downloads one commit into memory, and `copy_commit` writes one to disk. `RemoteRepository`
follows a ref: it keeps the latest trees in memory and fetches files on demand.
"""

from __future__ import annotations

import zlib
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Final, TypeVar

from kagent_render.diagnostics.reasons import Reason
from kagent_render.git.errors import (
    GitFetchError,
    ObjectError,
    RefError,
    TruncatedResponseError,
    UploadPackError,
    fetch_error,
    not_found_error,
    protocol_error,
    too_large_error,
)
from kagent_render.git.objects import (
    MAX_BLOB_BYTES,
    MAX_HISTORY_DEPTH,
    MAX_TREE_BYTES,
    Commit,
    ObjectFormat,
    blob_too_large_error,
    check_object_kind,
    expand_ref,
    format_of_id,
    parse_commit,
    read_tree,
    tree_too_large_error,
)
from kagent_render.git.pack import GitObject, InflateBudget, Pack
from kagent_render.git.protocol import (
    Advertisement,
    FetchRequest,
    FetchResponse,
    PktLineReader,
    encode_fetch,
    encode_ls_refs,
    read_advertisement,
    read_refs,
    read_v0_response,
    read_v2_response,
)
from kagent_render.git.transport import ConnectionPools, HttpTransport, is_repository_url
from kagent_render.net import FetchContext, SizeLimits, redact_url

T = TypeVar("T")

SEARCH_DEPTHS: Final = (16, 128, 1_024)
"""History depths to try, in order, when a server does not serve commits by ID."""

_MAX_SEARCH_TIPS: Final = 256
_REF_PRIORITY: Final = ("HEAD", "refs/heads/", "refs/tags/", "")
_UNKNOWN_OBJECT_MESSAGES: Final = ("not our ref", "not valid", "unadvertised object")
_UNREACHABLE_HINT: Final = (
    "push a branch or tag that points to the commit, or enable `uploadpack.allowAnySHA1InWant` on the server"
)

REMOTE_LIMITS: Final = SizeLimits(content=128 << 20, archive=256 << 20)
"""Size limits for reading one commit of a repository of rendered output."""

_BLOBS_PER_REQUEST: Final = 2_000
_MAX_TOTAL_TREE_BYTES: Final = 64 << 20
_COMPRESSION_LEVEL: Final = 1  # copied objects are read only once, so favour speed


class UploadPackClient:
    """A `git-upload-pack` session whose requests share one set of size and time limits.

    The constructor contacts the server. If `object_format` is given, the repository must use it.
    All operations raise GitFetchError on failure.
    """

    def __init__(
        self,
        url: str,
        connections: ConnectionPools,
        context: FetchContext,
        object_format: ObjectFormat | None = None,
    ) -> None:
        self._transport = transport = HttpTransport(url, connections, context)
        self._budget = InflateBudget(context.limits)
        read = partial(read_advertisement, expected=object_format)
        self.advertisement: Advertisement = _retry_if_truncated(lambda: transport.get_advertisement(read))
        self._format = object_format or self.advertisement.object_format

    def list_refs(self, names: Sequence[str]) -> Mapping[str, str]:
        """Ask the server for the refs in `names`, and return their object IDs by full ref name.

        A server that speaks Git protocol version 0 cannot filter refs, so the result then has all of them.
        """
        advertisement = self.advertisement
        if advertisement.version != 2:
            return advertisement.refs
        body = encode_ls_refs(names, advertisement)
        found = _retry_if_truncated(lambda: self._transport.list_refs(body, partial(read_refs, names=names)))
        if not all(map(self._format.is_id, found.values())):
            raise protocol_error()
        return found

    def fetch(self, request: FetchRequest) -> tuple[Pack, bool]:
        """Download Git objects. Return their pack and whether `request.depth` cut off older commits."""
        body = encode_fetch(request, self.advertisement)
        read = self._response_reader(deepened=request.depth is not None)
        response = _retry_if_truncated(lambda: self._transport.upload_pack(body, read))
        return Pack(response.pack, self._format, self._budget), response.shallow

    def _response_reader(self, *, deepened: bool) -> Callable[[PktLineReader], FetchResponse]:
        if self.advertisement.version == 2:
            return read_v2_response
        return partial(read_v0_response, deepened=deepened)


def _retry_if_truncated(exchange: Callable[[], T]) -> T:
    try:
        return exchange()
    except TruncatedResponseError:
        return exchange()


def fetch_commit(commit: str, server: UploadPackClient, *, blobless: bool) -> Pack:
    """Fetch a pack containing a commit, its trees and, unless `blobless` is set, its blobs."""
    advertisement = server.advertisement
    tip = commit if advertisement.allows_any_commit else _find_tip(commit, advertisement.refs)
    if tip is None:
        return _search_history(commit, server)
    try:
        return server.fetch(FetchRequest([tip], _supported_depth(1, advertisement), blobless))[0]
    except UploadPackError as error:
        if not any(text in error.server_message for text in _UNKNOWN_OBJECT_MESSAGES):
            raise
    if advertisement.version == 2:
        raise not_found_error(
            "the commit does not exist or the server does not allow fetching it",
            f"check `commit`; {_UNREACHABLE_HINT}",
        )
    return _search_history(commit, server)  # a version 0 server may serve only some commits by ID


def _search_history(commit: str, server: UploadPackClient) -> Pack:
    """Download a commit from a server that does not let clients request it by ID.

    This fetches more and more history of the server's refs, until a pack contains the commit.
    """
    tips = _list_tips(server.advertisement.refs)
    searched = 0
    for depth in SEARCH_DEPTHS if tips else ():
        try:
            pack, shallow = server.fetch(FetchRequest(tips, _supported_depth(depth, server.advertisement)))
        except GitFetchError as error:
            if error.reason is not Reason.ARTIFACT_TOO_LARGE:
                raise
            raise _search_error(
                searched, len(tips), f"; the last {depth:,} commits are too large to search"
            ) from None
        if commit in pack:
            return pack
        if not shallow:
            raise not_found_error("the commit is not reachable from any advertised ref", _UNREACHABLE_HINT)
        searched = depth
    if tips:
        raise _search_error(searched, len(tips))
    raise not_found_error("the repository is empty", "check `url`, and that the commit was pushed")


def _search_error(depth: int, refs: int, suffix: str = "") -> GitFetchError:
    searched = f"in the last {depth:,} commits" if depth else "at the tip"
    return fetch_error(
        f"the server does not serve commits by ID, and the commit is not {searched} of any ref "
        f"({refs:,} searched){suffix}",
        _UNREACHABLE_HINT,
    )


def _supported_depth(depth: int, advertisement: Advertisement) -> int | None:
    return depth if advertisement.supports_shallow else None


def _find_tip(commit: str, refs: Mapping[str, str]) -> str | None:
    """Find a ref that points to `commit` and return the object ID to fetch, or None if there is no such ref.

    For an annotated tag, this is the ID of the tag object instead of the commit.
    """
    for name, target in refs.items():
        if target == commit:
            return refs.get(name.removesuffix("^{}"))
    return None


def _list_tips(refs: Mapping[str, str]) -> list[str]:
    """Return the IDs that refs point to, with branches before tags and other refs."""
    names = sorted(
        (name for name in refs if not name.endswith("^{}")),
        key=lambda name: next(i for i, prefix in enumerate(_REF_PRIORITY) if name.startswith(prefix)),
    )
    return list(dict.fromkeys(refs[name] for name in names))[:_MAX_SEARCH_TIPS]


class RemoteRepository:
    """A `Repository` on an HTTP server.

    Raises:
        ValueError: `url` or `ref` is invalid.
    """

    def __init__(self, url: str, ref: str, context: FetchContext | None = None) -> None:
        if not is_repository_url(url):
            raise ValueError(f"`{redact_url(url)}` must be an HTTP or HTTPS URL without credentials")
        self._url = url
        self._ref = ref
        self._names = expand_ref(ref)
        self._context = context or FetchContext(REMOTE_LIMITS)
        self._connections = ConnectionPools(trusted_url=url)
        self._objects = RemoteObjects()
        self._server: UploadPackClient | None = None
        self._tip: Commit | None = None
        self._ref_target = ""
        self._deepened: Commit | None = None

    @property
    def description(self) -> str:
        """The ref and redacted URL, for use in messages."""
        return f"`{self._ref}` of `{redact_url(self._url)}`"

    def tip(self) -> Commit:
        """Return the commit that the ref points to now, fetching any trees that changed."""
        self._server = None
        self._objects.drop_blobs()
        return self._call_server(self._update_tip)

    def ancestor(self, commit: str) -> Commit:
        """Read an earlier commit by ID, fetching recent history on first use."""
        if not self._objects.has_commit(commit) and self._deepened != self._tip:
            self._deepened = self._tip
            self._call_server(self._deepen)
        return self._objects.commit(commit)

    def tree(self, object_id: str) -> bytes:
        """Return the raw content of a tree."""
        return self._objects.tree(object_id)

    def prefetch(self, blobs: Collection[str]) -> None:
        """Download the blobs that are not already in memory."""
        missing = [name for name in blobs if not self._objects.has_blob(name)]
        for start in range(0, len(missing), _BLOBS_PER_REQUEST):
            names = missing[start : start + _BLOBS_PER_REQUEST]
            self._call_server(partial(self._fetch_blobs, names))

    def blob(self, object_id: str) -> bytes:
        """Return the content of a Git blob that an earlier call to `prefetch` downloaded."""
        data = self._objects.blob(object_id)
        if len(data) > MAX_BLOB_BYTES:
            raise blob_too_large_error(object_id)
        return data

    def _call_server(self, call: Callable[[UploadPackClient], T]) -> T:
        """Return `call(client)`, where `client` is a connection to the Git server that is opened on demand.

        Fetch errors are re-raised as a RefError that names the ref and the repository.
        """
        try:
            return call(self._server or self._connect())
        except (GitFetchError, ObjectError) as error:
            raise RefError(f"{self.description} cannot be read: {error}") from None

    def _connect(self) -> UploadPackClient:
        self._server = UploadPackClient(self._url, self._connections, self._context)
        return self._server

    def _update_tip(self, server: UploadPackClient) -> Commit:
        self._ref_target, commit = self._resolve_ref(server)
        if self._tip is None or self._tip.id != commit:
            haves = [self._tip.id] if self._tip is not None else []
            self._objects.add(self._fetch_ref(server, 1, haves=haves))
            if haves and not self._objects.has_all_trees(commit):
                # The server omitted trees that it wrongly assumed the client has.
                self._objects.add(self._fetch_ref(server, 1))
            self._tip = self._objects.commit(commit)
            self._objects.keep_only(commit)
        return self._tip

    def _resolve_ref(self, server: UploadPackClient) -> tuple[str, str]:
        """Look up the ref on the server, and return (ID of the object that it points to, commit ID).

        The two IDs are equal unless the ref is an annotated tag, which points to a tag object.
        """
        refs = server.list_refs(self._names)
        for name in self._names:
            if name in refs:
                return refs[name], refs.get(f"{name}^{{}}", refs[name])
        raise RefError(f"{self.description} does not exist")

    def _fetch_ref(
        self, server: UploadPackClient, depth: int, *, haves: Sequence[str] = (), with_blobs: bool = False
    ) -> Pack:
        """Fetch `depth` commits of the ref's history."""
        advertisement = server.advertisement
        blobless = advertisement.supports_filter and not with_blobs
        request = FetchRequest([self._ref_target], _supported_depth(depth, advertisement), blobless, haves)
        return server.fetch(request)[0]

    def _deepen(self, server: UploadPackClient) -> None:
        """Fetch the ref's recent commits for `ancestor` to read. Skip them if they exceed the size limits."""
        try:
            self._objects.add(self._fetch_ref(server, MAX_HISTORY_DEPTH + 1))
        except GitFetchError as error:
            if error.reason is not Reason.ARTIFACT_TOO_LARGE:
                raise
            self._server = None

    def _fetch_blobs(self, names: Sequence[str], server: UploadPackClient) -> None:
        """Download specific blobs, or all files of the ref if the server refuses requests by blob ID."""
        try:
            self._objects.add(server.fetch(FetchRequest(names))[0])
        except UploadPackError:
            depth = MAX_HISTORY_DEPTH + 1 if self._deepened == self._tip else 1
            self._objects.add(self._fetch_ref(server, depth, with_blobs=True))


class RemoteObjects:
    """In-memory storage for the commits, trees and blobs fetched from a Git server."""

    def __init__(self) -> None:
        self._commits: dict[str, Commit] = {}
        self._trees: dict[str, bytes] = {}
        self._trees_bytes = 0
        self._packs: list[Pack] = []

    def add(self, pack: Pack) -> None:
        """Store the objects of a pack. Raises GitFetchError if the trees exceed the size limit."""
        for object_id, kind in pack:
            if kind == "commit" and object_id not in self._commits:
                self._commits[object_id] = parse_commit(object_id, pack.read(object_id).data)
            elif kind == "tree" and object_id not in self._trees:
                self._add_tree(object_id, pack.read(object_id).data)
        self._packs.append(pack)

    def _add_tree(self, object_id: str, data: bytes) -> None:
        self._trees[object_id] = data
        self._trees_bytes += len(data)
        if self._trees_bytes > _MAX_TOTAL_TREE_BYTES:
            self._keep_trees({})
            raise too_large_error(f"the tree objects exceed {_MAX_TOTAL_TREE_BYTES >> 20} MiB in total")

    def _keep_trees(self, trees: dict[str, bytes]) -> None:
        self._trees = trees
        self._trees_bytes = sum(map(len, trees.values()))

    def has_commit(self, object_id: str) -> bool:
        """Return whether a commit has been fetched."""
        return object_id in self._commits

    def commit(self, object_id: str) -> Commit:
        """Return a commit. Raises ObjectError if it is missing."""
        if object_id not in self._commits:
            raise ObjectError(f"the server did not send the commit `{object_id}`")
        return self._commits[object_id]

    def tree(self, object_id: str) -> bytes:
        """Return the raw content of a tree. Raises ObjectError if it is missing or too large."""
        if object_id not in self._trees:
            raise ObjectError(f"the server did not send the tree `{object_id}`")
        if len(self._trees[object_id]) > MAX_TREE_BYTES:
            raise tree_too_large_error(object_id)
        return self._trees[object_id]

    def has_blob(self, object_id: str) -> bool:
        """Return whether a blob has been fetched."""
        return any(object_id in pack for pack in self._packs)

    def blob(self, object_id: str) -> bytes:
        """Return the content of a blob. Raises ObjectError if it is missing."""
        for pack in self._packs:
            if object_id in pack:
                return _read_object(pack, object_id, "blob").data
        raise ObjectError(f"the server did not send the file `{object_id}`")

    def drop_blobs(self) -> None:
        """Release the memory used by blobs."""
        self._packs.clear()

    def has_all_trees(self, commit: str) -> bool:
        """Return whether a commit and all its trees have been fetched."""
        return commit in self._commits and all(
            object_id in self._trees for object_id in self._reachable_trees(commit)
        )

    def keep_only(self, commit: str) -> None:
        """Free memory by discarding every commit except `commit`, and any trees that it does not use."""
        reachable = frozenset(self._reachable_trees(commit))
        self._commits = {commit: self._commits[commit]}
        self._keep_trees(
            {object_id: data for object_id, data in self._trees.items() if object_id in reachable}
        )

    def _reachable_trees(self, commit: str) -> Iterator[str]:
        """Yield the IDs of a commit's trees, including missing and malformed ones."""
        pending, seen = [self._commits[commit].tree], set[str]()
        while pending:
            object_id = pending.pop()
            if object_id not in seen:
                seen.add(object_id)
                yield object_id
                pending += self._subtrees(object_id)

    def _subtrees(self, object_id: str) -> list[str]:
        try:
            entries = read_tree(object_id, self.tree(object_id))
        except ObjectError:
            return []
        return [entry.id for entry in entries.values() if entry.is_directory]


def copy_commit(url: str, commit: str, destination: Path, context: FetchContext | None = None) -> None:
    """Create a bare repository at `destination` that contains one commit and its files, without history.

    Raises:
        RefError: The commit cannot be fetched or is too large.
        OSError: The repository cannot be written.
    """
    context = context or FetchContext(REMOTE_LIMITS)
    remaining = context.limits.content
    try:
        server = UploadPackClient(url, ConnectionPools(trusted_url=url), context, format_of_id(commit))
        pack = fetch_commit(commit, server, blobless=False)
        _init_bare_repository(destination, commit)
        for found in _walk_objects(pack, commit):
            remaining -= len(found.data)
            if remaining < 0:
                raise too_large_error(f"its files exceed {context.limits.content >> 20} MiB in total")
            _write_loose_object(destination, found)
    except (GitFetchError, ObjectError) as error:
        raise RefError(f"`{commit}` of `{redact_url(url)}` cannot be read: {error}") from None


def _init_bare_repository(destination: Path, commit: str) -> None:
    from dulwich.repo import Repo

    Repo.init_bare(destination, mkdir=True, object_format=format_of_id(commit).name).close()


def _walk_objects(pack: Pack, commit: str) -> Iterator[GitObject]:
    """Yield the commit and each of its trees and blobs once."""
    top = _read_object(pack, commit, "commit")
    yield top
    pending, seen = [(parse_commit(commit, top.data).tree, "tree")], set[str]()
    while pending:
        object_id, kind = pending.pop()
        if object_id in seen:
            continue
        seen.add(object_id)
        found = _read_object(pack, object_id, kind)
        yield found
        if kind == "tree":
            pending += _child_objects(found)


def _child_objects(tree: GitObject) -> Iterator[tuple[str, str]]:
    """Yield the ID and type of each subtree and regular file, skipping links and submodules."""
    for entry in read_tree(tree.id, tree.data).values():
        if entry.is_directory:
            yield entry.id, "tree"
        elif entry.is_file:
            yield entry.id, "blob"


def _read_object(pack: Pack, object_id: str, kind: str) -> GitObject:
    if object_id not in pack:
        raise ObjectError(f"the server did not send the {kind} `{object_id}`")
    found = pack.read(object_id)
    check_object_kind(object_id, found.kind, kind)
    return found


def _write_loose_object(destination: Path, git_object: GitObject) -> None:
    directory = destination / "objects" / git_object.id[:2]
    directory.mkdir(exist_ok=True)
    header = f"{git_object.kind} {len(git_object.data)}\0".encode()
    (directory / git_object.id[2:]).write_bytes(zlib.compress(header + git_object.data, _COMPRESSION_LEVEL))
