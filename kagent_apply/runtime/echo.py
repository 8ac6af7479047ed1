"""The tasks of one agent, a file each, in the folder that its snapshots keep.

The echo agent behind A2A v1: one agent, or many that a call is told apart by.

What the echo agent answers: the text that it was sent, as a task that is completed at once.

`/readyz`, as Substrate's wakeup probe asks for it.

`python -m kagent_apply.runtime.echo`: the echo agent as a process, told by the variables of any runtime.

It reads KAGENT_A2A_GRPC_ADDRESS (or PORT), KAGENT_AGENT_CARD_JSON, KAGENT_READYZ_PORT (8081 without it) and
HOME, below which it keeps its tasks.
"""

from __future__ import annotations

import datetime
import hashlib
import http.server
import os
import signal
import threading
import uuid
from concurrent import futures
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, NoReturn

import grpc
from a2a.types import a2a_pb2, a2a_pb2_grpc
from google.protobuf import json_format

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping


_MAX_PAGE_SIZE = 100
_DEFAULT_PAGE_SIZE = 50

_READYZ_PORT: Final = "8081"
_THREADS: Final = 4
_GRACE_SECONDS: Final = 1.0


@dataclass(frozen=True, slots=True)
class TaskStore:
    """Tasks by id; the folder is made with the first."""

    directory: Path

    def get(self, task_id: str) -> a2a_pb2.Task | None:
        """A task; None where there is none."""
        try:
            return a2a_pb2.Task.FromString(self._path(task_id).read_bytes())
        except FileNotFoundError:
            return None

    def put(self, task: a2a_pb2.Task) -> None:
        """Keep a task, whole or not at all."""
        self.directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        path = self._path(task.id)
        partial = path.with_suffix(f".{os.getpid()}-{threading.get_ident()}")
        partial.write_bytes(task.SerializeToString())
        partial.replace(path)

    def all(self) -> Iterator[a2a_pb2.Task]:
        """Every task, by the name of its file."""
        for path in sorted(self.directory.glob("*.task")):
            yield a2a_pb2.Task.FromString(path.read_bytes())

    def _path(self, task_id: str) -> Path:
        return self.directory / f"{hashlib.sha256(task_id.encode()).hexdigest()}.task"


@dataclass(frozen=True, slots=True)
class EchoAgent:
    """One agent: its tasks, and its card as JSON."""

    tasks: TaskStore
    card: str


class EchoService(a2a_pb2_grpc.A2AServiceServicer):
    """Serves the agents that `agent_of` gives for a call, which may abort it instead."""

    def __init__(self, resolve_agent: Callable[[grpc.ServicerContext], EchoAgent]) -> None:
        self._resolve_agent = resolve_agent

    def SendMessage(  # noqa: N802 - gRPC's name
        self, request: a2a_pb2.SendMessageRequest, context: grpc.ServicerContext
    ) -> a2a_pb2.SendMessageResponse:
        """Answer a message with its task, which is completed."""
        task = self._handle_message(request, context)
        return a2a_pb2.SendMessageResponse(task=trim_history(task, _history_length(request.configuration)))

    def SendStreamingMessage(  # noqa: N802
        self, request: a2a_pb2.SendMessageRequest, context: grpc.ServicerContext
    ) -> Iterator[a2a_pb2.StreamResponse]:
        """Answer a message with the events of its task."""
        yield from task_events(self._handle_message(request, context))

    def GetTask(  # noqa: N802
        self, request: a2a_pb2.GetTaskRequest, context: grpc.ServicerContext
    ) -> a2a_pb2.Task:
        """A task that was answered before."""
        return trim_history(self._task(request.id, context), _history_length(request))

    def ListTasks(  # noqa: N802
        self, request: a2a_pb2.ListTasksRequest, context: grpc.ServicerContext
    ) -> a2a_pb2.ListTasksResponse:
        """The tasks of a context, or all; the last first."""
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
        """No task can be canceled, since each is completed at once."""
        self._task(request.id, context)
        _abort(context, grpc.StatusCode.FAILED_PRECONDITION, "the task is completed and cannot be canceled")

    def SubscribeToTask(  # noqa: N802
        self, request: a2a_pb2.SubscribeToTaskRequest, context: grpc.ServicerContext
    ) -> Iterator[a2a_pb2.StreamResponse]:
        """A task that is completed, once."""
        yield a2a_pb2.StreamResponse(task=self._task(request.id, context))

    def GetExtendedAgentCard(  # noqa: N802
        self, _request: a2a_pb2.GetExtendedAgentCardRequest, context: grpc.ServicerContext
    ) -> a2a_pb2.AgentCard:
        """The card that the agent was given."""
        try:
            return json_format.Parse(
                self._resolve_agent(context).card, a2a_pb2.AgentCard(), ignore_unknown_fields=True
            )
        except json_format.ParseError:
            _abort(context, grpc.StatusCode.FAILED_PRECONDITION, "the agent has no card that can be read")

    def _handle_message(
        self, request: a2a_pb2.SendMessageRequest, context: grpc.ServicerContext
    ) -> a2a_pb2.Task:
        """The task of a message; that of the first time where it is sent again under the same task."""
        if not request.message.message_id or not request.message.parts:
            _abort(context, grpc.StatusCode.INVALID_ARGUMENT, "a message needs `message_id` and `parts`")
        tasks = self._resolve_agent(context).tasks
        task = tasks.get(request.message.task_id) if request.message.task_id else None
        if task is None:
            task = echo_task(request.message)
            tasks.put(task)
        elif task.history[0].message_id != request.message.message_id:
            _abort(context, grpc.StatusCode.FAILED_PRECONDITION, "the task is completed and takes no message")
        return task

    def _task(self, task_id: str, context: grpc.ServicerContext) -> a2a_pb2.Task:
        task = self._resolve_agent(context).tasks.get(task_id)
        if task is None:
            _abort(context, grpc.StatusCode.NOT_FOUND, "there is no such task")
        return task


def _history_length(request: Any) -> int | None:
    return request.history_length if request.HasField("history_length") else None


def _matches_filter(task: a2a_pb2.Task, request: a2a_pb2.ListTasksRequest) -> bool:
    return request.context_id in ("", task.context_id) and request.status in (0, task.status.state)


def _abort(context: grpc.ServicerContext, code: grpc.StatusCode, message: str) -> NoReturn:
    context.abort(code, message)
    raise AssertionError


def echo_task(message: a2a_pb2.Message) -> a2a_pb2.Task:
    """The task of a message, with the text of its parts as the one artifact.

    Ids are the message's own where it has them, so that a gateway can give them.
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
    """How a task came to be: that it is worked on, its artifact, that it is completed."""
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
    """The task with the last messages of its history alone; all of them where nothing is asked."""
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
    """Answers 200 to `GET /readyz`, and 404 to everything else."""

    def do_GET(self) -> None:
        """Say that the agent is ready."""
        self.send_response(HTTPStatus.OK if self.path == "/readyz" else HTTPStatus.NOT_FOUND)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002 - http.server's name
        """Write nothing of probes."""


def readyz_server(host: str, port: int) -> http.server.ThreadingHTTPServer:
    """A server for the probe, which listens but does not answer yet."""
    return http.server.ThreadingHTTPServer((host, port), ReadyzHandler)


def serve(variables: Mapping[str, str], stop: threading.Event) -> None:
    """Serve A2A and the probe until `stop` is set."""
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
    """Serve until SIGTERM, which a thread of its own waits for: a handler waits for the main one."""
    stop = threading.Event()
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
    threading.Thread(target=_wait_for_sigterm, args=(stop,), daemon=True).start()
    serve(os.environ, stop)


def _wait_for_sigterm(stop: threading.Event) -> None:
    signal.sigwait({signal.SIGTERM})
    stop.set()


if __name__ == "__main__":
    main()
