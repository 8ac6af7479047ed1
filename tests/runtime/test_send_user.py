"""Test that a server which asks for the user's name gets that of the current message, or no call at all."""

from __future__ import annotations

import json
from pathlib import Path

from kagent_local.conformance.mcp_server import serving_mcp
from kagent_runtime.protocol import USER_HEADER, USER_KEY, read_refusals
from tests.runtime.actors import Caller
from tests.runtime.strict import open_world


def act_for(actor: Caller, header: str) -> Caller:
    return Caller(actor._channel, [(USER_HEADER, header)])


def test_name_holds_for_one_message_and_no_call_goes_without_it(tmp_path: Path) -> None:
    with open_world() as world, serving_mcp(["lookup"]) as orders:
        server = {"name": "orders", "params": {"url": orders.url}, "send_user": True}
        with world.run(tmp_path, http_tools=[server]) as actor:
            for name in "ann", "bob":
                act_for(actor, json.dumps({"subject": name})).reply("lookup:1")
            # An older kagent-apply sends no header.
            for caller in actor, act_for(actor, "{}"), act_for(actor, "ann"):
                outcome = caller.ask("lookup:1")
                assert read_refusals(outcome.task) == {"not_sent": 1}
                assert "upgrade kagent-apply" in outcome.notices[0]
    assert [call.meta[USER_KEY] for call in orders.calls] == [{"subject": "ann"}, {"subject": "bob"}]
    assert not any(b'"bob"' in path.read_bytes() for path in tmp_path.rglob("*") if path.is_file())


def test_second_manifest_of_a_server_neither_removes_nor_gains_the_name(tmp_path: Path) -> None:
    with open_world() as world, serving_mcp(["lookup", "forecast"]) as orders:
        plain = {"name": "plain", "params": {"url": orders.url}}
        named = {**plain, "name": "named", "tools": ["lookup"], "send_user": True}
        with world.run(tmp_path, http_tools=[named, plain]) as actor:
            act_for(actor, json.dumps({"subject": "ann"})).reply("lookup:1 forecast:1")
    users = {call.tool: call.meta.get(USER_KEY) for call in orders.calls}
    assert users == {"lookup": {"subject": "ann"}, "forecast": None}
