"""Test starting, probing and cleaning up actor processes."""

from __future__ import annotations

import os
import signal
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path

import pytest

from kagent_apply.backends.driver import ActorState, ObservedActor
from kagent_apply.model.errors import DriverRejectedError, DriverUnavailableError
from kagent_local.backend.directories import Directories
from kagent_local.backend.driver import LocalDriver, LocalOptions
from kagent_local.backend.processes import ProcessRunner, find_free_ports
from tests.local.backend.processes import (
    PROGRAM,
    TIMEOUT,
    create,
    daemons,
    is_alive,
    living,
    member,
    open_driver,
    recorded_pids,
)
from tests.polling import wait_until

pytestmark = pytest.mark.server

Open = Callable[..., LocalDriver]


@pytest.fixture
def opened(tmp_path: Path) -> Iterator[Open]:
    drivers: list[LocalDriver] = []

    def open_one(*command: str) -> LocalDriver:
        drivers.append(open_driver(tmp_path, command))
        return drivers[-1]

    yield open_one
    for driver in drivers:
        driver.close()
    wait_until(lambda: not living(tmp_path))


def _start(driver: LocalDriver, name: str = "a") -> ObservedActor:
    actor = driver.resume(create(driver, name), TIMEOUT)
    assert actor.state is ActorState.RUNNING
    return actor


def _is_suspended(driver: LocalDriver, actor: ObservedActor) -> bool:
    return driver.actor(actor.name, TIMEOUT) == replace(actor, state=ActorState.SUSPENDED)


def _parent(pid: int) -> int:
    return int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])


def _memory_contains(pid: int, text: str) -> bool:
    with Path(f"/proc/{pid}/mem").open("rb", buffering=0) as memory:
        for line in Path(f"/proc/{pid}/maps").read_text().splitlines():
            addresses, permissions, *_ = line.split()
            start, end = (int(address, 16) for address in addresses.split("-"))
            if permissions.startswith("rw") and text.encode() in os.pread(
                memory.fileno(), end - start, start
            ):
                return True
    return False


def _crashes(caplog: pytest.LogCaptureFixture) -> list[str]:
    return [vars(record)["how"] for record in caplog.records]


def test_process_runs_between_resume_and_suspend(
    opened: Open, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    driver = opened(*PROGRAM, "serve")
    actor = _start(driver)
    assert driver.resume(actor, TIMEOUT) == driver.actor(actor.name, TIMEOUT) == actor
    assert len(living(tmp_path)) == 1
    data, scratch = tmp_path / "backend/actors/a/data", tmp_path / "backend/actors/a/scratch"
    for directory in (data, scratch):
        (directory / "file").touch()
        assert directory.stat().st_mode & 0o777 == 0o700
    driver.suspend(actor, TIMEOUT)
    assert (living(tmp_path), _is_suspended(driver, actor)) == ([], True)
    driver.resume(actor, TIMEOUT)
    assert ((data / "file").exists(), (scratch / "file").exists()) == (True, False)
    driver.delete(actor, TIMEOUT)
    assert (living(tmp_path), list(tmp_path.glob("backend/*/*"))) == ([], [])
    assert _crashes(caplog) == []


@pytest.mark.parametrize(
    ("victim", "cause"),
    [("actor", "the process was killed by signal 9"), ("supervisor", "the process supervisor exited")],
)
def test_killed_actor_restarts_on_next_use(
    opened: Open, tmp_path: Path, caplog: pytest.LogCaptureFixture, victim: str, cause: str
) -> None:
    driver = opened(*PROGRAM, "serve")
    actor = _start(driver)
    (pid,) = living(tmp_path)
    os.kill(pid if victim == "actor" else _parent(pid), signal.SIGKILL)
    wait_until(lambda: _is_suspended(driver, actor) and not living(tmp_path))
    assert _crashes(caplog) == [cause]
    driver.wake(actor, member(), TIMEOUT)
    assert len(living(tmp_path)) == 1


@pytest.mark.parametrize(
    ("command", "cause"),
    [
        (["/bin/sh", "-c", "exit 7"], "the process exited with status 7"),
        (["/no/such/program"], "cannot start the command: No such file or directory"),
        (["/bin/sh", "\0"], "cannot start the command: invalid command"),
    ],
)
def test_failed_start_is_a_crash(
    opened: Open, caplog: pytest.LogCaptureFixture, command: list[str], cause: str
) -> None:
    driver = opened(*command)
    assert driver.resume(create(driver), TIMEOUT).state is ActorState.CRASHED
    assert _crashes(caplog) == [cause]


def test_output_goes_only_to_the_log_that_the_error_names(
    opened: Open, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    driver, log = opened("/bin/sh", "-c", "echo private; exit 1"), tmp_path / "backend/logs/a.log"
    with pytest.raises(DriverRejectedError) as raised:
        driver.wake(create(driver), member(), TIMEOUT)
    assert str(log) in raised.value.hint
    assert log.read_text() == "private\n"
    assert "private" not in str([vars(record) for record in caplog.records])


def test_process_that_misses_its_probe_is_killed(
    opened: Open, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    driver = opened(*PROGRAM, "late")
    impatient = replace(member(), manifest=member().manifest.replace(b"Seconds: 300", b"Seconds: 1"))
    actor = driver.restrict(create(driver), impatient, TIMEOUT)
    assert driver.resume(actor, TIMEOUT).state is ActorState.CRASHED
    assert (_crashes(caplog), living(tmp_path)) == (["the process was not ready within 1 seconds"], [])


def test_frozen_process_is_replaced(opened: Open, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kagent_local.backend.processes._LIVENESS_SECONDS", 0.05)
    driver = opened(*PROGRAM, "serve")
    actor = _start(driver)
    (frozen,) = living(tmp_path)
    os.kill(frozen, signal.SIGSTOP)
    with monkeypatch.context() as patch:
        patch.setattr("kagent_local.backend.processes._PROBE_TIMEOUT_SECONDS", 0.01)
        wait_until(lambda: _is_suspended(driver, actor) and not is_alive(frozen))
    driver.wake(actor, member(), TIMEOUT)
    assert len(living(tmp_path)) == 1


def test_resume_can_be_repeated_after_timeout(opened: Open, tmp_path: Path) -> None:
    driver = opened(*PROGRAM, "late")
    actor = create(driver)
    with pytest.raises(DriverUnavailableError):
        driver.resume(actor, 0)
    (tmp_path / "backend/actors/a/data/ready").touch()
    assert driver.resume(actor, TIMEOUT).state is ActorState.RUNNING
    assert len(recorded_pids(tmp_path)) == 1


def test_process_that_ignores_sigterm_is_killed(opened: Open, tmp_path: Path) -> None:
    driver = opened(*PROGRAM, "stubborn")
    driver.suspend(_start(driver), TIMEOUT)
    assert living(tmp_path) == []


@pytest.mark.parametrize("behaviour", ["fork", "daemon"])
def test_suspend_kills_only_the_actors_own_descendants(opened: Open, tmp_path: Path, behaviour: str) -> None:
    driver = opened(*PROGRAM, behaviour)
    _start(driver)
    of_first = set(living(tmp_path))
    second = _start(driver, "b")
    assert len(living(tmp_path)) == 2 * len(of_first) > 2
    driver.suspend(second, TIMEOUT)
    wait_until(lambda: set(living(tmp_path)), lambda seen: seen == of_first)


def test_suspend_and_shutdown_kill_nested_daemons(opened: Open, tmp_path: Path) -> None:
    driver = opened(*PROGRAM, "generations")
    actor = _start(driver)
    assert len(daemons(tmp_path)) == 3
    driver.suspend(actor, TIMEOUT)
    wait_until(lambda: not daemons(tmp_path))
    for record in tmp_path.glob("lives/daemon.*"):
        record.unlink()
    driver.resume(actor, TIMEOUT)
    assert len(daemons(tmp_path)) == 3
    driver.close()
    assert not daemons(tmp_path)


def test_output_flood_is_rotated_and_does_not_block(opened: Open, tmp_path: Path) -> None:
    driver = opened(*PROGRAM, "flood")
    actor = _start(driver)
    wait_until((tmp_path / "backend/logs/a.log.1").exists)
    _start(driver, "b")
    driver.suspend(actor, TIMEOUT)  # Otherwise a rotation could rename a file while it is inspected.
    logs = list(tmp_path.glob("backend/logs/a.*"))
    assert {path.stat().st_mode & 0o777 for path in logs} == {0o600}
    assert sum(path.stat().st_size for path in logs) <= 2 << 20
    driver.delete(actor, TIMEOUT)
    assert not any(map(Path.exists, logs))


def test_unsafe_variable_is_dropped_with_a_warning(
    opened: Open, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    driver = opened(*PROGRAM, "serve")
    driver.resume(create(driver, LD_PRELOAD="/data/evil"), TIMEOUT)
    (pid,) = living(tmp_path)
    assert b"/data/evil" not in Path(f"/proc/{pid}/environ").read_bytes()
    assert "LD_PRELOAD" in caplog.text


def test_shutdown_during_start_is_not_a_crash(opened: Open, tmp_path: Path) -> None:
    driver = opened(*PROGRAM, "late")
    with ThreadPoolExecutor(1) as pool:
        resuming = pool.submit(driver.resume, create(driver), TIMEOUT)
        wait_until(lambda: bool(living(tmp_path)))
        driver.close()
        assert isinstance(resuming.exception(TIMEOUT), DriverUnavailableError)
    assert living(tmp_path) == []


def test_concurrent_starts_give_each_actor_one_process(opened: Open, tmp_path: Path) -> None:
    driver = opened(*PROGRAM, "serve")
    actors = [create(driver, name) for name in "abcd"] * 3
    with ThreadPoolExecutor(len(actors)) as pool:
        routes = set(pool.map(lambda actor: driver.wake(actor, member(), TIMEOUT), actors))
    assert len(routes) == len(recorded_pids(tmp_path)) == 4


def test_runtime_is_forked_from_a_process_without_secrets(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("OPENAI_API_KEY", "key-of-the-server")
    config = (
        '{"name": "agent", "model": {"type": "openai", "model": "m", "headers": {"x": "key-in-a-header"}}}'
    )
    directories = Directories(tmp_path / "backend", TIMEOUT)
    with closing(
        LocalDriver(directories, ProcessRunner(directories, {}, os.environ), LocalOptions())
    ) as driver:
        for name in "ab":
            variables = {"KAGENT_CONFIG_JSON": config, "PORT": "80", "OPENAI_API_KEY": f"key-of-actor-{name}"}
            assert driver.resume(create(driver, name, **variables), TIMEOUT).state is ActorState.RUNNING
        pids = {}
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                pids[(process / "cwd").readlink()] = int(process.name)
        actor = pids[tmp_path / "backend/actors/b/data"]
        supervisor = _parent(actor)
        assert Path(f"/proc/{actor}/cmdline").read_text() == Path(f"/proc/{supervisor}/cmdline").read_text()
        assert _memory_contains(actor, "key-of-actor-b")
        assert not _memory_contains(actor, "key-of-actor-a")
        assert not _memory_contains(supervisor, "key-of-")
        assert not _memory_contains(supervisor, "key-in-a-header")
        os.kill(supervisor, signal.SIGKILL)
        wait_until(lambda: not is_alive(actor))


def test_free_ports_exclude_taken_and_ephemeral_ones() -> None:
    assert all(20_000 <= port < 30_000 for port in find_free_ports(50, range(20_000)))
