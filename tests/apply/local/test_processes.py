"""Test starting, probing and cleaning up actor processes."""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Protocol
from unittest.mock import patch

import pytest

from kagent_apply.local.commands import parse_commands
from kagent_apply.local.database import ControlError
from kagent_apply.local.driver import open_processes
from kagent_apply.local.processes import Crash
from kagent_render.target.messages import ateapi_v1_pb2
from tests.apply.local.calls import IMAGE, TEAM, Client, code_of, template
from tests.apply.local.processes import daemons, is_alive, living, open_program, recorded_pids, until

pytestmark = pytest.mark.server

_PROBE_SECONDS = 20

_Resume = Callable[[Client, str], Any]


class _Opening(Protocol):
    def __call__(
        self,
        *behaviour: str,
        created: ateapi_v1_pb2.ActorTemplate | None = None,
        grace: float = 5.0,
        **env: str,
    ) -> Client: ...


@pytest.fixture
def opened(tmp_path: Path) -> Iterator[_Opening]:
    clients: list[Client] = []

    def open_it(
        *behaviour: str, created: ateapi_v1_pb2.ActorTemplate | None = None, grace: float = 5.0, **env: str
    ) -> Client:
        created = created or template()
        created.containers[0].env.add(name="KAGENT_NAME", value="agent")
        client = Client(open_program(tmp_path, *behaviour, env=env, grace=grace)).begin(created)
        clients.append(client)
        client.create("a")
        return client

    yield open_it
    for client in clients:
        client.control.close()
    assert until(lambda: not living(tmp_path)), "processes were left behind"


def _with_probe_timeout() -> ateapi_v1_pb2.ActorTemplate:
    created = template()
    created.containers[0].wakeup_probe.timeout_seconds = _PROBE_SECONDS
    return created


def _resume_past_probe_timeout(client: Client, name: str) -> Any:
    """Start an actor, wait for its first output, and then advance the clock to its probe's timeout."""
    impatient = Client(client.control, timeout=0.0)
    assert code_of(lambda: impatient.resume(name)) == "DEADLINE_EXCEEDED"
    log = client.control.directories.log(client.get(name).metadata.uid) / "actor.log"
    assert until(lambda: log.exists() and log.read_text().endswith("\n"))
    with patch("kagent_apply.local.processes.time", monotonic=lambda: time.monotonic() + _PROBE_SECONDS):
        return impatient.resume(name)


def _supervisor_pid(directory: Path) -> int:
    """Return the parent of the only running actor."""
    (pid,) = living(directory)
    return int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])


def test_process_runs_between_resume_and_suspend(opened: _Opening, tmp_path: Path) -> None:
    client = opened("serve")
    assert not recorded_pids(tmp_path)
    assert client.resume("a").resumed
    assert len(living(tmp_path)) == 1
    assert not client.resume("a").resumed
    client.suspend("a")
    assert living(tmp_path) == []
    client.resume("a")
    assert len(living(tmp_path)) == 1
    client.delete("a")
    assert living(tmp_path) == []
    assert list((tmp_path / "control" / "actors").iterdir()) == []


@pytest.mark.parametrize("everything", [False, True])
def test_snapshot_follows_scope(opened: _Opening, everything: bool) -> None:
    created = template()
    scope = ateapi_v1_pb2.SNAPSHOT_FIDELITY_MEMORY if everything else ateapi_v1_pb2.SNAPSHOT_FIDELITY_VOLUMES
    created.snapshot_config.preferred_fidelity = scope
    client = opened("serve", created=created)
    uid = client.resume("a").actor.metadata.uid
    directories = client.control.directories
    (directories.data(uid) / "kept").write_text("data")
    (directories.scratch(uid) / "tried").write_text("scratch")
    assert client.suspend("a").status.snapshots[0].fidelity == scope
    assert not directories.live(uid).exists()
    client.resume("a")
    assert (directories.data(uid) / "kept").read_text() == "data"
    assert (directories.scratch(uid) / "tried").exists() is everything
    modes = {
        directory.stat().st_mode & 0o777
        for directory in (directories.data(uid), directories.scratch(uid), directories.log(uid))
    }
    assert modes == {0o700}


def test_exit_marks_actor_crashed_with_redacted_output(opened: _Opening, tmp_path: Path) -> None:
    client = opened("die", "3", API_KEY="sk-0123456789abcdef")
    uid = client.resume("a").actor.metadata.uid
    (client.control.directories.data(uid) / "die").touch()
    assert until(lambda: client.state("a") == "CRASHED")
    assert client.get("a").status.crash.message == "the process exited with status 3: gone with ***"
    assert code_of(lambda: client.resume("a")) == "FAILED_PRECONDITION"
    assert code_of(lambda: client.control.endpoint(TEAM, "a", 1)) == "FAILED_PRECONDITION"
    client.delete("a")
    client.create("a")
    assert client.resume("a").actor.status.state == ateapi_v1_pb2.ACTOR_STATE_RUNNING


def test_kill_marks_actor_crashed(opened: _Opening, tmp_path: Path) -> None:
    client = opened("serve")
    client.resume("a")
    (pid,) = living(tmp_path)
    os.kill(pid, signal.SIGKILL)
    assert until(lambda: client.state("a") == "CRASHED")
    assert client.get("a").status.crash.message == "the process was killed by signal 9"


@pytest.mark.parametrize(
    ("behaviour", "resume", "reported"),
    [
        (("exit", "7"), Client.resume, "the process exited with status 7: the last words [31m"),
        (("unready",), _resume_past_probe_timeout, "the process was not ready within 20 seconds: 503"),
    ],
)
def test_unready_process_marks_actor_crashed(
    opened: _Opening, tmp_path: Path, behaviour: tuple[str, ...], resume: _Resume, reported: str
) -> None:
    client = opened(*behaviour, created=_with_probe_timeout(), grace=5)
    crashed = resume(client, "a").actor
    assert crashed.status.state == ateapi_v1_pb2.ACTOR_STATE_CRASHED
    assert crashed.status.crash.message == reported
    assert living(tmp_path) == []
    client.delete("a")


@pytest.mark.parametrize(
    ("script", "resume", "cause", "written"),
    [
        (
            "echo the last words; exit 7",
            Client.resume,
            "the process exited with status 7",
            "the last words\n",
        ),
        (
            "echo waiting; sleep 60",
            _resume_past_probe_timeout,
            "the process was not ready within 20 seconds",
            "waiting\n",
        ),
    ],
)
def test_crash_is_reported_once_without_output(
    tmp_path: Path, script: str, resume: _Resume, cause: str, written: str
) -> None:
    reported: list[Crash] = []
    commands = parse_commands({IMAGE: ["/bin/sh", "-c", script]})
    client = Client(open_processes(tmp_path / "control", commands, {}, on_crash=reported.append)).begin(
        _with_probe_timeout()
    )
    client.create("a")
    crashed = resume(client, "a").actor
    (crash,) = reported
    assert (crash.atespace, crash.actor, crash.cause) == (TEAM, "a", cause)
    assert crash.log.read_text() == written
    assert crashed.status.crash.message == f"{cause}: {written.strip()}"
    client.control.close()


def test_requested_stop_is_not_reported_as_crash(tmp_path: Path) -> None:
    reported: list[Crash] = []
    created = template()
    created.containers[0].env.add(name="KAGENT_NAME", value="agent")
    client = Client(open_program(tmp_path, "die", "3", on_crash=reported.append)).begin(created)
    client.create("a")
    client.resume("a")
    client.suspend("a")
    uid = client.resume("a").actor.metadata.uid
    assert reported == []
    (client.control.directories.data(uid) / "die").touch()
    assert until(lambda: client.state("a") == "CRASHED")
    client.control.close()
    assert [crash.cause for crash in reported] == ["the process exited with status 3"]


def test_missing_executable_marks_actor_crashed(tmp_path: Path) -> None:
    commands = parse_commands({IMAGE: [str(tmp_path / "nothing")]})
    client = Client(open_processes(tmp_path / "control", commands, {})).begin()
    client.create("a")
    crash = client.resume("a").actor.status.crash
    assert crash.message == "cannot start the command: No such file or directory"
    client.control.close()


def test_resume_can_be_repeated_after_timeout(opened: _Opening, tmp_path: Path) -> None:
    client = opened("late")
    client.timeout = 0.0
    assert code_of(lambda: client.resume("a")) == "DEADLINE_EXCEEDED"
    client.timeout = 30.0
    assert client.state("a") == "RESUMING"
    (client.control.directories.data(client.get("a").metadata.uid) / "ready").touch()
    assert client.resume("a").actor.status.state == ateapi_v1_pb2.ACTOR_STATE_RUNNING
    assert len(recorded_pids(tmp_path)) == 1


def test_process_that_ignores_sigterm_is_killed(opened: _Opening, tmp_path: Path) -> None:
    client = opened("stubborn", grace=0.2)
    client.resume("a")
    client.timeout = 0.0
    supervisor = _supervisor_pid(tmp_path)
    os.kill(supervisor, signal.SIGSTOP)  # The grace period must not end during the first call.
    assert code_of(lambda: client.suspend("a")) == "DEADLINE_EXCEEDED"
    os.kill(supervisor, signal.SIGCONT)
    client.timeout = 30.0
    assert client.suspend("a").status.state == ateapi_v1_pb2.ACTOR_STATE_SUSPENDED
    assert living(tmp_path) == []


def test_suspend_kills_children_in_other_sessions(opened: _Opening, tmp_path: Path) -> None:
    client = opened("fork")
    client.resume("a")
    assert until(lambda: len(living(tmp_path)) == 3)
    client.suspend("a")
    assert until(lambda: not living(tmp_path))


def test_suspend_spares_children_of_other_actors(opened: _Opening, tmp_path: Path) -> None:
    client = opened("fork")
    client.create("b")
    client.resume("a")
    (first,) = [pid for pid in living(tmp_path) if os.getsid(pid) == pid and os.getpgid(pid) == pid][:1]
    before = set(living(tmp_path))
    client.resume("b")
    assert until(lambda: len(living(tmp_path)) == 6)
    client.suspend("a")
    assert until(lambda: not before & set(living(tmp_path)))
    assert len(living(tmp_path)) == 3
    assert client.state("b") == "RUNNING"
    assert first in before


def test_daemon_stops_with_its_actor(opened: _Opening, tmp_path: Path) -> None:
    client = opened("daemon")
    client.create("b")
    client.resume("a")
    (of_a,) = daemons(tmp_path)
    client.resume("b")
    client.suspend("b")
    assert until(lambda: daemons(tmp_path) == [of_a])
    client.suspend("a")
    assert until(lambda: not daemons(tmp_path))


def test_suspend_kills_nested_daemons(opened: _Opening, tmp_path: Path) -> None:
    client = opened("generations")
    client.resume("a")
    assert len(daemons(tmp_path)) == 3
    client.suspend("a")
    assert until(lambda: not daemons(tmp_path))


def test_shutdown_kills_nested_daemons(opened: _Opening, tmp_path: Path) -> None:
    client = opened("generations")
    client.resume("a")
    client.control.close()
    assert len(list((tmp_path / "lives").glob("daemon.*"))) == 3
    assert not daemons(tmp_path)


def test_output_flood_is_rotated_and_does_not_block(opened: _Opening, tmp_path: Path) -> None:
    client = opened("flood")
    uid = client.resume("a").actor.metadata.uid
    log = client.control.directories.log(uid)
    assert until(lambda: (log / "actor.log.1").exists())
    client.create("b")
    client.resume("b")
    client.suspend("a")  # Otherwise a rotation could rename a file while it is inspected.
    assert {path.stat().st_mode & 0o777 for path in log.iterdir()} == {0o600}
    assert sum(path.stat().st_size for path in log.iterdir()) <= 2 << 20
    client.delete("a")
    assert not log.exists()


def test_rejects_image_without_command(tmp_path: Path) -> None:
    client = Client(open_processes(tmp_path / "control", parse_commands({}), {})).begin()
    client.create("a")
    with pytest.raises(ControlError) as raised:
        client.resume("a")
    assert (raised.value.code, client.state("a")) == ("FAILED_PRECONDITION", "SUSPENDED")
    assert f"sha256:{'0' * 64}" in raised.value.text
    assert client.control.missing_commands({"containers": [{"image": IMAGE}]}) == (IMAGE,)
    client.control.close()


@pytest.mark.parametrize("name", ["LD_PRELOAD", "BASH_ENV"])
def test_unsafe_variables_are_dropped_with_a_warning(
    opened: _Opening, tmp_path: Path, caplog: pytest.LogCaptureFixture, name: str
) -> None:
    created = template()
    created.containers[0].env.add(name=name, value="/data/evil")
    opened("serve", created=created).resume("a")
    (pid,) = living(tmp_path)
    assert b"/data/evil" not in Path(f"/proc/{pid}/environ").read_bytes()
    assert name in caplog.text


def test_rejects_multiple_containers(opened: _Opening) -> None:
    created = template()
    created.containers.add().CopyFrom(created.containers[0])
    created.containers[1].name = "other"
    client = opened("serve", created=created)
    assert code_of(lambda: client.resume("a")) == "FAILED_PRECONDITION"


def test_shutdown_during_start_is_not_crash(opened: _Opening, tmp_path: Path) -> None:
    client = opened("unready")
    with ThreadPoolExecutor(1) as pool:
        resuming = pool.submit(lambda: code_of(lambda: client.resume("a")))
        assert until(lambda: bool(living(tmp_path)))
        client.control.close()
        assert resuming.result(30) == "UNAVAILABLE"
    again = Client(open_program(tmp_path, "serve"))
    assert again.state("a") == "RESUMING"
    assert again.resume("a").actor.status.state == ateapi_v1_pb2.ACTOR_STATE_RUNNING
    again.control.close()


def test_running_actor_restarts_on_next_use(opened: _Opening, tmp_path: Path) -> None:
    client = opened("serve")
    running = client.resume("a").actor
    (before,) = living(tmp_path)
    (client.control.directories.data(running.metadata.uid) / "kept").write_text("data")
    client.control.close()
    assert not is_alive(before)
    again = Client(open_program(tmp_path, "serve"))
    assert again.get("a") == running
    assert again.control.endpoint(TEAM, "a", 30).target.startswith("127.0.0.1:")
    (now,) = living(tmp_path)
    assert now != before
    assert again.get("a") == running
    assert (again.control.directories.data(running.metadata.uid) / "kept").read_text() == "data"
    again.control.close()


def test_killing_supervisor_crashes_its_actors(opened: _Opening, tmp_path: Path) -> None:
    client = opened("serve")
    client.resume("a")
    os.kill(_supervisor_pid(tmp_path), signal.SIGKILL)
    assert until(lambda: client.state("a") == "CRASHED")
    assert until(lambda: not living(tmp_path))
    client.create("b")
    assert client.resume("b").actor.status.state == ateapi_v1_pb2.ACTOR_STATE_RUNNING


def test_runs_fifty_actors(opened: _Opening, tmp_path: Path) -> None:
    client = opened("serve")
    names = [f"a{number}" for number in range(50)]
    for name in names:
        client.create(name)
    with ThreadPoolExecutor(8) as pool:
        states = [reply.actor.status.state for reply in pool.map(client.resume, names)]
    assert states == [ateapi_v1_pb2.ACTOR_STATE_RUNNING] * 50
    assert len(living(tmp_path)) == 50
    assert len({client.control.endpoint(TEAM, name, 1).target for name in names}) == 50
    started = time.monotonic()
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(client.suspend, names))
    assert living(tmp_path) == []
    assert time.monotonic() - started < 3 * 20


def test_oversized_environment_marks_actor_crashed(opened: _Opening) -> None:
    client = opened("serve", created=template(**{f"V{number}": "v" * 131_000 for number in range(31)}))
    crash = client.resume("a").actor.status.crash
    assert crash.message == "cannot start the command: Argument list too long"


def test_missing_directory_returns_unavailable(opened: _Opening, tmp_path: Path) -> None:
    client = opened("serve")
    (tmp_path / "control" / "actors").rename(tmp_path / "away")
    assert code_of(lambda: client.resume("a")) == "UNAVAILABLE"
    (tmp_path / "away").rename(tmp_path / "control" / "actors")
    assert client.resume("a").actor.status.state == ateapi_v1_pb2.ACTOR_STATE_RUNNING
