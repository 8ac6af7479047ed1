"""Every base and example builds, and the Argo CD sidecar follows least privilege."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.bases.kustomize import COMPONENTS, REPO_SERVER, build, build_component, kustomizations
from tests.running import run
from tests.support import REPOSITORY

_SIDECARS = ("kustomize/argocd-cmp", "kustomize/argocd-cmp-next")


@pytest.mark.parametrize("directory", kustomizations("Kustomization"))
def test_a_kustomization_builds(directory: str) -> None:
    objects = build(directory)
    identities = [
        (item["kind"], item["metadata"].get("namespace"), item["metadata"]["name"]) for item in objects
    ]
    assert identities
    assert len(set(identities)) == len(identities)


def test_every_component_has_an_object_to_change() -> None:
    own = [directory for directory in kustomizations("Component") if "/_agentplugins/" not in directory]
    assert own == sorted(COMPONENTS)


@pytest.mark.parametrize("example", ["incident", "variants/python", "variants/claude", "variants/codex"])
def test_generate_matches_kustomize(example: str) -> None:
    result = run("generate", f"examples/{example}", cwd=REPOSITORY)
    assert result.status == 0, result.err
    built = build(f"examples/{example}/rendered")

    def by_name(item: Any) -> tuple[str, str]:
        return item["metadata"]["namespace"], item["metadata"]["name"]

    assert list(yaml.safe_load_all(result.out)) == sorted(built, key=by_name)


@pytest.fixture(scope="module")
def plugin(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Any]:
    """The objects of Argo CD with the plugin, by kind."""
    built = build_component("kustomize/argocd-cmp", tmp_path_factory.mktemp("argocd"))
    return {item["kind"]: item for item in built}


@pytest.fixture(scope="module")
def sidecar(plugin: dict[str, Any]) -> Any:
    """The plugin's container."""
    containers = plugin["Deployment"]["spec"]["template"]["spec"]["containers"]
    return next(container for container in containers if container["name"] == "kagent-render")


@pytest.mark.parametrize("component", _SIDECARS)
def test_sidecar_is_only_appended_to_the_repo_server(component: str, tmp_path: Path) -> None:
    (deployment,) = (item for item in build_component(component, tmp_path) if item["kind"] == "Deployment")
    pod, before = deployment["spec"]["template"]["spec"], REPO_SERVER["spec"]["template"]["spec"]
    assert pod["containers"].pop()["name"].startswith("kagent-render")
    del pod["volumes"][len(before["volumes"]) :]
    assert pod == before


@pytest.mark.parametrize("component", _SIDECARS)
def test_sidecar_without_a_repo_server_fails_the_build(
    component: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(COMPONENTS, component, REPO_SERVER | {"metadata": {"name": "argo-cd-repo-server"}})
    with pytest.raises(AssertionError, match="argocd-repo-server"):
        build_component(component, tmp_path)


@pytest.mark.parametrize("component", _SIDECARS)
def test_sidecar_is_added_to_a_repo_server_that_names_its_namespace(
    component: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    metadata = {"name": "argocd-repo-server", "namespace": "argocd"}
    monkeypatch.setitem(COMPONENTS, component, REPO_SERVER | {"metadata": metadata})
    assert "argocd-cmp-server" in str(build_component(component, tmp_path))


def test_sidecar_is_unprivileged(sidecar: Any) -> None:
    context = sidecar["securityContext"]
    assert (context["runAsNonRoot"], context["runAsUser"]) == (True, 999)
    assert context["readOnlyRootFilesystem"] is True
    assert context["allowPrivilegeEscalation"] is False
    assert context["capabilities"] == {"drop": ["ALL"]}
    assert context["seccompProfile"] == {"type": "RuntimeDefault"}
    assert "memory" in sidecar["resources"]["limits"]


def test_writable_paths_are_on_volumes(plugin: dict[str, Any], sidecar: Any) -> None:
    volumes = {volume["name"] for volume in plugin["Deployment"]["spec"]["template"]["spec"]["volumes"]}
    mounts = {mount["mountPath"]: mount for mount in sidecar["volumeMounts"]}
    assert {mount["name"] for mount in mounts.values()} <= volumes
    assert "/tmp" in mounts  # where Argo CD unpacks
    homes = [entry["value"] for entry in sidecar["env"]]
    assert all(value.startswith("/tmp/") for value in homes)


def test_changed_plugin_config_restarts_the_pod(plugin: dict[str, Any], sidecar: Any) -> None:
    settings = plugin["ConfigMap"]
    assert settings["data"]["plugin.yaml"] == (REPOSITORY / "kustomize/argocd-cmp/plugin.yaml").read_text()
    name = settings["metadata"]["name"]
    assert re.fullmatch(r"kagent-render-plugin-[a-z0-9]{10}", name)
    volumes = plugin["Deployment"]["spec"]["template"]["spec"]["volumes"]
    assert {"name": "kagent-render-plugin", "configMap": {"name": name}} in volumes
    mount = next(found for found in sidecar["volumeMounts"] if found["name"] == "kagent-render-plugin")
    assert mount["mountPath"].endswith(f"/{mount['subPath']}")


def test_the_health_check_is_added_to_argo_cds_settings(tmp_path: Path) -> None:
    (settings,) = build_component("kustomize/argocd-health", tmp_path)
    assert settings["data"].keys() == {
        "url",
        "resource.customizations.health.render.kagent.dev_PreparedRevision",
        "resource.customizations.health.kubeagents.x-k8s.io_AgentPlugin",
    }
