"""Decide whether a conversation can move from one revision of its agent to another.

An update gives each of the conversation's sandboxes a new ActorTemplate, and keeps the sandbox's data. It
neither creates nor deletes a sandbox, and one engine cannot read the data of another. The server asks this
module before an update, and the review asks it to say which conversations a change leaves behind.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from kagent_render.common.formats.yaml_reader import read_yaml
from kagent_render.revision.lock import Lock
from kagent_render.revision.terms import Variant


def find_update_obstacle(
    before: Mapping[str, str], after: Mapping[str, str], keeps_storage: Callable[[str], bool]
) -> str | None:
    """Return why a conversation cannot move to another revision, or None if it can.

    Args:
        before: The engine of each sandbox of its revision, by the sandbox's path. The root's path is empty.
        after: The same for the other revision.
        keeps_storage: Returns whether the sandbox at a path would still find its data.
    """
    changed = sorted(before.keys() ^ after.keys())
    if changed:
        verb = "added" if changed[0] in after else "removed"
        return f"the Dedicated sub-agent `{changed[0]}` was {verb}"
    if before != after:
        return f"the engine changed from `{before['']}` to `{after['']}`"
    if not all(map(keeps_storage, before)):
        return "the new revision has a different snapshot location or different volumes"
    return None


def name_engine(lock: Lock) -> str:
    """Return the engine that runs a lock's sandboxes. The two APIs have different names for one of them."""
    return str(Variant.PYTHON if lock.variant is Variant.KAGENT else lock.variant)


def read_storage_layout(manifest: bytes) -> object:
    """Return the volumes, mounts and snapshot location in a verified ActorTemplate, for comparison."""
    spec = read_yaml(manifest)[0].value["spec"]
    location = spec.get("snapshotConfig", {}).get("storageLocation", "").rstrip("/")
    return spec.get("volumes"), spec["containers"][0].get("volumeMounts"), location
