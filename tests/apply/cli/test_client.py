"""Test the requests, output and exit codes of the client commands."""

from __future__ import annotations

import json
import os
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock, patch

import pytest
import yaml
from syrupy.assertion import SnapshotAssertion

from kagent_apply.cli.chat import ChatLoop
from kagent_apply.cli.tables import Screen
from kagent_apply.cli.terminal import Terminal
from kagent_apply.client import Client
from kagent_apply.errors import RequestError
from kagent_apply.model.errors import RefusedError, RpcReason, StatusCode
from kagent_apply.model.instance import AgentName, State
from kagent_apply.model.requests import CreateRequest
from kagent_apply.revisions.status import PairStatus
from tests.apply.cli.calling import call
from tests.apply.server.fakes import STORE_DOWN, Fakes, instance, succeed, uuid

IN = ("-n", "payments")
CREATE = ("create", *IN, "--harness", "python-runtime", "--template", "triage")
AGE = timedelta(hours=3, minutes=20)


def store_instances(fakes: Fakes, *kept: Any) -> None:
    """Store instances that were created and last used three hours ago."""
    then = datetime.now(UTC) - AGE
    fakes.store.rows = {result.id: replace(result, created_at=then, used_at=then) for result in kept}


def test_list_prints_table(fakes: Fakes) -> None:
    store_instances(fakes, instance(1), instance(2, State.FAILED), instance(3, creator="bob"))
    fakes.revisions.listed = [PairStatus(instance().agent, instance().revision, "", "")]
    assert call("list", *IN).out == (
        "ID                                    HARNESS         AGENT   REVISION      STATE   ACTIVITY"
        "  AGE  USED\n"
        "00000000-0000-4000-8000-000000000001  python-runtime  triage  000000000000  READY   paused  "
        "  3h   3h\n"
        "00000000-0000-4000-8000-000000000002  python-runtime  triage  000000000000  FAILED  -       "
        "  3h   3h\n"
    )
    assert call("list", *IN, "--all-creators").out.splitlines()[3] == (
        "00000000-0000-4000-8000-000000000003  python-runtime  triage  000000000000"
        "  READY   paused    bob      3h   3h"
    )


def test_list_follows_pages_up_to_limit(fakes: Fakes) -> None:
    store_instances(fakes, *(instance(number) for number in range(1, 231)))
    whole = call("list", *IN, "-o", "json")
    assert len(whole.json["agentInstances"]) == 230
    assert (whole.err, "nextPageToken" in whole.json.get("page", {})) == ("", False)
    some = call("list", *IN, "--limit", "101", "-o", "json")
    assert len(some.json["agentInstances"]) == 101
    assert "`--limit`" in some.err
    assert call("list", *IN, "--limit", "230").err == ""


@pytest.mark.parametrize(
    "command",
    [
        ("list", *IN),
        ("list", *IN, "--all-creators"),
        ("revisions", "-n", "elsewhere"),
        ("revisions",),
    ],
    ids=" ".join,
)
def test_empty_table_prints_note(fakes: Fakes, command: tuple[str, ...], snapshot: SnapshotAssertion) -> None:
    store_instances(fakes)
    assert call(*command).err == snapshot
    assert call(*command, "-o", "json").err == ""


def test_list_filters_by_labels(fakes: Fakes) -> None:
    store_instances(fakes, instance(1), instance(2, labels={"team": "b", "x": ""}))
    for labels in (("-l", "team=b", "-l", "x="), ("-l", "team=b,x=")):
        found = call("list", *IN, *labels, "-o", "json").json["agentInstances"]
        assert [result["id"] for result in found] == [uuid(2)]


@pytest.mark.parametrize(
    ("labels", "expected"),
    [
        (("-l", "team"), "`team` in `--label` is not `KEY=VALUE`"),
        (("-l", "a=1,"), "`` in `--label` is not `KEY=VALUE`"),
        (("-l", "=1"), "`=1` in `--label` is not `KEY=VALUE`"),
        (("-l", "a=1", "-l", "a=2"), "`--label` has the key `a` twice"),
        (("-l", "a=1,a=1"), "`--label` has the key `a` twice"),
    ],
)
def test_rejects_invalid_labels(fakes: Fakes, labels: tuple[str, ...], expected: str) -> None:
    found = call("list", *IN, *labels)
    assert (found.status, found.err.splitlines()[-1]) == (2, f"Error: {expected}")


def test_json_and_yaml_output(fakes: Fakes) -> None:
    store_instances(fakes, instance(1))
    as_json = call("get", *IN, uuid(1), "-o", "json").json
    assert as_json["agentInstance"]["preparedRevision"] == "sha256:" + "0" * 64
    assert as_json["agentInstance"]["state"] == "AGENT_INSTANCE_STATE_READY"
    assert yaml.safe_load(call("get", *IN, uuid(1), "-o", "yaml").out) == as_json


@pytest.mark.parametrize(
    ("command", "state"), [("suspend", "SUSPENDED"), ("resume", "READY"), ("delete", "DELETED")]
)
def test_operations_print_new_state(fakes: Fakes, command: str, state: str) -> None:
    shown = call(command, *IN, uuid(1)).out
    assert shown.splitlines()[3].split() == ["state", state]
    assert fakes.operations.calls[0][0] == command


def test_create_prints_reusable_request_id(fakes: Fakes) -> None:
    result = call(*CREATE)
    given = result.err.removeprefix("request id: ").strip()
    assert call(*CREATE, "--request-id", given).err == ""
    first, second = (request for _, _, request, _ in fakes.operations.calls)
    assert first == second == CreateRequest(AgentName("payments", "python-runtime", "triage"), given)


def test_create_retries_with_same_request_id(fakes: Fakes, monkeypatch: pytest.MonkeyPatch) -> None:
    pauses: list[float] = []
    monkeypatch.setattr("kagent_apply.client.time", SimpleNamespace(sleep=pauses.append))

    def act(*args: Any) -> Any:
        if len(fakes.operations.calls) < 4:
            raise RefusedError(RpcReason.SUBSTRATE_UNAVAILABLE, "Substrate is down", "retry")
        return succeed(*args)

    fakes.operations.act = act
    result = call(*CREATE)
    assert result.status == 0
    assert len({request for _, _, request, _ in fakes.operations.calls}) == 1
    assert pauses == [0.25, 0.5, 1.0]
    assert result.err.splitlines()[1:] == ["Substrate is down (UNAVAILABLE); retrying"]


def test_create_does_not_retry_permanent_error(fakes: Fakes) -> None:
    def act(*_: Any) -> Any:
        raise RefusedError(RpcReason.NO_REVISION_SERVES, "the agent is not committed", "commit it")

    fakes.operations.act = act
    result = call(*CREATE, "--request-id", "once")
    assert result.status == 1
    assert result.err == "error: the agent is not committed (FAILED_PRECONDITION)\n  hint: commit it\n"
    assert len(fakes.operations.calls) == 1


def test_create_stops_retrying_at_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    # Retry once. The second pause would exceed the timeout.
    monkeypatch.setattr(
        "kagent_apply.client.Backoff", lambda *_, **__: Mock(next_delay=iter([0, 3600]).__next__)
    )
    result = call(*CREATE, "--server", "127.0.0.1:1", "--timeout", "60", "--request-id", "once")
    assert result.status == 2
    assert "cannot connect to `127.0.0.1:1`" in result.err.splitlines()[-2]


ERRORS = {
    "unknown-instance": (("get", *IN, uuid(7)), 1),
    "invalid-id": (("get", *IN, f"x{uuid(7)[1:]}"), 1),
    "no-agents": (("create", "-n", "empty", "triage"), 2),
    "short-id": (("get", *IN, "7"), 1),
    "missing-token": (("list", *IN, "--token-file", "/nowhere"), 2),
    "missing-ca": (("list", *IN, "--tls-ca", "/nowhere"), 2),
    "no-key": (("list", *IN, "--tls-cert", "/nowhere"), 2),
    "zero-timeout": (("list", *IN, "--timeout", "0"), 2),
    "unreachable": (("list", *IN, "--server", "127.0.0.1:1"), 2),
}


@pytest.mark.parametrize(("args", "status"), ERRORS.values(), ids=ERRORS)
def test_errors(fakes: Fakes, args: tuple[str, ...], status: int, snapshot: SnapshotAssertion) -> None:
    found = call(*args)
    assert (found.status, found.out) == (status, "")
    assert found.err == snapshot


def test_internal_error_shows_incident_id(fakes: Fakes) -> None:
    fakes.store.down = ValueError("a secret")
    found = call("list", *IN)
    assert f"`{uuid(99)}` (INTERNAL)" in found.err
    fakes.store.down = STORE_DOWN
    assert call("list", *IN).err.startswith(f"error: {STORE_DOWN} (INTERNAL)\n")


def test_timeout_warns_that_operation_continues(fakes: Fakes) -> None:
    import threading

    go = threading.Event()

    def act(*args: Any) -> Any:
        assert go.wait(300)
        return succeed(*args)

    fakes.operations.act = act
    found = call("suspend", *IN, uuid(1), "--timeout", "0.2")
    go.set()
    assert found.status == 1
    assert "may still be running" in found.err


PAIRS = [
    PairStatus(AgentName("a", "h", "same"), "sha256:" + "1" * 64, "sha256:" + "1" * 64, "c" * 40),
    PairStatus(AgentName("a", "h", "behind"), "sha256:" + "1" * 64, "", "c" * 40, "the lock is not valid"),
    PairStatus(AgentName("b", "h", "none"), "", "sha256:" + "2" * 64, "c" * 40, "it is not ready"),
]


def test_revisions_prints_table_and_problems(fakes: Fakes) -> None:
    fakes.revisions.listed = PAIRS
    fakes.revisions.ref_problem = "the ref cannot be read\x1b[2J"
    found = call("revisions")
    assert found.out == (
        "NAMESPACE  HARNESS  AGENT   SERVING       COMMITTED     COMMIT        PROBLEM\n"
        "a          h        same    111111111111  111111111111  cccccccccccc\n"
        "a          h        behind  111111111111  none          cccccccccccc  the lock is not valid\n"
        "b          h        none    none          222222222222  cccccccccccc  it is not ready\n"
    )
    assert found.err == "warning: the ref cannot be read\N{REPLACEMENT CHARACTER}[2J\n"
    assert len(call("revisions", "-n", "b", "-o", "json").json["agents"]) == 1


def test_sends_token_from_file(fakes: Fakes, tmp_path: Path) -> None:
    (tmp_path / "token").write_text("bob\n")
    store_instances(fakes, instance(1, creator="bob"))
    assert len(call("list", *IN, "--token-file", str(tmp_path / "token")).out.splitlines()) == 2


@pytest.mark.parametrize("text", ["", "\n", "a b", "a\nb", "é"])
def test_rejects_invalid_token_file(fakes: Fakes, tmp_path: Path, text: str) -> None:
    (tmp_path / "token").write_text(text)
    found = call("list", *IN, "--token-file", str(tmp_path / "token"))
    assert found.status == 2
    assert found.err.startswith(f"error: `{tmp_path}/token`")
    assert fakes.tokens.seen == []


def test_remote_token_requires_tls(tmp_path: Path) -> None:
    (tmp_path / "token").write_text("bob")
    found = call("list", *IN, "--server", "example.com:1", "--token-file", str(tmp_path / "token"))
    assert found.status == 2
    assert "without TLS" in found.err


def test_loopback_bypasses_proxy(fakes: Fakes) -> None:
    assert (
        call(
            "list", *IN, env={"http_proxy": "http://127.0.0.1:1", "https_proxy": "http://127.0.0.1:1"}
        ).status
        == 0
    )


def test_control_characters_from_server_are_replaced(fakes: Fakes) -> None:
    def act(*_: Any) -> Any:
        raise RefusedError(
            RpcReason.WRONG_STATE,
            "\x1b[2J\N{RIGHT-TO-LEFT OVERRIDE}busy",
            "wait\x07",
            status=StatusCode.ABORTED,
        )

    store_instances(fakes, instance(1, creator="\x1b]0;x\x07"))
    fakes.operations.act = act
    shown = call("get", *IN, uuid(1), "--token-file", "/dev/null").err + call("suspend", *IN, uuid(1)).err
    shown += call("list", *IN, "--all-creators", "--color", "never").out
    assert "busy" in shown
    assert not set(shown) & set("\x1b\x07\N{RIGHT-TO-LEFT OVERRIDE}")


def test_color_option(fakes: Fakes) -> None:
    store_instances(fakes, instance(1), instance(2, State.FAILED))
    plain, colored = call("list", *IN).out, call("list", *IN, "--color", "always").out
    assert "\033[32mREADY\033[0m" in colored
    assert "\033[31mFAILED\033[0m" in colored
    import re

    assert re.sub(r"\033\[[0-9]*m", "", colored) == plain


def test_json_is_ascii(fakes: Fakes) -> None:
    store_instances(fakes, instance(1, labels={"team": "é\u202e"}))
    assert call("list", *IN, "-o", "json").out.isascii()
    assert json.loads(call("get", *IN, uuid(1), "-o", "json").out)["agentInstance"]["labels"] == {
        "team": "é\u202e"
    }


def test_transcript_does_not_hide_a_refusal_behind_a_local_conversation(fakes: Fakes, tmp_path: Path) -> None:
    fakes.policy.forbidden = {"get", "list"}
    (tmp_path / "token").write_text("valid")
    with patch("kagent_local.cli.stored.find_local", return_value=None) as find_local:
        assert "NOT_FOUND" in call("transcript", "triage", f"--token-file={tmp_path}/token").err
        assert "PERMISSION_DENIED" in call("transcript", "-n", "payments", "triage").err
    assert not find_local.called


def test_dry_run_refuses_to_update_a_failed_instance(fakes: Fakes) -> None:
    store_instances(fakes, instance(1, State.FAILED))
    with patch.object(fakes.operations, "plan_update", return_value=Mock(revision="new"), create=True):
        result = call("update", *IN, uuid(1), "--dry-run")
    assert (result.status, result.out, "ABORTED" in result.err) == (1, "", True)


@pytest.mark.parametrize("retry_after", [0, 1], ids=["size", "rate"])
def test_limit_is_retryable_only_if_the_server_says_so(fakes: Fakes, retry_after: int) -> None:
    refusal = RefusedError(RpcReason.LIMIT_EXCEEDED, "too much", "send less", retry_after=retry_after)
    with (
        patch.object(fakes.store, "instance", side_effect=refusal),
        Client(os.environ["KAGENT_APPLY_SERVER"]) as client,
        pytest.raises(RequestError) as caught,
    ):
        client.get("payments", uuid(1))
    assert (caught.value.reason, caught.value.retryable) == ("LIMIT_EXCEEDED", bool(retry_after))


def test_chat_opens_for_a_caller_who_may_send_but_not_read(fakes: Fakes) -> None:
    fakes.policy.forbidden = {"get", "list"}
    with (
        Client(os.environ["KAGENT_APPLY_SERVER"]) as client,
        patch("sys.stdin", Mock(isatty=lambda: True)),
        patch("kagent_apply.cli.chat._prompt", return_value=[]),
    ):
        assert ChatLoop(Terminal(client, "payments", uuid(1), Screen(width=None, color=False))).run()
