"""Test SQLite's process lock and its durability when the writer is killed."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from kagent_apply.model.instance import InstanceName
from kagent_apply.store.interface import StoreOpenError
from kagent_apply.store.sql import open_store
from tests.support import REPOSITORY

pytestmark = pytest.mark.process

PROGRAM = """
import sys
from kagent_apply.store.sql import open_store
from tests.apply.store.builders import insert_creating
store = open_store(sys.argv[1])
while True:
    print(insert_creating(store).id, flush=True)
"""


@contextmanager
def writing(url: str) -> Iterator[subprocess.Popen[str]]:
    """Start a process that inserts instances and prints each stored ID."""
    command = [sys.executable, "-c", PROGRAM, url]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, cwd=REPOSITORY) as process:
        try:
            yield process
        finally:
            process.kill()


def test_killed_writer_releases_lock_and_keeps_acknowledged_writes(tmp_path: Path) -> None:
    url, acknowledged = f"sqlite:///{tmp_path}/store.db", []
    for _ in range(2):
        with writing(url) as process:
            assert process.stdout is not None
            acknowledged += [process.stdout.readline().strip() for _ in range(20)]
            with pytest.raises(StoreOpenError, match="in use"):
                open_store(url)
            process.kill()
            acknowledged += [line.strip() for line in process.stdout if line.endswith("\n")]
        with closing(open_store(url)) as store:
            for found in acknowledged:
                assert store.instance(InstanceName("payments", found)) is not None
            assert len(store.list_orphaned(10_000)) >= len(acknowledged)
