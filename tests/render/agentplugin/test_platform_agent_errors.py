"""Tests for the errors that keep a PlatformAgent from being written."""

from __future__ import annotations

import json
import os
from pathlib import Path
from typing import Any

import pytest

from tests.render.agentplugin.platform import (
    AGENT,
    DIRECTORY,
    LOCK,
    OPERATOR_CONFIG,
    OTHER,
    OTHER_DIRECTORY,
    check,
    config_data,
    plugin,
    prepared,
    render,
    summarize_errors,
)
from tests.render.team import PAIR_DIRECTORY, edit
from tests.running import Run, run, tree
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
def test_degraded_plugin_fails_its_agent(platform: Path, manifest: str, reason: str, field: str) -> None:
    (platform / "more.yaml").write_text(manifest)
    name = manifest.partition("name: ")[2].partition("}")[0]
    result = refuse(platform)
    assert summarize_errors(result) == [(reason, f"AgentPlugin/{name}", field)]
    assert [found["reason"] for found in result.json["agentPlugins"] if found["name"] == name] == [reason]
    assert prepared(result) == {OTHER: ("True", "Prepared"), AGENT: ("False", "Blocked")}


def refuse(directory: Path, *flags: str) -> Run:
    """Assert that `render` fails and keeps the output, and that `check` reports the same errors."""
    before = tree(directory)
    result = render(directory, *flags)
    assert (result.status, render(directory, "--keep-going", *flags).status) == (1, 1)
    assert tree(directory) == before
    assert check(directory, *flags).errors == result.errors
    return result


@pytest.mark.parametrize("number", [2**53 + 1, -(2**53) - 1, 2**64, "1e300"])
def test_only_the_component_refuses_a_number_beyond_2_to_the_53(platform: Path, number: object) -> None:
    config = f"  config: |\n    approvals:\n      ids:\n      - 1\n      - {number}\n"
    manifest = plugin("chat") + config
    (platform / "more.yaml").write_text(manifest)
    result = refuse(platform)
    assert summarize_errors(result) == [("PluginConfigInvalid", "AgentPlugin/chat", "spec.config")]
    assert result.errors[0]["source"]["line"] == manifest.count("\n")
    (platform / "kagent-render.yaml").write_text(OPERATOR_CONFIG)
    assert render(platform).status == 0


def test_pod_reads_awkward_values_from_the_component_unchanged(platform: Path) -> None:
    values = {"<<": [2**53, -(2**53), str(2**64), 1e-7, "=", "<<", "off", "12:30", "2024-01-01", "é \n\n"]}
    (platform / "more.yaml").write_text(plugin("chat", config=json.dumps({"approvals": {"chat": values}})))
    assert "PluginConfigUnmergeable" not in render(platform).out
    assert config_data(platform)["profile-default.overlay.yaml"]["approvals"]["chat"] == values


OLD_CLUSTERS = {
    "below 1.35": ('kubeVersion: "1.35"', 'kubeVersion: "1.34"'),
    "version unset": ('  kubeVersion: "1.35"\n', "  output: rendered\n"),
}


@pytest.mark.parametrize(("old", "new"), OLD_CLUSTERS.values(), ids=OLD_CLUSTERS)
def test_component_needs_image_volumes(platform: Path, old: str, new: str) -> None:
    edit(platform / "kagent-render.yaml", old, new)
    result = refuse(platform)
    assert {reason for reason, _, _ in summarize_errors(result)} == {"ImageVolumeUnsupported"}
    assert len(result.errors) == 3


def annotate(directory: Path, value: str) -> None:
    annotation = f'  annotations: {{kubeagents.x-k8s.io/enable-image-volumes: "{value}"}}\n'
    edit(directory / "agent.yaml", "  name: platform-agent\n", f"  name: platform-agent\n{annotation}")


@pytest.mark.parametrize(
    ("value", "version", "failing"),
    [("true", "1.34", {"probe"}), ("false", "1.35", {"investigator", "stockout"})],
)
def test_annotation_overrides_kube_version(
    platform: Path, value: str, version: str, failing: set[str]
) -> None:
    annotate(platform, value)
    edit(platform / "kagent-render.yaml", "1.35", version)
    assert {error["object"]["name"] for error in render(platform).errors} == failing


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
def test_ignored_setting_fails_the_agent(
    platform: Path, spec: dict[str, Any], reason: str, field: str
) -> None:
    (platform / "more.yaml").write_text(plugin("more", **spec))
    assert summarize_errors(refuse(platform)) == [(reason, "AgentPlugin/more", field)]


def test_strict_turns_a_plugins_warning_into_an_error(platform: Path) -> None:
    edit(platform / "investigator.yaml", "targetProfile: platform", "targetProfile: elsewhere")
    assert summarize_errors(refuse(platform, "--strict")) == [
        ("ProfileNotFound", "AgentPlugin/investigator", "spec.targetProfile")
    ]
    assert render(platform).status == 0


FRONT_DOOR = "    experimental: {platformFrontDoor: true}\n    tuning:\n"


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


LITERAL = f"{{name: API_TOKEN, value: {fake_token('', 30)}}}"


def test_strict_credential_in_a_plugin_blocks_its_agent(platform: Path) -> None:
    edit(platform / "investigator.yaml", "spec:\n", f"spec:\n  env: [{LITERAL}]\n")
    assert [error["reason"] for error in refuse(platform, "--strict").errors] == ["CredentialLiteral"]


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


def test_process_environment_does_not_affect_output(platform: Path) -> None:
    names = {
        "KUBERNETES_SERVICE_HOST": "10.0.0.1",
        "PLATFORM_AGENT_HOME": "/elsewhere",
        "PATH": os.environ["PATH"],
    }
    assert check(platform, env=names).status == 0
