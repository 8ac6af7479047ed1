"""A message reaches only an actor of the reviewed revision, and only while this replica holds the lease."""

from __future__ import annotations

import threading
from dataclasses import replace
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest

from kagent_apply.backends.channels import CALL_CHECK, open_async_channel
from kagent_apply.backends.driver import ActorName, ActorState, ClientTLS, ObservedActor
from kagent_apply.common.loop import run_on_loop
from kagent_apply.model.errors import ActorGoneError, DriverUnavailableError
from kagent_apply.model.instance import SpareActor, State
from kagent_apply.sandboxes.connector import ActorConnector
from kagent_apply.sandboxes.lease import HeldLease, LeaseLostError
from kagent_apply.sandboxes.lookup import delete_spare
from kagent_apply.sandboxes.pausing import InstancePauser
from kagent_apply.sandboxes.replacement import ActorReplacement
from kagent_apply.sandboxes.waking import ActorWaker, _require_actor
from tests.apply.store.builders import instance, revision, with_state


def test_call_to_substrate_ends_with_its_lease() -> None:
    lease = HeldLease(15, started=0, now=lambda: 0)

    def suspend(*_: object) -> None:
        lease.end()
        check = CALL_CHECK.get()
        assert check is not None
        check()

    with pytest.raises(LeaseLostError):
        run_on_loop(ActorConnector(Mock(suspend=suspend), Mock()).suspend(instance(), "", lease))


def test_actor_is_not_used_if_the_lease_ends_while_it_wakes(monkeypatch: pytest.MonkeyPatch) -> None:
    lease = HeldLease(15, started=0, now=lambda: 0)

    def wake(*_: object) -> tuple[Mock, ...]:
        lease.end()
        return Mock(), Mock(), Mock()

    monkeypatch.setattr(ActorWaker, "wake", wake)
    with pytest.raises(LeaseLostError):
        run_on_loop(ActorConnector(Mock(), Mock()).connect(instance(), "", lease, None).__aenter__())


@pytest.mark.parametrize("field", ["uid", "template_namespace", "actor_template"])
def test_actor_with_another_identity_or_template_gets_no_message(field: str) -> None:
    member = replace(instance().members[0], uid="uid")
    own = ObservedActor(
        ActorName("payments", member.actor), "uid", "payments", member.actor_template, ActorState.RUNNING
    )
    change: dict[str, Any] = {field: "other"}
    with pytest.raises(ActorGoneError):
        _require_actor(Mock(actor=lambda *_: replace(own, **change)), instance(), member)


def test_sandbox_cannot_ask_for_the_skill_of_another() -> None:
    client = AsyncMock(missing_skills=AsyncMock(return_value={"own", "other"}))
    member = replace(revision().members[0], skills={"own": "triage"})
    run_on_loop(ActorConnector(Mock(), Mock())._deliver_skills(client, instance(), member))
    assert [call.args[0] for call in client.upload_skill.call_args_list] == ["own"]


def test_actor_is_not_replaced_if_another_replica_has_replaced_it() -> None:
    before = with_state(instance(), State.READY)
    actors = Mock(reread=lambda _: before, revision=lambda *_: revision())
    replacement = ActorReplacement(actors, before, "")
    actors.reread = lambda _: replace(before, members=(replace(before.members[0], uid="new"),))
    with pytest.raises(DriverUnavailableError):
        replacement.replace_lost()
    actors.driver.create.assert_not_called()


def test_actor_that_took_the_name_of_a_spare_is_not_deleted() -> None:
    driver = Mock(actor=lambda *_: Mock(uid="other"))
    delete_spare(driver, instance(), replace(instance().members[0], spare=SpareActor("spare", "uid")), 1)
    driver.delete.assert_not_called()


def test_pause_suspends_all_sandboxes_at_once() -> None:
    tree = instance()
    assert len(tree.members) > 1
    all_have_begun = threading.Barrier(len(tree.members))
    actors = Mock(find_all=lambda *_: {}, suspend_found=lambda *_: all_have_begun.wait(60))
    assert InstancePauser(Mock(claim_idle=lambda *_: tree), actors, lease_seconds=120).pause(Mock())


def test_suspension_of_an_idle_instance_stops_when_its_lease_is_lost() -> None:
    suspended: list[str] = []

    def suspend(_instance: object, path: str, _actor: object) -> None:
        pauser._renew_leases()
        if check := CALL_CHECK.get():
            check()
        suspended.append(path)

    store = Mock(claim_idle=lambda *_: instance(), renew_idle=lambda *_: False)
    pauser = InstancePauser(store, Mock(find_all=lambda *_: {}, suspend_found=suspend), lease_seconds=120)
    assert not pauser.pause(Mock())
    assert not suspended


def test_connection_to_the_router_uses_its_tls_settings(monkeypatch: pytest.MonkeyPatch) -> None:
    library = Mock()
    monkeypatch.setattr("kagent_apply.backends.channels.grpc", library)
    assert open_async_channel("router:443", ClientTLS()) is library.aio.secure_channel.return_value
