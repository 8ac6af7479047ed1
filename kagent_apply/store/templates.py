"""Record which ActorTemplates in Substrate are ours, and since when each has been unused.

Garbage collection (`controller/gc.py`) deletes a template only after a grace period, by which time its agent
may be gone from the source. The records are in the database so that a restart neither forgets such a
template nor begins its grace period again.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict, dataclass
from functools import partial
from typing import Final, NamedTuple

from sqlalchemy import Connection, bindparam, select

from kagent_apply.common.isolation import Item
from kagent_apply.model.instance import AgentName
from kagent_apply.store import queries
from kagent_apply.store.database import Database
from kagent_apply.store.schema import OWNED_TEMPLATE, Now, read_agent

_BATCH_SIZE: Final = 100
"""The records in one transaction. A whole fleet's would hold up other writers, or time out."""

_INSERT_TEMPLATE: Final = queries.InsertIfAbsent(OWNED_TEMPLATE)
_IS_USED: Final = OWNED_TEMPLATE.c.unused_since.is_(None)
_FIND_USED: Final = select(OWNED_TEMPLATE.c.namespace, OWNED_TEMPLATE.c.name).where(
    _IS_USED,
    OWNED_TEMPLATE.c.namespace.in_(bindparam("namespaces", expanding=True)),
    OWNED_TEMPLATE.c.name.in_(bindparam("names", expanding=True)),
)


class OwnedTemplate(NamedTuple):
    """Whose an ActorTemplate is, and for how long it has been unused, or None if in use."""

    agent: AgentName
    unused_seconds: float | None


@dataclass(frozen=True, slots=True)
class TemplateRecords:
    """Thread-safe storage for those records. Writes are durable on return. Methods may raise StoreError."""

    database: Database

    def owned_templates(self) -> dict[Item, OwnedTemplate]:
        """Return what garbage collection has recorded about our ActorTemplates, by namespace and name."""
        query = select(OWNED_TEMPLATE, (Now() - OWNED_TEMPLATE.c.unused_since).label("unused_seconds"))
        found = {}
        for row in self.database.read(lambda connection: connection.execute(query).mappings().all()):
            found[Item(row["namespace"], row["name"])] = OwnedTemplate(read_agent(row), row["unused_seconds"])
        return found

    def mark_used(self, templates: Mapping[Item, AgentName]) -> None:
        """Record that ActorTemplates belong to our agents and are in use, which cancels any grace period."""

        def write(batch: list[Item], connection: Connection) -> None:
            for template in batch:
                key = template._asdict()
                if not _INSERT_TEMPLATE.execute(connection, asdict(templates[template]) | key):
                    connection.execute(OWNED_TEMPLATE.update().filter_by(**key).values(unused_since=None))

        ordered = sorted(templates)  # The order prevents deadlocks.
        for start in range(0, len(ordered), _BATCH_SIZE):
            batch = ordered[start : start + _BATCH_SIZE]
            # Read first, because a replica that starts finds nearly all of its templates recorded.
            recorded = self.database.read(partial(_find_used, batch))
            if unrecorded := [template for template in batch if template not in recorded]:
                self.database.write(partial(write, unrecorded))

    def mark_unused(self, template: Item) -> None:
        """Begin an ActorTemplate's grace period."""
        statement = OWNED_TEMPLATE.update().filter_by(**template._asdict()).values(unused_since=Now())
        self.database.write_one(lambda connection: connection.execute(statement).rowcount)

    def forget_unused(self, template: Item) -> None:
        """Delete the record of a deleted ActorTemplate, unless a revert is about to create it again."""
        statement = OWNED_TEMPLATE.delete().filter_by(**template._asdict()).where(~_IS_USED)
        self.database.write_one(lambda connection: connection.execute(statement).rowcount)


def _find_used(templates: list[Item], connection: Connection) -> set[Item]:
    """Return the records that are in use, among at least those of `templates`."""
    values = {
        "namespaces": sorted({template.namespace for template in templates}),
        "names": [template.name for template in templates],
    }
    return {Item(*row) for row in connection.execute(_FIND_USED, values)}
