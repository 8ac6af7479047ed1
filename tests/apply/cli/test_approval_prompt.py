"""A person approves only a call that the terminal has shown."""

from __future__ import annotations

import os
import select

import pytest

from kagent_apply.cli.approvals import ask, ask_to_wait, show_call
from kagent_runtime.protocol.approvals import ToolCall


def test_call_cannot_erase_itself_or_scroll_out_of_view(capsys: pytest.CaptureFixture[str]) -> None:
    show_call(ToolCall("1", "delete\x1b[2K\rread", {"padding": " " * 100}))
    shown = capsys.readouterr().err.removesuffix("\n")
    assert shown.isprintable()
    assert " " * 100 not in shown


def test_text_that_was_typed_before_the_question_approves_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    keyboard, terminal = os.openpty()
    with open(keyboard, "wb", buffering=0) as keys, open(terminal) as stdin:
        keys.write(b"y\n")
        select.select([stdin], [], [], 60)
        monkeypatch.setattr("sys.stdin", stdin)
        monkeypatch.setattr("click.echo", lambda *_, **__: keys.write(b"n\n"))
        (decision,) = ask([ToolCall("1", "delete", {})])
    assert not decision.approved


def test_calls_for_an_approver_cannot_be_split(monkeypatch: pytest.MonkeyPatch) -> None:
    # The user would believe that the second call is denied, although an approver could still let it run.
    calls = [ToolCall("1", "refund", {}), ToolCall("2", "erase", {})]
    lines = iter([f"approve {calls[0].id}\n", "n zu früh\n"])
    keyboard, terminal = os.openpty()
    with open(keyboard, "wb", buffering=0) as keys, open(terminal) as stdin:

        def answer_questions(text: str, **_options: object) -> None:
            if "Wait for one?" in text:
                keys.write(next(lines).encode())

        monkeypatch.setattr("sys.stdin", stdin)
        monkeypatch.setattr("click.echo", answer_questions)
        decisions = ask_to_wait(calls)
    assert [(decision.approved, decision.reason) for decision in decisions] == [(False, "zu früh")] * 2
