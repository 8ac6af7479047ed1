"""Run a real PostgreSQL server for tests."""

from __future__ import annotations

import contextlib
import itertools
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import psycopg

from tests.polling import wait_until
from tests.ports import free_port
from tests.support import find_program, memory_directory, skip_or_fail

USER = "kagent"
PASSWORD = "only-for-tests"
_DEADLINE = 60.0


@dataclass
class PostgreSQL:
    """A server on a free loopback port, with a temporary data directory."""

    binaries: Path
    directory: Path
    fsync: bool
    port: int
    process: subprocess.Popen[bytes] | None = None
    _numbers: Iterator[int] = field(default_factory=itertools.count)

    def url(self, database: str = "postgres", password: str = PASSWORD) -> str:
        return f"postgresql://{USER}:{password}@127.0.0.1:{self.port}/{database}"

    def fresh_database(self) -> str:
        """Create an empty database and return its URL."""
        name = f"fresh{next(self._numbers)}"
        self.execute(f"CREATE DATABASE {name}")
        return self.url(name)

    def execute(self, statement: str) -> list[tuple[Any, ...]]:
        """Run a statement as the superuser."""
        with psycopg.connect(self.url(), autocommit=True) as connection:
            cursor = connection.execute(statement.encode())
            return cursor.fetchall() if cursor.description else []

    def start(self) -> None:
        """Start the server and wait for it, retrying while a killed server's processes exit."""

        def read_log_unless_ready() -> str | None:
            if self._is_reachable():
                return None
            if self.process is None or self.process.poll() is not None:
                self.process = self._spawn()
            return (self.directory / "log").read_text()[-2000:]

        wait_until(read_log_unless_ready, lambda log: log is None)

    def set(self, name: str, value: str) -> None:
        """Change a setting, also for the open sessions."""
        self.execute(f"ALTER SYSTEM SET {name} = '{value}'")
        self.execute("SELECT pg_reload_conf()")

    def follow(self, primary: PostgreSQL) -> None:
        """Replace this server's data with a copy of `primary`, and start it as a synchronous standby."""
        self.stop()
        shutil.rmtree(data := self.directory / "data", ignore_errors=True)
        options = ["--write-recovery-conf", "--checkpoint=fast", "--no-sync", f"--dbname={primary.url()}"]
        subprocess.run(
            [*_not_as_root(), self.binaries / "pg_basebackup", *options, "-D", data], check=True, cwd="/"
        )
        self.start()
        primary.set("synchronous_standby_names", "*")
        wait_until(
            lambda: primary.execute("SELECT sync_state FROM pg_stat_replication"),
            lambda rows: rows == [("sync",)],
        )

    def promote(self) -> None:
        """Make this standby a primary, which has no standby yet."""
        self.set("synchronous_standby_names", "")
        assert self.execute("SELECT pg_promote()") == [(True,)]

    def kill(self) -> None:
        """Kill the server to simulate a crash."""
        assert self.process is not None
        self.process.kill()
        self.process.wait()

    def freeze(self) -> None:
        """Pause all server processes, leaving their connections open."""
        self._signal(signal.SIGSTOP)

    def thaw(self) -> None:
        """Resume the paused processes."""
        self._signal(signal.SIGCONT)

    def _signal(self, number: int) -> None:
        """Signal the postmaster first, so that it cannot start more children."""
        assert self.process is not None
        os.kill(self.process.pid, number)
        children = Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text().split()
        for child in children:
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(child), number)

    def stop(self) -> None:
        """Shut down immediately, keeping the data directory."""
        if self.process is not None and self.process.poll() is None:
            self.process.send_signal(signal.SIGQUIT)
            self.process.wait(_DEADLINE)

    def _spawn(self) -> subprocess.Popen[bytes]:
        settings = {
            "unix_socket_directories": str(self.directory),
            "listen_addresses": "127.0.0.1",
            "port": str(self.port),
            "fsync": "on" if self.fsync else "off",
            "max_connections": "200",
            "autovacuum": "off",  # it would visit every database that a test has created
        }
        arguments = [argument for name, value in settings.items() for argument in ("-c", f"{name}={value}")]
        with (self.directory / "log").open("ab") as log:
            return subprocess.Popen(
                [*_not_as_root(), self.binaries / "postgres", "-D", self.directory / "data", *arguments],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd=self.directory,
            )

    def _is_reachable(self) -> bool:
        try:
            psycopg.connect(self.url(), connect_timeout=5).close()
        except psycopg.OperationalError:
            return False
        return True


@contextlib.contextmanager
def running(*, fsync: bool = False) -> Iterator[PostgreSQL]:
    """Run a temporary server. Set `fsync` for durability tests."""
    binaries = _binaries()
    directory = Path(tempfile.mkdtemp(prefix="kagent-postgresql-", dir=memory_directory()))
    try:
        _init_database(binaries, directory)
        server = PostgreSQL(binaries, directory, fsync, free_port())
        server.start()
        try:
            yield server
        finally:
            server.stop()
    finally:
        shutil.rmtree(directory)


@contextlib.contextmanager
def standby_of(primary: PostgreSQL) -> Iterator[PostgreSQL]:
    """Run a synchronous standby."""
    with tempfile.TemporaryDirectory(prefix="kagent-standby-", dir=memory_directory()) as directory:
        if _not_as_root():
            shutil.chown(directory, "postgres")
        standby = PostgreSQL(primary.binaries, Path(directory), primary.fsync, free_port())
        try:
            standby.follow(primary)
            yield standby
        finally:
            standby.stop()


@contextlib.contextmanager
def pooled(server: PostgreSQL, mode: str) -> Iterator[str]:
    """Run PgBouncer with its defaults and a `pool_mode`, and yield the URL of a new database behind it."""
    program = shutil.which("pgbouncer", path="/usr/sbin") or find_program("pgbouncer")
    port, users, config = free_port(), server.directory / "users", server.directory / "pgbouncer.ini"
    users.write_text(f'"{USER}" "{PASSWORD}"\n')
    config.write_text(
        f"[databases]\n* = host=127.0.0.1 port={server.port}\n[pgbouncer]\nlisten_addr = 127.0.0.1\n"
        f"listen_port = {port}\nunix_socket_dir =\nauth_file = {users}\npool_mode = {mode}\n"
    )
    with subprocess.Popen([*_not_as_root(), program, "--quiet", config]) as process:
        try:
            wait_until(lambda: replace(server, port=port)._is_reachable() or process.poll() is not None)
            assert process.poll() is None
            yield server.fresh_database().replace(f":{server.port}/", f":{port}/")
        finally:
            process.kill()


def run_client(program: str, *arguments: str | Path) -> None:
    """Run one of PostgreSQL's programs, such as `pg_dump`."""
    subprocess.run([_binaries() / program, *arguments], check=True)


def _init_database(binaries: Path, directory: Path) -> None:
    password = directory / "password"
    password.write_text(PASSWORD)
    if _not_as_root():
        for path in (directory, password):
            shutil.chown(path, "postgres")
    options = ["--auth=scram-sha-256", f"--username={USER}", f"--pwfile={password}"]
    locale = ["--encoding=UTF8", "--locale=C.UTF-8", "--no-sync"]
    made = subprocess.run(
        [*_not_as_root(), binaries / "initdb", "-D", directory / "data", *options, *locale],
        capture_output=True,
        text=True,
        cwd=directory,
    )
    assert made.returncode == 0, made.stderr


def _not_as_root() -> list[str]:
    """Return a command prefix that switches from root to the `postgres` user, as the server requires.

    The `user` option of `subprocess` would run gRPC's fork handlers, which can crash the child.
    """
    if os.geteuid():
        return []
    return [find_program("setpriv"), "--reuid=postgres", "--regid=postgres", "--clear-groups"]


def _binaries() -> Path:
    """Find the directory that contains `initdb`, which is often not on PATH."""
    if found := shutil.which("initdb"):
        return Path(found).resolve().parent
    installed = sorted(Path("/usr/lib/postgresql").glob("*/bin/initdb"), key=lambda path: int(path.parts[4]))
    if not installed:
        skip_or_fail("no PostgreSQL server: no `initdb` on PATH or in /usr/lib/postgresql")
    return installed[-1].parent
