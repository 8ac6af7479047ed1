"""Handle tool calls, approvals and saved history for both the Claude Code and the Codex engine.

No CLI process runs while a task waits for approval. A call that needs approval gets a placeholder as its
result, and the CLI is stopped before the model sees the placeholder. After the user's decision, the real
result replaces the placeholder in the saved conversation, and a new CLI process continues from there.
"""

from __future__ import annotations

import asyncio
import json
import os
import re
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, ClassVar, Final

from kagent_runtime.approvals import Decision
from kagent_runtime.config import AgentConfig
from kagent_runtime.engine import ApprovalRequiredError, Progress, TurnError, history_path, write_durably
from kagent_runtime.providers import REJECTED_INPUT, model_error
from kagent_runtime.replay import PastTurn
from kagent_runtime.tools import AgentTool, ToolError, legal_name

_INHERITED: Final = re.compile(
    r"PATH|LANG|TZ|(HTTPS?|ALL|NO)_PROXY|SSL_CERT_(FILE|DIR)|(AWS|GOOGLE)_.*|OPENAI_ORGANIZATION",
    re.IGNORECASE,
)


@dataclass(frozen=True, slots=True)
class ToolResult:
    """What the model receives in answer to a tool call."""

    text: str
    failed: bool = False


INTERRUPTED: Final = ToolResult(
    "This call was interrupted. It may or may not have taken effect.", failed=True
)
_NOT_APPROVED: Final = ToolResult(
    "This call was not completed, because it lacks the user's approval.", failed=True
)
_REJECTED: Final = ToolResult("This call ran, but the model provider rejected its result.", failed=True)


@dataclass(slots=True)
class History:
    """One agent's saved conversation.

    Attributes:
        entries: The conversation, in the CLI's own format.
        paused: The tool name and arguments of each call that is waiting for approval, by call ID.
    """

    entries: list[dict[str, Any]] = field(default_factory=list)
    paused: dict[str, tuple[str, dict[str, Any]]] = field(default_factory=dict)


class Session(ABC):
    """Runs one agent until it has answered one message. There is a subclass for each CLI.

    Attributes:
        program: The CLI's name, for error messages.
        tools: The agent's tools, by the name that the model sees.
        usage: The task's token usage, to which the subclass adds.
    """

    program: ClassVar[str]

    def __init__(
        self, config: AgentConfig, binding: str, tools: Mapping[str, AgentTool], progress: Progress
    ) -> None:
        """Load the conversation of the sub-agent named `binding`. An empty name selects the main agent."""
        self.config = config
        self.tools = tools
        self.usage = progress.turn.usage
        self._path = history_path(progress.turn.directory, binding)
        self.history = _read_history(self._path)
        self._binding = binding
        self._progress = progress
        self._responded = False
        self._has_worked = False
        self._reply = ""
        self._error: Exception | None = None
        self._calls: dict[str, asyncio.Task[ToolResult]] = {}  # the latest response's tool calls, by ID

    @classmethod
    def restore(cls, past: PastTurn, directory: Path) -> None:
        """Append a turn that the actor lost to the conversation saved in `directory`."""
        path = history_path(directory, past.agent)
        history = _read_history(path)
        cls.add_past_turn(past, history.entries)
        waiting = [call for call in past.calls if call.is_waiting]
        history.paused = {call.id: (legal_name(call.name), call.arguments) for call in waiting}
        write_durably(path, json.dumps(asdict(history)).encode())

    @staticmethod
    @abstractmethod
    def add_past_turn(past: PastTurn, entries: list[dict[str, Any]]) -> None:
        """Append a turn to `entries`, in the CLI's own format."""

    @abstractmethod
    async def converse(self, prompt: str | None, home: Path) -> None:
        """Run the CLI until the model has answered or `should_stop` is true, adding to `history`.

        If `prompt` is None, the model continues from the tool results at the end of the conversation.
        `home` is an empty directory for the CLI's own files, and is deleted afterwards.
        """

    @abstractmethod
    def replace_result(self, call_id: str, result: ToolResult) -> None:
        """Replace the result of a tool call in `history`."""

    @abstractmethod
    def is_prompt(self, entry: Mapping[str, Any]) -> bool:
        """Return whether an entry of `history` is a message from the user."""

    async def answer(self, prompt: str) -> str:
        """Send a new message, abandoning any calls that wait for approval. Return the model's last text.

        If the message overflows the context window, drop the older half of the turns and try again.
        """
        self.history.paused.clear()
        entries = whole = self.history.entries
        while True:
            self.history.entries = entries.copy()
            try:
                return await self._run(prompt)
            except TurnError as error:
                if self._responded or not entries or error.failure.reason != "MODEL_CONTEXT_EXCEEDED":
                    raise
                starts = [index for index, entry in enumerate(entries) if self.is_prompt(entry)]
                entries = entries[starts[len(starts) // 2] :] if len(starts) > 1 else []
            finally:
                if self._responded and entries is not whole:
                    self._progress.turn.notify("old turns were dropped to fit the model's context window")

    async def resume(self, decisions: Sequence[Decision]) -> str:
        """Run or deny the calls that wait for approval, and continue. Return the model's last text."""
        by_call = {decision.call.call_id: decision for decision in decisions}
        self._responded = self._has_worked = True
        for call_id, (name, arguments) in list(self.history.paused.items()):
            del self.history.paused[call_id]
            self.replace_result(call_id, INTERRUPTED)  # stays if the actor crashes during the call
            self.replace_result(call_id, await self.call_tool(call_id, name, arguments, by_call.get(call_id)))
            self.save()
        return await self._run(None)

    @property
    def should_stop(self) -> bool:
        """Whether the CLI must stop, because a tool call needs approval or raised an unexpected error."""
        return bool(self.history.paused or self._error)

    def start_response(self) -> None:
        """Record that the model has begun a response. Raise TurnError if the turn has had too many."""
        self._responded, self._reply = True, ""
        self._calls = {call_id: task for call_id, task in self._calls.items() if not task.done()}
        self._progress.count_request()

    def write(self, text: str) -> None:
        """Add the model's text to the reply, and stream it to the user.

        Text is not streamed if it comes from a Shared agent or must first match an output schema.
        """
        if text and not self._binding and self.config.output is None:
            separator = "\n\n" if self._progress.has_text and not self._reply else ""
            self._progress.turn.write(separator + text)
            self._progress.has_text = True
        self._reply += text

    def save(self) -> None:
        """Write `history` to disk, if the model has responded to the current message.

        If a message that the provider rejected were saved, every later turn would resend it and fail.
        """
        if self._responded:
            saved = {"entries": self.history.entries, "paused": self.history.paused}
            write_durably(self._path, json.dumps(saved).encode())

    async def call_tool(
        self, call_id: str, name: str, arguments: object, decision: Decision | None = None
    ) -> ToolResult:
        """Run a tool call, or pause it if it needs approval and `decision` does not provide it."""
        if name not in self.tools:
            return ToolResult(f"There is no tool named `{name}`.", failed=True)
        if not isinstance(arguments, dict):
            return ToolResult("The arguments must be a JSON object.", failed=True)
        if decision and not decision.approved:
            return ToolResult(decision.denial, failed=True)
        if self._error:
            return ToolResult("This call did not run, because an earlier one failed.", failed=True)
        self._has_worked = True
        task = self._calls[call_id] = asyncio.create_task(self._invoke(call_id, name, arguments, decision))
        try:
            # The SDK may cancel this call repeatedly, which would keep a Shared agent from stopping its CLI.
            return await asyncio.shield(task)
        finally:
            if not task.cancelling():
                task.cancel()

    def model_error(self, reason: str, status: int, detail: str) -> TurnError:
        """Return the error for a failed model request. `status` is the HTTP status, or 0 if there is none.

        If the provider rejected the input, also replace the latest tool results in `history` with a notice.
        """
        if reason in REJECTED_INPUT:  # For example, an oversized result would make every later turn fail too.
            for call_id in self._calls:
                self.replace_result(call_id, _REJECTED)
        return model_error(reason, self.config.model.model, self.config.model.base_url, status, detail)

    async def _invoke(
        self, call_id: str, name: str, arguments: dict[str, Any], approval: Decision | None
    ) -> ToolResult:
        try:
            self.save()
            return ToolResult(
                await self.tools[name].invoke(call_id, arguments, self._progress, self._binding, approval)
            )
        except ApprovalRequiredError:
            pass
        except ToolError as error:
            return ToolResult(error.message, failed=True)
        except Exception as error:
            self._error = error
            return INTERRUPTED
        self.history.paused[call_id] = name, arguments
        return _NOT_APPROVED

    async def _run(self, prompt: str | None) -> str:
        try:
            if not self.should_stop:
                with TemporaryDirectory(prefix="kagent-", ignore_cleanup_errors=True) as home:
                    await self.converse(prompt, Path(home))
        except Exception as error:
            if isinstance(error, TurnError | OSError) and not isinstance(error, BrokenPipeError):
                raise
            cause = str(error).partition("\n")[0]
            raise TurnError(
                "ENGINE_FAILED",
                f"{self.program} stopped unexpectedly: {cause}",
                "check the actor's log and memory limit, then send the message again",
            ) from None
        finally:
            for task in self._calls.values():
                if not task.cancelling():
                    task.cancel()
            self.save()
            await asyncio.gather(*self._calls.values(), return_exceptions=True)
        if self._error:
            raise self._error
        if self.history.paused:
            raise ApprovalRequiredError(self._progress.waiting)
        if not (self._reply or self._has_worked):
            raise self.model_error("MODEL_RESPONSE_INVALID", 0, "it has no text or tool calls")
        return self._reply


def cli_environment(home: Path) -> dict[str, str]:
    """Return the base environment for a CLI that keeps its files in `home`.

    Hundreds of variables change what the CLIs run or where they connect, so only network settings and cloud
    credentials are inherited. Other variables are set to empty values, because the SDKs cannot unset them.
    """
    (home / "tmp").mkdir()
    hidden = {name: "" for name in os.environ if not _INHERITED.fullmatch(name)}
    return {**hidden, "HOME": str(home), "TMPDIR": str(home / "tmp")}


def _read_history(path: Path) -> History:
    try:
        return History(**json.loads(path.read_bytes()))
    except FileNotFoundError:
        return History()
    except (TypeError, ValueError):
        raise TurnError(
            "STORAGE_FAILED", f"the history file {path.name} is corrupt", "start a new conversation"
        ) from None
