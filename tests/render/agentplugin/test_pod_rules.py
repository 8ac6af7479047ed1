"""What a plugin adds to the agent's Pod is accepted exactly if a real API server accepts it."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.api_server import ApiResponse, ApiServer
from tests.render.agentplugin.platform import (
    CONFIG,
    OPERATOR_CONFIG,
    PLATFORM_AGENT,
    gateway,
    plugin,
    render,
    summarize_errors,
)

VOLUMES = [
    {"name": "scratch", "emptyDir": {}},
    {"name": "bare"},
    {"name": "keys", "secret": {"secretName": "k"}},
]
VALID_SELECTORS = {
    "secretKeyRef": {"name": "tickets", "key": "token"},
    "configMapKeyRef": {"name": "tickets", "key": "queue"},
    "fieldRef": {"fieldPath": "metadata.name"},
    "resourceFieldRef": {"resource": "limits.memory"},
    "fileKeyRef": {"volumeName": "scratch", "path": "a.env", "key": "A"},
}
VALUES: list[tuple[str, dict[str, str], str, list[Any], list[Any]]] = [
    # The source, its other fields, the field to vary, its valid values and its invalid values.
    ("secretKeyRef", {}, "name", ["a.b-c", "1"], ["", "a_b", "Tickets", "a-", "a" * 254]),
    ("secretKeyRef", {}, "key", ["A_b.c-d", ".env", "a..b"], ["", "a/b", ".", "..a", "ключ", "a" * 254]),
    ("configMapKeyRef", {}, "name", [], ["a_b"]),
    ("configMapKeyRef", {}, "key", [], ["main queue"]),
    ("fieldRef", {}, "apiVersion", ["", "v1"], ["apps/v1"]),
    (
        "fieldRef",
        {},
        "fieldPath",
        ["status.hostIPs", "spec.host", "metadata.labels['a.b/c']", "metadata.annotations['A.b/c']"],
        ["", "metadata.labels", "metadata.labels['A.b/c']", "metadata.annotations['']", "status.phase"],
    ),
    (
        "resourceFieldRef",
        {},
        "resource",
        ["requests.cpu", "limits.ephemeral-storage", "limits.hugepages-2Mi"],
        ["", "cpu", "limits.gpu"],
    ),
    (
        "resourceFieldRef",
        {},
        "divisor",
        [0, 1, 1000, "1Ei", "1024Ki", "1000k", "1000m"],
        [1024, "1m", "2Mi", "-1"],
    ),
    ("resourceFieldRef", {"resource": "limits.cpu"}, "divisor", ["1", "1m", "0.001"], ["1k", "100m", "1Mi"]),
    ("fileKeyRef", {}, "volumeName", ["bare"], ["", "Scratch", "keys", "missing", "plugin-tickets"]),
    ("fileKeyRef", {}, "path", ["a/b..c", "..a", "/a"], ["", "../a", "a/../b"]),
    ("fileKeyRef", {}, "key", ["a b"], ["", "A=B"]),
]


def list_sources() -> Iterator[Any]:
    for kind, others, field, valid, invalid in VALUES:
        for value in (*valid, *invalid):
            source = {kind: {**VALID_SELECTORS[kind], **others, field: value}}
            wrong_field = None if value in valid else f"{kind}.{field}"
            yield pytest.param(source, wrong_field, id=f"{kind}.{field}={value!s:.30}")


@pytest.fixture(scope="module")
def server() -> Iterator[ApiServer]:
    with ApiServer("--feature-gates=EnvFiles=true") as running:
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        namespace = {"metadata": {"name": "ops", "labels": labels}}
        assert not running.request("POST", "/api/v1/namespaces", namespace).refused
        account = {"metadata": {"name": "default"}}
        assert not running.request("POST", "/api/v1/namespaces/ops/serviceaccounts", account).refused
        yield running


def create_pod(server: ApiServer, container: dict[str, Any], **fields: Any) -> ApiResponse:
    """Submit a Pod with the security settings that the operator gives to the agent."""
    hardened = {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}
    spec = {
        "securityContext": {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}},
        "containers": [{"name": "agent", "image": "agent", "securityContext": hardened, **container}],
        **fields,
    }
    pod = {"metadata": {"name": "agent"}, "spec": spec}
    return server.request("POST", "/api/v1/namespaces/ops/pods", pod, dryRun="All")


@pytest.mark.parametrize(("source", "wrong_field"), list(list_sources()))
def test_render_refuses_an_invalid_source(tmp_path: Path, source: Any, wrong_field: str | None) -> None:
    (tmp_path / "kagent-render.yaml").write_text(OPERATOR_CONFIG)
    (tmp_path / "agent.yaml").write_text(f"{PLATFORM_AGENT}  deployment: {{extraVolumes: {VOLUMES}}}\n")
    (tmp_path / "plugin.yaml").write_text(plugin("tickets", env=[{"name": "A", "valueFrom": source}]))
    expected = [("InvalidSpec", "AgentPlugin/tickets", f"spec.env[0].valueFrom.{wrong_field}")]
    assert summarize_errors(render(tmp_path)) == (expected if wrong_field else [])


@pytest.mark.server
@pytest.mark.parametrize(("source", "wrong_field"), list(list_sources()))
def test_kubernetes_refuses_the_same_sources(server: ApiServer, source: Any, wrong_field: str | None) -> None:
    response = create_pod(server, {"env": [{"name": "A", "valueFrom": source}]}, volumes=VOLUMES)
    assert response.refused == (wrong_field is not None), response.message


@pytest.mark.server
def test_components_copier_is_restricted(server: ApiServer, tmp_path: Path) -> None:
    (tmp_path / "kagent-render.yaml").write_text(f"{CONFIG}  pluginInitContainers: true\n")
    (tmp_path / "agent.yaml").write_text(PLATFORM_AGENT)
    (tmp_path / "plugin.yaml").write_text(plugin("tickets"))
    assert render(tmp_path).errors == []
    patch = gateway(tmp_path)
    (copier,) = patch["initContainers"]
    response = create_pod(server, {}, initContainers=[copier], volumes=patch["volumes"])
    assert not response.refused, response.message

    del copier["securityContext"]
    assert "PodSecurity" in create_pod(server, {}, initContainers=[copier], volumes=patch["volumes"]).message


@pytest.mark.parametrize(
    ("deployment", "is_refused"),
    [
        ("{sidecarVolumes: [{name: scratch, emptyDir: {}}]}", False),
        ("{}", True),
        (None, False),  # The project has no PlatformAgent, so its volumes are unknown.
    ],
)
def test_volume_of_a_file(tmp_path: Path, deployment: str | None, is_refused: bool) -> None:
    variable = {"name": "A", "valueFrom": {"fileKeyRef": VALID_SELECTORS["fileKeyRef"]}}
    (tmp_path / "kagent-render.yaml").write_text(OPERATOR_CONFIG)
    (tmp_path / "plugin.yaml").write_text(plugin("tickets", env=[variable]))
    if deployment:
        (tmp_path / "agent.yaml").write_text(f"{PLATFORM_AGENT}  deployment: {deployment}\n")
    assert bool(render(tmp_path).errors) == is_refused


def test_file_may_be_in_the_operators_own_volume(tmp_path: Path) -> None:
    selector = {**VALID_SELECTORS["fileKeyRef"], "volumeName": "tmp-scratch"}
    (tmp_path / "kagent-render.yaml").write_text(OPERATOR_CONFIG)
    (tmp_path / "plugin.yaml").write_text(
        plugin("tickets", env=[{"name": "A", "valueFrom": {"fileKeyRef": selector}}])
    )
    (tmp_path / "agent.yaml").write_text(PLATFORM_AGENT)
    assert render(tmp_path).errors == []
