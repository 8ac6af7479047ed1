"""Test that the name of an output file never depends on its version."""

from __future__ import annotations

from pathlib import Path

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
