"""The port that every transport of artifacts stands behind.

Getting every artifact of a run: what is at hand first, then the network, each origin once.

What fetching has done so far, for a person who waits.

Work on several threads: results come in the order of the work, and an interrupt leaves threads behind.
"""

from __future__ import annotations

import dataclasses
import queue
import threading
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Final, Protocol, TypeVar

from kagent_render.api.source_identity import abbreviate_hashes, format_origin, format_source
from kagent_render.artifacts.cache import NoCache
from kagent_render.artifacts.errors import ArtifactError
from kagent_render.diagnostics.reasons import Reason
from kagent_render.diagnostics.wording import format_size
from kagent_render.net import FetchContext, sanitize_text

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from kagent_render.api.hub import ArtifactSource, Origin
    from kagent_render.artifacts.package import Package


if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from kagent_render.api.hub import ArtifactSource, Origin
    from kagent_render.artifacts.package import Package

    Outcome = Package | ArtifactError


_PATH_SPECIFIC_REASONS: Final = frozenset({Reason.ARTIFACT_UNSAFE, Reason.ARTIFACT_TOO_LARGE})

_SHOW_SOURCE_THRESHOLD: Final = 3

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    Done = tuple[int, "T | None", BaseException | None]

T = TypeVar("T")
_POLL_SECONDS: Final = 0.2


class Fetcher(Protocol):
    """Gets the content of one origin over the network.

    `reads_paths` tells that only what lies below the wanted paths is read, and may be unsafe or too large.
    """

    @property
    def reads_paths(self) -> bool:
        """Whether the fault of one path is none of another."""
        ...

    def fetch(self, origin: Origin, paths: Sequence[str], context: FetchContext) -> Package:
        """The package that `origin` pins, or as much of it as `Package.subtree` needs for each of `paths`.

        Raises ArtifactFailure. May be called from several threads.
        """
        ...

    def settings(self, origin: Origin) -> Mapping[str, str]:
        """What else than `origin` decides on the content: a platform, an endpoint of the configuration."""
        ...


class ArtifactStore(Protocol):
    """Holds artifacts at hand, so that they need not be fetched."""

    def get(self, source: ArtifactSource) -> Package | None:
        """The package at the source's path; None where it is not held; raises ArtifactFailure."""
        ...


class ArtifactCache(Protocol):
    """Keeps what was fetched for later runs; may hold nothing, and gives nothing but what was kept.

    `settings` are those that the fetcher gave for the source's origin. May be called from several threads.
    """

    def get(self, source: ArtifactSource, settings: Mapping[str, str]) -> Package | None:
        """The package at the source's path; None where it is not held; raises ArtifactFailure."""
        ...

    def put(self, source: ArtifactSource, settings: Mapping[str, str], package: Package) -> None:
        """Hold the package at the source's path from now on, if that can be done; never fails."""
        ...


@dataclass(frozen=True, slots=True)
class FetchOptions:
    """Where artifacts may come from: the vendored `store` first, then the `cache`, then a fetcher.

    Without `online` nothing is fetched. `jobs` origins are fetched at a time; `told` hears how far it is.
    """

    store: ArtifactStore
    fetchers: Mapping[type[Origin], Fetcher]
    cache: ArtifactCache = field(default_factory=NoCache)
    online: bool = True
    jobs: int = 8
    context: FetchContext = field(default_factory=FetchContext)
    on_progress: Callable[[str, float], None] = lambda *_: None


def resolve_sources(
    sources: Iterable[ArtifactSource], options: FetchOptions
) -> dict[ArtifactSource, Outcome]:
    """The package at each source's path, or why it cannot be had; in the order of `sources`.

    An origin is fetched once however many paths of it are used, and no failure hides another.
    """
    wanted = list(dict.fromkeys(sources))
    outcomes = {source: _find_local(source, options) for source in wanted}
    missing = [source for source in wanted if outcomes[source] is None]
    outcomes.update(_download_all(missing, options) if options.online else _offline_errors(missing))
    return {source: outcome for source, outcome in outcomes.items() if outcome is not None}


def _find_local(source: ArtifactSource, options: FetchOptions) -> Outcome | None:
    """What is at hand; content that is not what it should be is a failure, never a reason to fetch."""
    try:
        vendored = options.store.get(source)
        if vendored is not None:
            return dataclasses.replace(vendored, location="the vendored store")
        settings = options.fetchers[type(source.origin)].settings(source.origin)
        cached = options.cache.get(source, settings)
        return dataclasses.replace(cached, location="the artifact cache") if cached is not None else None
    except ArtifactError as failure:
        return failure


def _download_all(sources: Sequence[ArtifactSource], options: FetchOptions) -> dict[ArtifactSource, Outcome]:
    by_origin: dict[Origin, list[ArtifactSource]] = {}
    for source in sources:
        by_origin.setdefault(source.origin, []).append(source)
    progress = FetchProgress(len(by_origin), options.on_progress)
    work = [
        partial(_download_origin, origin, group, options, progress) for origin, group in by_origin.items()
    ]
    return {
        source: outcome for found in run_parallel(work, options.jobs) for source, outcome in found.items()
    }


def _download_origin(
    origin: Origin, sources: Sequence[ArtifactSource], options: FetchOptions, progress: FetchProgress
) -> dict[ArtifactSource, Outcome]:
    """One origin's packages at the paths of `sources`, kept for later runs."""
    context = dataclasses.replace(options.context, on_received=progress.add_bytes)
    progress.begin(origin)
    try:
        outcomes = _fetch_paths(options.fetchers[type(origin)], origin, sources, context)
        settings = options.fetchers[type(origin)].settings(origin)
        for source, outcome in outcomes.items():
            if not isinstance(outcome, ArtifactError):
                options.cache.put(source, settings, outcome)
        return outcomes
    finally:
        progress.end(origin)


def _fetch_paths(
    fetcher: Fetcher, origin: Origin, sources: Sequence[ArtifactSource], context: FetchContext
) -> dict[ArtifactSource, Outcome]:
    """The packages at several paths, fetched together; apart where the fault of one would be that of all."""
    try:
        package = fetcher.fetch(origin, [source.path for source in sources], context)
    except ArtifactError as failure:
        if len(sources) == 1 or not fetcher.reads_paths or failure.reason not in _PATH_SPECIFIC_REASONS:
            return dict.fromkeys(sources, failure)
        separate = [_fetch_paths(fetcher, origin, [source], context) for source in sources]
        return {source: outcome for found in separate for source, outcome in found.items()}
    return {source: _select_path(package, source) for source in sources}


def _select_path(package: Package, source: ArtifactSource) -> Outcome:
    subtree = package.subtree(source.path)
    if subtree.files or subtree.outside or not source.path:
        return subtree
    return ArtifactError(
        Reason.ARTIFACT_NOT_FOUND,
        f"{format_origin(source.origin)} has no directory `{sanitize_text(source.path)}`",
        hint="set `source.path` to a directory of the artifact",
    )


def _offline_errors(sources: Iterable[ArtifactSource]) -> dict[ArtifactSource, Outcome]:
    return {
        source: ArtifactError(
            Reason.ARTIFACT_UNAVAILABLE_OFFLINE,
            f"{format_source(source)} is neither in `.kagent/artifacts` nor in the cache, and this run may not"
            " use the network",
            hint="where there is a network, run `kagent-render render` and commit the lock, or"
            " `kagent-render vendor` and commit the content",
        )
        for source in sources
    }


@dataclass(slots=True)
class FetchProgress:
    """Counts artifacts and bytes from several threads.

    At each change `told` is called with a sentence, and with the share of the artifacts that are done.
    """

    total: int
    on_progress: Callable[[str, float], None]
    _bytes: int = 0
    _done: int = 0
    _active: list[Origin] = field(default_factory=list)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def add_bytes(self, size: int) -> None:
        """Count bytes that arrived."""
        with self._lock:
            self._bytes += size
            self._report()

    def begin(self, origin: Origin) -> None:
        """Note that an artifact is being fetched."""
        with self._lock:
            self._active.append(origin)
            self._report()

    def end(self, origin: Origin) -> None:
        """Note that an artifact is there, or has failed."""
        with self._lock:
            self._active.remove(origin)
            self._done += 1
            self._report()

    def _report(self) -> None:
        self.on_progress(self._format_status(), self._done / self.total)

    def _format_status(self) -> str:
        text = f"Fetching artifacts: {self._done} of {self.total}, {format_size(self._bytes)}"
        if not self._active or self.total - self._done > _SHOW_SOURCE_THRESHOLD:
            return text
        more = f" and {len(self._active) - 1} more" if len(self._active) > 1 else ""
        return f"{text}, waiting for {abbreviate_hashes(format_origin(self._active[0]))}{more}"


def run_parallel(tasks: Sequence[Callable[[], T]], workers: int) -> list[T]:
    """What each piece of `work` gives, on at most `workers` threads; raises what the first one raised.

    The threads are daemons: a pool of the standard library would keep Ctrl-C waiting for servers.
    """
    waiting: queue.SimpleQueue[int] = queue.SimpleQueue()
    done: queue.SimpleQueue[Done[T]] = queue.SimpleQueue()
    stop = threading.Event()
    for index in range(len(tasks)):
        waiting.put(index)

    def labour() -> None:
        while not stop.is_set():
            try:
                index = waiting.get_nowait()
            except queue.Empty:
                return
            try:
                done.put((index, tasks[index](), None))
            except BaseException as error:
                done.put((index, None, error))

    for _ in range(max(1, min(workers, len(tasks)))):
        threading.Thread(target=labour, daemon=True).start()
    try:
        return _collect_results(done, len(tasks))
    finally:
        stop.set()


def _collect_results(done: queue.SimpleQueue[Done[T]], count: int) -> list[T]:
    results: dict[int, T] = {}
    for _ in range(count):
        index, result, error = _next_result(done)
        if error is not None:
            raise error
        results[index] = result  # type: ignore[assignment]
    return [results[index] for index in range(count)]


def _next_result(done: queue.SimpleQueue[Done[T]]) -> Done[T]:
    """The next result; an interrupt that comes just before the wait is seen a moment later."""
    while True:
        try:
            return done.get(timeout=_POLL_SECONDS)
        except queue.Empty:
            continue
