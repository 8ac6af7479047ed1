"""Test actor state changes against a model, and recovery from interrupted ones."""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule

from kagent_apply.local.database import Change, ControlError, Key
from kagent_apply.local.driver import open_echo
from kagent_apply.local.resources import put_actor
from kagent_render.target.messages import ateapi_v1_pb2
from tests.apply.local.calls import STATE, TEAM, Client, code_of

_KEY = Key("actor", TEAM, "a")
_ANOTHER = "00000000-0000-4000-8000-000000000000"

_NAMES = st.sampled_from(["a", "b", "c"])
_NOTE = "note"


_MOVES = {
    "resume": ({"SUSPENDED"}, "RUNNING", {"RUNNING"}),
    "suspend": ({"RUNNING"}, "SUSPENDED", {"SUSPENDED"}),
}
"""For each call: its start states, its end state, and the states in which it does nothing."""


def _opened(directory: Path) -> Client:
    return Client(open_echo(directory))


def _leave_in_state(client: Client, state: str) -> str:
    """Store an actor in `state` with a data file, close the backend and return the actor's UID."""
    client.begin()
    actor = client.create("a")
    uid = str(actor.metadata.uid)
    client.control.directories.create(uid)
    (client.control.directories.data(uid) / "kept").write_text("data")
    actor.status.state = STATE[state]

    def keep(change: Change) -> None:
        put_actor(change, actor)

    client.control._database.change(keep)
    client.control.close()
    return uid


@pytest.mark.parametrize(
    ("left", "found"),
    [("SUSPENDING", "SUSPENDED"), ("RESUMING", "RESUMING"), ("RUNNING", "RUNNING")],
)
def test_interrupted_transition_keeps_data(tmp_path: Path, left: str, found: str) -> None:
    uid = _leave_in_state(_opened(tmp_path), left)
    client = _opened(tmp_path)
    assert client.state("a") == found
    assert (tmp_path / "actors" / uid / "snapshot").exists() is (found == "SUSPENDED")
    assert client.resume("a").actor.metadata.uid == uid
    assert (client.control.directories.data(uid) / "kept").read_text() == "data"
    client.control.close()


def test_interrupted_deletion_is_completed(tmp_path: Path) -> None:
    uid = _leave_in_state(_opened(tmp_path), "DELETING")
    client = _opened(tmp_path)
    assert code_of(lambda: client.get("a")) == "NOT_FOUND"
    assert not (tmp_path / "actors" / uid).exists()
    client.control.close()


def test_removes_only_orphaned_actor_directories(tmp_path: Path) -> None:
    kept = _leave_in_state(_opened(tmp_path), "RUNNING")
    (tmp_path / "actors" / _ANOTHER / "live").mkdir(parents=True)
    (tmp_path / "actors" / "notes").mkdir()
    _opened(tmp_path).control.close()
    assert {path.name for path in (tmp_path / "actors").iterdir()} == {kept, "notes"}


def _moved(client: Client, uid: str) -> None:
    """Simulate a kill between renaming the directory and storing the new state."""
    client.control.directories.save_snapshot(uid, include_scratch=False)


def _restored(client: Client, uid: str) -> None:
    client.control.directories.save_snapshot(uid, include_scratch=False)
    client.control.directories.restore(uid)


@pytest.mark.parametrize("between", [_moved, _restored])
@pytest.mark.parametrize("then", [Client.suspend, Client.resume])
def test_data_survives_kill_after_rename(
    tmp_path: Path, between: Callable[[Client, str], None], then: Callable[[Client, str], Any]
) -> None:
    uid = _leave_in_state(_opened(tmp_path), "RUNNING")
    client = _opened(tmp_path)
    between(client, uid)
    then(client, "a")
    client.suspend("a")
    assert (tmp_path / "actors" / uid / "snapshot" / "data" / "kept").read_text() == "data"
    client.resume("a")
    client.control.close()


def test_crash_applies_only_to_running_actor_with_same_uid(echo: Client) -> None:
    echo.begin()
    created = echo.create("a")
    crashed = echo.control._lifecycle.record_crash
    crashed(_KEY, created.metadata.uid, "not running")
    assert echo.state("a") == "SUSPENDED"
    version = echo.resume("a").actor.metadata.version
    crashed(_KEY, _ANOTHER, "another")
    assert echo.state("a") == "RUNNING"
    crashed(_KEY, created.metadata.uid, "this")
    found = echo.get("a")
    assert (found.status.state, found.status.crash.message) == (ateapi_v1_pb2.ACTOR_STATE_CRASHED, "this")
    assert found.metadata.version == version + 1
    for raised in (echo.resume, echo.suspend):
        assert code_of(partial(raised, "a")) == "FAILED_PRECONDITION"
    echo.delete("a")


@dataclass(frozen=True)
class _Actor:
    uid: str
    state: str = "SUSPENDED"
    version: int = 1
    note: str = ""


class ActorStates(RuleBasedStateMachine):
    """Three actors, each with a file that must survive until the actor is deleted."""

    def __init__(self) -> None:
        super().__init__()
        self.directory = Path(tempfile.mkdtemp())
        self.client = Client(open_echo(self.directory)).begin()
        self.model: dict[str, _Actor] = {}
        self.uids: set[str] = set()

    def teardown(self) -> None:
        self.client.control.close()
        shutil.rmtree(self.directory)

    @rule(name=_NAMES)
    def create(self, name: str) -> None:
        expected = "ALREADY_EXISTS" if name in self.model else ""
        created, code = self._try(lambda: self.client.create(name))
        assert code == expected
        if created is not None:
            assert created.metadata.uid not in self.uids
            self.uids.add(created.metadata.uid)
            self.model[name] = _Actor(created.metadata.uid)

    @rule(name=_NAMES, move=st.sampled_from(sorted(_MOVES)))
    def move(self, name: str, move: str) -> None:
        leads, to, stays = _MOVES[move]
        actor = self.model.get(name)
        _, code = self._try(lambda: getattr(self.client, move)(name))
        if actor is None:
            assert code == "NOT_FOUND"
        elif actor.state in leads:
            self.model[name] = replace(actor, state=to, version=actor.version + 1)
            assert code == ""
        else:
            assert code == ("" if actor.state in stays else "FAILED_PRECONDITION")

    @rule(name=_NAMES, text=st.sampled_from(["x", "y"]))
    def write(self, name: str, text: str) -> None:
        actor = self.model.get(name)
        if actor is not None and actor.state == "RUNNING":
            data = self.client.control.directories.data(actor.uid)
            data.mkdir(parents=True, exist_ok=True)
            (data / _NOTE).write_text(text)
            self.model[name] = replace(actor, note=text)

    @rule(name=_NAMES, uid=st.sampled_from(["own", "other", ""]))
    def delete(self, name: str, uid: str) -> None:
        actor = self.model.get(name)
        fields = {"own": actor.uid if actor else "none", "other": "other", "": ""}[uid]
        options = ateapi_v1_pb2.DeleteOptions(uid=fields)
        _, code = self._try(lambda: self.client.delete(name, options=options))
        if actor is None:
            assert code == "NOT_FOUND"
        elif uid == "other":
            assert code == "ABORTED"
        else:
            assert code == ""
            del self.model[name]

    @rule()
    def open_again(self) -> None:
        self.client.control.close()
        self.client = Client(open_echo(self.directory))

    @invariant()
    def state_matches_model(self) -> None:
        listed = self.client.call("ListActors", ateapi_v1_pb2.ListActorsRequest(atespace=TEAM)).actors
        found = {
            actor.metadata.name: _Actor(
                actor.metadata.uid,
                ateapi_v1_pb2.ActorState.Name(actor.status.state).removeprefix("ACTOR_STATE_"),
                actor.metadata.version,
                self._note(actor.metadata.uid),
            )
            for actor in listed
        }
        assert found == {
            name: replace(actor, note="" if actor.state == "SUSPENDED" else actor.note)
            for name, actor in self.model.items()
        }
        directories = {path.name for path in (self.directory / "actors").iterdir()}
        assert directories <= {actor.uid for actor in self.model.values()}

    def _note(self, uid: str) -> str:
        note = self.client.control.directories.data(uid) / _NOTE
        return note.read_text() if note.exists() else ""

    def _try(self, call: Callable[[], Any]) -> tuple[Any, str]:
        try:
            return call(), ""
        except ControlError as error:
            return None, error.code


TestActorStates = ActorStates.TestCase
TestActorStates.settings = settings(max_examples=12, stateful_step_count=25)
