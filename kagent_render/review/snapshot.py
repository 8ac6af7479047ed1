"""The locks that an output folder holds, as far as they can be read, with the facts that they tell.

One side of one root for a review: prepared in memory, and held against the output that is there.

The files of skills that differ between two sides, where they are at hand without a network.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property, partial
from typing import TYPE_CHECKING

from kagent_render.artifacts.package import Package, tree_digest
from kagent_render.artifacts.skills.plugin import skill_directory
from kagent_render.diagnostics.model import PairRef, deduplicate
from kagent_render.diagnostics.reasons import Reason
from kagent_render.fs import OutputEntryKind
from kagent_render.lock.io import LockProblem, read_lock
from kagent_render.lock.model import Lock
from kagent_render.lock.staleness import only_renderer_changed
from kagent_render.output.layout import FileRole, classify_path, lock_path
from kagent_render.pipeline.check import plan_and_compare, prepare_root
from kagent_render.pipeline.fetch import fetch_artifacts
from kagent_render.pipeline.roots import GitOutputReader, open_output, translate_output_errors
from kagent_render.review import topics
from kagent_render.review.changes import (
    CONTENT_UNAVAILABLE_NOTE,
    ChangeKind,
    agent_fields,
    compare_skill_files,
    lock_fields,
)
from kagent_render.review.facts import config_facts, lock_facts, pair_facts
from kagent_render.review.model import LockState, SubjectSnapshot, classify_lock

if TYPE_CHECKING:
    from kagent_render.agentplugin.lock import AgentLock
    from kagent_render.agentplugin.model import AgentOutcome
    from kagent_render.api.hub import AgentTemplate, ArtifactSource
    from kagent_render.diagnostics.model import Diagnostic
    from kagent_render.fs import OutputReader, Reader
    from kagent_render.output.layout import Owner
    from kagent_render.pipeline.check import RootRun
    from kagent_render.pipeline.options import Progress, RunOptions
    from kagent_render.pipeline.plan import LockedPair
    from kagent_render.pipeline.prepare import PairOutcome, Preparation
    from kagent_render.pipeline.roots import Root
    from kagent_render.review.changes import Change
    from kagent_render.review.model import FactLoader, Subject


_MAX_LOCK_BYTES = 64 * 1024 * 1024

_INVALID_CONFIG = "its configuration is not valid, so nothing of it can be compared"
_INCOMPLETE = "not all of it can be read or prepared"
_BLOCKED = "a document that it needs is not valid"
_OUTPUT_MODIFIED = "its output folder is not as kagent-render wrote it"


@dataclass(frozen=True, slots=True)
class CommittedLock:
    """One lock as it is; `lock` is None where there is none, or none that can be read.

    One that was edited is read all the same where it has the shape of a lock, and is not `intact`.
    """

    lock: Lock | AgentLock | None = None
    intact: bool = False
    exists: bool = True

    @property
    def revision(self) -> str | None:
        """The revision that the lock names."""
        return self.lock.revision if self.lock is not None else None

    @property
    def facts(self) -> FactLoader | None:
        """What gives the lock's facts."""
        from kagent_render.lock.model import Lock

        lock = self.lock
        if lock is None:
            return None
        if isinstance(lock, Lock):
            return lambda: tuple(lock_facts(lock))
        from kagent_render.review.facts import agent_lock_facts

        return lambda: tuple(agent_lock_facts(lock))


class CommittedLocks:
    """The locks of one output folder, each read when it is asked for."""

    def __init__(self, output: OutputReader) -> None:
        self._output = output

    def read(self, owner: Owner) -> CommittedLock:
        """The lock of a pair or of a PlatformAgent."""
        path = lock_path(owner)
        if path not in self._files:
            return CommittedLock(exists=False)
        text = self._output.read(path, _MAX_LOCK_BYTES)
        if isinstance(owner, PairRef):
            result: Lock | AgentLock | LockProblem[Lock] | LockProblem[AgentLock] = read_lock(text, path)
        else:
            from kagent_render.agentplugin.lock import read_agent_lock

            result = read_agent_lock(text, path)
        if isinstance(result, LockProblem):
            return CommittedLock(result.lock)
        return CommittedLock(result, intact=True)

    @cached_property
    def _files(self) -> frozenset[str]:
        return frozenset(entry.path for entry in self._output.entries() if entry.kind is OutputEntryKind.FILE)


@dataclass(frozen=True, slots=True)
class RootSnapshot:
    """One root on one side; `preparation` is None where its configuration is not valid.

    `own` is the root itself as a subject, `subjects` its pairs and PlatformAgents.
    """

    root: Root
    root_subject: SubjectSnapshot
    subjects: Mapping[Owner, SubjectSnapshot] = field(default_factory=dict)
    diagnostics: Sequence[Diagnostic] = ()
    preparation: Preparation | None = None


def load_snapshot(root: Root, settings: RunOptions, progress: Progress) -> RootSnapshot:
    """Prepare a root from what its locks pin; the network is asked only for what none of them does."""
    if root.config is None:
        root_subject = SubjectSnapshot(
            LockState.FAILED, _error_messages(root.diagnostics), description=_INVALID_CONFIG
        )
        return RootSnapshot(root, root_subject, diagnostics=root.diagnostics)
    with translate_output_errors(root), open_output(root, root.config.output) as output:
        preparation = prepare_root(root, root.config, dataclasses.replace(settings, offline=True), progress)
        if not settings.offline and _needs_download(preparation):
            preparation = prepare_root(root, root.config, settings, progress)
        run = plan_and_compare(root, root.config, settings, preparation, output)
        loader = _SubjectLoader(run, output)
        subjects = loader.load_all()
    diagnostics = deduplicate([*root.diagnostics, *run.diagnostics])
    return RootSnapshot(root, _snapshot_root_subject(root, run), subjects, diagnostics, preparation)


def find_orphaned_locks(side: RootSnapshot, files: Reader) -> dict[Owner, SubjectSnapshot]:
    """What is left of a root's subjects among `files`, which are no root any more: locks that still run."""
    if side.root.config is None:
        return {}
    locks = CommittedLocks(GitOutputReader(files, side.root.config.output))
    by_owner = {owner: locks.read(owner) for owner in side.subjects}
    return {
        owner: SubjectSnapshot(LockState.ORPHANED, committed=lock.facts, revision=lock.revision)
        for owner, lock in by_owner.items()
        if lock.exists
    }


def _needs_download(preparation: Preparation) -> bool:
    return any(
        diagnostic.reason is Reason.ARTIFACT_UNAVAILABLE_OFFLINE for diagnostic in preparation.all_diagnostics
    )


def _snapshot_root_subject(root: Root, run: RootRun) -> SubjectSnapshot:
    """The root itself: its configuration, and what is wrong with no pair and no agent of its own."""
    facts = tuple(config_facts(run.config))
    if run.config.target is not None and run.preparation.inventory.harnesses:
        from kagent_render.review.facts import target_facts

        facts += tuple(target_facts(run.preparation.policy))
    files = {"": repr([(fact.key, fact.value, fact.fingerprint) for fact in facts]).encode()}
    diagnostics = (*root.diagnostics, *run.preparation.diagnostics, *run.planned.diagnostics)
    errors = [diagnostic for diagnostic in diagnostics if diagnostic.is_error and diagnostic.pair is None]
    output_errors = [
        diagnostic for diagnostic in run.drift.general if diagnostic.is_error and diagnostic.pair is None
    ]
    state, description = LockState.CURRENT, ""
    if output_errors:
        state, description = LockState.DAMAGED, _OUTPUT_MODIFIED
    if errors:
        state, description = LockState.FAILED, _INCOMPLETE
    messages = _error_messages([*errors, *output_errors])
    return SubjectSnapshot(state, messages, files, lambda: facts, description=description)


def _error_messages(diagnostics: Iterable[Diagnostic]) -> tuple[str, ...]:
    """What is told of each error."""
    return tuple(dict.fromkeys(diagnostic.message for diagnostic in diagnostics if diagnostic.is_error))


class _SubjectLoader:
    """Takes the subjects of one run apart while its output can be read."""

    def __init__(self, run: RootRun, output: OutputReader) -> None:
        self._run = run
        self._locks = CommittedLocks(output)

    def load_all(self) -> dict[Owner, SubjectSnapshot]:
        """Every pair and PlatformAgent of the root, and those of which only a lock is left."""
        run = self._run
        declared: dict[Owner, SubjectSnapshot] = {
            outcome.pair: self._load_pair(outcome) for outcome in run.preparation.pairs
        }
        declared.update(
            {outcome.ref: self._load_agent(outcome) for outcome in run.preparation.agents.outcomes}
        )
        kept = {owner: self._load_failed(owner) for owner in run.planned.plan.kept if owner not in declared}
        return {**declared, **kept, **{owner: self._load_orphan(owner) for owner in self._orphans()}}

    def _orphans(self) -> Iterator[Owner]:
        for path in self._run.drift.comparison.orphaned:
            location = classify_path(path)
            if location is not None and location.role is FileRole.LOCK and location.owner is not None:
                yield location.owner

    def _load_pair(self, outcome: PairOutcome) -> SubjectSnapshot:
        run, pair, compiled = self._run, outcome.pair, outcome.compiled
        locked = run.planned.pairs.get(pair)
        if compiled is None or locked is None:
            return self._load_failed(pair, outcome.diagnostics, blocked=outcome.blocked)
        diagnostics, policy = (
            [*run.drift.by_pair[pair], *self._retention_diagnostics(pair)],
            run.preparation.policy,
        )
        output = locked.output
        side = SubjectSnapshot(
            classify_lock(diagnostics),
            _error_messages(diagnostics),
            {"lock": output.lock or b"", **output.manifests, **output.retained},
            lambda: (*lock_facts(locked.lock), *pair_facts(compiled, policy)),
            lambda: tuple(lock_facts(locked.lock)),
            locked.revision,
            fields=lambda: lock_fields(locked.lock),
            retained=output.retained,
        )
        return (
            side
            if side.is_current
            else self._with_committed_lock(side, pair, partial(self._is_from_other_release, locked))
        )

    def _retention_diagnostics(self, pair: PairRef) -> Iterator[Diagnostic]:
        """What is wrong with manifests of a pair's earlier revisions."""
        return (diagnostic for diagnostic in self._run.planned.diagnostics if diagnostic.pair == pair)

    def _is_from_other_release(self, locked: LockedPair, committed: CommittedLock) -> bool:
        """Whether another release alone made a lock what it is."""
        own = self._run.preparation.records.custom
        return isinstance(committed.lock, Lock) and only_renderer_changed(committed.lock, locked.lock, own)

    def _load_agent(self, outcome: AgentOutcome) -> SubjectSnapshot:
        locked, compiled = self._run.agents.get(outcome.ref), outcome.compiled
        if compiled is None or locked is None:
            return self._load_failed(outcome.ref, outcome.errors, blocked=outcome.blocked)
        # A root of pairs alone loads none of it.
        from kagent_render.agentplugin import lock as staleness
        from kagent_render.agentplugin.lock import AgentLock
        from kagent_render.review.facts import agent_facts, agent_lock_facts

        lock, diagnostics = locked.lock, self._run.agent_drift.by_agent[outcome.ref]
        side = SubjectSnapshot(
            classify_lock(diagnostics),
            _error_messages(diagnostics),
            locked.output.files,
            lambda: (*agent_lock_facts(lock), *agent_facts(compiled)),
            lambda: tuple(agent_lock_facts(lock)),
            lock.revision,
            fields=lambda: agent_fields(lock),
        )

        def explains(committed: CommittedLock) -> bool:
            return isinstance(committed.lock, AgentLock) and staleness.agent_inputs_unchanged(
                committed.lock, lock
            )

        return side if side.is_current else self._with_committed_lock(side, outcome.ref, explains)

    def _with_committed_lock(
        self, side: SubjectSnapshot, owner: Owner, explains: Callable[[CommittedLock], bool]
    ) -> SubjectSnapshot:
        """A side whose lock is not what the manifests give, with what the lock says itself."""
        committed = self._locks.read(owner)
        other_release = side.state is LockState.STALE and committed.intact and explains(committed)
        state = LockState.OTHER_RELEASE if other_release else side.state
        return dataclasses.replace(side, state=state, committed=committed.facts, revision=committed.revision)

    def _load_failed(
        self, owner: Owner, diagnostics: Iterable[Diagnostic] = (), *, blocked: bool = True
    ) -> SubjectSnapshot:
        committed = self._locks.read(owner)
        messages = (*_error_messages(diagnostics), *((_BLOCKED,) if blocked else ()))
        return SubjectSnapshot(
            LockState.FAILED, messages, committed=committed.facts, revision=committed.revision
        )

    def _load_orphan(self, owner: Owner) -> SubjectSnapshot:
        committed = self._locks.read(owner)
        return SubjectSnapshot(LockState.ORPHANED, committed=committed.facts, revision=committed.revision)


class SkillReader:
    """Skills of one root on one side; artifacts are read when they are first asked for, and once."""

    def __init__(self, side: RootSnapshot | None, settings: RunOptions, progress: Progress) -> None:
        self._side = side
        self._settings = dataclasses.replace(settings, offline=True)
        self._progress = progress
        self._known: dict[ArtifactSource, Package | None] = {}

    def find(self, pair: PairRef, path: str, name: str, digest: str | None) -> Package | None:
        """The skill that an agent selects under a name; None where nothing at hand has its digest."""
        for template in self._templates(pair, path):
            for source, directory in _skill_sources(template, name):
                package = self._package(source)
                content = package.directory(directory) if package is not None and directory else package
                if content is not None and tree_digest(content) == digest:
                    return content
        return None

    def _templates(self, pair: PairRef, path: str) -> Iterator[AgentTemplate]:
        preparation = self._side.preparation if self._side is not None else None
        for outcome in preparation.pairs if preparation is not None else ():
            if outcome.pair == pair and outcome.graph.tree is not None:
                yield from (node.template for node in outcome.graph.tree.nodes if node.path == path)

    def _package(self, source: ArtifactSource) -> Package | None:
        assert self._side is not None
        assert self._side.root.config is not None
        if source not in self._known:
            root, config = self._side.root, self._side.root.config
            content = fetch_artifacts(root, config, self._settings, [source], self._progress)[source]
            self._known[source] = content if isinstance(content, Package) else None
        return self._known[source]


def _skill_sources(template: AgentTemplate, name: str) -> Iterator[tuple[ArtifactSource, str]]:
    """Every source that a template takes a skill of that name from, and the skill's folder in it."""
    for skill in template.skills:
        if skill.name == name:
            yield skill.source, ""
    for plugin in template.plugins:
        if name in plugin.skills:
            yield plugin.source, skill_directory(name)


def add_skill_patches(subject: Subject, pair: PairRef, before: SkillReader, after: SkillReader) -> Subject:
    """The same subject, its skills compared file by file."""
    changes = tuple(_patch_skill_changes(subject.changes, pair, before, after))
    return dataclasses.replace(subject, changes=changes)


def _patch_skill_changes(
    changes: Iterable[Change], pair: PairRef, before: SkillReader, after: SkillReader
) -> Iterator[Change]:
    for change in changes:
        if change.topic != topics.SKILL:
            yield change
            continue
        path, name = change.path, change.name
        old = before.find(pair, path, name, change.before) if change.kind is not ChangeKind.ADDED else None
        new = after.find(pair, path, name, change.after) if change.kind is not ChangeKind.REMOVED else None
        available = (old is None) == (change.before is None) and (new is None) == (change.after is None)
        if available:
            yield dataclasses.replace(change, patches=compare_skill_files(old, new))
        else:
            yield dataclasses.replace(change, note=CONTENT_UNAVAILABLE_NOTE)
