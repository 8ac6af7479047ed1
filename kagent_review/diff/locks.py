"""Say whether each agent's committed lock is the one that its manifests compile to.

`kagent-render check` reports the differences as diagnostics. The review needs one word for each agent, so we
turn them into a `LockState`, such as current, stale or damaged. If the lock is not current, the cluster runs
what was committed and not what was compiled, so we also read the committed lock for the comparison.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable
from functools import cached_property
from typing import Any, Final

from kagent_render.agentplugin.lock import AgentLock, find_agent_causes, read_agent_lock
from kagent_render.common.diagnostics.model import Diagnostic, PairRef
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.fs import OutputEntryKind, OutputReader, Reader
from kagent_render.compiler.lock.io import LockProblem, read_lock
from kagent_render.compiler.lock.model import Lock
from kagent_render.compiler.lock.staleness import RENDERER_CHANGED, find_causes
from kagent_render.compiler.output.layout import AgentRef, FileRole, classify_path, lock_path
from kagent_render.manifests.paths import SKILLS, has_valid_path
from kagent_render.pipeline.projects import GitOutputReader
from kagent_render.pipeline.results import Compilation
from kagent_render.pipeline.status import AgentResult
from kagent_render.pipeline.sync import MAX_LOCK_BYTES
from kagent_review.diff.model import LockState, SubjectSnapshot

_DAMAGE_REASONS: Final = frozenset(
    {Reason.LOCK_INVALID, Reason.LOCK_CONFLICT, Reason.OUTPUT_DRIFT, Reason.ARTIFACT_DIGEST_MISMATCH}
)
_BLOCKED: Final = "the agent depends on an invalid manifest"


class _CommittedLocks:
    """Reads locks from an output directory on demand. Reading one of the `known` files needs no listing."""

    def __init__(self, output: OutputReader, known: Iterable[str] = ()) -> None:
        self._output = output
        self._known = frozenset(known)

    def exists(self, ref: AgentRef) -> bool:
        """Return whether an agent or PlatformAgent has a lock file."""
        # A name such as `${NAME}` is an error already, and has no directory.
        path = "" if isinstance(ref, PairRef) and not has_valid_path(ref) else lock_path(ref)
        return path in self._known or path in self._files

    def read(self, ref: AgentRef, state: LockState, messages: tuple[str, ...] = ()) -> SubjectSnapshot:
        """Return a subject in some `state` with its committed lock, even if that was edited."""
        if not self.exists(ref):
            return SubjectSnapshot(state, messages)
        path = lock_path(ref)
        text = self._output.read(path, MAX_LOCK_BYTES)
        result = read_lock(text, path) if isinstance(ref, PairRef) else read_agent_lock(text, path)
        lock = result.lock if isinstance(result, LockProblem) else result
        return SubjectSnapshot(state, messages, committed=lock, revision=lock.revision if lock else None)

    @cached_property
    def _files(self) -> frozenset[str]:
        return frozenset(entry.path for entry in self._output.entries() if entry.kind is OutputEntryKind.FILE)


def read_lock_states(compilation: Compilation, output: OutputReader) -> dict[AgentRef, SubjectSnapshot]:
    """Return every agent and PlatformAgent, even if it failed to compile or only its lock remains."""
    locks = _CommittedLocks(output, compilation.drift.comparison.changed)
    subjects = {agent.ref: _read_lock_state(agent, compilation, locks) for agent in compilation.agents}
    # `render` keeps the output of an agent whose manifest it cannot read.
    for ref in compilation.plan.kept:
        if ref not in subjects:
            subjects[ref] = locks.read(ref, LockState.FAILED, (_BLOCKED,))
    for path in compilation.drift.comparison.orphaned:
        location = classify_path(path)
        if location is not None and location.role is FileRole.LOCK and location.ref is not None:
            subjects[location.ref] = locks.read(location.ref, LockState.ORPHANED)
    return subjects


def _read_lock_state(agent: AgentResult, compilation: Compilation, locks: _CommittedLocks) -> SubjectSnapshot:
    """Return the state of one agent. Its committed lock is read only if that is not current."""
    if (lock := agent.lock) is None:
        blocked = (_BLOCKED,) if agent.outcome.blocked else ()
        return locks.read(agent.ref, LockState.FAILED, list_error_messages(agent.diagnostics) + blocked)
    diagnostics = compilation.drift.by_agent[agent.ref]
    state, messages = classify_lock(diagnostics), list_error_messages(diagnostics)
    # One version may lack the copies of skills. We can ignore them, because the lock has their digests.
    files = {path: data for path, data in agent.files.items() if not path.startswith(f"{SKILLS}/")}
    if state is LockState.CURRENT:
        return SubjectSnapshot(state, messages, files, lock, revision=agent.revision)
    subject = locks.read(agent.ref, state, messages)
    # An edited lock is damaged, so a stale one has passed its integrity checks.
    if state is LockState.STALE and subject.committed and _differs_only_in_renderer(subject.committed, lock):
        state = LockState.OTHER_RELEASE
    return dataclasses.replace(subject, state=state, files=files, lock=lock)


def _differs_only_in_renderer(committed: Lock | AgentLock, current: Any) -> bool:
    if isinstance(committed, Lock):
        return find_causes(committed, current) == [RENDERER_CHANGED]
    return find_agent_causes(committed, current) == [RENDERER_CHANGED]


def classify_lock(diagnostics: Iterable[Diagnostic]) -> LockState:
    """Derive a lock's state from the diagnostics that `check` reports about it."""
    reasons = {diagnostic.reason for diagnostic in diagnostics if diagnostic.is_error}
    if reasons & _DAMAGE_REASONS:
        return LockState.DAMAGED
    if Reason.LOCK_MISSING in reasons:
        return LockState.MISSING
    return LockState.STALE if reasons else LockState.CURRENT


def find_orphaned_locks(
    agents: Iterable[AgentRef], files: Reader, output: str
) -> dict[AgentRef, SubjectSnapshot]:
    """Return those of a deleted project's `agents` whose locks remain in its `output` directory."""
    locks = _CommittedLocks(GitOutputReader(files, output))
    return {ref: locks.read(ref, LockState.ORPHANED) for ref in agents if locks.exists(ref)}


def list_error_messages(diagnostics: Iterable[Diagnostic]) -> tuple[str, ...]:
    """Return the distinct messages of the errors among some diagnostics."""
    return tuple(dict.fromkeys(diagnostic.message for diagnostic in diagnostics if diagnostic.is_error))
