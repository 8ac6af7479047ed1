"""Say what a sub-agent and its parent come to share when the sub-agent loses its own sandbox."""

from __future__ import annotations

from collections.abc import Iterator

from kagent_render.compiler.lock.model import Lock
from kagent_render.manifests.objects import DEDICATED_ANNOTATION
from kagent_review.diff.changes import Change, ChangeKind


def compare_sandboxes(old: Lock, new: Lock) -> Iterator[Change]:
    """Yield one change for each Dedicated sub-agent that becomes Shared."""
    if not new.sandboxes:
        return
    for path in (sandbox.path for sandbox in old.sandboxes):
        if path not in new.agents or new.find_sandbox(path) == path:
            continue
        # What both sandboxes already had, such as the key of a common model, is no news.
        common = _list_access(old, path) & _list_access(old, new.find_sandbox(path))
        shared = sorted(_list_access(new, path) - common)
        effect = (
            f"so they now share {', '.join(shared)}" if shared else "which has the same Secrets and hosts"
        )
        yield Change(
            "sandbox", f"sub-agent {path} moves into its parent's sandbox, {effect}", ChangeKind.CHANGED
        )


def is_lost_isolation(change: Change) -> bool:
    """Return whether an edit takes a sandbox away, which `compare_sandboxes` says more clearly."""
    if "isolation" in change.field:
        return bool(change.before == "Dedicated")
    is_annotation = change.field == ("annotations", DEDICATED_ANNOTATION) or (
        isinstance(change.before, dict) and list(change.before) == [DEDICATED_ANNOTATION]
    )
    return is_annotation and not change.after


def _list_access(lock: Lock, agent: str) -> set[str]:
    """Name the Secrets and the hosts of the sandbox in which an agent runs."""
    sandbox = next(found for found in lock.sandboxes if found.path == lock.find_sandbox(agent))
    names, entries = set(), list(sandbox.secrets)
    for origin, headers in sandbox.reaches.items():
        names.add(f"host {origin.removeprefix('https://').removesuffix(':443')}")
        entries += headers.values()
    names.update(f"Secret {entry['secret']}" for entry in entries if "secret" in entry)
    return names
