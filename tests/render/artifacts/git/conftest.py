"""Fixtures for real Git servers over HTTP."""

from __future__ import annotations

import random
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.render.artifacts.git.backend import git_backend
from tests.render.artifacts.git.repositories import Files, Repository, executable, link, make_repository
from tests.servers import ScriptedServer, serving


@pytest.fixture(autouse=True)
def no_settings(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> pytest.MonkeyPatch:
    """Clear proxy, credential and CA settings from the environment."""
    for name in ("http_proxy", "https_proxy", "all_proxy", "no_proxy"):
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.upper(), raising=False)
    for name in ("GIT_SSL_CAINFO", "SSL_CERT_FILE", "NETRC", "GIT_SSH_COMMAND"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", str(tmp_path / "gitconfig"))
    monkeypatch.setenv("GIT_CONFIG_NOSYSTEM", "1")
    return monkeypatch


CONTENT: Files = {
    "README.md": b"# Plugins\n",
    "plugins/a/plugin.json": b"{}",
    "plugins/a/run.sh": executable(b"#!/bin/sh\n"),
    "plugins/a/shared": link("../../shared"),
    "plugins/b/plugin.json": b"[]",
    "shared/notes.md": b"notes",
    "large.bin": random.Random(1).randbytes(100_000),
}
COMMIT_COUNT = 3
"""The number of commits in each repository."""


@pytest.fixture(scope="session")
def repositories(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Repository]:
    """Create a SHA-1 and a SHA-256 repository with the same history."""
    root = tmp_path_factory.mktemp("git")
    commits = [{**CONTENT, "number": b"%d" % number} for number in range(COMMIT_COUNT)]
    found = {name: make_repository(root / name, *commits, object_format=name) for name in ("sha1", "sha256")}
    for repository in found.values():
        repository.allow("allowFilter")
        repository.allow("allowAnySHA1InWant")
    return found


@pytest.fixture(scope="session", params=["v2", "v0"])
def server(repositories: dict[str, Repository], request: pytest.FixtureRequest) -> Iterator[ScriptedServer]:
    """Serve the repositories with each protocol version."""
    root = repositories["sha1"].directory.parent
    with serving(git_backend(root, version_2=request.param == "v2")) as running:
        yield running


@pytest.fixture(scope="session")
def v2_server(repositories: dict[str, Repository]) -> Iterator[ScriptedServer]:
    """Serve the repositories with protocol version 2."""
    with serving(git_backend(repositories["sha1"].directory.parent)) as running:
        yield running
