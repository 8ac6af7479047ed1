"""Read actors directly from Substrate, independently of the server under test."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, nullcontext
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import grpc

from kagent_apply.local.database import ResourceDatabase
from kagent_apply.local.resources import Actors
from kagent_render.target.messages import ateapi_v1_pb2, call_path

Page = Callable[[ateapi_v1_pb2.ListActorsRequest], ateapi_v1_pb2.ListActorsResponse]
"""Fetches one page of actors."""


@dataclass(frozen=True)
class ActorStatus:
    """An Actor's UID and state."""

    uid: str
    state: str


def list_actors(page: Page) -> Mapping[str, ActorStatus]:
    """Return all actors by name."""
    return {actor.metadata.name: ActorStatus(actor.metadata.uid, _state(actor)) for actor in _all(page)}


def from_database(directory: Path) -> Page:
    """Read actors from the local backend's database, even while a server has it open."""

    def page(request: ateapi_v1_pb2.ListActorsRequest) -> ateapi_v1_pb2.ListActorsResponse:
        with closing(ResourceDatabase(directory / "control.sqlite")) as records:
            return Actors(records, seed=lambda _: nullcontext()).list(request)

    return page


def from_server(address: str) -> Page:
    """Read actors over gRPC."""

    def page(request: ateapi_v1_pb2.ListActorsRequest) -> ateapi_v1_pb2.ListActorsResponse:
        reply: ateapi_v1_pb2.ListActorsResponse = call_control(
            address, "ListActors", request, ateapi_v1_pb2.ListActorsResponse
        )
        return reply

    return page


def call_control(address: str, method: str, request: Any, reply: Any) -> Any:
    """Make one call to Substrate's Control service."""
    with grpc.insecure_channel(address) as channel:
        call = channel.unary_unary(
            call_path(method, request),
            request_serializer=type(request).SerializeToString,
            response_deserializer=reply.FromString,
        )
        return call(request, timeout=30, wait_for_ready=True)


def _all(page: Page) -> Iterator[ateapi_v1_pb2.Actor]:
    request = ateapi_v1_pb2.ListActorsRequest(options={"page_size": 500})
    while True:
        found = page(request)
        yield from found.actors
        if not found.next_page_token:
            return
        request.options.page_token = found.next_page_token


def _state(actor: ateapi_v1_pb2.Actor) -> str:
    return ateapi_v1_pb2.ActorState.Name(actor.status.state).removeprefix("ACTOR_STATE_")
