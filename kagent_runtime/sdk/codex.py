"""Answer a message with Codex, through openai-codex and the `codex app-server` protocol.

Codex's session files contain absolute paths, so a forked conversation would write to the original's files.
Each message therefore gets an in-memory Codex thread, into which this module loads the saved conversation.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from codex_cli_bin import bundled_codex_path
from openai_codex.client import CodexClient, CodexConfig
from pydantic import RootModel

from kagent_runtime.config import ModelConfig
from kagent_runtime.engine import TurnError
from kagent_runtime.providers import api_key, reason_for_status
from kagent_runtime.replay import PastTurn
from kagent_runtime.sdk.session import INTERRUPTED, Session, ToolResult, cli_environment
from kagent_runtime.tools import legal_name

_BATCH_SECONDS: Final = 5.0
"""How long a tool call waits for the rest of the model's response, which may never arrive."""

_DISABLED_FEATURES: Final = (
    "api_key_model_discovery",
    "apps",
    "browser_use",
    "computer_use",
    "goals",
    "hooks",
    "image_generation",
    "in_app_browser",
    "memories",
    "plugins",
    "shell_snapshot",
    "shell_tool",
    "skill_mcp_dependency_install",
    "skill_search",
    "tool_suggest",
    "unbounded_connection_retries",
    "unified_exec",
    "view_image",
)

_SETTINGS: Final = {
    "agents.enabled": False,
    "analytics.enabled": False,
    "approval_policy": "never",
    "check_for_update_on_startup": False,
    "cli_auth_credentials_store": "ephemeral",
    "include_apps_instructions": False,
    "include_collaboration_mode_instructions": False,
    "include_environment_context": False,
    "include_permissions_instructions": False,
    "model_catalog_json": "models.json",
    "model_reasoning_summary": "none",
    "project_doc_max_bytes": 0,
    "project_root_markers": [],  # do not look for configuration in parent directories
    "sandbox_mode": "read-only",
    "skills.bundled.enabled": False,
    "skills.include_instructions": False,
    "tools.experimental_request_user_input.enabled": False,
    "tools.update_plan.enabled": False,
    "web_search": "disabled",
    **{f"features.{name}": False for name in _DISABLED_FEATURES},
}
"""Entries of config.toml that disable Codex's built-in instructions, tools, sub-agents and telemetry."""

_REASONS: Final = {
    "badRequest": "MODEL_REQUEST_REJECTED",
    "content_filter": "MODEL_REPLY_FILTERED",
    "context_length_exceeded": "MODEL_CONTEXT_EXCEEDED",
    "contextWindowExceeded": "MODEL_CONTEXT_EXCEEDED",
    "max_output_tokens": "MODEL_OUTPUT_LIMIT",
    "modelNotFound": "MODEL_REQUEST_REJECTED",
    "rateLimitExceeded": "MODEL_RATE_LIMITED",
    "unauthorized": "MODEL_AUTHENTICATION_FAILED",
    "usageLimitExceeded": "MODEL_RATE_LIMITED",
}


class _Client(CodexClient):
    """A Codex client that delivers notifications and requests, in order, to an asyncio queue.

    The SDK's own client answers requests on its only reader thread, where a slow tool call would block all
    other messages. This class also bypasses the SDK's handler that approves commands and file changes.
    """

    def __init__(self, config: CodexConfig) -> None:
        super().__init__(config)
        self._loop = asyncio.get_running_loop()
        self._messages: asyncio.Queue[dict[str, Any] | Exception] = asyncio.Queue()

    async def call(self, method: str, params: dict[str, Any]) -> Any:
        return (await asyncio.to_thread(self.request, method, params, response_model=RootModel[Any])).root

    async def receive(self) -> dict[str, Any]:
        message = await self._messages.get()
        if isinstance(message, Exception):
            raise message
        return message

    def respond(self, request: dict[str, Any], **response: Any) -> None:
        self._write_message({"id": request["id"], **response})

    def close(self) -> None:
        if self._proc and self._proc.stdin:
            with contextlib.suppress(BrokenPipeError):  # The SDK would then leave a killed process unreaped.
                self._proc.stdin.close()
        super().close()

    def _read_message(self) -> dict[str, Any]:
        try:
            while "method" in (message := super()._read_message()):
                self._loop.call_soon_threadsafe(self._messages.put_nowait, message)
        except Exception as error:
            self._loop.call_soon_threadsafe(self._messages.put_nowait, error)
            raise
        return message


class CodexSession(Session):
    """One run of Codex. Each entry of `history` is an input item in the format of OpenAI's Responses API."""

    program = "Codex"

    async def converse(self, prompt: str | None, home: Path) -> None:
        """Run Codex until the model has answered or `should_stop` is true."""
        client = _Client(_configure(self.config.model, home))
        reader = _TurnReader(self, client)
        try:
            client.start()
            await asyncio.to_thread(client.initialize)
            thread = {"threadId": await self._start_thread(client)}
            if self.history.entries:
                await client.call("thread/inject_items", {**thread, "items": self.history.entries})
            message = [] if prompt is None else [{"type": "text", "text": prompt}]
            output = self.config.output  # Codex always asks the provider to enforce a schema strictly
            schema = output.json_schema if output and output.strict else None
            await client.call("turn/start", {**thread, "input": message, "outputSchema": schema})
            await reader.read()
        finally:
            reader.close()
            await asyncio.shield(asyncio.to_thread(client.close))

    def replace_result(self, call_id: str, result: ToolResult) -> None:
        """Overwrite a `function_call_output` item."""
        for item in reversed(self.history.entries):
            if item["type"] == "function_call_output" and item["call_id"] == call_id:
                item["output"] = result.text
                return

    def is_prompt(self, entry: Mapping[str, Any]) -> bool:
        """Return whether an input item is a message from the user."""
        return entry.get("role") == "user"

    @staticmethod
    def add_past_turn(past: PastTurn, entries: list[dict[str, Any]]) -> None:
        """Append a turn as input items."""
        prompt = [{"type": "input_text", "text": past.prompt}]
        entries.append({"type": "message", "role": "user", "content": prompt})
        for call in past.calls:
            function = {"name": legal_name(call.name), "arguments": json.dumps(call.arguments)}
            entries.append({"type": "function_call", "call_id": call.id, **function})
            entries.append({"type": "function_call_output", "call_id": call.id, "output": call.result})
        if past.reply:
            reply = [{"type": "output_text", "text": past.reply}]
            entries.append({"type": "message", "role": "assistant", "content": reply})

    async def _start_thread(self, client: _Client) -> str:
        params = {
            "ephemeral": True,
            "environments": [],  # no access to this machine's files or commands
            "experimentalRawEvents": True,
            "baseInstructions": self.config.instruction,
            "dynamicTools": [
                {
                    "type": "function",
                    "name": name,
                    "description": tool.description,
                    "inputSchema": tool.schema,
                }
                for name, tool in self.tools.items()
            ],
        }
        return str((await client.call("thread/start", params))["thread"]["id"])


class _TurnReader:
    """Handles Codex's messages during one turn: records the conversation and answers tool calls.

    Tool calls are collected until the model's response is complete and then run together, so that the user
    is asked for all approvals at once.
    """

    def __init__(self, session: CodexSession, client: _Client) -> None:
        self._session = session
        self._client = client
        self._entries = session.history.entries
        self._streaming = False
        self._partial_text = ""
        self._calls: dict[str, dict[str, Any]] = {}  # made by the model but not started, by call ID
        self._requests: list[dict[str, Any]] = []  # Codex's unanswered requests for tool results
        self._results: dict[str, ToolResult] = {}

    async def read(self) -> None:
        while (await self._client.receive())["method"] != "turn/started":
            pass  # Codex first repeats the saved conversation
        while not self._session.should_stop:
            try:
                async with asyncio.timeout(_BATCH_SECONDS if self._requests else None):
                    message = await self._client.receive()
            except TimeoutError:
                await self._answer_requests()
                continue
            if message["method"] == "turn/completed":
                if error := message["params"]["turn"].get("error"):
                    raise self._explain(error)
                return
            self._handle(message)
            if self._requests and not self._streaming:
                await self._answer_requests()

    def close(self) -> None:
        """Record the text of an interrupted response, which the next message may refer to."""
        while self._entries and self._entries[-1]["type"] == "reasoning":
            self._entries.pop()  # OpenAI rejects reasoning without the item that it led to
        if self._partial_text:
            content = [{"type": "output_text", "text": self._partial_text}]
            self._entries.append({"type": "message", "role": "assistant", "content": content})

    def _handle(self, message: dict[str, Any]) -> None:
        match message:
            case {"method": "item/agentMessage/delta", "params": {"delta": text}}:
                self._start_response()
                self._session.write(text)
                self._partial_text += text
            case {"method": "rawResponseItem/completed", "params": {"item": item}}:
                self._record(item)
            case {"method": "rawResponse/completed" | "error"}:
                self._streaming, self._partial_text = False, ""
            case {"method": "thread/tokenUsage/updated", "params": {"tokenUsage": {"last": used}}}:
                self._session.usage.add(
                    self._session.config.model.model,
                    used["inputTokens"],
                    used["outputTokens"],
                    reasoning=used["reasoningOutputTokens"],
                    cached=used["cachedInputTokens"],
                )
            case {"method": "item/tool/call"}:
                self._requests.append(message)
            case {"id": _}:  # any other request, such as one for permission to run a command
                self._client.respond(message, error={"code": -32601, "message": "not allowed"})

    def _start_response(self) -> None:
        if not self._streaming:
            self._streaming = True
            self._session.start_response()

    def _record(self, item: dict[str, Any]) -> None:
        item.pop("internal_chat_message_metadata_passthrough", None)
        match item:
            case {"type": "function_call", "call_id": call_id}:
                self._start_response()
                self._calls[call_id] = item
            case {"type": "function_call_output", "call_id": call_id}:
                if self._calls.pop(call_id, None) is None:
                    return  # `_run` has recorded the result already
            case {"role": "assistant", "content": content}:
                self._start_response()
                if not self._partial_text:  # some servers send a message without streaming it
                    self._session.write("".join(part.get("text", "") for part in content))
                self._partial_text = ""
        self._entries.append(item)

    async def _answer_requests(self) -> None:
        calls, self._calls = self._calls, {}
        self._entries += [
            {"type": "function_call_output", "call_id": call_id, "output": INTERRUPTED.text}
            for call_id in calls
        ]
        await asyncio.gather(*map(self._run, calls.values()))
        while self._requests and not self._session.should_stop:
            request = self._requests.pop()
            result = self._results[request["params"]["callId"]]
            content = [{"type": "inputText", "text": result.text}]
            self._client.respond(request, result={"contentItems": content, "success": not result.failed})

    async def _run(self, call: dict[str, Any]) -> None:
        arguments = None
        with contextlib.suppress(ValueError):
            arguments = json.loads(call["arguments"])
        result = await self._session.call_tool(call["call_id"], call["name"], arguments)
        self._results[call["call_id"]] = result
        self._session.replace_result(call["call_id"], result)
        self._session.save()

    def _explain(self, error: dict[str, Any]) -> TurnError:
        kind, status, detail = error.get("codexErrorInfo"), 0, error["message"]
        if reason := detail.partition("Incomplete response returned, reason: ")[2]:
            kind, detail = reason, ""
        elif isinstance(kind, dict):
            status = next(iter(kind.values())).get("httpStatusCode") or 0
        elif detail.startswith("{"):  # Codex reports an HTTP 400 response as just its body
            status = 400
            with contextlib.suppress(ValueError, LookupError, TypeError):
                body = json.loads(detail)["error"]
                detail, kind = body["message"], body.get("code")
        return self._session.model_error(_REASONS.get(str(kind)) or reason_for_status(status), status, detail)


def _configure(model: ModelConfig, home: Path) -> CodexConfig:
    """Write Codex's configuration files into `home`, and return the settings for starting Codex there."""
    variables = {**cli_environment(home), "CODEX_HOME": str(home)}
    provider: dict[str, object] = {f'http_headers."{name}"': value for name, value in model.headers.items()}
    if model.type == "bedrock":
        name = "amazon-bedrock"
        provider["aws.region"] = model.region
    else:
        name = "kagent"  # Codex does not allow its built-in `openai` provider to be changed
        variables["OPENAI_API_KEY"] = api_key(model, "OPENAI_API_KEY")
        provider |= {
            "name": name,
            "base_url": model.base_url or "https://api.openai.com/v1",
            "env_key": "OPENAI_API_KEY",
            "env_http_headers.OpenAI-Organization": "OPENAI_ORGANIZATION",
            "request_max_retries": 0,
            "stream_max_retries": 2,
        }
    settings = {**_SETTINGS, "model": model.model, "model_provider": name}
    settings |= {f"model_providers.{name}.{key}": value for key, value in provider.items()}
    if model.reasoning_effort:
        settings["model_reasoning_effort"] = model.reasoning_effort
    # JSON's strings, integers and booleans are also valid in TOML.
    lines = (f"{key} = {json.dumps(value, ensure_ascii=False)}\n" for key, value in settings.items())
    (home / "config.toml").write_text("".join(lines), encoding="utf-8")
    (home / "models.json").write_text(json.dumps({"models": [_catalog_entry(model)]}))
    command = (str(bundled_codex_path()), "app-server", "--strict-config")
    return CodexConfig(launch_args_override=command, cwd=str(home), env=variables)


def _catalog_entry(model: ModelConfig) -> dict[str, Any]:
    """Describe a model as text-only, with no built-in tools.

    Codex gives shell and file-editing tools to the models in its built-in catalog, so we supply our own.
    The entry has no `context_window`, so Codex never summarizes the conversation.
    """
    efforts = [model.reasoning_effort] if model.reasoning_effort else []
    return {
        "slug": model.model,
        "display_name": model.model,
        "supported_reasoning_levels": [{"effort": effort, "description": effort} for effort in efforts],
        "shell_type": "disabled",
        "visibility": "hide",
        "supported_in_api": True,
        "priority": 0,
        "base_instructions": "",
        "support_verbosity": False,
        "truncation_policy": {"mode": "tokens", "limit": 1_000_000},
        "input_modalities": ["text"],
        "experimental_supported_tools": [],
    }
