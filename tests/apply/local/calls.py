"""A test client and a sample template for the local backend."""

from __future__ import annotations

import sys
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from kagent_apply.local.control import LocalControl
from kagent_apply.local.database import ControlError
from kagent_render.target.messages import ateapi_v1_pb2

TEAM = "agent-team"
TEMPLATE = "agent"
IMAGE = f"registry.example.com/agent@sha256:{'0' * 64}"
STATE = {
    value.name.removeprefix("ACTOR_STATE_"): value.number
    for value in ateapi_v1_pb2.ActorState.DESCRIPTOR.values
}


def template(name: str = TEMPLATE, atespace: str = TEAM, **env: str) -> ateapi_v1_pb2.ActorTemplate:
    """Build a template with one container, a readiness probe and the given variables."""
    created = ateapi_v1_pb2.ActorTemplate()
    created.metadata.atespace, created.metadata.name = atespace, name
    container = created.containers.add(name="kagent", image=IMAGE)
    container.wakeup_probe.http_get.path, container.wakeup_probe.http_get.port = "/readyz", 8081
    for key, value in env.items():
        container.env.add(name=key, value=value)
    created.snapshot_config.preferred_fidelity = ateapi_v1_pb2.SNAPSHOT_FIDELITY_VOLUMES
    created.snapshot_config.storage_location = "s3://snapshots/team"
    created.resources.limits.cpu_millicores, created.resources.limits.memory_bytes = 1000, 1 << 30
    return created


def ref(name: str, atespace: str = TEAM) -> ateapi_v1_pb2.ObjectRef:
    return ateapi_v1_pb2.ObjectRef(atespace=atespace, name=name)


@dataclass
class Client:
    control: LocalControl
    timeout: float = 30.0
    created: list[str] = field(default_factory=list)

    def call(self, method: str, request: Any) -> Any:
        service = ateapi_v1_pb2.DESCRIPTOR.services_by_name["Control"]
        reply = getattr(ateapi_v1_pb2, service.methods_by_name[method].output_type.name)
        return self.control.call(method, request, reply, self.timeout)

    def begin(self, created: ateapi_v1_pb2.ActorTemplate | None = None) -> Client:
        """Create an atespace and a template."""
        self.atespace(TEAM)
        self.template(created or template())
        return self

    def atespace(self, name: str) -> Any:
        atespace = ateapi_v1_pb2.Atespace(metadata=ateapi_v1_pb2.ResourceMetadata(name=name))
        return self.call("CreateAtespace", ateapi_v1_pb2.CreateAtespaceRequest(atespace=atespace))

    def template(self, created: ateapi_v1_pb2.ActorTemplate) -> Any:
        request = ateapi_v1_pb2.CreateActorTemplateRequest(actor_template=created)
        return self.call("CreateActorTemplate", request)

    def create(self, name: str, made_from: str = TEMPLATE, atespace: str = TEAM) -> Any:
        actor = ateapi_v1_pb2.Actor(
            metadata=ateapi_v1_pb2.ResourceMetadata(atespace=atespace, name=name),
            actor_template=ref(made_from, atespace),
        )
        return self.call("CreateActor", ateapi_v1_pb2.CreateActorRequest(actor=actor))

    def get(self, name: str) -> Any:
        return self.call("GetActor", ateapi_v1_pb2.GetActorRequest(actor=ref(name)))

    def resume(self, name: str) -> Any:
        return self.call("ResumeActor", ateapi_v1_pb2.ResumeActorRequest(actor=ref(name)))

    def suspend(self, name: str) -> Any:
        return self.call("SuspendActor", ateapi_v1_pb2.SuspendActorRequest(actor=ref(name))).actor

    def delete(self, name: str, **fields: Any) -> Any:
        return self.call("DeleteActor", ateapi_v1_pb2.DeleteActorRequest(actor=ref(name), **fields))

    def state(self, name: str) -> str:
        return ateapi_v1_pb2.ActorState.Name(self.get(name).status.state).removeprefix("ACTOR_STATE_")

    def policy(self, method: str, **fields: Any) -> Any:
        request = getattr(ateapi_v1_pb2, f"{method}ActorEgressPolicyRequest")
        if method == "Get":
            fields.setdefault("name", "default")
        return self.call(f"{method}ActorEgressPolicy", request(**fields))


def code_of(call: Callable[[], object]) -> str:
    """Return the status code of a call that must fail."""
    with pytest.raises(ControlError) as raised:
        call()
    assert raised.value.text
    assert "\n" not in raised.value.text
    return raised.value.code


def python(program: Path | str, *more: str) -> list[str]:
    return [sys.executable, str(program), *more]
