"""A message reaches only an actor of the reviewed revision, and only while this replica holds the lease."""

from __future__ import annotations

from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from kagent_apply.backends.channels import CALL_CHECK
from kagent_apply.backends.driver import Actor, ActorName, ActorState
from kagent_apply.conversations.actors import Actors, _require_actor
from kagent_apply.conversations.replacement import ActorReplacement
from kagent_apply.instances.lease import HeldLease, LeaseLostError
from kagent_apply.loop import run_on_loop
from kagent_apply.model.errors import ActorGoneError, DriverUnavailableError
from kagent_apply.model.instance import State
from tests.apply.store.builders import instance, revision, with_state


def test_late_renewal_does_not_revive_an_expired_lease() -> None:
    lease = HeldLease(15, started=0, now=lambda: 14.5)  # The last second is a margin for slow calls.
    lease.extend(started=10)
    with pytest.raises(LeaseLostError):
        lease.check()


def test_call_to_substrate_ends_with_its_lease() -> None:
    lease = HeldLease(15, started=0, now=lambda: 0)

    def suspend(*_: object) -> None:
        lease.end()
        check = CALL_CHECK.get()
        assert check is not None
        check()

    with pytest.raises(LeaseLostError):
        run_on_loop(Actors(Mock(suspend=suspend), Mock()).suspend(instance(), "", lease))


def test_actor_is_not_used_if_the_lease_ends_while_it_wakes(monkeypatch: pytest.MonkeyPatch) -> None:
    lease = HeldLease(15, started=0, now=lambda: 0)

    def wake(*_: object) -> tuple[Mock, ...]:
        lease.end()
        return Mock(), Mock(), Mock()

    monkeypatch.setattr(Actors, "_wake_or_replace", wake)
    with pytest.raises(LeaseLostError):
        run_on_loop(Actors(Mock(), Mock()).connect(instance(), "", lease, None).__aenter__())


def test_actor_with_another_template_gets_no_message() -> None:
    member = replace(instance().members[0], uid="uid")
    actor = Actor(ActorName("payments", member.actor), "uid", "payments", "unreviewed", ActorState.RUNNING)
    with pytest.raises(ActorGoneError):
        _require_actor(Mock(actor=lambda *_: actor), instance(), member)


def test_sandbox_cannot_ask_for_the_skill_of_another() -> None:
    client = AsyncMock(missing_skills=AsyncMock(return_value={"own", "other"}))
    member = replace(revision().members[0], skills={"own": "triage"})
    run_on_loop(Actors(Mock(), Mock())._deliver_skills(client, instance(), member))
    assert [call.args[0] for call in client.upload_skill.call_args_list] == ["own"]


def test_actor_is_not_replaced_if_another_replica_has_replaced_it() -> None:
    before = with_state(instance(), State.READY)
    actors = Mock(reread=lambda _: before, revision=lambda *_: revision())
    replacement = ActorReplacement(actors, before, "")
    actors.reread = lambda _: replace(before, members=(replace(before.members[0], uid="new"),))
    with pytest.raises(DriverUnavailableError):
        replacement.replace_lost()
    actors.driver.create.assert_not_called()
