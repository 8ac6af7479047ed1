"""Test conversations while their ActorTemplates are deleted, or stop fitting Substrate's gVisor."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from kagent_apply import Client
from kagent_apply.api.v1alpha1.agent_instances_pb2 import AGENT_INSTANCE_STATE_SUSPENDED
from kagent_apply.errors import RequestError
from kagent_runtime.protocol import reply_text
from tests.apply.cli.calling import call
from tests.apply.revisions.harness import HARNESS, NAMESPACE, Upstream
from tests.apply.server.pool import Pool, open_pool
from tests.polling import wait_until
from tests.running import run, tree

pytestmark = pytest.mark.server


@dataclass
class Installation:
    pool: Pool
    client: Client
    address: str

    def create(self) -> str:
        return self.client.create(NAMESPACE, harness=HARNESS, template="assistant").id

    def ask(self, instance: str, text: str) -> str:
        return reply_text(self.client.send(NAMESPACE, instance, text))

    def pause(self, instance: str) -> None:
        self.client.suspend(NAMESPACE, instance)
        self.client.resume(NAMESPACE, instance)


@pytest.fixture
def installation(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Installation]:
    with open_pool(tmp_path, monkeypatch) as pool:
        address = pool.replica(poll=1, idle_timeout=0, metrics_listen=pool.metrics).server.address
        with Client(address) as client:
            yield Installation(pool, client, address)


def test_deleted_templates_come_back_for_every_kind_of_conversation(installation: Installation) -> None:
    earlier = installation.create()
    installation.ask(earlier, "one")
    installation.pause(earlier)
    installation.pool.deploy_new_revision(installation.client)
    unused = installation.create()
    running = installation.create()
    installation.ask(running, "one")

    installation.pool.control.templates.clear()
    # Substrate does not even suspend such an actor, so the server finishes that in the background.
    with pytest.raises(RequestError, match="was deleted from Substrate"):
        installation.client.suspend(NAMESPACE, running)
    wait_until(lambda: installation.client.get(NAMESPACE, running).state == AGENT_INSTANCE_STATE_SUSPENDED)
    installation.client.resume(NAMESPACE, running)
    assert installation.ask(running, "two") == "Turn 2: two."
    assert installation.ask(earlier, "two") == "Turn 2: two."
    assert installation.ask(unused, "one") == "Turn 1: one."


def test_fork_of_a_recreated_template_catches_up_from_the_store(installation: Installation) -> None:
    source = installation.create()
    installation.ask(source, "one")
    checkpoint = installation.client.create_checkpoint(NAMESPACE, source)
    installation.pool.control.templates.clear()

    fork = installation.client.fork(NAMESPACE, checkpoint.id)
    assert installation.ask(fork.id, "two") == "Turn 2: two."
    assert not installation.pool.control.actors[NAMESPACE, f"ai-{fork.id}"].HasField("source_tag")


def test_cold_starts_are_reported_until_the_hint_is_followed(installation: Installation) -> None:
    pool = installation.pool

    def report() -> tuple[bool, bool, float]:
        """Return whether `revisions` and `doctor` speak of cold starts, and the metric."""
        revisions = call("revisions", "--server", installation.address).out
        flags = "--repo", pool.settings["repo"], "--state", str(pool.directory / "doctor")
        doctor = call(
            "doctor", *flags, "--substrate", pool.settings["substrate"], "--substrate-plaintext"
        ).out
        return "start cold" in revisions, "start cold" in doctor, pool.scrape("cold_templates")

    def converse() -> str:
        instance = installation.create()
        installation.ask(instance, "one")
        installation.pause(instance)
        return instance

    before = converse()
    checkpoint = installation.client.create_checkpoint(NAMESPACE, before)
    assert report() == (False, False, 0)
    pool.control.runtime["sandbox_bundle_hash"] = "2" * 64
    converse()
    assert report() == (True, True, 1)
    assert not any(pair.problem for pair in installation.client.list_revisions().pairs)

    path = pool.directory / "source/agents/agents.yaml"
    harness, *others = yaml.safe_load_all(path.read_text())
    harness["spec"]["env"].append({"name": "TEMPLATE_GENERATION", "value": "2"})
    path.write_text(yaml.safe_dump_all([harness, *others]))
    assert run("render", "--offline", ".", cwd=path.parents[1]).status == 0
    Upstream(pool.directory / "repo").commit(tree(path.parents[1]))
    wait_until(lambda: installation.client.update(NAMESPACE, before).revision != checkpoint.prepared_revision)
    converse()
    assert report() == (False, False, 0)
    assert "DeleteActorTemplate" not in pool.control.calls
    assert installation.ask(before, "two") == "Turn 2: two."
    assert installation.ask(installation.client.fork(NAMESPACE, checkpoint.id).id, "two") == "Turn 2: two."
