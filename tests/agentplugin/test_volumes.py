import pytest

from kagent_render.agentplugin.compile import mount_path, pin_reference
from kagent_render.agentplugin.model import PluginImage
from tests.agentplugin.agents import DIGEST, agent, compiled, image, plugin

OTHER = "sha256:" + "b" * 64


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


@pytest.mark.parametrize(
    ("policy", "written"),
    [(None, "IfNotPresent"), ("Always", "Always"), ("Never", "Never"), ("IfNotPresent", "IfNotPresent")],
)
def test_pull_policy_defaults_to_if_not_present(policy: str | None, written: str) -> None:
    (volume,) = compiled(plugin("p", pull_policy=policy)).volumes
    assert volume.pull_policy == written


def test_volumes_are_sorted_by_plugin_name() -> None:
    plugins = plugin("myplugin"), plugin("anotherplugin"), plugin("between", profile="platform")
    result = compiled(*plugins, images=image(plugins[0]))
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
    assert compiled(plugin("p"), kube_version="1.34").volumes == ()


def test_empty_image_gives_empty_reference() -> None:
    (volume,) = compiled(plugin("p", image="")).volumes
    assert volume.reference == ""


def test_mount_path_uses_agent_home() -> None:
    (volume,) = compiled(plugin("p"), of=agent(home="/srv/")).volumes
    assert volume.mount_path == "/srv//plugins/p"
