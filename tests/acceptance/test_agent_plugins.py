"""The rules of kube-agents' AgentPlugin reference, starting from its example."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.acceptance.project import CONFIG, Project
from tests.docs.markdown import code_blocks, read_page
from tests.running import run
from tests.support import REPOSITORY

PLUGIN, AGENT = "stockouthandler", "platform-agent"
IMAGE_VOLUMES = "kubeagents.x-k8s.io/enable-image-volumes"


@pytest.fixture
def alone(tmp_path: Path) -> Project:
    """Return a project with only the example. Its image is made up, so the guide's copy has a digest."""
    blocks = code_blocks(read_page("docs/guides/agent-plugins.md"))
    example = next(block for block in blocks if block.path == f"agents/{PLUGIN}.yaml")
    (tmp_path / "agents").mkdir()
    (tmp_path / example.path).write_text(example.text)
    assert run("init", cwd=tmp_path).status == 0
    return Project(tmp_path)


@pytest.fixture
def project(alone: Project) -> Project:
    """Add the example's PlatformAgent."""
    shutil.copytree(REPOSITORY / "examples/plugins/agents", alone.root / "agents", dirs_exist_ok=True)
    return alone


@pytest.fixture
def component(project: Project) -> Project:
    """Select the Component. With default settings, mounts and overlays are left to the operator."""
    project.edit(CONFIG, "spec", {"pluginTarget": "kustomize", "kubeVersion": "1.35"})
    return project


def render_pod(project: Project) -> Any:
    project.render()
    return project.read("gateway.yaml")["spec"]["template"]


def test_operator_gets_the_plugin_as_written(project: Project) -> None:
    assert [plugin["reason"] for plugin in project.render()["agentPlugins"]] == ["Applied"]
    written = yaml.safe_load((project.root / f"agents/{PLUGIN}.yaml").read_text())
    assert project.read(f"{PLUGIN}.yaml")["spec"] == written["spec"]


def test_unchecked_agent_is_not_predicted_to_work(alone: Project) -> None:
    assert [plugin["reason"] for plugin in alone.render()["agentPlugins"]] == ["Unknown"]
    assert "Applied" not in str(alone.read("revision.lock.yaml"))
    for command in ("render", "show", "graph"):
        result = run(command, "--offline", cwd=alone.root)
        assert (result.status, "Applied" in result.out + result.err) == (0, False)


@pytest.mark.parametrize(
    ("field", "value", "reason"),
    [
        ("spec.agentRef", None, "InvalidSpec"),
        ("spec.image", None, "InvalidSpec"),
        ("spec.imagePullPolicy", "Sometimes", "InvalidSpec"),
        ("spec.targetProfile", "default", "InvalidSpec"),
        ("spec.agentRef", "platfrom-agent", "AgentNotFound"),
        ("metadata.namespace", "other", "AgentNotFound"),
        ("metadata.name", "stockout-handler", "InvalidPluginName"),
        ("metadata.name", "a" * 57, "InvalidPluginName"),
        ("metadata.name", "sessionstore", "DuplicatePluginName"),
        ("spec.config", "logging: {level: debug}", "PluginConfigDropped"),
        ("spec.image", "Not An Image", "ImagePullFailed"),
    ],
)
def test_invalid_plugin(project: Project, field: str, value: Any, reason: str) -> None:
    project.edit(PLUGIN, field, value)
    assert project.refuse()["reason"] == reason


@pytest.mark.parametrize(("profile", "severity"), [("platfrom", "warning"), ("cluster-a", "info")])
def test_unknown_profile(project: Project, profile: str, severity: str) -> None:
    project.edit(PLUGIN, "spec.targetProfile", profile)
    diagnostics = project.render()["diagnostics"]
    assert [found["severity"] for found in diagnostics if found["reason"] == "ProfileNotFound"] == [severity]


@pytest.mark.parametrize(
    ("version", "annotation", "reasons"),
    [
        ("v1.35.1-gke.100", None, []),
        ("1.34", None, ["ImageVolumeUnsupported"]),
        ("1.34", "true", []),
        ("1.35", "false", ["ImageVolumeUnsupported"]),
        ("eks-1.33", None, ["ConfigInvalid"]),
    ],
)
def test_image_volumes(component: Project, version: str, annotation: str | None, reasons: list[str]) -> None:
    component.edit(CONFIG, "spec.kubeVersion", version)
    if annotation:
        component.edit(AGENT, "metadata.annotations", {IMAGE_VOLUMES: annotation})
    assert [error["reason"] for error in component.run("render").errors] == reasons


@pytest.mark.parametrize(
    ("version", "annotation", "is_copied"),
    [
        ("1.35", None, False),
        (None, None, False),
        ("1.33", None, True),
        ("1.33", "true", False),
        ("1.35", "false", True),
    ],
)
def test_operator_copies_what_it_cannot_mount(
    project: Project, version: str | None, annotation: str | None, is_copied: bool
) -> None:
    if version:
        project.edit(CONFIG, "spec.kubeVersion", version)
    if annotation:
        project.edit(AGENT, "metadata.annotations", {IMAGE_VOLUMES: annotation})
    assert [plugin["reason"] for plugin in project.render()["agentPlugins"]] == ["Applied"]
    settings = project.read("revision.lock.yaml")["spec"].get("settings", {})
    assert ("pluginInitContainers" in settings) is is_copied


def test_agent_needs_no_plugins(project: Project) -> None:
    (project.root / f"agents/{PLUGIN}.yaml").unlink()
    assert project.render()["agentPlugins"] == []


@pytest.mark.parametrize(
    ("profile", "directory"), [("default", "/opt/data/plugins"), ("platform", "/opt/agent-plugins/platform")]
)
def test_plugin_is_mounted_and_enabled_in_its_profile(
    component: Project, profile: str, directory: str
) -> None:
    component.edit(PLUGIN, "spec.imagePullPolicy", None)
    if profile != "default":
        component.edit(PLUGIN, "spec.targetProfile", profile)
    pod = render_pod(component)["spec"]
    (volume,), (gateway,) = pod["volumes"], pod["containers"]
    assert (volume["name"], volume["image"]["pullPolicy"]) == (f"plugin-{PLUGIN}", "IfNotPresent")
    assert [mount["mountPath"] for mount in gateway["volumeMounts"]] == [f"{directory}/{PLUGIN}"]
    assert "slack-secrets" in str(gateway["env"])
    entries = component.read("configmap.yaml")["data"]
    assert [name for name, text in entries.items() if PLUGIN in text] == [f"profile-{profile}.overlay.yaml"]
    overlay = yaml.safe_load(entries[f"profile-{profile}.overlay.yaml"])
    assert PLUGIN in overlay["plugins"]["enabled"]
    assert "stockout" in overlay["platform_toolsets"]["api_server"]


def test_edit_of_the_config_restarts_the_pod(component: Project) -> None:
    before = render_pod(component)
    component.edit(PLUGIN, "spec.config", "approvals: {mode: manual}")
    assert render_pod(component) != before


def test_platforms_apply_to_the_whole_pod(project: Project) -> None:
    """Two plugins in different profiles can clash only over a setting that the profiles share."""
    source = project.root / f"agents/{PLUGIN}.yaml"
    other = yaml.safe_load(source.read_text())
    other["metadata"]["name"] = "other"
    for key, reasons in (("platforms", ["PluginConflict"]), ("approvals", [])):
        other["spec"].update(targetProfile="platform", config=f"{key}: {{pubsub: {{enabled: false}}}}")
        source.with_name("other.yaml").write_text(yaml.safe_dump(other))
        project.edit(PLUGIN, "spec.config", f"{key}: {{pubsub: {{enabled: true}}}}")
        diagnostics = project.render()["diagnostics"]
        assert [found["reason"] for found in diagnostics if found["severity"] == "warning"] == reasons


@pytest.mark.parametrize("platforms", ["{pubsub: {enabled: true}}", "{}", "null"])
def test_component_refuses_platforms(component: Project, platforms: str) -> None:
    component.edit(PLUGIN, "spec.config", f"platforms: {platforms}")
    error = component.refuse()
    assert (error["reason"], error["field"]) == ("PluginConfigDropped", "spec.config")
    assert "your own ConfigMap `platform-agent-config`" in error["hint"]
