"""Bulk-insert instances for query cost tests, bypassing the store."""

from __future__ import annotations

from collections.abc import Mapping
from uuid import UUID

from sqlalchemy import Connection, insert

from kagent_apply.model.instance import State
from kagent_apply.store.schema import INSTANCE, LISTING, immutable_values, listing_keys, mutable_values
from tests.apply.store.values import instance, revision, with_state

RARE = 60
"""Number of instances with the rare label, regardless of the total."""


def labels(number: int, count: int) -> Mapping[str, str]:
    """Give every instance a team, every second one a tier, and a few the rare label."""
    found = {"team": "payments"}
    if number % 2:
        found["tier"] = "gold"
    if number % (count // RARE) == 0:
        found["name"] = "rare"
    return found


def fill(connection: Connection, count: int) -> None:
    """Insert `count` READY instances with ascending IDs and two creators."""
    rows, entries = [], []
    for number in range(count):
        found = str(UUID(int=number << 64 | 1))
        creator = "ann" if number % 3 else "bob"
        new = instance(revision(labels=labels(number, count)), creator=creator, instance_id=found)
        new = with_state(new, State.READY)
        values = {**immutable_values(new), **mutable_values(new), "revision_key": None}
        rows.append({**values, "version": 0, "holder": None, "held_until": 0.0})
        entries += [{"key": key, "instance": found} for key in listing_keys(new)]
    connection.execute(insert(INSTANCE), rows)
    connection.execute(insert(LISTING), entries)


def middle(count: int) -> str:
    """Return the median instance ID."""
    return str(UUID(int=(count // 2) << 64 | 1))
