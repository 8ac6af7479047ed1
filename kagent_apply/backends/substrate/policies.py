"""Write an actor's egress policy, which lists the hosts that it may reach, and verify the stored copy."""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from typing import Final

from google.protobuf.message import Message

from kagent_apply.backends.channels import StatusError, Transport
from kagent_apply.backends.driver import ActorName, ObservedActor
from kagent_apply.backends.substrate.actors import describe_actor, require_actor
from kagent_apply.backends.substrate.calls import (
    RetryBudget,
    build_call,
    call_once,
    object_ref,
    pause_before_read_back,
    read_resource,
)
from kagent_apply.model.errors import DriverRejectedError
from kagent_render.common.urls import DEFAULT_PORTS
from kagent_render.revision.messages import ateapi_v1_pb2

POLICY_NAME: Final = "default"
"""Substrate allows one egress policy per actor, always with this name."""

_ACTOR_GONE_CODES: Final = frozenset({"NOT_FOUND", "FAILED_PRECONDITION"})
"""The gRPC statuses that may mean that the actor no longer exists."""


def write_policy(
    transport: Transport,
    actor: ObservedActor,
    rules: ateapi_v1_pb2.EgressPolicyTemplate,
    deadline: RetryBudget,
) -> ObservedActor:
    """Create or update an actor's egress policy until it matches `rules`. Return the actor as last seen.

    The policy RPCs take only a name, which a new actor could reuse, so the actor's UID is checked before and
    after a write. A policy that already matches needs no such check, because Substrate deletes a policy
    together with its actor:
    https://github.com/agent-substrate/substrate/blob/v1.1.0/cmd/ateapi/internal/store/atepg/migrations/000001_initial.sql#L34-L43
    Nothing is changed in that case, and the reply to the next resume says whether the actor is still ours.

    Raises:
        ActorGoneError: The policy had to be written, but the actor is missing, replaced or being deleted.
    """
    name = actor.name
    request = ateapi_v1_pb2.GetActorEgressPolicyRequest(actor=object_ref(name), name=POLICY_NAME)
    read = partial(read_resource, transport, build_call(describe_actor(name), request), deadline)
    find = partial(require_actor, transport, actor, deadline)
    # This read guards against a policy that somebody has edited, and against a new actor that has none yet.
    # Every wake comes here, and nearly always finds the right policy. A refused write would cost a backoff.
    current: ateapi_v1_pb2.EgressPolicy | None = read()
    if current is not None and _has_rules(current, rules):
        return actor

    find()  # Someone else's actor must not get these rules, which inject our credentials.
    while current is None or not _has_rules(current, rules):
        call = build_call(describe_actor(name), _policy_request(name, rules, current))
        reply = call_once(transport, call, deadline)
        if not isinstance(reply, StatusError):
            _verify_policy(reply, rules, name)
            break
        if reply.code in _ACTOR_GONE_CODES:
            find()
        pause_before_read_back(call, reply, deadline, conflicts={"ALREADY_EXISTS", "NOT_FOUND"})
        current = read()  # The write may have taken effect although its reply was lost.
    return find()  # The reply to a write does not say which actor got the policy.


def _has_rules(current: ateapi_v1_pb2.EgressPolicy, rules: ateapi_v1_pb2.EgressPolicyTemplate) -> bool:
    return current.rules == rules.rules or rule_set(current.rules) == rule_set(rules.rules)


def _policy_request(
    name: ActorName, rules: ateapi_v1_pb2.EgressPolicyTemplate, current: ateapi_v1_pb2.EgressPolicy | None
) -> Message:
    """Build a request that creates an egress policy, or updates `current` if it has not changed since."""
    metadata = ateapi_v1_pb2.ResourceMetadata(atespace=name.atespace, name=POLICY_NAME)
    policy = ateapi_v1_pb2.EgressPolicy(metadata=metadata, rules=rules.rules)
    if current is None:
        return ateapi_v1_pb2.CreateActorEgressPolicyRequest(actor=object_ref(name), egress_policy=policy)
    policy.metadata.uid, policy.metadata.version = current.metadata.uid, current.metadata.version
    return ateapi_v1_pb2.UpdateActorEgressPolicyRequest(actor=object_ref(name), egress_policy=policy)


def _verify_policy(
    stored: ateapi_v1_pb2.EgressPolicy, rules: ateapi_v1_pb2.EgressPolicyTemplate, name: ActorName
) -> None:
    stored.DiscardUnknownFields()  # We have just written this policy, so they are a newer server's defaults.
    if not _has_rules(stored, rules):
        message = f"Substrate's egress policy for {describe_actor(name)} differs from the committed one"
        raise DriverRejectedError(message, "check that the render target matches the Substrate release")


def rule_set(rules: Iterable[ateapi_v1_pb2.EgressRule]) -> frozenset[bytes]:
    """Convert egress rules to a set, so that equivalent lists of rules compare equal.

    The order of the rules is ignored, and an omitted port equals the default port. Protobuf fields that this
    client does not know are kept, and so count as differences.
    """
    return frozenset(_normalize_rule(rule).SerializeToString(deterministic=True) for rule in rules)


def _normalize_rule(rule: ateapi_v1_pb2.EgressRule) -> ateapi_v1_pb2.EgressRule:
    """Return a copy of an egress rule with default ports, lowercase header names and sorted lists."""
    normalized = ateapi_v1_pb2.EgressRule()
    normalized.CopyFrom(rule)
    for field, part in normalized.ListFields():
        part.hostnames.sort()
        part.ports.numbers.sort()
        if field.name not in DEFAULT_PORTS:
            continue
        if not part.ports.numbers and not part.ports.HasField("all"):
            part.ports.numbers.append(DEFAULT_PORTS[field.name])
        for header in part.effects.replace_headers:
            header.header = header.header.lower()
        part.effects.replace_headers.sort(key=lambda header: header.header)
        if not part.effects.ByteSize():
            part.ClearField("effects")  # An empty field must equal an unset one.
    return normalized
