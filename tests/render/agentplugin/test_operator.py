"""By default, the output has each AgentPlugin with its image's digest, for kube-agents' operator."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.git_repositories import commit_all, commit_files, git
from tests.proposals import paste_entrypoints
from tests.render.agentplugin.platform import (
    DIRECTORY,
    KEEPER,
    LOCK,
    OPERATOR_CONFIG,
    OTHER_DIRECTORY,
    STOCKOUT,
    check,
    plugin,
    render,
    summarize_errors,
    write_platform,
)
from tests.render.gitops.branches import isolate_git
from tests.render.team import edit
from tests.running import Run, run, tree
from tests.support import find_program

EVERY = ["lab/probe", "ops/investigator", "ops/stockout"]
OPT_OUT = {"kustomize.toolkit.fluxcd.io/substitute": "disabled"}
DEPLOYED = yaml.safe_load(STOCKOUT)
DEPLOYED["metadata"]["annotations"] = OPT_OUT


@pytest.fixture
def root(tmp_path: Path) -> Path:
    (write_platform(tmp_path) / "kagent-render.yaml").write_text(OPERATOR_CONFIG)
    assert render(tmp_path).status == 0
    return tmp_path


def build(directory: Path) -> list[Any]:
    result = subprocess.run(
        [find_program("kubectl"), "kustomize", directory], capture_output=True, check=False
    )
    assert result.returncode == 0, result.stderr.decode()
    return list(yaml.safe_load_all(result.stdout))


def generate(root: Path, path: str = ".") -> list[Any]:
    result = run("generate", path, cwd=root)
    assert result.status == 0, result.err
    return list(yaml.safe_load_all(result.out))


def list_names(objects: list[Any], kind: str = "AgentPlugin") -> list[str]:
    found = (each["metadata"] for each in objects if each["kind"] == kind)
    return sorted(f"{metadata['namespace']}/{metadata['name']}" for metadata in found)


def list_reasons(result: Run, *severities: str) -> list[str]:
    return [found["reason"] for found in result.json["diagnostics"] if found["severity"] in severities]


def test_kustomize_and_generate_give_the_plugins_as_written(root: Path) -> None:
    objects = build(root / "rendered")
    assert objects == generate(root)
    assert (len(objects), list_names(objects)) == (3, EVERY)
    assert DEPLOYED in objects
    assert list_reasons(check(root, "--strict"), "error", "warning") == []


@pytest.mark.parametrize("path", ["rendered/lab", OTHER_DIRECTORY, "lab"])
def test_application_of_one_team_gets_only_its_plugins(root: Path, path: str) -> None:
    (root / "lab").mkdir()
    (root / "lab.yaml").rename(root / "lab/lab.yaml")
    assert list_names(generate(root, path)) == ["lab/probe"]


def test_removed_plugin_leaves_the_output(root: Path) -> None:
    (root / "stockout.yaml").unlink()
    (root / "lab.yaml").write_text(KEEPER)
    assert f"{DIRECTORY}/plugins/stockout.yaml" in render(root).json["changed"]
    assert list_names(build(root / "rendered")) == ["ops/investigator"]


def test_authors_metadata_is_kept_and_the_servers_is_not(root: Path) -> None:
    written = {"labels": {"team": "a"}, "annotations": {"argocd.argoproj.io/sync-wave": "1"}}
    exported = yaml.safe_load(STOCKOUT) | {"status": {"phase": "Ready"}}
    exported["metadata"] |= {**written, "generation": 3, "resourceVersion": "7"}
    (root / "stockout.yaml").write_text(yaml.safe_dump(exported))
    (stale,) = check(root).errors
    assert stale["message"].endswith("annotations[argocd.argoproj.io/sync-wave], metadata.labels.team")
    assert render(root).status == 0
    output = yaml.safe_load((root / DIRECTORY / "plugins/stockout.yaml").read_text())
    written["annotations"] |= OPT_OUT
    assert output["metadata"] == {"namespace": "ops", "name": "stockout", **written}
    assert "status" not in output


def test_review_does_not_call_a_git_repository_a_chat_integration(root: Path) -> None:
    commit_all(root)
    integration = "  integration: {repositories: [{forge: lab, repository: acme/prod, role: managed}]}\n"
    edit(root / "lab.yaml", "  harness:", f"{integration}  harness:")
    assert render(root).status == 0
    review = run("diff", "--offline", cwd=root).out
    assert ("acme/prod" in review, "Git hosts" in review) == (True, True)


def test_flux_does_not_rewrite_a_reviewed_value(root: Path) -> None:
    edit(root / "stockout.yaml", "- stockout", "- ${TOOLSET}")
    assert render(root).status == 0
    assert "fluxcd.io/substitute: disabled" in (root / DIRECTORY / "plugins/stockout.yaml").read_text()


def test_external_plugin_is_checked_but_not_deployed(root: Path) -> None:
    (root / ".kagent/external").mkdir(parents=True)
    (root / "stockout.yaml").rename(root / ".kagent/external/stockout.yaml")
    assert render(root).status == 0
    assert list_names(build(root / "rendered")) == ["lab/probe", "ops/investigator"]
    assert yaml.safe_load((root / LOCK).read_text())["spec"]["plugins"]["stockout"]["external"] is True


@pytest.mark.parametrize(
    ("name", "old", "new"),
    [
        ("plugins/stockout.yaml", "@sha256:0", "@sha256:1"),
        ("kustomization.yaml", "  - plugins/stockout.yaml\n", ""),
    ],
)
def test_edited_output_is_not_generated(root: Path, name: str, old: str, new: str) -> None:
    edit(root / DIRECTORY / name, old, new)
    assert summarize_errors(check(root)) == [("OutputDrift", None, None)]
    result = run("generate", cwd=root)
    assert (result.status, result.out) == (1, "")


def test_comment_in_config_is_reported_at_its_source(root: Path) -> None:
    edit(root / "stockout.yaml", "- stockout", "- stockout  # why")
    assert summarize_errors(check(root)) == [("LockStale", "AgentPlugin/stockout", "spec.config")]


def test_overlay_may_include_the_output_but_not_patch_it(root: Path) -> None:
    (root / "deploy").mkdir()
    overlay: dict[str, Any] = {"resources": ["../rendered"]}
    (root / "deploy/kustomization.yaml").write_text(yaml.safe_dump(overlay))
    assert check(root).status == 0
    patch = "[{op: replace, path: /spec/image, value: other:latest}]"
    overlay["patches"] = [{"target": {"kind": "AgentPlugin"}, "patch": patch}]
    (root / "deploy/kustomization.yaml").write_text(yaml.safe_dump(overlay))
    assert [error["source"]["path"] for error in check(root).errors] == ["deploy/kustomization.yaml"]


@pytest.mark.oracle
def test_kustomization_moves_from_the_sources_to_the_output(root: Path) -> None:
    find_program("kustomize")
    (root / "apps").mkdir()
    for name in ("agent.yaml", "stockout.yaml"):
        (root / name).rename(root / "apps" / name)
    (root / "apps/kustomization.yaml").write_text("namespace: ops\nresources: [agent.yaml, stockout.yaml]\n")
    assert paste_entrypoints(root)
    assert check(root).status == 0
    edit(root / "apps/kustomization.yaml", "stockout.yaml", "../rendered/ops")
    assert check(root).status == 0
    assert list_names(build(root / "apps")) == EVERY[1:]


def test_changing_the_target_replaces_the_files(root: Path) -> None:
    before = tree(root / "rendered")
    edit(root / "kagent-render.yaml", "spec:\n", "spec:\n  pluginTarget: kustomize\n")
    assert ("LockStale", "RenderConfig/None", "spec.pluginTarget") in summarize_errors(check(root))
    assert render(root).status == 0
    assert (root / DIRECTORY / "gateway.yaml").exists()
    assert not (root / DIRECTORY / "plugins").exists()
    assert build(root / "rendered") == []
    (root / "kagent-render.yaml").write_text(OPERATOR_CONFIG)
    assert render(root).status == 0
    assert tree(root / "rendered") == before


def test_agents_and_plugins_share_the_output(mixed: Path) -> None:
    edit(mixed / "kagent-render.yaml", "pluginTarget: kustomize", "pluginTarget: operator")
    assert render(mixed).status == 0
    objects = build(mixed / "rendered")
    assert list_names(objects) == list_names(generate(mixed)) == EVERY
    assert len(list_names(objects, "PreparedRevision")) == 3


def test_plugins_are_deployed_on_a_target_that_only_has_locks(tmp_path: Path) -> None:
    assert run("init", "--target", "kagent/v1", cwd=tmp_path).status == 0
    (tmp_path / "stockout.yaml").write_text(STOCKOUT)
    assert render(tmp_path).status == 0
    assert build(tmp_path / "rendered") == generate(tmp_path) == [DEPLOYED]


def test_output_branch_gets_the_plugins(root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    isolate_git(monkeypatch)
    expected = (root / DIRECTORY / "plugins/stockout.yaml").read_text()
    shutil.rmtree(root / "rendered")
    git(root, "init", "--quiet", "--initial-branch=main")
    commit_files(root, {})
    assert run("commit", "--branch", "deploy", "--offline", cwd=root).status == 0
    assert git(root, "show", f"deploy:{DIRECTORY}/plugins/stockout.yaml") == expected.strip()


# A project without its PlatformAgent


def test_plugin_works_by_itself(tmp_path: Path) -> None:
    (tmp_path / "stockout.yaml").write_text(STOCKOUT)
    started = run("init", cwd=tmp_path)
    assert started.status == 0
    assert "substrate" not in (started.err + (tmp_path / "kagent-render.yaml").read_text()).lower()
    rendered = run("render", "--offline", "--strict", cwd=tmp_path)
    assert rendered.status == 0
    assert "the project lacks this PlatformAgent" in rendered.err
    assert "note: not-in-project" in (tmp_path / LOCK).read_text()
    assert "predicted: Unknown" in rendered.err
    assert "image not inspected: stockout" in rendered.err
    assert max(map(len, rendered.err.splitlines())) <= 80
    assert list_reasons(check(tmp_path), "info").count("PluginNotChecked") == 2
    assert generate(tmp_path) == [DEPLOYED]
    assert [run(command, "--offline", cwd=tmp_path).status for command in ("show", "graph")] == [0, 0]


@pytest.mark.parametrize(
    ("config", "agent", "reason"),
    [
        (OPERATOR_CONFIG, "../other", "AgentNotFound"),
        (OPERATOR_CONFIG, "", "AgentNotFound"),
    ],
)
def test_rules_hold_without_the_agent(tmp_path: Path, config: str, agent: str, reason: str) -> None:
    (tmp_path / "kagent-render.yaml").write_text(config)
    (tmp_path / "plugin.yaml").write_text(plugin("more", of=agent))
    assert list_reasons(render(tmp_path), "error") == [reason]
    assert not (tmp_path / "rendered").exists()


# An error never takes a plugin out of the output

SECOND = KEEPER.replace("lab, name: keeper", "ops, name: second")
BROKEN = plugin("broken", config="logging: {}")
MISTAKES: dict[str, dict[str, str]] = {
    "mistyped agent": {"stockout.yaml": STOCKOUT.replace("platform-agent", "platfrom-agent")},
    "mistyped namespace": {"stockout.yaml": STOCKOUT.replace("ops", "opps")},
    "renamed, with a mistyped agent": {"stockout.yaml": plugin("renamed", of="nobody")},
    "invalid name": {"stockout.yaml": plugin("stock-out")},
    "invalid image": {"stockout.yaml": plugin("stockout", image="No Image")},
    "invalid YAML": {"stockout.yaml": f"{STOCKOUT}spec: ["},
    "mistyped group": {"stockout.yaml": STOCKOUT.replace("kubeagents.", "kubeagent.")},
    "no group": {"stockout.yaml": STOCKOUT.replace("kubeagents.x-k8s.io/", "")},
    "no apiVersion": {"stockout.yaml": STOCKOUT.replace("apiVersion:", "#")},
    "no kind": {"stockout.yaml": STOCKOUT.replace("kind: AgentPlugin", "")},
    "deleted agent": {"agent.yaml": ""},
    "moved to an agent that fails": {
        "stockout.yaml": plugin("stockout", of="second", config="logging: {}"),
        "second.yaml": SECOND,
    },
    "moved from an agent that fails": {
        "stockout.yaml": plugin("stockout", of="second"),
        "second.yaml": f"{SECOND}---\n{BROKEN}",
    },
}


@pytest.mark.parametrize("files", MISTAKES.values(), ids=MISTAKES)
def test_error_keeps_every_plugin(root: Path, files: dict[str, str]) -> None:
    before = tree(root / "rendered")
    for name, text in files.items():
        (root / name).write_text(text)
    assert render(root).status == 1
    assert tree(root / "rendered") == before
    assert render(root, "--keep-going").status == 1
    assert list_names(build(root / "rendered")) == EVERY


def test_keep_going_adds_and_removes_the_plugins_of_other_agents(root: Path) -> None:
    (root / "broken.yaml").write_text(BROKEN)
    edit(root / "lab.yaml", "name: probe", "name: sensor")
    assert render(root, "--keep-going").status == 1
    assert list_names(build(root / "rendered")) == ["lab/sensor", *EVERY[1:]]


@pytest.mark.parametrize("agents", [["agent.yaml"], []], ids=["with its agent", "alone"])
def test_review_counts_a_plugin_once(root: Path, agents: list[str]) -> None:
    for name in {"agent.yaml", "lab.yaml"}.difference(agents):
        (root / name).unlink()
    application = {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "Application",
        "metadata": {"name": "plugins"},
        "spec": {"source": {"repoURL": "https://git.example.com/a.git", "path": "rendered"}},
    }
    (root / "application.yaml").write_text(yaml.safe_dump(application))
    assert render(root).status == 0
    git(root, "init", "--quiet", "--initial-branch=main")
    commit_files(root, {})
    edit(root / "stockout.yaml", "- stockout", "- stockout\n      - terminal")
    assert render(root).status == 0
    review = run("diff", "--offline", "--fail-on", "risk", cwd=root)
    assert (review.status, review.out.count("terminal")) == (1, 1), review.out
