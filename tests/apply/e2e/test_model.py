"""Compare the server with a simple model under random requests, commits and restarts."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
from hypothesis import HealthCheck, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule, run_state_machine_as_test

from kagent_apply.settings.model import Settings
from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.e2e import actors, agents
from tests.apply.e2e.agents import BOUNDARIES
from tests.apply.e2e.client import Client, actor_names, state
from tests.apply.e2e.composition import run_in_process
from tests.apply.e2e.conftest import token, tokens_file
from tests.apply.revisions.harness import Upstream, edition, revision
from tests.apply.shipped import ShippedSettings
from tests.polling import wait_until
from tests.postgresql import PostgreSQL
from tests.support import repeats

pytestmark = [pytest.mark.process, pytest.mark.server]

CALLERS = 400
NEVER = "00000000-0000-4000-8000-000000000001"

AFTER = {
    ("READY", "Suspend"): "SUSPENDED",
    ("SUSPENDED", "Resume"): "READY",
    ("READY", "Delete"): "DELETED",
    ("SUSPENDED", "Delete"): "DELETED",
}
VERBS = st.sampled_from(["Suspend", "Resume", "Delete"])
AGENTS = st.sampled_from(sorted(BOUNDARIES))


@dataclass
class Running:
    """A restartable in-process server, shared by all Hypothesis examples."""

    settings: Settings
    directory: Path
    upstream: Upstream
    control: V1Control
    ca_file: Path
    edition: int = 1
    address: str = ""
    _open: ExitStack = field(default_factory=ExitStack)
    _callers: Iterator[int] = field(default_factory=itertools.count)

    def start(self) -> None:
        """Start the server on a new port."""
        server, self._assembled = self._open.enter_context(run_in_process(self.settings, self.directory))
        self.address = f"127.0.0.1:{server.port}"
        wait_until(
            lambda: (
                {pair.serving for pair in self._assembled.dependencies.revisions.pairs()} == self._wanted()
            )
        )

    def stop(self) -> None:
        """Stop the server."""
        self._open.close()

    def caller(self) -> Client:
        """Return a client for a new caller."""
        return Client(self.address, token(next(self._callers)), self.ca_file)

    def commit(self, number: int, caller: Client) -> None:
        """Commit another version of the example and wait until it is served."""
        self.upstream.commit(edition(number))
        self._assembled.reload()
        self.edition = number
        wait_until(
            lambda: {pair.serving for pair in caller.call("ListRevisions").message.pairs} == self._wanted()
        )

    def _wanted(self) -> set[str]:
        return {revision(name, edition(self.edition)) for name in BOUNDARIES}


@dataclass
class ModelInstance:
    """The model of one instance."""

    id: str
    name: str
    revision: str
    lifecycle: str = "READY"

    @property
    def exists(self) -> bool:
        """Whether the instance has not been deleted."""
        return self.lifecycle != "DELETED"

    def expected_code(self, verb: str) -> str:
        """Return the expected status of a request."""
        if not self.exists:
            return "NOT_FOUND"
        return "OK" if (self.lifecycle, verb) in AFTER else "ABORTED"


class Machine(RuleBasedStateMachine):
    """Models one caller's instances, and a second caller who must never see them."""

    running: Running

    def __init__(self) -> None:
        super().__init__()
        self.one, self.other = self.running.caller(), self.running.caller()
        self.requests: dict[str, ModelInstance] = {}

    def teardown(self) -> None:
        self.one.close()
        self.other.close()

    @rule(request=st.sampled_from("abcdef"), name=AGENTS)
    def creates(self, request: str, name: str) -> None:
        known = self.requests.get(request)
        reply = self.one.create(name, request)
        if known is None:
            assert reply.code == "OK", reply
            created = reply.message.agent_instance
            assert created.prepared_revision == revision(name, edition(self.running.edition))
            self.requests[request] = ModelInstance(created.id, name, created.prepared_revision)
        elif known.name != name:
            assert reply.code == "ALREADY_EXISTS"
        elif known.lifecycle == "READY":
            assert reply.message.agent_instance.id == known.id
        else:
            assert reply.code == "FAILED_PRECONDITION"

    @rule(data=st.data(), verb=VERBS)
    def changes(self, data: st.DataObject, verb: str) -> None:
        known = self._any(data)
        reply = self.one.act(verb, known.id)
        assert reply.code == known.expected_code(verb), reply
        if reply.code == "OK":
            known.lifecycle = AFTER[known.lifecycle, verb]
            assert state(reply.message.agent_instance) == known.lifecycle

    @rule(data=st.data(), verbs=st.tuples(VERBS, VERBS))
    def runs_two_concurrently(self, data: st.DataObject, verbs: tuple[str, str]) -> None:
        known = self._any(data)
        with ThreadPoolExecutor(2) as pool:
            codes = [reply.code for reply in pool.map(lambda verb: self.one.act(verb, known.id), verbs)]
        after, before = self._get_state(known), known.lifecycle
        assert after in {self._after(before, *verbs), self._after(before, *reversed(verbs))} | {
            self._after(before, verb) for verb in verbs
        }
        assert ("OK" in codes) == (after != before) or verbs[0] != verbs[1]
        known.lifecycle = after

    @rule(data=st.data())
    def gets(self, data: st.DataObject) -> None:
        known = self._any(data)
        reply = self.one.act("Get", known.id)
        assert reply.code == ("OK" if known.exists else "NOT_FOUND")
        if known.exists:
            found = reply.message.agent_instance
            assert (state(found), found.prepared_revision) == (known.lifecycle, known.revision)

    @rule(limit=st.integers(1, 4))
    def lists(self, limit: int) -> None:
        there = {known.id: known.lifecycle for known in self.requests.values() if known.exists}
        found = self.one.listed(limit)
        assert [one.id for one in found] == sorted(there)
        assert {one.id: state(one) for one in found} == there

    @rule(data=st.data(), verb=st.sampled_from(["Get", "Suspend", "Resume", "Delete"]))
    def acts_as_other_caller(self, data: st.DataObject, verb: str) -> None:
        assert self.other.act(verb, self._any(data).id).code == "NOT_FOUND"
        assert self.other.listed() == []

    @rule(number=st.integers(1, 3))
    def commits(self, number: int) -> None:
        self.running.commit(number, self.one)

    @rule()
    def restarts(self) -> None:
        self.running.stop()
        self.running.start()
        self.one.move(self.running.address)
        self.other.move(self.running.address)

    @invariant()
    def actors_match_instances(self) -> None:
        seen = actors.in_substrate(self.running.control)
        for known in self.requests.values():
            members = actor_names(known.id, BOUNDARIES[known.name])
            found = [seen[name].state for name in members if name in seen]
            assert found == (["SUSPENDED"] * len(members) if known.exists else [])

    def _any(self, data: st.DataObject) -> ModelInstance:
        known = list(self.requests.values())
        never = ModelInstance(NEVER, "reviewer", "", "DELETED")
        return data.draw(st.sampled_from([*known, never]))

    def _get_state(self, known: ModelInstance) -> str:
        reply = self.one.act("Get", known.id)
        return state(reply.message.agent_instance) if reply.code == "OK" else "DELETED"

    @staticmethod
    def _after(lifecycle: str, *verbs: str) -> str:
        for verb in verbs:
            lifecycle = AFTER.get((lifecycle, verb), lifecycle)
        return lifecycle


@pytest.fixture
def running(postgresql_server: PostgreSQL, tmp_path: Path) -> Iterator[Running]:
    """Run a server with the shipped settings and a fake Substrate."""
    upstream = agents.upstream(tmp_path / "repository")
    tokens = tokens_file(tmp_path / "tokens.yaml", CALLERS)
    shipped, store = ShippedSettings(tmp_path), postgresql_server.fresh_database()
    given: dict[str, Any] = shipped.values | {"repo": str(upstream.directory), "ref": "main", "store": store}
    control = V1Control()
    with actors.substrate(control) as address:
        given |= {"substrate": address, "substrate_plaintext": True, "tokens": tokens}
        created = Running(Settings(**given), tmp_path / "state", upstream, control, shipped.ca_file)
        created.start()
        yield created
        created.stop()


def test_server_matches_model(running: Running) -> None:
    machine = type("RunningMachine", (Machine,), {"running": running})
    limits = settings(
        max_examples=repeats(3, long=10),
        stateful_step_count=25,
        deadline=None,
        suppress_health_check=list(HealthCheck),
    )
    run_state_machine_as_test(machine, settings=limits)
