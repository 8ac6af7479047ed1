"""Count the round trips to PostgreSQL and to Substrate, each of which adds the network's latency."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from unittest.mock import Mock

from bench.growth.results import Result, Size
from bench.repository import FIRST_AGENT
from bench.server import run_server
from bench.speed.service import send_short_message
from kagent_runtime.engine import EchoEngine
from tests import postgresql
from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.backends.substrate.workers import serve_router
from tests.apply.e2e.actors import substrate
from tests.apply.server.a2a_calls import Caller, message
from tests.apply.shipped import ShippedSettings
from tests.fleets import publish_fleet, write_fleet_team
from tests.links import Link, link_to
from tests.polling import wait_until

MAX_FOR_CREATION = 8
MAX_FOR_TURN = 20
MAX_FOR_WAKE_AND_PAUSE = 5
_CALLS = 30
_WAKES = 10


def round_trips(directory: Path, _: Size) -> Iterator[Result]:
    """Count every message to the database during a request, even those that its caller does not wait for."""
    with postgresql.running() as database, postgresql.pooled(database, "transaction") as pooled:
        yield from _measure(directory / "direct", "direct", database.fresh_database())
        yield from _measure(directory / "pooled", "PgBouncer", pooled)
        yield _measure_wake_and_pause(directory / "substrate", database.fresh_database())


def _measure(directory: Path, route: str, url: str) -> Iterator[Result]:
    namespace, harness, template = FIRST_AGENT
    shipped = ShippedSettings(directory)
    with (
        link_to(url) as (link, linked_url),
        run_server(directory, shipped, linked_url) as server,
        shipped.client(server.address) as client,
    ):
        create = partial(client.create, namespace, harness=harness, template=template)
        instance = create().id
        addresses = Mock(address=server.address)
        agent = Caller(addresses, "GRPC", f"{namespace}/{template}", shipped.headers, ca_file=shipped.ca_file)

        def send_to_agent() -> None:
            task = agent.call("SendMessage", message=message("Hello") | {"contextId": instance})["task"]
            assert task["status"]["state"] == "TASK_STATE_COMPLETED", task

        requests: dict[str, tuple[Callable[[], object], int]] = {
            "a creation": (create, MAX_FOR_CREATION),
            "a streamed turn": (partial(send_short_message, client, namespace, instance), MAX_FOR_TURN),
            "SendMessage to an agent": (send_to_agent, MAX_FOR_TURN),
        }
        for name, (request, limit) in requests.items():
            # The server's timers also poll the database. The smallest count is the one without their queries.
            trips = min(_count_messages(link, request) for _ in range(_CALLS))
            yield Result(
                f"round trips of {name}, {route}", trips / limit, 1, f"{limit}; the count is {trips}"
            )


def _count_messages(link: Link, request: Callable[[], object]) -> int:
    sent = []
    link.watch = lambda _connection, data: sent.append(data)
    request()
    return len(sent)


def _measure_wake_and_pause(directory: Path, url: str) -> Result:
    """Count the calls to the tests' fake Substrate, from a message until its instance is paused again."""
    control = V1Control()
    shipped = ShippedSettings(directory)
    write_fleet_team(directory / "repository", "port", ["clerk"])
    publish_fleet(directory / "repository")
    with (
        substrate(control) as api,
        serve_router(control, directory / "workers", EchoEngine()) as router,
        shipped.serve_on(
            url,
            f"--repo={directory / 'repository'}",
            f"--substrate={api}",
            f"--substrate-router={router}",
            "--substrate-plaintext",
            "--shared-worker-pools=workers/pool",
            "--idle-timeout=0.5",
        ) as server,
        shipped.client(server.address) as client,
    ):
        instance = client.create("port", harness="runtime", template="clerk")
        counts = []
        for _ in range(_WAKES):
            control.take_calls()
            send_short_message(client, "port", instance.id)
            wait_until(control.busy_workers, lambda busy: busy == 0)
            counts.append(len(control.take_calls()))
    calls = min(counts)  # The server's timers also call Substrate.
    limit = MAX_FOR_WAKE_AND_PAUSE
    return Result("Substrate calls of a wake and a pause", calls / limit, 1, f"{limit}; the count is {calls}")
