from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest

from kagent_apply.controller.commit_check import CommitCheck, RemoteCommitCheck
from kagent_apply.controller.commit_status import CommitUnreadableError
from kagent_apply.local.directories import lock_directory
from kagent_render.net import FetchContext, SizeLimits, Timeouts
from tests.apply.controller.lasting_server import eventually
from tests.apply.controller.test_commit_check import commit
from tests.artifacts.git.backend import git_backend
from tests.artifacts.git.conftest import no_settings
from tests.running import copy_example
from tests.servers import ScriptedServer, serving
from tests.source.git_repositories import git

__all__ = ["no_settings"]

CONTEXT = FetchContext(timeouts=Timeouts(retry_window=0.05, retry_delay=0.02))


@pytest.fixture(params=[True, False], ids=["version 2", "version 0"])
def served(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[tuple[ScriptedServer, Path]]:
    """Serve the example over HTTP and yield the server and the repository path."""
    directory = copy_example(tmp_path / "served" / "r")
    commit(directory)
    with serving(git_backend(tmp_path / "served", version_2=request.param)) as server:
        yield server, directory


def _remote_check(
    server: ScriptedServer, newest: SimpleNamespace, state_directory: Path
) -> RemoteCommitCheck:
    return RemoteCommitCheck(
        f"{server.url}/r/.git", lambda: newest.id, state_directory, CONTEXT, first_wait=0.001
    )


def test_remote_status_matches_local_status_for_each_commit(
    served: tuple[ScriptedServer, Path], tmp_path: Path
) -> None:
    server, directory = served
    newest = SimpleNamespace(id="")
    check = _remote_check(server, newest, tmp_path / "state")
    with pytest.raises(CommitUnreadableError, match="has not been read"):
        check()
    for number in range(2):
        (directory / "README").write_text(f"{number}")
        newest.id = commit(directory)
        assert check() == CommitCheck(directory, "main")()
        request_count = len(server.requests)
        assert check().commit == newest.id
        assert len(server.requests) == request_count
    assert [path.name for path in (tmp_path / "state").iterdir()] == ["lock"]


def test_missing_remote_commit_does_not_delay_next_commit(
    served: tuple[ScriptedServer, Path], tmp_path: Path
) -> None:
    newest = SimpleNamespace(id="1" * 40)
    check = _remote_check(served[0], newest, tmp_path / "state")
    with pytest.raises(CommitUnreadableError, match="cannot be read"):
        check()
    newest.id = git(served[1], "rev-parse", "HEAD")
    assert check().commit == newest.id  # The backoff applies per commit.


def test_oversized_remote_commit_is_discarded(served: tuple[ScriptedServer, Path], tmp_path: Path) -> None:
    server, directory = served
    commit_id = git(directory, "rev-parse", "HEAD")
    small = FetchContext(SizeLimits(content=20_000), CONTEXT.timeouts)
    check = RemoteCommitCheck(f"{server.url}/r/.git", lambda: commit_id, tmp_path / "state", small)
    with pytest.raises(CommitUnreadableError, match="MiB"):
        check()
    request_count = len(server.requests)
    with pytest.raises(CommitUnreadableError, match="MiB"):
        check()
    assert len(server.requests) == request_count  # No retry until the backoff ends.
    assert [path.name for path in (tmp_path / "state").iterdir()] == ["lock"]


def test_leftover_download_is_removed_unless_locked(
    served: tuple[ScriptedServer, Path], tmp_path: Path
) -> None:
    server, directory = served
    newest = SimpleNamespace(id=git(directory, "rev-parse", "HEAD"))
    leftover = tmp_path / "state" / "commit" / "objects"
    leftover.mkdir(parents=True)
    lock = lock_directory(tmp_path / "state", 0)
    check = _remote_check(server, newest, tmp_path / "state")
    with pytest.raises(CommitUnreadableError, match="another server"):
        check()
    assert leftover.exists()
    os.close(lock)
    eventually(lambda: _succeeds(check))
    assert not leftover.exists()


def _succeeds(check: RemoteCommitCheck) -> bool:
    try:
        return bool(check().commit)
    except CommitUnreadableError:  # Raised until the backoff ends.
        return False
