"""Test that sources are never skipped, and agents never removed, without a report."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.git_repositories import commit_all, git
from tests.render.agentplugin.platform import KEEPER
from tests.render.agentplugin.platform import LOCK as PLATFORM_LOCK
from tests.render.team import DEDICATED, MEMBER, ZEROS, edit
from tests.running import run, tree
from tests.support import LINUX_ONLY, skip_or_fail

EXTRA = MEMBER.format("extra")
CIPHERTEXT = "ENC[AES256_GCM,data:YWJj,iv:YWJj,tag:YWJj,type:str]"
COMMIT = ("commit", "--branch", "deploy")
MODES = [("render",), ("render", "--staged"), COMMIT]
CHECKS = dict(zip(MODES, [("check",), ("check", "--staged"), (*COMMIT, "--locked")], strict=True))


def findings(directory: Path, *args: str) -> set[tuple[str, str, str]]:
    """Return the severity, reason and path of the errors and warnings."""
    found = json.loads(run(*args, "-o", "json", cwd=directory).out)["diagnostics"]
    return {
        (diagnostic["severity"], diagnostic["reason"], diagnostic["source"]["path"])
        for diagnostic in found
        if diagnostic["severity"] != "info"
    }


def exclude(directory: Path, path: str) -> None:
    edit(directory / "kagent-render.yaml", "spec:\n", f'spec:\n  sources: ["!{path}"]\n')


@pytest.fixture
def project(committed: Path) -> Path:
    """Return the team with one more agent in `more/`, rendered in place and on an output branch."""
    git(committed, "config", "user.name", "Test")
    git(committed, "config", "user.email", "test@example.com")
    (committed / "more").mkdir()
    (committed / "more/extra.yaml").write_text(EXTRA)
    assert run("render", cwd=committed).status == 0
    commit_all(committed)
    assert run(*COMMIT, cwd=committed).status == 0
    return committed


def link(path: Path) -> None:
    (path.parent / ".shared").mkdir()
    path.rename(path.parent / ".shared/target")
    path.symlink_to(".shared/target")


HIDE: dict[str, Callable[[Path], object]] = {
    "file link": link,
    "directory link": lambda path: link(path.parent),
    "UTF-16": lambda path: path.write_text(EXTRA, "utf-16"),
    "UTF-32 without a byte order mark": lambda path: path.write_text(EXTRA, "utf-32-be"),
    "Latin-1 name": lambda path: path.rename(path.with_name(os.fsdecode(b"\xe9.yaml"))),
    "LFS": lambda path: path.write_text("version https://git-lfs.github.com/spec/v1\n"),
    "git-crypt": lambda path: path.write_bytes(b"\0GITCRYPT\0\xff"),
    "SOPS": lambda path: path.write_text(f"apiVersion: {CIPHERTEXT}\nkind: {CIPHERTEXT}\n"),
}


@pytest.mark.parametrize(
    "how", [pytest.param(case, marks=LINUX_ONLY) if "Latin-1" in case else case for case in HIDE]
)
def test_unread_source_keeps_its_agent_until_excluded(project: Path, how: str) -> None:
    before = tree(project / "rendered")
    HIDE[how](project / "more/extra.yaml")
    commit_all(project)
    for mode in (*MODES, ("render", "--keep-going")):
        errors = [path for severity, _, path in findings(project, *mode) if severity == "error"]
        assert [path.split("/")[0] for path in errors] == ["more"], mode
        assert tree(project / "rendered") == before
    git(project, "cat-file", "-e", "deploy:rendered/team/runtime/extra")
    exclude(project, errors[0])
    assert "removed team/extra" in run("render", cwd=project).err


def test_unread_source_keeps_its_agent_beside_another_warning(team: Path) -> None:
    link(team / "lead.yaml")
    (team / "notes.yaml").write_text("apiVersion: v1\nkind: ConfigMap\ndata: [")
    expected = {("error", "SourceUnreadable", "lead.yaml"), ("warning", "SourceSkipped", "notes.yaml")}
    assert expected <= findings(team, "render")


def test_unrelated_links_do_not_stop_rendering(project: Path) -> None:
    before = findings(project, "check")
    (project / "README").touch()
    for name, target in {"alias": "more", "NOTES": "README", "result": "/nowhere"}.items():
        (project / name).symlink_to(target)
    commit_all(project)
    for mode in ((), ("--staged",), ("--rev", "HEAD")):
        assert findings(project, "check", *mode) - before == {("warning", "SourceUnreadable", "result")}
    edit(project / "kagent-render.yaml", "spec:\n", 'spec:\n  sources: ["*.yaml", "more/**"]\n')
    assert findings(project, "check") == before


def test_linked_kagent_directory_prevents_writing(project: Path) -> None:
    path = ".kagent"
    (project / path).symlink_to("elsewhere")
    before = tree(project / "rendered")
    edit(project / "lead.yaml", "You lead.", "You follow.")
    assert ("error", "SourceUnreadable", path) in findings(project, "render")
    assert tree(project / "rendered") == before


@pytest.mark.parametrize("index", ["--no-sparse-index", "--sparse-index"])
def test_sparse_checkout_is_reported(project: Path, index: str) -> None:
    git(project, "sparse-checkout", "set", "--cone", index, "rendered")
    assert ("error", "SourceUnreadable") in {found[:2] for found in findings(project, "render")}
    git(project, "sparse-checkout", "disable")
    assert run("check", cwd=project).status == 0


def test_submodule_is_read_or_reported(project: Path, tmp_path: Path) -> None:
    origin = (project / "more").rename(tmp_path / "more")
    git(origin, "init", "--quiet")
    commit_all(origin)
    commit_all(project)
    git(project, "-c", "protocol.file.allow=always", "submodule", "add", str(origin), "more")
    commit_all(project)
    for mode in MODES:
        assert run(*CHECKS[mode], cwd=project).status == 0, mode
    git(project, "submodule", "deinit", "more")
    for mode in MODES:
        assert ("error", "SourceUnreadable", "more") in findings(project, *mode), mode
    git(project, "update-index", "--split-index")
    assert run("render", cwd=project).status == 1
    assert (project / "rendered/team/runtime/extra").is_dir()


@pytest.mark.parametrize("mode", MODES, ids=" ".join)
def test_removing_every_agent_needs_a_flag(project: Path, mode: tuple[str, ...]) -> None:
    exclude(project, "**/*.yaml")
    commit_all(project)
    before = tree(project / "rendered")
    refused = run(*mode, cwd=project)
    assert refused.status == 2
    assert "--allow-empty" in refused.err
    assert tree(project / "rendered") == before
    assert "removed team/extra" in run(*mode, "--allow-empty", cwd=project).err
    commit_all(project)
    assert run(*CHECKS[mode], cwd=project).status == 0
    git(project, "cat-file", "-e", f"{'deploy' if mode == COMMIT else 'HEAD'}:rendered/kustomization.yaml")


def test_project_that_never_had_an_agent_needs_no_flag(team: Path) -> None:
    shutil.rmtree(team / "rendered")
    exclude(team, "**/*.yaml")
    assert run("render", cwd=team).status == 0


def list_removals(directory: Path) -> list[str]:
    """Render whatever compiles, and return the agents and plugins that are reported as removed."""
    result = run("render", "--offline", "--keep-going", cwd=directory)
    assert result.status in (0, 1), result.err
    return re.findall(r"removed (?:AgentPlugin )?(\w+/[\w-]+)", result.err)


def test_agent_can_be_removed_while_all_others_fail(team: Path) -> None:
    (team / "lead.yaml").unlink()
    for name in ("helper", "critic"):
        edit(team / f"{name}.yaml", "name: aws", "name: gone")
    assert list_removals(team) == ["team/lead"]
    assert {path.name for path in team.glob("rendered/team/runtime/*/")} == {"helper", "critic"}


def test_agent_that_loses_a_sandbox_is_not_removed(team: Path) -> None:
    edit(team / "lead.yaml", DEDICATED, "")
    assert list_removals(team) == []


def test_only_a_plugin_that_leaves_the_output_is_reported(mixed: Path) -> None:
    edit(mixed / "helper.yaml", "You are the helper.", "You help.")
    edit(mixed / "stockout.yaml", "agentRef:", "unknown: 1\n  agentRef:")
    (mixed / "lab.yaml").write_text(KEEPER)
    assert list_removals(mixed) == ["lab/probe"]


def test_damaged_lock_names_no_plugins(platform: Path) -> None:
    (platform / PLATFORM_LOCK).write_text("{")
    (platform / "unrelated").symlink_to("/nowhere")
    assert list_removals(platform) == []


def test_namesake_of_another_kind_does_not_stand_for_an_unread_plugin(platform: Path) -> None:
    link(platform / "stockout.yaml")
    (platform / "texts.yaml").write_text(
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {namespace: ops, name: stockout}\n"
    )
    assert ("error", "SourceUnreadable", "stockout.yaml") in findings(platform, "render", "--offline")


MISSING_PATH = "resources: [missing.yaml]\n"


def test_missing_path_stops_a_removal_outside_git(team: Path) -> None:
    (team / "web").mkdir()
    (team / "web/kustomization.yaml").write_text(MISSING_PATH)
    (team / "lead.yaml").unlink()
    assert ("error", "BuildFailed", "web/kustomization.yaml") in findings(team, "render")


@pytest.mark.parametrize("file", ["lead.yaml", "lab.yaml", "stockout.yaml"])
def test_missing_path_stops_a_removal_until_it_is_excluded(mixed: Path, file: str) -> None:
    (mixed / "web").mkdir()
    (mixed / "web/kustomization.yaml").write_text(MISSING_PATH)
    commit_all(mixed)
    (mixed / file).unlink()
    assert ("error", "BuildFailed", "web/kustomization.yaml") in findings(mixed, "render", "--offline")
    assert list_removals(mixed) == []
    exclude(mixed, "web/**")
    assert list_removals(mixed) != []


def test_hint_for_a_missing_path_names_the_setting_that_ends_all_such_errors(team: Path) -> None:
    for name in ("web", "shop"):
        (team / name).mkdir()
        (team / name / "kustomization.yaml").write_text(MISSING_PATH)
    (team / "lead.yaml").unlink()
    errors = run("render", "-o", "json", cwd=team).errors
    assert ["`spec.entrypoints`" in error["hint"] for error in errors] == [True, True]
    edit(team / "kagent-render.yaml", "spec:\n", "spec:\n  entrypoints: []\n")
    assert run("render", cwd=team).status == 0


def test_placeholder_is_reported_beside_a_failed_agent(team: Path) -> None:
    edit(team / "lead.yaml", "name: aws", "name: gone")
    edit(
        team / "kagent-render.yaml",
        "spec:\n",
        f"spec:\n  images:\n    python: example.com/a@sha256:{ZEROS}\n",
    )
    found = findings(team, "check", "--strict")
    assert {path for _, reason, path in found if reason == "PlaceholderDigest"} == {
        "harness.yaml",
        "kagent-render.yaml",
    }


@pytest.mark.parametrize(
    ("file", "text", "refused"),
    [("inputs.yaml", "Be brief.", True), ("lead.yaml", "Leads.", True), ("inputs.yaml", "not-kept", False)],
)
def test_sops_is_accepted_only_in_secrets(team: Path, file: str, text: str, refused: bool) -> None:
    (team / file).write_text((team / file).read_text().replace(text, CIPHERTEXT))
    assert (("error", "SourceEncrypted", file) in findings(team, "render", "--keep-going")) == refused
    assert b"ENC[" not in b"".join(tree(team / "rendered").values())


@pytest.mark.parametrize(
    ("group", "kind"),
    [("kagent.dev", "Agent"), ("kagent.dev", "SandboxAgent"), ("api.kagent.dev", "SandboxAgent")],
)
def test_other_kagent_agents_get_a_warning(team: Path, group: str, kind: str) -> None:
    before = findings(team, "check")
    metadata = "metadata: {namespace: team, name: lead}"
    (team / "other.yaml").write_text(f"apiVersion: {group}/v1alpha2\nkind: {kind}\n{metadata}\n")
    for _ in ("cold cache", "warm cache"):
        assert findings(team, "check") - before == {("warning", "AgentNotCompiled", "other.yaml")}


def kustomize(directory: Path) -> str:
    if not shutil.which("kubectl"):
        skip_or_fail("kubectl is not installed")
    return subprocess.check_output(["kubectl", "kustomize", str(directory)], text=True)


@pytest.mark.oracle
def test_emptied_output_builds(team: Path) -> None:
    exclude(team, "**/*.yaml")
    run("render", "--allow-empty", cwd=team)
    assert kustomize(team / "rendered") == ""


ADD = """patch: '[{"op": "add", "path": "/x", "value": 1}]'"""
OVERLAYS = [
    "namespace: team",
    "namespace: other",
    "namePrefix: a-",
    "images: [{name: nginx, newName: other}]",
    "images: [{name: registry.example.com/runtime, newName: other}]",
    f"patches: [{{target: {{kind: Deployment}}, {ADD}}}]",
    f"patches: [{{target: {{kind: ConfigMap}}, {ADD}}}]",
    f"patches: [{{target: {{kind: ActorTemplate}}, {ADD}}}]",
    f"patches: [{{target: {{kind: PreparedActorTemplate}}, {ADD}}}]",
    f"patches: [{{target: {{name: le.*}}, {ADD}}}]",
    f"patches: [{{target: {{labelSelector: kagent.dev/harness=runtime}}, {ADD}}}]",
    f"patches: [{{target: {{labelSelector: app=web}}, {ADD}}}]",
    "components: [../component]",
]


@pytest.mark.oracle
def test_overlay_is_an_error_exactly_if_kustomize_changes_the_output(team: Path) -> None:
    for name in ("base", "overlay", "component"):
        (team / name).mkdir()
    (team / "base/kustomization.yaml").write_text("resources: [../rendered]\n")
    (team / "component/kustomization.yaml").write_text("kind: Component\nnameSuffix: -a\n")
    base = kustomize(team / "base")
    for overlay in OVERLAYS:
        (team / "overlay/kustomization.yaml").write_text(f"resources: [../base]\n{overlay}\n")
        reported = ("error", "OverlayUnsupported") in {found[:2] for found in findings(team, "check")}
        assert reported == (kustomize(team / "overlay") != base), overlay
    exclude(team, "overlay")
    assert run("check", cwd=team).status == 0


@pytest.mark.parametrize(
    ("plugin_target", "listed", "target", "is_refused"),
    [
        ("operator", "rendered", "{kind: PreparedActorTemplate, name: helper-.*}", True),
        ("operator", "rendered", "{kind: PreparedRevision, name: lead-runtime}", True),
        ("operator", "rendered/team/runtime/lead", "{kind: PreparedRevision}", True),
        ("operator", "rendered/team/runtime/lead/revision.lock.yaml", "{kind: PreparedRevision}", True),
        ("operator", "rendered", "{kind: AgentPlugin, name: probe}", True),
        ("operator", "rendered/lab", "{kind: PreparedRevision}", False),
        ("kustomize", "rendered", "{kind: AgentPlugin}", False),
    ],
)
def test_patch_of_any_deployed_object_is_refused_although_other_agents_fail(
    mixed: Path, plugin_target: str, listed: str, target: str, is_refused: bool
) -> None:
    edit(mixed / "kagent-render.yaml", "pluginTarget: kustomize", f"pluginTarget: {plugin_target}")
    (mixed / "failing.yaml").write_text(MEMBER.format("aide").replace("name: aws", "name: gone"))
    edit(mixed / "stockout.yaml", "agentRef:", "unknown: 1\n  agentRef:")
    (mixed / "overlay").mkdir()
    (mixed / "overlay/kustomization.yaml").write_text(
        f"resources: [../{listed}]\npatches: [{{target: {target}, {ADD}}}]\n"
    )
    errors = {reason for severity, reason, _ in findings(mixed, "check", "--offline") if severity == "error"}
    assert ("OverlayUnsupported" in errors) == is_refused


def test_overlay_cannot_change_an_output_that_deploys_nothing(team: Path) -> None:
    edit(team / "kagent-render.yaml", "ateapi/v1", "kagent/v1")
    edit(team / "lead.yaml", DEDICATED, "")
    (team / "overlay").mkdir()
    (team / "overlay/kustomization.yaml").write_text("resources: [../rendered]\nnamePrefix: a-\n")
    assert run("render", cwd=team).status == 0
