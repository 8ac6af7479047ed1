"""A wake reads its actor and its egress policy once each, and those reads still guard against each fault."""

from __future__ import annotations

from typing import Any

from tests.apply.backends.substrate.fake_v1 import RUNNING, SUSPENDED
from tests.apply.backends.substrate.harness import RULES
from tests.apply.sandboxes.conversation import Conversation, conversation

__all__ = ["conversation"]


def test_wake_makes_three_calls(conversation: Conversation) -> None:
    conversation.wake()
    assert conversation.control.take_calls() == ["GetActor", "GetActorEgressPolicy", "ResumeActor"]
    assert conversation.control.actors[conversation.key].status.state == RUNNING


def test_edited_policy_is_restored_before_the_actor_starts(conversation: Conversation) -> None:
    conversation.control.policies[conversation.key].rules.add().https.hostnames.append("paste.example.org")
    conversation.wake()
    assert conversation.control.take_calls()[-3:] == ["UpdateActorEgressPolicy", "GetActor", "ResumeActor"]
    assert len(conversation.control.policies[conversation.key].rules) == len(RULES)


def test_actor_that_takes_the_name_after_the_read_is_left_alone(conversation: Conversation) -> None:
    control = conversation.control

    def replace_once(_reply: Any) -> None:
        del control.changed["GetActor"]
        conversation.replace_actor()

    control.changed["GetActor"] = replace_once
    woken = conversation.wake()
    assert (woken.atespace, woken.name) != conversation.key
    assert control.actors[conversation.key].status.state == SUSPENDED
    assert list(control.policies) == [(woken.atespace, woken.name)]
