"""Tests for `render` and `check` on projects with PlatformAgents."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest
import yaml

from tests.render.agentplugin.platform import (
    AGENT,
    AGENT_FILES,
    DIRECTORY,
    LOCK,
    NAMES,
    OTHER,
    OTHER_DIRECTORY,
    check,
    config_data,
    plugin,
    prepared,
    render,
    summarize_errors,
    volumes,
)
from tests.render.team import LOCK as PAIR_LOCK
from tests.render.team import edit
from tests.running import run, tree

DIAGNOSTIC = {
    "reason", "condition", "severity", "message", "hint", "object", "field", "source", "agent",
}  # fmt: skip
PLUGIN = {"namespace", "name", "agentRef", "profile", "image", "digest", "inspected", "reason"}


def without_agent_files(output: dict[str, bytes], directory: str = "/_agentplugins/") -> dict[str, bytes]:
    return {path: data for path, data in output.items() if directory not in path}


def test_each_agent_gets_a_directory(platform: Path) -> None:
    written = {path for path in tree(platform) if path.startswith("rendered/")}
    components = {f"{directory}/{name}" for directory in (DIRECTORY, OTHER_DIRECTORY) for name in NAMES}
    assert written == {"rendered/.gitattributes", *components}


def test_init_containers_copy_plugins_without_image_volumes(platform: Path) -> None:
    mounted = volumes(platform)
    edit(platform / "kagent-render.yaml", '"1.35"', '"1.30"\n  pluginInitContainers: true')
    assert render(platform).errors == []
    pod = yaml.safe_load((platform / DIRECTORY / "gateway.yaml").read_text())["spec"]["template"]["spec"]
    assert pod["volumes"] == [
        {"name": container["name"], "emptyDir": {}} for container in pod["initContainers"]
    ]
    assert [container["volumeMounts"][0] for container in pod["initContainers"]] == pod["containers"][0][
        "volumeMounts"
    ]
    assert len(pod["volumes"]) == len(mounted) > 0
    assert all("@sha256:" in container["image"] for container in pod["initContainers"])
    assert check(platform).status == 0


def test_render_is_idempotent(platform: Path) -> None:
    before = tree(platform)
    result = check(platform)
    assert (result.status, result.errors, result.json["changed"]) == (0, [], [])
    again = render(platform, "--exit-code")
    assert (again.status, again.json["changed"]) == (0, [])
    assert tree(platform) == before


def test_agent_uses_only_plugins_in_its_namespace(platform: Path) -> None:
    (platform / "elsewhere.yaml").write_text(plugin("stray", namespace="lab"))
    assert render(platform).status == 1
    assert set(volumes(platform)) == {"plugin-investigator", "plugin-stockout"}
    assert set(volumes(platform, OTHER_DIRECTORY)) == {"plugin-probe"}


def test_edit_rewrites_only_affected_agent(platform: Path) -> None:
    edit(platform / "stockout.yaml", "- stockout", "- stock")
    changed = render(platform).json["changed"]
    assert set(changed) == {f"{DIRECTORY}/{name}" for name in ("configmap.yaml", "gateway.yaml")} | {LOCK}
    assert config_data(platform)["profile-default.overlay.yaml"]["platform_toolsets"] == {
        "google_chat": ["stock"]
    }


@pytest.mark.parametrize("command", ["render", "check"])
def test_json_output(platform: Path, command: str) -> None:
    (platform / "orphan.yaml").write_text(plugin("orphan", of="nobody"))
    result = run(command, "--offline", "-o", "json", cwd=platform)
    assert result.status == 1
    assert set(result.json) == {"agents", "platformAgents", "agentPlugins", "diagnostics", "changed"}
    assert result.json["agents"] == []
    assert prepared(result) == {OTHER: ("True", "Prepared"), AGENT: ("True", "Prepared")}
    assert all(agent["revision"].startswith("sha256:") for agent in result.json["platformAgents"])
    plugins = result.json["agentPlugins"]
    assert [(found["namespace"], found["name"], found["reason"]) for found in plugins] == [
        ("lab", "probe", "Applied"),
        ("ops", "investigator", "Applied"),
        ("ops", "orphan", "AgentNotFound"),
        ("ops", "stockout", "Applied"),
    ]
    assert all(set(found) == PLUGIN for found in plugins)
    assert all(set(found) == DIAGNOSTIC for found in result.json["diagnostics"])
    [diagnostic] = result.errors
    assert diagnostic["object"]["name"] == "orphan"
    assert diagnostic["source"] == {"path": "orphan.yaml", "line": 5, "column": 3}


def test_text_output(platform: Path) -> None:
    edit(platform / "stockout.yaml", "- stockout", "- stock")
    lines = run("render", "--offline", cwd=platform).err.splitlines()
    assert lines[-1].startswith("✓ 2 platform agents prepared, wrote 3 files")
    assert [line.split()[1] for line in lines[:-1] if line.startswith(("├", "└"))] == [
        "probe",
        "investigator",
        "stockout",
    ]
    assert "\n✓ 2 platform agents current" in run("check", "--offline", cwd=platform).err


def test_check_counts_stale_agents(platform: Path) -> None:
    edit(platform / "stockout.yaml", "- stockout", "- stock")
    assert "1 of 2 platform agents not current" in run("check", "--offline", cwd=platform).err


@pytest.mark.parametrize("command", ["render", "check"])
def test_json_omits_agent_keys_without_agents(team: Path, command: str) -> None:
    assert set(run(command, "-o", "json", cwd=team).json) == {"agents", "diagnostics", "changed"}


def test_orphan_plugins_write_nothing(platform: Path) -> None:
    shutil.rmtree(platform / "rendered")
    for name in ("agent.yaml", "lab.yaml"):
        (platform / name).unlink()
    result = render(platform)
    assert result.status == 1
    assert {reason for reason, _, _ in summarize_errors(result)} == {"AgentNotFound"}
    assert result.json["platformAgents"] == []
    assert [(found["name"], found["reason"]) for found in result.json["agentPlugins"]] == [
        ("investigator", "AgentNotFound"),
        ("stockout", "AgentNotFound"),
    ]
    assert not (platform / "rendered").exists()
    assert check(platform).json["diagnostics"] == result.json["diagnostics"]


def test_adding_agents_does_not_change_pairs(team: Path) -> None:
    before = tree(team / "rendered")
    for name, text in AGENT_FILES.items():
        (team / name).write_text(text)
    edit(team / "kagent-render.yaml", "spec:\n", 'spec:\n  kubeVersion: "1.35"\n  pluginTarget: kustomize\n')
    result = render(team)
    assert result.status == 0
    assert all("/_agentplugins/" in path for path in result.json["changed"])
    assert len(result.json["agents"]) == 3
    assert without_agent_files(tree(team / "rendered")) == before
    for name in AGENT_FILES:
        (team / name).unlink()
    assert render(team).status == 0
    assert tree(team / "rendered") == before


def test_kustomizations_do_not_list_agents(mixed: Path) -> None:
    paths = [path for path in mixed.rglob("kustomization.yaml") if "_agentplugins" not in path.parts]
    assert len(paths) == 5
    assert not [path for path in paths if "_agentplugins" in path.read_text()]


def test_deleting_agent_removes_its_directory(platform: Path) -> None:
    (platform / "lab.yaml").unlink()
    stale = check(platform)
    assert stale.status == 1
    assert [(diagnostic["reason"], diagnostic["source"]["path"]) for diagnostic in stale.errors] == [
        ("LockStale", f"{OTHER_DIRECTORY}/revision.lock.yaml")
    ]
    assert "`lab/keeper`" in stale.errors[0]["message"]
    result = render(platform)
    assert result.status == 0
    assert set(result.json["changed"]) == {f"{OTHER_DIRECTORY}/{name}" for name in NAMES}
    assert not (platform / "rendered/lab").exists()


def test_deleting_agent_keeps_unmanaged_files(platform: Path) -> None:
    notes = platform / OTHER_DIRECTORY / "notes.md"
    notes.write_text("mine")
    (platform / "lab.yaml").unlink()
    result = render(platform)
    assert result.status == 0
    assert [
        found["source"]["path"] for found in result.json["diagnostics"] if found["severity"] == "warning"
    ] == ["agent.yaml", f"{OTHER_DIRECTORY}/notes.md"]
    assert [path.name for path in (platform / OTHER_DIRECTORY).iterdir()] == ["notes.md"]
    assert [
        (diagnostic["reason"], diagnostic["source"]["path"]) for diagnostic in check(platform).errors
    ] == [("OutputDrift", f"{OTHER_DIRECTORY}/notes.md")]


def test_deleting_last_agent_empties_output(platform: Path) -> None:
    for name in AGENT_FILES:
        (platform / name).unlink()
    assert render(platform).status == 2
    assert render(platform, "--allow-empty").status == 0
    assert tree(platform / "rendered") == {}


def test_unread_source_keeps_its_plugin(platform: Path) -> None:
    source = platform / "more.yaml"
    source.write_text(plugin("more"))
    (platform / "unrelated").symlink_to("/nowhere")
    assert render(platform).status == 0
    (platform / "unrelated").unlink()
    before = tree(platform / "rendered")
    source.symlink_to(source.rename(platform / "more.txt"))
    for flags in ((), ("--keep-going",)):
        assert [error["reason"] for error in render(platform, *flags).errors] == ["SourceUnreadable"]
        assert tree(platform / "rendered") == before


def test_editing_agent_does_not_touch_pair_lock(mixed: Path) -> None:
    before = (mixed / PAIR_LOCK).stat().st_mtime_ns
    edit(mixed / "stockout.yaml", "- stockout", "- stock")
    assert render(mixed).status == 0
    assert (mixed / PAIR_LOCK).stat().st_mtime_ns == before
