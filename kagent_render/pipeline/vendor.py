"""What `vendor` and `vendor --check` share: one root's artifacts, judged and held against its store.

What `kagent-render vendor` does: gets every artifact of every root, then writes, or writes nothing.

`kagent-render vendor --check`: whether the vendored store is what `vendor` would write.

Judges what was got for the vendored store: what may be in it, and what is wrong with the rest.
"""

from __future__ import annotations

import dataclasses
from dataclasses import dataclass
from typing import TYPE_CHECKING

from kagent_render.api.source_identity import format_source, source_key
from kagent_render.artifacts.errors import ArtifactError
from kagent_render.artifacts.package import tree_digest
from kagent_render.artifacts.store import INDEX_PATH, STORE_DIRECTORY, VendoredStore, find_intact_digests
from kagent_render.artifacts.vendor import (
    check_vendorable,
    list_store_names,
    plan_store,
    read_store,
    report_store_drift,
    report_unmanaged_files,
    write_store,
)
from kagent_render.diagnostics.model import Diagnostic, SourcePosition, deduplicate, escalate_warnings
from kagent_render.diagnostics.reasons import Reason
from kagent_render.errors import RenderError
from kagent_render.output.disk import DiskOutput, lock_output
from kagent_render.pipeline.cache import ParseCache, open_render_cache, program_fingerprint
from kagent_render.pipeline.fetch import fetch_artifacts, read_locked_selections, verify_against_locks
from kagent_render.pipeline.roots import open_output, require_work_tree, translate_output_errors
from kagent_render.pipeline.usage import find_artifact_uses
from kagent_render.source.discovery import discover_sources
from kagent_render.source.readers import WorkTree

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping, Sequence

    from kagent_render.api.hub import ArtifactSource
    from kagent_render.artifacts.vendor import StorePlan, StoreState
    from kagent_render.pipeline.options import Progress, RunOptions
    from kagent_render.pipeline.roots import Root
    from kagent_render.pipeline.usage import ArtifactUses
    from kagent_render.source.config import RenderConfig


if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kagent_render.api.hub import ArtifactSource
    from kagent_render.artifacts.package import Package, PinnedSelection
    from kagent_render.artifacts.store import IndexEntry

    Outcome = Package | ArtifactError


@dataclass(frozen=True, slots=True)
class StoreComparison:
    """One root's artifacts as they were got and judged, the store as it is, and what has to change."""

    uses: ArtifactUses
    verified: VerifiedArtifacts
    present: StoreState
    plan: StorePlan


@dataclass(frozen=True, slots=True)
class VendoredRoot:
    """One root for printing; `store` is None where it cannot be read, `written` tells what was done."""

    root: Root
    diagnostics: tuple[Diagnostic, ...]
    store: StoreComparison | None = None
    written: bool = False

    @property
    def changed(self) -> tuple[str, ...]:
        """The paths from the root that were written, or would be."""
        return tuple(f"{STORE_DIRECTORY}/{name}" for name in self.store.plan.changed) if self.store else ()


def _read_uses(root: Root, config: RenderConfig, options: RunOptions, progress: Progress) -> ArtifactUses:
    """Which artifacts the root's manifests name; files and folders that cannot be read are doubts too."""
    progress("Reading manifests")
    with open_render_cache(enabled=options.use_cache) as cache:
        files = ParseCache(cache, program_fingerprint(), root.reader)
        sources = discover_sources(root.reader, config, files.lookup)
        uses = find_artifact_uses(sources.documents, files.decode)
        files.save({found.source.path for found in sources.diagnostics if found.source is not None})
    unread = (
        found for found in sources.diagnostics if found.is_error or found.reason is Reason.SOURCE_UNREADABLE
    )
    return dataclasses.replace(uses, source_errors=(*unread, *uses.source_errors))


def _read_current_store(root: Root, *, lenient: bool = False) -> StoreState:
    """The root's store as it is, where the manifests come from; raises ArtifactFailure."""
    if not isinstance(root.files, WorkTree):
        return read_store(root.files, list_store_names(root.files))
    with DiskOutput(root.directory, STORE_DIRECTORY, max_depth=1) as directory:
        return _read_disk_store(root, directory, lenient=lenient)


def _read_disk_store(root: Root, directory: DiskOutput, *, lenient: bool) -> StoreState:
    """The store as it is on disk now; raises ArtifactFailure."""
    names = [entry.path for entry in directory.entries()]
    return read_store(WorkTree(root.directory), names, ignore_invalid_index=lenient)


def _compare_store(
    root: Root,
    config: RenderConfig,
    uses: ArtifactUses,
    outcomes: Mapping[ArtifactSource, Outcome],
    present: StoreState,
) -> StoreComparison:
    """Judge what was got, and plan what has to change."""
    with open_output(root, config.output) as output:
        verified = _verify_artifacts(outcomes, present.entries, read_locked_selections(output))
    return StoreComparison(
        uses, verified, present, plan_store(verified.packages, _used_keys(uses, present), present)
    )


def _used_keys(uses: ArtifactUses, present: StoreState) -> Collection[str]:
    """The identity keys that have to stay: with a doubtful document, whatever is there may be used."""
    named = {source_key(source) for source in uses.sources}
    return named | present.entries.keys() if uses.source_errors else named


def _collect_errors(root: Root, store: StoreComparison) -> list[Diagnostic]:
    """What is wrong with the documents, and each artifact's failure at every field that names it."""
    failures = store.verified.failures
    errors = [use.diagnostic(failures[use.source]) for use in store.uses.known if use.source in failures]
    return deduplicate([*root.diagnostics, *store.uses.source_errors, *errors])


def _unreadable_index_result(root: Root, failure: ArtifactError) -> VendoredRoot:
    """A root whose index cannot be read, which is told once."""
    position = SourcePosition(INDEX_PATH, 1, 1)
    diagnostic = Diagnostic(
        failure.reason, failure.message, hint=failure.hint, source=position, sensitive=True
    )
    return VendoredRoot(root, (*root.diagnostics, diagnostic))


def _plan_vendoring(root: Root, options: RunOptions, progress: Progress, *, repair: bool) -> VendoredRoot:
    """What has to be written to one root, with nothing written yet."""
    if root.config is None:
        return VendoredRoot(root, root.diagnostics)
    require_work_tree(root)
    uses = _read_uses(root, root.config, options, progress)
    try:
        present = _read_current_store(root, lenient=repair)
    except ArtifactError as failure:
        return _unreadable_index_result(root, failure)
    if options.stdin is not None:
        _reject_empty_stdin(uses, present)
    outcomes = _fetch(root, root.config, options, uses.sources, progress, repair=repair)
    digests = (
        tree_digest(outcome) for outcome in outcomes.values() if not isinstance(outcome, ArtifactError)
    )
    store = _compare_store(root, root.config, uses, outcomes, _mark_intact(root, present, digests))
    warnings = escalate_warnings(report_unmanaged_files(store.plan), strict=options.strict)
    return VendoredRoot(root, (*_collect_errors(root, store), *warnings), store)


def _reject_empty_stdin(uses: ArtifactUses, present: StoreState) -> None:
    """A stream names no artifact, but there are some: more often the program before it failed."""
    if present.entries and not uses.known:
        raise RenderError(
            f"stdin names no artifact, and `{STORE_DIRECTORY}` holds some: they would all be removed",
            "look at what wrote the stream, or remove the folder if that is meant",
        )


def _fetch(
    root: Root,
    config: RenderConfig,
    options: RunOptions,
    sources: Sequence[ArtifactSource],
    progress: Progress,
    *,
    repair: bool,
) -> dict[ArtifactSource, Outcome]:
    """Every artifact or its failure; to `repair` is to get again, past the store, what failed."""
    outcomes = dict(fetch_artifacts(root, config, options, sources, progress))
    failed = [source for source, outcome in outcomes.items() if isinstance(outcome, ArtifactError)]
    if repair and failed:
        outcomes.update(fetch_artifacts(root, config, options, failed, progress, skip_vendored=True))
    return outcomes


def _mark_intact(root: Root, present: StoreState, digests: Iterable[str]) -> StoreState:
    """The store with those of the tree digests intact whose content is on disk."""
    return dataclasses.replace(present, intact=find_intact_digests(WorkTree(root.directory), digests))


def _blocks_writing(planned: VendoredRoot) -> bool:
    """Whether nothing may be written; a doubtful document only keeps things from being removed."""
    if planned.store is None:
        return True
    source_errors = planned.store.uses.source_errors
    return any(diagnostic.is_error and diagnostic not in source_errors for diagnostic in planned.diagnostics)


def _write_vendored(planned: VendoredRoot, progress: Progress, *, repair: bool) -> VendoredRoot:
    """Write what was planned for one root, unless nothing has to change."""
    root, store = planned.root, planned.store
    if store is None or not store.plan.changed:
        return dataclasses.replace(planned, written=True)
    progress("Writing")
    with (
        translate_output_errors(root),
        DiskOutput(root.directory, STORE_DIRECTORY, max_depth=1) as directory,
        lock_output(directory, lambda: progress("Waiting for another kagent-render")),
    ):
        plan = _replan(root, store, directory, repair=repair)
        write_store(plan, directory)
    return dataclasses.replace(planned, store=dataclasses.replace(store, plan=plan), written=True)


def _replan(root: Root, store: StoreComparison, directory: DiskOutput, *, repair: bool) -> StorePlan:
    """The plan for what is there now that no other run writes: one may have written since."""
    try:
        present = _read_disk_store(root, directory, lenient=repair)
    except ArtifactError as failure:
        raise RenderError(failure.message, failure.hint) from None
    present = _mark_intact(root, present, [artifact.digest for artifact in store.plan.artifacts])
    return plan_store(store.verified.packages, _used_keys(store.uses, present), present)


def check_store(root: Root, options: RunOptions, progress: Progress) -> VendoredRoot:
    if root.config is None:
        return VendoredRoot(root, root.diagnostics)
    uses = _read_uses(root, root.config, options, progress)
    try:
        present = _read_current_store(root)
    except ArtifactError as failure:
        return _unreadable_index_result(root, failure)
    progress(f"Reading {len(uses.sources)} artifacts")
    vendored = VendoredStore(root.files, {key: entry.digest for key, entry in present.entries.items()})
    outcomes = {source: _read_vendored(vendored, source) for source in uses.sources}
    digests = (
        tree_digest(outcome) for outcome in outcomes.values() if not isinstance(outcome, ArtifactError)
    )
    present = dataclasses.replace(present, intact=frozenset(digests))
    store = _compare_store(root, root.config, uses, outcomes, present)
    diagnostics = escalate_warnings(
        [*report_store_drift(store.plan, present), *report_unmanaged_files(store.plan)], strict=options.strict
    )
    return VendoredRoot(root, (*_collect_errors(root, store), *diagnostics), store)


def _read_vendored(store: VendoredStore, source: ArtifactSource) -> Outcome:
    """The vendored package of a source, or why there is none."""
    try:
        return store.get(source) or _not_vendored_error(source)
    except ArtifactError as failure:
        return failure


@dataclass(frozen=True, slots=True)
class VerifiedArtifacts:
    """What may be vendored, and the failure of each source that may not."""

    packages: Mapping[ArtifactSource, Package]
    failures: Mapping[ArtifactSource, ArtifactError]


def _verify_artifacts(
    outcomes: Mapping[ArtifactSource, Outcome],
    entries: Mapping[str, IndexEntry],
    locked: Mapping[str, Sequence[PinnedSelection]],
) -> VerifiedArtifacts:
    """Hold what was got against what a repository can keep, and what index and locks pin by identity key."""
    results = {
        source: _verify_artifact(source, outcome, entries, locked) for source, outcome in outcomes.items()
    }
    return VerifiedArtifacts(
        {source: result for source, result in results.items() if not isinstance(result, ArtifactError)},
        {source: result for source, result in results.items() if isinstance(result, ArtifactError)},
    )


def _verify_artifact(
    source: ArtifactSource,
    outcome: Outcome,
    entries: Mapping[str, IndexEntry],
    locked: Mapping[str, Sequence[PinnedSelection]],
) -> Outcome:
    if isinstance(outcome, ArtifactError):
        return outcome
    try:
        check_vendorable(source, outcome)
        key = source_key(source)
        _verify_against_index(source, outcome, entries.get(key))
        verify_against_locks(source, outcome, locked.get(key, ()))
    except ArtifactError as failure:
        return failure
    return outcome


def _verify_against_index(source: ArtifactSource, package: Package, entry: IndexEntry | None) -> None:
    """What is got in the place of damaged content has to be what the index pins."""
    actual = tree_digest(package)
    if entry is not None and entry.digest != actual:
        raise ArtifactError(
            Reason.ARTIFACT_DIGEST_MISMATCH,
            f"{format_source(source)} gives other content than its entry in the index of the vendored store"
            f" pins: expected `{entry.digest}`, got `{actual}`",
            hint="either what serves it was tampered with: find out who changed it; or the index was edited:"
            " restore it from Git, or delete the entry to pin what is served now",
        )


def _not_vendored_error(source: ArtifactSource) -> ArtifactError:
    """The failure of a source that the vendored store does not hold."""
    return ArtifactError(
        Reason.ARTIFACT_NOT_VENDORED,
        f"{format_source(source)} is not in `.kagent/artifacts`",
        hint="run `kagent-render vendor`, then `git add --force .kagent/artifacts`",
    )
