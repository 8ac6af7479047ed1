"""Benchmark the pagination of ListAgentInstances."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace
from typing import TYPE_CHECKING, Final

import grpc

from bench.instance_store import CALLERS, REVISION, new_instance
from bench.lifecycles import SERVICE, TIMEOUT
from kagent_apply.api.v1alpha1 import agent_instances_pb2 as api
from kagent_apply.api.v1alpha1.common_pb2 import PageRequest
from kagent_apply.model.instance import LifecycleStatus, State
from kagent_apply.model.requests import encode_page_token
from kagent_apply.store.interface import LeaseRequest
from kagent_apply.store.sql import SqlStore, open_store

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from kagent_apply.store.sql import SqlStore


LIMIT: Final = 50
BUDGET: Final = 1.5
LABELS: Final = REVISION.labels
"""Labels that match every instance."""

_PAGES: Final = 20
_EXPIRED_LEASE: Final = LeaseRequest("bench", 0.0)


def fill(url: str, count: int) -> Sequence[str]:
    """Store `count` READY instances for the user `local` and return their sorted ids."""
    with closing(open_store(url)) as store, ThreadPoolExecutor(CALLERS) as pool:
        return sorted(pool.map(lambda _: _put(store), range(count)))


def _put(store: SqlStore) -> str:
    new = replace(new_instance(), creator="local", status=LifecycleStatus(State.READY, claim=1))
    assert store.reserve(new, REVISION, _EXPIRED_LEASE)
    return new.id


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
