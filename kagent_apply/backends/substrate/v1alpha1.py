"""The driver for `ate.dev/v1alpha1`, where ActorTemplates are custom resources applied by GitOps tools."""

from __future__ import annotations

from typing import Any, Final

from google.protobuf.empty_pb2 import Empty
from google.protobuf.message import Message

from kagent_apply.backends.channels import Transport
from kagent_apply.backends.driver import Actor, ActorName
from kagent_apply.backends.substrate.actors import (
    ControlDriver,
    Goal,
    parse_state,
    validate_actor,
)
from kagent_apply.backends.substrate.calls import Call, DriverClock, RetryBudget
from kagent_apply.model.instance import PreparedMember, PreparedRevision
from kagent_render.compiler.targets.messages import ateapi_june_pb2

TARGET: Final = "ate.dev/v1alpha1"

API_NAME: Final = "Substrate `ate.dev/v1alpha1`"
"""The name of the API version in error messages."""


class V1Alpha1Driver(ControlDriver):
    """An `ActorDriver` for `ate.dev/v1alpha1`, which has no RPCs for ActorTemplates or egress policies."""

    def __init__(self, transport: Transport, clock: DriverClock | None = None) -> None:
        super().__init__(transport, V1Alpha1Messages(), clock)

    def prepare(self, revision: PreparedRevision, timeout: float) -> bool:
        """Create the revision's atespace if it is missing, and return True.

        In this API version, ActorTemplates are Kubernetes objects. kagent-apply's optional Kubernetes
        controller checks whether they are ready.
        """
        self._ensure_atespace(revision.agent.namespace, self._begin(timeout))
        return True

    def restrict(self, actor: Actor, member: PreparedMember, timeout: float) -> Actor:  # noqa: ARG002
        """Return the actor unchanged, because this API version has no egress policies."""
        return actor

    def _has_expected_version(self, deadline: RetryBudget) -> bool:
        """Check the API version, and reject later Substrate pre-releases, which renumbered request fields.

        Those releases keep the gRPC service name, but add the method GetActorTemplate. An empty request to
        that method shows whether the server implements it.
        """
        probe = Call("GetActorTemplate", "the API version check", ateapi_june_pb2.ActorRef(), Empty)
        return not self._is_implemented(probe, deadline) and super()._has_expected_version(deadline)


class V1Alpha1Messages:
    """`ActorMessages` for `ate.dev/v1alpha1`, which has no actor UIDs."""

    api_name = API_NAME

    def get_atespace(self, name: str) -> Message:
        """Build a GetAtespace request."""
        return ateapi_june_pb2.GetAtespaceRequest(name=name)

    def create_atespace(self, name: str) -> Message:
        """Build a CreateAtespace request."""
        return ateapi_june_pb2.CreateAtespaceRequest(name=name)

    def get_actor(self, name: ActorName) -> Message:
        """Build a GetActor request."""
        return ateapi_june_pb2.GetActorRequest(actor_ref=_ref(name))

    def create_actor(self, name: ActorName, actor_template: str) -> Message:
        """Build a CreateActor request. The template's namespace has the same name as the atespace."""
        return ateapi_june_pb2.CreateActorRequest(
            actor_ref=_ref(name),
            actor_template_namespace=name.atespace,
            actor_template_name=actor_template,
        )

    def transition_actor(self, goal: Goal, name: ActorName) -> Message:
        """Build a ResumeActor or SuspendActor request."""
        if goal is Goal.RUNNING:
            return ateapi_june_pb2.ResumeActorRequest(actor_ref=_ref(name))
        return ateapi_june_pb2.SuspendActorRequest(actor_ref=_ref(name))

    def delete_actor(
        self,
        name: ActorName,
        uid: str,  # noqa: ARG002
    ) -> Message:
        """Build a DeleteActor request. `uid` is ignored, because this API version has no UIDs."""
        return ateapi_june_pb2.DeleteActorRequest(actor_ref=_ref(name))

    def read_actor(self, reply: Any, name: ActorName) -> Actor:
        """Extract the actor from a response and check that it is the requested one."""
        sent: ateapi_june_pb2.Actor = reply.actor
        actor = Actor(
            ActorName(sent.atespace, sent.actor_id),
            "",
            sent.actor_template_namespace,
            sent.actor_template_name,
            parse_state(sent.status, ateapi_june_pb2.Actor.Status.DESCRIPTOR, name, API_NAME),
        )
        return validate_actor(actor, name, API_NAME, has_uid=False)


def _ref(name: ActorName) -> ateapi_june_pb2.ActorRef:
    return ateapi_june_pb2.ActorRef(atespace=name.atespace, name=name.name)
