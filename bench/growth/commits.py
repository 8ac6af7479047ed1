"""Compare the server's CPU time for a commit that edits one agent, in a large repository and a small one.

Each repository has its own replica, with the shipped settings, PostgreSQL and the local backend. The agents
are spread over namespaces of 20, and then all in one namespace.
"""

from __future__ import annotations

import re
import shutil
import time
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from bench.growth.fleet import AGENTS_PER_NAMESPACE, time_until
from bench.growth.results import Result, Size
from bench.measure import read_cpu_seconds
from tests import postgresql
from tests.apply.cli.real_server import ServerProcess
from tests.apply.shipped import ShippedSettings
from tests.fleets import publish_fleet, write_fleet_team
from tests.git_repositories import commit_files

LIMIT = 2

_EDITS = 20
"""Enough to last over a minute, so that the edits pay for a full pass too."""
_POLL_SECONDS = 2


@dataclass(frozen=True, slots=True)
class _Installation:
    repository: Path
    edited: list[Path]
    """The output directory of another revision of each agent."""
    server: ServerProcess


def commits(directory: Path, size: Size) -> Iterator[Result]:
    """Commit an edit of one agent after another, in both repositories alternately."""
    few = size.templates // size.factor
    for layout, namespace_size in (
        ("20 to a namespace", AGENTS_PER_NAMESPACE),
        ("one namespace", size.templates),
    ):
        with ExitStack() as stack:
            database = stack.enter_context(postgresql.running())
            small = _install(directory / layout / "small", few, namespace_size, database, stack)
            large = _install(directory / layout / "large", size.templates, namespace_size, database, stack)
            small_seconds = 0.0
            large_seconds = 0.0
            for number in range(min(_EDITS, few)):
                small_seconds += _measure_edit(small, number)
                large_seconds += _measure_edit(large, number)
        name = f"CPU time of a commit, {size.templates} agents / {few}, {layout}"
        baseline = f"the small repository, {small_seconds / min(_EDITS, few) * 1000:.1f} ms"
        yield Result(name, large_seconds / small_seconds, LIMIT, baseline)


def _install(
    directory: Path, agents: int, namespace_size: int, database: postgresql.PostgreSQL, stack: ExitStack
) -> _Installation:
    repository = directory / "repository"
    later = directory / "later"
    for project, image_version in (repository, 1), (later, 2):
        for first in range(0, agents, namespace_size):
            names = [f"agent-{number}" for number in range(first, min(agents, first + namespace_size))]
            write_fleet_team(project, f"team-{first}", names, image_version)
        publish_fleet(project)

    shipped = ShippedSettings(directory)
    flags = f"--repo={repository}", "--ref=HEAD", "--echo", f"--poll={_POLL_SECONDS}"
    server = stack.enter_context(shipped.serve_on(database.fresh_database(), *flags))
    client = stack.enter_context(shipped.client(server.address))
    time_until(lambda: sum(bool(pair.serving) for pair in client.list_revisions().pairs) == agents, 1)
    time.sleep(2 * _POLL_SECONDS)
    edited = sorted(lock.parent for lock in later.glob("rendered/*/*/*/revision.lock.yaml"))
    return _Installation(repository, edited, server)


def _measure_edit(installation: _Installation, number: int) -> float:
    """Commit one agent's new revision, and return the server's CPU seconds until it serves that."""
    edited = installation.edited[number]
    shutil.copytree(edited, installation.repository.joinpath(*edited.parts[-4:]), dirs_exist_ok=True)
    served = re.findall("serving new revision", installation.server.log_text)
    start = read_cpu_seconds(installation.server.process.pid)
    commit_files(installation.repository, {})
    installation.server.until("serving new revision", times=len(served) + 1)
    time.sleep(0.2)  # The poll that has written this line still has to end.
    return read_cpu_seconds(installation.server.process.pid) - start
