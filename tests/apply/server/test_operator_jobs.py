"""Test how an operator ends what others own, with the guide's recipes, and what the audit log records."""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial

import pytest
from a2a.types.a2a_pb2 import TASK_STATE_CANCELED, TASK_STATE_INPUT_REQUIRED

from kagent_apply import Client, RequestError
from kagent_apply.store.sql import open_store
from tests.apply.agents.harness import commit_agents
from tests.apply.cli.calling import call
from tests.apply.cli.service import POLICY
from tests.apply.e2e.conftest import token, tokens_file
from tests.apply.revisions.harness import NAMESPACE
from tests.apply.server.pool import Pool

pytestmark = pytest.mark.process


@dataclass
class Team:
    pool: Pool
    operator: Client
    ann: Client
    bob: Client


@pytest.fixture
def team(pool: Pool) -> Team:
    """Start a server whose audit log goes to standard output."""
    (policy := pool.directory / "policy").write_text(POLICY.replace("operator", "caller-0"))
    tokens, store = tokens_file(pool.directory / "tokens", 3), f"sqlite:///{pool.directory}/store"
    address = pool.replica(tokens=tokens, policy=policy, store=store, audit="-", poll=1).server.address
    clients = []
    for number in range(3):
        (path := pool.directory / f"token{number}").write_text(token(number))
        clients.append(pool.stack.enter_context(Client(address, token_file=path)))
    return Team(pool, *clients)


def _converse(client: Client, text: str) -> tuple[str, str, str]:
    """Return the IDs of a new instance, its checkpoint, and its task that waits for approval."""
    instance = client.start("assistant").instance_id
    client.send(NAMESPACE, instance, text)
    checkpoint = client.create_checkpoint(NAMESPACE, instance).id
    return instance, checkpoint, client.send(NAMESPACE, instance, f"delete\n{text}").id


def _code(request: Callable[..., object], *arguments: str, **options: object) -> str:
    with pytest.raises(RequestError) as caught:
        request(NAMESPACE, *arguments, **options)
    return caught.value.code


def test_operator_ends_things_without_reading_or_approving(team: Team) -> None:
    operator, bob = team.operator, team.bob
    instance, checkpoint, task = _converse(team.ann, "gooseberry")
    assert _code(bob.list_checkpoints, all_creators=True) == "PERMISSION_DENIED"
    assert {
        _code(bob.get_checkpoint, checkpoint),
        _code(bob.delete_checkpoint, checkpoint),
        _code(bob.list_tasks, instance),
        _code(bob.cancel_task, instance, task),
    } == {"NOT_FOUND"}
    assert {
        _code(operator.fork, checkpoint),
        _code(operator.create_checkpoint, instance),
        _code(operator.get_turn, instance, task),
        _code(operator.send, instance, "approve", task_id=task),
    } == {"PERMISSION_DENIED"}

    (listed,) = operator.list_checkpoints(all_creators=True).checkpoints
    assert (listed.id, listed.creator, listed.agent_template.name) == (checkpoint, "caller-1", "assistant")
    tasks, last_use = operator.list_tasks(NAMESPACE, instance).tasks, datetime.now(UTC)
    canceled = operator.cancel_task(NAMESPACE, instance, tasks[0].id)
    assert (tasks[0].status.state, canceled.status.state) == (TASK_STATE_INPUT_REQUIRED, TASK_STATE_CANCELED)
    for private in ("gooseberry", "delete", "moment"):
        assert private not in f"{tasks} {canceled}"
    assert "an operator canceled" in str(team.ann.get_task(NAMESPACE, instance, task))
    assert not team.pool.assistant.calls

    team.pool.stop_replicas()
    with closing(open_store(f"sqlite:///{team.pool.directory}/store")) as store:
        assert store.find_idle(last_use)
        assert not store.find_idle(tasks[0].status.timestamp.ToDatetime(UTC))


def test_erasure_leaves_nothing_of_one_caller_in_substrate_or_the_database(team: Team) -> None:
    _, checkpoint, _ = _converse(team.ann, "gooseberry")
    team.ann.fork(NAMESPACE, checkpoint)
    _converse(team.bob, "rhubarb")
    connection = [
        f"--server={team.pool.replicas[0].server.address}",
        f"--token-file={team.pool.directory}/token0",
    ]
    assert call("erase", "--owner", "caller-1", "-n", NAMESPACE, *connection).status == 0
    assert (len(team.pool.control.actors), len(team.pool.control.tags)) == (1, 1)
    team.pool.stop_replicas()
    with closing(sqlite3.connect(team.pool.directory / "store")) as database:
        dump = "".join(database.iterdump()).lower()
    assert (b"gooseberry".hex() in dump, b"rhubarb".hex() in dump) == (False, True)


def test_each_ended_turn_has_one_audit_record(
    request: pytest.FixtureRequest, capfd: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    reporting_usage = partial(commit_agents, responses_api=True)
    monkeypatch.setattr("tests.apply.agents.assistant.commit_agents", reporting_usage)
    team: Team = request.getfixturevalue("team")  # `capfd` replaces its file after the setup.
    instance, _, task = _converse(team.ann, "gooseberry")
    revision = team.ann.get(NAMESPACE, instance).prepared_revision
    for answer in ("approve", "deny"):
        team.ann.send(NAMESPACE, instance, answer, task_id=task)
        task = team.ann.send(NAMESPACE, instance, "delete").id
    team.ann.delete(NAMESPACE, instance)
    team.pool.stop_replicas()

    output = capfd.readouterr().out
    assert "gooseberry" not in output
    turns = [record for record in map(json.loads, output.splitlines()) if record["call"] == "Task"]
    tools = [{"server": "tools", "tool": "delete", "decidedBy": "caller-1"}]
    assert [(turn["status"], turn["approved"], turn["rejected"]) for turn in turns] == [
        ("COMPLETED", [], []),
        ("COMPLETED", tools, []),
        ("COMPLETED", [], tools),
        ("CANCELED", [], []),
    ]
    assert {(turn["subject"], turn["revision"]) for turn in turns} == {("caller-1", revision)}
    assert all(turn["tokens"]["totalTokens"] for turn in turns)


def test_broken_start_is_shown_only_to_its_caller_and_to_operators(team: Team) -> None:
    def list_informed() -> list[Client]:
        return [
            client
            for client in (team.operator, team.ann, team.bob)
            if "SIGILL" in str(client.list_revisions())
        ]

    instance = team.ann.start("assistant").instance_id
    team.pool.control.crashes["ResumeActor"] = "killed by SIGILL"
    assert "SIGILL" in str(team.ann.send(NAMESPACE, instance, "hello").status)
    assert list_informed() == [team.operator, team.ann]
    team.pool.control.crashes.clear()
    assert team.ann.send(NAMESPACE, instance, "hello").artifacts
    assert list_informed() == []
