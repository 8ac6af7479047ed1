"""Test recovery from the intermediate states that a killed backend can leave."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from kagent_apply.local.database import Change, Key
from kagent_apply.local.driver import open_echo
from kagent_apply.local.resources import put_actor
from kagent_render.target.messages import ateapi_pb2
from tests.apply.local.calls import STATE, TEAM, Client, code_of

_KEY = Key("actor", TEAM, "a")
_ANOTHER = "00000000-0000-4000-8000-000000000000"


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
    [("SUSPENDING", "SUSPENDED"), ("PAUSING", "PAUSED"), ("RESUMING", "RESUMING"), ("RUNNING", "RUNNING")],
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
    kept = _leave_in_state(_opened(tmp_path), "PAUSED")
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
    assert (found.status.state, found.status.crash.message) == (ateapi_pb2.ACTOR_STATE_CRASHED, "this")
    assert found.metadata.version == version + 1
    for raised in (echo.resume, echo.suspend, echo.pause):
        assert code_of(partial(raised, "a")) == "FAILED_PRECONDITION"
    echo.delete("a")
