"""Record which ActorTemplates in Substrate are ours, and since when each has been unused.

Garbage collection (`controller/gc.py`) deletes a template only after a grace period, by which time its agent
may be gone from the cluster. The records are in the database so that a restart neither forgets such a
template nor begins its grace period again.
"""

from __future__ import annotations

from dataclasses import asdict, dataclass
from functools import partial
from typing import Final, NamedTuple

from sqlalchemy import select

from kagent_apply.model.instance import AgentName
from kagent_apply.store import queries
from kagent_apply.store.database import Database
from kagent_apply.store.schema import OWNED_TEMPLATE, Now, read_agent

_INSERT_TEMPLATE: Final = queries.InsertIfAbsent(OWNED_TEMPLATE)


class OwnedTemplate(NamedTuple):
    """Whose an ActorTemplate is, and for how long it has been unused, or None if in use."""

    agent: AgentName
    unused_seconds: float | None


@dataclass(frozen=True, slots=True)
class TemplateRecords:
    """Thread-safe storage for those records. Writes are durable on return. Methods may raise StoreError."""

    database: Database

    def owned_templates(self) -> dict[tuple[str, str], OwnedTemplate]:
        """Return what garbage collection has recorded about our ActorTemplates, by namespace and name."""
        query = select(OWNED_TEMPLATE, (Now() - OWNED_TEMPLATE.c.unused_since).label("unused_seconds"))
        found = {}
        for row in self.database.read(lambda connection: connection.execute(query).mappings().all()):
            found[row["namespace"], row["name"]] = OwnedTemplate(read_agent(row), row["unused_seconds"])
        return found

    def add_template(self, namespace: str, name: str, agent: AgentName) -> None:
        """Record that an ActorTemplate is ours and in use, unless it already has a record."""
        values = {**asdict(agent), "namespace": namespace, "name": name}
        self.database.write_one(partial(_INSERT_TEMPLATE.execute, values=values))

    def mark_template(self, namespace: str, name: str, *, is_used: bool) -> None:
        """Record that an ActorTemplate is in use again, or that it is unused from now on."""
        statement = (
            OWNED_TEMPLATE.update()
            .filter_by(namespace=namespace, name=name)
            .values(unused_since=None if is_used else Now())
        )
        self.database.write_one(lambda connection: connection.execute(statement).rowcount)

    def forget_template(self, namespace: str, name: str) -> None:
        """Delete the record of an ActorTemplate that no longer exists."""
        statement = OWNED_TEMPLATE.delete().filter_by(namespace=namespace, name=name)
        self.database.write_one(lambda connection: connection.execute(statement).rowcount)
