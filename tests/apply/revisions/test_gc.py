"""Attack the garbage collection of a server that reads Git. The driver is real, and Substrate is our fake."""

from __future__ import annotations

from pathlib import Path

import pytest

from kagent_apply import Settings
from kagent_apply.backends.driver import ActorName
from kagent_apply.controller.gc import GarbageCollector
from kagent_apply.revisions.epochs import Epochs
from kagent_apply.revisions.index import RevisionIndex
from kagent_apply.revisions.reader import CommitReader
from kagent_apply.revisions.repository import LocalRepository
from kagent_apply.store.epochs import EpochStore
from kagent_apply.store.templates import TemplateRecords
from tests import postgresql
from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.backends.substrate.harness import make_harness
from tests.apply.controller.cluster import age_templates
from tests.apply.e2e import composition
from tests.apply.e2e.actors import substrate
from tests.apply.revisions.harness import (
    HARNESS,
    NAMESPACE,
    OUTPUT,
    PAIRS,
    Upstream,
    agent,
    edition,
    lock_of,
    read,
    revision,
    store_at,
)
from tests.apply.shipped import ShippedSettings
from tests.apply.store.backups import back_up
from tests.polling import wait_until

pytestmark = pytest.mark.slow


def name_templates(number: int, *agents: str) -> set[str]:
    """Return the templates of some agents of an edition, or of all."""
    return set().union(*(read(name, edition(number)).actor_templates for name in agents or PAIRS))


def list_stored(control: V1Control) -> set[str]:
    return {name for _, name in list(control.templates)}


class Replica:
    """An index and its collector, with the default grace period of a day. `state` selects the database."""

    def __init__(self, upstream: Upstream, control: V1Control, state: Path, branch: str = "main") -> None:
        self.upstream, self.control, self.branch = upstream, control, branch
        self.driver, self.store = make_harness(control).driver, store_at(state)
        self.records = TemplateRecords(self.store.database)
        source = CommitReader(LocalRepository(upstream.directory, branch), key=branch)
        epochs = Epochs(EpochStore(self.store.database))
        self.index = RevisionIndex(source, self.driver, self.store, epochs)
        self.collector = GarbageCollector(
            self.driver, source, self.store, self.records, Settings(), lambda _: None
        )
        self.index.on_poll = self.collector.observe

    def deploy(self, number: int) -> None:
        self.upstream.commit(edition(number), self.branch)
        self.index.refresh()
        while any(pair.problem for pair in self.index.pairs()):
            self.index.refresh()

    def collect(self, *hours: float) -> set[str]:
        """Poll and collect after each of these periods, and return the templates that remain."""
        for period in hours:
            age_templates(self.store, period * 3600)
            self.index.refresh()
            self.collector.collect()
        return list_stored(self.control)


@pytest.fixture
def replica(tmp_path: Path) -> Replica:
    """Return a replica that serves the second edition, and has begun the grace period of the first."""
    replica = Replica(Upstream.make(tmp_path / "repository"), V1Control(), tmp_path)
    replica.deploy(1)
    replica.deploy(2)
    replica.collect(0)
    return replica


def test_restart_keeps_the_grace_period_and_the_records_of_removed_agents(
    replica: Replica, tmp_path: Path
) -> None:
    replica.collect(20)
    replica.upstream.commit({"README": b"No agents."})
    restarted = Replica(replica.upstream, replica.control, tmp_path)
    assert restarted.collect(3) == name_templates(1) | name_templates(2)
    assert restarted.collect(1) == name_templates(2)
    assert not restarted.collect(24)
    assert not restarted.records.owned_templates()


def test_revert_boots_nothing_and_begins_the_grace_period_again(replica: Replica) -> None:
    replica.collect(23)
    replica.control.calls.clear()
    replica.deploy(1)
    replica.deploy(2)  # No pass has seen the revert.
    assert "CreateActorTemplate" not in replica.control.calls
    assert replica.collect(2, 23) == name_templates(1) | name_templates(2)
    assert replica.collect(1) == name_templates(2)


def test_served_revision_stays_while_its_successor_does_not_boot(replica: Replica) -> None:
    replica.control.golden = False
    replica.upstream.commit(edition(3))
    booting = replica.collect(0) & name_templates(3)
    assert replica.collect(24, 24) == name_templates(2) | booting


def test_replica_that_lags_deletes_nothing_that_another_serves(replica: Replica, tmp_path: Path) -> None:
    replica.index.refresh()
    age_templates(replica.store, 86_400)
    Replica(replica.upstream, replica.control, tmp_path).deploy(1)
    replica.collector.collect()
    assert list_stored(replica.control) == name_templates(1) | name_templates(2)


def test_nothing_is_deleted_while_the_repository_hangs_or_is_unreachable(
    replica: Replica, tmp_path: Path
) -> None:
    age_templates(replica.store, 86_400)
    replica.collector.collect()  # No poll has ended since the last pass.
    moved = replica.upstream.directory.rename(tmp_path / "moved")
    assert replica.collect(24, 24) == name_templates(1) | name_templates(2)
    moved.rename(replica.upstream.directory)
    assert replica.collect(0) == name_templates(2)


@pytest.mark.parametrize(
    ("broken", "held"), [(lock_of("researcher"), ["researcher"]), (f"{OUTPUT}/kustomization.yaml", PAIRS)]
)
def test_unreadable_file_keeps_the_templates_of_its_agents(
    replica: Replica, broken: str, held: list[str]
) -> None:
    files = {**edition(2), broken: b"{"}
    replica.upstream.commit({f"project/{path}": content for path, content in files.items()})
    assert replica.collect(24) == name_templates(1, *held) | name_templates(2)


def copy_database(state: Path) -> Path:
    """Back up the database in `state`, and return a state directory that has the backup."""
    backup = state / "restored/store"
    backup.parent.mkdir()
    back_up(f"sqlite:///{state}/store", backup)
    backup.chmod(0o600)
    return backup.parent


def test_template_stays_for_an_instance_that_a_restored_database_does_not_know(
    replica: Replica, tmp_path: Path
) -> None:
    backup = copy_database(tmp_path)
    (member,) = replica.index.serving(agent("reviewer")).members
    replica.driver.create(ActorName(NAMESPACE, "ai-1"), member, 10)
    replica.deploy(3)
    restored = Replica(replica.upstream, replica.control, backup)
    assert restored.collect(0, 0, 24) == name_templates(2, "reviewer") | name_templates(3)


def test_restored_database_begins_every_grace_period_again(replica: Replica, tmp_path: Path) -> None:
    age_templates(replica.store, 86_400)
    backup = copy_database(tmp_path)
    replica.deploy(3)
    restored = Replica(replica.upstream, replica.control, backup)
    assert restored.collect(0, 23) == name_templates(1) | name_templates(2) | name_templates(3)
    assert restored.collect(1) == name_templates(3)


@pytest.mark.parametrize("database", [".", "separate"])
def test_two_installations_keep_each_others_templates(
    replica: Replica, tmp_path: Path, database: str
) -> None:
    other = Replica(replica.upstream, replica.control, tmp_path / database, "staging")
    other.deploy(3)
    assert replica.collect(24, 24) == other.collect(24, 24) == name_templates(2) | name_templates(3)


def test_template_stays_for_an_instance_or_checkpoint_of_another_installation(
    replica: Replica, tmp_path: Path
) -> None:
    other = Replica(replica.upstream, replica.control, tmp_path / "separate", "production")
    other.deploy(1)
    (member,) = other.index.serving(agent("reviewer")).members
    actor = other.driver.create(ActorName(NAMESPACE, "ai-1"), member, 10)
    assert member.actor_template in replica.collect(24)
    snapshot = other.driver.save_snapshot(actor, "checkpoint", 10)
    other.driver.delete(actor, 10)
    assert member.actor_template in replica.collect(0, 24)
    other.driver.delete_snapshot(NAMESPACE, snapshot, 10)
    assert replica.collect(0, 24) == name_templates(2)


@pytest.mark.parametrize("is_latest", [True, False])
def test_rollout_boots_the_lost_templates_of_instances_within_its_limit(
    replica: Replica, is_latest: bool
) -> None:
    needed = [replica.index.serving(agent(name)) for name in PAIRS]
    if not is_latest:
        replica.deploy(3)
    replica.control.templates.clear()
    replica.control.golden = False
    for lost in needed:
        assert not replica.driver.prepare(lost, 10)
    assert not replica.control.templates
    assert len(replica.collect(0)) == Settings().max_preparing - 1
    replica.control.golden = True
    wait_until(lambda: replica.collect(0) == name_templates(2))


@pytest.mark.server
def test_twenty_commits_leave_only_the_templates_in_use(
    postgresql_server: postgresql.PostgreSQL, tmp_path: Path
) -> None:
    def deploy(number: int) -> None:
        upstream.commit(edition(number))
        wanted = {revision(name, edition(number)) for name in PAIRS}
        components.reload()
        wait_until(
            lambda: {pair.serving for pair in components.dependencies.revisions.pairs()},
            lambda seen: seen == wanted,
        )

    upstream, shipped, control = (
        Upstream.make(tmp_path / "repository"),
        ShippedSettings(tmp_path),
        V1Control(),
    )
    with substrate(control) as api:
        settings = Settings(
            **shipped.on_substrate(api, "127.0.0.1:1"),
            repo=str(upstream.directory),
            store=postgresql_server.fresh_database(),
            delete_templates_after=0.1,
        )
        with (
            composition.run_in_process(settings, tmp_path / "state") as (server, components),
            shipped.client(f"127.0.0.1:{server.port}") as client,
        ):
            deploy(1)
            instance = client.create(NAMESPACE, harness=HARNESS, template="incident-coordinator")
            deploy(2)
            original = client.create(NAMESPACE, harness=HARNESS, template="incident-reviewer")
            checkpoint = client.create_checkpoint(NAMESPACE, original.id)
            client.delete(NAMESPACE, original.id)
            for number in range(3, 21):
                deploy(number)
            needed = name_templates(1, "coordinator") | name_templates(2, "reviewer")
            wait_until(lambda: list_stored(control) == needed | name_templates(20))

            fork = client.fork(NAMESPACE, checkpoint.id)
            client.delete(NAMESPACE, fork.id)
            client.delete(NAMESPACE, instance.id)
            client.delete_checkpoint(NAMESPACE, checkpoint.id)
            wait_until(lambda: list_stored(control) == name_templates(20))
