"""Asking one server for objects by id, and for refs by name.

Getting a commit by its id, also from servers that only give what a ref leads to.

A repository behind a Git server, over HTTP: trees are held here, files are fetched when they are read.

It is asked with kagent-render's own client, whose bounds, trust, proxies and credentials hold (decision 21).

The objects that a server sent, by ids that were computed from what came.

One commit of a remote repository in a bare repository of this machine, for who reads it as a whole.
"""

from __future__ import annotations

import zlib
from functools import partial
from typing import TYPE_CHECKING, Final, TypeVar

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
    blob_too_large_error,
    expand_ref,
    format_of_id,
    parse_commit,
    read_tree,
)
from kagent_render.git.pack import InflateBudget, Pack
from kagent_render.git.protocol import (
    Advertisement,
    FetchRequest,
    FetchResponse,
    encode_fetch,
    encode_ls_refs,
    read_advertisement,
    read_refs,
    read_v0_response,
    read_v2_response,
)
from kagent_render.git.transport import ConnectionPools, HttpTransport, is_repository_url
from kagent_render.net import FetchContext, SizeLimits, redact_url

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
    from pathlib import Path

    from kagent_render.git.objects import ObjectFormat
    from kagent_render.git.pack import GitObject
    from kagent_render.git.protocol import PktLineReader


T = TypeVar("T")

SEARCH_DEPTHS: Final = (16, 128, 1_024)
"""How many generations behind the refs are looked through, one request after another."""

_MAX_SEARCH_TIPS: Final = 256
_REF_PRIORITY: Final = ("HEAD", "refs/heads/", "refs/tags/", "")
_UNKNOWN_OBJECT_MESSAGES: Final = ("not our ref", "not valid", "unadvertised object")
_UNREACHABLE_HINT: Final = (
    "push a branch or a tag at the commit, or set `uploadpack.allowAnySHA1InWant` where it is served"
)

REMOTE_LIMITS: Final = SizeLimits(content=128 << 20, archive=256 << 20)
"""What one answer may hold, and all of one reading."""

_BLOBS_PER_REQUEST: Final = 2_000
"""How many files one request asks for."""

_MAX_TOTAL_TREE_BYTES: Final = 64 << 20
"""Bytes of all trees together; each is held, so that what comes next can leave out what did not change."""

_COMPRESSION_LEVEL: Final = 1
"""How hard objects are compressed, which are read once."""


class UploadPackClient:
    """A conversation about one repository; it begins with the advertisement.

    The repository has to be of an object format, unless that is None.
    """

    def __init__(
        self, transport: HttpTransport, object_format: ObjectFormat | None, limits: SizeLimits
    ) -> None:
        self._transport = transport
        self._budget = InflateBudget(limits)
        read = partial(read_advertisement, expected=object_format)
        self.advertisement: Advertisement = _retry_if_truncated(lambda: transport.get_advertisement(read))
        self._format = object_format or self.advertisement.object_format

    def list_refs(self, names: Sequence[str]) -> Mapping[str, str]:
        """Ids by the full names of refs, of an old server others too; a tag's commit has `^{}`."""
        advertisement = self.advertisement
        if advertisement.version != 2:
            return advertisement.refs
        body = encode_ls_refs(names, advertisement)
        found = _retry_if_truncated(lambda: self._transport.list_refs(body, partial(read_refs, names=names)))
        if not all(map(self._format.is_id, found.values())):
            raise protocol_error()
        return found

    def fetch(self, request: FetchRequest) -> tuple[Pack, bool]:
        """The objects that are `wanted`, and whether their history was cut off."""
        body = encode_fetch(request, self.advertisement)
        read = self._response_reader(deepened=request.depth is not None)
        response = _retry_if_truncated(lambda: self._transport.upload_pack(body, read))
        return Pack(response.pack, self._format, self._budget), response.shallow

    def _response_reader(self, *, deepened: bool) -> Callable[[PktLineReader], FetchResponse]:
        if self.advertisement.version == 2:
            return read_v2_response
        return partial(read_v0_response, deepened=deepened)


def _retry_if_truncated(exchange: Callable[[], T]) -> T:
    """What an exchange gives, at the second attempt where the first answer broke off."""
    try:
        return exchange()
    except TruncatedResponseError:
        return exchange()


def fetch_commit(commit: str, server: UploadPackClient, *, blobless: bool) -> Pack:
    """A pack with one commit and its trees, and its blobs unless `blobless`; other commits may be in it."""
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
            "the server has no such commit, or does not give it", f"check `commit`; {_UNREACHABLE_HINT}"
        )
    return _search_history(commit, server)  # in version 0, some commits by id are not all of them


def _search_history(commit: str, server: UploadPackClient) -> Pack:
    """Look for a commit in the history of the refs, deeper and deeper."""
    tips = _list_tips(server.advertisement.refs)
    searched = 0
    for depth in SEARCH_DEPTHS if tips else ():
        try:
            pack, shallow = server.fetch(FetchRequest(tips, _supported_depth(depth, server.advertisement)))
        except GitFetchError as failure:
            if failure.reason is not Reason.ARTIFACT_TOO_LARGE:
                raise
            raise _search_error(
                searched, len(tips), f", and the last {depth:,} are too large to look at"
            ) from None
        if commit in pack:
            return pack
        if not shallow:
            raise not_found_error(
                "it is not in the history of any ref that the server shows", _UNREACHABLE_HINT
            )
        searched = depth
    if tips:
        raise _search_error(searched, len(tips))
    raise not_found_error("the repository is empty", "check `url`, and that the commit was pushed")


def _search_error(depth: int, refs: int, more: str = "") -> GitFetchError:
    place = f"not among the last {depth:,} commits behind them" if depth else "at none of them"
    only = "the server gives commits by its refs only"
    return fetch_error(f"{only}, and this one is {place} (refs looked at: {refs:,}){more}", _UNREACHABLE_HINT)


def _supported_depth(depth: int, advertisement: Advertisement) -> int | None:
    return depth if advertisement.supports_shallow else None


def _find_tip(commit: str, refs: Mapping[str, str]) -> str | None:
    """What to ask for where a ref, or the tag that a ref names, points at the commit."""
    for name, target in refs.items():
        if target == commit:
            return refs.get(name.removesuffix("^{}"))
    return None


def _list_tips(refs: Mapping[str, str]) -> list[str]:
    """What refs point at, branches before tags before all else."""
    names = sorted(
        (name for name in refs if not name.endswith("^{}")),
        key=lambda name: next(i for i, prefix in enumerate(_REF_PRIORITY) if name.startswith(prefix)),
    )
    return list(dict.fromkeys(refs[name] for name in names))[:_MAX_SEARCH_TIPS]


class RemoteRepository:
    """The repository at `url`; raises ValueError where that or `ref` can be none."""

    def __init__(self, url: str, ref: str, context: FetchContext | None = None) -> None:
        if not is_repository_url(url):
            raise ValueError(f"`{redact_url(url)}` is no URL of a repository without credentials in it")
        self._url = url
        self._ref = ref
        self._names = expand_ref(ref)
        self._context = context or FetchContext(REMOTE_LIMITS)
        self._connections = ConnectionPools()
        self._objects = RemoteObjects()
        self._server: UploadPackClient | None = None
        self._tip: Commit | None = None
        self._ref_target = ""
        self._deepened: Commit | None = None

    @property
    def description(self) -> str:
        """The ref and the URL without its credentials."""
        return f"`{self._ref}` of `{redact_url(self._url)}`"

    def tip(self) -> Commit:
        """The commit that the ref names now; of its trees, those that are new are fetched."""
        self._server = None
        self._objects.drop_blobs()
        return self._call_server(self._update_tip)

    def ancestor(self, commit: str) -> Commit:
        """A commit of the history, which is fetched when it is first asked for."""
        if not self._objects.has_commit(commit) and self._deepened != self._tip:
            self._deepened = self._tip
            self._call_server(self._deepen)
        return self._objects.commit(commit)

    def tree(self, name: str) -> bytes:
        """The bytes of a tree."""
        return self._objects.tree(name)

    def prefetch(self, blobs: Collection[str]) -> None:
        """Fetch those files that are not here."""
        missing = [name for name in blobs if not self._objects.has_blob(name)]
        for start in range(0, len(missing), _BLOBS_PER_REQUEST):
            names = missing[start : start + _BLOBS_PER_REQUEST]
            self._call_server(partial(self._fetch_blobs, names))

    def blob(self, name: str) -> bytes:
        """The bytes of a file."""
        data = self._objects.blob(name)
        if len(data) > MAX_BLOB_BYTES:
            raise blob_too_large_error(name)
        return data

    def _call_server(self, call: Callable[[UploadPackClient], T]) -> T:
        """What `ask` gives, as a failure of the ref where the server does not play its part."""
        try:
            return call(self._server or self._connect())
        except GitFetchError as failure:
            raise RefError(f"{self.description} cannot be read: {failure.message}") from None
        except ObjectError as error:
            raise RefError(f"{self.description} cannot be read: {error}") from None

    def _connect(self) -> UploadPackClient:
        """A new conversation, with an allowance of its own."""
        self._server = UploadPackClient(
            HttpTransport(self._url, self._connections, self._context), None, self._context.limits
        )
        return self._server

    def _update_tip(self, server: UploadPackClient) -> Commit:
        self._ref_target, commit = self._resolve_ref(server)
        if self._tip is None or self._tip.id != commit:
            haves = [self._tip.id] if self._tip is not None else []
            self._objects.add(self._fetch_ref(server, 1, haves=haves))
            if haves and not self._objects.has_all_trees(commit):
                # It took for granted more than is here.
                self._objects.add(self._fetch_ref(server, 1))
            self._tip = self._objects.commit(commit)
            self._objects.keep_only(commit)
        return self._tip

    def _resolve_ref(self, server: UploadPackClient) -> tuple[str, str]:
        """What the ref names, and the commit that this is or leads to."""
        refs = server.list_refs(self._names)
        for name in self._names:
            if name in refs:
                return refs[name], refs.get(f"{name}^{{}}", refs[name])
        raise RefError(f"{self.description} does not exist")

    def _fetch_ref(
        self, server: UploadPackClient, depth: int, *, haves: Sequence[str] = (), with_blobs: bool = False
    ) -> Pack:
        """What the ref leads to, as many generations of it; without files where the server can do that."""
        advertisement = server.advertisement
        supported_depth = depth if advertisement.supports_shallow else None
        return server.fetch(
            FetchRequest(
                [self._ref_target], supported_depth, advertisement.supports_filter and not with_blobs, haves
            )
        )[0]

    def _deepen(self, server: UploadPackClient) -> None:
        """Fetch the history, as far back as it is looked through; one that is too large has an end."""
        try:
            self._objects.add(self._fetch_ref(server, MAX_HISTORY_DEPTH + 1))
        except GitFetchError as failure:
            if failure.reason is not Reason.ARTIFACT_TOO_LARGE:
                raise
            self._server = None

    def _fetch_blobs(self, names: Sequence[str], server: UploadPackClient) -> None:
        """Ask for files by their ids, and where the server gives none by id, for all of them."""
        try:
            self._objects.add(server.fetch(FetchRequest(names))[0])
        except UploadPackError:
            depth = MAX_HISTORY_DEPTH + 1 if self._deepened == self._tip else 1
            self._objects.add(self._fetch_ref(server, depth, with_blobs=True))


class RemoteObjects:
    """Commits and trees as long as they are needed, files until `drop_files`."""

    def __init__(self) -> None:
        self._commits: dict[str, Commit] = {}
        self._trees: dict[str, bytes] = {}
        self._trees_bytes = 0
        self._packs: list[Pack] = []

    def add(self, pack: Pack) -> None:
        """Add what one answer brought; raises GitFailure beyond what is held."""
        for object_id, kind in pack:
            if kind == "commit" and object_id not in self._commits:
                self._commits[object_id] = parse_commit(object_id, pack.read(object_id).data)
            elif kind == "tree" and object_id not in self._trees:
                self._add_tree(object_id, pack.read(object_id).data)
        self._packs.append(pack)

    def _add_tree(self, object_id: str, data: bytes) -> None:
        """Hold one more, whose bytes deltas may have made of nearly nothing."""
        self._trees[object_id] = data
        self._trees_bytes += len(data)
        if self._trees_bytes > _MAX_TOTAL_TREE_BYTES:
            self._keep_trees({})
            raise too_large_error(f"its folders have more than {_MAX_TOTAL_TREE_BYTES >> 20} MiB of names")

    def _keep_trees(self, trees: dict[str, bytes]) -> None:
        self._trees = trees
        self._trees_bytes = sum(map(len, trees.values()))

    def has_commit(self, object_id: str) -> bool:
        """Whether a commit came."""
        return object_id in self._commits

    def commit(self, object_id: str) -> Commit:
        """A commit; raises ObjectError."""
        if object_id not in self._commits:
            raise ObjectError(f"the server did not send the commit `{object_id}`")
        return self._commits[object_id]

    def tree(self, object_id: str) -> bytes:
        """The bytes of a tree; raises ObjectError."""
        if object_id not in self._trees:
            raise ObjectError(f"the server did not send the tree `{object_id}`")
        if len(self._trees[object_id]) > MAX_TREE_BYTES:
            raise ObjectError(f"the tree `{object_id}` is larger than {MAX_TREE_BYTES >> 20} MiB")
        return self._trees[object_id]

    def has_blob(self, object_id: str) -> bool:
        """Whether a file came."""
        return any(object_id in pack for pack in self._packs)

    def blob(self, object_id: str) -> bytes:
        """The bytes of a file; raises ObjectError."""
        for pack in self._packs:
            if object_id in pack:
                found = pack.read(object_id)
                if found.kind != "blob":
                    raise ObjectError(f"the {found.kind} `{object_id}` stands in the place of a file")
                return found.data
        raise ObjectError(f"the server did not send the file `{object_id}`")

    def drop_blobs(self) -> None:
        """Forget what only one reading needs."""
        self._packs.clear()

    def has_all_trees(self, commit: str) -> bool:
        """Whether the commit came, and every tree of it."""
        return commit in self._commits and all(
            object_id in self._trees for object_id in self._reachable_trees(commit)
        )

    def keep_only(self, commit: str) -> None:
        """Forget every other commit, and the trees that are none of this one."""
        reachable = frozenset(self._reachable_trees(commit))
        self._commits = {commit: self._commits[commit]}
        self._keep_trees(
            {object_id: data for object_id, data in self._trees.items() if object_id in reachable}
        )

    def _reachable_trees(self, commit: str) -> Iterator[str]:
        """The ids of a commit's trees, those that did not come or cannot be read too."""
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
    """Make `place` a bare repository with a commit and its files, and none of its history.

    It is asked for by its full id, which the id of everything in it follows from. Raises RefError, and
    OSError where nothing can be written.
    """
    context = context or FetchContext(REMOTE_LIMITS)
    remaining = context.limits.content
    try:
        pack = _download_commit(url, commit, context)
        _init_bare_repository(destination, commit)
        for found in _walk_objects(pack, commit):
            remaining -= len(found.data)
            if remaining < 0:
                raise too_large_error(f"its files have more than {context.limits.content >> 20} MiB")
            _write_loose_object(destination, found)
    except (GitFetchError, ObjectError) as error:
        what = error.message if isinstance(error, GitFetchError) else str(error)
        raise RefError(f"`{commit}` of `{redact_url(url)}` cannot be read: {what}") from None


def _download_commit(url: str, commit: str, context: FetchContext) -> Pack:
    transport = HttpTransport(url, ConnectionPools(), context)
    return fetch_commit(
        commit, UploadPackClient(transport, format_of_id(commit), context.limits), blobless=False
    )


def _init_bare_repository(destination: Path, commit: str) -> None:
    from dulwich.repo import Repo

    Repo.init_bare(destination, mkdir=True, object_format=format_of_id(commit).name).close()


def _walk_objects(pack: Pack, commit: str) -> Iterator[GitObject]:
    """The commit, its folders and its files, each once; raises ObjectError where one did not come."""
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
    """What a folder holds that is read: neither links nor submodules."""
    for entry in read_tree(tree.id, tree.data).values():
        if entry.is_directory:
            yield entry.id, "tree"
        elif entry.is_file:
            yield entry.id, "blob"


def _read_object(pack: Pack, object_id: str, kind: str) -> GitObject:
    if object_id not in pack:
        raise ObjectError(f"the server did not send the {kind} `{object_id}`")
    found = pack.read(object_id)
    if found.kind != kind:
        raise ObjectError(f"the {found.kind} `{object_id}` stands in the place of a {kind}")
    return found


def _write_loose_object(destination: Path, found: GitObject) -> None:
    """Write an object as Git keeps one by itself."""
    directory = destination / "objects" / found.id[:2]
    directory.mkdir(exist_ok=True)
    header = f"{found.kind} {len(found.data)}\0".encode()
    (directory / found.id[2:]).write_bytes(zlib.compress(header + found.data, _COMPRESSION_LEVEL))
