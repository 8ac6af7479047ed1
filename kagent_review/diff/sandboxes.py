"""Say what a sub-agent and its parent come to share when the sub-agent loses its own sandbox.

A Dedicated sub-agent runs in its own sandbox, with its own Secrets and allowed hosts. A Shared one runs in
its parent's. Changing that one word in a manifest merges the two sandboxes, so we read the locks to write
lines such as "sub-agent billing now shares host api.example.com with its parent".
"""

from __future__ import annotations

from collections.abc import Iterator

from kagent_render.compiler.lock.model import Lock
from kagent_review.diff.changes import Change, ChangeKind


def compare_sandboxes(old: Lock, new: Lock) -> Iterator[Change]:
    """Yield a change for each Secret and host that becomes shared when a Dedicated sub-agent does."""
    if not new.sandboxes:
        return
    for path in (sandbox.path for sandbox in old.sandboxes):
        if path not in new.agents or new.find_sandbox(path) == path:
            continue
        # What both sandboxes already had, such as the key of a common model, is no news.
        common = _list_access(old, path) & _list_access(old, new.find_sandbox(path))
        shared = sorted(_list_access(new, path) - common)
        for name in shared or ["a sandbox, but no new Secret or host,"]:
            yield Change("sandbox", f"sub-agent {path} now shares {name} with its parent", ChangeKind.CHANGED)


def _list_access(lock: Lock, agent: str) -> set[str]:
    """Name the Secrets and the hosts of the sandbox in which an agent runs."""
    sandbox = next(found for found in lock.sandboxes if found.path == lock.find_sandbox(agent))
    names, entries = set(), list(sandbox.secrets)
    for origin, headers in sandbox.reaches.items():
        names.add(f"host {origin.removeprefix('https://').removesuffix(':443')}")
        entries += headers.values()
    names.update(f"Secret {entry['secret']}" for entry in entries if "secret" in entry)
    return names
