"""A scripted model server for Anthropic's Messages API that records its requests."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from tests.servers import Request, serving


@dataclass(frozen=True)
class ToolUse:
    name: str
    input: Mapping[str, Any] = field(default_factory=dict)


Reply = str | ToolUse


Replies = Mapping[str, Sequence[Reply]]
"""Maps the start of an agent's prompt to its replies, one per request."""
Script = Callable[["ModelRequest"], Reply]


@dataclass(frozen=True)
class ModelRequest:
    """A recorded request. Header names are lowercase."""

    path: str
    headers: Mapping[str, str]
    body: Mapping[str, Any]

    @property
    def system(self) -> str:
        system = self.body.get("system", "")
        return system if isinstance(system, str) else "\n".join(block["text"] for block in system)

    @property
    def prompt(self) -> str:
        """The last system block, which starts with the agent's prompt."""
        return str(self.body["system"][-1]["text"])

    @property
    def tools(self) -> list[str]:
        return [tool["name"] for tool in self.body.get("tools", ())]

    @property
    def results(self) -> list[Mapping[str, Any]]:
        return [
            block
            for message in self.body["messages"]
            if isinstance(message["content"], list)
            for block in message["content"]
            if block["type"] == "tool_result"
        ]

    @property
    def conversation(self) -> str:
        return "\n".join(_texts(self.body["messages"]))


@dataclass
class ModelServer:
    url: str
    requests: list[ModelRequest] = field(default_factory=list)

    def of(self, start: str) -> list[ModelRequest]:
        """Return the requests from the agent whose prompt begins with `start`."""
        return [model_request for model_request in self.requests if model_request.prompt.startswith(start)]


def by_agent(lines: Replies) -> Script:
    """Return a script that plays each agent's replies in order and repeats the last one."""

    def play(model_request: ModelRequest) -> Reply:
        (conversation,) = (
            conversation for start, conversation in lines.items() if model_request.prompt.startswith(start)
        )
        return conversation[min(len(model_request.results), len(conversation) - 1)]

    return play


def _texts(messages: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    for message in messages:
        content = message["content"]
        blocks = [{"type": "text", "text": content}] if isinstance(content, str) else content
        yield from (block["text"] for block in blocks if block["type"] == "text")


@contextlib.contextmanager
def serving_model(script: Script) -> Iterator[ModelServer]:

    def answer(request: Request) -> None:
        if request.command != "POST" or "/v1/messages" not in request.path:
            request.reply(status=404)
            return
        headers = {name.lower(): value for name, value in request.headers.items()}
        model_request = ModelRequest(request.path, headers, json.loads(request.body))
        model.requests.append(model_request)
        events = _events(script(model_request), str(model_request.body["model"]))
        request.reply(b"".join(events), Content_Type="text/event-stream")

    with serving(answer) as server:
        model = ModelServer(server.url)
        yield model


def is_tool_error(model_request: ModelRequest, index: int) -> bool:
    return model_request.results[index].get("is_error") is True


def _events(reply: Reply, model: str) -> Iterator[bytes]:
    usage = {"input_tokens": 1, "output_tokens": 1}
    start = {"id": "msg_1", "type": "message", "role": "assistant", "model": model, "content": []}
    yield _event("message_start", message={**start, "usage": usage, "stop_reason": None})
    block, delta = _block(reply)
    yield _event("content_block_start", index=0, content_block=block)
    yield _event("content_block_delta", index=0, delta=delta)
    yield _event("content_block_stop", index=0)
    reason = "tool_use" if isinstance(reply, ToolUse) else "end_turn"
    yield _event("message_delta", delta={"stop_reason": reason, "stop_sequence": None}, usage=usage)
    yield _event("message_stop")


def _block(reply: Reply) -> tuple[dict[str, Any], dict[str, Any]]:
    if isinstance(reply, str):
        return {"type": "text", "text": ""}, {"type": "text_delta", "text": reply}
    call = {"type": "tool_use", "id": f"toolu_{id(reply)}", "name": reply.name, "input": {}}
    return call, {"type": "input_json_delta", "partial_json": json.dumps(reply.input)}


def _event(kind: str, **content: Any) -> bytes:
    return f"event: {kind}\ndata: {json.dumps({'type': kind, **content})}\n\n".encode()
