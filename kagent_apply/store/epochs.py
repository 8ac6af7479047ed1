"""Store each epoch that an agent has had. A revision with a lower epoch than one of those is withdrawn.

Rows are never deleted, so neither a revert, the agent's removal, a restart nor a lagging replica can bring a
withdrawn revision back. A withdrawal has two steps:

1. `record` commits the epoch. From then on, `tasks.py` admits, answers and dispatches no task of a withdrawn
   revision, and tells each replica to stop those that it runs.
2. `cancel_tasks` ends the tasks that no replica runs, because they wait for the user. If the replica dies
   first, another one finds the epoch with `list_unfinished`.

They are separate transactions on purpose. A task that is admitted too late for the second step to see it is
also dispatched after the first step has committed, and is refused there.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict, astuple, dataclass
from typing import Final

from sqlalchemy import Connection, Executable, select, update

from kagent_apply.model.instance import AgentName
from kagent_apply.store.database import Database
from kagent_apply.store.queries import InsertIfAbsent
from kagent_apply.store.schema import AGENT_EPOCH, INSTANCE, PREPARED_REVISION, TASK, read_agent
from kagent_apply.store.tasks import Stop, TaskStore

_INSERT: Final = InsertIfAbsent(AGENT_EPOCH)
_ALL: Final = select(AGENT_EPOCH).order_by(AGENT_EPOCH.c.epoch)
_UNFINISHED: Final = _ALL.where(~AGENT_EPOCH.c.tasks_canceled)


@dataclass(frozen=True, slots=True)
class EpochStore:
    """Thread-safe storage for epochs. Writes are durable on return. Methods may raise StoreError."""

    database: Database

    def list_highest(self) -> dict[AgentName, int]:
        """Return the highest epoch of each agent that has ever had one."""
        return self._read_highest(_ALL)

    def list_unfinished(self) -> dict[AgentName, int]:
        """Return the epochs for which `cancel_tasks` has yet to finish."""
        return self._read_highest(_UNFINISHED)

    def record(self, epochs: Mapping[AgentName, int]) -> list[AgentName]:
        """Withdraw the revisions below these epochs. Return the agents for which no replica had done so."""

        def write(connection: Connection) -> list[AgentName]:
            recorded = []
            # Replicas insert the same rows at the same time, and would deadlock in different orders.
            for agent in sorted(epochs, key=astuple):
                row = {**asdict(agent), "epoch": epochs[agent], "tasks_canceled": False}
                if _INSERT.execute(connection, row):
                    recorded.append(agent)
            return recorded

        return self.database.write(write)

    def cancel_tasks(self, agent: AgentName, epoch: int) -> None:
        """Ask all unfinished tasks of an agent's revisions below a recorded `epoch` to stop."""
        revisions = select(PREPARED_REVISION.c.key).filter_by(**asdict(agent))
        withdrawn = revisions.where(PREPARED_REVISION.c.epoch < epoch)
        open_tasks = (
            select(TASK.c.key)
            .join(INSTANCE)
            .where(INSTANCE.c.revision_key.in_(withdrawn), TASK.c.ended_at.is_(None), TASK.c.stop.is_(None))
        )
        tasks = TaskStore(self.database)
        for key in self.database.read(lambda connection: connection.scalars(open_tasks).all()):
            tasks.cancel(key, Stop.WITHDRAWN)
        finished = update(AGENT_EPOCH).filter_by(**asdict(agent)).where(AGENT_EPOCH.c.epoch <= epoch)
        self.database.write_one(lambda connection: connection.execute(finished.values(tasks_canceled=True)))

    def _read_highest(self, ascending: Executable) -> dict[AgentName, int]:
        rows = self.database.read(lambda connection: connection.execute(ascending).mappings().all())
        return {read_agent(row): row["epoch"] for row in rows}
