"""A server that tests of checkpoints can kill and start again."""

from __future__ import annotations

from collections.abc import Callable, Iterator

import pytest

from kagent_apply import Client, RequestError
from kagent_apply.api.v1alpha1 import agent_instances_pb2 as api
from tests.apply.checkpoints.harness import MEMBERS
from tests.apply.e2e.conftest import token
from tests.apply.e2e.fork_server import ForkServer, KillableServer, run_fork_server
from tests.apply.revisions.harness import NAMESPACE
from tests.polling import wait_until


class Deployment:
    """A server with echo agents that can be killed, and a client for it."""

    def __init__(self, server: KillableServer) -> None:
        self.server = server
        self.backend = server.directory / "state" / "substrate"
        self.start()

    def start(self) -> None:
        self.server.address = ""  # A new port avoids gRPC's delay before it reconnects.
        self.server.start()
        self.client = Client(self.server.address, token=token(0), tls_ca=self.server.ca_file)

    def is_killed(self, step: int, request: Callable[[], object]) -> bool:
        """Kill and restart the server after `step` steps. Return False if the request has fewer steps."""
        self.server.arm(step)
        try:
            request()
        except RequestError as error:
            if error.reason:
                raise  # A server that refuses a request is alive, so waiting for its death would hang.
            self.server.died()
            self.client.close()
            self.start()
            return True
        self.server.disarm()
        return False

    def count(self, kind: str) -> int:
        return len(list(self.backend.glob(f"{kind}/*")))

    def wait_until_consistent(self) -> None:
        """Wait until every snapshot belongs to a visible checkpoint, and every actor to a READY instance."""

        def is_consistent() -> bool:
            instances = self.client.list_instances(NAMESPACE).agent_instances
            needed = MEMBERS * len(self.client.list_checkpoints(NAMESPACE).checkpoints)
            assert self.count("snapshots") >= needed, "a partial checkpoint is visible"
            return (
                all(instance.state == api.AGENT_INSTANCE_STATE_READY for instance in instances)
                and self.count("actors") == MEMBERS * len(instances)
                and self.count("snapshots") == needed
            )

        wait_until(is_consistent)


@pytest.fixture(scope="module")
def forking() -> Iterator[ForkServer]:
    with run_fork_server() as running:
        yield running
