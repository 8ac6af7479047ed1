"""Remembers what was made of objects, as long as each reading needs it again.

Which pairs a commit has: those that the kustomizations below its RenderConfigs list.

The two small files that say where pairs are: RenderConfig, and the kustomizations of the output.
"""

from __future__ import annotations

import itertools
import posixpath
import stat
from collections import defaultdict
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final, Generic, TypeVar

from kagent_apply.model.instance import AgentName
from kagent_render.api.renderconfig import is_valid_output
from kagent_render.diagnostics.model import PairRef
from kagent_render.formats.yaml_reader import YAMLInvalidError, read_yaml
from kagent_render.git.errors import ObjectError
from kagent_render.git.objects import TreeEntry, read_tree
from kagent_render.net import sanitize_text
from kagent_render.output.layout import AGENT_PLUGINS, KUSTOMIZATION, LOCK, has_valid_path
from kagent_render.source.config import CONFIG_API_VERSION, CONFIG_FILE, CONFIG_KIND, output_path

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Iterator, Mapping

    from kagent_render.git.objects import Commit, Repository


Key = TypeVar("Key")
Value = TypeVar("Value")

MAX_DIRECTORIES: Final = 200_000
"""How many folders of a commit are looked through: a tree that holds itself again and again has no end."""

MAX_PAIRS: Final = 50_000
"""How many pairs one commit may list."""

_DEFAULT_OUTPUT: Final = "rendered"
_MAX_NAME_LENGTH: Final = 1024
_KUSTOMIZATION_KINDS: Final = ("Kustomization", None)


class GenerationalCache(Generic[Key, Value]):
    """Values by key; whatever was not asked for between two turns is forgotten at the second."""

    def __init__(self) -> None:
        self._previous: dict[Key, Value] = {}
        self._current: dict[Key, Value] = {}

    def __contains__(self, key: Key) -> bool:
        return key in self._current or key in self._previous

    def get(self, key: Key, make: Callable[[], Value]) -> Value:
        """The value of a key, made now unless it is known; nothing is remembered where `make` raises."""
        if key not in self._current:
            self._current[key] = self._previous[key] if key in self._previous else make()
        return self._current[key]

    def evict_unused(self) -> None:
        """End one reading."""
        self._previous, self._current = self._current, {}


@dataclass(frozen=True, slots=True)
class PairLocation:
    """Where a commit lists a pair: the folder of the root, and the pair's own; `tree` is None without one."""

    agent: AgentName
    root: str
    directory: str
    tree: str | None


@dataclass(frozen=True, slots=True)
class Scope:
    """A part of a commit whose list cannot be read: of a root, all or one namespace.

    With `below`, of every root in that folder and below it.
    """

    root: str
    namespace: str = ""
    recursive: bool = False

    def covers(self, agent: AgentName, root: str) -> bool:
        """Whether a pair of a root is, or would be, listed there."""
        if self.namespace not in ("", agent.namespace):
            return False
        return root == self.root or (self.recursive and (not self.root or root.startswith(f"{self.root}/")))


@dataclass(slots=True)
class Listing:
    """Every place of every pair, and why some part of the list cannot be read.

    `faulty` where that was an object of the repository, which may be there the next time.
    """

    locations: dict[AgentName, list[PairLocation]] = field(default_factory=lambda: defaultdict(list))
    broken: dict[Scope, str] = field(default_factory=dict)
    transient: bool = False

    def problem(self, agent: AgentName, root: str) -> str | None:
        """Why it cannot be said whether a root lists a pair; None where it can."""
        return next((text for scope, text in self.broken.items() if scope.covers(agent, root)), None)


@dataclass(frozen=True, slots=True)
class _Output:
    """The output folder of one root."""

    root: str
    path: str
    tree: str


class PairLister:
    """Lists commits; files that two of them share are parsed once."""

    def __init__(self, trees: TreeCache) -> None:
        self._trees = trees
        self._outputs: GenerationalCache[str, str] = GenerationalCache()
        self._lists: GenerationalCache[str, tuple[str, ...]] = GenerationalCache()

    def evict_unused(self) -> None:
        """Forget the files that no reading needed since the last turn."""
        self._outputs.evict_unused()
        self._lists.evict_unused()

    def list_pairs(self, commit: Commit) -> Listing:
        """The list of one commit; raises RefError."""
        listing = Listing()
        outputs = list(self._find_outputs(commit, listing))
        self._prefetch((output.tree, KUSTOMIZATION) for output in outputs)
        namespaces = [found for output in outputs for found in self._namespaces(output, listing)]
        self._prefetch((tree, KUSTOMIZATION) for _, _, tree in namespaces)
        count = 0
        for output, namespace, tree in namespaces:
            with _record_errors(listing, Scope(output.root, namespace)):
                for location in self._pairs(output, namespace, tree):
                    count += 1
                    if count > MAX_PAIRS:
                        raise ValueError(f"the commit lists more than {MAX_PAIRS:,} pairs")
                    listing.locations[location.agent].append(location)
        return listing

    def _find_outputs(self, commit: Commit, listing: Listing) -> Iterator[_Output]:
        """The output folder of every root, one level of folders after another."""
        level, left, excluded = [("", commit.tree)], MAX_DIRECTORIES, set[str]()
        while level:
            self._prefetch((tree, CONFIG_FILE) for _, tree in level)
            for path, tree in level:
                with _record_errors(listing, Scope(path)):
                    if output := self._read_output_setting(path, tree):
                        excluded.add(output_path(path, output))
                        if found := self._trees.directory(tree, output):
                            yield _Output(path, output_path(path, output), found)
            below = (child for parent in level for child in self._directories(*parent, excluded, listing))
            level = list(itertools.islice(below, left + 1))
            left -= len(level)
            if left < 0:
                listing.broken[Scope("", recursive=True)] = (
                    f"the commit has more than {MAX_DIRECTORIES:,} folders"
                )
                return

    def _directories(
        self, path: str, tree: str, excluded: set[str], listing: Listing
    ) -> Iterator[tuple[str, str]]:
        with _record_errors(listing, Scope(path, recursive=True)):
            for name, entry in self._trees.entries(tree).items():
                below = f"{path}/{name}" if path else name
                if entry.is_directory and not name.startswith(".") and below not in excluded:
                    yield below, entry.id

    def _read_output_setting(self, path: str, tree: str) -> str | None:
        """What the RenderConfig of a folder says; None where it has none."""
        blob = self._trees.file(tree, CONFIG_FILE)
        if blob is None:
            return None
        location = sanitize_text(f"{path}/{CONFIG_FILE}" if path else CONFIG_FILE)
        return self._outputs.get(blob, lambda: _parse_output_directory(location, self._trees.blob(blob)))

    def _namespaces(self, output: _Output, listing: Listing) -> Iterator[tuple[_Output, str, str]]:
        with _record_errors(listing, Scope(output.root)):
            names = self._read_resources(output.path, output.tree)
            if names is None and self._has_lock(output.tree):
                raise ValueError(f"`{sanitize_text(output.path)}` has locks and no `{KUSTOMIZATION}`")
            for name in names or ():
                if "/" not in name and name not in (AGENT_PLUGINS, ".", ".."):
                    tree = self._trees.directory(output.tree, name)
                    if tree is None:
                        listing.broken[Scope(output.root, name)] = _not_a_directory(f"{output.path}/{name}")
                    else:
                        yield output, name, tree

    def _pairs(self, output: _Output, namespace: str, tree: str) -> Iterator[PairLocation]:
        path = f"{output.path}/{namespace}"
        names = self._read_resources(path, tree)
        if names is None:
            raise ValueError(f"`{sanitize_text(path)}` is listed and has no `{KUSTOMIZATION}`")
        for name in dict.fromkeys(names):
            harness, _, template = name.partition("/")
            if has_valid_path(PairRef(namespace, harness, template)):
                agent = AgentName(namespace, harness, template)
                yield PairLocation(agent, output.root, f"{path}/{name}", self._trees.directory(tree, name))

    def _read_resources(self, path: str, tree: str) -> tuple[str, ...] | None:
        """What the kustomization of a folder lists; None where it has none."""
        blob = self._trees.file(tree, KUSTOMIZATION)
        if blob is None:
            return None
        location = sanitize_text(f"{path}/{KUSTOMIZATION}")
        return self._lists.get(blob, lambda: _parse_resources(location, self._trees.blob(blob)))

    def _has_lock(self, tree: str) -> bool:
        """Whether any folder is that of a pair; below `_agentplugins` are those of PlatformAgents."""
        level = [tree]
        for depth in range(3):
            below = [self._trees.entries(name) for name in level]
            level = [
                entry.id
                for entries in below
                for name, entry in entries.items()
                if entry.is_directory and not (depth == 1 and name == AGENT_PLUGINS)
            ][:MAX_PAIRS]
        return any(self._trees.file(name, LOCK) for name in level)

    def _prefetch(self, files: Iterable[tuple[str, str]]) -> None:
        """Have those files at hand that were not parsed before; a tree that cannot be read has none."""
        wanted = set()
        for tree, name in files:
            try:
                blob = self._trees.file(tree, name)
            except (ObjectError, ValueError):
                continue
            if blob is not None and blob not in self._outputs and blob not in self._lists:
                wanted.add(blob)
        self._trees.prefetch(wanted)


class _record_errors:  # noqa: N801  (reads as the statement that it is)
    """Notes what keeps a part of the list from being read, and goes on with the next part."""

    def __init__(self, listing: Listing, scope: Scope) -> None:
        self._listing = listing
        self._scope = scope

    def __enter__(self) -> None:
        return None

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> bool:
        if not isinstance(error, ObjectError | ValueError):
            return False
        self._listing.broken.setdefault(self._scope, str(error))
        self._listing.transient |= isinstance(error, ObjectError)
        return True


def _not_a_directory(path: str) -> str:
    return f"`{sanitize_text(path)}` is listed and is no folder"


def _parse_output_directory(path: str, data: bytes) -> str:
    """Where a RenderConfig has the output, from its own folder; raises ValueError that names `place`.

    Nothing else of it is looked at: a newer kagent-render may know more fields than this program does.
    """
    value = _parse_mapping(path, data)
    if (value.get("apiVersion"), value.get("kind")) != (CONFIG_API_VERSION, CONFIG_KIND):
        raise ValueError(f"`{path}` is no `{CONFIG_KIND}` of `{CONFIG_API_VERSION}`")
    spec = value.get("spec")
    output = spec.get("output") if isinstance(spec, dict) else None
    if output is None:
        return _DEFAULT_OUTPUT
    if not isinstance(output, str) or not is_valid_output(output):
        raise ValueError(f"`{path}`: `spec.output` must be a subdirectory of the project root")
    return output.removeprefix("./").rstrip("/")


def _parse_resources(path: str, data: bytes) -> tuple[str, ...]:
    """What a kustomization lists as `resources`; raises ValueError that names `place`."""
    value = _parse_mapping(path, data)
    names = value.get("resources") or []
    if value.get("kind") not in _KUSTOMIZATION_KINDS or not isinstance(names, list):
        raise ValueError(f"`{path}` is no kustomization")
    texts = (name for name in names if isinstance(name, str) and len(name) <= _MAX_NAME_LENGTH)
    return tuple(posixpath.normpath(name) for name in texts)


def _parse_mapping(path: str, data: bytes) -> dict[str, Any]:
    try:
        documents = [found.value for found in read_yaml(data) if found.value is not None]
    except YAMLInvalidError as error:
        raise ValueError(f"`{path}` is not YAML: {error.message}") from None
    if len(documents) != 1 or not isinstance(documents[0], dict):
        raise ValueError(f"`{path}` does not hold one object")
    return documents[0]


class TreeCache:
    """The folders of one repository's commits; what two commits share is read once."""

    def __init__(self, repository: Repository) -> None:
        self._repository = repository
        self._entries: GenerationalCache[str, Mapping[str, TreeEntry]] = GenerationalCache()

    def entries(self, tree: str) -> Mapping[str, TreeEntry]:
        """What a folder holds, by name; raises ObjectError. Names that no path can have are left out."""
        return self._entries.get(tree, lambda: read_tree(tree, self._repository.tree(tree)))

    def entry(self, tree: str, path: str) -> TreeEntry | None:
        """What is at a path below a folder, reached without a link; raises ObjectError."""
        *directories, name = path.split("/")
        for directory in directories:
            found = self.entries(tree).get(directory)
            if found is None or not found.is_directory:
                return None
            tree = found.id
        return self.entries(tree).get(name)

    def directory(self, tree: str, path: str) -> str | None:
        """The id of a folder's tree; None where no folder is. Raises ObjectError."""
        found = self.entry(tree, path) if path else TreeEntry(stat.S_IFDIR, tree)
        return found.id if found is not None and found.is_directory else None

    def file(self, tree: str, path: str) -> str | None:
        """The id of a regular file's blob; None where nothing is.

        Raises ObjectError, and ValueError where something else is.
        """
        found = self.entry(tree, path)
        if found is not None and not found.is_file:
            raise ValueError(f"`{path}` is no regular file")
        return None if found is None else found.id

    def prefetch(self, blobs: Collection[str]) -> None:
        """Have files at hand that will be read; raises RefError."""
        if blobs:
            self._repository.prefetch(blobs)

    def blob(self, name: str) -> bytes:
        """The content of a file by its id; raises ObjectError and RefError."""
        return self._repository.blob(name)

    def evict_unused(self) -> None:
        """Forget the folders that no reading needed since the last turn."""
        self._entries.evict_unused()
