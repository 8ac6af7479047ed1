"""Rendered output merges with plain Git and builds with kustomize."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
import yaml

from tests.git_repositories import ENVIRONMENT, commit_all, git
from tests.properties import manifests as make
from tests.properties.repositories import check, pair_of, render, to_yaml
from tests.running import copy_example, object_name, tree
from tests.support import find_program

if TYPE_CHECKING:
    from collections.abc import Mapping


AGENTS = "agents/specialists.yaml"


@pytest.fixture
def repository(tmp_path: Path) -> Path:
    """Commit the rendered example to a new repository."""
    root = copy_example(tmp_path / "repository")
    commit_all(root, "the example")
    return root


def on_branch(root: Path, name: str, sources: Mapping[str, bytes]) -> None:
    """Create a branch from `main`, write `sources`, render and commit."""
    git(root, "checkout", "--quiet", "-b", name, "main")
    for path, content in sources.items():
        (root / path).write_bytes(content)
    render(root)
    commit_all(root, name)


def new_template(name: str) -> dict[str, bytes]:
    """Return a source file that defines a new template."""
    template = make.template(name, ["python-runtime"], "agent-team", systemPrompt=f"I am {name}.")
    template["spec"]["modelConfig"]["name"] = "default-model"
    template["metadata"]["labels"] = {"example.com/runtime": "python"}
    return {f"agents/{name}.yaml": to_yaml([template])}


def merge(root: Path, *branches: str) -> list[str]:
    """Merge branches into `main` and return the conflicted files."""
    git(root, "checkout", "--quiet", "main")
    for branch in branches:
        command = ["git", "merge", "--quiet", "--no-edit", branch]
        subprocess.run(command, cwd=root, env=ENVIRONMENT, capture_output=True)
    return git(root, "diff", "--name-only", "--diff-filter=U").splitlines()


def test_edits_to_adjacent_pairs_merge_cleanly(repository: Path) -> None:
    on_branch(repository, "both", {**new_template("alpha"), **new_template("beta")})
    git(repository, "branch", "--force", "main", "both")
    changed = {name: {f"agents/{name}.yaml": source} for name, source in _reworded_additions()}
    on_branch(repository, "left", changed["alpha"])
    on_branch(repository, "right", changed["beta"])
    assert merge(repository, "left", "right") == []
    found = check(repository)
    assert found.status == 0, found.err


def _reworded_additions() -> list[tuple[str, bytes]]:
    return [
        (name, new_template(name)[f"agents/{name}.yaml"].replace(b"I am", b"You are"))
        for name in ("alpha", "beta")
    ]


def test_checkout_with_autocrlf_is_up_to_date(repository: Path, tmp_path: Path) -> None:
    clone = tmp_path / "clone"
    git(tmp_path, "clone", "--quiet", "--config", "core.autocrlf=true", str(repository), str(clone))
    assert b"\r\n" in (clone / AGENTS).read_bytes()
    converted = tree(clone / "rendered")
    assert not [path for path, content in converted.items() if b"\r" in content]
    found = check(clone)
    assert found.status == 0, found.err
    assert render(clone, "--exit-code") == converted


def kustomize(directory: Path) -> list[str]:
    """Return the names of the ActorTemplates that `kubectl kustomize` builds."""
    result = subprocess.run([find_program("kubectl"), "kustomize", str(directory)], capture_output=True)
    assert result.returncode == 0, result.stderr.decode()
    objects = [item for item in yaml.safe_load_all(result.stdout) if item]
    assert {item["kind"] for item in objects} <= {
        "PreparedActorTemplate",
        "PreparedRevision",
        "PreparedSkill",
    }
    return sorted(item["metadata"]["name"] for item in objects if item["kind"] == "PreparedActorTemplate")


def template_names(output: Mapping[str, bytes]) -> list[str]:
    """Return the names of the rendered ActorTemplates."""
    return sorted(object_name(output[path]) for path in output if "/actortemplates/" in path)


def test_kustomize_yields_the_actor_templates_of_existing_pairs(repository: Path) -> None:
    assert kustomize(repository / "rendered") == template_names(tree(repository / "rendered"))
    (repository / "agents/incident-coordinator.yaml").unlink()
    output = render(repository)
    assert kustomize(repository / "rendered") == template_names(output)
    assert [name.rpartition("-")[0] for name in template_names(output)] == [
        "incident-researcher-python-runtime",
        "incident-reviewer-python-runtime",
    ]
    for path in (repository / "agents").glob("*.yaml"):
        path.unlink()
    assert list(render(repository)) == ["agent-team/kustomization.yaml", "kustomization.yaml"]
    assert kustomize(repository / "rendered") == []


def test_the_proposals_example_gives_three_roots_and_four_actor_templates(repository: Path) -> None:
    output = tree(repository / "rendered")
    locks = [pair_of(path) for path in output if path.endswith("/revision.lock.yaml")]
    assert locks == [
        ("agent-team", "python-runtime", f"incident-{name}")
        for name in ("coordinator", "researcher", "reviewer")
    ]
    assert [name.rpartition("-")[0] for name in kustomize(repository / "rendered")] == [
        "incident-coordinator-python-runtime",
        "incident-coordinator-python-runtime-reviewer",
        "incident-researcher-python-runtime",
        "incident-reviewer-python-runtime",
    ]
    root = output["agent-team/python-runtime/incident-coordinator/actortemplates/_top.yaml"]
    configuration = json.loads(environment(root)["KAGENT_CONFIG_JSON"])
    assert [child["name"] for child in configuration["sub_agents"]] == ["researcher"]
    (reviewer,) = configuration["http_tools"]
    assert reviewer["params"]["url"] == "http://127.0.0.1:8082/mcp/reviewer"
    assert reviewer["tools"] == ["invoke"]


def environment(manifest: bytes) -> dict[str, Any]:
    """Return the literal environment variables of an ActorTemplate."""
    entries = yaml.safe_load(manifest)["spec"]["containers"][0]["env"]
    return {entry["name"]: entry.get("value") for entry in entries}
