"""Test that skills reach the server through kustomize and a real API server, without Git."""

from __future__ import annotations

import io
import os
import subprocess
import zipfile
from pathlib import Path

import pytest
import yaml

from kagent_apply.controller.client import SKILLS, Kubernetes, load_configuration
from kagent_apply.model.instance import AgentName, PreparedRevision
from tests.apply.controller.cluster import Cluster, Object, Replica
from tests.apply.revisions.harness import NAMESPACE
from tests.awkward_text import awkward_files
from tests.publishing import Shop, skill_text
from tests.support import find_program

pytestmark = pytest.mark.server

SKILL = {"SKILL.md": skill_text("returns").encode()}


class KubectlLoader(yaml.CSafeLoader):
    """Reads the values `<<` and `=` as strings, as kubectl does."""


for tag in ("merge", "value"):
    KubectlLoader.add_constructor(f"tag:yaml.org,2002:{tag}", lambda _, node: node.value)


def build(shop: Shop, files: dict[str, bytes]) -> tuple[list[Object], list[Object]]:
    """Render an agent whose skill has exactly `files`. Return its skill's objects, and the others."""
    for path in shop.kit.glob("returns/*.*"):
        path.unlink()
    shop.use(shop.publish({f"returns/{path}": data for path, data in files.items()}))
    manifests = shop.root / "clerk.yaml"
    manifests.write_text(manifests.read_text().replace("namespace: shop", f"namespace: {NAMESPACE}"))
    accept = (
        "  accept: [{reason: ConflictMarkers, file: clerk.yaml, why: They are among the awkward files.}]\n"
    )
    config = shop.root / "kagent-render.yaml"
    config.write_text(config.read_text() + accept)
    shop.render("--no-cache")
    command = [find_program("kubectl"), "kustomize", str(shop.root / "rendered")]
    values = list(
        yaml.load_all(subprocess.run(command, capture_output=True, check=True).stdout, KubectlLoader)
    )
    skills = [value for value in values if value["kind"] == "PreparedSkill"]
    return skills, [value for value in values if value["kind"] != "PreparedSkill"]


def served(replica: Replica) -> dict[str, bytes]:
    revision = replica.run().controller.index.serving(AgentName(NAMESPACE, "plain", "clerk"))
    assert isinstance(revision, PreparedRevision), revision
    (archive,) = (zipfile.ZipFile(io.BytesIO(data)) for data in revision.skills.values())
    return {name: archive.read(name) for name in archive.namelist()}


def test_any_bytes_survive_in_any_order_and_after_a_rollback(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shop = Shop.create(tmp_path, monkeypatch)
    large = {**SKILL, **awkward_files(), "large.bin": os.urandom(700_000), "large.html": b"<p>\r\n" * 30_000}
    (old_skill, old_rest), (new_skill, new_rest) = build(shop, SKILL), build(shop, large)
    assert len(new_skill) > 1
    cluster.apply([*old_skill, *old_rest])
    replica = Replica(cluster, tmp_path / "state")
    assert served(replica) == SKILL

    for step in (new_rest, new_skill[:1]):
        cluster.apply(step)
        assert served(replica) == SKILL
        conditions = cluster.get("PreparedRevision", "clerk-plain")["status"]["conditions"]
        assert "SkillUnavailable" in [condition["reason"] for condition in conditions]
    cluster.apply(new_skill)
    assert served(replica) == large

    # This time the skill comes first, and the objects of the larger version are not pruned.
    cluster.apply(old_skill)
    assert served(replica) == large
    cluster.apply(old_rest)
    assert served(replica) == served(Replica(cluster, tmp_path / "other")) == SKILL


def test_only_equal_copies_share_their_memory(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (skill,), _ = build(Shop.create(tmp_path, monkeypatch), SKILL)
    forged = yaml.safe_load(yaml.safe_dump(skill).replace("description", "descriptiom"))
    api = Kubernetes(load_configuration(cluster.kubeconfig, {}))
    for name, copy in ("a", skill), ("b", skill), ("c", forged):
        cluster.apply([copy | {"metadata": {"namespace": NAMESPACE, "name": name}}])
        specs = [value["spec"] for value in api.list(SKILLS).objects.values()]
    assert specs[0] is specs[1]
    assert specs[0] != specs[2]
