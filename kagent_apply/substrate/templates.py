"""What was committed of a member, as messages of Substrate's newest generation.

ActorTemplates of Substrate's newest generation: made from what is committed, never changed.

A committed ActorTemplate, and the live one that was last found to be like it.

Where a live ActorTemplate differs from the committed one, whatever the server filled in.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final, NoReturn

from google.protobuf.unknown_fields import UnknownFieldSet

from kagent_apply.model.errors import DriverRejectedError
from kagent_apply.substrate.actors import invalid_response_error
from kagent_apply.substrate.calls import (
    AMBIGUOUS_CODES,
    Call,
    call_once,
    is_safe_name,
    read_resource,
    sanitize_text,
    to_driver_error,
    unconfirmed_error,
)
from kagent_apply.substrate.driver import ActorName
from kagent_apply.substrate.transport import StatusError
from kagent_render.diagnostics.model import format_field
from kagent_render.formats.yaml_reader import YAMLInvalidError, read_yaml
from kagent_render.target.ateapi_rules import RELEASED
from kagent_render.target.ateapi_validation import read_rules, read_template
from kagent_render.target.messages import ateapi_pb2

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence

    from google.protobuf.message import Message

    from kagent_apply.model.instance import PreparedMember, PreparedRevision
    from kagent_apply.substrate.calls import RetryBudget
    from kagent_apply.substrate.transport import Transport
    from kagent_render.diagnostics.model import FieldPath


RELEASES: Final = {"ateapi/v0.4": RELEASED}
"""Targets whose revisions the newest generation takes, and the release that names their fields."""

_RENDER_HINT: Final = "render the agent again, and commit it"

_DRIFT_HINT: Final = (
    "see who made it; once nothing runs on it, delete it with `kubectl ate delete actor-template`,"
    " and it is made again from what is committed"
)
_SNAPSHOT_FAILED_HINT: Final = (
    "see the logs of its golden Actor; then render the agent with an image that starts"
)

_PAGE_SIZE: Final = 500
_MAX_PAGES: Final = 1_000
"""ActorTemplates that are asked for at once, and how often."""

_MAX_TEMPLATES: Final = 200_000
"""ActorTemplates of one atespace, however few pages they come in."""

_SERVER_MANAGED_FIELDS: Final = frozenset({"ActorTemplate.metadata", "ActorTemplate.status"})

_SERVER_DEFAULTS: Final[Mapping[str, frozenset[Any]]] = {
    "ContainerWakeupProbe.timeoutSeconds": frozenset({30}),
    "HTTPGetAction.path": frozenset({"/", "/readyz"}),
    "OnResumeConfig.fromData": frozenset({ateapi_pb2.RESUME_SOURCE_COLD_BOOT}),
    "SnapshotConfig.onCommit": frozenset({ateapi_pb2.SNAPSHOT_CONTENT_SCOPE_FULL}),
    "SnapshotConfig.onPause": frozenset({ateapi_pb2.SNAPSHOT_CONTENT_SCOPE_FULL}),
}
"""What servers put where a template says nothing; releases differ (facts 10.1, 10.2)."""

_DEFAULTED_MESSAGES: Final = frozenset({"SnapshotConfig.onResume"})
"""Messages that servers add where a template has none, with what they fill in."""

API_NAME: Final = "Substrate v0.4.0"
"""What messages call the generation, by its last release that is known."""


def committed_template(revision: PreparedRevision, member: PreparedMember) -> ateapi_pb2.ActorTemplate:
    """The ActorTemplate of a member, without anything that is the server's; raises ComputeRefusedError."""
    release = RELEASES.get(revision.target)
    if release is None:
        raise DriverRejectedError(
            f"a revision for `{revision.target}` cannot run on Substrate v0.4.0",
            "render it for `ateapi/v0.4`, or give the address of a Substrate of its generation",
        )
    template = read_template(committed_document(member), release)
    if isinstance(template, list):
        _reject_template(member, f"`{template[0].path}`: {template[0].message}" if template else "it is none")
    identity = (template.metadata.atespace, template.metadata.name)
    if identity != (revision.agent.namespace, member.actor_template):
        _reject_template(member, "it has another name or atespace")
    template.metadata.CopyFrom(ateapi_pb2.ResourceMetadata(atespace=identity[0], name=identity[1]))
    template.ClearField("status")
    return template


def committed_rules(
    rules: Sequence[Mapping[str, Any]], member: PreparedMember
) -> ateapi_pb2.EgressPolicyTemplate:
    """The rules of a member's egress policy; raises ComputeRefusedError."""
    parsed = read_rules(rules)
    if isinstance(parsed, list):
        violation = parsed[0]
        message = f"the egress rules for `{member.actor_template}` cannot be used: `{violation.path}`: {violation.message}"
        raise DriverRejectedError(message, _RENDER_HINT)
    return parsed


def committed_document(member: PreparedMember) -> Mapping[str, Any]:
    """A member's manifest as plain data, of whatever target; raises ComputeRefusedError."""
    try:
        documents = read_yaml(member.manifest)
    except YAMLInvalidError:
        _reject_template(member, "it is no YAML")
    if len(documents) != 1 or not isinstance(documents[0].value, dict):
        _reject_template(member, "it is not one document with fields")
    value: Mapping[str, Any] = documents[0].value
    return value


def _reject_template(member: PreparedMember, reason: str) -> NoReturn:
    raise DriverRejectedError(
        f"the committed ActorTemplate `{member.actor_template}` cannot be used: {reason}", _RENDER_HINT
    )


def ensure_template(
    transport: Transport, matcher: TemplateMatcher, deadline: RetryBudget, before_create: Callable[[], None]
) -> bool:
    """See that an ActorTemplate is there as it is committed; whether it is ready to be used.

    `before` is called before one is made.
    Raises ComputeUnavailableError, and ComputeRefusedError also where the one that is there differs.
    """
    template = matcher.committed
    name = ActorName(template.metadata.atespace, template.metadata.name)
    request = ateapi_pb2.CreateActorTemplateRequest(actor_template=template)
    create = Call("CreateActorTemplate", _describe_template(name), request, ateapi_pb2.ActorTemplate)
    while (live := _get_template(transport, name, deadline)) is None:
        before_create()
        reply = call_once(transport, create, deadline)
        if not isinstance(reply, StatusError):
            return _is_ready(matcher, _validate_template(reply, name), name)
        if reply.code not in AMBIGUOUS_CODES and reply.code != "ALREADY_EXISTS":
            raise to_driver_error(create.method, create.subject, reply, _env_values(template))
        if not deadline.pause():
            raise unconfirmed_error(create.method, create.subject, reply, _env_values(template))
    return _is_ready(matcher, live, name)


def delete_template(transport: Transport, name: ActorName, deadline: RetryBudget) -> None:
    """Delete the ActorTemplate that has the name now, and none that comes after it; gone is fine."""
    uid = ""
    while (live := _get_template(transport, name, deadline)) is not None and uid in {"", live.metadata.uid}:
        uid = live.metadata.uid
        options = ateapi_pb2.DeleteOptions(uid=uid)
        request = ateapi_pb2.DeleteActorTemplateRequest(actor_template=object_ref(name), options=options)
        call = Call("DeleteActorTemplate", _describe_template(name), request, ateapi_pb2.ActorTemplate)
        reply = call_once(transport, call, deadline)
        if not isinstance(reply, StatusError) or reply.code == "NOT_FOUND":
            return
        if reply.code not in AMBIGUOUS_CODES or not deadline.pause():
            raise to_driver_error(call.method, call.subject, reply)


def list_templates(transport: Transport, atespace: str, deadline: RetryBudget) -> tuple[str, ...]:
    """The names of an atespace's ActorTemplates, page by page; raises as reading one does.

    Without all pages there is no answer: a server that gives ever more is refused.
    """
    subject, names, token = f"the ActorTemplates of `{atespace}`", list[str](), ""
    for _ in range(_MAX_PAGES):
        request = ateapi_pb2.ListActorTemplatesRequest(
            atespace=atespace, page_size=_PAGE_SIZE, page_token=token
        )
        call = Call("ListActorTemplates", subject, request, ateapi_pb2.ListActorTemplatesResponse)
        page = read_resource(transport, call, deadline)
        if page is None:
            return ()
        names += [_validate_list_item(template, atespace, subject) for template in page.actor_templates]
        token = page.next_page_token
        if not token:
            return tuple(names)
        if len(names) > _MAX_TEMPLATES:
            break
    raise invalid_response_error(subject, API_NAME)


def _validate_list_item(template: ateapi_pb2.ActorTemplate, atespace: str, subject: str) -> str:
    """The name of one that is of the atespace that was asked about."""
    name = template.metadata.name
    if template.metadata.atespace != atespace or not is_safe_name(name):
        raise invalid_response_error(subject, API_NAME)
    return name


def _is_ready(matcher: TemplateMatcher, live: ateapi_pb2.ActorTemplate, name: ActorName) -> bool:
    if field := matcher.difference(live):
        message = f"{_describe_template(name)} differs from the one that is committed, at `{field}`"
        raise DriverRejectedError(message, _DRIFT_HINT)
    golden = live.status.golden_snapshot_status
    if golden.error_message:
        text = sanitize_text(golden.error_message, _env_values(matcher.committed))
        raise DriverRejectedError(
            f"{_describe_template(name)} cannot be used" + (f": {text}" if text else ""),
            _SNAPSHOT_FAILED_HINT,
        )
    return bool(golden.golden_tag.name)


def _get_template(
    transport: Transport, name: ActorName, deadline: RetryBudget
) -> ateapi_pb2.ActorTemplate | None:
    request = ateapi_pb2.GetActorTemplateRequest(actor_template=object_ref(name))
    live = read_resource(
        transport,
        Call("GetActorTemplate", _describe_template(name), request, ateapi_pb2.ActorTemplate),
        deadline,
    )
    return None if live is None else _validate_template(live, name)


def _validate_template(live: ateapi_pb2.ActorTemplate, name: ActorName) -> ateapi_pb2.ActorTemplate:
    """The ActorTemplate of a reply that is the one that was asked about."""
    metadata = live.metadata
    if (metadata.atespace, metadata.name) != (name.atespace, name.name) or not is_safe_name(metadata.uid):
        raise invalid_response_error(_describe_template(name), API_NAME)
    return live


def _describe_template(name: ActorName) -> str:
    return f"the ActorTemplate `{name.atespace}/{name.name}`"


def _env_values(template: ateapi_pb2.ActorTemplate) -> list[str]:
    """The values of variables, which a server may quote."""
    return [variable.value for container in template.containers for variable in container.env]


@dataclass(slots=True)
class TemplateMatcher:
    """Compares what is live with what is committed, field by field only where it is not as before."""

    committed: ateapi_pb2.ActorTemplate
    _last_match: bytes = field(default=b"", init=False)  # several threads may set it, each to what is right

    def difference(self, live: ateapi_pb2.ActorTemplate) -> str | None:
        """The path of the first field of a live template that is not as committed; None where all are."""
        spec = _serialize_spec(live)
        if spec == self._last_match:
            return None
        found = first_difference(self.committed, live)
        if found is None:
            self._last_match = spec
        return found


def _serialize_spec(live: ateapi_pb2.ActorTemplate) -> bytes:
    """Everything but what is the server's own, fields that are not known here as well."""
    spec = ateapi_pb2.ActorTemplate()
    spec.CopyFrom(live)
    spec.ClearField("metadata")
    spec.ClearField("status")
    return spec.SerializeToString(deterministic=True)


def first_difference(committed: Message, live: Message) -> str | None:
    """The path of the first field that is not as committed, `containers[0].image`; None where all are.

    A field of the live one that is not known here is a difference, since nobody knows what it does.
    """
    found = next(_differences(committed, live, ()), None)
    return None if found is None else format_field(found)


def _differences(committed: Message, live: Message, path: FieldPath) -> Iterator[FieldPath]:
    for field in committed.DESCRIPTOR.fields:
        key = f"{committed.DESCRIPTOR.name}.{field.json_name}"
        if key not in _SERVER_MANAGED_FIELDS:
            yield from _field_differences(committed, live, field, key, (*path, field.json_name))
    unknown = UnknownFieldSet(live)
    for index in range(len(unknown)):
        yield (*path, f"field {unknown[index].field_number}")


def _field_differences(
    committed: Message, live: Message, field: Any, key: str, path: FieldPath
) -> Iterator[FieldPath]:
    expected, actual = getattr(committed, field.name), getattr(live, field.name)
    if field.message_type and field.message_type.GetOptions().map_entry:
        if dict(expected) != dict(actual):
            yield path
    elif field.is_repeated:
        yield from _item_differences(expected, actual, is_message=field.message_type is not None, path=path)
    elif not field.message_type:
        if expected != actual and (expected or actual not in _SERVER_DEFAULTS.get(key, ())):
            yield path
    elif committed.HasField(field.name) != live.HasField(field.name) and key not in _DEFAULTED_MESSAGES:
        yield path
    else:
        yield from _differences(expected, actual, path)


def _item_differences(
    expected: Any, actual: Any, *, is_message: bool, path: FieldPath
) -> Iterator[FieldPath]:
    """Of two lists, whose order counts; of two lengths, only that they differ."""
    if len(expected) != len(actual):
        yield path
        return
    for index, (one, other) in enumerate(zip(expected, actual, strict=True)):
        if is_message:
            yield from _differences(one, other, (*path, index))
        elif one != other:
            yield (*path, index)


def object_ref(name: ActorName) -> ateapi_pb2.ObjectRef:
    """What an actor is addressed by; an ActorTemplate is addressed in the same way."""
    return ateapi_pb2.ObjectRef(atespace=name.atespace, name=name.name)
