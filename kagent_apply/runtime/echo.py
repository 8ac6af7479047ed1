"""An A2A v1 agent that replies to each message with the same text, for demos and tests.

Run it with `python -m kagent_apply.runtime.echo`. It listens on KAGENT_A2A_GRPC_ADDRESS or PORT, serves
`/readyz` on KAGENT_READYZ_PORT (default 8081), reads its card from KAGENT_AGENT_CARD_JSON and stores tasks
under HOME.
"""

from __future__ import annotations

import datetime
import hashlib
import http.server
import os
import signal
import threading
import uuid
from collections.abc import Callable, Iterator, Mapping
from concurrent import futures
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path
from typing import Any, Final, NoReturn

import grpc
from a2a.types import a2a_pb2, a2a_pb2_grpc
from google.protobuf import json_format

_MAX_PAGE_SIZE = 100
_DEFAULT_PAGE_SIZE = 50

_READYZ_PORT: Final = "8081"
_THREADS: Final = 4
_GRACE_SECONDS: Final = 1.0


@dataclass(frozen=True, slots=True)
class TaskStore:
    """Stores each task as a file, so that tasks survive suspend and resume."""

    directory: Path

    def get(self, task_id: str) -> a2a_pb2.Task | None:
        """Return a task, or None if it does not exist."""
        try:
            return a2a_pb2.Task.FromString(self._path(task_id).read_bytes())
        except FileNotFoundError:
            return None

    def put(self, task: a2a_pb2.Task) -> None:
        """Write a task atomically."""
        self.directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        path = self._path(task.id)
        partial = path.with_suffix(f".{os.getpid()}-{threading.get_ident()}")
        partial.write_bytes(task.SerializeToString())
        partial.replace(path)

    def all(self) -> Iterator[a2a_pb2.Task]:
        """Yield all tasks in file name order."""
        for path in sorted(self.directory.glob("*.task")):
            yield a2a_pb2.Task.FromString(path.read_bytes())

    def _path(self, task_id: str) -> Path:
        return self.directory / f"{hashlib.sha256(task_id.encode()).hexdigest()}.task"


@dataclass(frozen=True, slots=True)
class EchoAgent:
    """One agent's task store and JSON agent card."""

    tasks: TaskStore
    card: str


class EchoService(a2a_pb2_grpc.A2AServiceServicer):
    """The A2A service. `resolve_agent` selects the agent for each call, or aborts the call."""

    def __init__(self, resolve_agent: Callable[[grpc.ServicerContext], EchoAgent]) -> None:
        self._resolve_agent = resolve_agent

    def SendMessage(  # noqa: N802
        self, request: a2a_pb2.SendMessageRequest, context: grpc.ServicerContext
    ) -> a2a_pb2.SendMessageResponse:
        """Return a completed task that echoes the message."""
        task = self._handle_message(request, context)
        return a2a_pb2.SendMessageResponse(task=trim_history(task, _history_length(request.configuration)))

    def SendStreamingMessage(  # noqa: N802
        self, request: a2a_pb2.SendMessageRequest, context: grpc.ServicerContext
    ) -> Iterator[a2a_pb2.StreamResponse]:
        """Stream the events of a task that echoes the message."""
        yield from task_events(self._handle_message(request, context))

    def GetTask(  # noqa: N802
        self, request: a2a_pb2.GetTaskRequest, context: grpc.ServicerContext
    ) -> a2a_pb2.Task:
        """Return a stored task."""
        return trim_history(self._task(request.id, context), _history_length(request))

    def ListTasks(  # noqa: N802
        self, request: a2a_pb2.ListTasksRequest, context: grpc.ServicerContext
    ) -> a2a_pb2.ListTasksResponse:
        """Return a page of matching tasks, newest first."""
        found = [task for task in self._resolve_agent(context).tasks.all() if _matches_filter(task, request)]
        found.sort(key=lambda task: (task.status.timestamp.ToNanoseconds(), task.id), reverse=True)
        size = min(request.page_size or _DEFAULT_PAGE_SIZE, _MAX_PAGE_SIZE)
        start = int(request.page_token) if request.page_token.isdecimal() else 0
        next_token = str(start + size) if start + size < len(found) else ""
        return a2a_pb2.ListTasksResponse(
            tasks=[trim_history(task, _history_length(request)) for task in found[start : start + size]],
            next_page_token=next_token,
            page_size=size,
            total_size=len(found),
        )

    def CancelTask(  # noqa: N802
        self, request: a2a_pb2.CancelTaskRequest, context: grpc.ServicerContext
    ) -> a2a_pb2.Task:
        """Reject the request, because every task completes immediately."""
        self._task(request.id, context)
        _abort(context, grpc.StatusCode.FAILED_PRECONDITION, "the task is completed and cannot be canceled")

    def SubscribeToTask(  # noqa: N802
        self, request: a2a_pb2.SubscribeToTaskRequest, context: grpc.ServicerContext
    ) -> Iterator[a2a_pb2.StreamResponse]:
        """Stream the completed task as a single event."""
        yield a2a_pb2.StreamResponse(task=self._task(request.id, context))

    def GetExtendedAgentCard(  # noqa: N802
        self, _request: a2a_pb2.GetExtendedAgentCardRequest, context: grpc.ServicerContext
    ) -> a2a_pb2.AgentCard:
        """Return the configured agent card."""
        try:
            return json_format.Parse(
                self._resolve_agent(context).card, a2a_pb2.AgentCard(), ignore_unknown_fields=True
            )
        except json_format.ParseError:
            _abort(context, grpc.StatusCode.FAILED_PRECONDITION, "the agent card is invalid")

    def _handle_message(
        self, request: a2a_pb2.SendMessageRequest, context: grpc.ServicerContext
    ) -> a2a_pb2.Task:
        """Create a task for the message, or return the stored task if the message is a retry."""
        if not request.message.message_id or not request.message.parts:
            _abort(context, grpc.StatusCode.INVALID_ARGUMENT, "a message needs `message_id` and `parts`")
        tasks = self._resolve_agent(context).tasks
        task = tasks.get(request.message.task_id) if request.message.task_id else None
        if task is None:
            task = echo_task(request.message)
            tasks.put(task)
        elif task.history[0].message_id != request.message.message_id:
            _abort(context, grpc.StatusCode.FAILED_PRECONDITION, "cannot send a message to a completed task")
        return task

    def _task(self, task_id: str, context: grpc.ServicerContext) -> a2a_pb2.Task:
        task = self._resolve_agent(context).tasks.get(task_id)
        if task is None:
            _abort(context, grpc.StatusCode.NOT_FOUND, "task not found")
        return task


def _history_length(request: Any) -> int | None:
    return request.history_length if request.HasField("history_length") else None


def _matches_filter(task: a2a_pb2.Task, request: a2a_pb2.ListTasksRequest) -> bool:
    return request.context_id in ("", task.context_id) and request.status in (0, task.status.state)


def _abort(context: grpc.ServicerContext, code: grpc.StatusCode, message: str) -> NoReturn:
    context.abort(code, message)
    raise AssertionError


def echo_task(message: a2a_pb2.Message) -> a2a_pb2.Task:
    """Build a completed task whose only artifact contains the message's text.

    The message's task and context IDs are used if set, so that a gateway can assign them.
    """
    task = a2a_pb2.Task(
        id=message.task_id or str(uuid.uuid4()),
        context_id=message.context_id or str(uuid.uuid4()),
        status=_status(a2a_pb2.TASK_STATE_COMPLETED),
        artifacts=[
            a2a_pb2.Artifact(artifact_id="echo", name="echo", parts=[a2a_pb2.Part(text=_text(message))])
        ],
        history=[message],
    )
    task.history[0].task_id, task.history[0].context_id = task.id, task.context_id
    return task


def task_events(task: a2a_pb2.Task) -> Iterator[a2a_pb2.StreamResponse]:
    """Yield a task's stream events: working, each artifact, then completed."""
    working = a2a_pb2.Task(
        id=task.id,
        context_id=task.context_id,
        status=_status(a2a_pb2.TASK_STATE_WORKING),
        history=task.history,
    )
    yield a2a_pb2.StreamResponse(task=working)
    for artifact in task.artifacts:
        update = a2a_pb2.TaskArtifactUpdateEvent(
            task_id=task.id, context_id=task.context_id, artifact=artifact, last_chunk=True
        )
        yield a2a_pb2.StreamResponse(artifact_update=update)
    completed = a2a_pb2.TaskStatusUpdateEvent(task_id=task.id, context_id=task.context_id, status=task.status)
    yield a2a_pb2.StreamResponse(status_update=completed)


def trim_history(task: a2a_pb2.Task, length: int | None) -> a2a_pb2.Task:
    """Truncate the history in place to the last `length` messages. None keeps all of them."""
    if length is not None and 0 <= length < len(task.history):
        del task.history[: len(task.history) - length]
    return task


def _text(message: a2a_pb2.Message) -> str:
    return "\n".join(part.text for part in message.parts if part.HasField("text"))


def _status(state: a2a_pb2.TaskState) -> a2a_pb2.TaskStatus:
    status = a2a_pb2.TaskStatus(state=state)
    status.timestamp.FromDatetime(datetime.datetime.now(datetime.UTC))
    return status


class ReadyzHandler(http.server.BaseHTTPRequestHandler):
    """Serves Substrate's wakeup probe."""

    def do_GET(self) -> None:
        """Respond with 200 for `/readyz` and 404 for any other path."""
        self.send_response(HTTPStatus.OK if self.path == "/readyz" else HTTPStatus.NOT_FOUND)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002
        """Suppress request logging."""


def readyz_server(host: str, port: int) -> http.server.ThreadingHTTPServer:
    """Bind the probe server without starting to serve."""
    return http.server.ThreadingHTTPServer((host, port), ReadyzHandler)


def serve(variables: Mapping[str, str], stop: threading.Event) -> None:
    """Serve A2A and the readiness probe until `stop` is set."""
    address = variables.get("KAGENT_A2A_GRPC_ADDRESS") or f"[::]:{variables.get('PORT', '80')}"
    agent = EchoAgent(
        TaskStore(Path(variables["HOME"]) / "tasks"), variables.get("KAGENT_AGENT_CARD_JSON", "{}")
    )
    server = grpc.server(futures.ThreadPoolExecutor(_THREADS), options=[("grpc.so_reuseport", 0)])
    a2a_pb2_grpc.add_A2AServiceServicer_to_server(  # type: ignore[no-untyped-call]
        EchoService(lambda _context: agent), server
    )
    server.add_insecure_port(address)
    server.start()
    host = address.rpartition(":")[0].strip("[]")
    with readyz_server(
        "" if host == "::" else host, int(variables.get("KAGENT_READYZ_PORT", _READYZ_PORT))
    ) as probe:
        threading.Thread(target=probe.serve_forever, daemon=True).start()
        stop.wait()
        probe.shutdown()
    server.stop(_GRACE_SECONDS).wait()


def main() -> None:
    """Serve until SIGTERM.

    A thread waits for the signal, because a Python signal handler can be delayed while the main thread is
    blocked.
    """
    stop = threading.Event()
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
    threading.Thread(target=_wait_for_sigterm, args=(stop,), daemon=True).start()
    serve(os.environ, stop)


def _wait_for_sigterm(stop: threading.Event) -> None:
    signal.sigwait({signal.SIGTERM})
    stop.set()


if __name__ == "__main__":
    main()
