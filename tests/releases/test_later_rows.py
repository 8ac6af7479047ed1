"""A row that a later release wrote breaks no request or command, and loses nothing when it is rewritten."""

from __future__ import annotations

import logging
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import grpc
import pytest
from a2a.types import a2a_pb2
from google.protobuf.descriptor import MethodDescriptor
from google.protobuf.message_factory import GetMessageClass
from sqlalchemy import text

from kagent_apply.instances.expiry import IdleDeleter
from kagent_apply.server import a2a_v03
from kagent_apply.store.schema import request_key
from tests.apply.cli.calling import call
from tests.apply.store.connections import connected
from tests.polling import wait_until
from tests.releases.frozen import DIRECTORY, RELEASES
from tests.releases.installation import NAMESPACE, Installation
from tests.releases.names import API_FILES

pytestmark = pytest.mark.slow

_CRASHES = {"INTERNAL", "UNKNOWN", "UNAVAILABLE", "DEADLINE_EXCEEDED", "UNIMPLEMENTED"}
_UPGRADE = "upgrade kagent-apply"


@pytest.fixture
def installation(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> Iterator[Installation]:
    release = DIRECTORY / RELEASES[-1]
    with Installation(tmp_path, release / "projects/incident") as loaded:
        loaded.load(release / "installation")
        yield loaded
    assert [vars(record) for record in caplog.get_records("call") if record.levelno >= logging.ERROR] == []


def _execute(installation: Installation, statement: str, **values: object) -> list[Any]:
    with connected(installation.store) as connection:
        result = connection.execute(text(statement), values)
        return list(result) if result.returns_rows else []


def _list_methods() -> list[MethodDescriptor]:
    """Return every RPC. Those that end the waiting task come first, and those that delete come last."""
    methods: list[MethodDescriptor] = []
    for file in (a2a_pb2.DESCRIPTOR, *API_FILES):
        for service in file.services_by_name.values():
            methods += service.methods
    return sorted(methods, key=lambda method: method.name.startswith("Delete"))


def _call_everything(installation: Installation, request_id: str = "frozen") -> dict[str, str]:
    """Run the commands that print, and call every RPC. Return the error message of each RPC that refuses."""
    ((instance, checkpoint, task),) = _execute(
        installation, "SELECT instance, id, head_task_id FROM checkpoint"
    )
    commands = [["list"], ["checkpoint", "list"], ["revisions"]]
    commands += [[name, instance] for name in ("get", "tasks", "transcript")]
    for command in commands:
        for output in ("text", "json"):
            done = call(*command, "-n", NAMESPACE, "-o", output, "--server", installation.server.address)
            assert done.status == 0, (command, done.err)

    fields = {
        "namespace": NAMESPACE,
        "harness": "python-runtime",
        "agent_template": "incident-reviewer",
        "request_id": request_id,
        "agent_instance_id": instance,
        "checkpoint_id": checkpoint,
        "with_activity": True,
        "tenant": f"{NAMESPACE}/{instance}",
        "id": task,
        "message": {
            "message_id": "m",
            "context_id": instance,
            "role": "ROLE_USER",
            "parts": [{"text": "deny"}],
        },
    }
    refusals = {}
    with grpc.insecure_channel(installation.server.address) as channel:
        for method in _list_methods():
            known = {name: fields[name] for name in fields if name in method.input_type.fields_by_name}
            request = GetMessageClass(method.input_type)(**known).SerializeToString()
            # On the wire, a single reply is a stream with one message.
            stub = channel.unary_stream(f"/{method.containing_service.full_name}/{method.name}")
            try:
                list(stub(request, timeout=30, metadata=[("x-kagent-after-event", "0")]))
            except grpc.RpcError as error:
                # If a new RPC finds its request invalid, add what it needs to `fields`.
                assert error.code().name not in {*_CRASHES, "INVALID_ARGUMENT"}, method.name  # noqa: PT017
                refusals[method.name] = str(error.details())
    return refusals


@pytest.mark.parametrize(
    "change",
    [
        "state = 99",
        "operation = 99",
        "state = 99, operation = 2",
        "members = json_set(members, '$[0].progress', 'moving')",
    ],
)
def test_instance_in_an_unknown_state_is_left_alone(installation: Installation, change: str) -> None:
    _execute(installation, f"UPDATE instance SET {change}")
    query = "SELECT state, operation, members, version FROM instance WHERE request_id = 'frozen'"
    before = _execute(installation, query)
    with installation.serve():
        refusals = _call_everything(installation)
        operations = installation.server._components.dependencies.operations
        assert operations.recover() == 0
        IdleDeleter(operations, 1).delete_idle(datetime.now(UTC) + timedelta(days=1))
    refused = ["SuspendAgentInstance", "DeleteAgentInstance", "CreateCheckpoint"]
    if "progress" not in change:
        refused += ["CreateAgentInstance", "ResumeAgentInstance", "UpdateInstance", "SendMessage"]
    for method in refused:
        assert _UPGRADE in refusals[method], method
    assert _execute(installation, query) == before
    assert len(installation.control.actors) == 1


def test_unknown_keys_are_kept(installation: Installation) -> None:
    source = "json_object('name', 'tag', 'uid', '1', 'size', 2)"
    for change in (
        f"instance SET members = json_set(members, '$[0].zone', 'west', '$[0].source', {source})",
        """checkpoint SET snapshots = replace(snapshots, '"uid"', '"size": 1, "uid"')""",
        "prepared_member SET runtime = json_set(runtime, '$.gpu', 1, '$.credentials[0].vault', 'a')",
    ):
        _execute(installation, f"UPDATE {change}")
    with installation.serve():
        refusals = _call_everything(installation, "another")
    # By then, CreateAgentInstance has used the fork's request ID, and the task to cancel has ended.
    # The default policy lets nobody approve, and has no operators.
    expected = {"ForkAgentInstance", "CancelTask", "ListApprovals", "DecideApproval", "StopAgent", "UndoStop"}
    assert {name for name in refusals if "Push" not in name} == expected
    kept = "json_extract(members, '$[0].progress', '$[0].zone', '$[0].source.size')"
    assert _execute(installation, f"SELECT {kept} FROM instance WHERE request_id = 'frozen'") == [
        ('["created","west",2]',)
    ]


def test_unknown_failure_is_shown(installation: Installation) -> None:
    failure = "json_object('reason', 'Evicted', 'message', 'gone', 'node', 'a')"
    _execute(installation, f"UPDATE instance SET state = 4, failure = {failure}")
    with installation.serve() as client:
        assert client.list_instances(NAMESPACE).agent_instances[0].failure.reason == "Evicted"
        assert "DeleteAgentInstance" not in _call_everything(installation)


def test_checkpoint_in_an_unknown_state_is_left_alone(installation: Installation) -> None:
    ((creator,),) = _execute(installation, "SELECT creator FROM instance")
    key = request_key(creator, NAMESPACE, "frozen")
    _execute(installation, "UPDATE checkpoint SET state = 'archived', request_key = :key", key=key)
    before = _execute(installation, "SELECT * FROM checkpoint")
    with installation.serve():
        refusals = _call_everything(installation)
    for method in ("CreateCheckpoint", "GetCheckpoint", "ForkAgentInstance", "DeleteCheckpoint"):
        assert _UPGRADE in refusals[method], method
    assert _execute(installation, "SELECT * FROM checkpoint") == before


def test_task_that_ended_in_an_unknown_state(installation: Installation) -> None:
    query = "SELECT key, result, max(number), data FROM task JOIN task_event ON task = key WHERE ended_at"
    ((key, result, number, data),) = _execute(installation, query)
    task: Any = a2a_pb2.Task.FromString(result)
    event: Any = a2a_pb2.StreamResponse.FromString(data)
    task.status.state = event.status_update.status.state = task.history[0].role = 99
    values = {"key": key, "n": number, "task": task.SerializeToString(), "event": event.SerializeToString()}
    _execute(installation, "UPDATE task SET state = 99, result = :task WHERE key = :key", **values)
    _execute(installation, "UPDATE task_event SET data = :event WHERE task = :key AND number = :n", **values)
    with installation.serve():
        assert not {"GetTask", "SubscribeToTask", "SendMessage"} & _call_everything(installation).keys()
    for reply in (task, event):
        assert a2a_v03.encode_result(reply)["status"]["state"] == "unknown"


def test_unknown_reason_to_stop_cancels_the_task(installation: Installation) -> None:
    _execute(installation, "UPDATE task SET stop = 'over-budget' WHERE ended_at IS NULL")
    query = "SELECT state FROM task WHERE stop = 'over-budget'"
    with installation.serve():
        wait_until(
            lambda: _execute(installation, query), lambda seen: seen == [(a2a_pb2.TASK_STATE_CANCELED,)]
        )
