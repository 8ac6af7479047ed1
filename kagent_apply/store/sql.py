"""Open a store from its URL, and keep instances, shares and revisions in it."""

from __future__ import annotations

import shutil
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Final

from sqlalchemy import Connection, select

from kagent_apply.model.instance import (
    AgentName,
    Instance,
    InstanceName,
    Operation,
    PreparedRevision,
    Share,
    State,
)
from kagent_apply.model.requests import Page, ShareName
from kagent_apply.store import checkpoints, history, queries
from kagent_apply.store.database import Database
from kagent_apply.store.interface import LeaseRequest, StoreOpenError

_SQLITE: Final = "sqlite:///"
_POSTGRESQL: Final = "postgresql://"
_URL_HINT: Final = (
    "use `sqlite:///PATH` (four slashes for an absolute path) or `postgresql://USER@HOST/DATABASE`"
)


def open_store(url: str) -> SqlStore:
    """Open a `sqlite:///` or `postgresql://` store and run pending migrations.

    Raises:
        StoreOpenError: The store cannot be opened. The message never quotes the URL.
    """
    # Import only the selected backend, because psycopg is slow to load.

    if url.startswith(_SQLITE):
        from kagent_apply.store.sqlite import open_sqlite

        return SqlStore(open_sqlite(_sqlite_path(url)))
    if url.startswith(_POSTGRESQL):
        from kagent_apply.store.postgresql import open_postgresql, parse_url

        return SqlStore(open_postgresql(parse_url(url)))
    raise StoreOpenError("the store URL has an unsupported scheme", _URL_HINT)


def check_store(url: str, scratch: Path) -> None:
    """Raise what `open_store` would, but change nothing. A SQLite file is copied into `scratch`."""
    if url.startswith(_POSTGRESQL):
        from kagent_apply.store.postgresql import parse_url, run_migrations

        run_migrations(parse_url(url), commit=False)
        return
    for suffix in ("", "-wal"):
        with suppress(FileNotFoundError):
            shutil.copyfile(f"{_sqlite_path(url)}{suffix}", scratch / f"store{suffix}")
    open_store(f"{_SQLITE}{scratch}/store").close()


def _sqlite_path(url: str) -> Path:
    path = url.removeprefix(_SQLITE)
    if not path or path.startswith(":") or "?" in path or "\0" in path:
        raise StoreOpenError("the store URL does not contain a valid file path", _URL_HINT)
    return Path(path)


@dataclass(frozen=True, slots=True)
class SqlStore:
    """Thread-safe storage for instances, shares and revisions.

    Each call is one transaction and is durable on return. Any method may raise StoreError. Lease expiry uses
    the database clock.
    """

    database: Database

    def reserve(self, instance: Instance, revision: PreparedRevision, lease_request: LeaseRequest) -> bool:
        """Insert a new instance and its revision. Return False if the `request_id` is already used.

        A `request_id` is unique per creator and namespace, even after the instance is deleted.

        Raises:
            CheckpointGoneError: The instance is a fork of a checkpoint that has been deleted.
        """
        return self.database.write(
            partial(_reserve, instance=instance, revision=revision, lease_request=lease_request)
        )

    def replace(
        self, before: Instance, after: Instance, lease_request: LeaseRequest | None
    ) -> Instance | None:
        """Replace `before` with `after` and set the lease, or release it if `lease_request` is None.

        Returns the stored instance, or None if the stored version no longer matches `before`. If the new
        state is DELETED, this also removes the instance's shares, and its tasks and revision unless another
        instance or a checkpoint uses them. If a CHECKPOINT operation ends, it publishes or discards the
        checkpoint.

        Raises:
            ValueError: `after` changes an immutable field or restores a deleted instance.
        """
        _check_replacement(before, after)
        if after.status.state is State.DELETED:
            return self.database.write(
                partial(_delete, before=before, after=after, lease_request=lease_request)
            )
        if before.status.operation is Operation.CHECKPOINT is not after.status.operation:
            return self.database.write(
                partial(_end_checkpoint, before=before, after=after, lease_request=lease_request)
            )
        statement = partial(queries.replace_instance, before=before, after=after, lease_request=lease_request)
        return self.database.write_one(statement)

    def switch_revision(
        self, before: Instance, after: Instance, revision: PreparedRevision, lease_request: LeaseRequest
    ) -> Instance | None:
        """Do the same as `replace`, but also store `revision` and make it the instance's revision.

        Raises:
            TaskOpenError: A task of the instance is running or waiting for input.
        """
        return self.database.write(
            lambda connection: queries.switch_revision(connection, before, after, revision, lease_request)
        )

    def renew(self, instance: Instance, lease_request: LeaseRequest) -> Instance | None:
        """Extend the lease on an instance's operation, and return the instance with its new `version`.

        Return None if the instance was modified since it was read, or another replica holds a valid lease.
        """
        return self.database.write_one(
            partial(queries.renew_lease, instance=instance, lease_request=lease_request)
        )

    def instance(self, name: InstanceName) -> Instance | None:
        """Look up an instance, including deleted instances and those of any creator."""
        return self.database.read(partial(queries.find_instance, name=name))

    def find_by_request(self, creator: str, namespace: str, request_id: str) -> Instance | None:
        """Look up the instance that was created with `request_id`, even if it is deleted."""
        return self.database.read(
            lambda connection: queries.find_by_request(connection, creator, namespace, request_id)
        )

    def instances(
        self, namespace: str, creator: str | None, match_labels: Mapping[str, str], page: Page
    ) -> Sequence[Instance]:
        """Return a page of non-deleted instances ordered by ID. A `creator` of None matches all.

        The result has `page.limit + 1` items if there is a next page.
        """
        return self.database.read(
            lambda connection: queries.list_instances(connection, namespace, creator, match_labels, page)
        )

    def list_orphaned(self, limit: int) -> Sequence[InstanceName]:
        """List instances with an unfinished operation and no valid lease, oldest first."""
        return self.database.read(partial(queries.list_orphaned, limit=limit))

    def release(self, holder: str) -> int:
        """Release all operation leases of the replica `holder`, and return how many it had."""
        return self.database.write_one(partial(queries.release_leases, holder=holder))

    def revision(self, agent: AgentName, revision: str) -> PreparedRevision | None:
        """Look up a revision. Revisions are kept until their last instance or checkpoint is deleted."""
        return self.database.read(partial(queries.find_revision, agent=agent, revision=revision))

    def skill(self, agent: AgentName, revision: str, digest: str) -> bytes | None:
        """Look up the archive of one of a revision's skills."""
        return self.database.read(partial(queries.find_skill, agent=agent, revision=revision, digest=digest))

    def actor_templates(self) -> Mapping[str, Sequence[str]]:
        """Return the names of the ActorTemplates that instances and checkpoints use, by namespace."""
        return self.database.read(queries.list_actor_templates)

    def add_share(self, share: Share) -> bool:
        """Insert a share. Return False if its instance is unknown or deleted."""
        return self.database.write(partial(queries.insert_share, share=share))

    def shares(self, instance: InstanceName, page: Page) -> Sequence[Share]:
        """Return a page of shares ordered by ID, with one extra item if there is a next page."""
        return self.database.read(partial(queries.list_shares, instance=instance, page=page))

    def revoke_share(self, name: ShareName, creator: str) -> bool:
        """Delete a share owned by `creator`. Return False if there is no such share."""
        return self.database.write_one(partial(queries.delete_share, name=name, creator=creator))

    def share(self, digest: bytes) -> Share | None:
        """Look up a share by the digest of its token."""
        return self.database.read(partial(queries.find_share, digest=digest))

    def counts(self) -> Mapping[State, int]:
        """Count instances by state for metrics, excluding deleted ones."""
        return self.database.read(queries.count_states)

    def count_revisions(self) -> Mapping[tuple[AgentName, str], int]:
        """Count instances by agent and revision digest, excluding deleted ones."""
        return self.database.read(queries.count_revisions)

    def find_idle(self, since: datetime, after: str = "") -> tuple[str, InstanceName] | None:
        """Return the creator and name of the next instance, in ID order, that is unused since then."""
        return self.database.read(lambda connection: queries.find_idle(connection, since, after))

    def ping(self) -> None:
        """Check that the database responds."""
        self.database.read(lambda connection: connection.execute(select(1)).first())

    def close(self) -> None:
        """Close all files and connections. The store cannot be used afterwards."""
        self.database.close()


def _reserve(
    connection: Connection, instance: Instance, revision: PreparedRevision, lease_request: LeaseRequest
) -> bool:
    if not queries.insert_instance(connection, instance, lease_request):
        return False
    if instance.forked_from:
        checkpoints.attach_fork(connection, instance)
    queries.index_instance(connection, instance)
    queries.ensure_revision(connection, revision)
    queries.ensure_skills(connection, revision)
    return True


def _delete(
    connection: Connection, before: Instance, after: Instance, lease_request: LeaseRequest | None
) -> Instance | None:
    stored = queries.replace_instance(connection, before, after, lease_request)
    if stored is not None:
        queries.unindex_instance(connection, stored)
        queries.delete_shares(connection, stored.id)
        history.release(connection, stored.id)
        queries.delete_revision_if_unused(connection, stored.agent, stored.revision)
    return stored


def _end_checkpoint(
    connection: Connection, before: Instance, after: Instance, lease_request: LeaseRequest | None
) -> Instance | None:
    stored = queries.replace_instance(connection, before, after, lease_request)
    if stored is not None:
        checkpoints.publish_or_discard(connection, stored.id)
    return stored


def _check_replacement(before: Instance, after: Instance) -> None:
    if _immutable_fields(before) != _immutable_fields(after):
        raise ValueError("cannot change the immutable fields of an instance")
    if before.status.state is State.DELETED is not after.status.state:
        raise ValueError("cannot restore a deleted instance")


def _immutable_fields(instance: Instance) -> tuple[object, ...]:
    return (
        *(instance.id, instance.agent, instance.creator, instance.request_id),
        *(instance.revision, instance.labels, instance.created_at, instance.forked_from),
    )
