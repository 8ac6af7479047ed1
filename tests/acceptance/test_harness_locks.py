"""The lock that each Harness has to itself."""

from __future__ import annotations

import shutil
from typing import Any

import pytest
import yaml

from tests.acceptance.project import CONFIG, HARNESS, KAGENT_API, MODEL, NAMESPACE, PROPOSAL_API, Project
from tests.running import run
from tests.sample_manifests import build_manifest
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


def add_spare_harness(project: Project, pool: str) -> None:
    """Add a Harness that no agent uses, and that has a model of its own."""
    compaction = {"compactionInterval": 5, "summarizer": {"modelConfigRef": {"name": "summaries"}}}
    substrate = {"workerPoolRef": {"name": pool}, "snapshotPolicy": {"location": "default"}}
    project.add(
        KAGENT_API, "Harness", "spare", spec={"kagent": {"compaction": compaction}, "substrate": substrate}
    )
    project.add(KAGENT_API, "ModelConfig", "summaries", spec={"provider": "OpenAI", "model": "small"})


@pytest.mark.parametrize(
    ("kind", "namespace", "name", "expected_pool"),
    [
        ("ModelConfig", NAMESPACE, "summaries", "old"),
        ("AgentTemplate", NAMESPACE, "spare", "new"),
        ("Harness", "other", "spare", "new"),
        ("Harness", NAMESPACE, "summaries", "new"),
    ],
)
def test_only_an_error_in_its_own_objects_holds_the_lock_back(
    project: Project, kind: str, namespace: str, name: str, expected_pool: str
) -> None:
    add_spare_harness(project, "old")
    project.render()
    add_spare_harness(project, "new")
    invalid = build_manifest(KAGENT_API, kind, name, namespace, spec={"unknown": 1})
    file = "summaries" if expected_pool == "old" else "invalid"
    (project.root / f"agents/{file}.yaml").write_text(yaml.safe_dump(invalid))
    assert project.run("render", "--keep-going").status == 1
    harness = project.read("spare/harness.lock.yaml")["spec"]["harness"]
    assert harness["substrate.workerPoolRef.name"] == expected_pool


def test_invalid_capability_record_holds_the_lock_back(project: Project) -> None:
    project.deny_capability("streaming")
    project.render()
    before = (project.root / LOCK).read_text()
    (project.root / "record.yaml").write_text("{")
    assert project.run("render", "--keep-going").status != 0
    assert (project.root / LOCK).read_text() == before


def test_lock_of_a_deleted_harness_goes_once_nothing_has_an_error(project: Project) -> None:
    add_spare_harness(project, "pool")
    project.render()
    lock, source = project.root / LOCK.replace(HARNESS, "spare"), project.root / "agents/spare.yaml"
    source.write_text("apiVersion: api.kagent.dev/v1alpha3\nkind: [")
    assert (project.run("render", "--keep-going").status, lock.exists()) == (1, True)
    source.unlink()
    project.render()
    assert not lock.exists()


def test_key_in_an_unused_harness_is_refused(project: Project) -> None:
    add_spare_harness(project, "pool")
    project.edit("spare", "spec.env", [{"name": "A", "value": fake_token("ghp_", 36)}])
    assert project.refuse()["object"]["name"] == "spare"


@pytest.mark.parametrize("broken", [HARNESS, "spare"])
def test_harness_with_an_error_or_a_warning_holds_back_no_other_lock(project: Project, broken: str) -> None:
    add_spare_harness(project, "pool")
    project.render()
    variables = {HARNESS: "hunter2-Xk93-fjQ7-pLm1", "spare": "hunter2-Xk93-fjQ7-pLm1"}
    variables[broken] = fake_token("ghp_", 36)
    for name, value in variables.items():
        project.edit(name, "spec.env", [{"name": "API_KEY", "value": value}])
    diagnostics = project.run("render", "--keep-going").json["diagnostics"]
    assert {"error", "warning"} <= {found["severity"] for found in diagnostics}
    for name in variables:
        lock = project.root / LOCK.replace(HARNESS, name)
        assert ("API_KEY" in lock.read_text()) == (name != broken)


def test_key_in_the_settings_never_reaches_the_lock(project: Project) -> None:
    project.render()
    before = (project.root / LOCK).read_text()
    project.edit(CONFIG, "spec.substrate.snapshotLocation", f"s3://snapshots/{fake_token('ghp_', 36)}")
    assert project.run("render", "--keep-going").status == 1
    assert (project.root / LOCK).read_text() == before


def test_link_in_place_of_the_lock_is_not_kept_as_its_content(project: Project) -> None:
    project.render()
    (project.root / LOCK).unlink()
    (project.root / LOCK).symlink_to(project.root / "kagent-render.yaml")
    project.edit(HARNESS, "spec.workload", None)
    assert project.run("check").status == 1
