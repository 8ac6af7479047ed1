"""A fake `ate.dev/v1alpha1` Control service."""

from __future__ import annotations

from kagent_apply.backends.channels import StatusError
from kagent_render.compiler.targets.messages import ateapi_june_pb2 as v1alpha1
from tests.apply.backends.substrate.fake_control import FakeControl

Key = tuple[str, str]
RUNNING, SUSPENDED = v1alpha1.Actor.STATUS_RUNNING, v1alpha1.Actor.STATUS_SUSPENDED


class V1Alpha1Control(FakeControl):
    """Stores actors and atespaces. This API has no templates, policies or UIDs."""

    service = "ateapi.Control"

    def __init__(self) -> None:
        super().__init__()
        self.atespaces: set[str] = set()
        self.actors: dict[Key, v1alpha1.Actor] = {}
        self.missing_templates: set[str] = set()
        for method, handler in (
            ("CreateAtespace", self._create_atespace),
            ("GetAtespace", self._get_atespace),
            ("CreateActor", self._create_actor),
            ("GetActor", lambda request: v1alpha1.GetActorResponse(actor=self._kept(request.actor_ref))),
            ("ResumeActor", self._resume),
            ("SuspendActor", self._suspend),
            ("DeleteActor", self._delete_actor),
        ):
            self.handlers[method] = (getattr(v1alpha1, f"{method}Request"), handler)

    def busy_workers(self) -> int:
        return sum(actor.status != SUSPENDED for actor in list(self.actors.values()))

    def _kept(self, ref: v1alpha1.ActorRef) -> v1alpha1.Actor:
        if (found := self.actors.get((ref.atespace, ref.name))) is None:
            raise StatusError("NOT_FOUND", "actor not found")
        return found

    def _create_atespace(self, request: v1alpha1.CreateAtespaceRequest) -> v1alpha1.CreateAtespaceResponse:
        if request.name in self.atespaces:
            raise StatusError("ALREADY_EXISTS", "atespace already exists")
        self.atespaces.add(request.name)
        return v1alpha1.CreateAtespaceResponse(atespace=v1alpha1.Atespace(name=request.name))

    def _get_atespace(self, request: v1alpha1.GetAtespaceRequest) -> v1alpha1.GetAtespaceResponse:
        if request.name not in self.atespaces:
            raise StatusError("NOT_FOUND", "atespace not found")
        return v1alpha1.GetAtespaceResponse(atespace=v1alpha1.Atespace(name=request.name))

    def _create_actor(self, request: v1alpha1.CreateActorRequest) -> v1alpha1.CreateActorResponse:
        key = (request.actor_ref.atespace, request.actor_ref.name)
        if key[0] not in self.atespaces or request.actor_template_name in self.missing_templates:
            raise StatusError("FAILED_PRECONDITION", "atespace or template not found")
        if key in self.actors:
            raise StatusError("ALREADY_EXISTS", "actor already exists")
        self.actors[key] = v1alpha1.Actor(
            actor_id=key[1],
            atespace=key[0],
            actor_template_namespace=request.actor_template_namespace,
            actor_template_name=request.actor_template_name,
            status=SUSPENDED,
        )
        return v1alpha1.CreateActorResponse(actor=self.actors[key])

    def _resume(self, request: v1alpha1.ResumeActorRequest) -> v1alpha1.ResumeActorResponse:
        actor = self._kept(request.actor_ref)
        self.restore(actor, "status", StatusError("FAILED_PRECONDITION", "no free workers available"))
        actor.status = RUNNING
        return v1alpha1.ResumeActorResponse(actor=actor)

    def _suspend(self, request: v1alpha1.SuspendActorRequest) -> v1alpha1.SuspendActorResponse:
        actor = self._kept(request.actor_ref)
        if actor.status == v1alpha1.Actor.STATUS_RESUMING:
            raise StatusError("INVALID_ARGUMENT", "no snapshot location")
        actor.status = SUSPENDED
        return v1alpha1.SuspendActorResponse(actor=actor)

    def _delete_actor(self, request: v1alpha1.DeleteActorRequest) -> v1alpha1.DeleteActorResponse:
        if self._kept(request.actor_ref).status != SUSPENDED:
            raise StatusError("FAILED_PRECONDITION", "actor is not suspended")
        del self.actors[request.actor_ref.atespace, request.actor_ref.name]
        return v1alpha1.DeleteActorResponse()
