"""Test how the pieces of a reply become events, with timers that fire only when the test says so."""

from __future__ import annotations

from collections.abc import Iterator
from unittest.mock import Mock, patch

import pytest
from a2a.types.a2a_pb2 import Message, Part, Task

from kagent_runtime.engine import Turn
from kagent_runtime.protocol import Activity
from kagent_runtime.tasks import _Run


@pytest.fixture
def call_later() -> Iterator[Mock]:
    with patch("kagent_runtime.tasks.asyncio") as fake, patch.object(_Run, "_run", Mock()):
        fake.create_task().done.return_value = False
        fake.create_task().cancelling.return_value = 0
        yield fake.get_running_loop().call_later


def start_turn() -> Turn:
    log = Mock(task=Task, ids=("task", "context"))
    return _Run(Mock(), log, Message(parts=[Part(text="Hello")]), "", user=None).turn


def test_activity_cancels_the_timer_of_the_text_that_it_sends(call_later: Mock) -> None:
    turn = start_turn()
    turn.write("Let me look.")
    call_later.return_value.cancel.assert_not_called()
    turn.report(Activity("", "notice", "", "completed", "waiting"))
    call_later.return_value.cancel.assert_called_once()


def test_text_waits_longer_the_more_the_user_has_to_read(call_later: Mock) -> None:
    turn = start_turn()
    for length in 10, 190, 5000, 10:
        turn.write("x" * length)
        _, flush = call_later.call_args.args
        flush()
    turn.report(Activity("", "notice", "", "completed", "waiting"))
    turn.write("Done.")
    assert [call.args[0] for call in call_later.call_args_list] == pytest.approx([0, 0.1, 0.2, 0.25, 0])
