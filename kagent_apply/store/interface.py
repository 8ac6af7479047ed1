"""The `Store` protocol and its errors, importable without loading SQLAlchemy."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Protocol

from kagent_apply.errors import ApplyError
from kagent_apply.model.instance import AgentName, Instance, InstanceName, PreparedRevision, Share
from kagent_apply.model.requests import Page, ShareName


class StoreError(ApplyError):
    """A store call failed or its outcome is unknown. The message is safe to show to API clients."""


class StoreOpenError(StoreError):
    """The store cannot be opened."""

    hint: str

    def __init__(self, message: str, hint: str) -> None:
        super().__init__(message, hint)


class CheckpointGoneError(ApplyError):
    """A fork cannot be created, because its checkpoint has been deleted."""


@dataclass(frozen=True, slots=True)
class LeaseRequest:
    """A request by the replica `holder` for a lease that lasts `seconds`."""

    holder: str
    seconds: float


class Store(Protocol):
    """Thread-safe storage for instances, shares and revisions.

    Each call is one transaction and is durable on return. Any method may raise StoreError. Lease expiry uses
    the database clock.
    """

    def reserve(self, instance: Instance, revision: PreparedRevision, lease_request: LeaseRequest) -> bool:
        """Insert a new instance and its revision. Return False if the `request_id` is already used.

        A `request_id` is unique per creator and namespace, even after the instance is deleted.

        Raises:
            CheckpointGoneError: The instance is a fork of a checkpoint that has been deleted.
        """
        ...

    def replace(
        self, before: Instance, after: Instance, lease_request: LeaseRequest | None
    ) -> Instance | None:
        """Replace `before` with `after` and set the lease, or release it if `lease_request` is None.

        Returns the stored instance, or None if the stored version no longer matches `before`.

        Raises:
            ValueError: `after` changes an immutable field or restores a deleted instance.
        """
        ...

    def renew(self, instance: Instance, lease_request: LeaseRequest) -> Instance | None:
        """Extend the lease on an instance's operation, and return the instance with its new `version`.

        Return None if the instance was modified since it was read, or another replica holds a valid lease.
        """
        ...

    def instance(self, name: InstanceName) -> Instance | None:
        """Look up an instance, including deleted instances and those of any creator."""
        ...

    def find_by_request(self, creator: str, namespace: str, request_id: str) -> Instance | None:
        """Look up the instance that was created with `request_id`, even if it is deleted."""
        ...

    def instances(
        self, namespace: str, creator: str | None, match_labels: Mapping[str, str], page: Page
    ) -> Sequence[Instance]:
        """Return a page of non-deleted instances ordered by ID. A `creator` of None matches all.

        The result has `page.limit + 1` items if there is a next page.
        """
        ...

    def list_orphaned(self, limit: int) -> Sequence[InstanceName]:
        """List instances with an unfinished operation and no valid lease, oldest first."""
        ...

    def release(self, holder: str) -> int:
        """Release all operation leases of the replica `holder`, and return how many it had."""
        ...

    def revision(self, agent: AgentName, revision: str) -> PreparedRevision | None:
        """Look up a revision. Revisions are kept until their last instance or checkpoint is deleted."""
        ...

    def skill(self, agent: AgentName, revision: str, digest: str) -> bytes | None:
        """Look up the archive of one of a revision's skills."""
        ...

    def actor_templates(self) -> Mapping[str, Sequence[str]]:
        """Return the names of the ActorTemplates that instances and checkpoints use, by namespace."""
        ...

    def add_share(self, share: Share) -> bool:
        """Insert a share. Return False if its instance is unknown or deleted."""
        ...

    def shares(self, instance: InstanceName, page: Page) -> Sequence[Share]:
        """Return a page of shares ordered by ID, with one extra item if there is a next page."""
        ...

    def revoke_share(self, name: ShareName, creator: str) -> bool:
        """Delete a share owned by `creator`. Return False if there is no such share."""
        ...

    def share(self, digest: bytes) -> Share | None:
        """Look up a share by the digest of its token."""
        ...

    def ping(self) -> None:
        """Check that the database responds."""
        ...

    def close(self) -> None:
        """Close all files and connections. The store cannot be used afterwards."""
        ...
