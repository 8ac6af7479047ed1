"""A sample revision and fixtures that connect drivers to fake servers."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

import pytest

from kagent_apply.model.instance import AgentName, PreparedMember, PreparedRevision
from kagent_apply.substrate.driver import Actor, ActorDriver, ActorName, ActorState
from kagent_apply.substrate.v0_4 import V04Driver
from kagent_apply.substrate.v1alpha1 import V1Alpha1Driver
from kagent_render.formats.yaml_writer import dump_yaml
from tests.apply.substrate.fake_control import FakeClock, FakeControl, FakeTransport
from tests.apply.substrate.june_control import JuneControl
from tests.apply.substrate.newest_control import NewestControl
from tests.support import REPOSITORY

NAME = ActorName("team", "ai-1")
KEY = ("team", "ai-1")
TEMPLATE = "triage-python-0123456789ab"
RULES: tuple[Mapping[str, Any], ...] = (
    {"https": {"hostnames": ["api.example.com"]}},
    {"http": {"hostnames": ["tools.team"], "ports": {"numbers": [8083]}}},
)
DOCUMENT: Mapping[str, Any] = {
    "metadata": {"atespace": "team", "name": TEMPLATE},
    "workerSelector": {"matchLabels": {"kagent.dev/worker-pool": "shared"}},
    "containers": [
        {
            "name": "kagent",
            "image": "registry.example.com/agent@sha256:" + "0" * 64,
            "env": [{"name": "GREETING", "value": "a private greeting"}],
            "wakeupProbe": {"httpGet": {"path": "/readyz", "port": 8081}},
        }
    ],
    "snapshotConfig": {"storageLocation": "s3://snapshots/team"},
    "sandboxConfig": {"sandboxClass": "SANDBOX_CLASS_GVISOR", "configName": "gvisor-default"},
}


def member(document: Mapping[str, Any] = DOCUMENT, **fields: Any) -> PreparedMember:
    values = {"path": "", "actor_template": TEMPLATE, "spec_digest": "sha256:0", "egress": RULES, **fields}
    return PreparedMember(manifest=dump_yaml(document).encode(), **values)


def revision(*members: PreparedMember, target: str = "ateapi/v0.4") -> PreparedRevision:
    agent = AgentName("team", "python", "triage")
    return PreparedRevision(agent, "sha256:" + "1" * 64, target, {}, members or (member(),))


def elsewhere() -> PreparedRevision:
    """Build a revision in an atespace that does not exist yet."""
    place = {"atespace": "elsewhere", "name": TEMPLATE}
    goal_state = revision(member({**DOCUMENT, "metadata": place}))
    return replace(goal_state, agent=AgentName("elsewhere", "python", "triage"))


@dataclass
class DriverHarness:
    """A driver with its fake server and clock."""

    driver: ActorDriver
    control: Any
    clock: FakeClock
    transport: FakeTransport

    def create_actor(self, state: int | None = None) -> Actor:
        """Create an actor, optionally set its state, and clear the recorded calls."""
        self.driver.prepare(revision(target=self.target), 10)
        actor = self.driver.create(NAME, member(), 10)
        if state is not None:
            self.put(state)
            seen = self.driver.actor(NAME, 10)
            assert seen is not None
            actor = seen
        self.control.calls.clear()
        return actor

    @property
    def target(self) -> str:
        return "ateapi/v0.4" if isinstance(self.driver, V04Driver) else "ate.dev/v1alpha1"

    def put(self, state: int) -> None:
        """Set the actor's state on the server."""
        actor = self.control.actors[KEY]
        if isinstance(self.control, NewestControl):
            actor.status.state = state
        else:
            actor.status = state


def make_harness(control: FakeControl, *, probed: bool = True) -> DriverHarness:
    """Create the matching driver for a fake server, by default with the version check already done."""
    clock = FakeClock()
    transport = FakeTransport(control, clock)
    is_v04 = isinstance(control, NewestControl)
    driver = V04Driver(transport, clock) if is_v04 else V1Alpha1Driver(transport, clock)
    if probed:
        driver.ping(1)
        control.calls.clear()
    return DriverHarness(driver, control, clock, transport)


@pytest.fixture
def v04() -> DriverHarness:
    return make_harness(NewestControl())


@pytest.fixture(params=[NewestControl, JuneControl], ids=["v04", "v1alpha1"])
def each_api(request: pytest.FixtureRequest) -> DriverHarness:
    return make_harness(request.param())


def state_number(state: ActorState) -> int:
    return list(ActorState).index(state) + 1


EXAMPLE = REPOSITORY / "examples/substrate-v0.4/rendered/agent-team/python-runtime/incident-coordinator"
