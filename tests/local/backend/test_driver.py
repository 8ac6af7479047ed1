"""Test the local backend's actors and snapshots, and the echo agent that runs in the server."""

from __future__ import annotations

import errno
import os
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

import grpc
import pytest
from a2a.types import a2a_pb2, a2a_pb2_grpc

from kagent_apply.backends.driver import ActorName, ObservedActor
from kagent_apply.errors import ApplyError
from kagent_apply.model.errors import ActorGoneError, DriverRejectedError, DriverUnavailableError
from kagent_apply.settings.model import Settings
from kagent_local.backend.driver import LocalDriver, LocalOptions, open_local_driver
from kagent_runtime.protocol import ACTOR_HEADER
from tests.local.backend.processes import TIMEOUT, create, member


def _open(directory: Path) -> LocalDriver:
    return open_local_driver(Settings(echo=True), directory, LocalOptions())


def _stored(directory: Path) -> list[Path]:
    return [path for path in directory.glob("*/*") if path.parent.name != "sockets"]


@pytest.fixture
def driver(tmp_path: Path) -> Iterator[LocalDriver]:
    with closing(_open(tmp_path)) as opened:
        yield opened


@pytest.fixture
def actor(driver: LocalDriver, tmp_path: Path) -> ObservedActor:
    """Create a suspended actor with a program, a link and a pipe."""
    created, data = create(driver), tmp_path / "actors/a/data"
    (data / "program").touch(0o700)
    (data / "link").symlink_to("/etc")
    os.mkfifo(data / "pipe")
    return created


def test_calls_are_idempotent(driver: LocalDriver, actor: ObservedActor, tmp_path: Path) -> None:
    assert create(driver) == driver.suspend(actor, TIMEOUT) == actor
    snapshot = driver.save_snapshot(actor, "saved", TIMEOUT)
    assert driver.save_snapshot(actor, "saved", TIMEOUT) == snapshot
    assert driver.restore(actor.name, member(), snapshot, TIMEOUT) == actor
    for _ in range(2):
        driver.delete_snapshot("team", snapshot, TIMEOUT)
        driver.delete(actor, TIMEOUT)
    assert _stored(tmp_path) == []


def test_actor_with_another_uid_is_not_touched(driver: LocalDriver, actor: ObservedActor) -> None:
    earlier = replace(actor, uid="earlier")
    for change in (driver.resume, driver.suspend):
        with pytest.raises(ActorGoneError):
            change(earlier, TIMEOUT)
    driver.delete(earlier, TIMEOUT)
    assert driver.actor(actor.name, TIMEOUT) == actor


def test_fork_has_the_data_and_does_not_follow_links(
    driver: LocalDriver, actor: ObservedActor, tmp_path: Path
) -> None:
    snapshot = driver.save_snapshot(actor, "saved", TIMEOUT)
    driver.delete(actor, TIMEOUT)
    driver.restore(ActorName("team", "fork"), member(), snapshot, TIMEOUT)
    data = tmp_path / "actors/fork/data"
    assert set(data.iterdir()) == {data / "link", data / "program"}
    assert (data / "link").readlink() == Path("/etc")
    assert os.access(data / "program", os.X_OK)


def test_snapshot_is_flushed_before_and_after_its_rename(
    driver: LocalDriver, actor: ObservedActor, tmp_path: Path
) -> None:
    flushed, saved = [], tmp_path / "snapshots/saved"
    with patch("os.fsync", lambda file: flushed.append((os.fstat(file).st_ino, saved.exists()))):
        driver.save_snapshot(actor, "saved", TIMEOUT)
    content = [saved, saved / "snapshot.json", saved / "data", saved / "data/program"]
    assert set(flushed) == {(path.stat().st_ino, False) for path in content} | {
        (saved.parent.stat().st_ino, True)
    }


def test_full_disk_is_reported_and_leaves_no_files(
    driver: LocalDriver, actor: ObservedActor, tmp_path: Path
) -> None:
    with patch("os.fsync", side_effect=OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))):
        with pytest.raises(DriverRejectedError, match="space"):
            driver.save_snapshot(actor, "saved", TIMEOUT)
        with pytest.raises(DriverUnavailableError, match="space"):
            create(driver, "b")
    assert _stored(tmp_path) == [tmp_path / "actors/a"]


@pytest.mark.usefixtures("driver")
def test_second_server_cannot_use_the_directory(tmp_path: Path) -> None:
    with (
        patch("kagent_local.backend.driver._LOCK_SECONDS", 0),
        pytest.raises(ApplyError, match="in use"),
    ):
        _open(tmp_path)


def test_echo_serves_each_running_actor_its_own_tasks(driver: LocalDriver) -> None:
    first, second, _ = (create(driver, name) for name in "abc")
    driver.resume(second, TIMEOUT)
    route, _ = driver.wake(first, member(), TIMEOUT)
    message = a2a_pb2.Message(message_id="m", parts=[a2a_pb2.Part(text="héllo")])
    with grpc.insecure_channel(route.target) as channel:
        agent = a2a_pb2_grpc.A2AServiceStub(channel)  # type: ignore[no-untyped-call]
        own = [(ACTOR_HEADER, "team/a")]
        task = agent.SendMessage(a2a_pb2.SendMessageRequest(message=message), metadata=own).task
        assert task.artifacts[0].parts[0].text == "héllo"
        driver.resume(driver.suspend(first, TIMEOUT), TIMEOUT)
        request = a2a_pb2.GetTaskRequest(id=task.id)
        assert agent.GetTask(request, metadata=own) == task
        for header in ("team/b", "team/c", "other/a", "a", "team/../a", ""):
            with pytest.raises(grpc.RpcError) as failed:
                agent.GetTask(request, metadata=[(ACTOR_HEADER, header)])
            assert failed.value.code().name == ("NOT_FOUND" if header == "team/b" else "UNAVAILABLE")
    driver.close()
    assert not Path(route.target.removeprefix("unix:")).exists()
