"""Decide which PlatformAgents must keep their old files, although the error is not their own.

A plugin with a mistyped `agentRef` is in no agent's new files, so a sync would delete it. And a plugin that
moves away from an agent that failed would be in two places: that agent's old files, and another's new ones.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from kagent_render.agentplugin.lock import PlatformAgentLock
from kagent_render.agentplugin.outcomes import PlatformAgents
from kagent_render.common.diagnostics.model import PlatformAgentRef
from kagent_render.common.formats.document import Document


def hold_plugins(
    planned: Mapping[PlatformAgentRef, set[str]],
    committed: Mapping[PlatformAgentRef, PlatformAgentLock | None],
    documents: Sequence[Document],
    compiled: PlatformAgents,
) -> Iterator[PlatformAgentRef]:
    """Yield the agents whose new files would drop or repeat a plugin, in a project where something failed.

    Args:
        planned: The names of the plugins in each new lock.
        committed: The existing locks, with None for one that cannot be parsed.
        documents: The project's manifests.
        compiled: The compiler's result for them.
    """
    declared = {document.ref.name for document in documents if document.ref.kind == "AgentPlugin"}
    # A plugin that belongs to no agent may be a locked one whose name is damaged.
    has_orphans = any(diagnostic.is_error for diagnostic in compiled.diagnostics)
    locked = {ref: set(lock.plugins) for ref, lock in committed.items() if lock}
    for ref, new in planned.items():
        old = locked.get(ref, set())
        # If its lock is unreadable, it may lose any plugin.
        is_unreadable = ref in committed and ref not in locked
        lost = (declared if is_unreadable else old) - new
        neighbours = [names for other, names in locked.items() if other.namespace == ref.namespace]
        repeats_plugin = any(names & (new - old) for names in neighbours)
        if repeats_plugin or lost & declared or (lost and has_orphans):
            yield ref
