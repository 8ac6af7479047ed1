"""Garbage collection against a running service, after a revision has left Git."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from kagent_apply import Settings
from kagent_apply.controller.applied import AppliedRevision, AppliedState
from kagent_apply.controller.gc import GarbageCollector
from kagent_apply.revisions.status import PairStatus
from kagent_apply.store.sql import SqlStore
from kagent_apply.store.templates import TemplateRecords
from tests.apply.checkpoints.harness import connect, delete_everything, history, start
from tests.apply.controller.cluster import TemplateSubstrate, age_templates
from tests.apply.e2e import agents, composition
from tests.apply.e2e.client import until
from tests.apply.e2e.conftest import tokens_file
from tests.apply.revisions.harness import NAMESPACE, agent, edition, read, revision
from tests.apply.store.conftest import empty_file, shared_database, store, url
from tests.running import object_name

__all__ = ["empty_file", "shared_database", "store", "url"]

pytestmark = pytest.mark.process


def template_names(number: int, agent: str = "") -> set[str]:
    paths = (path for path in edition(number) if f"{agent}/actortemplates/" in path)
    return {object_name(edition(number)[path]) for path in paths}


def test_instance_and_checkpoint_outlive_their_revision_in_git(tmp_path: Path) -> None:
    upstream = agents.upstream(tmp_path / "repository")
    settings = Settings(
        repo=str(upstream.directory),
        ref="main",
        poll=1,
        echo=True,
        listen="127.0.0.1:0",
        store=f"sqlite:///{tmp_path}/store",
        tokens=tokens_file(tmp_path / "tokens.yaml"),
    )
    old, current = template_names(1, "incident-coordinator"), template_names(2)
    assert old.isdisjoint(current)
    templates = TemplateSubstrate(names={NAMESPACE: sorted(template_names(1) | current)})
    with (
        composition.run_in_process(settings, tmp_path / "state") as (server, components),
        connect(f"127.0.0.1:{server.port}", tmp_path) as client,
    ):
        revisions, store = components.dependencies.revisions, components.dependencies.store
        collector = GarbageCollector(
            templates,
            store,
            TemplateRecords(store.database),
            settings.model_copy(update={"cluster_grace": 0}),
            lambda _: None,
            lambda *_: True,
        )
        applied = [AppliedRevision({}, read(name, edition(2)), Mock()) for name in agents.BOUNDARIES]

        def collect() -> set[str]:
            collector.collect(AppliedState("", applied), revisions.pairs(), 0)
            return set(templates.names[NAMESPACE])

        instance = start(client, "one")
        client.suspend(NAMESPACE, instance)
        upstream.commit(edition(2))
        served = {revision(name, edition(2)) for name in agents.BOUNDARIES}
        until(lambda: {pair.serving for pair in revisions.pairs()} == served)

        assert collect() == old | current
        client.resume(NAMESPACE, instance)
        client.send(NAMESPACE, instance, "two")
        checkpoint = client.create_checkpoint(NAMESPACE, instance)
        client.delete(NAMESPACE, instance)

        assert collect() == old | current
        forked = client.fork(NAMESPACE, checkpoint.id)
        client.send(NAMESPACE, forked.id, "three")
        assert forked.prepared_revision == revision("coordinator", edition(1))
        assert history(client, forked.id) == ["one", "two", "three"]

        delete_everything(client)
        until(lambda: collect() == current)


class Timeline:
    """Collects the reviewer's templates at chosen hours. With `restarts`, each pass has a new collector."""

    def __init__(self, store: SqlStore, names: set[str], *, restarts: bool) -> None:
        self.templates = TemplateSubstrate(names={NAMESPACE: sorted(names)})
        self._store, self._restarts, self._hour = store, restarts, 0.0
        self.restart(Settings())

    def restart(self, settings: Settings) -> None:
        self.collector = GarbageCollector(
            self.templates,
            self._store,
            TemplateRecords(self._store.database),
            settings,
            lambda _: None,
            lambda *_: True,
        )

    def collect(self, hour: float, applied: int = 0, serving: int = 0) -> set[str]:
        """Return the templates that remain. Without an `applied` edition, the agent has been removed."""
        age_templates(self._store, (hour - self._hour) * 3600)
        self._hour = hour
        if self._restarts:
            self.restart(Settings())
        revisions = [AppliedRevision({}, read("reviewer", edition(applied)), Mock())] if applied else []
        pairs = [PairStatus(agent("reviewer"), str(serving), str(applied), "")] if applied else []
        self.collector.collect(AppliedState("", revisions), pairs, hour * 3600)
        return set(self.templates.names[NAMESPACE])


def test_agent_that_is_removed_during_a_restart_loses_its_templates(store: SqlStore) -> None:
    own, foreign = template_names(1, "incident-reviewer"), {"someone-elses-0123456789ab"}
    timeline = Timeline(store, foreign, restarts=True)
    timeline.collect(0, applied=1, serving=1)
    timeline.templates.names[NAMESPACE] += own  # No listing has seen these yet.
    assert timeline.collect(1) == timeline.collect(24.9) == own | foreign
    assert timeline.collect(25) == timeline.collect(26) == foreign
    assert not TemplateRecords(store.database).owned_templates()


def test_replica_that_starts_during_an_outage_waits_before_it_deletes(store: SqlStore) -> None:
    own = template_names(1, "incident-reviewer")
    timeline = Timeline(store, own, restarts=False)
    timeline.collect(0, applied=2, serving=2)
    timeline.restart(Settings())
    timeline.collector.pause("the API server is unavailable")
    assert timeline.collect(30) == own
    assert not timeline.collect(30.2)


def test_earlier_templates_stay_while_a_rollout_is_unfinished(store: SqlStore) -> None:
    own = template_names(1, "incident-reviewer")
    timeline = Timeline(store, own, restarts=False)
    timeline.collect(0, applied=1, serving=1)
    timeline.collect(1, applied=2, serving=1)
    assert timeline.collect(48, applied=2, serving=1) == own
    timeline.collect(49, applied=2, serving=2)
    assert not timeline.collect(74, applied=2, serving=2)


def test_namespace_that_is_no_longer_served_keeps_its_templates(store: SqlStore) -> None:
    own = template_names(1, "incident-reviewer")
    timeline = Timeline(store, own, restarts=False)
    timeline.collect(0, applied=1, serving=1)
    timeline.restart(Settings(namespaces=("other",)))
    assert timeline.collect(1) == timeline.collect(100) == own


@pytest.mark.parametrize("restarts", [False, True])
def test_way_back_stays_for_a_day_despite_later_rollouts_and_outages(store: SqlStore, restarts: bool) -> None:
    first, second = template_names(1, "incident-reviewer"), template_names(2, "incident-reviewer")
    timeline = Timeline(store, first | second, restarts=restarts)
    collect = timeline.collect
    collect(0, applied=2, serving=2)
    collect(10, applied=3, serving=2)
    timeline.collector.pause("the API server is unavailable")
    collect(11, applied=3, serving=3)
    assert collect(23.9, applied=3, serving=3) == first | second
    assert collect(24, applied=3, serving=3) == second
    collect(30, applied=2, serving=2)  # A revert uses the template again, so it gets a new day.
    collect(31, applied=3, serving=3)
    assert collect(54, applied=3, serving=3) == second
    assert not collect(55, applied=3, serving=3)


@pytest.mark.parametrize("was_unused", [False, True])
def test_invalid_lock_keeps_the_templates_of_its_namespace(store: SqlStore, was_unused: bool) -> None:
    own = template_names(1, "incident-reviewer")
    timeline = Timeline(store, own, restarts=False)
    timeline.collect(0, applied=1, serving=1)
    if was_unused:
        timeline.collect(1)
        age_templates(store, 100 * 3600)
    invalid = AppliedRevision({"metadata": {"namespace": NAMESPACE, "name": "a"}}, None, Mock())
    timeline.collector.collect(AppliedState("", [invalid]), [], 100 * 3600)
    assert set(timeline.templates.names[NAMESPACE]) == own
    # No grace period begins while usage is unknown.
    assert {
        record.unused_seconds is not None
        for record in TemplateRecords(store.database).owned_templates().values()
    } == {was_unused}


def test_namesake_in_another_namespace_is_not_ours(store: SqlStore) -> None:
    own = sorted(template_names(1, "incident-reviewer"))
    templates = TemplateSubstrate(names={NAMESPACE: list(own), "other": list(own)})
    served = [agent("reviewer"), replace(agent("researcher"), namespace="other")]
    settings = Settings().model_copy(update={"cluster_grace": 0})
    collector = GarbageCollector(
        templates, store, TemplateRecords(store.database), settings, lambda _: None, lambda *_: True
    )
    collector.collect(AppliedState(), [PairStatus(name, "2", "2", "") for name in served], 0)
    assert templates.names == {NAMESPACE: [], "other": own}
