"""Decide which instance an A2A request addresses, and whether the caller may use its conversation.

The caller must authenticate, be allowed by the policy, and either own the instance or present a share token.
"""

from __future__ import annotations

import asyncio
from typing import Final

from kagent_apply.conversations.errors import task_not_found
from kagent_apply.model.errors import FieldViolation, Reason
from kagent_apply.model.instance import (
    AgentAddress,
    Instance,
    InstanceName,
    Permission,
    Share,
    State,
    share_digest,
)
from kagent_apply.model.requests import (
    canonical_uuid,
    parse_instance_name,
    validate_id,
    validate_namespace,
    validate_object_name,
)
from kagent_apply.server.auth.model import Verb
from kagent_apply.server.errors import RpcError, RpcFailure, instance_not_found, invalid_argument
from kagent_apply.server.rpc import Incoming, RpcContext, require_valid
from kagent_apply.store.interface import StoreError
from kagent_apply.store.sql import SqlStore

NAMESPACE_HEADER: Final = "x-kagent-agent-instance-namespace"
ID_HEADER: Final = "x-kagent-agent-instance-id"
SHARE_HEADER: Final = "x-share-token"

_SHARE_POLL_SECONDS: Final = 1.0
"""How often a request that uses a share token checks whether another replica has revoked the token."""

_RECHECK_SECONDS: Final = 10.0
"""How often a running request's credentials and permission are checked again."""

_UNKNOWN_CONTEXT: Final = RpcFailure(
    "NOT_FOUND",
    Reason.INSTANCE_NOT_FOUND,
    "you have no conversation with this context ID",
    "omit the context ID to start one; the server chooses its ID",
)
_INVALID_SHARE: Final = RpcFailure(
    "PERMISSION_DENIED",
    Reason.SHARE_NOT_FOUND,
    "the share token was revoked or is not valid for this AgentInstance",
    "ask the instance's creator for a new share",
)
_READ_ONLY_SHARE: Final = RpcFailure(
    "PERMISSION_DENIED",
    Reason.NOT_ALLOWED,
    "the share is read-only",
    "ask the instance's creator for a read-write share",
)


class ConversationAccess:
    """Authorizes A2A requests, and ends a running request if its share token is revoked.

    The constructor must be called on the server's event loop.
    """

    def __init__(self, store: SqlStore) -> None:
        self._store = store
        self._loop = asyncio.get_running_loop()
        self._shared: dict[str, tuple[asyncio.Task[None], set[RpcContext]]] = {}

    async def authorize(
        self,
        call: RpcContext,
        name: InstanceName | AgentAddress,
        verb: Verb,
        context_id: str = "",
        task_id: str = "",
    ) -> Instance:
        """Return the instance that an A2A request is for, if the caller may use `verb` on it.

        Otherwise raise `RpcError` or `ConversationError`. At an agent's address, the request's `context_id`
        or else its `task_id` selects the instance.
        """
        await call.authenticate_async()
        if isinstance(name, AgentAddress):
            if context_id and (violations := list(validate_id("context_id", context_id))):
                raise invalid_argument(violations)
            found = await self.find_conversation(call, name, verb, context_id, task_id)
            if found is None:
                raise RpcError(_UNKNOWN_CONTEXT) if context_id else task_not_found()
            name = found
        caller = call.authorize(verb, name.namespace, name.id)
        if tokens := call.incoming.header_values(SHARE_HEADER):
            await self._check_share(call, ",".join(tokens), name, verb)
        instance = await asyncio.to_thread(self._store.instance, name)
        if instance is None or instance.status.state is State.DELETED:
            raise instance_not_found()
        if not tokens and instance.creator != caller.subject:
            raise instance_not_found()
        call.resources.callback(asyncio.create_task(_recheck(call)).cancel)
        return instance

    def on_revoked(self, share_id: str) -> None:
        """Fail the running requests that use the token of a revoked share. Safe to call from any thread."""
        self._loop.call_soon_threadsafe(self._interrupt, share_id, RpcError(_INVALID_SHARE))

    async def find_conversation(
        self, call: RpcContext, agent: AgentAddress, verb: Verb, context_id: str, task_id: str = ""
    ) -> InstanceName | None:
        """Find an instance of `agent`. Return None if it is unknown, or hidden from the caller."""
        caller = call.authorize(verb, agent.namespace, agent.name)
        if context_id:
            name = InstanceName(agent.namespace, canonical_uuid(context_id))
            found = await asyncio.to_thread(self._store.instance, name)
        else:
            found = await asyncio.to_thread(self._store.find_by_task, canonical_uuid(task_id))
        if found and AgentAddress(found.agent.namespace, found.agent.agent_template) == agent:
            share = await self._find_share(",".join(call.incoming.header_values(SHARE_HEADER)))
            if found.creator == caller.subject or (share and share.instance == found.id):
                return InstanceName(agent.namespace, found.id)
        return None

    async def _find_share(self, token: str) -> Share | None:
        digest = share_digest(token)
        return await asyncio.to_thread(self._store.share, digest) if digest else None

    async def _check_share(self, call: RpcContext, token: str, name: InstanceName, verb: Verb) -> None:
        share = await self._find_share(token)
        if share is None or (share.namespace, share.instance) != (name.namespace, name.id):
            raise RpcError(_INVALID_SHARE)
        call.name = f"{name.id}/shares/{share.id}"
        if verb is not Verb.GET and share.permission is not Permission.READ_WRITE:
            raise RpcError(_READ_ONLY_SHARE)
        if share.id not in self._shared:
            self._shared[share.id] = asyncio.create_task(self._poll(share)), set()
        self._shared[share.id][1].add(call)
        call.resources.callback(self._release, share.id, call)

    def _release(self, share_id: str, call: RpcContext) -> None:
        polling, calls = self._shared[share_id]
        calls.remove(call)
        if not calls:
            polling.cancel()
            del self._shared[share_id]

    async def _poll(self, share: Share) -> None:
        while True:
            await asyncio.sleep(_SHARE_POLL_SECONDS)
            try:
                if await asyncio.to_thread(self._store.share, share.digest) is None:
                    self._interrupt(share.id, RpcError(_INVALID_SHARE))
            except StoreError as error:  # A share that cannot be checked grants nothing.
                self._interrupt(share.id, error)

    def _interrupt(self, share_id: str, error: Exception) -> None:
        if share_id in self._shared:
            for call in self._shared[share_id][1]:
                call.interrupt(error)


async def _recheck(call: RpcContext) -> None:
    """End a request, such as a stream, once its token has expired or its permission was withdrawn."""
    try:
        while True:
            await asyncio.sleep(_RECHECK_SECONDS)
            await asyncio.to_thread(call.check_again)
    except Exception as error:
        call.interrupt(error)


def read_address(incoming: Incoming, tenant: str) -> InstanceName | AgentAddress:
    """Return the instance or agent that an A2A request is for, or raise `RpcError`.

    It comes from the `x-kagent-agent-instance-*` headers or the request's `tenant` field, which is
    `NAMESPACE/ID` or `NAMESPACE/NAME`. If both are present, they must agree.
    """
    namespaces, ids = set(incoming.header_values(NAMESPACE_HEADER)), set(incoming.header_values(ID_HEADER))
    if tenant:
        namespace, _, instance_id = tenant.partition("/")
        namespaces.add(namespace)
        ids.add(instance_id)
    if len(namespaces) != 1 or len(ids) != 1 or "" in ids:
        hint = "use the URL on the agent card, or set `tenant` to `NAMESPACE/NAME` or `NAMESPACE/ID`"
        raise invalid_argument(
            [FieldViolation("tenant", "the request must name exactly one agent or AgentInstance", hint)]
        )
    namespace, name = namespaces.pop(), ids.pop()
    if canonical_uuid(name):
        return require_valid(parse_instance_name(namespace, name))
    violations = [*validate_namespace(namespace), *validate_object_name("tenant", name)]
    return require_valid(violations or AgentAddress(namespace, name))
