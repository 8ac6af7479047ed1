"""Hold a conversation in the terminal. Replies go to stdout, and everything else goes to stderr."""

from __future__ import annotations

import os
import re
import sys
import uuid
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from typing import Final

import click
from a2a.types import a2a_pb2

from kagent_apply.cli.output import Screen, format_task_state, serialize_response
from kagent_apply.cli.views import MarkdownView, PlainView, View
from kagent_apply.client import Client
from kagent_apply.errors import RequestError
from kagent_apply.runtime.protocol import Activity, apply_event, read_activity, read_failure, reply_text
from kagent_render.console import print_error
from kagent_render.diagnostics.text import printable

_CONTROL_CHARACTERS: Final = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]")
_KINDS: Final = {"shared": "Shared agent", "dedicated": "Dedicated agent"}
_PHASES: Final = {"started": ("→", "cyan"), "completed": ("←", "dim"), "failed": ("✗", "red")}
_RECENT_TURNS: Final = 3


@dataclass(frozen=True, slots=True)
class Terminal:
    """Sends messages to one instance and prints its replies. `output` is the value of `--output`."""

    client: Client
    namespace: str
    instance_id: str
    screen: Screen
    output: str = "table"

    def send(self, text: str, message_id: str | None = None) -> bool:
        """Send a message, print the reply, and return whether the task completed successfully.

        On Ctrl-C, cancel the task on the server and re-raise `KeyboardInterrupt`.
        """
        message_id = message_id or str(uuid.uuid4())
        task, shown = a2a_pb2.Task(), ""
        events = self.client.stream(self.namespace, self.instance_id, text, message_id=message_id)
        try:
            with closing(self._open_view()) as view, closing(events):
                for event in events:
                    apply_event(task, event)
                    if activity := read_activity(event.status_update.status):
                        _show_activity(view, activity)
                    if self.output == "table" and (reply := reply_text(task)) != shown:
                        view.write(_sanitize(reply.removeprefix(shown)))
                        shown = reply
        except RequestError as error:
            if error.reason == "TASK_IN_PROGRESS":
                error.hint = f"wait for it, or run `kagent-apply tasks {self.instance_id} --cancel`"
            raise
        except (KeyboardInterrupt, SystemExit):
            self._cancel(task.id or self._find_task(message_id))
            raise
        if self.output != "table":
            click.echo(serialize_response(a2a_pb2.SendMessageResponse(task=task), self.output))
        return _report_outcome(task)

    def chat(self) -> bool:
        """Send messages until the input ends. Piped input has one message per line.

        Returns:
            False if a piped message failed. The remaining lines are still sent.
        """
        interactive, succeeded = sys.stdin.isatty(), True
        if interactive:
            self._show_recent_turns()
        for text in _prompt(self.screen) if interactive else map(os.fsdecode, sys.stdin.buffer):
            if not text.strip():
                continue
            try:
                succeeded &= self.send(text.rstrip("\r\n"))
            except RequestError as error:
                print_error(error.message, error.hint)
                succeeded = False
            except KeyboardInterrupt:
                if not interactive:
                    raise
        return interactive or succeeded

    def _open_view(self) -> View:
        if self.screen.width is None or self.output != "table":
            return PlainView()
        return MarkdownView(self.screen.color)

    def _find_task(self, message_id: str) -> str:
        """Return the ID of the newest task if `message_id` started it, or else an empty string.

        This finds the task to cancel if the user presses Ctrl-C before the server has sent the task's ID.
        """
        tasks = self.client.list_tasks(self.namespace, self.instance_id, limit=1).tasks
        return next((task.id for task in tasks for it in task.history if it.message_id == message_id), "")

    def _cancel(self, task_id: str) -> None:
        if not task_id:
            return
        try:
            task = self.client.cancel_task(self.namespace, self.instance_id, task_id)
        except RequestError as error:
            if error.reason != "TASK_FINISHED":
                raise
            task = self.client.get_task(self.namespace, self.instance_id, task_id)
        click.echo(f"task {format_task_state(task).lower()}", err=True)

    def _show_recent_turns(self) -> None:
        tasks = self.client.list_tasks(self.namespace, self.instance_id, limit=_RECENT_TURNS).tasks
        click.echo("Ctrl-C cancels a turn, Alt-Enter adds a line, Ctrl-D exits.", err=True)
        for task in reversed(tasks if self.output == "table" else ()):
            text = "".join(part.text for message in task.history[:1] for part in message.parts)
            click.echo(f"\n> {_sanitize(text)}", err=True)
            with closing(self._open_view()) as view:
                view.write(_sanitize(reply_text(task)))
                if task.status.state != a2a_pb2.TASK_STATE_COMPLETED:
                    view.note(f"task {format_task_state(task).lower()}", "dim")


def _prompt(screen: Screen) -> Iterator[str]:
    """Yield each message that the user types at the prompt. The input history is not saved to disk."""
    # Imported late because `send` does not need it.
    from prompt_toolkit import PromptSession
    from prompt_toolkit.key_binding import KeyBindings
    from prompt_toolkit.output import create_output

    keys = KeyBindings()
    keys.add("escape", "enter")(lambda event: event.current_buffer.insert_text("\n"))
    session: PromptSession[str] = PromptSession(
        [("bold ansigreen" if screen.color else "", "> ")],
        key_bindings=keys,
        output=create_output(always_prefer_tty=True),
    )
    while True:
        click.echo(err=True)
        try:
            text = session.prompt()
        except KeyboardInterrupt:
            click.echo("Press Ctrl-D to exit.", err=True)
            continue
        except EOFError:
            return
        if text.strip() in ("/exit", "/quit"):
            return
        yield text


def _sanitize(text: str) -> str:
    """Replace control characters, so that a model's reply cannot send escape sequences to the terminal."""
    return _CONTROL_CHARACTERS.sub("\N{REPLACEMENT CHARACTER}", text.replace("\r", ""))


def _show_activity(view: View, activity: Activity) -> None:
    if activity.kind == "skill" and activity.phase == "completed":
        return
    symbol, style = _PHASES.get(activity.phase, ("?", ""))
    line = f"  {activity.agent} {symbol} {activity.name}" if activity.agent else f"{symbol} {activity.name}"
    if activity.phase == "started":
        line += f" ({_KINDS.get(activity.kind, activity.kind)})"
    if activity.detail:
        line += f": {' '.join(activity.detail.split())}"
    view.note(printable(line), style)


def _report_outcome(task: a2a_pb2.Task) -> bool:
    if task.status.state == a2a_pb2.TASK_STATE_COMPLETED:
        return True
    if failure := read_failure(task.status):
        print_error(printable(f"{failure.message} ({failure.reason})"), printable(failure.hint))
    else:
        text = "".join(part.text for part in task.status.message.parts) or "the task did not complete"
        print_error(f"{printable(text)} ({format_task_state(task)})")
    return False
