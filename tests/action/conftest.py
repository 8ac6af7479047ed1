from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from pathlib import Path
from socketserver import UnixStreamServer
from tempfile import TemporaryDirectory
from threading import Thread

import pytest

from tests.action.github import Api, GitHub, Job, write_project
from tests.support import find_program


@pytest.fixture
def github(tmp_path: Path, forked_render: Path) -> Iterator[GitHub]:
    find_program("gh")
    hub = GitHub(Job(tmp_path, write_project(tmp_path / "checkout"), forked_render))
    # The path of a socket must be short.
    with TemporaryDirectory() as short, UnixStreamServer(f"{short}/api", partial(Api, hub)) as server:
        (tmp_path / "config.yml").write_text(f'version: "1"\nhttp_unix_socket: {short}/api\n')
        Thread(target=server.serve_forever, args=(0.01,)).start()
        yield hub
        server.shutdown()
