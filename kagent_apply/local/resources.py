"""The calls on atespaces.

The calls on actor templates, which never change once they are made.

The calls on actors that move nothing: making, reading, listing.

The calls on egress policies: kept and compared here, and enforced by nothing.

What all resources have in common: names, metadata, what a caller must have seen, and pages.
"""

from __future__ import annotations

import base64
import binascii
import datetime
import uuid
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final, TypeVar

from kagent_apply.local.database import ControlError, Key
from kagent_render.api.syntax import is_dns_label
from kagent_render.target.ateapi_rules import RELEASED, RULES, UNCONSTRAINED, FieldRule, Release
from kagent_render.target.ateapi_validation import check_limits
from kagent_render.target.messages import ateapi_pb2

if TYPE_CHECKING:
    from collections.abc import Sequence

    from google.protobuf.message import Message

    from kagent_apply.local.database import Change, Kind, ResourceDatabase, View
    from kagent_render.target.messages.ateapi_pb2 import DeleteOptions, ObjectRef, ResourceMetadata


DEFAULT_PROBE_SECONDS: Final = 30
"""How long a container may take to be ready where its template does not say (facts 10.2)."""

GOLDEN_ATESPACE: Final = "ate-golden"
"""Where Substrate keeps the tags that templates are ready by (facts 10.2)."""

_MAX_ENV_VALUE_LENGTH: Final = 131_071
"""What one argument or variable of a process can have on Linux, and June's resource allows."""

POLICY_NAME: Final = "default"
"""The name of every policy (facts 10.3)."""

_MAX_CACHED_RULE_SETS: Final = 256
"""Sets of rules that are remembered as valid."""

DEFAULT_PAGE_SIZE: Final = 100
"""Items of a page whose size is 0."""

MAX_PAGE_SIZE: Final = 1000
"""The most items of a page; more are cut to that."""

Resource = TypeVar("Resource", bound="Message")


_KIND_NAMES: Final = {
    "atespace": "atespace",
    "template": "actor template",
    "actor": "actor",
    "policy": "egress policy of actor",
}


@dataclass(frozen=True, slots=True)
class Atespaces:
    """What actors, their templates and policies are in."""

    database: ResourceDatabase

    def create(self, request: ateapi_pb2.CreateAtespaceRequest) -> ateapi_pb2.Atespace:
        """Make one; its name is global."""
        check_name("atespace.metadata.name", request.atespace.metadata.name)
        if request.atespace.metadata.atespace:
            raise ControlError("INVALID_ARGUMENT", "an atespace is in no other: leave `atespace` empty")
        created = ateapi_pb2.Atespace()
        created.metadata.name = request.atespace.metadata.name
        init_metadata(created.metadata)
        key = _atespace_key(created.metadata.name)

        def keep(change: Change) -> ateapi_pb2.Atespace:
            check_absent(change, key)
            change.put(key, created.SerializeToString())
            return created

        return self.database.change(keep)

    def get(self, request: ateapi_pb2.GetAtespaceRequest) -> ateapi_pb2.Atespace:
        """One atespace."""
        key = _parse_atespace_ref(request.atespace)
        return self.database.read(lambda view: require_resource(view, key, ateapi_pb2.Atespace))

    def list(self, request: ateapi_pb2.ListAtespacesRequest) -> ateapi_pb2.ListAtespacesResponse:
        """A page of all, by name."""
        page = self.database.read(lambda view: list_page(view, "atespace", ateapi_pb2.Atespace, request))
        return ateapi_pb2.ListAtespacesResponse(atespaces=page.items, next_page_token=page.token)

    def delete(self, request: ateapi_pb2.DeleteAtespaceRequest) -> ateapi_pb2.Atespace:
        """Delete one with its templates, which must have no actors any more (facts 10.3)."""
        key = _parse_atespace_ref(request.atespace)

        def drop(change: Change) -> ateapi_pb2.Atespace:
            current = require_resource(change, key, ateapi_pb2.Atespace)
            check_delete_options(current.metadata, request.options)
            if change.any_in("actor", key.name):
                raise ControlError("FAILED_PRECONDITION", f"atespace `{key.name}` has actors")
            change.drop_in("template", key.name)
            change.drop(key)
            return current

        return self.database.change(drop)


def _parse_atespace_ref(ref: ateapi_pb2.ObjectRef) -> Key:
    check_name("atespace.name", ref.name)
    return _atespace_key(ref.name)


def _atespace_key(name: str) -> Key:
    return Key("atespace", "", name)


_LOCAL_RULES: Final = Release(
    "embedded",
    {},
    {
        **RULES,
        "EnvVar.value": FieldRule(max_length=_MAX_ENV_VALUE_LENGTH),
        "TrustBundleDataSource.names": UNCONSTRAINED,
    },
)
"""What templates of every target keep to, so that revisions of each run here."""


@dataclass(frozen=True, slots=True)
class ActorTemplates:
    """What actors are made from. There is no start to wait for: each is ready once it is made."""

    database: ResourceDatabase

    def create(self, request: ateapi_pb2.CreateActorTemplateRequest) -> ateapi_pb2.ActorTemplate:
        """Make one, with the server's defaults written in."""
        created = ateapi_pb2.ActorTemplate()
        created.CopyFrom(request.actor_template)
        _apply_defaults(created)
        _validate_template(created)
        init_metadata(created.metadata)
        created.ClearField("status")
        golden = created.status.golden_snapshot_status.golden_tag
        golden.atespace, golden.name = GOLDEN_ATESPACE, created.metadata.uid
        key = template_key(created.metadata.atespace, created.metadata.name)

        def keep(change: Change) -> ateapi_pb2.ActorTemplate:
            check_atespace(change, key.atespace)
            check_absent(change, key)
            change.put(key, created.SerializeToString())
            return created

        return self.database.change(keep)

    def get(self, request: ateapi_pb2.GetActorTemplateRequest) -> ateapi_pb2.ActorTemplate:
        """One template."""
        key = _parse_template_ref(request.actor_template)
        return self.database.read(lambda view: require_resource(view, key, ateapi_pb2.ActorTemplate))

    def list(self, request: ateapi_pb2.ListActorTemplatesRequest) -> ateapi_pb2.ListActorTemplatesResponse:
        """A page of those of one atespace, or of all."""
        page = self.database.read(lambda view: list_page(view, "template", ateapi_pb2.ActorTemplate, request))
        return ateapi_pb2.ListActorTemplatesResponse(actor_templates=page.items, next_page_token=page.token)

    def delete(self, request: ateapi_pb2.DeleteActorTemplateRequest) -> ateapi_pb2.ActorTemplate:
        """Delete one that no actor is of: without it none could run again."""
        key = _parse_template_ref(request.actor_template)

        def drop(change: Change) -> ateapi_pb2.ActorTemplate:
            current = require_resource(change, key, ateapi_pb2.ActorTemplate)
            check_delete_options(current.metadata, request.options)
            if change.any_referring("actor", key.atespace, key.name):
                raise ControlError("FAILED_PRECONDITION", f"actor template `{key.name}` has actors")
            change.drop(key)
            return current

        return self.database.change(drop)


def template_key(atespace: str, name: str) -> Key:
    """What a template is kept by."""
    return Key("template", atespace, name)


def _parse_template_ref(ref: ateapi_pb2.ObjectRef) -> Key:
    check_names("actor_template", ref)
    return template_key(ref.atespace, ref.name)


def _apply_defaults(template: ateapi_pb2.ActorTemplate) -> None:
    for container in template.containers:
        if container.HasField("wakeup_probe") and not container.wakeup_probe.timeout_seconds:
            container.wakeup_probe.timeout_seconds = DEFAULT_PROBE_SECONDS


def _validate_template(template: ateapi_pb2.ActorTemplate) -> None:
    check_names("actor_template.metadata", template.metadata)
    for violation in check_limits(template, _LOCAL_RULES):
        raise ControlError("INVALID_ARGUMENT", f"`actor_template.{violation.path}`: {violation.message}")
    if b"\0" in b"".join(_process_strings(template)):
        raise ControlError("INVALID_ARGUMENT", "a command, an argument or a variable has a null character")


def _process_strings(template: ateapi_pb2.ActorTemplate) -> list[bytes]:
    return [
        text.encode()
        for container in template.containers
        for text in (*container.command, *container.args, *(entry.value for entry in container.env))
    ]


@dataclass(frozen=True, slots=True)
class Actors:
    """The actors, as they are kept."""

    database: ResourceDatabase

    def create(self, request: ateapi_pb2.CreateActorRequest) -> ateapi_pb2.Actor:
        """Make an actor that does not run yet, with the policy that its template gives it."""
        created = _new_actor(request.actor)
        key = actor_key(created.metadata)

        def keep(change: Change) -> ateapi_pb2.Actor:
            check_atespace(change, key.atespace)
            check_absent(change, key)
            template = _require_template(change, created.actor_template)
            put_actor(change, created)
            if template.HasField("default_egress_policy"):
                policy = new_policy(key.atespace, template.default_egress_policy)
                change.put(policy_key(key.atespace, key.name), policy.SerializeToString())
            return created

        return self.database.change(keep, key)

    def get(self, request: ateapi_pb2.GetActorRequest) -> ateapi_pb2.Actor:
        """One actor as it is now."""
        key = parse_actor_ref(request.actor)
        return self.database.read(lambda view: read_actor(view, key))

    def list(self, request: ateapi_pb2.ListActorsRequest) -> ateapi_pb2.ListActorsResponse:
        """A page of those of one atespace, or of all."""
        page = self.database.read(lambda view: list_page(view, "actor", ateapi_pb2.Actor, request))
        return ateapi_pb2.ListActorsResponse(actors=page.items, next_page_token=page.token)


def actor_key(named: ateapi_pb2.ResourceMetadata | ateapi_pb2.ObjectRef) -> Key:
    """What an actor is kept by."""
    return Key("actor", named.atespace, named.name)


def parse_actor_ref(ref: ateapi_pb2.ObjectRef) -> Key:
    """The same of what a caller sent; INVALID_ARGUMENT where it names none."""
    check_names("actor", ref)
    return actor_key(ref)


def read_actor(view: View, key: Key) -> ateapi_pb2.Actor:
    """An actor, or NOT_FOUND."""
    return require_resource(view, key, ateapi_pb2.Actor)


def put_actor(change: Change, actor: ateapi_pb2.Actor) -> None:
    """Keep an actor."""
    change.put(actor_key(actor.metadata), actor.SerializeToString(), actor.actor_template.name)


def _new_actor(requested: ateapi_pb2.Actor) -> ateapi_pb2.Actor:
    check_names("actor.metadata", requested.metadata)
    check_names("actor.actor_template", requested.actor_template)
    if requested.actor_template.atespace != requested.metadata.atespace:
        raise ControlError("INVALID_ARGUMENT", "an actor is in the atespace of its template")
    if requested.HasField("source_tag"):
        raise ControlError("UNIMPLEMENTED", "the embedded Control has no tags: leave `source_tag` out")
    created = ateapi_pb2.Actor(actor_template=requested.actor_template)
    if requested.HasField("worker_selector"):
        created.worker_selector.CopyFrom(requested.worker_selector)
    created.metadata.atespace, created.metadata.name = requested.metadata.atespace, requested.metadata.name
    init_metadata(created.metadata)
    created.status.state = ateapi_pb2.ACTOR_STATE_SUSPENDED
    return created


def _require_template(view: View, ref: ateapi_pb2.ObjectRef) -> ateapi_pb2.ActorTemplate:
    template = find_resource(view, template_key(ref.atespace, ref.name), ateapi_pb2.ActorTemplate)
    if template is None:
        raise ControlError("FAILED_PRECONDITION", f"there is no actor template `{ref.atespace}/{ref.name}`")
    return template


@dataclass(frozen=True, slots=True)
class EgressPolicies:
    """What actors may reach; one each."""

    database: ResourceDatabase
    _valid: set[bytes] = field(default_factory=set)
    """Rules that were found valid, since all actors of a template have the same."""

    def create(self, request: ateapi_pb2.CreateActorEgressPolicyRequest) -> ateapi_pb2.EgressPolicy:
        """Give an actor its policy."""
        key = _parse_policy_ref(request.actor)
        created = new_policy(key.atespace, self._validate_rules(request.egress_policy))

        def keep(change: Change) -> ateapi_pb2.EgressPolicy:
            _require_actor(change, key)
            check_absent(change, key)
            change.put(key, created.SerializeToString())
            return created

        return self.database.change(keep, key)

    def get(self, request: ateapi_pb2.GetActorEgressPolicyRequest) -> ateapi_pb2.EgressPolicy:
        """The policy of an actor."""
        key = _parse_policy_ref(request.actor)
        return self.database.read(lambda view: require_resource(view, key, ateapi_pb2.EgressPolicy))

    def update(self, request: ateapi_pb2.UpdateActorEgressPolicyRequest) -> ateapi_pb2.EgressPolicy:
        """Put other rules in; `uid` and `version` must be those that the caller saw."""
        key, wanted = _parse_policy_ref(request.actor), request.egress_policy.metadata
        rules = self._validate_rules(request.egress_policy)
        if not (wanted.uid and wanted.version):
            raise ControlError("INVALID_ARGUMENT", "an update needs `uid` and `version` of what was read")

        def replace(change: Change) -> ateapi_pb2.EgressPolicy:
            current = require_resource(change, key, ateapi_pb2.EgressPolicy)
            check_preconditions(current.metadata, wanted.uid, wanted.version)
            current.ClearField("rules")
            current.rules.extend(rules.rules)
            bump_version(current.metadata)
            change.put(key, current.SerializeToString())
            return current

        return self.database.change(replace)

    def delete(self, request: ateapi_pb2.DeleteActorEgressPolicyRequest) -> ateapi_pb2.EgressPolicy:
        """Take an actor's policy away."""
        key = _parse_policy_ref(request.actor)

        def drop(change: Change) -> ateapi_pb2.EgressPolicy:
            current = require_resource(change, key, ateapi_pb2.EgressPolicy)
            check_delete_options(current.metadata, request.options)
            change.drop(key)
            return current

        return self.database.change(drop)

    def _validate_rules(self, policy: ateapi_pb2.EgressPolicy) -> ateapi_pb2.EgressPolicyTemplate:
        if policy.metadata.name not in ("", POLICY_NAME):
            raise ControlError("INVALID_ARGUMENT", f"the name of an egress policy is `{POLICY_NAME}`")
        rules = ateapi_pb2.EgressPolicyTemplate(rules=policy.rules)
        if (serialized := rules.SerializeToString(deterministic=True)) not in self._valid:
            for violation in check_limits(rules, RELEASED):
                raise ControlError(
                    "INVALID_ARGUMENT", f"`egress_policy.{violation.path}`: {violation.message}"
                )
            if len(self._valid) >= _MAX_CACHED_RULE_SETS:
                self._valid.clear()
            self._valid.add(serialized)
        return rules


def new_policy(atespace: str, rules: ateapi_pb2.EgressPolicyTemplate) -> ateapi_pb2.EgressPolicy:
    """A policy that is not kept yet."""
    created = ateapi_pb2.EgressPolicy(rules=rules.rules)
    created.metadata.atespace, created.metadata.name = atespace, POLICY_NAME
    init_metadata(created.metadata)
    return created


def policy_key(atespace: str, actor: str) -> Key:
    """What the policy of an actor is kept by."""
    return Key("policy", atespace, actor)


def _parse_policy_ref(ref: ateapi_pb2.ObjectRef) -> Key:
    check_names("actor", ref)
    return policy_key(ref.atespace, ref.name)


def _require_actor(view: View, policy: Key) -> None:
    require_resource(view, Key("actor", policy.atespace, policy.name), ateapi_pb2.Actor)


def utc_now() -> datetime.datetime:
    """The time in UTC."""
    return datetime.datetime.now(datetime.UTC)


def check_names(field: str, named: ObjectRef | ResourceMetadata) -> None:
    """Refuse what is no name in an atespace: nothing else becomes a key or an authority."""
    check_name(f"{field}.atespace", named.atespace)
    check_name(f"{field}.name", named.name)


def check_name(field: str, name: str) -> None:
    """Refuse what is no DNS label of at most 63 characters."""
    if not is_dns_label(name):
        raise ControlError("INVALID_ARGUMENT", f"`{field}` must be a DNS label of at most 63 characters")


def init_metadata(metadata: ResourceMetadata) -> None:
    """Write the server's own metadata of a new resource over whatever was sent."""
    created = utc_now()
    metadata.uid = str(uuid.uuid4())
    metadata.version = 1
    metadata.create_time.FromDatetime(created)
    metadata.update_time.FromDatetime(created)


def bump_version(metadata: ResourceMetadata) -> None:
    """Count a change."""
    metadata.version += 1
    metadata.update_time.FromDatetime(utc_now())


def check_preconditions(metadata: ResourceMetadata, uid: str, version: int) -> None:
    """Refuse a change to anything but what the caller saw; empty and 0 ask for nothing (facts 10.3)."""
    if uid and uid != metadata.uid:
        raise ControlError("FAILED_PRECONDITION", f"`{metadata.name}` has another `uid`")
    if version and version != metadata.version:
        raise ControlError("FAILED_PRECONDITION", f"`{metadata.name}` has another `version`")


def check_delete_options(metadata: ResourceMetadata, options: DeleteOptions) -> None:
    """Refuse to delete anything but what the caller saw."""
    check_preconditions(metadata, options.uid, options.version)


def require_resource(view: View, key: Key, message: type[Resource]) -> Resource:
    """A resource, or NOT_FOUND."""
    resource = find_resource(view, key, message)
    if resource is None:
        raise ControlError("NOT_FOUND", f"there is no {_KIND_NAMES[key.kind]} `{_format_key(key)}`")
    return resource


def find_resource(view: View, key: Key, message: type[Resource]) -> Resource | None:
    """A resource, or None."""
    body = view.get(key)
    return None if body is None else message.FromString(body)


def check_absent(view: View, key: Key) -> None:
    """Refuse to make what is there."""
    if view.get(key) is not None:
        raise ControlError(
            "ALREADY_EXISTS", f"there is a {_KIND_NAMES[key.kind]} `{_format_key(key)}` already"
        )


def check_atespace(view: View, atespace: str) -> None:
    """Refuse to make something where there is no atespace."""
    if view.get(Key("atespace", "", atespace)) is None:
        raise ControlError("FAILED_PRECONDITION", f"there is no atespace `{atespace}`")


@dataclass(frozen=True, slots=True)
class ResourcePage:
    """Some resources, and what asks for those behind them."""

    items: Sequence[Any]
    token: str


def list_page(view: View, kind: Kind, message: type[Message], request: Any) -> ResourcePage:
    """The page that a List request asks for, of one atespace or of all."""
    limit = _page_size(request.page_size)
    atespace = getattr(request, "atespace", "")
    bodies = view.page(kind, atespace, _decode_token(request.page_token), limit + 1)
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
        raise ControlError("INVALID_ARGUMENT", "`page_token` is not one that this server replied with")
    return atespace, name


def _format_key(key: Key) -> str:
    return f"{key.atespace}/{key.name}" if key.atespace else key.name
