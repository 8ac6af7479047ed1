"""Test that a custom command on the local backend gets the value of a `credentialRef`."""

from __future__ import annotations

import os
from contextlib import closing
from pathlib import Path

import pytest

from kagent_apply.backends.container import read_container
from kagent_apply.backends.driver import ActorName
from kagent_apply.model.instance import PreparedRevision
from kagent_local.backend.commands import LocalCommand
from kagent_local.backend.directories import Directories
from kagent_local.backend.driver import LocalDriver, LocalOptions
from kagent_local.backend.processes import ProcessRunner
from kagent_local.backend.secrets import read_secrets
from tests.apply.revisions.harness import NAMESPACE, IndexHarness, agent
from tests.apply.revisions.memory import MemoryRepository
from tests.local.backend.processes import PROGRAM, TIMEOUT, living
from tests.running import copy_example, run, tree

pytestmark = pytest.mark.process


def test_process_gets_the_value_of_a_credential_ref(tmp_path: Path) -> None:
    root = copy_example(tmp_path / "agents", rendered=False)
    with (root / "agents/python-runtime.yaml").open("a") as harness:
        reference = "{name: git, key: token, url: 'https://git.example.com', header: X-Token}"
        harness.write(f"  env: [{{name: GIT_TOKEN, credentialRef: {reference}}}]\n")
    assert run("render", "--offline", cwd=root).status == 0
    repository = MemoryRepository()
    repository.commit(tree(root))
    revision = IndexHarness(repository, tmp_path / "cache").refresh().index.serving(agent("reviewer"))
    assert isinstance(revision, PreparedRevision)
    (member,) = revision.members

    (secrets := tmp_path / "secrets.yaml").write_text(
        "{kind: Secret, metadata: {name: git}, stringData: {token: tulip}}"
    )
    (tmp_path / "lives").mkdir()
    directories = Directories(tmp_path / "backend", TIMEOUT)
    command = LocalCommand([*PROGRAM, "serve"], {"LIVES": str(tmp_path / "lives")}, allowed=["GIT_TOKEN"])
    runner = ProcessRunner(directories, {read_container(member.manifest).image: command}, os.environ)
    with closing(LocalDriver(directories, runner, LocalOptions(secrets=read_secrets(secrets)))) as driver:
        driver.check(revision)
        actor = driver.create(ActorName(NAMESPACE, "reviewer"), member, TIMEOUT)
        driver.resume(driver.restrict(actor, member, TIMEOUT), TIMEOUT)
        (pid,) = living(tmp_path)
        assert b"GIT_TOKEN=tulip" in Path(f"/proc/{pid}/environ").read_bytes().split(b"\0")
