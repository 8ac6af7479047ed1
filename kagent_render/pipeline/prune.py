"""Remove retained ActorTemplates that are neither recent nor in use, without compiling the manifests."""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass

from kagent_render.api.paths import KUSTOMIZATION
from kagent_render.diagnostics.model import Diagnostic, PairRef, SourcePosition
from kagent_render.diagnostics.reasons import Reason
from kagent_render.errors import RenderError
from kagent_render.formats.document import Document
from kagent_render.formats.yaml_reader import read_yaml
from kagent_render.formats.yaml_writer import dump_yaml
from kagent_render.fs import OutputReader, ReadError, Subdirectory
from kagent_render.git.repository import RepositoryError
from kagent_render.lock.io import LockProblem, read_lock, set_retained
from kagent_render.lock.retention import (
    LockHistory,
    RetainedRevision,
    descends_from,
    drop_pruned,
    intersect_history,
    read_history,
    select_retained,
)
from kagent_render.output.disk import DiskOutput, lock_output
from kagent_render.output.layout import (
    FileRole,
    Owner,
    classify_path,
    lock_path,
    manifest_path,
    pair_directory,
)
from kagent_render.output.plan import OutputPlan, PairOutput, pair_kustomization, plan_output
from kagent_render.output.sync import compare_output, keep_kustomization, write_plan
from kagent_render.pipeline.cache import InMemoryRenderCache, read_sources
from kagent_render.pipeline.guards import empty_output_error, escalate_unread_sources, removes_everything
from kagent_render.pipeline.history import CommittedHistory, History, MergedHistory
from kagent_render.pipeline.options import Progress, RunOptions
from kagent_render.pipeline.plan import (
    find_orphans_in_use,
    find_other_target_manifests,
    find_rendered_owners,
    uses_config_maps,
)
from kagent_render.pipeline.results import RootReport
from kagent_render.pipeline.roots import Root, open_roots, require_work_tree, translate_output_errors
from kagent_render.pipeline.usage import (
    DeclaredOwners,
    find_declared_owners,
    find_in_use_files,
    in_use_documents_valid,
    names_in_use,
)
from kagent_render.source.config import CONTROLLER_TARGET, RenderConfig
from kagent_render.source.readers import GitRevision
from kagent_render.target.registry import newest_target

_MAX_FILE_BYTES = 64 * 1024 * 1024


@dataclass(frozen=True, slots=True)
class PruneRequest:
    """The values of `--keep`, `--base`, `--dry-run` and `--allow-empty`."""

    keep: int | None
    base: str | None
    dry_run: bool
    allow_empty: bool = False


@dataclass(frozen=True, slots=True)
class PrunedPair:
    """The result of pruning one pair.

    Attributes:
        removed: The names of the removed ActorTemplates.
        held: The names of the ActorTemplates that are kept only because they are in use.
        gone: True if the manifests no longer define the pair.
    """

    pair: PairRef
    removed: tuple[str, ...] = ()
    held: tuple[str, ...] = ()
    gone: bool = False


@dataclass(frozen=True, slots=True)
class PrunedRoot:
    """The result of pruning a project.

    `holders` maps (namespace, ActorTemplate name) to the InUse files that list the ActorTemplate as
    needed by a running instance.
    """

    report: RootReport
    pairs: Sequence[PrunedPair] = ()
    holders: Mapping[tuple[str, str], tuple[str, ...]] | None = None

    def find_holders(self, pair: PrunedPair, name: str) -> tuple[str, ...]:
        """Return the paths of the InUse files that list an ActorTemplate as needed by a running instance."""
        return (self.holders or {}).get((pair.pair.namespace, name), ())


def prune_roots(options: RunOptions, request: PruneRequest, progress: Progress) -> list[PrunedRoot]:
    """Remove old, unused ActorTemplates from the projects at `options.path`.

    InUse documents list the ActorTemplates that running instances need. If one of those documents is
    invalid, nothing is removed from its project.

    Raises:
        RenderError: `--keep` or `--base` is invalid, every agent would be removed without
            `--allow-empty`, or an output directory cannot be written.
    """
    results = []
    for root in open_roots(options, nested=True):
        with translate_output_errors(root):
            results.append(_prune_root(root, options, request, progress))
    return results


def _prune_root(root: Root, options: RunOptions, request: PruneRequest, progress: Progress) -> PrunedRoot:
    if root.config is None:
        return PrunedRoot(RootReport(root, (), root.diagnostics, (), aborted=True))
    require_work_tree(root)
    allowed = root.config.retention.revisions
    if request.keep is not None and request.keep > allowed:
        raise RenderError(f"`--keep {request.keep}` exceeds `retention.revisions`, which is {allowed}")
    documents, declared = _read_declared(root, root.config, options, progress)
    if not in_use_documents_valid(declared.source_errors):
        return PrunedRoot(
            RootReport(root, (), [*root.diagnostics, *declared.source_errors], (), aborted=True)
        )
    return _prune_output(root, root.config, options, documents, declared, request, progress)


def _read_declared(
    root: Root, config: RenderConfig, options: RunOptions, progress: Progress
) -> tuple[Sequence[Document], DeclaredOwners]:
    """Read the documents of a root and find the pairs and PlatformAgents that they define."""
    progress("Reading manifests")
    with read_sources(root, config, use_cache=options.uses_render_cache) as (sources, decode):
        declared = find_declared_owners(sources.documents, decode)
    diagnostics = escalate_unread_sources(root, config, sources, declared.owners)
    unread = (diagnostic for diagnostic in diagnostics if diagnostic.is_error)
    return sources.documents, dataclasses.replace(declared, source_errors=(*unread, *declared.source_errors))


def _prune_output(
    root: Root,
    config: RenderConfig,
    options: RunOptions,
    documents: Sequence[Document],
    declared: DeclaredOwners,
    request: PruneRequest,
    progress: Progress,
) -> PrunedRoot:
    revisions, dry_run = config.retention.revisions, request.dry_run
    base = _history_at(root, config, request.base) if request.base is not None else None
    policy = PrunePolicy(
        request.keep or revisions, revisions, names_in_use(documents), base, config.target or ""
    )
    with ExitStack() as stack:
        output = stack.enter_context(DiskOutput(root.directory, config.output))
        if not dry_run and any(True for _ in output.entries()):
            # Lock before reading, so that a concurrent render cannot invalidate the plan.
            stack.enter_context(lock_output(output, lambda: progress("Waiting for another kagent-render")))
        # An invalid document may define any of the rendered pairs, so none of them counts as deleted.
        owners = {*declared.owners, *(_owners_with_files(output) if declared.source_errors else ())}
        history = CommittedHistory(root, config.output, options, InMemoryRenderCache())
        pruner = _Pruner(output, config.output, owners, history, policy)
        plan = keep_kustomization(pruner.plan(), output)
        comparison = compare_output(plan, output)
        if not request.allow_empty and removes_everything(plan, comparison):
            raise empty_output_error(config.output, "prune")
        if not dry_run and (comparison.stale or comparison.leftovers):
            progress("Writing")
            write_plan(plan, output)
    report = RootReport(
        root,
        (),
        [*root.diagnostics, *declared.source_errors, *pruner.diagnostics],
        [f"{config.output}/{path}" for path in comparison.stale],
        removed=len(comparison.orphaned),
    )
    return PrunedRoot(report, pruner.pairs, find_in_use_files(documents))


def _history_at(root: Root, config: RenderConfig, revision: str) -> MergedHistory:
    if root.repository is None:
        raise RenderError("`--base` requires a Git repository")
    try:
        return MergedHistory(
            [Subdirectory(GitRevision(root.repository, revision), root.repo_path)], config.output
        )
    except (RepositoryError, ReadError) as error:
        raise RenderError(str(error), "specify a commit that exists in this clone") from None


def _owners_with_files(output: DiskOutput) -> set[Owner]:
    files = (classify_path(entry.path) for entry in output.entries())
    return {file.owner for file in files if file is not None and file.owner is not None}


@dataclass(frozen=True, slots=True)
class PrunePolicy:
    """The rules for which revisions to keep.

    Attributes:
        keep: The number of recent revisions to keep, including the current one.
        revisions: The value of `retention.revisions`.
        in_use: The ActorTemplate names that instances use, keyed by namespace.
        base: If set, also drop retained revisions that this history does not contain.
        target: The target of the root. It decides how the manifests of deleted pairs are packaged.
    """

    keep: int
    revisions: int
    in_use: Mapping[str, frozenset[str]]
    base: History | None = None
    target: str = ""


class _Pruner:
    """Plans the pruning of one output directory, collecting results in `pairs` and `diagnostics`."""

    def __init__(
        self,
        output: OutputReader,
        directory: str,
        declared: Collection[Owner],
        history: History,
        policy: PrunePolicy,
    ) -> None:
        self.pairs: list[PrunedPair] = []
        self.diagnostics: list[Diagnostic] = []
        self._output = output
        self._directory = directory
        self._declared = declared
        self._history = history
        self._policy = policy
        self._paths = {entry.path for entry in output.entries()}
        self._manifests_by_pair = self._index_manifests()
        self._active = set(find_rendered_owners(output)) & set(declared)

    def plan(self) -> OutputPlan:
        """Return the files that the output directory should contain after pruning."""
        outputs, untouched = [], set()
        for owner in sorted(self._active, key=str):
            path = lock_path(owner)
            if (
                isinstance(owner, PairRef)
                and path in self._paths
                and (files := self._prune_pair(owner, path))
            ):
                outputs.append(files)
            else:
                untouched.add(owner)
        outputs += self._prune_orphans()
        return plan_output(
            outputs,
            untouched,
            packaged=uses_config_maps(self._policy.target),
            locks_only=self._policy.target == CONTROLLER_TARGET,
        )

    def _index_manifests(self) -> dict[PairRef, list[str]]:
        """Map each pair that has any output file to the names of its ActorTemplates."""
        by_pair: dict[PairRef, list[str]] = {}
        for path in sorted(self._paths):
            parsed = classify_path(path)
            if parsed is not None and parsed.pair is not None:
                names = by_pair.setdefault(parsed.pair, [])
                if parsed.role is FileRole.MANIFEST:
                    names.append(path.rpartition("/")[2].removesuffix(".yaml"))
        return by_pair

    def _prune_orphans(self) -> list[PairOutput]:
        """Prune pairs that were deleted or only partly written, keeping ActorTemplates still in use."""
        held = find_orphans_in_use(self._output, self._active, self._policy.in_use)
        for pair, names in self._manifests_by_pair.items():
            if pair in self._active:
                continue
            kept = tuple(held.get(pair, ()))
            removed = tuple(name for name in names if name not in kept)
            self.pairs.append(PrunedPair(pair, removed, kept, gone=pair not in self._declared))
        return [self._orphan_output(pair, names) for pair, names in held.items()]

    def _orphan_output(self, pair: PairRef, names: Iterable[str]) -> PairOutput:
        retained, target = self._read_all(pair, names), self._policy.target
        packaged = uses_config_maps(target)
        other_target = find_other_target_manifests(retained, target)
        return PairOutput(pair, None, {}, retained, packaged=packaged, other_target=other_target)

    def _prune_pair(self, pair: PairRef, path: str) -> PairOutput | None:
        """Return the files that a pair keeps after pruning, or None if nothing should change."""
        text = self._output.read(path, _MAX_FILE_BYTES)
        history = read_history(text)
        if history is None:
            self._validate_lock(text, pair, path)
            return None
        base = self._base_history(history, pair, path)
        if base is None:
            self.diagnostics.append(self._stale_lock_error(pair, path))
            return None
        in_use, current = self._in_use(pair), history.current
        if self._policy.base is not None:
            base = intersect_history(base, self._policy.base.lock(path), in_use)
        count = self._revisions_to_keep(history, base)
        kept = _still_listed(history, select_retained(current, base, count, in_use))
        # Like `render`, keep a manifest that is in use even if the lock does not list it.
        used = in_use.intersection(self._manifests(pair))
        listed = {*_template_names(kept), *used} - {*current.actor_templates}
        needed = {*current.actor_templates, *listed}
        removed = [name for name in _template_names(history.retained) if name not in needed]
        recent = {*current.actor_templates, *_template_names(select_retained(current, base, count))}
        # Like `render`, put the newest first. The last ones are left out if the ConfigMap is full.
        earlier = [name for name in _template_names(kept) if name in listed]
        earlier += sorted(listed.difference(earlier))
        up_to_date = kept == history.retained and self._is_up_to_date(
            pair, text, current.actor_templates, earlier
        )
        # Validating a lock is slow, so do it only if the pair will change.
        if not up_to_date and not (
            self._validate_lock(text, pair, path)
            and self._check_manifests_exist(pair, needed, report=kept != history.retained)
        ):
            return None
        self._record(pair, removed, listed - recent)
        if up_to_date:
            return None
        text = text if kept == history.retained else _with_retained(text, kept)
        return self._existing_output(pair, text, current.actor_templates, earlier)

    def _existing_output(
        self, pair: PairRef, lock: bytes, current: Iterable[str], earlier: Iterable[str]
    ) -> PairOutput:
        """Build a pair's output from `lock` and the named ActorTemplate files that are on disk.

        `current` and `earlier` name the ActorTemplates of the current and retained revisions. The Substrate
        API version is inferred from the current ones.
        """
        manifests, retained = self._read_all(pair, current), self._read_all(pair, earlier)
        target = newest_target(manifests.values())
        packaged, other_target = uses_config_maps(target), find_other_target_manifests(retained, target)
        return PairOutput(pair, lock, manifests, retained, packaged=packaged, other_target=other_target)

    def _validate_lock(self, text: bytes, pair: PairRef, path: str) -> bool:
        """Return True if the lock is valid. Otherwise record a diagnostic."""
        lock = read_lock(text, f"{self._directory}/{path}")
        if isinstance(lock, LockProblem):
            self.diagnostics.append(lock.diagnostic.with_pair(pair))
            return False
        return True

    def _is_up_to_date(
        self, pair: PairRef, lock: bytes, current: Collection[str], earlier: Collection[str]
    ) -> bool:
        """Return True if a pair's ActorTemplate files and kustomization need no changes.

        `current` and `earlier` name the current and retained ActorTemplates that should exist.
        """
        path = f"{pair_directory(pair)}/{KUSTOMIZATION}"
        if not current:  # On `kagent/v1`, a pair has no kustomization.
            return set(self._manifests(pair)) == set(earlier)
        if path not in self._paths or set(self._manifests(pair)) != {*current, *earlier}:
            return False
        expected = pair_kustomization(self._existing_output(pair, lock, current, earlier)).encode()
        return self._output.read(path, len(expected) + 1) == expected

    def _manifests(self, pair: PairRef) -> list[str]:
        return self._manifests_by_pair.get(pair, [])

    def _base_history(self, history: LockHistory, pair: PairRef, path: str) -> LockHistory | None:
        """Return the revisions from which `prune` chooses the ones that a pair keeps.

        As in `render`, these are normally the revisions in the lock at HEAD, minus any already pruned in the
        working tree. Return None if the working tree's lock was not rendered on top of the one at HEAD, for
        example because it was copied from another branch.
        """
        committed = self._history.lock(path)
        if committed is None or not history.retained or self._history.working_copy(path) is None:
            return history
        if not descends_from(history, committed):
            return None
        return drop_pruned(committed, history, self._policy.revisions, self._in_use(pair))

    def _in_use(self, pair: PairRef) -> frozenset[str]:
        return self._policy.in_use.get(pair.namespace, frozenset())

    def _revisions_to_keep(self, history: LockHistory, base: LockHistory) -> int:
        """Return the number of recent revisions to keep, including the current one.

        If the current revision is not committed yet, the one at HEAD is probably still deployed. At least
        two are kept in that case, provided that `retention.revisions` allows two.
        """
        if history.current.revision == base.current.revision:
            return self._policy.keep
        return max(self._policy.keep, min(self._policy.revisions, 2))

    def _record(self, pair: PairRef, removed: Sequence[str], held: Collection[str]) -> None:
        if removed or held:
            self.pairs.append(PrunedPair(pair, tuple(removed), tuple(sorted(held))))

    def _check_manifests_exist(self, pair: PairRef, names: Iterable[str], *, report: bool) -> bool:
        """Return True if all named manifests exist. If `report` is set, record an error for missing ones."""
        missing = [name for name in sorted(names) if manifest_path(pair, name) not in self._paths]
        for name in missing if report else ():
            path = f"{self._directory}/{manifest_path(pair, name)}"
            self.diagnostics.append(
                Diagnostic(
                    Reason.OUTPUT_DRIFT,
                    f"cannot prune the pair because `{path}` is missing",
                    hint="run `kagent-render render`",
                    source=SourcePosition(path, 1, 1),
                    pair=pair,
                )
            )
        return not missing

    def _stale_lock_error(self, pair: PairRef, path: str) -> Diagnostic:
        return Diagnostic(
            Reason.LOCK_STALE,
            f"cannot prune `{pair}` because its lock was not rendered on top of the lock committed at HEAD",
            hint="run `kagent-render render` first",
            source=SourcePosition(f"{self._directory}/{path}", 1, 1),
            pair=pair,
        )

    def _read_all(self, pair: PairRef, names: Iterable[str]) -> dict[str, bytes]:
        return {name: self._output.read(manifest_path(pair, name), _MAX_FILE_BYTES) for name in names}


def _still_listed(history: LockHistory, kept: Iterable[RetainedRevision]) -> tuple[RetainedRevision, ...]:
    """Return `kept` without the ActorTemplates that the existing lock (`history`) does not retain.

    This ensures that pruning only removes entries from a lock and never adds any.
    """
    listed = {(earlier.revision, name) for earlier in history.retained for name in earlier.actor_templates}
    filtered = (
        RetainedRevision(
            earlier.revision,
            tuple(name for name in earlier.actor_templates if (earlier.revision, name) in listed),
        )
        for earlier in kept
    )
    return tuple(earlier for earlier in filtered if earlier.actor_templates)


def _with_retained(text: bytes, retained: tuple[RetainedRevision, ...]) -> bytes:
    document = read_yaml(text)[0].value
    set_retained(document, retained)
    return dump_yaml(document).encode()


def _template_names(retained: Iterable[RetainedRevision]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(name for earlier in retained for name in earlier.actor_templates))
