"""Update or check the vendored store, the copy of a root's artifacts in `.kagent/artifacts`."""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass

from kagent_render.api.hub import ArtifactSource
from kagent_render.api.source_identity import format_source, source_key
from kagent_render.artifacts.errors import ArtifactError
from kagent_render.artifacts.package import Package, PinnedSelection, tree_digest
from kagent_render.artifacts.store import (
    INDEX_PATH,
    STORE_DIRECTORY,
    IndexEntry,
    VendoredStore,
    find_intact_digests,
)
from kagent_render.artifacts.vendor import (
    StorePlan,
    StoreState,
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
from kagent_render.diagnostics.wording import plural
from kagent_render.errors import RenderError
from kagent_render.output.disk import DiskOutput, lock_output
from kagent_render.pipeline.cache import read_sources
from kagent_render.pipeline.fetch import fetch_artifacts, read_locked_selections, verify_against_locks
from kagent_render.pipeline.options import Progress, RunOptions
from kagent_render.pipeline.roots import (
    Root,
    open_output,
    open_roots,
    require_work_tree,
    translate_output_errors,
)
from kagent_render.pipeline.usage import ArtifactUses, find_artifact_uses
from kagent_render.source.config import RenderConfig
from kagent_render.source.readers import WorkTree

Outcome = Package | ArtifactError


@dataclass(frozen=True, slots=True)
class VerifiedArtifacts:
    """The fetched artifacts that are valid to vendor, and an error for each of the others."""

    packages: Mapping[ArtifactSource, Package]
    failures: Mapping[ArtifactSource, ArtifactError]


@dataclass(frozen=True, slots=True)
class StoreComparison:
    """The artifacts that a project needs, those already vendored, and the changes to make them match."""

    uses: ArtifactUses
    verified: VerifiedArtifacts
    present: StoreState
    plan: StorePlan


@dataclass(frozen=True, slots=True)
class VendoredRoot:
    """The result of updating or checking a project's vendored store.

    `store` is None if `kagent-render.yaml` or the store's index file is unreadable.
    """

    root: Root
    diagnostics: tuple[Diagnostic, ...]
    store: StoreComparison | None = None
    written: bool = False

    @property
    def changed(self) -> tuple[str, ...]:
        """The paths in the vendored store that changed or would change, relative to the project."""
        return tuple(f"{STORE_DIRECTORY}/{name}" for name in self.store.plan.changed) if self.store else ()


def vendor_roots(
    roots: Iterable[Root], options: RunOptions, progress: Progress, *, repair: bool = False
) -> list[VendoredRoot]:
    """Update the vendored stores of the given projects.

    Nothing is written if any artifact of any project cannot be fetched or verified. With `repair`,
    damaged artifacts are fetched again and an invalid index file is rebuilt.
    """
    results = []
    for root in roots:
        with translate_output_errors(root):
            results.append(_plan_vendoring(root, options, progress, repair=repair))
    if any(map(_blocks_writing, results)):
        return results
    return [_write_vendored(result, progress, repair=repair) for result in results]


def check_vendored_roots(options: RunOptions, progress: Progress) -> list[VendoredRoot]:
    """Report missing, damaged and unused artifacts in the selected roots, without using the network."""
    results = []
    for root in open_roots(options, nested=True):
        with translate_output_errors(root):
            results.append(_check_store(root, options, progress))
    return results


def _plan_vendoring(root: Root, options: RunOptions, progress: Progress, *, repair: bool) -> VendoredRoot:
    """Fetch a project's artifacts and compute the changes to its vendored store, without writing."""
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


def _check_store(root: Root, options: RunOptions, progress: Progress) -> VendoredRoot:
    if root.config is None:
        return VendoredRoot(root, root.diagnostics)
    uses = _read_uses(root, root.config, options, progress)
    try:
        present = _read_current_store(root)
    except ArtifactError as failure:
        return _unreadable_index_result(root, failure)
    progress(f"Reading {plural(len(uses.sources), 'artifact')}")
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


def _read_uses(root: Root, config: RenderConfig, options: RunOptions, progress: Progress) -> ArtifactUses:
    """Find the artifacts that the manifests reference. Record unreadable manifests in `source_errors`."""
    progress("Reading manifests")
    with read_sources(root, config, use_cache=options.use_cache) as (sources, decode):
        uses = find_artifact_uses(sources.documents, decode)
    unread = (
        diagnostic
        for diagnostic in sources.diagnostics
        if diagnostic.is_error or diagnostic.reason is Reason.SOURCE_UNREADABLE
    )
    return dataclasses.replace(uses, source_errors=(*unread, *uses.source_errors))


def _read_current_store(root: Root, *, lenient: bool = False) -> StoreState:
    """Read the vendored store from where the manifests came from: the working tree, Git index or a commit."""
    if not isinstance(root.files, WorkTree):
        return read_store(root.files, list_store_names(root.files))
    with DiskOutput(root.directory, STORE_DIRECTORY, max_depth=1) as directory:
        return _read_disk_store(root, directory, lenient=lenient)


def _read_disk_store(root: Root, directory: DiskOutput, *, lenient: bool) -> StoreState:
    names = [entry.path for entry in directory.entries()]
    return read_store(WorkTree(root.directory), names, ignore_invalid_index=lenient)


def _compare_store(
    root: Root,
    config: RenderConfig,
    uses: ArtifactUses,
    outcomes: Mapping[ArtifactSource, Outcome],
    present: StoreState,
) -> StoreComparison:
    """Verify the fetched artifacts, and compute what to add to or remove from the vendored store."""
    with open_output(root, config.output) as output:
        verified = _verify_artifacts(outcomes, present.entries, read_locked_selections(output))
    return StoreComparison(
        uses, verified, present, plan_store(verified.packages, _used_keys(uses, present), present)
    )


def _used_keys(uses: ArtifactUses, present: StoreState) -> Collection[str]:
    """Return the `source_key` of each artifact that belongs in the vendored store.

    An invalid manifest might reference any artifact, so if there is one, everything already vendored is
    kept.
    """
    referenced = {source_key(source) for source in uses.sources}
    return referenced | present.entries.keys() if uses.source_errors else referenced


def _collect_errors(root: Root, store: StoreComparison) -> list[Diagnostic]:
    """List configuration and manifest problems, plus an error at each reference to an unusable artifact."""
    failures = store.verified.failures
    errors = [use.diagnostic(failures[use.source]) for use in store.uses.known if use.source in failures]
    return deduplicate([*root.diagnostics, *store.uses.source_errors, *errors])


def _unreadable_index_result(root: Root, failure: ArtifactError) -> VendoredRoot:
    position = SourcePosition(INDEX_PATH, 1, 1)
    diagnostic = Diagnostic(
        failure.reason, failure.message, hint=failure.hint, source=position, sensitive=True
    )
    return VendoredRoot(root, (*root.diagnostics, diagnostic))


def _reject_empty_stdin(uses: ArtifactUses, present: StoreState) -> None:
    """Reject manifests from stdin if they would remove every vendored artifact.

    Such input usually means that the previous command in the shell pipeline failed.
    """
    if present.entries and not uses.known:
        raise RenderError(
            f"stdin references no artifacts; vendoring would delete everything in `{STORE_DIRECTORY}`",
            "check the command that produced the input, or delete the directory yourself",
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
    """Fetch the artifacts. With `repair`, retry failed ones without using their vendored copy."""
    outcomes = dict(fetch_artifacts(root, config, options, sources, progress))
    failed = [source for source, outcome in outcomes.items() if isinstance(outcome, ArtifactError)]
    if repair and failed:
        outcomes.update(fetch_artifacts(root, config, options, failed, progress, skip_vendored=True))
    return outcomes


def _mark_intact(root: Root, present: StoreState, digests: Iterable[str]) -> StoreState:
    """Check which of the artifacts identified by `digests` have an undamaged vendored copy.

    Return the state of the vendored store, `present`, with those digests in its `intact` field.
    """
    return dataclasses.replace(present, intact=find_intact_digests(WorkTree(root.directory), digests))


def _blocks_writing(planned: VendoredRoot) -> bool:
    """Return True if an error prevents updating the vendored store.

    Errors in manifests do not prevent it: new artifacts are still added, but none are removed.
    """
    if planned.store is None:
        return True
    source_errors = planned.store.uses.source_errors
    return any(diagnostic.is_error and diagnostic not in source_errors for diagnostic in planned.diagnostics)


def _write_vendored(planned: VendoredRoot, progress: Progress, *, repair: bool) -> VendoredRoot:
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
    """Read the vendored store again and recompute the changes to make.

    Call this after locking the directory, because another process may have written to it since the first
    read.
    """
    try:
        present = _read_disk_store(root, directory, lenient=repair)
    except ArtifactError as failure:
        raise RenderError(failure.message, failure.hint) from None
    present = _mark_intact(root, present, [artifact.digest for artifact in store.plan.artifacts])
    return plan_store(store.verified.packages, _used_keys(store.uses, present), present)


def _read_vendored(store: VendoredStore, source: ArtifactSource) -> Outcome:
    try:
        return store.get(source) or _not_vendored_error(source)
    except ArtifactError as failure:
        return failure


def _verify_artifacts(
    outcomes: Mapping[ArtifactSource, Outcome],
    entries: Mapping[str, IndexEntry],
    locked: Mapping[str, Sequence[PinnedSelection]],
) -> VerifiedArtifacts:
    """Check that each artifact can be stored in Git and matches the vendored store's index and the locks."""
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
    """Raise `ArtifactError` if an artifact's digest is not the one recorded when it was vendored.

    This stops `vendor --repair` from replacing a damaged copy with different content.
    """
    actual = tree_digest(package)
    if entry is not None and entry.digest != actual:
        raise ArtifactError(
            Reason.ARTIFACT_DIGEST_MISMATCH,
            f"{format_source(source)} does not match the index of the vendored store:"
            f" expected `{entry.digest}`, got `{actual}`",
            hint="check the source for tampering, or restore the index from Git if it was edited;"
            " to accept the new content, delete the index entry",
        )


def _not_vendored_error(source: ArtifactSource) -> ArtifactError:
    return ArtifactError(
        Reason.ARTIFACT_NOT_VENDORED,
        f"{format_source(source)} is not in `.kagent/artifacts`",
        hint="run `kagent-render vendor`, then `git add --force .kagent/artifacts`",
    )
