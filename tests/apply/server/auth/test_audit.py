"""Test the audit log's format, rotation and behavior on a full disk."""

from __future__ import annotations

import hashlib
import json
import os
import stat
import threading
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta, timezone
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest
from a2a.types.a2a_pb2 import ROLE_AGENT, ROLE_USER, TASK_STATE_FAILED, Message, Role, Task
from hypothesis import example, given
from hypothesis import strategies as st

from kagent_apply.conversations.calls import Approval, CallRecord, GapRecord, NotSentRecord
from kagent_apply.model.owner import Owner
from kagent_apply.model.task import StoredTask
from kagent_apply.server.auth.audit import (
    AuditFileError,
    AuditLog,
    RpcRecord,
    TurnRecord,
    encode_record,
    open_audit_file,
    request_digest,
)
from kagent_apply.server.auth.model import Caller, Verb
from kagent_runtime import protocol
from kagent_runtime.protocol import approvals, usage
from tests.apply.server.auth.helpers import WarningLog, replace_file
from tests.apply.server.fakes import instance
from tests.support import LINUX_ONLY

STARTED = datetime(2026, 11, 30, 12, 0, 0, 123456, UTC)


def _record(target: str = "7e0c", **given: Any) -> RpcRecord:
    values: dict[str, Any] = {
        "started_at": STARTED,
        "caller": Caller("alice", ("sre",), "oidc"),
        "method": "CreateAgentInstance",
        "verb": Verb.CREATE,
        "namespace": "payments",
        "name": target,
        "status": "OK",
        "seconds": 0.25,
        "peer": "ipv4:192.0.2.1:5000",
        "request_id": "r-1",
    }
    return RpcRecord(**{**values, **given})


def _lines(path: Path) -> list[Any]:
    return [json.loads(line) for line in path.read_text().splitlines()]


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "audit.log"


@pytest.fixture
def warnings() -> WarningLog:
    return WarningLog()


@pytest.fixture
def log(path: Path, warnings: WarningLog) -> Iterator[AuditLog]:
    log = AuditLog(lambda: open_audit_file(str(path)), warnings)
    yield log
    log.close()


def test_record_format() -> None:
    line = encode_record(_record(started_at=STARTED.astimezone(timezone(timedelta(hours=2)))))
    assert line.endswith(b"\n")
    assert json.loads(line) == {
        "time": "2026-11-30T12:00:00.123+00:00",
        "subject": "alice",
        "method": "oidc",
        "call": "CreateAgentInstance",
        "verb": "create",
        "namespace": "payments",
        "target": "7e0c",
        "request": hashlib.sha256(b"r-1").hexdigest()[:16],
        "status": "OK",
        "duration": 0.25,
        "peer": "ipv4:192.0.2.1:5000",
    }


def test_records_unauthenticated_request() -> None:
    entry = json.loads(encode_record(_record(caller=None, verb=None, request_id="")))
    assert (entry["subject"], entry["method"], entry["verb"], entry["request"]) == ("", "", "", "")


def test_records_an_operators_dry_run() -> None:
    entry = json.loads(encode_record(_record(owner="bob", dry_run=True)))
    assert (entry["subject"], entry["owner"], entry["dryRun"]) == ("alice", "bob", True)


@pytest.mark.parametrize("end_user", [None, "maria"])
def test_names_the_end_user_whom_an_operator_acts_for(end_user: str | None) -> None:
    entry = json.loads(encode_record(_record(owner=Owner("portal", end_user).creator)))
    named = {key: value for key, value in entry.items() if key.startswith("owner")}
    assert named == {"owner": "portal"} | ({"ownerEndUser": end_user} if end_user else {})


def test_long_end_user_does_not_hide_the_application_that_decided() -> None:
    task = StoredTask(1, "task", "", instance().revision)
    decider = str(Owner("b" * 256, "m" * 256))
    record = CallRecord(instance(), task, "7", "", "crm", "erase", Approval.APPROVED, decider)
    assert json.loads(encode_record(record))["decidedBy"] == decider


def test_call_of_a_shared_sub_agent_of_the_root_has_only_that_name() -> None:
    task = StoredTask(1, "task", "", instance().revision)
    record = CallRecord(instance(), task, "7", "inner", "crm", "read", Approval.NONE)
    assert json.loads(encode_record(record))["subAgent"] == "inner"


def _encode_turn(task: Task) -> Any:
    return json.loads(encode_record(TurnRecord(instance(), task)))


def test_call_and_gap_record_formats() -> None:
    task = StoredTask(1, "task", "far", instance().revision)
    call = json.loads(
        encode_record(CallRecord(instance(), task, "7", "inner", "crm", "ü\n" * 999, Approval.NONE))
    )
    gap = json.loads(encode_record(GapRecord(instance(), task)))
    turn = _encode_turn(Task(id="task"))
    shared = {key: turn[key] for key in ("subject", "namespace", "target", "task", "agent", "revision")}
    assert gap == shared | {"time": gap["time"], "call": "ToolCallGap", "subAgent": "far"}
    not_sent = json.loads(encode_record(NotSentRecord(instance(), task, "7")))
    assert not_sent == shared | {"time": not_sent["time"], "call": "ToolCallNotSent", "id": "7"}
    assert call == shared | {
        "time": call["time"],
        "call": "ToolCall",
        "subAgent": "far/inner",
        "id": "7",
        "server": "crm",
        "tool": "ü\n" * 150 + "...",
        "approval": "none",
    }


def test_turn_record_format() -> None:
    failure = protocol.TaskFailure("MODEL_UNAVAILABLE", "gooseberry", "gooseberry")
    status = protocol.status_event("", "", TASK_STATE_FAILED, failure).status_update.status
    task, used = Task(id="task", status=status), usage.Usage()
    used.add("model", 10, 5, reasoning=2, cached=4)
    task.metadata.update({usage.EXTENSION: used.payload()})
    entry = _encode_turn(task)
    assert datetime.fromisoformat(entry.pop("time")).tzinfo is UTC
    assert entry == {
        "subject": "ann",
        "call": "Task",
        "namespace": "payments",
        "target": instance().id,
        "task": "task",
        "agent": "triage",
        "revision": instance().revision,
        "status": "FAILED",
        "reason": "MODEL_UNAVAILABLE",
        "tokens": dict(zip(usage.COUNTS, (10, 3, 2, 4, 15), strict=True)),
        "models": [{"model": "model", **dict(zip(usage.COUNTS, (10, 3, 2, 4, 15), strict=True))}],
        "approved": [],
        "rejected": [],
    }
    bare = _encode_turn(Task())
    assert (bare["reason"], bare["tokens"], bare["models"]) == ("", None, [])


def test_actor_cannot_fill_a_turn_record_with_models() -> None:
    used = usage.Usage()
    for number in range(100):
        used.add(f"{number:02}" + "x" * 1000, number, 1)
    entry = _encode_turn(Task(metadata={usage.EXTENSION: used.payload()}))
    assert [model["inputTokens"] for model in entry["models"]] == list(range(64))
    assert entry["models"][0]["model"] == "00" + "x" * 298 + "..."
    assert entry["tokens"]["outputTokens"] == 100


def test_turn_record_has_the_decisions_on_the_agents_own_questions() -> None:
    def ask(tool: str, answer: str, role: Role = ROLE_AGENT) -> list[Message]:
        question = approvals.request_message([approvals.ToolCall("1", tool, {"a": "b"}, server=f"{tool}s")])
        question.role = role
        return [question, Message(role=ROLE_USER, parts=[{"text": answer}])]

    history = [
        *ask("unanswered", "perhaps"),
        *ask("read", "approve"),
        *ask("forged", "approve", ROLE_USER),
        *ask("delete", "deny"),
        *ask("x" * 1000, "approve"),
    ]
    entry, truncated = _encode_turn(Task(history=history)), "x" * 300 + "..."
    assert entry["approved"] == [
        {"server": "reads", "tool": "read"},
        {"server": truncated, "tool": truncated},
    ]
    assert entry["rejected"] == [{"server": "deletes", "tool": "delete"}]


@example("\x7f\x1b[2J\r\n\u2028\ud800", "payments")
@given(st.text(max_size=40), st.text(max_size=20))
def test_control_characters_are_escaped(value: str, namespace: str) -> None:
    line = encode_record(_record(value, namespace=namespace, peer=value, caller=Caller(value)))
    assert line.count(b"\n") == 1
    assert all(32 <= byte < 127 for byte in line[:-1])
    assert json.loads(line)["namespace"] == namespace


def test_long_values_are_truncated() -> None:
    assert len(encode_record(_record("\x00" * 100_000, peer="\U0001f600" * 100_000))) < 10_000
    assert json.loads(encode_record(_record("x" * 300)))["target"] == "x" * 300


def test_request_id_is_hashed() -> None:
    assert b"hunter2" not in encode_record(_record(request_id="hunter2"))
    assert request_digest("hunter2") == request_digest("hunter2") != request_digest("hunter\ud800")


def test_appends_to_private_file(path: Path, log: AuditLog) -> None:
    log.write(_record("1"))
    log.write(_record("2"))
    assert [line["target"] for line in _lines(path)] == ["1", "2"]
    assert stat.S_IMODE(path.stat().st_mode) == 0o600


def test_restart_keeps_existing_records(path: Path, log: AuditLog) -> None:
    log.write(_record("1"))
    other = AuditLog(lambda: open_audit_file(str(path)), WarningLog())
    other.write(_record("2"))
    other.close()
    log.write(_record("3"))
    assert [line["target"] for line in _lines(path)] == ["1", "2", "3"]


def test_reopen_follows_rotation(path: Path, log: AuditLog) -> None:
    log.write(_record("1"))
    path.rename(path.with_suffix(".1"))
    log.write(_record("2"))
    log.reopen()
    log.write(_record("3"))
    assert [line["target"] for line in _lines(path.with_suffix(".1"))] == ["1", "2"]
    assert [line["target"] for line in _lines(path)] == ["3"]


def test_failed_reopen_keeps_old_file(path: Path, log: AuditLog, warnings: WarningLog) -> None:
    path.rename(path.with_suffix(".1"))
    path.mkdir()
    log.reopen()
    log.write(_record("1"))
    assert [line["target"] for line in _lines(path.with_suffix(".1"))] == ["1"]
    assert len(warnings.lines) == 1
    assert "old audit log" in warnings.lines[0]


@pytest.mark.parametrize("kind", ["link", "directory", "pipe", "604", "602", "620", "nowhere", "nul"])
def test_rejects_unsafe_file(path: Path, kind: str) -> None:
    if kind == "link":
        path.symlink_to(path.with_suffix(".target"))
    elif kind == "directory":
        path.mkdir()
    elif kind == "pipe":
        os.mkfifo(path, 0o600)
    elif kind.isdigit():
        path.touch()
        path.chmod(int(kind, 8))
    name = {"nowhere": f"{path}/x/y", "nul": "a\0b"}.get(kind, str(path))
    with pytest.raises(AuditFileError):
        open_audit_file(name)
    assert not path.with_suffix(".target").exists()


@pytest.mark.parametrize("name", ["-", "/dev/stdout"])
def test_writes_to_standard_output(name: str, capfd: pytest.CaptureFixture[str]) -> None:
    log = AuditLog(lambda: open_audit_file(name), pytest.fail)
    log.write(_record("1"))
    log.close()
    assert json.loads(capfd.readouterr().out)["target"] == "1"


def test_no_descriptor_stays_open(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # Replace `os` in that module only, because threads of earlier tests may still open files.
    spy = SimpleNamespace(**vars(os) | {"open": Mock(wraps=os.open), "close": Mock(wraps=os.close)})
    monkeypatch.setattr("kagent_apply.server.auth.audit.os", spy)
    log = AuditLog(lambda: open_audit_file(str(path)), WarningLog())
    log.reopen()
    path.chmod(0o666)
    log.reopen()
    log.close()
    assert spy.open.call_count == spy.close.call_count == 3


def test_accepts_group_readable_file(path: Path) -> None:
    path.touch()
    path.chmod(0o640)
    os.close(open_audit_file(str(path)))
    assert stat.S_IMODE(path.stat().st_mode) == 0o640


def test_lost_records_are_reported_after_disk_recovers(
    path: Path, log: AuditLog, warnings: WarningLog, monkeypatch: pytest.MonkeyPatch
) -> None:
    write, free_bytes = os.write, [20]

    def nearly_full(descriptor: int, data: bytes) -> int:
        if not free_bytes[0]:
            raise OSError(28, "No space left on device")
        taken, free_bytes[0] = data[: free_bytes[0]], max(0, free_bytes[0] - len(data))
        return write(descriptor, taken)

    monkeypatch.setattr(os, "write", nearly_full)
    for target in "123":
        log.write(_record(target))
    assert log.lost == 3
    assert len(warnings.lines) == 1
    free_bytes[0] = 10_000
    log.write(_record("4"))
    log.write(_record("5"))
    torn, *rest = path.read_text().splitlines()
    assert torn == encode_record(_record("1"))[:20].decode()
    assert [line.get("lost", line.get("target")) for line in map(json.loads, rest)] == [3, "4", "5"]
    assert warnings.lines[1:] == ["the audit log is writable again; records lost: 3"]


def test_partial_line_is_terminated_on_open(path: Path) -> None:
    path.write_bytes(b'{"time":"2026')
    path.chmod(0o600)
    log = AuditLog(lambda: open_audit_file(str(path)), WarningLog())
    log.write(_record("1"))
    log.close()
    assert json.loads(path.read_text().splitlines()[1])["target"] == "1"


def test_partial_line_is_terminated_after_rotation(path: Path, log: AuditLog) -> None:
    replace_file(path, "{")
    log.reopen()
    log.write(_record("1"))
    assert json.loads(path.read_text().splitlines()[1])["target"] == "1"


def test_no_empty_line_is_added_to_a_file_that_cannot_be_read(path: Path) -> None:
    replace_file(path, "{}\n")
    log = AuditLog(lambda: os.open(path, os.O_WRONLY | os.O_APPEND), WarningLog())  # As after `>> FILE`.
    log.write(_record())
    log.close()
    assert len(_lines(path)) == 2


@LINUX_ONLY
def test_write_to_full_device_does_not_raise() -> None:
    warnings = WarningLog()
    log = AuditLog(lambda: os.open("/dev/full", os.O_WRONLY), warnings)
    log.write(_record())
    log.close()
    assert log.lost == 1
    assert "cannot write" in warnings.lines[0]


def test_concurrent_writes_do_not_interleave(path: Path, log: AuditLog) -> None:
    def write(name: str) -> None:
        for at in range(50):
            log.write(_record(f"{name}-{at}"))

    threads = [threading.Thread(target=write, args=(name,)) for name in "abcd"]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert sorted(line["target"] for line in _lines(path)) == sorted(
        f"{a}-{n}" for a in "abcd" for n in range(50)
    )


def test_can_write_to_pipe() -> None:
    read, write = os.pipe()
    log = AuditLog(lambda: os.dup(write), WarningLog())
    log.write(_record("1"))
    log.reopen()
    log.write(_record("2"))
    log.close()
    os.close(write)
    with os.fdopen(read) as stream:
        assert [json.loads(line)["target"] for line in stream] == ["1", "2"]
