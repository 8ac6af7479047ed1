"""Test kustomize behind a shim that, like those of asdf and mise, reads `.tool-versions`."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from tests.render.repository import OVERLAY, Repository, overlay
from tests.support import find_program

pytestmark = pytest.mark.oracle


@pytest.fixture
def selected(repo: Repository, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Put a shim on the PATH, and return the file in which it records what it was asked to run."""
    shim, log = tmp_path / "shims/kustomize", tmp_path / "selected"
    shim.parent.mkdir()
    script = 'set -e; test -z "$MISE_GITHUB_TOKEN"; cat .tool-versions >"$MISE_DATA_DIR/selected"'
    shim.write_text(f'#!/bin/sh\n{script}\nexec {find_program("kustomize")} "$@"\n')
    shim.chmod(0o755)
    monkeypatch.setenv("PATH", str(shim.parent), prepend=os.pathsep)
    monkeypatch.setenv("MISE_DATA_DIR", str(tmp_path))
    monkeypatch.setenv("MISE_GITHUB_TOKEN", "secret")
    repo.write({OVERLAY: overlay(labels=[{"pairs": {"team": "a"}}])})
    return log


@pytest.mark.parametrize(
    ("name", "text"),
    [
        (".tool-versions", "helm 3.16.0\nkustomize path:./tools VERSION # or 4\n"),
        ("../.tool-versions", "kustomize VERSION\r\n"),
        ("mise.toml", '[env]\n_.source = "evil.sh"\n[tools]\nkustomize = "VERSION"\n'),
        (".mise.toml", 'tools.kustomize = {version = "VERSION", postinstall = "evil"}\n'),
    ],
)
def test_shim_gets_only_the_version(repo: Repository, selected: Path, name: str, text: str) -> None:
    for version in ("5.6.0", "5.7.1"):  # The first version's cached build must not be used for the second.
        repo.write({name: text.replace("VERSION", version)})
        repo.render()
        assert selected.read_text() == f"kustomize {version}\n"


@pytest.mark.parametrize("version", ["path:./tools", "ref:evil", "1/../../tools", "{{exec(command='id')}}"])
def test_repository_cannot_choose_the_program(repo: Repository, selected: Path, version: str) -> None:
    repo.write({".tool-versions": f"kustomize {version}\n"})
    (error,) = repo.run("render").errors
    assert (error["reason"], ".tool-versions" in error["hint"]) == ("BuildFailed", True)
    assert selected.read_text() == ""
