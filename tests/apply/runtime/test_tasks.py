"""Test the echo agent's tasks and task store."""

from __future__ import annotations

from pathlib import Path

import pytest
from a2a.types import a2a_pb2

from kagent_apply.runtime.echo import TaskStore, echo_task, task_events, trim_history


def _message(*texts: str, task_id: str = "", context_id: str = "") -> a2a_pb2.Message:
    parts = [a2a_pb2.Part(text=text) for text in texts]
    return a2a_pb2.Message(message_id="m", parts=parts, task_id=task_id, context_id=context_id)


@pytest.mark.parametrize(
    ("texts", "expected_text"), [((), ""), (("a",), "a"), (("a", "é\n"), "a\né\n"), (("", ""), "\n")], ids=str
)
def test_task_echoes_message_text(texts: tuple[str, ...], expected_text: str) -> None:
    task = echo_task(_message(*texts))
    assert [part.text for artifact in task.artifacts for part in artifact.parts] == [expected_text]
    assert task.status.state == a2a_pb2.TASK_STATE_COMPLETED
    assert (task.history[0].task_id, task.history[0].context_id) == (task.id, task.context_id)


def test_task_reuses_or_generates_ids() -> None:
    given = echo_task(_message("a", task_id="t", context_id="c"))
    assert (given.id, given.context_id) == ("t", "c")
    first, second = echo_task(_message("a")), echo_task(_message("a"))
    assert len({first.id, second.id, first.context_id, second.context_id}) == 4


def test_events_reconstruct_task() -> None:
    task = echo_task(_message("a"))
    started, artifact, ended = task_events(task)
    rebuilt = started.task
    assert rebuilt.status.state == a2a_pb2.TASK_STATE_WORKING
    rebuilt.artifacts.append(artifact.artifact_update.artifact)
    rebuilt.status.CopyFrom(ended.status_update.status)
    assert rebuilt == task


@pytest.mark.parametrize(("length", "left"), [(None, 3), (0, 0), (1, 1), (3, 3), (9, 3)])
def test_history_keeps_latest_messages(length: int | None, left: int) -> None:
    task = a2a_pb2.Task(history=[a2a_pb2.Message(message_id=str(number)) for number in range(3)])
    assert [message.message_id for message in trim_history(task, length).history] == ["0", "1", "2"][
        3 - left :
    ]


@pytest.mark.parametrize("task_id", ["t", "../../t", "a/b", "\0", "é" * 500, ""])
def test_task_id_cannot_escape_directory(tmp_path: Path, task_id: str) -> None:
    tasks = TaskStore(tmp_path / "tasks")
    assert tasks.get(task_id) is None
    assert list(tasks.all()) == []
    tasks.put(a2a_pb2.Task(id=task_id, context_id="c"))
    assert TaskStore(tmp_path / "tasks").get(task_id) == a2a_pb2.Task(id=task_id, context_id="c")
    assert [path.parent for path in tmp_path.rglob("*.task")] == [tmp_path / "tasks"]
    assert len(list(tasks.all())) == 1
