"""List instances by namespace, creator and label, at a cost that does not grow with their number.

Labels are stored as JSON, which an ordinary index cannot search. The `listing` table therefore contains one
sorted list of instance IDs for each combination of namespace, creator and label. A page of results is a range
scan over one list. If a request has several labels, each ID is then looked up in the other lists.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cache
from typing import Any, Final

from sqlalchemy import (
    ColumnElement,
    Connection,
    RowMapping,
    Select,
    TextClause,
    bindparam,
    delete,
    select,
    text,
)

from kagent_apply.model.instance import Instance
from kagent_apply.model.requests import Page
from kagent_apply.store.queries import LAST_TASK_USE, SELECT_INSTANCE, read_last_use
from kagent_apply.store.schema import INSTANCE, IS_AWAKE, LISTING, listing_keys, matching_keys, read_instance

_SHORT_LIST_SIZE: Final = 1000
"""A filter on instances is cheap to scan if it has at most this many matches after the previous page."""

_SELECT_LISTED: Final = SELECT_INSTANCE.add_columns(LAST_TASK_USE)
_DELETE_LISTING: Final = delete(LISTING).where(
    LISTING.c.instance == bindparam("owner"), LISTING.c.key.in_(bindparam("keys", expanding=True))
)
_PROBE_LIST_LENGTH: Final = (
    select(LISTING.c.instance)
    .where(LISTING.c.key == bindparam("in_key"), LISTING.c.instance > bindparam("after"))
    .order_by(LISTING.c.instance)
    .offset(_SHORT_LIST_SIZE)
    .limit(1)
)


@dataclass(frozen=True, slots=True)
class ListedInstance:
    """An instance on a page, and the time that `SqlStore.last_use` would give for it."""

    instance: Instance
    used_at: datetime


def index_instance(connection: Connection, instance: Instance) -> None:
    """Add an instance to the `listing` table, which finds instances by namespace, creator and label."""
    keys = {f"key{index}": key for index, key in enumerate(listing_keys(instance))}
    connection.execute(_insert_statement(len(keys)), {**keys, "instance": instance.id})


def unindex_instance(connection: Connection, instance: Instance) -> None:
    """Remove an instance from the `listing` table, so that list requests no longer return it."""
    connection.execute(_DELETE_LISTING, {"owner": instance.id, "keys": list(listing_keys(instance))})


@cache
def _insert_statement(lists: int) -> TextClause:
    """Build one INSERT that adds `lists` rows to the `listing` table. Separate INSERTs are slower."""
    rows = ", ".join(f"(:key{index}, :instance)" for index in range(lists))
    return text(f"INSERT INTO {LISTING.name} (key, instance) VALUES {rows}")  # noqa: S608


def list_instances(
    connection: Connection, namespace: str, creator: str | None, match_labels: Mapping[str, str], page: Page
) -> Sequence[ListedInstance]:
    """Return up to `page.limit + 1` matching instances, ordered by ID."""
    keys = sort_short_lists_first(connection, matching_keys(namespace, creator, match_labels), page.after)
    rows = connection.execute(page_statement(len(keys)), page_values(keys, page)).mappings()
    return [_read_listed(row) for row in rows.all()]  # Iterating would fetch each row by itself.


def list_awake(
    connection: Connection, namespace: str, creator: str | None, match_labels: Mapping[str, str], page: Page
) -> Sequence[ListedInstance]:
    """Do what `list_instances` does, but only for the instances that hold or wait for workers."""
    # There are few. If the database filtered and sorted them, it might scan another index instead.
    awake = map(_read_listed, connection.execute(_SELECT_LISTED.where(IS_AWAKE)).mappings().all())
    found = []
    for listed in awake:
        instance = listed.instance
        is_in_scope = instance.agent.namespace == namespace and creator in (None, instance.creator)
        if is_in_scope and instance.id > page.after and match_labels.items() <= instance.labels.items():
            found.append(listed)
    return sorted(found, key=lambda listed: listed.instance.id)[: page.limit + 1]


def sort_short_lists_first(connection: Connection, keys: Sequence[bytes], after: str) -> Sequence[bytes]:
    """Order a list request's filters so that those matching few instances come first.

    Each of `keys` stands for one filter, such as a label. The query scans every instance that matches the
    first filter, so the most selective filter should come first.
    """
    if len(keys) == 1:
        return keys
    return sorted(keys, key=lambda key: _is_long(connection, key, after))


@cache
def page_statement(lists: int) -> Select[Any]:
    """Build a query for one page of the instances that match every filter. `lists` is the filter count.

    It scans the IDs that match the first filter and checks each against the others. The IDs are selected in
    a subquery, because with a plain join PostgreSQL scans the instance table.
    """
    entry = LISTING.alias("entry")
    others = [_is_in(f"key{index}", entry.c.instance) for index in range(1, lists)]
    ids = (
        select(entry.c.instance)
        .where(entry.c.key == bindparam("key0"), entry.c.instance > bindparam("after"), *others)
        .order_by(entry.c.instance)
        .limit(bindparam("limit"))
        .subquery("ids")
    )
    return _SELECT_LISTED.join_from(ids, INSTANCE, INSTANCE.c.id == ids.c.instance).order_by(INSTANCE.c.id)


def page_values(keys: Sequence[bytes], page: Page) -> dict[str, Any]:
    """Return the bind parameters for `page_statement`."""
    values = {f"key{index}": key for index, key in enumerate(keys)}
    return {**values, "after": page.after, "limit": page.limit + 1}


def _read_listed(row: RowMapping) -> ListedInstance:
    return ListedInstance(read_instance(row), read_last_use(row))


def _is_long(connection: Connection, key: bytes, after: str) -> bool:
    return connection.execute(_PROBE_LIST_LENGTH, {"in_key": key, "after": after}).first() is not None


def _is_in(key: str, instance: ColumnElement[str]) -> ColumnElement[bool]:
    """Build an SQL condition that is true if `instance` matches one filter of a list request.

    `key` names the bind parameter that identifies the filter. The condition avoids EXISTS, which would make
    PostgreSQL read every instance that matches the filter.
    """
    other = LISTING.alias(f"of_{key}")
    row = select(other.c.key).where(other.c.key == bindparam(key), other.c.instance == instance)
    return row.limit(1).scalar_subquery().is_not(None)
