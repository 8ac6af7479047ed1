"""Two versions of Helm can build one chart differently, so the image pins one, and the examples share one."""

from __future__ import annotations

import re
from collections.abc import Mapping

import pytest

from scripts.upgrade_helm import CHECKSUMS, list_checksums
from tests.servers import Answer, Request, serving
from tests.support import REPOSITORY


def publish(files: Mapping[str, str]) -> Answer:
    def answer(request: Request) -> None:
        request.wfile.write(f"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{files[request.path]}\n".encode())
        request.close_connection = True

    return answer


def test_upgrade_writes_the_file_that_the_image_reads() -> None:
    pinned = CHECKSUMS.read_text()
    files = {"/helm4-latest-version": pinned.split("-")[1]}
    for line in pinned.splitlines():
        checksum, archive = line.split()
        files[f"/{archive}.sha256"] = checksum
    with serving(publish(files)) as server:
        assert list_checksums(server.url) == pinned


@pytest.mark.parametrize("version", ["<html>", "v5.0.0", "v4.9.0"])
def test_upgrade_refuses_what_is_no_version_or_checksum(version: str) -> None:
    files = {"/helm4-latest-version": version, "/helm-v4.9.0-linux-amd64.tar.gz.sha256": "<html>"}
    with serving(publish(files)) as server, pytest.raises(SystemExit, match="does not match"):
        list_checksums(server.url)


def test_examples_run_on_one_fixed_image() -> None:
    images = set()
    for path in [*REPOSITORY.glob("examples/**/.github/workflows/*"), *REPOSITORY.glob("docs/**/*.md")]:
        images.update(re.findall(r"runs-on: (\S+)", path.read_text()))
    (image,) = images - {"self-hosted"}
    assert "latest" not in image
