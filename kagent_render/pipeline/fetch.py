"""Fetch the artifacts of a project and verify them against its locks."""

from __future__ import annotations

import dataclasses
import functools
import threading
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING

from kagent_render.artifacts.cache import DiskCache
from kagent_render.artifacts.fetch import ArtifactCache, Fetcher, FetchOptions, resolve_sources
from kagent_render.artifacts.own_repository import OwnRepository
from kagent_render.artifacts.store import VendoredStore, open_store, verify_against_store
from kagent_render.common.diagnostics.model import PairRef
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.wording import plural
from kagent_render.common.fs import MemoryFiles, OutputReader
from kagent_render.compiler.lock.io import read_lock
from kagent_render.compiler.lock.model import Lock, LockedArtifact
from kagent_render.manifests.config import RenderConfig
from kagent_render.manifests.hub import ArtifactSource, GitSource, OciSource, Origin
from kagent_render.manifests.packages.errors import ArtifactError
from kagent_render.manifests.packages.package import LockedContent, Package, PinnedSelection, tree_digest
from kagent_render.manifests.packages.plugin import select_plugin_files
from kagent_render.manifests.source_identity import format_source, identity_key, source_key
from kagent_render.pipeline.cache import ARTIFACT_CACHE_DIRECTORY, ensure_cache_directory
from kagent_render.pipeline.options import Progress, RunOptions
from kagent_render.pipeline.roots import Root, open_outputs
from kagent_render.pipeline.sync import MAX_LOCK_BYTES, find_locks
from kagent_render.pipeline.working_copy import WorkingCopy

if TYPE_CHECKING:
    from kagent_render.compiler.skills import Packages


SelectionsBySource = Mapping[str, Sequence[PinnedSelection]]

_UNREACHABLE = (Reason.ARTIFACT_NOT_FOUND, Reason.ARTIFACT_FETCH_FAILED)
_ARTIFACTS_SECTION = b"\n  artifacts:\n"
"""A lock without this text has no artifacts and does not need to be parsed."""


def fetch_packages(
    root: Root,
    config: RenderConfig,
    options: RunOptions,
    sources: Sequence[ArtifactSource],
    progress: Progress,
) -> Packages:
    """Fetch the artifacts that the compiler needs, and return a result for each source.

    With `--offline`, an artifact that is neither vendored nor cached cannot be read. Its result then
    holds the digests recorded in the existing locks, so that compilation can continue without the files.
    If `options.refresh` is set, as in `kagent-render verify`, its result is an error instead.
    """
    outcomes = fetch_artifacts(root, config, options, sources, progress)
    own, unavailable = OwnRepository(root.repository), {}
    for source, outcome in outcomes.items():
        if isinstance(outcome, Package) or source.is_in_tree:
            continue
        # After a squash merge and another edit, the pinned version of the project's own skill may be gone.
        is_gone = outcome.reason in _UNREACHABLE and own.has_remote(source.origin)
        if is_gone or outcome.reason is Reason.ARTIFACT_UNAVAILABLE_OFFLINE:
            unavailable[source] = outcome
    if options.refresh or not unavailable:
        return outcomes
    return {**outcomes, **_fall_back_to_locks(root, config, unavailable)}


def fetch_artifacts(
    root: Root,
    config: RenderConfig,
    options: RunOptions,
    sources: Sequence[ArtifactSource],
    progress: Progress,
    *,
    skip_vendored: bool = False,
) -> Mapping[ArtifactSource, Package | ArtifactError]:
    """Return the files of each artifact, or the error that prevented fetching it.

    The vendored store is tried first, then the project's repository, the cache and the network. If
    `options.downloads_everything` is set, each artifact is downloaded and any vendored copy is compared
    with the download. An in-tree source is always read from the repository's files.
    """
    if not sources:
        return {}
    progress(f"Reading {plural(len(sources), 'artifact')}")
    try:
        store = VendoredStore(root.files, {}) if skip_vendored else open_store(root.files)
        store = dataclasses.replace(store, modes_lost=options.ignore_file_modes)
    except ArtifactError as failure:
        return dict.fromkeys(sources, failure)
    context = build_fetch_context(root, config, options, store, progress)
    own, working_copy = OwnRepository(root.repository), WorkingCopy(root)
    read_locks = functools.cache(partial(_read_root_selections, root, config))

    def list_locked(source: ArtifactSource) -> Iterator[PinnedSelection]:
        yield from read_locks().get(source_key(source), ())

    def read_local(source: ArtifactSource) -> Package | None:
        # A local commit does not show that some other server has it, and a lock can be forged.
        if skip_vendored:
            return context.read_local(source) if own.has_remote(source.origin) else None
        # `verify` downloads whatever the cluster would download.
        if options.downloads_everything and (config.locks_only or not own.has_remote(source.origin)):
            return None
        return context.read_local(source) or working_copy.read_locked(source, list_locked(source))

    pinned = [source for source in sources if not source.is_in_tree]
    outcomes = resolve_sources(pinned, dataclasses.replace(context, read_local=read_local))
    outcomes |= {source: working_copy.read_in_tree(source) for source in sources if source.is_in_tree}
    return verify_against_store(store, outcomes) if options.downloads_everything else outcomes


def build_fetch_context(
    root: Root, config: RenderConfig, options: RunOptions, store: VendoredStore, progress: Progress
) -> FetchOptions:
    """Decide from `options` where artifacts may come from: the vendored store, cache or network."""
    cache = None
    if options.use_cache and not options.downloads_everything and (directory := ensure_cache_directory()):
        disk = DiskCache(directory / ARTIFACT_CACHE_DIRECTORY)
        cache = LockCheckedCache(disk, partial(_read_root_selections, root, config))
    return FetchOptions(
        VendoredStore(root.files, {}) if options.downloads_everything else store,
        LazyFetchers(config),
        cache,
        online=not options.offline,
        jobs=options.jobs,
        on_progress=progress,
        read_local=OwnRepository(None if options.downloads_everything else root.repository).read,
    )


def download_locked(config: RenderConfig, lock: Lock, sources: Sequence[ArtifactSource]) -> Packages:
    """Download and cache some artifacts of a lock. This reads no project files, so any thread may call it."""
    cache = None
    if directory := ensure_cache_directory():
        cache = LockCheckedCache(
            DiskCache(directory / ARTIFACT_CACHE_DIRECTORY), partial(_index_selections, lock.artifacts)
        )
    store = VendoredStore(MemoryFiles({}), {})
    return resolve_sources(sources, FetchOptions(store, LazyFetchers(config), cache))


def _fall_back_to_locks(
    root: Root, config: RenderConfig, unavailable: Mapping[ArtifactSource, ArtifactError]
) -> dict[ArtifactSource, LockedContent]:
    pinned = _read_root_selections(root, config)
    return {
        source: LockedContent(failure, pinned.get(source_key(source), ()))
        for source, failure in unavailable.items()
    }


def _read_root_selections(root: Root, config: RenderConfig) -> Mapping[str, tuple[PinnedSelection, ...]]:
    with open_outputs(root, config.output) as outputs:
        return read_locked_selections(*outputs)


class LazyFetchers(dict[type["Origin"], "Fetcher"]):
    """Creates the OCI, Git and S3 downloaders on first use, because their libraries import slowly."""

    def __init__(self, config: RenderConfig) -> None:
        super().__init__()
        self._config = config

    def __missing__(self, kind: type[Origin]) -> Fetcher:
        if kind is OciSource:
            from kagent_render.artifacts.oci.fetcher import OciFetcher

            self[kind] = OciFetcher(self._config.oci)
        elif kind is GitSource:
            from kagent_render.artifacts.git import GitFetcher

            self[kind] = GitFetcher()
        else:
            from kagent_render.artifacts.s3 import S3Fetcher

            self[kind] = S3Fetcher(self._config.s3)
        return self[kind]


class LockCheckedCache:
    """An artifact cache that refuses to store a download whose digest differs from the one in a lock.

    If wrong content were cached, later runs would keep failing even after the server was fixed.
    `read_locked` returns the digests from the locks, and is called at most once.
    """

    def __init__(self, cache: ArtifactCache, read_locked: Callable[[], SelectionsBySource]) -> None:
        self._cache = cache
        self._read_locked = functools.cache(read_locked)
        self._mutex = threading.Lock()

    def get(self, source: ArtifactSource, settings: Mapping[str, str]) -> Package | None:
        """Return the cached files of an artifact, or None if it is not cached."""
        return self._cache.get(source, settings)

    def put(self, source: ArtifactSource, settings: Mapping[str, str], package: Package) -> None:
        """Cache the files of an artifact, unless they differ from a digest recorded in a lock."""
        try:
            with self._mutex:
                locked = self._read_locked()
            verify_against_locks(source, package, locked.get(source_key(source), ()))
        except ArtifactError:
            return
        self._cache.put(source, settings, package)


def read_locked_selections(*outputs: OutputReader) -> dict[str, tuple[PinnedSelection, ...]]:
    """Return the selected skills and digests that the locks record for each artifact, by `source_key`."""
    return _index_selections(artifact for output in outputs for artifact in _locked_artifacts(output))


def _index_selections(artifacts: Iterable[LockedArtifact]) -> dict[str, tuple[PinnedSelection, ...]]:
    by_source: defaultdict[str, list[PinnedSelection]] = defaultdict(list)
    for artifact in artifacts:
        key, selection = identity_key(dict(artifact.source)), to_selection(artifact)
        if selection not in by_source[key]:
            by_source[key].append(selection)
    return {key: tuple(selections) for key, selections in by_source.items()}


def _locked_artifacts(output: OutputReader) -> Iterator[LockedArtifact]:
    for owner, path in find_locks(output):
        if not isinstance(owner, PairRef):
            continue
        text = output.read(path, MAX_LOCK_BYTES)
        lock = read_lock(text, path) if _ARTIFACTS_SECTION in text else None
        if isinstance(lock, Lock):
            yield from (
                artifact for artifact in lock.artifacts if artifact.tree_digest
            )  # `kagent/v0` downloads nothing


def to_selection(artifact: LockedArtifact) -> PinnedSelection:
    """Return the digests that a lock records for an artifact."""
    manifest = artifact.manifest
    return PinnedSelection(
        artifact.tree_digest,
        {skill.name: skill.digest for skill in artifact.skills},
        (manifest.name, manifest.version) if manifest is not None else None,
    )


def verify_against_locks(source: ArtifactSource, package: Package, locked: Iterable[PinnedSelection]) -> None:
    """Check the files of a fetched artifact against the digests that the locks record for it.

    Raises:
        ArtifactError: A digest does not match.
    """
    for selection in locked:
        actual = _selected_digest(package, selection)
        if actual != selection.tree_digest:
            raise digest_mismatch_error(source, selection.tree_digest, actual, package.location)


def _selected_digest(package: Package, selection: PinnedSelection) -> str:
    """Compute an artifact's digest for comparison with a lock.

    If the artifact is a single skill, all its files are hashed. If it is a collection of skills, the
    skills that the agent does not use are left out.
    """
    if selection.manifest is None:
        return tree_digest(package)
    return tree_digest(select_plugin_files(package, selection.skills))


def digest_mismatch_error(
    source: ArtifactSource, expected: str, actual: str, origin: str, skill: str | None = None
) -> ArtifactError:
    """Build the error for an artifact that does not match its lock. `origin` is where it was read from."""
    for_skill = f" for the skill `{skill}`" if skill else ""
    origin = origin or "the source itself"
    return ArtifactError(
        Reason.ARTIFACT_DIGEST_MISMATCH,
        f"{format_source(source)} does not match the lock{for_skill}: expected `{expected}`,"
        f" got `{actual}` from {origin}",
        hint=f"check {origin} for tampering, or restore the lock from Git if it was edited;"
        " to accept the new content, delete the lock",
    )
