"""Tests for which errors omit one plugin and which keep a whole PlatformAgent from being written."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.render.agentplugin.platform import (
    AGENT,
    DIRECTORY,
    LOCK,
    OTHER,
    OTHER_DIRECTORY,
    check,
    config_data,
    gateway,
    plugin,
    prepared,
    render,
    statuses,
    summarize_errors,
    volumes,
)
from tests.render.team import PAIR_DIRECTORY, edit
from tests.running import run, tree
from tests.tokens import fake_token

LONG = "a" * 57
DEGRADED: dict[str, tuple[str, str, str]] = {
    # manifest, reason, field
    "a name with a hyphen": (plugin("my-plugin"), "InvalidPluginName", "metadata.name"),
    "a name that is too long": (plugin(LONG), "InvalidPluginName", "metadata.name"),
    "the name of a built-in plugin": (plugin("sessionstore"), "DuplicatePluginName", "metadata.name"),
    "invalid image reference": (plugin("odd", image="No Image"), "ImagePullFailed", "spec.image"),
}


@pytest.mark.parametrize(("manifest", "reason", "field"), DEGRADED.values(), ids=DEGRADED)
def test_degraded_plugin_is_omitted_and_agent_is_written(
    platform: Path, manifest: str, reason: str, field: str
) -> None:
    (platform / "more.yaml").write_text(manifest)
    name = manifest.partition("name: ")[2].partition("}")[0]
    before = volumes(platform)
    result = render(platform)
    assert result.status == 1
    assert summarize_errors(result) == [(reason, f"AgentPlugin/{name}", field)]
    assert statuses(platform)[name][0] == reason
    assert volumes(platform) == before
    assert name not in str(config_data(platform))
    assert prepared(result) == {OTHER: ("True", "Prepared"), AGENT: ("True", "Prepared")}
    assert_check_agrees(platform, result.errors)


def assert_check_agrees(directory: Path, diagnostics: list[dict[str, Any]]) -> None:
    """Assert that `check` reports the same errors and finds the output current."""
    again = check(directory)
    assert again.status == 1
    assert again.errors == diagnostics
    assert again.json["changed"] == []
    assert set(prepared(again).values()) == {("True", "Prepared")}


OLD_CLUSTERS = {
    "below 1.35": ('kubeVersion: "1.35"', 'kubeVersion: "1.34"'),
    "version unset": ('  kubeVersion: "1.35"\n', "  output: rendered\n"),
}


@pytest.mark.parametrize(("old", "new"), OLD_CLUSTERS.values(), ids=OLD_CLUSTERS)
def test_plugins_are_enabled_but_not_mounted_without_image_volumes(
    platform: Path, old: str, new: str
) -> None:
    edit(platform / "kagent-render.yaml", old, new)
    result = render(platform)
    assert result.status == 1
    assert {reason for reason, _, _ in summarize_errors(result)} == {"ImageVolumeUnsupported"}
    assert len(result.errors) == 3
    assert volumes(platform) == {}
    assert gateway(platform)["containers"][0]["env"][0]["name"] == "SLACK_API_TOKEN"
    assert config_data(platform)["profile-default.overlay.yaml"]["plugins"] == {"enabled": ["stockout"]}
    assert_check_agrees(platform, result.errors)


def annotate(directory: Path, value: str) -> None:
    annotation = f'  annotations: {{kubeagents.x-k8s.io/enable-image-volumes: "{value}"}}\n'
    edit(directory / "agent.yaml", "  name: platform-agent\n", f"  name: platform-agent\n{annotation}")


@pytest.mark.parametrize(("value", "mounted"), [("true", 2), ("false", 0)])
def test_annotation_overrides_kube_version(platform: Path, value: str, mounted: int) -> None:
    annotate(platform, value)
    if mounted:
        edit(platform / "kagent-render.yaml", "1.35", "1.34")
    render(platform)
    assert len(volumes(platform)) == mounted
    assert len(volumes(platform, OTHER_DIRECTORY)) == (0 if mounted else 1)


IGNORED: dict[str, tuple[dict[str, Any], str, str]] = {
    # spec, reason, field
    "config is not a mapping": ({"config": "- a\n"}, "PluginConfigInvalid", "spec.config"),
    "config is invalid YAML": ({"config": "a: [\n"}, "PluginConfigInvalid", "spec.config"),
    "keys that no plugin may set": (
        {"config": "agent: {a: 1}\nlogging: {b: 2}\napprovals: {cron_mode: approve}\n"},
        "PluginConfigDropped",
        "spec.config",
    ),
    "reserved variable": (
        {"env": [{"name": "A", "value": "a"}, {"name": "PATH", "value": "/bin"}]},
        "ReservedEnvName",
        "spec.env[1].name",
    ),
}


@pytest.mark.parametrize(("spec", "reason", "field"), IGNORED.values(), ids=IGNORED)
def test_ignored_setting_is_reported_and_plugin_is_written(
    platform: Path, spec: dict[str, Any], reason: str, field: str
) -> None:
    (platform / "more.yaml").write_text(plugin("more", **spec))
    result = render(platform)
    assert result.status == 1
    assert summarize_errors(result) == [(reason, "AgentPlugin/more", field)]
    assert "plugin-more" in volumes(platform)
    assert statuses(platform)["more"][0] == "Applied"
    variables = {entry["name"] for entry in gateway(platform)["containers"][0]["env"]}
    assert "PATH" not in variables
    assert_check_agrees(platform, result.errors)


def test_strict_profile_warning_does_not_block_writing(platform: Path) -> None:
    edit(platform / "investigator.yaml", "targetProfile: platform", "targetProfile: elsewhere")
    before = tree(platform)
    loose = check(platform)
    assert [
        found["severity"] for found in loose.json["diagnostics"] if found["reason"] == "ProfileNotFound"
    ] == ["warning"]
    result = render(platform, "--strict")
    assert (result.status, summarize_errors(result)) == (
        1,
        [("ProfileNotFound", "AgentPlugin/investigator", "spec.targetProfile")],
    )
    assert tree(platform) != before
    assert check(platform).status == 0
    assert check(platform, "--strict").status == 1


FRONT_DOOR = "    experimental: {platformFrontDoor: true}\n    tuning:\n"


def test_omitted_plugin_has_no_digest_even_for_shared_image(platform: Path) -> None:
    image = yaml.safe_load((platform / "stockout.yaml").read_text())["spec"]["image"]
    (platform / "twin.yaml").write_text(plugin("stock-out", image=image))
    result = render(platform)
    by_name = {found["name"]: found for found in result.json["agentPlugins"]}
    assert (by_name["stock-out"]["digest"], by_name["stock-out"]["rendered"]) == (None, False)
    assert by_name["stockout"]["digest"] == image.rpartition("@")[2]
    lock = yaml.safe_load((platform / LOCK).read_text())["spec"]["plugins"]
    assert {entry["name"]: "image" in entry for entry in lock}["stock-out"] is False


@pytest.mark.parametrize(("front_door", "reported"), [(True, True), (False, False)])
def test_erasing_front_door_toolsets_is_reported(platform: Path, front_door: bool, reported: bool) -> None:
    if front_door:
        edit(platform / "agent.yaml", "    tuning:\n", FRONT_DOOR)
    (platform / "more.yaml").write_text(
        plugin("more", targetProfile="platform", config="platform_toolsets: {slack: all}\n")
    )
    result = render(platform)
    assert result.status == 0
    found = {entry["reason"] for entry in result.json["diagnostics"]}
    assert ("PluginConfigErases" in found) is reported


LITERAL = f"{{name: API_TOKEN, value: {fake_token('sk-', 30)}}}"


def test_strict_plugin_warning_does_not_block_writing(platform: Path) -> None:
    edit(platform / "investigator.yaml", "spec:\n", f"spec:\n  env: [{LITERAL}]\n")
    result = render(platform, "--strict")
    assert (result.status, [reason for reason, _, _ in summarize_errors(result)]) == (
        1,
        ["CredentialLiteral"],
    )
    assert LOCK in result.json["changed"]
    assert prepared(result)[AGENT] == ("True", "Prepared")


def test_strict_agent_warning_blocks_that_agent(platform: Path) -> None:
    edit(platform / "agent.yaml", "spec:\n", f"spec:\n  deployment: {{env: [{LITERAL}]}}\n")
    before = tree(platform)
    for flags in (["--strict"], ["--strict", "--keep-going"]):
        result = render(platform, *flags)
        assert (result.status, [reason for reason, _, _ in summarize_errors(result)]) == (
            1,
            ["CredentialLiteral"],
        )
        assert prepared(result) == {OTHER: ("True", "Prepared"), AGENT: ("False", "Blocked")}
        assert tree(platform) == before
    assert LOCK in render(platform).json["changed"]


def use_unpinned_tag(directory: Path, name: str = "stockout") -> None:
    path = directory / f"{name}.yaml"
    text = path.read_text()
    head, _, rest = text.partition("@sha256:")
    path.write_text(f"{head}:v9\n{rest.partition(chr(10))[2]}")


def remove_image(directory: Path) -> None:
    path = directory / "stockout.yaml"
    path.write_text("".join(line for line in path.read_text().splitlines(True) if "  image:" not in line))


def misspell_agent_field(directory: Path) -> None:
    edit(directory / "agent.yaml", "  harness:\n", "  harnes:\n")


def remove_namespace(directory: Path) -> None:
    edit(directory / "stockout.yaml", "namespace: ops, ", "")


def duplicate_plugin(directory: Path) -> None:
    (directory / "again.yaml").write_text((directory / "stockout.yaml").read_text())


def misspell_kind(directory: Path) -> None:
    edit(directory / "stockout.yaml", "kind: AgentPlugin", "kind: AgentPlugn")


def change_api_version(directory: Path) -> None:
    edit(directory / "stockout.yaml", "/v1alpha1", "/v1beta1")


def break_plugin_yaml(directory: Path) -> None:
    edit(directory / "stockout.yaml", "  agentRef: platform-agent\n", "  agentRef: [platform-agent\n")


FAILURES: dict[str, tuple[Any, str, str]] = {
    # change, reason, reason of the agent's condition
    "unpinned tag while offline": (use_unpinned_tag, "ArtifactUnavailableOffline", "Blocked"),
    "a plugin that is not valid": (remove_image, "InvalidSpec", "Blocked"),
    "a plugin without a namespace": (remove_namespace, "InvalidSpec", "Blocked"),
    "a plugin that is there twice": (duplicate_plugin, "DuplicateObject", "Blocked"),
    "a plugin of a misspelt kind": (misspell_kind, "UnknownField", "Blocked"),
    "a plugin of another version": (change_api_version, "UnsupportedVersion", "Blocked"),
    "an agent that is not valid": (misspell_agent_field, "InvalidSpec", "Blocked"),
    "invalid YAML": (break_plugin_yaml, "YAMLInvalid", "Blocked"),
}


@pytest.mark.parametrize(("damage", "reason", "prepared_reason"), FAILURES.values(), ids=FAILURES)
@pytest.mark.parametrize("kept_going", [False, True], ids=["all or nothing", "keep going"])
def test_failed_agent_keeps_existing_files(
    platform: Path, damage: Any, reason: str, prepared_reason: str, kept_going: bool
) -> None:
    damage(platform)
    edit(platform / "lab.yaml", "  agentRef: keeper\n", "  agentRef: keeper\n  imagePullPolicy: Never\n")
    before = tree(platform)
    result = render(platform, *(["--keep-going"] if kept_going else []))
    assert result.status == 1
    assert reason in {diagnostic["reason"] for diagnostic in result.errors}
    after = tree(platform)
    changed = {path for path in after if before.get(path) != after[path]}
    assert after.keys() == before.keys()
    assert set(result.json["changed"]) == changed
    writable = kept_going and reason != "YAMLInvalid"  # An unreadable file may contain any agent's plugin.
    assert changed == (
        {f"{OTHER_DIRECTORY}/{name}" for name in ("gateway.yaml", "revision.lock.yaml")}
        if writable
        else set()
    )
    assert prepared(result)[AGENT] == ("False", prepared_reason)


def test_unresolved_image_is_reported_at_its_plugin(platform: Path) -> None:
    use_unpinned_tag(platform)
    result = check(platform)
    assert summarize_errors(result) == [("ArtifactUnavailableOffline", "AgentPlugin/stockout", "spec.image")]
    assert result.errors[0]["source"]["path"] == "stockout.yaml"
    [agent] = [found for found in result.json["platformAgents"] if found["name"] == "platform-agent"]
    assert agent["revision"] is None
    assert [condition["status"] for condition in agent["conditions"]] == ["True", "False", "False", "False"]
    text = run("show", AGENT, "--offline", cwd=platform)
    assert text.status == 1
    assert "ArtifactUnavailableOffline" in text.err


def test_invalid_agent_has_blocked_conditions(platform: Path) -> None:
    misspell_agent_field(platform)
    [agent] = [found for found in check(platform).json["platformAgents"] if found["name"] == "platform-agent"]
    assert {condition["reason"] for condition in agent["conditions"]} == {"Blocked"}
    assert not [condition for condition in agent["conditions"] if "pair" in condition["message"]]


def remove_agent_name(directory: Path) -> None:
    edit(directory / "agent.yaml", "  name: platform-agent\n", "")


def misspell_agent_kind(directory: Path) -> None:
    edit(directory / "agent.yaml", "kind: PlatformAgent", "kind: PlatformAgnt")


def break_agent_yaml(directory: Path) -> None:
    edit(directory / "agent.yaml", "metadata:\n", "metadata: {\n")


@pytest.mark.parametrize(
    "damage", [misspell_agent_field, remove_agent_name, misspell_agent_kind, break_agent_yaml]
)
def test_plugins_of_invalid_agent_are_not_orphans(platform: Path, damage: Any) -> None:
    damage(platform)
    assert check(platform).status == 1
    assert "AgentNotFound" not in {diagnostic["reason"] for diagnostic in check(platform).errors}


def test_unreachable_registry_keeps_existing_files(platform: Path) -> None:
    text = (platform / "stockout.yaml").read_text()
    head, _, rest = text.partition("registry.example.com/plugins/stockout@sha256:")
    (platform / "stockout.yaml").write_text(f"{head}127.0.0.1:1/stockout:v1\n{rest.partition(chr(10))[2]}")
    before = tree(platform)
    result = run("render", "-o", "json", cwd=platform)
    assert (result.status, summarize_errors(result)) == (
        1,
        [("ArtifactFetchFailed", "AgentPlugin/stockout", "spec.image")],
    )
    assert tree(platform) == before


def test_keep_going_writes_pairs_when_agent_fails(mixed: Path) -> None:
    use_unpinned_tag(mixed)
    edit(mixed / "lead.yaml", "You lead.", "You decide.")
    before = tree(mixed)
    assert render(mixed).status == 1
    assert tree(mixed) == before
    result = render(mixed, "--keep-going")
    assert result.status == 1
    assert {path.startswith(f"{PAIR_DIRECTORY}/") for path in result.json["changed"]} == {True}
    after = tree(mixed)
    assert all(after[path] == before[path] for path in before if path.startswith(DIRECTORY))


def test_keep_going_writes_agents_when_pair_fails(mixed: Path) -> None:
    edit(mixed / "lead.yaml", "name: search}", "name: serch}")
    edit(mixed / "stockout.yaml", "- stockout", "- stock")
    before = tree(mixed)
    assert render(mixed).status == 1
    assert tree(mixed) == before
    result = render(mixed, "--keep-going")
    assert result.status == 1
    assert {path.startswith(f"{DIRECTORY}/") for path in result.json["changed"]} == {True}
    assert LOCK in result.json["changed"]


def test_degraded_plugin_does_not_block_pairs(mixed: Path) -> None:
    (mixed / "more.yaml").write_text(plugin("my-plugin"))
    edit(mixed / "lead.yaml", "You lead.", "You decide.")
    result = render(mixed)
    assert (result.status, summarize_errors(result)) == (
        1,
        [("InvalidPluginName", "AgentPlugin/my-plugin", "metadata.name")],
    )
    assert f"{PAIR_DIRECTORY}/revision.lock.yaml" in result.json["changed"]
    assert LOCK in result.json["changed"]


def test_process_environment_does_not_affect_output(platform: Path) -> None:
    names = {
        "KUBERNETES_SERVICE_HOST": "10.0.0.1",
        "PLATFORM_AGENT_HOME": "/elsewhere",
        "PATH": os.environ["PATH"],
    }
    assert check(platform, env=names).status == 0
