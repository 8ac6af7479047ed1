"""The lock that each Harness has to itself."""

from __future__ import annotations

import shutil
from typing import Any

import pytest

from tests.acceptance.project import CONFIG, HARNESS, KAGENT_API, MODEL, NAMESPACE, PROPOSAL_API, Project
from tests.running import run
from tests.tokens import fake_token

LOCK = f"rendered/{NAMESPACE}/{HARNESS}/harness.lock.yaml"


def test_settings_and_the_capability_record_are_in_the_lock(project: Project) -> None:
    project.edit(CONFIG, "spec.substrate.workerPoolNamespace", "workers")
    project.deny_capability("streaming")
    project.render()
    spec = project.read("harness.lock.yaml")["spec"]
    assert spec["settings"]["substrate.workerPoolNamespace"] == "workers"
    assert spec["capabilityRecord"]["capabilities.streaming.value"] is False
    assert "HarnessLock" not in run("generate", cwd=project.root).out


def test_own_model_of_an_unused_harness_is_in_the_lock(project: Project) -> None:
    compaction = {"compactionInterval": 5, "summarizer": {"modelConfigRef": {"name": MODEL}}}
    substrate = {"workerPoolRef": {"name": "pool"}, "snapshotPolicy": {"location": "default"}}
    spec = {"kagent": {"compaction": compaction}, "substrate": substrate}
    project.add(KAGENT_API, "Harness", "spare", spec=spec)
    project.edit(MODEL, "spec.model", "small")
    project.render()
    assert project.read("spare/harness.lock.yaml")["spec"]["models"][MODEL]["model"] == "small"


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("spec.python", None),
        ("spec.workload", None),
        ("spec.env", [{"name": "PORT", "value": "1"}]),
        ("spec.env", [{"name": "A", "value": fake_token("ghp_", 36)}]),
        ("kind", None),
    ],
    ids=["schema", "setting", "compiler", "key", "kind"],
)
def test_error_keeps_the_previous_lock(project: Project, field: str, value: Any) -> None:
    project.render()
    before = (project.root / LOCK).read_text()
    project.edit(HARNESS, field, value)
    assert project.run("render", "--keep-going").status == 1
    assert (project.root / LOCK).read_text() == before


def test_agent_cannot_take_the_name_of_the_lock(project: Project) -> None:
    project.edit("assistant", "metadata.name", "harness.lock.yaml")
    assert project.refuse()["reason"] == "NameInvalid"


def test_pool_needs_no_snapshot_policy(project: Project) -> None:
    project.edit(HARNESS, "spec.substrate", {"workerPoolRef": {"name": "fast"}})
    project.render("--strict")
    assert project.read("harness.lock.yaml")["spec"]["harness"]["substrate.workerPoolRef.name"] == "fast"


def test_both_forms_of_init_write_the_same_settings(project: Project) -> None:
    file = project.root / "kagent-render.yaml"
    of_the_starter = file.read_text()
    file.unlink()
    shutil.rmtree(project.root / "rendered")
    assert run("init", cwd=project.root).status == 0
    assert of_the_starter.endswith(file.read_text())  # The example has a comment about its API first.


def test_unused_harness_cannot_avoid_its_lock_with_a_reserved_name(project: Project) -> None:
    project.add(PROPOSAL_API, "Harness", "kustomization.yaml", spec={"python": {}})
    assert project.refuse()["reason"] == "NameInvalid"
