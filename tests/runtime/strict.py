"""A model provider that enforces the request rules of seven APIs, and an MCP server that has sessions.

The rules are those that the providers document or name in their errors. No hosted model has confirmed them.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import re
import struct
import uuid
import zlib
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
from jsonschema import Draft202012Validator, SchemaError

from kagent_local.conformance import model as scripted
from kagent_local.conformance.model import Call, ModelRequest, Raw
from kagent_runtime.models.requests import PROBE
from tests.runtime.actors import Caller, running
from tests.servers import Request, serving

APIS = ("chat", "responses", "anthropic", "gemini", "bedrock", "azure", "mistral")
CLIS = {"claude": "anthropic", "codex": "responses"}
"""The other engines, with the API of each. `World.run` accepts them in place of an API."""
ON_CLIS = [pytest.param(engine, marks=[pytest.mark.process, pytest.mark.long]) for engine in CLIS]
"""Parameters that repeat a test on those engines. Their own tests, in `test_sdk_engines.py`, always run."""
_TOO_LARGE = {
    "chat": "request (2100 tokens) exceeds the available context size (2048 tokens), try increasing it",
    "responses": "Your input exceeds the context window of this model.",
    "anthropic": "prompt is too long: 2100 tokens > 2048 maximum",
    "gemini": "The input token count (2100) exceeds the maximum number of tokens allowed (2048).",
    "bedrock": "Input is too long for requested model.",
}
_STREAM_ERRORS = {
    "chat": 'data: {"error": {"message": "Overloaded", "type": "server_error"}}',
    "responses": 'event: error\ndata: {"type": "error", "code": "server_error", "message": "Overloaded"}',
    "anthropic": 'event: error\ndata: {"type": "error", "error": {"type": "overloaded_error"}}',
    "gemini": 'data: {"error": {"code": 503, "message": "Overloaded", "status": "UNAVAILABLE"}}',
}
_FILE_KEYS = {"image_url", "file", "file_data", "source", "inlineData", "image", "document"}
_ENDINGS = {
    "length": ("length", "max_output_tokens", "max_tokens", "MAX_TOKENS", "max_tokens"),
    "filter": ("content_filter", "content_filter", "refusal", "SAFETY", "content_filtered"),
}


@dataclass(frozen=True)
class Ends:
    """A response that does not end normally. `how` is `length`, `filter`, `error` or `disconnect`."""

    how: str
    items: Sequence[str | Call] = ()


Answer = str | Call | Sequence[str | Call] | Ends | Raw


@dataclass
class Prompt:
    """A request of any API.

    Attributes:
        parts: Each `user`, `assistant`, `call` and `result` in order, as (kind, text, call ID).
        tools: The description and input schema of each tool, by name.
        tasks: The `task` argument of each call, by call ID.
        thoughts: How many blocks of sealed reasoning the request has.
    """

    body: dict[str, Any]
    endpoint: str
    system: str = ""
    thoughts: int = 0
    tasks: dict[str, str] = field(default_factory=dict)
    parts: list[tuple[str, str, str]] = field(default_factory=list)
    tools: dict[str, tuple[str, dict[str, Any]]] = field(default_factory=dict)

    def texts(self, *kinds: str) -> list[str]:
        return [text for kind, text, _ in self.parts if kind in kinds]

    @property
    def text(self) -> str:
        """The latest user message."""
        return self.texts("user")[-1]

    @property
    def results(self) -> list[str]:
        """The tool results with which the request ends."""
        start = max(index for index, (kind, _, _) in enumerate(self.parts) if kind != "result")
        return [text for _, text, _ in self.parts[start + 1 :]]

    @property
    def is_summary(self) -> bool:
        return self.text.startswith("Summarize")

    @property
    def is_probe(self) -> bool:
        """Whether this is one of the runtime's experiments, which end with a trivial message."""
        return self.text == PROBE

    @property
    def seal(self) -> str:
        """The signature of reasoning that follows the parts so far, at this endpoint."""
        context = [self.endpoint, self.body.get("model"), self.system, self.tools, self.parts]
        return hashlib.sha256(json.dumps(context).encode()).hexdigest()


def _parse_tools(api: str, body: dict[str, Any]) -> dict[str, tuple[str, dict[str, Any]]]:
    listed = body.get("toolConfig", {}).get("tools") or body.get("tools") or []
    if api == "gemini" and listed:
        listed = listed[0]["functionDeclarations"]
    tools = {}
    for tool in listed:
        if "cachePoint" in tool:
            continue
        function = tool.get("function") or tool.get("toolSpec") or tool
        assert api != "bedrock" or function.get("description", "none").strip(), "blank description"
        assert function["name"] not in tools, "tool names must be unique"
        assert not function.get("strict"), "strict mode does not support these schemas"
        [schema] = (value for key, value in function.items() if re.match("parameters|input_?[sS]chema", key))
        tools[function["name"]] = function.get("description", ""), schema.get("json", schema)
    return tools


def _parse(api: str, path: str, body: dict[str, Any]) -> Prompt:
    system = body.get("system") or body.get("instructions") or body.get("systemInstruction")
    prompt = Prompt(body, path, json.dumps(system), tools=_parse_tools(api, body))
    for index, message in enumerate(body.get("messages") or body.get("input") or body["contents"]):
        if message.get("role") in ("system", "developer"):
            assert index == 0 or api == "responses", "a system message must come first"
            continue
        content = message.get("content") or message.get("parts") or []
        blocks = [{"text": content}] if isinstance(content, str) else content
        if message.get("role") in (None, "tool"):
            blocks = [message]
        blocks = [*blocks, *message.get("tool_calls", ())]
        assert blocks, "a message must not be empty"
        if api == "chat" and message.get("role") == "user":  # A template joins the texts around files.
            blocks = [{"text": "".join(block.get("text", "") for block in blocks)}]
        for block in blocks:
            _read_block(prompt, message.get("role", ""), block)
    return prompt


def _read_block(prompt: Prompt, role: str, block: dict[str, Any]) -> None:
    match block:
        case (
            {"signature": seal}
            | {"encrypted_content": seal}
            | {"reasoningContent": {"reasoningText": {"signature": seal}}}
        ):
            assert seal == prompt.seal, "reasoning from another prefix or endpoint"
            prompt.thoughts += 1
        case {"text": str(text)} if text.startswith("<system-reminder>"):
            pass  # Claude Code's own note
        case _ if block.keys() & _FILE_KEYS:
            assert role == "user", "only a user's message can have files"
        case _:
            prompt.parts.append(_parse_block(prompt, role, block))


def _parse_block(prompt: Prompt, role: str, block: dict[str, Any]) -> tuple[str, str, str]:
    match block:
        case (
            {"id": call_id, "function": {"name": name, "arguments": arguments}}
            | {"call_id": call_id, "name": name, "arguments": arguments}
            | {"id": call_id, "name": name, "input": arguments}
            | {"functionCall": {"id": call_id, "name": name, "args": arguments}}
            | {"toolUse": {"toolUseId": call_id, "name": name, "input": arguments}}
        ):
            assert re.fullmatch(r"[A-Za-z_][\w-]{0,63}", name, re.ASCII), "invalid name in a call"
            pattern = "[A-Za-z0-9]{9}" if "mistral" in prompt.endpoint else r"[\w-]{1,64}"
            assert re.fullmatch(pattern, call_id), "invalid call ID"
            arguments = json.loads(arguments) if isinstance(arguments, str) else arguments
            assert isinstance(arguments, dict), "arguments must be an object"
            prompt.tasks[call_id] = arguments.get("task", "")
            return "call", name, call_id
        case (
            {"tool_call_id": call_id, "content": result}
            | {"call_id": call_id, "output": result}
            | {"tool_use_id": call_id, "content": result}
            | {"functionResponse": {"id": call_id, "response": result}}
            | {"toolResult": {"toolUseId": call_id, "content": result}}
        ):
            result = "".join(part.get("text", "") for part in result) if isinstance(result, list) else result
            assert str(result).strip(), "a result must not be blank"
            return "result", result if isinstance(result, str) else json.dumps(result), call_id
    assert block["text"].strip(), "text must not be blank"
    return "user" if role == "user" else "assistant", block["text"], ""


def _check_tools(api: str, prompt: Prompt) -> None:
    for name, (_, schema) in prompt.tools.items():
        assert re.fullmatch(r"[A-Za-z_][\w-]{0,63}", name, re.ASCII), "invalid tool name"
        assert schema["type"] == "object", "a schema must be an object"
        assert not schema.keys() & {"anyOf", "oneOf", "allOf", "not", "enum"}, "invalid top-level keyword"
        arrays = (field for field in schema["properties"].values() if field.get("type") == "array")
        assert all("items" in array for array in arrays), "an array needs `items`"
        if api in ("anthropic", "bedrock"):
            Draft202012Validator.check_schema(schema)
            assert all(re.fullmatch(r"[\w.-]{1,64}", key, re.ASCII) for key in schema["properties"]), (
                "invalid argument name"
            )
    assert list(prompt.tools) == sorted(prompt.tools), "tools must have a stable order, for the prompt cache"
    assert prompt.tools or not prompt.tasks, "a history with calls needs a tool definition"


def _check_order(api: str, prompt: Prompt) -> None:
    kinds = "".join(kind[0] for kind, _, _ in prompt.parts)
    if api == "anthropic" and kinds.endswith("a") and prompt.body["messages"][-1]["role"] == "user":
        kinds += "u"  # Claude Code's own note, which asks the model to go on after a broken stream
    # Chat templates, such as Mistral's on vLLM, require a reply before each later user message.
    turns = "(u(a*c[ac]*r+)*a+)*u(a*c[ac]*r+)*" if api == "chat" else "u.*(?<=[ur])"
    assert re.fullmatch(turns, kinds), f"invalid order of messages: {kinds}"
    seen, waiting = set(), list[str]()
    for kind, _, call_id in prompt.parts:
        if kind == "call":
            assert call_id not in seen, "call IDs must be unique"
            seen.add(call_id)
            waiting.append(call_id)
        elif kind == "result":
            assert [call_id] == waiting[:1], "results must be in the order of their calls"
            waiting.remove(call_id)
        assert not (waiting and kind == "user"), "each call needs a result"
    assert not waiting, "each call needs a result"


def _gemini_events(items: Sequence[str | Call]) -> Iterator[str]:
    def chunk(parts: list[Any], **end: str) -> str:
        return f"data: {json.dumps({'candidates': [{'content': {'role': 'model', 'parts': parts}, **end}]})}"

    for item in items:
        yield chunk(
            [
                {"text": item}
                if isinstance(item, str)
                else {"functionCall": {"name": item.name, "args": item.arguments}}
            ]
        )
    yield chunk([{"text": ""}], finishReason="STOP")


def _aws_stream(events: list[tuple[str, dict[str, Any]]]) -> Raw:
    stream = b""
    for kind, event in events:
        fields = {b":event-type": kind.encode(), b":message-type": b"event"}
        headers = b"".join(
            bytes([len(name)]) + name + struct.pack(">BH", 7, len(value)) + value
            for name, value in fields.items()
        )
        body = headers + json.dumps(event).encode()
        prelude = struct.pack(">II", len(body) + 16, len(headers))
        frame = prelude + zlib.crc32(prelude).to_bytes(4) + body
        stream += frame + zlib.crc32(frame).to_bytes(4)
    return Raw(200, stream, "application/vnd.amazon.eventstream")


def _bedrock_events(answer: Ends, seal: str) -> Iterator[tuple[str, dict[str, Any]]]:
    yield "messageStart", {"role": "assistant"}
    if seal:
        for delta in ({"text": "Hm."}, {"signature": seal}):
            yield "contentBlockDelta", {"contentBlockIndex": 0, "delta": {"reasoningContent": delta}}
    for index, item in enumerate(answer.items, 1):
        place = {"contentBlockIndex": index}
        if isinstance(item, Call):
            yield (
                "contentBlockStart",
                {**place, "start": {"toolUse": {"toolUseId": uuid.uuid4().hex, "name": item.name}}},
            )
            yield "contentBlockDelta", {**place, "delta": {"toolUse": {"input": json.dumps(item.arguments)}}}
        else:
            yield "contentBlockDelta", {**place, "delta": {"text": item}}
        yield "contentBlockStop", place
    if answer.how not in ("error", "disconnect"):
        yield "messageStop", {"stopReason": _ENDINGS[answer.how][-1] if answer.how else "end_turn"}


def _add_reasoning(api: str, events: list[str], seal: str) -> list[str]:
    """Start a response of the Responses or Messages API with sealed reasoning."""
    event = scripted._event
    if api == "responses":
        item = {"type": "reasoning", "id": f"rs_{seal[:20]}", "summary": [], "encrypted_content": seal}
        thought = [
            event(f"response.output_item.{step}", output_index=0, item=item) for step in ("added", "done")
        ]
    else:
        thought = [
            event(
                "content_block_start",
                index=0,
                content_block={"type": "thinking", "thinking": "", "signature": ""},
            ),
            event("content_block_delta", index=0, delta={"type": "thinking_delta", "thinking": "Hm."}),
            event("content_block_delta", index=0, delta={"type": "signature_delta", "signature": seal}),
            event("content_block_stop", index=0),
        ]
    later = [
        re.sub(r'("(?:output_)?index": )(\d+)', lambda found: f"{found[1]}{int(found[2]) + 1}", text)
        for text in events[1:]
    ]
    return [events[0], *thought, *later]


def encode_answer(api: str, answer: Answer, seal: str = "") -> Raw:
    if isinstance(answer, Raw):
        return answer
    if not isinstance(answer, Ends):
        answer = Ends("", [answer] if isinstance(answer, str | Call) else answer)
    if api == "bedrock":
        return _aws_stream(list(_bedrock_events(answer, seal)))
    encode = _gemini_events if api == "gemini" else getattr(scripted, f"_{api}_events")
    events = list(encode(answer.items))
    if seal and answer.items and api in ("responses", "anthropic"):
        events = _add_reasoning(api, events, seal)
    if answer.how in _ENDINGS:
        reason = _ENDINGS[answer.how][APIS.index(api)]
        details = f'"status": "incomplete", "incomplete_details": {{"reason": "{reason}"}}'
        last = "\n\n".join(events[-2:]).replace("response.completed", "response.incomplete")
        last = last.replace('"status": "completed"', details)
        events[-2:] = [re.sub(r'((finish_reason|stop_reason|finishReason)": ")\w+', rf"\g<1>{reason}", last)]
    elif answer.how:
        del events[-2 if api in ("chat", "anthropic") else -1 :]
        events += [_STREAM_ERRORS[api]] if answer.how == "error" else []
    return Raw(200, "".join(f"{event}\n\n" for event in events), "text/event-stream")


def error(status: int, message: str = "No luck.") -> Raw:
    return Raw(
        status,
        json.dumps({"error": {"code": status, "type": "error", "message": message}, "message": message}),
    )


def obey(prompt: Prompt) -> Answer:
    """Call the tools that a message lists as `NAME:TASK`, then repeat their results."""
    if prompt.results or prompt.is_summary or ":" not in prompt.text:
        return " ".join(prompt.results)[:2000] or "Hi"
    words = prompt.text.rpartition("\n")[2].split()
    return [Call(name, {"task": task}) for name, _, task in (word.partition(":") for word in words)]


class Provider:
    """Answers with `script`, unless a request breaks a rule or has more than `window` characters.

    Attributes:
        overflow: The response to a request that is too large, in place of the provider's own.
        overflows: How many requests were too large.
    """

    def __init__(self) -> None:
        self.overflow: Raw | None = None
        self.overflows = 0
        self.script: Callable[[Prompt], Answer] = obey
        self.window = 1 << 30
        self.prompts: list[Prompt] = []
        self.violations: list[str] = []

    def __call__(self, request: ModelRequest) -> Raw:
        endings = {
            "completions": "chat",
            "responses": "responses",
            "messages": "anthropic",
            "converse-stream": "bedrock",
        }
        api = endings.get(request.path.partition("?")[0].rpartition("/")[2], "gemini")
        try:
            prompt = _parse(api, request.path, request.body)
            _check_tools(api, prompt)
            _check_order(api, prompt)
        except (AssertionError, LookupError, ValueError, SchemaError) as violation:
            self.violations.append(f"{violation!r} in {json.dumps(request.body)[:3000]}")
            return error(400, "Invalid request.")
        if (
            "/deployments/" in request.path
            and prompt.tools
            and request.body.get("reasoning_effort") != "none"
        ):
            return error(400, "Function tools with reasoning_effort are not supported for this model.")
        if len(json.dumps(request.body)) > self.window:
            self.overflows += 1
            return self.overflow or error(400, _TOO_LARGE[api])
        self.prompts.append(prompt)
        reply = encode_answer(api, self.script(prompt), prompt.seal)
        if "mistral" in request.path:
            return Raw(
                reply.status, re.sub(r"call_(\w{9})\w{23}", r"\1", str(reply.body)), reply.content_type
            )
        return reply


@dataclass
class SessionServer:
    """An MCP server of protocol version 2025-06-18. The MCP SDK's own server would not use sessions.

    `run` gets a call's task and returns its text, its whole result, or None if it has responded itself.

    Attributes:
        calls: The session, tool and task of each call.
        failing_lists: How many of the next `tools/list` requests get a 503.
        can_change_tools: Whether it declares `listChanged`. It refuses the stream for announcements.
        unknown_status: The HTTP status for a session that it does not know.
    """

    url: str = ""
    tools: dict[str, dict[str, Any]] = field(default_factory=lambda: {"read": {}, "delete": {}})
    run: Callable[[str, Request], str | dict[str, Any] | None] = lambda task, _: f"did {task}"
    sessions: set[str] = field(default_factory=set)
    calls: list[tuple[str, str, str]] = field(default_factory=list)
    is_down: bool = False
    failing_lists: int = 0
    can_change_tools: bool = False
    unknown_status: int = 404
    cursor: str = ""

    @property
    def tasks(self) -> list[str]:
        return [task for _, _, task in self.calls]

    def __call__(self, request: Request) -> None:
        if request.command == "DELETE" and not self.is_down:
            self.sessions.discard(request.headers["mcp-session-id"])
            return request.reply()
        if self.is_down or request.command != "POST":
            return request.reply(status=503 if self.is_down else 405)
        message, session = json.loads(request.body), request.headers["mcp-session-id"]
        result: Any
        if message.get("method") == "initialize":
            self.sessions.add(session := uuid.uuid4().hex)
            info = {"name": "test", "version": "1"}
            tools = {"listChanged": True} if self.can_change_tools else {}
            result = {"protocolVersion": "2025-06-18", "capabilities": {"tools": tools}, "serverInfo": info}
        elif session not in self.sessions:
            return request.reply(status=self.unknown_status if session else 400)
        elif "id" not in message:
            return request.reply(status=202)
        elif message["method"] == "tools/call":
            task = message["params"]["arguments"].get("task", "")
            self.calls.append((session, message["params"]["name"], task))
            if (result := self.run(task, request)) is None:
                return None
            result = {"content": [{"type": "text", "text": result}]} if isinstance(result, str) else result
        elif self.failing_lists:
            self.failing_lists -= 1
            return request.reply(status=503)
        else:
            default = {"inputSchema": {"type": "object"}}
            result = {"tools": [{"name": name, **default, **tool} for name, tool in self.tools.items()]}
            result["nextCursor"] = self.cursor
        body = json.dumps({"jsonrpc": "2.0", "id": message["id"], "result": result}).encode()
        return request.reply(body, Content_Type="application/json", Mcp_Session_Id=session)


@contextlib.contextmanager
def session_server() -> Iterator[SessionServer]:
    server = SessionServer()
    with serving(server) as served:
        server.url = f"{served.url}/mcp"
        yield server


@dataclass
class World:
    """A provider and an MCP server, for an agent with the Shared agent `helper`. `delete` needs approval."""

    provider: Provider
    server: SessionServer
    origin: str

    @property
    def last(self) -> Prompt:
        return self.provider.prompts[-1]

    def model(self, api: str = "chat", name: str = "test") -> dict[str, str]:
        known = {"bedrock": f"us.anthropic.claude-sonnet-5-5-{name}", "azure": "gpt-6.1-terra"}
        return {
            "chat": {"type": "openai", "base_url": f"{self.origin}/v1"},
            "responses": {"type": "openai", "base_url": f"{self.origin}/v1", "api_format": "responses"},
            "anthropic": {"type": "anthropic", "base_url": self.origin},
            "gemini": {"type": "gemini", "base_url": self.origin},
            "bedrock": {"type": "bedrock", "region": "us-east-1", "base_url": self.origin},
            "azure": {
                "type": "azure_openai",
                "key_variable": "AZURE_OPENAI_API_KEY",
                "endpoint": self.origin,
                "api_version": "2024-10-21",
                "deployment": name,
            },
            "mistral": {"type": "mistral", "base_url": f"{self.origin}/mistral"},
        }[CLIS.get(api, api)] | {"model": known.get(api, name)}

    def run(
        self, data: Path, api: str = "chat", **settings: Any
    ) -> contextlib.AbstractContextManager[Caller]:
        """Start an actor. `settings` replaces keys of the main agent's configuration."""
        everything = {"name": "cluster", "params": {"url": self.server.url}}
        tools = [everything, {**everything, "tools": ["delete"], "require_approval": True}]
        agent = {"model": self.model(api), "instruction": "Help.", "http_tools": tools}
        config = {**agent, "name": "main", "sub_agents": [{**agent, "name": "helper"}], **settings}
        config["engine"] = api if api in CLIS else "python"
        keys = dict.fromkeys(["AZURE_OPENAI_API_KEY", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"], "none")
        return running({"KAGENT_CONFIG_JSON": json.dumps(config), **keys}, data)


@contextlib.contextmanager
def open_world() -> Iterator[World]:
    """Serve a world, and fail at the end if a request broke a provider's rules."""
    provider = Provider()
    with scripted.scripted_model(provider) as model, session_server() as server:
        yield World(provider, server, model.origin)
    assert not provider.violations, provider.violations[0]
