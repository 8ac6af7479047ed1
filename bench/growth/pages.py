"""Measure whether the time to list one page of instances depends on their number."""

from __future__ import annotations

import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from sqlalchemy import Connection, insert, literal, select

from bench.growth.results import Result, Size, alternate, ratio_result
from bench.server import run_server
from kagent_apply.api.v1alpha1 import agent_instances_pb2 as api
from kagent_apply.api.v1alpha1.common_pb2 import PageRequest
from kagent_apply.instances.service import new_instance_id
from kagent_apply.model.instance import (
    AgentName,
    Instance,
    LifecycleStatus,
    PreparedMember,
    PreparedRevision,
    State,
    plan_members,
)
from kagent_apply.model.requests import encode_page_token
from kagent_apply.store.interface import LeaseRequest
from kagent_apply.store.schema import INSTANCE, LISTING, immutable_values, listing_keys, mutable_values
from kagent_apply.store.sql import open_store
from tests import postgresql
from tests.apply.shipped import CALLER, ShippedSettings

LIMIT = 1.5

_PAGE_SIZE = 50
_PAGES = 20
_ROWS_PER_COMMIT = 5000
_EXPIRED_LEASE = LeaseRequest("bench", 0.0)
_REVISION = PreparedRevision(
    AgentName("payments", "python", "triage"),
    "sha256:" + "0" * 64,
    "ateapi/v1",
    {"team": "payments", "tier": "gold"},
    (PreparedMember("", "triage-python-0", "sha256:1", b"x" * 2000),),
)


def pages(_: Path, size: Size) -> Iterator[Result]:
    """Compare the time to list one page in a large store and in a small one, with the stores on disk."""
    with tempfile.TemporaryDirectory() as directory:
        urls = (f"sqlite:///{directory}/many.sqlite", f"sqlite:///{directory}/few.sqlite")
        yield from _compare("SQLite", Path(directory), urls, size)
    with tempfile.TemporaryDirectory() as directory, postgresql.running() as server:
        urls = (server.fresh_database(), server.fresh_database())
        yield from _compare("PostgreSQL", Path(directory), urls, size)


def _compare(database: str, directory: Path, urls: tuple[str, str], size: Size) -> Iterator[Result]:
    large, small = 10 * size.factor * size.templates, size.templates
    tokens = _choose_pages(_fill(urls[0], max(large, 4 * _PAGE_SIZE)))
    _fill(urls[1], max(small, 4 * _PAGE_SIZE))
    shipped = ShippedSettings(directory)
    with (
        run_server(directory / "many", shipped, urls[0]) as many,
        run_server(directory / "few", shipped, urls[1]) as few,
    ):
        for selection, labels in (("", {}), (", by labels", _REVISION.labels)):
            baseline = _time_page(shipped, few.address, "", labels)
            for page, token in tokens.items():
                ratio = alternate(_time_page(shipped, many.address, token, labels), baseline, 3 * size.rounds)
                name = f"{page} page of {large:,}{selection}, {database}"
                yield ratio_result(name, ratio, LIMIT, f"the first of {small:,}")


def _fill(url: str, count: int) -> Sequence[str]:
    """Store `count` READY instances for `CALLER` and return their sorted ids.

    The store writes the first one. The others are copies of its rows, because reserving each takes minutes.
    """
    first, *others = (_new_ready_instance() for _ in range(count))
    with closing(open_store(url)) as store:
        assert store.reserve(first, _REVISION, _EXPIRED_LEASE)
        for start in range(0, len(others), _ROWS_PER_COMMIT):
            store.database.write(partial(_copy_rows, first, others[start : start + _ROWS_PER_COMMIT]))
    return sorted(instance.id for instance in (first, *others))


def _new_ready_instance() -> Instance:
    now = datetime.now(UTC)
    instance_id = new_instance_id(now)
    status, members = LifecycleStatus(State.READY, operation_number=1), plan_members(instance_id, _REVISION)
    agent, revision, labels = _REVISION.agent, _REVISION.revision, _REVISION.labels
    return Instance(instance_id, agent, CALLER, instance_id, revision, labels, status, members, now, now)


def _copy_rows(original: Instance, copies: Sequence[Instance], connection: Connection) -> None:
    stored = connection.execute(select(INSTANCE).filter_by(id=original.id)).mappings().one()
    rows = [{**stored, **immutable_values(copy), **mutable_values(copy)} for copy in copies]
    connection.execute(insert(INSTANCE), rows)
    is_copy = INSTANCE.c.id.in_([copy.id for copy in copies])
    for key in listing_keys(original):
        entries = select(literal(key), INSTANCE.c.id).where(is_copy)
        connection.execute(insert(LISTING).from_select(["key", "instance"], entries))


def _choose_pages(ids: Sequence[str]) -> dict[str, str]:
    """Return the tokens of the first page, a middle page and the last full page."""
    return {
        "first": "",
        "middle": encode_page_token(ids[len(ids) // 2]),
        "last": encode_page_token(ids[-_PAGE_SIZE - 1]),
    }


def _time_page(
    shipped: ShippedSettings, server: str, token: str, labels: Mapping[str, str]
) -> Callable[[], float]:
    """Return a timer that requests one page repeatedly."""
    request = api.ListAgentInstancesRequest(
        namespace=_REVISION.agent.namespace,
        match_labels=labels,
        page=PageRequest(limit=_PAGE_SIZE, page_token=token),
    )

    def measure() -> float:
        with shipped.channel(server) as channel:
            call = channel.unary_unary(
                "/kagent.api.v1alpha1.AgentInstanceService/ListAgentInstances",
                request_serializer=api.ListAgentInstancesRequest.SerializeToString,
                response_deserializer=api.ListAgentInstancesResponse.FromString,
            )
            found = call(request, timeout=120)
            assert len(found.agent_instances) == _PAGE_SIZE
            started = time.perf_counter()
            for _ in range(_PAGES):
                call(request, timeout=120)
            return time.perf_counter() - started

    return measure
