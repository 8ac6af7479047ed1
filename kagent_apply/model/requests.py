"""Requests whose fields are all as they should be, with ids in their canonical spelling.

The spellings of a UUID, of which instances, shares, checkpoints and page tokens use one.

Requests as a client sends them, field by field: each becomes a value, or the list of all its faults.

This comes before anyone asks who the caller is, so that it knows of nothing but the request (facts 8.2).

What each field of a request has to be: a fault where it is not.
"""

from __future__ import annotations

import base64
import binascii
import re
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from kagent_apply.model.errors import FieldViolation
from kagent_apply.model.instance import AgentName, InstanceName, Permission
from kagent_render.api.syntax import is_dns_label, is_dns_subdomain, is_label_key, is_label_value

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping


_HYPHENATED_UUID: Final = r"[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}"
_MAX_UUID_LENGTH: Final = len("urn:uuid:") + 36
_PAGE_TOKEN_PATTERN: Final = re.compile("[-0-9A-Za-z_]{1,64}")
"""No longer than any spelling of a UUID is in base64."""

DEFAULT_PAGE_SIZE: Final = 50
"""Items of a page whose limit is 0."""

MAX_PAGE_SIZE: Final = 100
"""The most items of a page."""

MAX_REQUEST_ID_BYTES: Final = 128
"""Bytes of UTF-8."""

MAX_MATCH_LABELS: Final = 32
"""Labels that a list can ask for: each is a part of the question to the store."""

_WHITE_SPACE: Final = (
    "\t\n\v\f\r \x85\xa0\u1680\u2000\u2001\u2002\u2003\u2004\u2005\u2006\u2007\u2008\u2009\u200a"
    "\u2028\u2029\u202f\u205f\u3000"
)
"""Unicode's `White_Space`, as kagent trims it; Python's `strip` takes four control characters more."""

INVALID_PAGE_TOKEN: Final = FieldViolation(
    "page.page_token",
    "`page.page_token` is not one that this server replied with",
    "give the `next_page_token` of the page before, or leave it out for the first page",
)
"""Of a page that no reply had, whatever is listed."""


@dataclass(frozen=True, slots=True)
class CheckpointName:
    """One checkpoint: to get or delete."""

    namespace: str
    id: str


@dataclass(frozen=True, slots=True)
class ShareName:
    """One share: to revoke."""

    namespace: str
    id: str


@dataclass(frozen=True, slots=True)
class Page:
    """At most `limit` items, those with ids after `after`; empty for the first page."""

    limit: int
    after: str


@dataclass(frozen=True, slots=True)
class CreateRequest:
    """A new instance of an agent; the same `request_id` of the same caller means the same instance."""

    agent: AgentName
    request_id: str


@dataclass(frozen=True, slots=True)
class ListInstancesRequest:
    """A page of instances that have all of `match_labels`."""

    namespace: str
    match_labels: Mapping[str, str]
    all_creators: bool
    page: Page


@dataclass(frozen=True, slots=True)
class CreateShareRequest:
    """A new share of an instance."""

    instance: InstanceName
    permission: Permission


@dataclass(frozen=True, slots=True)
class ListSharesRequest:
    """A page of an instance's shares."""

    instance: InstanceName
    page: Page


@dataclass(frozen=True, slots=True)
class CreateCheckpointRequest:
    """A new checkpoint of an instance."""

    instance: InstanceName
    request_id: str


@dataclass(frozen=True, slots=True)
class ListCheckpointsRequest:
    """A page of an instance's checkpoints."""

    instance: InstanceName
    page: Page


@dataclass(frozen=True, slots=True)
class ForkRequest:
    """A new instance out of a checkpoint."""

    checkpoint: CheckpointName
    request_id: str


_UUID_PATTERN: Final = re.compile(
    rf"(?:urn:uuid:)?(?P<plain>{_HYPHENATED_UUID})|\{{(?P<braced>{_HYPHENATED_UUID})\}}|(?P<digits>[0-9a-f]{{32}})",
    re.IGNORECASE | re.ASCII,
)


def canonical_uuid(text: str) -> str:
    """The one spelling that is stored and compared: lower case with hyphens; empty where `text` is no UUID.

    Taken are that of RFC 9562 in either case, after `urn:uuid:` or in braces, and 32 digits without hyphens.
    """
    if len(text) > _MAX_UUID_LENGTH or (match := _UUID_PATTERN.fullmatch(text)) is None:
        return ""
    digits = (match["plain"] or match["braced"] or match["digits"]).replace("-", "").lower()
    return "-".join((digits[:8], digits[8:12], digits[12:16], digits[16:20], digits[20:]))


def encode_page_token(last_id: str) -> str:
    """What says that a list goes on after an id: its text in base64url without padding."""
    return base64.urlsafe_b64encode(last_id.encode()).rstrip(b"=").decode()


def decode_page_token(token: str) -> str:
    """The id that a list goes on after, in its canonical spelling; empty where `token` is none of ours."""
    if not _PAGE_TOKEN_PATTERN.fullmatch(token):
        return ""
    try:
        return canonical_uuid(base64.urlsafe_b64decode(token + "=" * (-len(token) % 4)).decode())
    except (binascii.Error, UnicodeDecodeError):
        return ""


def parse_create(
    namespace: str, harness: str, agent_template: str, request_id: str
) -> CreateRequest | list[FieldViolation]:
    """Of CreateAgentInstance."""
    violations = [
        *validate_namespace(namespace),
        *validate_object_name("harness", harness),
        *validate_object_name("agent_template", agent_template),
        *validate_request_id(request_id),
    ]
    return violations or CreateRequest(AgentName(namespace, harness, agent_template), request_id)


def parse_instance_name(namespace: str, agent_instance_id: str) -> InstanceName | list[FieldViolation]:
    """Of GetAgentInstance, SuspendAgentInstance, ResumeAgentInstance and DeleteAgentInstance."""
    violations = _validate_instance_name(namespace, agent_instance_id)
    return violations or _instance_name(namespace, agent_instance_id)


def parse_list_instances(
    namespace: str, match_labels: Mapping[str, str], *, all_creators: bool, limit: int, token: str
) -> ListInstancesRequest | list[FieldViolation]:
    """Of ListAgentInstances."""
    violations = [
        *validate_namespace(namespace),
        *validate_labels(match_labels),
        *validate_page(limit, token),
    ]
    return violations or ListInstancesRequest(
        namespace, dict(match_labels), all_creators, _parse_page(limit, token)
    )


def parse_create_share(
    namespace: str, agent_instance_id: str, permission: int
) -> CreateShareRequest | list[FieldViolation]:
    """Of CreateAgentInstanceShare, with the permission by its number."""
    violations = [*_validate_instance_name(namespace, agent_instance_id), *validate_permission(permission)]
    if violations:
        return violations
    return CreateShareRequest(_instance_name(namespace, agent_instance_id), Permission(permission))


def parse_list_shares(
    namespace: str, agent_instance_id: str, *, limit: int, token: str
) -> ListSharesRequest | list[FieldViolation]:
    """Of ListAgentInstanceShares."""
    violations = [*_validate_instance_name(namespace, agent_instance_id), *validate_page(limit, token)]
    return violations or ListSharesRequest(
        _instance_name(namespace, agent_instance_id), _parse_page(limit, token)
    )


def parse_share_name(namespace: str, share_id: str) -> ShareName | list[FieldViolation]:
    """Of RevokeAgentInstanceShare."""
    violations = [*validate_namespace(namespace), *validate_id("share_id", share_id)]
    return violations or ShareName(namespace, canonical_uuid(share_id))


def parse_create_checkpoint(
    namespace: str, agent_instance_id: str, request_id: str
) -> CreateCheckpointRequest | list[FieldViolation]:
    """Of CreateCheckpoint."""
    violations = [*_validate_instance_name(namespace, agent_instance_id), *validate_request_id(request_id)]
    return violations or CreateCheckpointRequest(_instance_name(namespace, agent_instance_id), request_id)


def parse_checkpoint_name(namespace: str, checkpoint_id: str) -> CheckpointName | list[FieldViolation]:
    """Of GetCheckpoint and DeleteCheckpoint."""
    violations = _validate_checkpoint_name(namespace, checkpoint_id)
    return violations or CheckpointName(namespace, canonical_uuid(checkpoint_id))


def parse_list_checkpoints(
    namespace: str, agent_instance_id: str, *, limit: int, token: str
) -> ListCheckpointsRequest | list[FieldViolation]:
    """Of ListCheckpoints."""
    violations = [*_validate_instance_name(namespace, agent_instance_id), *validate_page(limit, token)]
    return violations or ListCheckpointsRequest(
        _instance_name(namespace, agent_instance_id), _parse_page(limit, token)
    )


def parse_fork(namespace: str, checkpoint_id: str, request_id: str) -> ForkRequest | list[FieldViolation]:
    """Of ForkAgentInstance."""
    violations = [*_validate_checkpoint_name(namespace, checkpoint_id), *validate_request_id(request_id)]
    return violations or ForkRequest(CheckpointName(namespace, canonical_uuid(checkpoint_id)), request_id)


def _validate_instance_name(namespace: str, agent_instance_id: str) -> list[FieldViolation]:
    return [*validate_namespace(namespace), *validate_id("agent_instance_id", agent_instance_id)]


def _validate_checkpoint_name(namespace: str, checkpoint_id: str) -> list[FieldViolation]:
    return [*validate_namespace(namespace), *validate_id("checkpoint_id", checkpoint_id)]


def _instance_name(namespace: str, agent_instance_id: str) -> InstanceName:
    return InstanceName(namespace, canonical_uuid(agent_instance_id))


def _parse_page(limit: int, token: str) -> Page:
    return Page(limit or DEFAULT_PAGE_SIZE, decode_page_token(token))


def validate_namespace(namespace: str) -> Iterator[FieldViolation]:
    """Unless it is the name of a namespace (RFC 1123 label)."""
    if not namespace:
        yield FieldViolation("namespace", "`namespace` is missing", "name the namespace of the agent")
    elif not is_dns_label(namespace):
        yield FieldViolation(
            "namespace",
            "`namespace` is not the name of a namespace",
            "write at most 63 of `a-z`, `0-9` and `-`, the first and the last no `-`",
        )


def validate_object_name(field: str, name: str) -> Iterator[FieldViolation]:
    """Unless it is the name of an object (RFC 1123 subdomain)."""
    if not name:
        yield FieldViolation(field, f"`{field}` is missing", "give the name of the object in `metadata.name`")
    elif not is_dns_subdomain(name):
        yield FieldViolation(
            field,
            f"`{field}` is not the name of an object",
            "write at most 253 of `a-z`, `0-9`, `-` and `.`, each part with a letter or digit at both ends",
        )


def validate_id(field: str, text: str) -> Iterator[FieldViolation]:
    """Unless it is a UUID in any of its spellings."""
    if not text:
        yield FieldViolation(field, f"`{field}` is missing", "give the id that the server replied with")
    elif not canonical_uuid(text):
        yield FieldViolation(field, f"`{field}` is no UUID", "give the id that the server replied with")


def validate_request_id(request_id: str) -> Iterator[FieldViolation]:
    """Unless it has 1 to 128 bytes, none of them white space at its ends."""
    if not request_id:
        yield _request_id_violation("is missing", "write one, and the same again when you repeat the request")
    elif len(request_id) > MAX_REQUEST_ID_BYTES or len(_encode_utf8(request_id)) > MAX_REQUEST_ID_BYTES:
        yield _request_id_violation("is longer than 128 bytes", "shorten it, or write a UUID")
    elif request_id.strip(_WHITE_SPACE) != request_id:
        yield _request_id_violation("begins or ends with white space", "remove the white space")
    elif "\0" in request_id:  # which PostgreSQL has no text with
        yield _request_id_violation("holds a null character", "remove it")


def validate_labels(labels: Mapping[str, str]) -> Iterator[FieldViolation]:
    """The first label that no instance can have: an error, where a list without an item would look right."""
    if len(labels) > MAX_MATCH_LABELS:
        message = f"`match_labels` has more than {MAX_MATCH_LABELS} labels"
        yield FieldViolation("match_labels", message, "ask for fewer, and choose among what comes back")
        return
    for key in sorted(labels):
        if not is_label_key(key):
            yield _label_violation("a key of `match_labels` cannot be that of a label")
            return
        if not is_label_value(labels[key]):
            yield _label_violation(f"the value of `{key}` in `match_labels` cannot be that of a label")
            return


def validate_page(limit: int, token: str) -> Iterator[FieldViolation]:
    """Unless the limit is from 0 to 100, and the token one that a reply had or empty."""
    if not 0 <= limit <= MAX_PAGE_SIZE:
        yield FieldViolation(
            "page.limit",
            f"`page.limit` is not from 0 to {MAX_PAGE_SIZE}",
            f"write 1 to {MAX_PAGE_SIZE}, or leave it out for {DEFAULT_PAGE_SIZE}",
        )
    if token and not decode_page_token(token):
        yield INVALID_PAGE_TOKEN


def validate_permission(permission: int) -> Iterator[FieldViolation]:
    """Unless it is one of the two."""
    if permission not in {known.value for known in Permission}:
        names = " or ".join(f"`AGENT_INSTANCE_SHARE_PERMISSION_{known.name}`" for known in Permission)
        message = "is unknown" if permission else "is missing"
        yield FieldViolation("permission", f"`permission` {message}", f"write {names}")


def _request_id_violation(message: str, hint: str) -> FieldViolation:
    return FieldViolation("request_id", f"`request_id` {message}", hint)


def _label_violation(message: str) -> FieldViolation:
    hint = "write labels as Kubernetes has them: at most 63 of `A-Z`, `a-z`, `0-9`, `-`, `_` and `.`"
    return FieldViolation("match_labels", message, hint)


def _encode_utf8(text: str) -> bytes:
    return text.encode(errors="surrogatepass")
