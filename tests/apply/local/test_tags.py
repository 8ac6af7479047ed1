"""Test how the local backend copies data directories to and from tags."""

from __future__ import annotations

import errno
import os
import uuid
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from unittest.mock import patch

import pytest

from kagent_apply.local.control import LocalControl
from kagent_apply.local.driver import open_echo
from kagent_apply.model.errors import DriverRejectedError
from kagent_apply.substrate.driver import Actor, ActorName
from kagent_apply.substrate.v1 import V1Driver
from tests.apply.substrate.harness import NAME, TIMEOUT, member, revision


@pytest.fixture
def control(tmp_path: Path) -> Iterator[LocalControl]:
    with closing(open_echo(tmp_path)) as opened:
        yield opened


@pytest.fixture
def source(control: LocalControl) -> Actor:
    """Create a suspended actor with a program, a link, a pipe and a temporary file."""
    driver = V1Driver(control)
    driver.prepare(revision(), TIMEOUT)
    actor = driver.resume(driver.create(NAME, member(), TIMEOUT), TIMEOUT)
    control.directories.create(actor.uid)
    data = control.directories.data(actor.uid)
    (data / "program").touch(0o700)
    (data / "link").symlink_to("/etc")
    os.mkfifo(data / "pipe")
    (control.directories.scratch(actor.uid) / "temporary").touch()
    return driver.suspend(actor, TIMEOUT)


def test_copy_has_only_the_data_and_does_not_follow_links(control: LocalControl, source: Actor) -> None:
    driver = V1Driver(control)
    snapshot = driver.save_snapshot(source, "saved", TIMEOUT)
    driver.delete(source, TIMEOUT)
    fork = driver.restore(ActorName("team", "fork"), member(), snapshot, TIMEOUT)
    data = control.directories.saved_data(fork.uid)
    assert set(data.parent.glob("*/*")) == {data / "link", data / "program"}
    assert (data / "link").readlink() == Path("/etc")
    assert os.access(data / "program", os.X_OK)


def test_full_disk_is_reported_and_leaves_no_files(
    control: LocalControl, source: Actor, tmp_path: Path
) -> None:
    with (
        patch("shutil.copy2", side_effect=OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))),
        pytest.raises(DriverRejectedError, match="space"),
    ):
        V1Driver(control).save_snapshot(source, "saved", TIMEOUT)
    assert list(tmp_path.glob("tags/*")) == []


def test_restart_removes_an_interrupted_copy(control: LocalControl, source: Actor, tmp_path: Path) -> None:
    snapshot = V1Driver(control).save_snapshot(source, "saved", TIMEOUT)
    control.directories.tag(str(uuid.uuid4())).mkdir()
    control.close()
    open_echo(tmp_path).close()
    assert [path.name for path in tmp_path.glob("tags/*")] == [snapshot.uid]
