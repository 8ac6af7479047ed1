"""Test that retained manifests are verified and are not lost by accident."""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml

from kagent_render.formats.json import canonical_json
from kagent_render.target.base import identity_hash
from tests.cli.team import edit
from tests.running import run
from tests.source.git_repositories import git


@pytest.fixture
def committed(team: Path) -> Path:
    """Commit two revisions of the team."""
    git(team, "init", "-q", "-b", "main")
    commit(team)
    edit(team / "lead.yaml", "You lead.", "You decide.")
    assert run("render", cwd=team).status == 0
    commit(team)
    return team


def commit(directory: Path) -> None:
    git(directory, "add", ".")
    git(directory, "commit", "-qm", "render")


def manifests(directory: Path) -> set[str]:
    return {path.stem for path in directory.glob("rendered/team/runtime/lead/actortemplates/*.yaml")}


def retained(directory: Path) -> Path:
    """Return the path of a retained manifest."""
    lock = (directory / "rendered/team/runtime/lead/revision.lock.yaml").read_text()
    name = lock.partition("\n  retained:\n")[2].partition("    - ")[2].partition("\n")[0]
    return directory / f"rendered/team/runtime/lead/actortemplates/{name}.yaml"


EDITS = {
    "a finalizer": ("metadata:\n", "metadata:\n  finalizers: [example.com/stay]\n"),
    "no protection": ("sync-options: Prune=false", "sync-options: Prune=true"),
    "a hook": ("  annotations:\n", "  annotations:\n    argocd.argoproj.io/hook: PreSync\n"),
    "another label": ("managed-by: kagent", "managed-by: someone"),
    "another kind": ("kind: ActorTemplate", "kind: ClusterRoleBinding"),
    "another version": ("ate.dev/v1alpha1", "ate.dev/v1"),
    "extra top-level field": (
        "kind: ActorTemplate\n",
        "kind: ActorTemplate\nroleRef: {name: cluster-admin}\n",
    ),
    "another namespace": ("  namespace: team\n", "  namespace: kube-system\n"),
    "different quoting": ("kind: ActorTemplate", "kind: 'ActorTemplate'"),
    "a comment": ("kind: ActorTemplate", "kind: ActorTemplate # as before"),
}


@pytest.mark.parametrize(("before", "after"), EDITS.values(), ids=EDITS)
def test_detects_any_edit_to_retained_manifest(before: str, after: str, committed: Path) -> None:
    edit(retained(committed), before, after)
    result = run("generate", cwd=committed)
    assert (result.status, result.out) == (1, "")
    assert "was edited by hand" in result.err


def test_rejects_retained_manifest_from_another_namespace(committed: Path) -> None:
    manifest = retained(committed)
    name, spec = manifest.stem[:-13], manifest.read_text().partition("\nspec:\n")[2]
    form = canonical_json(yaml.safe_load(spec))
    other = f"{name}-{identity_hash('kube-system', 'runtime', 'lead', '', form)}"
    for path in (
        manifest,
        manifest.parents[1] / "revision.lock.yaml",
        manifest.parents[1] / "kustomization.yaml",
    ):
        text = (
            path.read_text()
            .replace(manifest.stem, other)
            .replace(f": {manifest.stem[-12:]}\n", f": {other[-12:]}\n")
        )
        path.write_text(
            text.replace("\n  namespace: team\n", "\n  namespace: kube-system\n", path == manifest)
        )
    manifest.rename(manifest.with_stem(other))
    commit(committed)
    messages = [error["message"] for error in run("check", "-o", "json", cwd=committed).errors]
    assert f"the manifest of the retained ActorTemplate `{other}` was edited by hand" in messages


def test_retained_manifest_stays_valid_when_protect_changes(committed: Path) -> None:
    edit(committed / "kagent-render.yaml", "protect: true", "protect: false")
    assert run("render", cwd=committed).status == 0
    assert "Prune=false" in retained(committed).read_text()
    assert run("check", cwd=committed).status == 0


@pytest.mark.parametrize("is_committed", [True, False])
def test_edited_retained_manifest_is_drift(committed: Path, is_committed: bool) -> None:
    path = retained(committed)
    assert run("check", cwd=committed).status == 0
    path.write_text(path.read_text().replace("8081", "9999"))
    if is_committed:
        commit(committed)
    for flags in ((), ("--no-cache",)):
        [error] = run("check", "-o", "json", *flags, cwd=committed).errors
        assert error["reason"] == "OutputDrift"
        assert path.stem in error["message"] or path.name in error["message"]


def test_in_use_manifests_survive_recreating_pair(team: Path) -> None:
    git(team, "init", "-q", "-b", "main")
    needed = sorted(manifests(team))
    (team / ".kagent/in-use").mkdir(parents=True)
    names = "".join(f"  - {name}\n" for name in needed)
    (team / ".kagent/in-use/team.yaml").write_text(
        "apiVersion: render.kagent.dev/v1alpha1\nkind: InUse\nmetadata: {namespace: team}\n"
        f"spec:\n  actorTemplates:\n{names}"
    )
    commit(team)
    lead = (team / "lead.yaml").read_text()
    (team / "lead.yaml").unlink()
    assert run("render", cwd=team).status == 0
    commit(team)
    (team / "lead.yaml").write_text(lead.replace("You lead.", "You decide."))
    assert run("render", cwd=team).status == 0
    assert manifests(team) > set(needed)
    listed = (team / "rendered/team/runtime/lead/kustomization.yaml").read_text()
    assert all(name in listed for name in needed)
    assert run("check", cwd=team).status == 0


def test_corrupt_head_stops_render(committed: Path) -> None:
    identifier = git(committed, "rev-parse", "HEAD:rendered/team/runtime/lead/revision.lock.yaml")
    damaged = committed / ".git/objects" / identifier[:2] / identifier[2:]
    content = damaged.read_bytes()
    edit(committed / "lead.yaml", "You decide.", "You ask.")
    before = manifests(committed)
    damaged.unlink()
    result = run("render", "--no-cache", cwd=committed)
    assert result.status == 2
    assert "retained revisions at HEAD" in result.err
    assert manifests(committed) == before
    damaged.write_bytes(content)
    assert run("render", cwd=committed).status == 0
    assert manifests(committed) > before
    assert run("check", cwd=committed).status == run("check", "--no-cache", cwd=committed).status == 0


def test_map_key_order_does_not_affect_output(tmp_path: Path) -> None:
    assert run("init", cwd=tmp_path).status == 0
    before = "provider: OpenAI\n  model: gpt-6.1-terra\n"
    before += "  apiKeySecret: model-credentials\n  apiKeySecretKey: token\n"
    after = "provider: Ollama\n  model: m\n  ollama: {{host: 'http://o', options: {{{}}}}}\n"
    edit(tmp_path / "agents/assistant.yaml", before, after.format("top_p: '1', seed: '2'"))
    assert run("render", cwd=tmp_path).status == 0
    edit(tmp_path / "agents/assistant.yaml", "top_p: '1', seed: '2'", "seed: '2', top_p: '1'")
    assert run("check", cwd=tmp_path).status == 0
    assert run("check", "--no-cache", cwd=tmp_path).status == 0


def test_long_name_is_truncated_to_valid_name(tmp_path: Path) -> None:
    assert run("init", "--target", "ate.dev/v1alpha1", cwd=tmp_path).status == 0
    edit(tmp_path / "agents/assistant.yaml", "  name: assistant\n", f"  name: {'a' * 49}.b\n")
    assert run("render", cwd=tmp_path).status == 0
    [path] = tmp_path.glob("rendered/*/*/*/actortemplates/*.yaml")
    assert path.stem.startswith("a" * 49 + "-")
