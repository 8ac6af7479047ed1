"""Gets the artifacts that a root's manifests name, from wherever the flags allow.

The transports of artifacts as RenderConfig sets them up; each is imported when it is needed.

A root's artifact cache: it keeps nothing that a lock of the root contradicts.

What the locks of an output folder pin of each artifact.

An artifact held against what locks pin of it: an immutable source gives the same content for ever.
"""

from __future__ import annotations

import dataclasses
import os
import threading
from collections import defaultdict
from functools import partial
from typing import TYPE_CHECKING

from kagent_render.api.hub import GitSource, OciSource, S3Source
from kagent_render.api.source_identity import format_source, identity_key, source_key
from kagent_render.artifacts.errors import ArtifactError
from kagent_render.artifacts.package import Package, PinnedSelection, tree_digest
from kagent_render.artifacts.skills.plugin import select_plugin_files
from kagent_render.diagnostics.reasons import Reason
from kagent_render.lock.io import read_lock
from kagent_render.lock.model import Lock
from kagent_render.output.layout import FileRole, classify_path
from kagent_render.pipeline.cache import ARTIFACT_CACHE_DIRECTORY, ensure_cache_directory

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from kagent_render.api.hub import ArtifactSource, Origin
    from kagent_render.artifacts.fetch import ArtifactCache, Fetcher, FetchOptions
    from kagent_render.artifacts.package import LockedContent
    from kagent_render.artifacts.store import VendoredStore
    from kagent_render.compile.skills import Packages
    from kagent_render.fs import OutputReader
    from kagent_render.lock.model import LockedArtifact
    from kagent_render.pipeline.options import Progress, RunOptions
    from kagent_render.pipeline.roots import Root
    from kagent_render.source.config import RenderConfig


if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from kagent_render.api.hub import ArtifactSource
    from kagent_render.artifacts.fetch import ArtifactCache
    from kagent_render.artifacts.package import Package, PinnedSelection

    Locked = Mapping[str, Sequence[PinnedSelection]]

_MAX_LOCK_BYTES = 64 * 1024 * 1024
_ARTIFACTS_SECTION = b"\n  artifacts:\n"
"""How a valid lock that pins artifacts begins to list them; the others need not be parsed."""


def fetch_packages(
    root: Root,
    config: RenderConfig,
    options: RunOptions,
    sources: Sequence[ArtifactSource],
    progress: Progress,
) -> Packages:
    """Each artifact as `get_artifacts` has it, or offline what committed locks pin of it.

    A source is immutable, so that a lock that pins it needs no network; a command that reads afresh takes
    no lock's word (DESIGN 8).
    """
    outcomes = fetch_artifacts(root, config, options, sources, progress)
    unavailable = {
        source: outcome
        for source, outcome in outcomes.items()
        if not isinstance(outcome, Package) and outcome.reason is Reason.ARTIFACT_UNAVAILABLE_OFFLINE
    }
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
    """Each artifact, or why it cannot be had: the vendored store first, then the cache, then the network.

    Afresh, it is the network alone, and what is vendored must be the same. `past_store` leaves out the first.
    """
    if not sources:
        return {}
    from kagent_render.artifacts.errors import ArtifactError
    from kagent_render.artifacts.fetch import resolve_sources
    from kagent_render.artifacts.store import VendoredStore, open_store, verify_against_store

    progress(f"Reading {len(sources)} artifact{'s' if len(sources) > 1 else ''}")
    try:
        store = VendoredStore(root.files, {}) if skip_vendored else open_store(root.files)
        store = dataclasses.replace(store, modes_lost=options.ignore_file_modes)
    except ArtifactError as failure:
        return dict.fromkeys(sources, failure)
    outcomes = resolve_sources(sources, build_fetch_context(root, config, options, store, progress))
    return verify_against_store(store, outcomes) if options.downloads_everything else outcomes


def build_fetch_context(
    root: Root, config: RenderConfig, options: RunOptions, store: VendoredStore, progress: Progress
) -> FetchOptions:
    """The stores, caches and transports that the flags allow."""
    from kagent_render.artifacts.fetch import FetchOptions
    from kagent_render.artifacts.store import VendoredStore

    caching = options.use_cache and not options.downloads_everything
    cache = open_artifact_cache(enabled=caching)
    return FetchOptions(
        VendoredStore(root.files, {}) if options.downloads_everything else store,
        LazyFetchers(config),
        LockCheckedCache(cache, partial(_read_root_selections, root, config)) if caching else cache,
        online=not options.offline,
        jobs=options.jobs,
        on_progress=progress,
    )


def _fall_back_to_locks(
    root: Root, config: RenderConfig, unavailable: Mapping[ArtifactSource, ArtifactError]
) -> dict[ArtifactSource, LockedContent]:
    from kagent_render.api.source_identity import source_key
    from kagent_render.artifacts.package import LockedContent

    pinned = _read_root_selections(root, config)
    return {
        source: LockedContent(failure, pinned.get(source_key(source), ()))
        for source, failure in unavailable.items()
    }


def _read_root_selections(root: Root, config: RenderConfig) -> Mapping[str, tuple[PinnedSelection, ...]]:
    """What the root's locks pin, by the identity key of its source."""

    from kagent_render.pipeline.roots import open_outputs

    with open_outputs(root, config.output) as outputs:
        return read_locked_selections(*outputs)


class LazyFetchers(dict[type["Origin"], "Fetcher"]):
    """A fetcher for each kind of origin, made when it is first asked for."""

    def __init__(self, config: RenderConfig) -> None:
        super().__init__()
        self._config = config

    def __missing__(self, kind: type[Origin]) -> Fetcher:
        self[kind] = fetcher = _FETCHER_FACTORIES[kind](self._config)
        return fetcher


def _oci_fetcher(config: RenderConfig) -> Fetcher:
    from kagent_render.artifacts.oci.fetcher import OciFetcher, OciSettings

    return OciFetcher(OciSettings(config.oci.platform, config.oci.mirrors, config.oci.insecure))


def _git_fetcher(_: RenderConfig) -> Fetcher:
    from kagent_render.artifacts.git import GitFetcher

    return GitFetcher()


def _s3_fetcher(config: RenderConfig) -> Fetcher:
    from kagent_render.artifacts.s3 import S3Fetcher, S3Settings, aws_endpoint

    return S3Fetcher(S3Settings(config.s3.endpoint or aws_endpoint(os.environ), config.s3.region))


_FETCHER_FACTORIES = {OciSource: _oci_fetcher, GitSource: _git_fetcher, S3Source: _s3_fetcher}


class LockCheckedCache:
    """A cache that forgets what is not what `read_locked` says, which is asked once, when first needed.

    Such content is an error now; kept, it would be one still when its source is itself again.
    """

    def __init__(self, cache: ArtifactCache, read_locked: Callable[[], Locked]) -> None:
        self._cache = cache
        self._read_locked = read_locked
        self._reading = threading.Lock()
        self._locked: Locked | None = None

    def get(self, source: ArtifactSource, settings: Mapping[str, str]) -> Package | None:
        """The package that was kept, for other roots as well; raises ArtifactFailure."""
        return self._cache.get(source, settings)

    def put(self, source: ArtifactSource, settings: Mapping[str, str], package: Package) -> None:
        """Hold the package unless a lock pins something else of its source."""
        try:
            verify_against_locks(source, package, self._selections().get(source_key(source), ()))
        except ArtifactError:
            return
        self._cache.put(source, settings, package)

    def _selections(self) -> Locked:
        with self._reading:
            if self._locked is None:
                self._locked = self._read_locked()
            return self._locked


def read_locked_selections(*outputs: OutputReader) -> dict[str, tuple[PinnedSelection, ...]]:
    """Every selection that valid locks pin, by the identity key of its source."""
    by_source: defaultdict[str, list[PinnedSelection]] = defaultdict(list)
    for artifact in (artifact for output in outputs for artifact in _locked_artifacts(output)):
        key, selection = identity_key(dict(artifact.source)), _to_selection(artifact)
        if selection not in by_source[key]:
            by_source[key].append(selection)
    return {key: tuple(selections) for key, selections in by_source.items()}


def _locked_artifacts(output: OutputReader) -> Iterator[LockedArtifact]:
    for path in sorted(entry.path for entry in output.entries()):
        parsed = classify_path(path)
        if parsed is None or parsed.pair is None or parsed.role is not FileRole.LOCK:
            continue
        text = output.read(path, _MAX_LOCK_BYTES)
        lock = read_lock(text, path) if _ARTIFACTS_SECTION in text else None
        if isinstance(lock, Lock):
            yield from lock.artifacts


def _to_selection(artifact: LockedArtifact) -> PinnedSelection:
    manifest = artifact.manifest
    return PinnedSelection(
        artifact.tree_digest,
        {skill.name: skill.digest for skill in artifact.skills},
        (manifest.name, manifest.version) if manifest is not None else None,
    )


def verify_against_locks(source: ArtifactSource, package: Package, locked: Iterable[PinnedSelection]) -> None:
    """Raise ArtifactFailure where one of the `locked` selections is of other content (DESIGN 8)."""
    for selection in locked:
        actual = _selected_digest(package, selection)
        if actual != selection.tree_digest:
            raise digest_mismatch_error(source, selection.tree_digest, actual, package.location)


def _selected_digest(package: Package, selection: PinnedSelection) -> str:
    """The digest now of what a lock selected: all of a skill, some skills of a plugin."""
    if selection.manifest is None:
        return tree_digest(package)
    return tree_digest(select_plugin_files(package, selection.skills))


def digest_mismatch_error(
    source: ArtifactSource, expected: str, actual: str, origin: str, skill: str | None = None
) -> ArtifactError:
    """The failure of an immutable source that gives other content than what is locked."""
    of_skill = f" for the skill `{skill}`" if skill else ""
    origin = origin or "the source itself"
    return ArtifactError(
        Reason.ARTIFACT_DIGEST_MISMATCH,
        f"{format_source(source)} gives other content than the lock pins{of_skill}: expected `{expected}`,"
        f" got `{actual}` from {origin}",
        hint=f"either what serves it was tampered with, in {origin} or on its way there: find out who changed"
        " it; or the lock was edited: restore it from Git, or delete it to pin what is served now",
    )


def open_artifact_cache(*, enabled: bool) -> ArtifactCache:
    """The user's artifact cache; one that holds nothing where there is none, or where it is not wanted."""
    from kagent_render.artifacts.cache import DiskCache, NoCache

    directory = ensure_cache_directory() if enabled else None
    return DiskCache(directory / ARTIFACT_CACHE_DIRECTORY) if directory is not None else NoCache()
