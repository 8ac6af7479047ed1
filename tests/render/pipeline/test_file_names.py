"""Test that the name of an output file never depends on its version."""

from __future__ import annotations

import re
from pathlib import Path

from kagent_render import load_revision
from tests.render.team import edit
from tests.running import copy_example, run, tree

COORDINATOR = "agent-team/python-runtime/incident-coordinator"


def test_prompt_edit_modifies_only_the_lock_and_one_actor_template(tmp_path: Path) -> None:
    root = copy_example(tmp_path / "incident")
    before = tree(root / "rendered")
    edit(root / "agents/incident-coordinator.yaml", "Coordinate the", "Lead the")
    assert run("render", "--offline", cwd=root).status == 0
    after = tree(root / "rendered")
    assert after.keys() == before.keys()
    assert {path for path in after if after[path] != before[path]} == {
        f"{COORDINATOR}/revision.lock.yaml",
        f"{COORDINATOR}/actortemplates/_top.yaml",
    }


def test_output_of_version_2_is_read_and_then_replaced(tmp_path: Path) -> None:
    root = copy_example(tmp_path / "incident")
    current, directory = tree(root), root / "rendered" / COORDINATOR
    lock = directory / "revision.lock.yaml"
    for name, path in re.findall(r"actorTemplate: (\S+)\n.*\n *manifest: (\S+)", lock.read_text()):
        (directory / path).rename(directory / f"actortemplates/{name}.yaml")
        edit(lock, path, f"actortemplates/{name}.yaml")
    edit(lock, "    version: 4\n", "    version: 2\n")

    assert len(load_revision(tree(root / "rendered").get, COORDINATOR).manifests) == 2
    assert [error["reason"] for error in run("check", "--offline", "-o", "json", cwd=root).errors] == [
        "LockStale"
    ]
    assert run("render", "--offline", cwd=root).status == 0
    assert tree(root) == current
