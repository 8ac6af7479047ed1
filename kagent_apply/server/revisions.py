"""The handlers of RevisionService."""

from __future__ import annotations

import base64
import binascii
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from kagent_apply.api.gitops.v1alpha1 import revisions_pb2 as api
from kagent_apply.api.v1alpha1.common_pb2 import PageRequest, PageResponse
from kagent_apply.model.errors import FieldViolation
from kagent_apply.model.instance import State
from kagent_apply.model.requests import (
    DEFAULT_PAGE_SIZE,
    INVALID_PAGE_TOKEN,
    parse_instance_name,
    validate_namespace,
    validate_page,
)
from kagent_apply.revisions.status import PairStatus
from kagent_apply.server.auth.model import Verb
from kagent_apply.server.errors import instance_not_found
from kagent_apply.server.rpc import Dependencies, RpcContext, RpcMethod, require_valid, unary_method

PairKey = tuple[str, ...]
"""The sort key of a pair: namespace, Harness and AgentTemplate."""

_KEY_PARTS: Final = 3
_MAX_TOKEN_CHARS: Final = 1_024


@dataclass(frozen=True, slots=True)
class RevisionHandlers:
    """Implements the RPCs that list revisions and move instances to them."""

    dependencies: Dependencies

    def methods(self) -> tuple[RpcMethod, ...]:
        """Return each RevisionService RPC with its handler, for registration with the gRPC listener."""
        return (
            unary_method(api.ListRevisionsRequest, self.list),
            unary_method(api.ListActorTemplatesInUseRequest, self.in_use),
            unary_method(api.ListNamespacesRequest, self.namespaces),
            unary_method(api.UpdateInstanceRequest, self.update, waits=True),
        )

    def list(self, request: api.ListRevisionsRequest, call: RpcContext) -> api.ListRevisionsResponse:
        """Return a page of pairs with their revisions.

        If the request names no namespace, include every namespace that the caller may list.
        """
        violations = [
            *(validate_namespace(request.namespace) if request.namespace else ()),
            *_validate_pair_page(request.page),
        ]
        checked = require_valid(violations or request)
        limit, after = checked.page.limit or DEFAULT_PAGE_SIZE, _decode_page_token(checked.page.page_token)
        visible = self._visible_pairs(checked.namespace, call)
        found = [pair for pair in visible if after is None or _sort_key(pair) > after]
        next_token = _encode_page_token(found[limit - 1]) if len(found) > limit else ""
        return api.ListRevisionsResponse(
            pairs=[_pair_message(pair) for pair in found[:limit]],
            page=PageResponse(next_page_token=next_token),
            problem=self.dependencies.revisions.problem()
            if visible or self._may_see_ref_problem(checked.namespace, call)
            else "",
        )

    def in_use(
        self, request: api.ListActorTemplatesInUseRequest, call: RpcContext
    ) -> api.ListActorTemplatesInUseResponse:
        """Return the names of the ActorTemplates that a namespace's instances use, whoever created them."""
        namespace = require_valid([*validate_namespace(request.namespace)] or request).namespace
        call.authorize(Verb.LIST, namespace)  # No `all-creators` needed: owners are not revealed.
        names = self.dependencies.store.actor_templates().get(namespace, ())
        return api.ListActorTemplatesInUseResponse(actor_templates=sorted(names))

    def namespaces(self, _request: api.ListNamespacesRequest, call: RpcContext) -> api.ListNamespacesResponse:
        """Return the namespaces that have instances and that the caller may list.

        A namespace is included even if its agents have since been removed from Git.
        """
        call.authenticate_for(Verb.LIST)
        names = sorted(self.dependencies.store.actor_templates())
        return api.ListNamespacesResponse(namespaces=[it for it in names if call.is_allowed(Verb.LIST, it)])

    def update(self, request: api.UpdateInstanceRequest, call: RpcContext) -> api.UpdateInstanceResponse:
        """Move an instance to its agent's current revision, or only check that it can be moved."""
        name = require_valid(parse_instance_name(request.namespace, request.agent_instance_id))
        creator, operations = call.authorize_instance(Verb.UPDATE, name), self.dependencies.operations
        before = self.dependencies.store.instance(name)
        if before is None or before.creator != creator or before.status.state is State.DELETED:
            raise instance_not_found()
        after = (
            operations.plan_update(before)
            if request.dry_run
            else operations.update(creator, name, call.timeout())
        )
        return api.UpdateInstanceResponse(previous_revision=before.revision, revision=after.revision)

    def _may_see_ref_problem(self, namespace: str, call: RpcContext) -> bool:
        """Return whether to show Git errors to a caller whose request matched no pairs.

        Git errors reveal the repository's location, so they require the `list` permission. If the request
        names a namespace, that permission was already checked. Otherwise the caller must have it for all
        namespaces.
        """
        return bool(namespace) or call.is_allowed(Verb.LIST, "")  # Only a `*` rule matches "".

    def _visible_pairs(self, namespace: str, call: RpcContext) -> Sequence[PairStatus]:
        if namespace:
            call.authorize(Verb.LIST, namespace)
            return self.dependencies.revisions.pairs(namespace)
        pairs = self.dependencies.revisions.pairs()
        call.authenticate_for(Verb.LIST)  # Authenticate even if there are no pairs.
        visible = {
            name for name in {pair.agent.namespace for pair in pairs} if call.is_allowed(Verb.LIST, name)
        }
        return [pair for pair in pairs if pair.agent.namespace in visible]


def _pair_message(pair: PairStatus) -> api.Pair:
    return api.Pair(
        namespace=pair.agent.namespace,
        harness=pair.agent.harness,
        agent_template=pair.agent.agent_template,
        serving=pair.serving,
        committed=pair.committed,
        commit=pair.commit,
        problem=pair.problem,
    )


def _sort_key(pair: PairStatus) -> PairKey:
    return (pair.agent.namespace, pair.agent.harness, pair.agent.agent_template)


def _encode_page_token(last: PairStatus) -> str:
    return base64.urlsafe_b64encode("/".join(_sort_key(last)).encode()).rstrip(b"=").decode()


def _decode_page_token(token: str) -> PairKey | None:
    """Return the key of the previous page's last pair, or None if the token is invalid."""
    if not token or len(token) > _MAX_TOKEN_CHARS:
        return None
    try:
        text = base64.b64decode(token + "=" * (-len(token) % 4), altchars=b"-_", validate=True).decode()
    except (binascii.Error, ValueError):
        return None
    names = tuple(text.split("/"))
    return names if len(names) == _KEY_PARTS else None


def _validate_pair_page(page: PageRequest) -> Iterator[FieldViolation]:
    yield from validate_page(page.limit, "")
    if page.page_token and _decode_page_token(page.page_token) is None:
        yield INVALID_PAGE_TOKEN
