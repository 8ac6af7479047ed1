"""The record of a checkpoint: a saved state of an instance, from which new instances can be forked."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime
from enum import StrEnum

from kagent_apply.model.instance import AgentName, Instance, Snapshot


class CheckpointState(StrEnum):
    """The lifecycle state of a checkpoint. Clients can see a checkpoint only while it is READY."""

    CREATING = "creating"
    READY = "ready"
    DELETING = "deleting"
    """The checkpoint was deleted or could not be completed, and its snapshots may still exist."""
    DELETED = "deleted"


@dataclass(frozen=True, slots=True)
class Checkpoint:
    """A saved point in an instance's conversation, with a snapshot of each of its actors at that point.

    `agent`, `creator`, `revision` and `labels` are those of the instance.

    Attributes:
        instance: The ID of the instance that was saved. It may have been deleted since.
        snapshots: The snapshot of each actor, by sub-agent path.
        head_task_id: The root agent's last task, or an empty string if there was none.
        history_sequence: The number of events in the root agent's conversation.
        withdrawn: Whether its revision was withdrawn when the checkpoint was read.
    """

    id: str
    instance: str
    agent: AgentName
    creator: str
    revision: str
    labels: Mapping[str, str]
    created_at: datetime
    snapshots: Mapping[str, Snapshot]
    state: CheckpointState = CheckpointState.CREATING
    head_task_id: str = ""
    history_sequence: int = 0
    withdrawn: bool = field(default=False, compare=False)


def plan_checkpoint(checkpoint_id: str, instance: Instance, now: datetime) -> Checkpoint:
    """Build the record of a new checkpoint, and choose the names of its snapshots.

    The root agent's snapshot is named `checkpoint-<ID>`, as in kagent. Sub-agents' names add a numeric
    suffix.
    """
    return Checkpoint(
        id=checkpoint_id,
        instance=instance.id,
        agent=instance.agent,
        creator=instance.creator,
        revision=instance.revision,
        labels=instance.labels,
        created_at=now,
        snapshots={
            member.path: Snapshot(f"checkpoint-{checkpoint_id}" + (f"-{index}" if index else ""))
            for index, member in enumerate(instance.members)
        },
    )


def as_fork(instance: Instance, source: Checkpoint) -> Instance:
    """Return the record of a new instance, changed so that its actors start from a checkpoint's snapshots."""
    members = tuple(replace(member, source=source.snapshots[member.path]) for member in instance.members)
    return replace(instance, members=members, labels=source.labels, forked_from=source.id)
