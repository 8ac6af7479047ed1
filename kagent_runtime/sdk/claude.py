"""Answer a message with Claude Code, through claude-agent-sdk."""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
import os
from collections.abc import Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final, cast
from uuid import uuid4

from claude_agent_sdk import (
    ClaudeAgentOptions,
    ClaudeSDKClient,
    HookMatcher,
    ResultMessage,
    SessionStore,
    StreamEvent,
)
from mcp import types
from mcp.server import Server

from kagent_runtime.config import ModelConfig
from kagent_runtime.engine import TurnError, redact
from kagent_runtime.providers import api_key, reason_for_status
from kagent_runtime.replay import PastTurn
from kagent_runtime.sdk.session import Session, ToolResult, cli_environment
from kagent_runtime.tools import legal_name

_SERVER: Final = "kagent"
_CONTINUE: Final = "<system-reminder>The user has decided on the tool calls. Continue.</system-reminder>"
"""Replaces the user message that Claude Code adds when it resumes a turn."""

_STOP_SECONDS: Final = 5.0
_INCOMPLETE: Final = {"max_tokens": "MODEL_OUTPUT_LIMIT", "refusal": "MODEL_REPLY_FILTERED"}

_SETTINGS: Final = {
    "CLAUDE_AGENT_SDK_MCP_NO_PREFIX": "1",  # show the model `search` instead of `mcp__kagent__search`
    "CLAUDE_CODE_ATTRIBUTION_HEADER": "0",
    "CLAUDE_CODE_DISABLE_ATTACHMENTS": "1",
    "CLAUDE_CODE_DISABLE_AUTO_MEMORY": "1",
    "CLAUDE_CODE_DISABLE_BACKGROUND_TASKS": "1",
    "CLAUDE_CODE_DISABLE_CLAUDE_MDS": "1",
    "CLAUDE_CODE_DISABLE_CURRENT_DATE": "1",
    "CLAUDE_CODE_DISABLE_ENVIRONMENT_INFO": "1",
    "CLAUDE_CODE_DISABLE_LEGACY_MODEL_REMAP": "1",  # do not replace older models with newer ones
    "CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC": "1",
    "CLAUDE_CODE_DISABLE_NONSTREAMING_FALLBACK": "1",
    "CLAUDE_CODE_EAGER_FLUSH": "1",
    "CLAUDE_CODE_MAX_MCP_DESCRIPTION_LENGTH": "100000",  # the description of `load_skill` lists all skills
    "CLAUDE_CODE_MAX_RETRIES": "2",
    "CLAUDE_CODE_NO_MODEL_FALLBACK": "1",
    "CLAUDE_CODE_SDK_MCP_TOOL_IDLE_TIMEOUT": "86400000",  # milliseconds; each tool has its own timeout
    "DISABLE_COMPACT": "1",
    "ENABLE_TOOL_SEARCH": "false",  # list tools directly instead of behind a search tool
}

_logger = logging.getLogger(__name__)


class ClaudeSession(Session):
    """One run of Claude Code. Each entry of `history` is a line of Claude Code's transcript file."""

    program = "Claude Code"
    _stop_reason = ""

    async def converse(self, prompt: str | None, home: Path) -> None:
        """Run Claude Code until the model has answered or `should_stop` is true."""
        options = self._options(home)
        if prompt is None:
            options.env |= {
                "CLAUDE_CODE_RESUME_INTERRUPTED_TURN": "1",
                "CLAUDE_CODE_RESUME_PROMPT": _CONTINUE,
            }
        async with ClaudeSDKClient(options) as client:
            try:
                if prompt is not None:
                    await client.query(prompt)
                result = await self._read_turn(client)
            except BaseException:
                await _interrupt(client)
                raise
        used = result.usage or {}
        cached = used.get("cache_read_input_tokens", 0)
        sent = used.get("input_tokens", 0) + used.get("cache_creation_input_tokens", 0) + cached
        self.usage.add(self.config.model.model, sent, used.get("output_tokens", 0), cached=cached)
        if result.is_error and not self.should_stop:
            raise self._explain(result)

    def replace_result(self, call_id: str, result: ToolResult) -> None:
        """Overwrite a `tool_result` block in the transcript."""
        for entry in reversed(self.history.entries):
            content = entry.get("message", {}).get("content")
            for block in content if isinstance(content, list) else ():
                if block.get("tool_use_id") == call_id:
                    block.update(content=result.text, is_error=result.failed)
                    entry.pop("toolUseResult", None)  # a second copy of the old result
                    return

    def is_prompt(self, entry: Mapping[str, Any]) -> bool:
        """Return whether a line of the transcript is a message from the user."""
        return entry["type"] == "user" and isinstance(entry["message"]["content"], str)

    @staticmethod
    def add_past_turn(past: PastTurn, entries: list[dict[str, Any]]) -> None:
        """Append a turn as lines of a transcript."""
        _append_line(entries, "user", past.prompt)
        for call in past.calls:
            use = {"id": call.id, "name": legal_name(call.name), "input": call.arguments}
            result = {"tool_use_id": call.id, "content": call.result, "is_error": call.failed}
            _append_line(entries, "assistant", [{"type": "tool_use", **use}])
            _append_line(entries, "user", [{"type": "tool_result", **result}])
        if past.reply:
            _append_line(entries, "assistant", [{"type": "text", "text": past.reply}])

    def _options(self, home: Path) -> ClaudeAgentOptions:
        prompt_file = home / "prompt.txt"  # other users of the machine could read a command-line argument
        prompt_file.write_text(self.config.instruction, encoding="utf-8")
        server = Server(_SERVER, on_list_tools=self._list_tools, on_call_tool=self._call_tool)
        hooks: Any = {  # the SDK's types omit PostToolBatch
            "PreToolUse": [HookMatcher(hooks=[self._allow_tool])],
            "PostToolBatch": [HookMatcher(hooks=[self._after_tools])],
        }
        return ClaudeAgentOptions(
            model=self.config.model.model,
            system_prompt={"type": "file", "path": str(prompt_file)},
            extra_args={"system-prompt-snapshot": "off"},  # otherwise an update keeps the old prompt
            tools=[],
            mcp_servers={_SERVER: {"type": "sdk", "name": _SERVER, "instance": server}},
            strict_mcp_config=True,
            setting_sources=[],
            permission_mode="dontAsk",
            hooks=hooks,
            verbatim_prompts=True,  # otherwise `/clear` runs a command and `@/proc/self/environ` reads a file
            include_partial_messages=True,
            max_buffer_size=64 << 20,
            resume=next((each["sessionId"] for each in self.history.entries if "sessionId" in each), None),
            session_store=cast(SessionStore, _TranscriptStore(self)),  # its other methods are optional
            session_store_flush="eager",
            cwd=home,
            env={
                **cli_environment(home),
                **_SETTINGS,
                **_model_variables(self.config.model),
                "CLAUDE_CONFIG_DIR": str(home),
            },
            stderr=lambda line: _logger.warning("Claude Code: %s", line),
        )

    async def _read_turn(self, client: ClaudeSDKClient) -> ResultMessage:
        async for message in client.receive_response():
            match message:
                case StreamEvent(event={"type": "message_start"}):
                    self.start_response()
                    self._stop_reason = ""
                case StreamEvent(event={"delta": {"stop_reason": reason}}):
                    self._stop_reason = reason
                case StreamEvent(event={"delta": {"type": "text_delta", "text": text}}):
                    self.write(text)
                case ResultMessage():
                    return message
        raise EOFError("it exited without a result")

    async def _list_tools(self, _context: object, _params: object) -> types.ListToolsResult:
        meta = {"anthropic/maxResultSizeChars": 500_000}
        return types.ListToolsResult(
            tools=[
                types.Tool(name=name, description=tool.description, input_schema=tool.schema, _meta=meta)
                for name, tool in self.tools.items()
            ]
        )

    async def _call_tool(self, _context: object, params: types.CallToolRequestParams) -> types.CallToolResult:
        call_id = cast(dict[str, str], params.meta)["claudecode/toolUseId"]
        result = await self.call_tool(call_id, params.name, params.arguments or {})
        return types.CallToolResult(content=[types.TextContent(text=result.text)], is_error=result.failed)

    async def _allow_tool(self, call: Any, *_: object) -> Any:
        decision = "allow" if call["tool_name"] in self.tools else "deny"
        return {"hookSpecificOutput": {"hookEventName": "PreToolUse", "permissionDecision": decision}}

    async def _after_tools(self, *_: object) -> Any:
        return {"continue_": not self.should_stop}

    def _explain(self, result: ResultMessage) -> TurnError:
        detail = result.result or "; ".join(result.errors or ())
        status = result.api_error_status or 0
        too_long = result.terminal_reason in ("prompt_too_long", "blocking_limit")
        reason = "MODEL_CONTEXT_EXCEEDED" if too_long else reason_for_status(status)
        if not status and self._stop_reason in _INCOMPLETE:
            return self.model_error(_INCOMPLETE[self._stop_reason], 0, "")
        return self.model_error(reason, status, detail)


class _TranscriptStore:
    """Saves the transcript in the actor's data directory. Claude Code deletes its own copy after 30 days."""

    def __init__(self, session: Session) -> None:
        self._session = session

    async def load(self, _key: object) -> list[Any]:
        return self._session.history.entries

    async def append(self, _key: object, entries: list[Any]) -> None:
        for entry in entries:
            if entry.get("attachment", {}).get("type") == "hook_stopped_continuation":
                entry["attachment"]["type"] = "hook_cancelled"  # a type that is not sent to the model
                entry.pop("rendered", None)
            if entry.get("isApiErrorMessage") or "error" in entry:  # a provider's error can quote the API key
                entry.update(json.loads(redact(json.dumps(entry))))
        self._session.history.entries += entries
        self._session.save()


def _append_line(entries: list[dict[str, Any]], role: str, content: object) -> None:
    """Add a message to a transcript. Claude Code follows `parentUuid` back from the newest line."""
    parent = next((entry for entry in reversed(entries) if "uuid" in entry), {})
    line_id = str(uuid4())
    entries.append(
        {
            "type": role,
            "uuid": line_id,
            "parentUuid": parent.get("uuid"),
            "sessionId": parent.get("sessionId", line_id),
            "timestamp": datetime.now(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z"),
            "message": {"id": line_id, "role": role, "content": content},
        }
    )


async def _interrupt(client: ClaudeSDKClient) -> None:
    """Stop the turn, and wait for Claude Code to add the partial reply to the transcript."""
    with contextlib.suppress(Exception):  # Claude Code may have exited already
        async with asyncio.timeout(_STOP_SECONDS):
            await client.interrupt()
            async for _ in client.receive_response():
                pass


def _model_variables(model: ModelConfig) -> dict[str, str]:
    """Return the environment variables that select a model's provider, endpoint and options."""
    if model.type == "bedrock":
        variables = {"CLAUDE_CODE_USE_BEDROCK": "1", "AWS_REGION": model.region}
    elif model.type == "gemini_anthropic":
        variables = {
            "CLAUDE_CODE_USE_VERTEX": "1",
            "ANTHROPIC_VERTEX_PROJECT_ID": os.environ["GOOGLE_CLOUD_PROJECT"],
            "CLOUD_ML_REGION": os.environ["GOOGLE_CLOUD_LOCATION"],
        }
    else:
        variables = {
            "ANTHROPIC_API_KEY": api_key(model, "ANTHROPIC_API_KEY"),
            "ANTHROPIC_BASE_URL": model.base_url or "https://api.anthropic.com",
        }
    if model.max_tokens:
        variables["CLAUDE_CODE_MAX_OUTPUT_TOKENS"] = str(model.max_tokens)
    headers = "\n".join(f"{name}: {value}" for name, value in model.headers.items())
    return {**variables, "ANTHROPIC_CUSTOM_HEADERS": headers}
