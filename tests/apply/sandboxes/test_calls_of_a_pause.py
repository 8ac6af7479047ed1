"""A pause reads its actor once, and that read still guards against each fault."""

from __future__ import annotations

from typing import Any

import pytest

from tests.apply.backends.substrate.fake_control import Fault
from tests.apply.backends.substrate.fake_v1 import RUNNING, SUSPENDED
from tests.apply.sandboxes.conversation import Conversation, conversation

__all__ = ["conversation"]


def test_pause_makes_two_calls(conversation: Conversation) -> None:
    conversation.wake()
    conversation.control.take_calls()
    assert conversation.pause()
    assert conversation.control.take_calls() == ["GetActor", "SuspendActor"]
    assert conversation.control.actors[conversation.key].status.state == SUSPENDED
    assert not conversation.idle.list_idle()


def test_replica_that_is_cut_off_claims_nothing(conversation: Conversation) -> None:
    conversation.wake()
    listed = conversation.idle.list_idle()
    for method in conversation.control.handlers:
        conversation.control.fail(method, Fault("UNAVAILABLE"), forever=True)
    assert not conversation.pause()
    # A claim would hide the instance, or restart its idle time.
    assert conversation.idle.list_idle() == listed


def test_unreadable_actor_fails_alone(conversation: Conversation, caplog: pytest.LogCaptureFixture) -> None:
    conversation.wake()
    listed = conversation.idle.list_idle()
    conversation.control.fail("GetActor", Fault("INTERNAL"), forever=True)
    assert not conversation.pause()
    # The instance was claimed, so the next eviction tries another one first.
    assert conversation.idle.list_idle() != listed
    assert conversation.instance.id in [getattr(record, "instance", "") for record in caplog.records]


def test_actor_is_not_suspended_if_its_instance_changes_after_the_read(conversation: Conversation) -> None:
    conversation.wake()

    def finish_turn_on_another_replica(_reply: Any) -> None:
        conversation.record_turn()

    conversation.control.changed["GetActor"] = finish_turn_on_another_replica
    assert not conversation.pause()
    assert conversation.control.actors[conversation.key].status.state == RUNNING


def test_actor_that_took_the_name_is_not_suspended(conversation: Conversation) -> None:
    conversation.replace_actor()
    conversation.control.actors[conversation.key].status.state = RUNNING
    assert conversation.pause()
    assert conversation.control.actors[conversation.key].status.state == RUNNING
