"""A scripted model server for OpenAI's Chat Completions API."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from tests.servers import Request, serving

Call = tuple[str, Mapping[str, Any]]
"""A tool name and its arguments."""


@dataclass(frozen=True)
class ModelRequest:
    instruction: str
    user: str
    tools: tuple[str, ...]
    tool_results: tuple[str, ...]
    body: Mapping[str, Any]
    headers: Mapping[str, str]


@dataclass
class ChatModel:
    """A running server. `script` maps an agent's instruction to the tool calls that it should make."""

    script: Mapping[str, Sequence[Call]]
    url: str = ""
    requests: list[ModelRequest] = field(default_factory=list)

    def of(self, instruction: str) -> list[ModelRequest]:
        """Return the requests from the agent with this instruction."""
        return [model_request for model_request in self.requests if model_request.instruction == instruction]

    def answer(self, request: Request) -> None:
        """Make the next scripted tool call, or echo the tool results if no calls remain."""
        model_request = _parse_request(request)
        self.requests.append(model_request)
        calls = self.script.get(model_request.instruction, ())
        step = len(model_request.tool_results)
        message = _call(calls[step], step) if step < len(calls) else {"content": _final_reply(model_request)}
        choice = {"index": 0, "finish_reason": "tool_calls" if step < len(calls) else "stop"}
        if model_request.body.get("stream"):
            _reply_stream(request, choice, message)
        else:
            answered = {**choice, "message": {"role": "assistant", "content": None, **message}}
            body = json.dumps(_completion("chat.completion", answered))
            request.reply(body.encode(), Content_Type="application/json")


@contextlib.contextmanager
def serving_chat_model(script: Mapping[str, Sequence[Call]]) -> Iterator[ChatModel]:
    model = ChatModel(script)
    with serving(model.answer) as server:
        model.url = f"{server.url}/v1"
        yield model


def _parse_request(request: Request) -> ModelRequest:
    body = json.loads(request.body)
    texts: dict[str, list[str]] = {"system": [], "user": [], "assistant": [], "tool": []}
    for message in body["messages"]:
        texts[message["role"]].append(str(message.get("content")))
    tools = [tool["function"]["name"] for tool in body.get("tools", ())]
    headers = {name.lower(): value for name, value in request.headers.items()}
    system = "\n".join(texts["system"]).split("\n")[0]
    return ModelRequest(system, texts["user"][0], tuple(tools), tuple(texts["tool"]), body, headers)


def _final_reply(model_request: ModelRequest) -> str:
    return (
        f"{model_request.instruction} <{model_request.user}> heard: {' | '.join(model_request.tool_results)}"
    )


def _call(call: Call, step: int) -> dict[str, Any]:
    name, arguments = call
    function = {"name": name, "arguments": json.dumps(arguments)}
    return {"tool_calls": [{"index": 0, "id": f"call-{step}", "type": "function", "function": function}]}


def _completion(kind: str, choice: Mapping[str, Any]) -> dict[str, Any]:
    return {"id": "1", "object": kind, "created": 0, "model": "scripted", "choices": [choice]}


def _reply_stream(request: Request, choice: Mapping[str, Any], message: Mapping[str, Any]) -> None:
    """Stream a tool call as one chunk, or text as two."""
    head, colon, rest = str(message.get("content", "")).partition(":")
    deltas = [{"content": head + colon}, {"content": rest}] if colon else [message]
    pieces = [{**choice, "finish_reason": None, "delta": delta} for delta in deltas]
    ends = [*pieces, {**choice, "delta": {}}]
    chunks = [json.dumps(_completion("chat.completion.chunk", end)) for end in ends]
    body = "".join(f"data: {chunk}\n\n" for chunk in (*chunks, "[DONE]"))
    request.reply(body.encode(), Content_Type="text/event-stream")
