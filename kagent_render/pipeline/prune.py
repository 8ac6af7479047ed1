"""Which retained ActorTemplates may go without rendering anew, and the output that is left."""

from __future__ import annotations

from contextlib import ExitStack
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import click

from kagent_render.diagnostics.model import Diagnostic, SourcePosition
from kagent_render.diagnostics.reasons import Reason
from kagent_render.errors import RenderError
from kagent_render.formats.yaml_reader import read_yaml
from kagent_render.formats.yaml_writer import dump_yaml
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
from kagent_render.output.layout import (
    KUSTOMIZATION,
    FileRole,
    classify_path,
    lock_path,
    manifest_path,
    pair_directory,
)
from kagent_render.output.plan import OutputPlan, PairOutput, pair_kustomization, plan_output
from kagent_render.pipeline.options import RunOptions
from kagent_render.pipeline.plan import find_orphans_in_use, find_other_target_manifests, uses_config_maps
from kagent_render.target.registry import newest_target

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping, Sequence

    from kagent_render.diagnostics.model import PairRef
    from kagent_render.formats.document import Document
    from kagent_render.fs import OutputReader
    from kagent_render.output.disk import DiskOutput
    from kagent_render.output.layout import Owner
    from kagent_render.pipeline.history import History, MergedHistory
    from kagent_render.pipeline.options import Progress
    from kagent_render.pipeline.results import RootReport
    from kagent_render.pipeline.roots import Root
    from kagent_render.pipeline.usage import DeclaredOwners
    from kagent_render.source.config import RenderConfig


_MAX_FILE_BYTES = 64 * 1024 * 1024
"""Bytes up to which a file of the output is read."""


@dataclass(frozen=True, slots=True)
class PrunedPair:
    """What goes of one pair, and what only instances still hold; `gone` where nothing asks for the pair."""

    pair: PairRef
    removed: tuple[str, ...] = ()
    held: tuple[str, ...] = ()
    gone: bool = False


@dataclass(frozen=True, slots=True)
class PrunePlan:
    """The pairs of which something goes or is held, the output that is left, and what was left alone."""

    pairs: tuple[PrunedPair, ...]
    plan: OutputPlan
    diagnostics: tuple[Diagnostic, ...]


@dataclass(frozen=True, slots=True)
class PrunePolicy:
    """What stays: so many revisions, of those that RenderConfig allows, and what is in use by namespace.

    With a `base`, a branch's own revisions go first: those that no lock there knows. `target` is that of
    the root, for pairs that are gone.
    """

    keep: int
    revisions: int
    in_use: Mapping[str, frozenset[str]]
    base: History | None = None
    target: str = ""


def plan_pruning(
    output: OutputReader, directory: str, declared: Collection[Owner], history: History, policy: PrunePolicy
) -> PrunePlan:
    """Plan the pruning of the output `folder`; whoever is not `asked` for any more is gone."""
    pruner = _Pruner(output, directory, declared, history, policy)
    owners = sorted(pruner.owners(), key=str)
    outputs = [found for owner in owners if (found := pruner.prune(owner)) is not None]
    plan = plan_output(
        [*outputs, *pruner.prune_orphans()], pruner.untouched, packaged=uses_config_maps(policy.target)
    )
    return PrunePlan(tuple(pruner.pairs), plan, tuple(pruner.diagnostics))


class _Pruner:
    """One output folder as it is pruned; `untouched` are pairs and agents that stay as they are."""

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
        self.untouched: set[Owner] = set()
        self._output = output
        self._directory = directory
        self._declared = declared
        self._history = history
        self._policy = policy
        self._paths = {entry.path for entry in output.entries()}
        self._manifests_by_pair = self._index_manifests()
        # Manifests alone are what a killed run left, or what stayed of a pair that nobody asked for then.
        self._active = self._rendered_owners() & set(declared)

    def owners(self) -> set[Owner]:
        """Who is asked for and was written."""
        return self._active

    def _index_manifests(self) -> dict[PairRef, list[str]]:
        """The ActorTemplates that have a manifest, of every pair that has any file."""
        found: dict[PairRef, list[str]] = {}
        for path in sorted(self._paths):
            parsed = classify_path(path)
            if parsed is not None and parsed.pair is not None:
                names = found.setdefault(parsed.pair, [])
                names += (
                    [path.rpartition("/")[2].removesuffix(".yaml")]
                    if parsed.role is FileRole.MANIFEST
                    else []
                )
        return found

    def _rendered_owners(self) -> set[Owner]:
        parsed_paths = [parsed for path in self._paths if (parsed := classify_path(path)) is not None]
        return {
            parsed.owner for parsed in parsed_paths if parsed.owner and parsed.role is not FileRole.MANIFEST
        }

    def prune(self, owner: Owner) -> PairOutput | None:
        """The files that are left of a pair; None, with the owner untouched, where nothing changes."""
        from kagent_render.diagnostics.model import PairRef

        path = lock_path(owner)
        outcome = (
            self._prune_pair(owner, path) if isinstance(owner, PairRef) and path in self._paths else None
        )
        if outcome is None:
            self.untouched.add(owner)
        return outcome

    def prune_orphans(self) -> list[PairOutput]:
        """The files that are left of pairs that are gone."""
        held = find_orphans_in_use(self._output, self._active, self._policy.in_use)
        written: dict[PairRef, list[str]] = {}
        for path in sorted(self._paths):
            parsed = classify_path(path)
            if parsed is not None and parsed.pair is not None and parsed.pair not in self._active:
                names = written.setdefault(parsed.pair, [])
                names += (
                    [path.rpartition("/")[2].removesuffix(".yaml")]
                    if parsed.role is FileRole.MANIFEST
                    else []
                )
        for pair, names in written.items():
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
        kept = _still_listed(
            history, select_retained(current, base, self._revisions_to_keep(history, base), in_use)
        )
        # What stands there without a lock that lists it stays too while it is in use, as `render` has it.
        present = self._manifests(pair)
        listed = {*_template_names(kept), *(name for name in present if name in in_use)} - {
            *current.actor_templates
        }
        needed = {*current.actor_templates, *listed}
        removed = [name for name in _template_names(history.retained) if name not in needed]
        recent = {
            *current.actor_templates,
            *_template_names(select_retained(current, base, self._revisions_to_keep(history, base))),
        }
        # Newest first, as `render` has them: what does not fit into a ConfigMap is the last of them.
        earlier = [name for name in _template_names(kept) if name in listed]
        earlier += sorted(listed.difference(earlier))
        up_to_date = kept == history.retained and self._is_up_to_date(
            pair, text, current.actor_templates, earlier
        )
        # Reading the whole of a lock takes long, and is needed only where something is to go.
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
        """A pair of the files that are there, which say themselves how they reach a cluster."""
        manifests, retained = self._read_all(pair, current), self._read_all(pair, earlier)
        target = newest_target(manifests.values())
        packaged, other_target = uses_config_maps(target), find_other_target_manifests(retained, target)
        return PairOutput(pair, lock, manifests, retained, packaged=packaged, other_target=other_target)

    def _validate_lock(self, text: bytes, pair: PairRef, path: str) -> bool:
        """Whether a lock can be relied on; tells what is wrong with it."""
        lock = read_lock(text, f"{self._directory}/{path}")
        if isinstance(lock, LockProblem):
            self.diagnostics.append(lock.diagnostic.with_pair(pair))
            return False
        return True

    def _is_up_to_date(
        self, pair: PairRef, lock: bytes, current: Collection[str], earlier: Collection[str]
    ) -> bool:
        """Whether a pair's folder has just these manifests, and its kustomization is theirs."""
        path = f"{pair_directory(pair)}/{KUSTOMIZATION}"
        if path not in self._paths or set(self._manifests(pair)) != {*current, *earlier}:
            return False
        expected = pair_kustomization(self._existing_output(pair, lock, current, earlier)).encode()
        return self._output.read(path, len(expected) + 1) == expected

    def _manifests(self, pair: PairRef) -> list[str]:
        """The ActorTemplates that have a manifest in the pair's folder."""
        return self._manifests_by_pair.get(pair, [])

    def _base_history(self, history: LockHistory, pair: PairRef, path: str) -> LockHistory | None:
        """What the next render would retain from; None where the lock does not go on from HEAD's."""
        committed = self._history.lock(path)
        if committed is None or not history.retained or self._history.current_lock(path) is None:
            return history
        if not descends_from(history, committed):
            return None
        return drop_pruned(committed, history, self._policy.revisions, self._in_use(pair))

    def _in_use(self, pair: PairRef) -> frozenset[str]:
        return self._policy.in_use.get(pair.namespace, frozenset())

    def _revisions_to_keep(self, history: LockHistory, base: LockHistory) -> int:
        """How many revisions count as recent: what HEAD holds is deployed, and stays beside its successor."""
        if history.current.revision == base.current.revision:
            return self._policy.keep
        return max(self._policy.keep, min(self._policy.revisions, 2))

    def _record(self, pair: PairRef, removed: Sequence[str], held: Collection[str]) -> None:
        if removed or held:
            self.pairs.append(PrunedPair(pair, tuple(removed), tuple(sorted(held))))

    def _check_manifests_exist(self, pair: PairRef, names: Iterable[str], *, report: bool) -> bool:
        """Whether every manifest that stays is there; a pair without one is left to `render`."""
        missing = [name for name in sorted(names) if manifest_path(pair, name) not in self._paths]
        for name in missing if report else ():
            path = f"{self._directory}/{manifest_path(pair, name)}"
            self.diagnostics.append(
                Diagnostic(
                    Reason.OUTPUT_DRIFT,
                    f"`{path}` is missing, so that the pair is left as it is",
                    hint="run `kagent-render render`",
                    source=SourcePosition(path, 1, 1),
                    pair=pair,
                )
            )
        return not missing

    def _stale_lock_error(self, pair: PairRef, path: str) -> Diagnostic:
        return Diagnostic(
            Reason.LOCK_STALE,
            f"the lock of `{pair}` does not go on from the one at HEAD, so that the pair is left as it is",
            hint="run `kagent-render render`, which retains what HEAD's lock does",
            source=SourcePosition(f"{self._directory}/{path}", 1, 1),
            pair=pair,
        )

    def _read_all(self, pair: PairRef, names: Iterable[str]) -> dict[str, bytes]:
        return {name: self._output.read(manifest_path(pair, name), _MAX_FILE_BYTES) for name in names}


def _still_listed(history: LockHistory, kept: Iterable[RetainedRevision]) -> tuple[RetainedRevision, ...]:
    """What is kept of what the lock lists: pruning brings nothing back."""
    listed = {(earlier.revision, name) for earlier in history.retained for name in earlier.actor_templates}
    found = (
        RetainedRevision(
            earlier.revision,
            tuple(name for name in earlier.actor_templates if (earlier.revision, name) in listed),
        )
        for earlier in kept
    )
    return tuple(earlier for earlier in found if earlier.actor_templates)


def _with_retained(text: bytes, retained: tuple[RetainedRevision, ...]) -> bytes:
    document = read_yaml(text)[0].value
    set_retained(document, retained)
    return dump_yaml(document).encode()


def _template_names(retained: Iterable[RetainedRevision]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(name for earlier in retained for name in earlier.actor_templates))


@dataclass(frozen=True, slots=True)
class PrunedRoot:
    """One root for printing; `holders` are the InUse files by namespace and name of an ActorTemplate."""

    report: RootReport
    pairs: Sequence[PrunedPair] = ()
    holders: Mapping[tuple[str, str], tuple[str, ...]] | None = None
    done: bool = False

    def find_holders(self, pair: PrunedPair, name: str) -> tuple[str, ...]:
        """The InUse files that hold an ActorTemplate."""
        return (self.holders or {}).get((pair.pair.namespace, name), ())


@dataclass(frozen=True, slots=True)
class PruneRequest:
    """What the flags ask for."""

    keep: int | None
    base: str | None
    dry_run: bool


def prune_root(root: Root, options: RunOptions, request: PruneRequest, progress: Progress) -> PrunedRoot:
    from kagent_render.pipeline.results import RootReport
    from kagent_render.pipeline.roots import require_work_tree
    from kagent_render.pipeline.usage import in_use_documents_valid

    if root.config is None:
        return PrunedRoot(RootReport(root, (), root.diagnostics, (), aborted=True))
    require_work_tree(root)
    allowed = root.config.retention.revisions
    if request.keep is not None and request.keep > allowed:
        text = f"`--keep {request.keep}` is more than `retention.revisions`, which is {allowed}"
        raise click.UsageError(text)
    documents, declared = _read_declared(root, root.config, options, progress)
    if not in_use_documents_valid(declared.source_errors):
        return PrunedRoot(
            RootReport(root, (), [*root.diagnostics, *declared.source_errors], (), aborted=True)
        )
    return _prune_output(root, root.config, options, documents, declared, request, progress)


def _read_declared(
    root: Root, config: RenderConfig, options: RunOptions, progress: Progress
) -> tuple[Sequence[Document], DeclaredOwners]:
    """The root's documents, and who is asked for; files that cannot be read are doubts too."""
    import dataclasses

    from kagent_render.pipeline.cache import ParseCache, open_render_cache, program_fingerprint
    from kagent_render.pipeline.usage import find_declared_owners
    from kagent_render.source.discovery import discover_sources

    progress("Reading manifests")
    with open_render_cache(enabled=options.uses_render_cache) as cache:
        files = ParseCache(cache, program_fingerprint(), root.reader)
        sources = discover_sources(root.reader, config, files.lookup)
        declared = find_declared_owners(sources.documents, files.decode)
        files.save({found.source.path for found in sources.diagnostics if found.source is not None})
    unread = (found for found in sources.diagnostics if found.is_error)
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
    from kagent_render.output.disk import DiskOutput, lock_output
    from kagent_render.output.sync import compare_output, write_plan
    from kagent_render.pipeline.cache import open_render_cache
    from kagent_render.pipeline.history import CommittedHistory
    from kagent_render.pipeline.results import RootReport
    from kagent_render.pipeline.usage import find_in_use_files, names_in_use

    revisions, dry_run = config.retention.revisions, request.dry_run
    base = _history_at(root, config, request.base) if request.base is not None else None
    policy = PrunePolicy(
        request.keep or revisions, revisions, names_in_use(documents), base, config.target or ""
    )
    with ExitStack() as stack:
        output = stack.enter_context(DiskOutput(root.directory, config.output))
        if not dry_run and any(True for _ in output.entries()):
            # What is there is read while nobody else writes.
            stack.enter_context(lock_output(output, lambda: progress("Waiting for another kagent-render")))
        owners = {*declared.owners, *(_owners_with_files(output) if declared.source_errors else ())}
        history = CommittedHistory(
            root, config.output, options, stack.enter_context(open_render_cache(enabled=False))
        )
        pruning = plan_pruning(output, config.output, owners, history, policy)
        comparison = compare_output(pruning.plan, output)
        if not dry_run and (comparison.stale or comparison.leftovers):
            progress("Writing")
            write_plan(pruning.plan, output)
    report = RootReport(
        root,
        (),
        [*root.diagnostics, *declared.source_errors, *pruning.diagnostics],
        [f"{config.output}/{path}" for path in comparison.stale],
        removed=len(comparison.orphaned),
    )
    return PrunedRoot(report, pruning.pairs, find_in_use_files(documents), done=not dry_run)


def _history_at(root: Root, config: RenderConfig, revision: str) -> MergedHistory:
    """What the locks of a root know at a revision."""
    from kagent_render.fs import ReadError, Subdirectory
    from kagent_render.git.repository import RepositoryError
    from kagent_render.pipeline.history import MergedHistory
    from kagent_render.source.readers import GitRevision

    if root.repository is None:
        raise click.UsageError("`--base` is a revision, and there is no Git repository here")
    try:
        return MergedHistory(
            [Subdirectory(GitRevision(root.repository, revision), root.repo_path)], config.output
        )
    except (RepositoryError, ReadError) as error:
        raise RenderError(str(error), "name a commit that this clone has") from None


def _owners_with_files(output: DiskOutput) -> set[Any]:
    """Everybody who has files: while a document is not valid, it may be what asks for them."""
    from kagent_render.output.layout import classify_path

    places = (classify_path(entry.path) for entry in output.entries())
    return {place.owner for place in places if place is not None and place.owner is not None}
