"""Count the round trips to PostgreSQL, each of which adds the network's latency to a request."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from unittest.mock import Mock

from bench.growth.results import Result, Size
from bench.repository import FIRST_AGENT
from bench.server import run_server
from bench.speed.service import send_short_message
from tests import postgresql
from tests.apply.server.a2a_calls import Caller, message
from tests.apply.shipped import ShippedSettings
from tests.links import Link, link_to

MAX_FOR_CREATION = 8
MAX_FOR_TURN = 20
_CALLS = 30


def round_trips(directory: Path, _: Size) -> Iterator[Result]:
    """Count every message to the database during a request, even those that its caller does not wait for."""
    with postgresql.running() as database, postgresql.pooled(database, "transaction") as pooled:
        yield from _measure(directory / "direct", "direct", database.fresh_database())
        yield from _measure(directory / "pooled", "PgBouncer", pooled)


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
