"""Create, read, list and delete the local backend's atespaces, templates, actors and egress policies."""

from __future__ import annotations

import base64
import binascii
import datetime
import uuid
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field
from typing import Any, Final, TypeVar

from google.protobuf.message import Message

from kagent_apply.local.database import Change, ControlError, Key, Kind, ResourceDatabase, View
from kagent_render.api.syntax import is_dns_label
from kagent_render.target.ateapi_rules import RULES, FieldRule
from kagent_render.target.ateapi_validation import check_limits
from kagent_render.target.messages import ateapi_v1_pb2
from kagent_render.target.messages.ateapi_v1_pb2 import DeleteOptions, ObjectRef, ResourceMetadata

DEFAULT_PROBE_SECONDS: Final = 30
"""Substrate's default readiness timeout."""

_MAX_ENV_VALUE_LENGTH: Final = 131_071
"""Linux's limit for one argument or environment entry. `ate.dev/v1alpha1` allows values this long."""

POLICY_NAME: Final = "default"
"""Substrate allows one egress policy per actor, always with this name."""

_MAX_CACHED_RULE_SETS: Final = 256

DEFAULT_PAGE_SIZE: Final = 100
"""Page size used when the request specifies 0."""

MAX_PAGE_SIZE: Final = 1000
"""Larger requested page sizes are reduced to this value."""

Resource = TypeVar("Resource", bound="Message")


_KIND_NAMES: Final = {
    "atespace": "atespace",
    "template": "actor template",
    "actor": "actor",
    "tag": "tag",
    "policy": "egress policy for actor",
}


@dataclass(frozen=True, slots=True)
class Atespaces:
    """Handlers for the atespace RPCs."""

    database: ResourceDatabase

    def create(self, request: ateapi_v1_pb2.CreateAtespaceRequest) -> ateapi_v1_pb2.Atespace:
        """Create an atespace."""
        check_name("atespace.metadata.name", request.atespace.metadata.name)
        if request.atespace.metadata.atespace:
            raise ControlError("INVALID_ARGUMENT", "`metadata.atespace` must be empty for an atespace")
        created = ateapi_v1_pb2.Atespace()
        created.metadata.name = request.atespace.metadata.name
        init_metadata(created.metadata)
        key = _atespace_key(created.metadata.name)

        def write(change: Change) -> ateapi_v1_pb2.Atespace:
            check_absent(change, key)
            change.put(key, created.SerializeToString())
            return created

        return self.database.change(write)

    def get(self, request: ateapi_v1_pb2.GetAtespaceRequest) -> ateapi_v1_pb2.Atespace:
        """Return an atespace."""
        key = _parse_atespace_ref(request.atespace)
        return self.database.read(lambda view: require_resource(view, key, ateapi_v1_pb2.Atespace))


def _parse_atespace_ref(ref: ateapi_v1_pb2.ObjectRef) -> Key:
    check_name("atespace.name", ref.name)
    return _atespace_key(ref.name)


def _atespace_key(name: str) -> Key:
    return Key("atespace", "", name)


_LOCAL_RULES: Final = {**RULES, "EnvVar.value": FieldRule(max_length=_MAX_ENV_VALUE_LENGTH)}
"""Substrate's ActorTemplate validation rules, relaxed to accept every supported API version."""


@dataclass(frozen=True, slots=True)
class ActorTemplates:
    """Handlers for the ActorTemplate RPCs. Templates are immutable and ready immediately."""

    database: ResourceDatabase

    def create(self, request: ateapi_v1_pb2.CreateActorTemplateRequest) -> ateapi_v1_pb2.ActorTemplate:
        """Create a template, applying Substrate's defaults."""
        created = ateapi_v1_pb2.ActorTemplate()
        created.CopyFrom(request.actor_template)
        _apply_defaults(created)
        _validate_template(created)
        init_metadata(created.metadata)
        created.ClearField("status")
        golden = created.status.golden_snapshot_status.golden_tag
        golden.atespace, golden.name = created.metadata.atespace, created.metadata.uid
        key = template_key(created.metadata.atespace, created.metadata.name)

        def write(change: Change) -> ateapi_v1_pb2.ActorTemplate:
            check_atespace(change, key.atespace)
            check_absent(change, key)
            change.put(key, created.SerializeToString())
            return created

        return self.database.change(write)

    def get(self, request: ateapi_v1_pb2.GetActorTemplateRequest) -> ateapi_v1_pb2.ActorTemplate:
        """Return a template."""
        key = _parse_template_ref(request.actor_template)
        return self.database.read(lambda view: require_resource(view, key, ateapi_v1_pb2.ActorTemplate))

    def list(
        self, request: ateapi_v1_pb2.ListActorTemplatesRequest
    ) -> ateapi_v1_pb2.ListActorTemplatesResponse:
        """Return a page of templates from one or all atespaces."""
        page = self.database.read(
            lambda view: list_page(view, "template", ateapi_v1_pb2.ActorTemplate, request)
        )
        return ateapi_v1_pb2.ListActorTemplatesResponse(
            actor_templates=page.items, next_page_token=page.token
        )

    def delete(self, request: ateapi_v1_pb2.DeleteActorTemplateRequest) -> ateapi_v1_pb2.ActorTemplate:
        """Delete a template that no actor uses."""
        key = _parse_template_ref(request.actor_template)

        def drop(change: Change) -> ateapi_v1_pb2.ActorTemplate:
            current = require_resource(change, key, ateapi_v1_pb2.ActorTemplate)
            check_delete_options(current.metadata, request.options)
            if change.any_referring("actor", key.atespace, key.name):
                raise ControlError("FAILED_PRECONDITION", f"actor template `{key.name}` is still in use")
            change.drop(key)
            return current

        return self.database.change(drop)


def template_key(atespace: str, name: str) -> Key:
    """Return the database key of a template."""
    return Key("template", atespace, name)


def _parse_template_ref(ref: ateapi_v1_pb2.ObjectRef) -> Key:
    check_names("actor_template", ref)
    return template_key(ref.atespace, ref.name)


def _apply_defaults(template: ateapi_v1_pb2.ActorTemplate) -> None:
    for container in template.containers:
        if container.HasField("wakeup_probe") and not container.wakeup_probe.timeout_seconds:
            container.wakeup_probe.timeout_seconds = DEFAULT_PROBE_SECONDS


def _validate_template(template: ateapi_v1_pb2.ActorTemplate) -> None:
    check_names("actor_template.metadata", template.metadata)
    for violation in check_limits(template, _LOCAL_RULES):
        raise ControlError("INVALID_ARGUMENT", f"`actor_template.{violation.path}`: {violation.message}")
    if b"\0" in b"".join(_process_strings(template)):
        raise ControlError("INVALID_ARGUMENT", "a command, argument or variable contains a null character")


def _process_strings(template: ateapi_v1_pb2.ActorTemplate) -> list[bytes]:
    return [
        text.encode()
        for container in template.containers
        for text in (*container.command, *container.args, *(entry.value for entry in container.env))
    ]


@dataclass(frozen=True, slots=True)
class Actors:
    """Handlers for creating and reading actors. `ActorLifecycle` handles state changes.

    `seed` copies the files of a new actor's `source_tag`, and removes them if the actor cannot be stored.
    """

    database: ResourceDatabase
    seed: Callable[[ateapi_v1_pb2.Actor], AbstractContextManager[None]]

    def create(self, request: ateapi_v1_pb2.CreateActorRequest) -> ateapi_v1_pb2.Actor:
        """Create a suspended actor."""
        created = _new_actor(request.actor)
        key = actor_key(created.metadata)

        def write(change: Change) -> ateapi_v1_pb2.Actor:
            check_atespace(change, key.atespace)
            check_absent(change, key)
            _require_template(change, created.actor_template)
            put_actor(change, created)
            return created

        with self.seed(created) if created.HasField("source_tag") else nullcontext():
            return self.database.change(write, key)

    def get(self, request: ateapi_v1_pb2.GetActorRequest) -> ateapi_v1_pb2.Actor:
        """Return an actor."""
        key = parse_actor_ref(request.actor)
        return self.database.read(lambda view: read_actor(view, key))

    def list(self, request: ateapi_v1_pb2.ListActorsRequest) -> ateapi_v1_pb2.ListActorsResponse:
        """Return a page of actors from one or all atespaces."""
        page = self.database.read(lambda view: list_page(view, "actor", ateapi_v1_pb2.Actor, request))
        return ateapi_v1_pb2.ListActorsResponse(actors=page.items, next_page_token=page.token)


def actor_key(named: ateapi_v1_pb2.ResourceMetadata | ateapi_v1_pb2.ObjectRef) -> Key:
    """Return the database key of an actor."""
    return Key("actor", named.atespace, named.name)


def parse_actor_ref(ref: ateapi_v1_pb2.ObjectRef) -> Key:
    """Validate an actor reference from a request and return its database key."""
    check_names("actor", ref)
    return actor_key(ref)


def read_actor(view: View, key: Key) -> ateapi_v1_pb2.Actor:
    """Return an actor, or raise NOT_FOUND."""
    return require_resource(view, key, ateapi_v1_pb2.Actor)


def put_actor(change: Change, actor: ateapi_v1_pb2.Actor) -> None:
    """Store an actor, and record which ActorTemplate it uses to protect that one from deletion."""
    change.put(actor_key(actor.metadata), actor.SerializeToString(), actor.actor_template.name)


def _new_actor(requested: ateapi_v1_pb2.Actor) -> ateapi_v1_pb2.Actor:
    check_names("actor.metadata", requested.metadata)
    check_names("actor.actor_template", requested.actor_template)
    if requested.actor_template.atespace != requested.metadata.atespace:
        raise ControlError("INVALID_ARGUMENT", "an actor must be in the same atespace as its template")
    created = ateapi_v1_pb2.Actor(actor_template=requested.actor_template)
    if requested.HasField("source_tag"):
        created.source_tag.CopyFrom(requested.source_tag)
    created.metadata.atespace, created.metadata.name = requested.metadata.atespace, requested.metadata.name
    init_metadata(created.metadata)
    created.status.state = ateapi_v1_pb2.ACTOR_STATE_SUSPENDED
    return created


def _require_template(view: View, ref: ateapi_v1_pb2.ObjectRef) -> ateapi_v1_pb2.ActorTemplate:
    template = find_resource(view, template_key(ref.atespace, ref.name), ateapi_v1_pb2.ActorTemplate)
    if template is None:
        raise ControlError("FAILED_PRECONDITION", f"actor template `{ref.atespace}/{ref.name}` not found")
    return template


@dataclass(frozen=True, slots=True)
class EgressPolicies:
    """Handlers for the egress policy RPCs. Policies are stored but not enforced."""

    database: ResourceDatabase
    _valid: set[bytes] = field(default_factory=set)
    """Rule sets that passed validation. All actors of a template use the same rules."""

    def create(self, request: ateapi_v1_pb2.CreateActorEgressPolicyRequest) -> ateapi_v1_pb2.EgressPolicy:
        """Create an actor's policy."""
        key = _parse_policy_ref(request.actor)
        created = new_policy(key.atespace, self._validate_rules(request.egress_policy))

        def write(change: Change) -> ateapi_v1_pb2.EgressPolicy:
            _require_actor(change, key)
            check_absent(change, key)
            change.put(key, created.SerializeToString())
            return created

        return self.database.change(write, key)

    def get(self, request: ateapi_v1_pb2.GetActorEgressPolicyRequest) -> ateapi_v1_pb2.EgressPolicy:
        """Return an actor's policy."""
        key = _parse_policy_ref(request.actor)
        if request.name != POLICY_NAME:
            raise ControlError("INVALID_ARGUMENT", f"an egress policy must be named `{POLICY_NAME}`")
        return self.database.read(lambda view: require_resource(view, key, ateapi_v1_pb2.EgressPolicy))

    def update(self, request: ateapi_v1_pb2.UpdateActorEgressPolicyRequest) -> ateapi_v1_pb2.EgressPolicy:
        """Replace a policy's rules if its `uid` and `version` match the request."""
        key, wanted = _parse_policy_ref(request.actor), request.egress_policy.metadata
        rules = self._validate_rules(request.egress_policy)
        if not (wanted.uid and wanted.version):
            raise ControlError("INVALID_ARGUMENT", "an update requires the current `uid` and `version`")

        def replace(change: Change) -> ateapi_v1_pb2.EgressPolicy:
            current = require_resource(change, key, ateapi_v1_pb2.EgressPolicy)
            check_preconditions(current.metadata, wanted.uid, wanted.version)
            current.ClearField("rules")
            current.rules.extend(rules.rules)
            bump_version(current.metadata)
            change.put(key, current.SerializeToString())
            return current

        return self.database.change(replace)

    def _validate_rules(self, policy: ateapi_v1_pb2.EgressPolicy) -> ateapi_v1_pb2.EgressPolicyTemplate:
        if policy.metadata.name not in ("", POLICY_NAME):
            raise ControlError("INVALID_ARGUMENT", f"an egress policy must be named `{POLICY_NAME}`")
        rules = ateapi_v1_pb2.EgressPolicyTemplate(rules=policy.rules)
        if (serialized := rules.SerializeToString(deterministic=True)) not in self._valid:
            for violation in check_limits(rules):
                raise ControlError(
                    "INVALID_ARGUMENT", f"`egress_policy.{violation.path}`: {violation.message}"
                )
            if len(self._valid) >= _MAX_CACHED_RULE_SETS:
                self._valid.clear()
            self._valid.add(serialized)
        return rules


def new_policy(atespace: str, rules: ateapi_v1_pb2.EgressPolicyTemplate) -> ateapi_v1_pb2.EgressPolicy:
    """Build an egress policy from `rules`, with a new UID, version and timestamps."""
    created = ateapi_v1_pb2.EgressPolicy(rules=rules.rules)
    created.metadata.atespace, created.metadata.name = atespace, POLICY_NAME
    init_metadata(created.metadata)
    return created


def policy_key(atespace: str, actor: str) -> Key:
    """Return the database key of an actor's policy."""
    return Key("policy", atespace, actor)


def _parse_policy_ref(ref: ateapi_v1_pb2.ObjectRef) -> Key:
    check_names("actor", ref)
    return policy_key(ref.atespace, ref.name)


def _require_actor(view: View, policy: Key) -> None:
    require_resource(view, Key("actor", policy.atespace, policy.name), ateapi_v1_pb2.Actor)


def utc_now() -> datetime.datetime:
    """Return the current time in UTC."""
    return datetime.datetime.now(datetime.UTC)


def check_names(field: str, named: ObjectRef | ResourceMetadata) -> None:
    """Raise INVALID_ARGUMENT unless both the atespace and the name are DNS labels."""
    check_name(f"{field}.atespace", named.atespace)
    check_name(f"{field}.name", named.name)


def check_name(field: str, name: str) -> None:
    """Raise INVALID_ARGUMENT unless `name` is a DNS label."""
    if not is_dns_label(name):
        raise ControlError("INVALID_ARGUMENT", f"`{field}` must be a DNS label of at most 63 characters")


def init_metadata(metadata: ResourceMetadata) -> None:
    """Set a new resource's UID, version and timestamps, overwriting any client values."""
    created = utc_now()
    metadata.uid = str(uuid.uuid4())
    metadata.version = 1
    metadata.create_time.FromDatetime(created)
    metadata.update_time.FromDatetime(created)


def bump_version(metadata: ResourceMetadata) -> None:
    """Increment the version and set the update time."""
    metadata.version += 1
    metadata.update_time.FromDatetime(utc_now())


def check_preconditions(metadata: ResourceMetadata, uid: str, version: int) -> None:
    """Raise ABORTED if `uid` or `version` is set and does not match."""
    if uid and uid != metadata.uid:
        raise ControlError("ABORTED", f"`{metadata.name}` has a different `uid`")
    if version and version != metadata.version:
        raise ControlError("ABORTED", f"`{metadata.name}` has a different `version`")


def check_delete_options(metadata: ResourceMetadata, options: DeleteOptions) -> None:
    """Check the UID and version preconditions of a deletion."""
    check_preconditions(metadata, options.uid, options.version)


def require_resource(view: View, key: Key, message: type[Resource]) -> Resource:
    """Return a resource, or raise NOT_FOUND."""
    resource = find_resource(view, key, message)
    if resource is None:
        raise ControlError("NOT_FOUND", f"{_KIND_NAMES[key.kind]} `{_format_key(key)}` not found")
    return resource


def find_resource(view: View, key: Key, message: type[Resource]) -> Resource | None:
    """Return a resource, or None if it does not exist."""
    body = view.get(key)
    return None if body is None else message.FromString(body)


def check_absent(view: View, key: Key) -> None:
    """Raise ALREADY_EXISTS if the resource exists."""
    if view.get(key) is not None:
        raise ControlError("ALREADY_EXISTS", f"{_KIND_NAMES[key.kind]} `{_format_key(key)}` already exists")


def check_atespace(view: View, atespace: str) -> None:
    """Raise FAILED_PRECONDITION if the atespace does not exist."""
    if view.get(Key("atespace", "", atespace)) is None:
        raise ControlError("FAILED_PRECONDITION", f"atespace `{atespace}` not found")


@dataclass(frozen=True, slots=True)
class ResourcePage:
    """A page of resources and the token for the next page."""

    items: Sequence[Any]
    token: str


def list_page(view: View, kind: Kind, message: type[Message], request: Any) -> ResourcePage:
    """Return the page selected by a List request."""
    limit = _page_size(request.options.page_size)
    bodies = view.page(kind, request.atespace, _decode_token(request.options.page_token), limit + 1)
    items = [message.FromString(body) for body in bodies[:limit]]
    return ResourcePage(items, _encode_token(items[-1]) if len(bodies) > limit else "")


def _page_size(requested: int) -> int:
    if requested < 0:
        raise ControlError("INVALID_ARGUMENT", "`page_size` must not be negative")
    return min(requested or DEFAULT_PAGE_SIZE, MAX_PAGE_SIZE)


def _encode_token(last: Any) -> str:
    return base64.urlsafe_b64encode(f"{last.metadata.atespace}/{last.metadata.name}".encode()).decode()


def _decode_token(token: str) -> tuple[str, str]:
    if not token:
        return "", ""
    try:
        atespace, slash, name = base64.b64decode(token, b"-_", validate=True).decode("ascii").partition("/")
    except (binascii.Error, ValueError):
        slash = ""
    if not slash:
        raise ControlError("INVALID_ARGUMENT", "`page_token` is invalid")
    return atespace, name


def _format_key(key: Key) -> str:
    return f"{key.atespace}/{key.name}" if key.atespace else key.name
