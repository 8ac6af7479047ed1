"""Tests for compiling one PlatformAgent with its plugins."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from kagent_render.agentplugin.checks import check_agent
from kagent_render.agentplugin.compile import mount_path, pin_reference, required_images
from kagent_render.agentplugin.model import CompiledAgent, PluginImage, PullFailure
from kagent_render.manifests.hub import AgentPlugin, ProfileLimits
from tests.render.agentplugin.agents import (
    DIGEST,
    Images,
    agent,
    compile_plugins,
    image,
    overlay,
    plugin,
    variables,
)

GONE: Images = {"registry.example.com/p:v1": PullFailure("registry.example.com/p:v1", "manifest unknown")}
CONFIG = "platforms: {pubsub: {enabled: true}}\napprovals: {mode: manual}\n"


NAMES = st.sampled_from(["a", "b", "c", "zz", "a10", "a2", "my-plugin", "myplugin", "sessionstore", "9lives"])

OTHER = "sha256:" + "b" * 64


@pytest.mark.parametrize(
    ("plugins", "wanted"),
    [
        ([], []),
        ([plugin("b", image="two"), plugin("a", image="one")], ["one", "two"]),
        ([plugin("a", image="one"), plugin("b", image="one")], ["one"]),
        ([plugin("a", image="")], [""]),  # The cluster would reject this volume.
        ([plugin("not-valid", image="one"), plugin("sessionstore", image="two")], []),
        ([plugin("same", image="one"), plugin("same", image="two")], ["one"]),
        ([plugin("a", "another-agent", image="one")], []),
    ],
)
def test_required_images_cover_admitted_plugins(plugins: list[AgentPlugin], wanted: list[str]) -> None:
    assert list(required_images(agent(), plugins)) == wanted


def test_plugin_with_missing_image_is_omitted() -> None:
    gone, there = plugin("p", config=CONFIG, env=variables(X="1")), plugin("q")
    result, without = compile_plugins(gone, there, images=GONE), compile_plugins(there)
    assert result.rendered == (there,)
    assert (result.data, result.config_hash, result.volumes, result.env) == (
        without.data,
        without.config_hash,
        without.volumes,
        without.env,
    )
    assert [status.reason for status in result.statuses] == ["ImagePullFailed", "Applied"]


def test_missing_image_is_ignored_without_image_volumes() -> None:
    gone = plugin("p", config=CONFIG, env=variables(X="1"))
    result = compile_plugins(gone, images=GONE, kube_version="1.34")
    assert result.rendered == (gone,)
    assert overlay(result, "default") == {"plugins": {"enabled": ["p"]}, "approvals": {"mode": "manual"}}
    assert [found.name for found in result.env] == ["X"]
    assert result.volumes == ()


def test_plugin_with_missing_image_still_reserves_its_name() -> None:
    result = compile_plugins(plugin("p"), plugin("p", image="other"), images=GONE)
    assert result.rendered == ()
    assert [status.reason for status in result.statuses] == ["ImagePullFailed", "DuplicatePluginName"]


def test_unresolved_image_reference_is_unchanged() -> None:
    result = compile_plugins(plugin("p"))
    assert [volume.reference for volume in result.volumes] == ["registry.example.com/p:v1"]
    assert result.images == {}
    assert result.statuses[0].is_ready


def test_images_include_only_rendered_plugins() -> None:
    p, lost = plugin("p"), plugin("not-valid")
    assert compile_plugins(p, lost, images={**image(p), **image(lost)}).images == image(p)


def test_plugins_of_other_agents_are_ignored() -> None:
    others = plugin("b", "another-agent", config=CONFIG), plugin("c", namespace="elsewhere", config=CONFIG)
    result = compile_plugins(plugin("a"), *others)
    assert [status.plugin.name for status in result.statuses] == ["a"]
    assert result.data == compile_plugins(plugin("a")).data


CONFIGS = st.sampled_from(
    [
        "",
        CONFIG,
        "platforms:\n",
        "platforms: {slack: {extra: {list: [1, b]}}}\n",
        "approvals: {list: [b, a], mode: auto}\n",
        "platform_toolsets: {cli: [x]}\n",
        "agent: {}\n",
        "a: [",
    ]
)
PLUGINS = st.builds(
    plugin,
    NAMES,
    config=CONFIGS,
    profile=st.sampled_from(["", "platform", "cluster-a", "ops"]),
    env=st.sampled_from([(), variables(X="1"), variables(X="2", Y="3"), variables(PATH="/x", HOME="/y")]),
)
UNIQUE = st.lists(PLUGINS, max_size=6, unique_by=lambda found: found.name)


def _output(result: CompiledAgent) -> tuple[Any, ...]:
    findings = list(check_agent(result, {}))
    return (
        result.data,
        list(result.data),
        result.config_hash,
        result.volumes,
        result.env,
        result.statuses,
        findings,
    )


@settings(suppress_health_check=[HealthCheck.too_slow])  # Each plugin is parsed from YAML.
@given(UNIQUE, st.randoms(use_true_random=False), st.sampled_from([None, "1.34", "1.35"]))
def test_input_order_does_not_affect_output(plugins: list[AgentPlugin], random: Any, version: str) -> None:
    shuffled = list(plugins)
    random.shuffle(shuffled)
    of = agent(front_door=True, tuning={"platform": ProfileLimits(8, 200)})
    first = compile_plugins(*plugins, of=of, kube_version=version)
    assert _output(first) == _output(compile_plugins(*shuffled, of=of, kube_version=version))


@given(UNIQUE)
def test_rendered_plugins_are_ready_unless_shadowed_by_invalid_name(
    plugins: list[AgentPlugin],
) -> None:
    result = compile_plugins(*plugins)
    applied = [status.plugin for status in result.statuses if status.is_ready]
    assert [found for found in result.rendered if found.name != "myplugin"] == [
        found for found in applied if found.name != "myplugin"
    ]
    assert len(result.statuses) == len(plugins)


@given(UNIQUE)
def test_mounted_plugins_match_enabled_plugins(plugins: list[AgentPlugin]) -> None:
    result = compile_plugins(*plugins)
    for profile in ("default", "platform", "cluster-a", "ops"):
        named = [found.name for found in result.rendered if (found.profile or "default") == profile]
        block = (overlay(result, profile) or {}).get("plugins", {"enabled": []})
        assert block["enabled"] == named
    assert [volume.plugin for volume in result.volumes] == list(result.rendered)


@pytest.mark.parametrize(
    ("home", "profile", "path"),
    [
        ("/opt/data", "", "/opt/data/plugins/myplugin"),
        ("/srv/agent", "", "/srv/agent/plugins/myplugin"),
        ("/opt/data/", "", "/opt/data//plugins/myplugin"),
        ("/opt/data", "platform", "/opt/agent-plugins/platform/myplugin"),
        ("/srv/agent", "cluster-prod-us-east1", "/opt/agent-plugins/cluster-prod-us-east1/myplugin"),
    ],
)
def test_mount_path_is_outside_profile_directory(home: str, profile: str, path: str) -> None:
    assert mount_path(home, plugin("myplugin", profile=profile)) == path
    assert "/profiles/" not in path


@pytest.mark.parametrize(
    ("reference", "digest", "written"),
    [
        ("registry.example.com/p:v1", DIGEST, f"registry.example.com/p:v1@{DIGEST}"),
        ("registry.example.com/p", DIGEST, f"registry.example.com/p@{DIGEST}"),
        (f"registry.example.com/p@{OTHER}", DIGEST, f"registry.example.com/p@{OTHER}"),
        ("registry.example.com/p:v1", None, "registry.example.com/p:v1"),
        ("", None, ""),
    ],
)
def test_digest_is_appended_only_if_missing(reference: str, digest: str | None, written: str) -> None:
    assert pin_reference(reference, PluginImage(reference, digest) if digest else None) == written


def test_volumes_are_sorted_by_plugin_name() -> None:
    plugins = plugin("myplugin"), plugin("anotherplugin"), plugin("between", profile="platform")
    result = compile_plugins(*plugins, images=image(plugins[0]))
    assert [(volume.name, volume.reference, volume.mount_path) for volume in result.volumes] == [
        (
            "plugin-anotherplugin",
            "registry.example.com/anotherplugin:v1",
            "/opt/data/plugins/anotherplugin",
        ),
        ("plugin-between", "registry.example.com/between:v1", "/opt/agent-plugins/platform/between"),
        ("plugin-myplugin", f"registry.example.com/myplugin:v1@{DIGEST}", "/opt/data/plugins/myplugin"),
    ]


def test_no_volumes_without_image_volume_support() -> None:
    assert compile_plugins(plugin("p"), kube_version="1.34").volumes == ()


def test_empty_image_gives_empty_reference() -> None:
    (volume,) = compile_plugins(plugin("p", image="")).volumes
    assert volume.reference == ""


def test_mount_path_uses_agent_home() -> None:
    (volume,) = compile_plugins(plugin("p"), of=agent(home="/srv/")).volumes
    assert volume.mount_path == "/srv//plugins/p"
