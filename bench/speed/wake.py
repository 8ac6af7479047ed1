"""Time the first token of an agent in gVisor: after a pause, after a cold start, and while it is awake."""

from __future__ import annotations

import shutil
import time
from collections.abc import Iterator
from pathlib import Path

from bench.installation import CURRENT, Installation
from bench.measure import Cost
from bench.speed.workload import CannotMeasureError, Workload
from kagent_local.conformance.model import scripted_model
from tests import postgresql
from tests.apply.agents.harness import agent, commit_agents
from tests.sandboxes.cluster import Cluster, run_cluster
from tests.sandboxes.gvisor import find_obstacle
from tests.sandboxes.network import HTTPS, Outside


def first_token(engine: str, installation: Installation, directory: Path, _size: int) -> Iterator[Workload]:
    """Talk to one agent through the server. The CPU time is that of its sandbox, including gVisor."""
    if installation is not CURRENT:
        raise CannotMeasureError("the sandboxes can run only this checkout")
    if obstacle := find_obstacle():
        raise CannotMeasureError(obstacle)
    with scripted_model() as model, postgresql.running(fsync=True) as database:
        commit_agents(directory, "https://model.test/v1", agent("assistant"), variant=engine, env=[])
        outside = Outside({("model.test", HTTPS): model.server_port})
        with run_cluster(directory, outside, database.fresh_database()) as cluster:
            timer = _Timer(cluster)
            yield Workload(timer.after_pause, {"a cold start": timer.cold, "an awake actor": timer.awake})


class _Timer:
    """Each method brings the actor into one state, and then times a message."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster, self._workers = cluster, cluster.workers
        self._conversation = cluster.client.start("assistant")
        self._actor = f"ai-{self._conversation.instance_id}"

    def after_pause(self) -> Cost:
        self._cluster.pause(self._conversation.instance_id)
        return self._time_message(0)

    def cold(self) -> Cost:
        self._cluster.pause(self._conversation.instance_id)
        # Keep the files but not the memory, as an update does.
        (template,) = self._workers.control.templates.values()
        shutil.rmtree(self._workers.directory / self._actor / template.metadata.uid)
        return self._time_message(0)

    def awake(self) -> Cost:
        return self._time_message(self._workers.running[self._actor].read_cpu_seconds())

    def _time_message(self, earlier_cpu_seconds: float) -> Cost:
        started = time.perf_counter()
        reply = self._conversation.stream("Hello")
        next(reply)
        seconds = time.perf_counter() - started
        cpu_seconds = self._workers.running[self._actor].read_cpu_seconds() - earlier_cpu_seconds
        list(reply)
        return Cost(seconds, cpu_seconds)
