"""Benchmark the pagination of ListAgentInstances."""

from __future__ import annotations

import time
from contextlib import closing
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final

import grpc
from sqlalchemy import Connection, insert, literal, select

from bench.instance_store import REVISION, new_instance
from bench.lifecycles import SERVICE, TIMEOUT
from kagent_apply.api.v1alpha1 import agent_instances_pb2 as api
from kagent_apply.api.v1alpha1.common_pb2 import PageRequest
from kagent_apply.model.instance import Instance, LifecycleStatus, State
from kagent_apply.model.requests import encode_page_token
from kagent_apply.store.interface import LeaseRequest
from kagent_apply.store.schema import INSTANCE, LISTING, immutable_values, listing_keys, mutable_values
from kagent_apply.store.sql import open_store

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence


LIMIT: Final = 50
BUDGET: Final = 1.5
LABELS: Final = REVISION.labels
"""Labels that match every instance."""

_PAGES: Final = 20
_ROWS_PER_COMMIT: Final = 5000
_EXPIRED_LEASE: Final = LeaseRequest("bench", 0.0)


def fill(url: str, count: int) -> Sequence[str]:
    """Store `count` READY instances for the user `local` and return their sorted ids.

    The store writes the first one. The others are copies of its rows, because reserving each takes minutes.
    """
    first, *others = (_new_ready_instance() for _ in range(count))
    with closing(open_store(url)) as store:
        assert store.reserve(first, REVISION, _EXPIRED_LEASE)
        for start in range(0, len(others), _ROWS_PER_COMMIT):
            store.database.write(partial(_copy_rows, first, others[start : start + _ROWS_PER_COMMIT]))
    return sorted(instance.id for instance in (first, *others))


def _new_ready_instance() -> Instance:
    return replace(new_instance(), creator="local", status=LifecycleStatus(State.READY, claim=1))


def _copy_rows(original: Instance, copies: Sequence[Instance], connection: Connection) -> None:
    stored = connection.execute(select(INSTANCE).filter_by(id=original.id)).mappings().one()
    rows = [{**stored, **immutable_values(copy), **mutable_values(copy)} for copy in copies]
    connection.execute(insert(INSTANCE), rows)
    is_copy = INSTANCE.c.id.in_([copy.id for copy in copies])
    for key in listing_keys(original):
        entries = select(literal(key), INSTANCE.c.id).where(is_copy)
        connection.execute(insert(LISTING).from_select(["key", "instance"], entries))


def page_tokens(ids: Sequence[str]) -> dict[str, str]:
    """Return the tokens of the first page, a middle page and the last full page."""
    return {
        "first": "",
        "middle": encode_page_token(ids[len(ids) // 2]),
        "last": encode_page_token(ids[-LIMIT - 1]),
    }


def page_timer(server: str, token: str, labels: Mapping[str, str]) -> Callable[[], float]:
    """Return a timer that requests one page repeatedly."""
    request = api.ListAgentInstancesRequest(
        namespace=REVISION.agent.namespace,
        match_labels=labels,
        page=PageRequest(limit=LIMIT, page_token=token),
    )

    def measure() -> float:
        with grpc.insecure_channel(server) as channel:
            call = channel.unary_unary(
                f"{SERVICE}/ListAgentInstances",
                request_serializer=api.ListAgentInstancesRequest.SerializeToString,
                response_deserializer=api.ListAgentInstancesResponse.FromString,
            )
            found = call(request, timeout=TIMEOUT)
            assert len(found.agent_instances) == LIMIT
            started = time.perf_counter()
            for _ in range(_PAGES):
                call(request, timeout=TIMEOUT)
            return time.perf_counter() - started

    return measure
