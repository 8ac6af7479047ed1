"""A sample call of each driver method, and the main RPC that it sends."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from kagent_apply.substrate.driver import Actor, ActorDriver, ActorName
from tests.apply.substrate.parts import NAME, TEMPLATE, elsewhere, member, revision

TIMEOUT = 10.0
GET = "GetActor"

METHODS: dict[str, tuple[str, Callable[[ActorDriver, Actor], Any]]] = {
    "prepare": ("CreateAtespace", lambda driver, _: driver.prepare(elsewhere(), TIMEOUT)),
    "prepare, reading": ("GetActorTemplate", lambda driver, _: driver.prepare(revision(), TIMEOUT)),
    "actor": (GET, lambda driver, _: driver.actor(NAME, TIMEOUT)),
    "create": ("CreateActor", lambda driver, _: driver.create(ActorName("team", "b"), member(), TIMEOUT)),
    "restrict": (
        "CreateActorEgressPolicy",
        lambda driver, actor: driver.restrict(actor, member(), TIMEOUT),
    ),
    "resume": ("ResumeActor", lambda driver, actor: driver.resume(actor, TIMEOUT)),
    "suspend, reading": (GET, lambda driver, actor: driver.suspend(actor, TIMEOUT)),
    "delete": ("DeleteActor", lambda driver, actor: driver.delete(actor, TIMEOUT)),
    "delete_template": (
        "DeleteActorTemplate",
        lambda driver, _: driver.delete_template("team", TEMPLATE, TIMEOUT),
    ),
    "ping": ("GetActorTemplate", lambda driver, _: driver.ping(TIMEOUT)),
}
