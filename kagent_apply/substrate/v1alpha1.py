"""Substrate of June 2026: ActorTemplates are custom resources, which GitOps tools apply.

Calls about actors in the messages of June 2026, when ActorTemplates were custom resources (facts 10.4).
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from kagent_apply.model.errors import DriverRejectedError
from kagent_apply.substrate.actors import ControlDriver, Goal, describe_actor, parse_state, validate_actor
from kagent_apply.substrate.calls import Call
from kagent_apply.substrate.driver import Actor, ActorName
from kagent_render.target.messages import ateapi_june_pb2

if TYPE_CHECKING:
    from kagent_apply.model.instance import PreparedMember, PreparedRevision
    from kagent_apply.substrate.actors import ActorMessages
    from kagent_apply.substrate.calls import DriverClock
    from kagent_apply.substrate.driver import ActorDriver
    from kagent_apply.substrate.transport import Transport


TARGET: Final = "ate.dev/v1alpha1"
"""The target whose revisions this generation takes."""

API_NAME: Final = "Substrate of June 2026"
"""What messages call the generation."""


class V1Alpha1Driver(ControlDriver):
    """The port over a Control service of June 2026, which has neither templates nor egress policies."""

    def __init__(self, transport: Transport, clock: DriverClock | None = None) -> None:
        super().__init__(transport, V1Alpha1Messages(), has_templates=False, clock=clock)

    def prepare(self, revision: PreparedRevision, timeout: float) -> bool:
        """Make sure of the atespace; whether the ActorTemplates are ready is the cluster's to say."""
        if revision.target != TARGET:
            raise DriverRejectedError(
                f"a revision for `{revision.target}` cannot run on Substrate of June 2026",
                f"render it for `{TARGET}`, or give the address of a newer Substrate",
            )
        self._ensure_atespace(revision.agent.namespace, self._begin(timeout))
        return True

    def restrict(self, actor: Actor, member: PreparedMember, timeout: float) -> Actor:  # noqa: ARG002
        """The actor as it is: this generation has no egress policy."""
        return actor

    def delete_template(self, namespace: str, actor_template: str, timeout: float) -> None:
        """Nothing: ActorTemplates are pruned where they were applied."""


class V1Alpha1Messages:
    """The messages of June 2026, which know no UID."""

    api_name = API_NAME

    def get_atespace(self, name: str) -> Call[ateapi_june_pb2.GetAtespaceResponse]:
        """Whether an atespace is there."""
        request = ateapi_june_pb2.GetAtespaceRequest(name=name)
        return Call("GetAtespace", f"the atespace `{name}`", request, ateapi_june_pb2.GetAtespaceResponse)

    def create_atespace(self, name: str) -> Call[ateapi_june_pb2.CreateAtespaceResponse]:
        """Make an atespace."""
        request = ateapi_june_pb2.CreateAtespaceRequest(name=name)
        reply = ateapi_june_pb2.CreateAtespaceResponse
        return Call("CreateAtespace", f"the atespace `{name}`", request, reply)

    def get_actor(self, name: ActorName) -> Call[ateapi_june_pb2.GetActorResponse]:
        """An actor as it is."""
        request = ateapi_june_pb2.GetActorRequest(actor_ref=_ref(name))
        return Call("GetActor", describe_actor(name), request, ateapi_june_pb2.GetActorResponse)

    def create_actor(self, name: ActorName, actor_template: str) -> Call[ateapi_june_pb2.CreateActorResponse]:
        """Make an actor of a template in the namespace that its atespace is named for."""
        request = ateapi_june_pb2.CreateActorRequest(
            actor_ref=_ref(name),
            actor_template_namespace=name.atespace,
            actor_template_name=actor_template,
        )
        return Call("CreateActor", describe_actor(name), request, ateapi_june_pb2.CreateActorResponse)

    def transition_actor(self, goal: Goal, name: ActorName) -> Call[Any]:
        """Suspend an actor, or have it run."""
        ref, subject = _ref(name), describe_actor(name)
        if goal is Goal.RUNNING:
            resume = ateapi_june_pb2.ResumeActorRequest(actor_ref=ref)
            return Call(goal.value, subject, resume, ateapi_june_pb2.ResumeActorResponse)
        suspend = ateapi_june_pb2.SuspendActorRequest(actor_ref=ref)
        return Call(goal.value, subject, suspend, ateapi_june_pb2.SuspendActorResponse)

    def delete_actor(
        self,
        name: ActorName,
        uid: str,  # noqa: ARG002 - no UID in this generation
        *,
        any_state: bool,  # noqa: ARG002 - an actor that runs is never deleted in this one
    ) -> Call[ateapi_june_pb2.DeleteActorResponse]:
        """Delete an actor, whichever it is that has the name."""
        request = ateapi_june_pb2.DeleteActorRequest(actor_ref=_ref(name))
        return Call("DeleteActor", describe_actor(name), request, ateapi_june_pb2.DeleteActorResponse)

    def read_actor(self, reply: Any, name: ActorName) -> Actor:
        """The actor in any of these replies; raises ComputeDeniedError unless it is the one of that name."""
        sent: ateapi_june_pb2.Actor = reply.actor
        actor = Actor(
            ActorName(sent.atespace, sent.actor_id),
            "",
            sent.actor_template_namespace,
            sent.actor_template_name,
            parse_state(sent.status, name, API_NAME),
        )
        return validate_actor(actor, name, API_NAME, has_uid=False)


def _ref(name: ActorName) -> ateapi_june_pb2.ActorRef:
    return ateapi_june_pb2.ActorRef(atespace=name.atespace, name=name.name)


if TYPE_CHECKING:
    _: type[ActorDriver] = V1Alpha1Driver


if TYPE_CHECKING:
    __june_messages: type[ActorMessages] = V1Alpha1Messages
