"""One server and one nginx for each test module."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from kagent_apply import RunningServer
from tests.apply.clients.service import Service, behind_nginx, open_service


@pytest.fixture(scope="module")
def service(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Service]:
    with open_service(tmp_path_factory.mktemp("service")) as opened:
        yield opened


@pytest.fixture(scope="module")
def proxy(service: Service, tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    with behind_nginx(
        tmp_path_factory.mktemp("nginx"), service.server.address, service.server.http_url
    ) as nginx:
        yield nginx
