"""A store by its URL.

The store over an SQL database: each call is one transaction.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

from sqlalchemy import select

from kagent_apply.model.instance import State
from kagent_apply.store import queries
from kagent_apply.store.interface import StoreOpenError

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from sqlalchemy import Connection

    from kagent_apply.model.instance import AgentName, Instance, InstanceName, PreparedRevision, Share
    from kagent_apply.model.requests import Page, ShareName
    from kagent_apply.store.database import Database
    from kagent_apply.store.interface import LeaseRequest, Store


_SQLITE: Final = "sqlite:///"
_POSTGRESQL: Final = "postgresql://"
_URL_HINT: Final = (
    "give `sqlite:///PATH`, with four slashes for an absolute path, or `postgresql://USER@HOST/DATABASE`"
)


def open_store(url: str) -> SqlStore:
    """The store of `sqlite:///PATH` or `postgresql://…`, with its tables brought up to date.

    Raises StoreUnusableError, which never shows a part of the URL.
    """
    # SQLAlchemy and its drivers take long to load

    if url.startswith(_SQLITE):
        from kagent_apply.store.sqlite import open_sqlite

        return SqlStore(open_sqlite(_sqlite_path(url)))
    if url.startswith(_POSTGRESQL):
        from kagent_apply.store.postgresql import open_postgresql, parse_url

        return SqlStore(open_postgresql(parse_url(url)))
    raise StoreOpenError("the URL of the store has a scheme that is not known", _URL_HINT)


def _sqlite_path(url: str) -> Path:
    path = url.removeprefix(_SQLITE)
    if not path or path.startswith(":") or "?" in path or "\0" in path:
        raise StoreOpenError("the URL of the store does not name a file", _URL_HINT)
    return Path(path)


@dataclass(frozen=True, slots=True)
class SqlStore:
    """Implements `Store`."""

    database: Database

    def reserve(self, instance: Instance, revision: PreparedRevision, lease_request: LeaseRequest) -> bool:
        """Keep a new instance with its revision."""
        return self.database.write(
            partial(_reserve, instance=instance, revision=revision, lease_request=lease_request)
        )

    def replace(
        self, before: Instance, after: Instance, lease_request: LeaseRequest | None
    ) -> Instance | None:
        """Compare and set; with a deletion go the shares, and the revision where nobody else needs it."""
        _check_replacement(before, after)
        if after.status.state is State.DELETED:
            return self.database.write(
                partial(_delete, before=before, after=after, lease_request=lease_request)
            )
        statement = partial(queries.replace_instance, before=before, after=after, lease_request=lease_request)
        return self.database.write_one(statement)

    def renew(self, instance: Instance, lease_request: LeaseRequest) -> Instance | None:
        """Hold on to an operation."""
        return self.database.write_one(
            partial(queries.renew_lease, instance=instance, lease_request=lease_request)
        )

    def instance(self, name: InstanceName) -> Instance | None:
        """An instance by its name."""
        return self.database.read(partial(queries.find_instance, name=name))

    def find_by_request(self, creator: str, namespace: str, request_id: str) -> Instance | None:
        """An instance by its `request_id`."""
        return self.database.read(
            lambda connection: queries.find_by_request(connection, creator, namespace, request_id)
        )

    def instances(
        self, namespace: str, creator: str | None, match_labels: Mapping[str, str], page: Page
    ) -> Sequence[Instance]:
        """A page of instances."""
        return self.database.read(
            lambda connection: queries.list_instances(connection, namespace, creator, match_labels, page)
        )

    def list_orphaned(self, limit: int) -> Sequence[InstanceName]:
        """Operations that nobody carries on."""
        return self.database.read(partial(queries.list_orphaned, limit=limit))

    def release(self, holder: str) -> int:
        """End every hold of a holder."""
        return self.database.write_one(partial(queries.release_leases, holder=holder))

    def revision(self, agent: AgentName, revision: str) -> PreparedRevision | None:
        """A prepared revision."""
        return self.database.read(partial(queries.find_revision, agent=agent, revision=revision))

    def actor_templates(self) -> Mapping[str, Sequence[str]]:
        """The ActorTemplates that are needed."""
        return self.database.read(queries.list_actor_templates)

    def add_share(self, share: Share) -> bool:
        """Keep a share."""
        return self.database.write(partial(queries.insert_share, share=share))

    def shares(self, instance: InstanceName, page: Page) -> Sequence[Share]:
        """A page of shares."""
        return self.database.read(partial(queries.list_shares, instance=instance, page=page))

    def revoke_share(self, name: ShareName, creator: str) -> bool:
        """Drop a share."""
        return self.database.write_one(partial(queries.delete_share, name=name, creator=creator))

    def share(self, digest: bytes) -> Share | None:
        """A share by its token's digest."""
        return self.database.read(partial(queries.find_share, digest=digest))

    def counts(self) -> Mapping[State, int]:
        """How many instances are in each state, but for those that are deleted; for metrics alone."""
        return self.database.read(queries.count_states)

    def ping(self) -> None:
        """Ask for nothing."""
        self.database.read(lambda connection: connection.execute(select(1)).first())

    def close(self) -> None:
        """Let go of the database."""
        self.database.close()


def _reserve(
    connection: Connection, instance: Instance, revision: PreparedRevision, lease_request: LeaseRequest
) -> bool:
    if not queries.insert_instance(connection, instance, lease_request):
        return False
    queries.index_instance(connection, instance)
    queries.ensure_revision(connection, revision)
    return True


def _delete(
    connection: Connection, before: Instance, after: Instance, lease_request: LeaseRequest | None
) -> Instance | None:
    stored = queries.replace_instance(connection, before, after, lease_request)
    if stored is not None:
        queries.unindex_instance(connection, stored)
        queries.delete_shares(connection, stored.id)
        queries.delete_revision_if_unused(connection, stored.agent, stored.revision)
    return stored


def _check_replacement(before: Instance, after: Instance) -> None:
    """A replacement is of the same instance, and a tombstone stays one; ValueError where that is not so."""
    if _immutable_fields(before) != _immutable_fields(after):
        raise ValueError("a replacement has to be of the same instance")
    if before.status.state is State.DELETED is not after.status.state:
        raise ValueError("an instance that is deleted stays so")


def _immutable_fields(instance: Instance) -> tuple[object, ...]:
    return (
        *(instance.id, instance.agent, instance.creator, instance.request_id),
        *(instance.revision, instance.labels, instance.created_at),
    )


def _implements(store: SqlStore) -> Store:
    return store
