"""Convert between the JSON-RPC documents of A2A 0.3 and the messages of A2A 1.0, with a2a-sdk's converters.

Some agent frameworks still call `message/send` where A2A 1.0 has `SendMessage`. The HTTP listener converts
such a request on the way in and its result on the way out, so the handlers know only A2A 1.0.

See https://a2a-protocol.org/v0.3.0/specification/.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final, NamedTuple

from a2a.compat.v0_3 import conversions, types
from a2a.types.a2a_pb2 import AgentCard, SendMessageResponse, StreamResponse, Task
from google.protobuf.json_format import MessageToDict
from google.protobuf.message import Message
from pydantic import BaseModel

from kagent_runtime.protocol import is_waiting, is_whole_artifact


class Method(NamedTuple):
    """A method of A2A 0.3: the name of its successor, its request's type, and the converter of that type."""

    name: str
    request: type[BaseModel]
    convert: Callable[[Any], Message]


METHODS: Final = {
    "message/send": Method("SendMessage", types.SendMessageRequest, conversions.to_core_send_message_request),
    "message/stream": Method(
        "SendStreamingMessage", types.SendStreamingMessageRequest, conversions.to_core_send_message_request
    ),
    "tasks/get": Method("GetTask", types.GetTaskRequest, conversions.to_core_get_task_request),
    "tasks/cancel": Method("CancelTask", types.CancelTaskRequest, conversions.to_core_cancel_task_request),
    "tasks/resubscribe": Method(
        "SubscribeToTask", types.TaskResubscriptionRequest, conversions.to_core_subscribe_to_task_request
    ),
    "agent/getAuthenticatedExtendedCard": Method(
        "GetExtendedAgentCard",
        types.GetAuthenticatedExtendedCardRequest,
        conversions.to_core_get_extended_agent_card_request,
    ),
}

_RESULTS: Final[dict[type[Message], Callable[[Any], BaseModel]]] = {
    AgentCard: conversions.to_compat_agent_card,
    SendMessageResponse: lambda response: conversions.to_compat_task(response.task),
    StreamResponse: lambda event: conversions.to_compat_stream_response(event).result,
    Task: conversions.to_compat_task,
}


def encode_result(message: Any) -> dict[str, Any]:
    """Return the `result` of the JSON-RPC response that carries a handler's reply or event."""
    result = _RESULTS[type(message)](message)
    # `final` marks the end of the stream, but a2a-sdk sets it only at the end of the task.
    if isinstance(result, types.TaskStatusUpdateEvent) and is_waiting(message):
        result.final = True
    return result.model_dump(mode="json", by_alias=True, exclude_none=True)


def encode_card(card: AgentCard) -> dict[str, Any]:
    """Return a card with the fields of both versions. a2a-sdk's helper for this imports its whole server."""
    new, old = MessageToDict(card), encode_result(card)
    old["capabilities"].update(new["capabilities"])
    for name in card.security_schemes:
        old["securitySchemes"][name].update(new["securitySchemes"][name])
    return new | old


def is_omitted(event: Any) -> bool:
    """Return whether an event is only a piece of the reply. CrewAI would add it to the whole reply."""
    return event.HasField("artifact_update") and not is_whole_artifact(event)
