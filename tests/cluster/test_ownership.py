"""How kubectl and Flux apply the generated CRDs when upstream's are already installed."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.api_server import ApiServer
from tests.cluster.definitions import upstream
from tests.support import REPOSITORY

pytestmark = pytest.mark.server

BASE = str(REPOSITORY / "kustomize/crds-v1alpha2")
PLUGINS = "agentplugins.kubeagents.x-k8s.io"
NAMES = (PLUGINS, "agenttemplates.kagent.dev", "harnesses.kagent.dev")


def _definition(server: ApiServer, name: str) -> dict[str, Any]:
    """Fetch a CRD without its volatile metadata."""
    found = dict(
        server.request("GET", f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{name}").value
    )
    metadata = {k: v for k, v in found["metadata"].items() if k not in ("managedFields", "resourceVersion")}
    return {"metadata": metadata, "spec": found["spec"]}


@pytest.fixture
def helm_server(server: ApiServer, tmp_path: Path) -> ApiServer:
    """Install upstream's AgentPlugin CRD as Helm would. It has the same version as ours."""
    path = tmp_path / "agentplugins.yaml"
    path.write_text(yaml.safe_dump(upstream("kube-agents-0.71/kubeagents.x-k8s.io_agentplugins")))
    result = server.kubectl("apply", "--server-side", "--field-manager", "helm", "-f", str(path))
    assert result.status == 0, result.err
    return server


def test_creates_missing_crds(server: ApiServer) -> None:
    result = server.kubectl("apply", "--server-side", "-k", BASE)
    assert result.status == 0, result.err
    for name in NAMES:
        server.await_established(name)
    before = [_definition(server, name) for name in NAMES]
    assert server.kubectl("apply", "--server-side", "-k", BASE).status == 0
    assert [_definition(server, name) for name in NAMES] == before
    assert server.kubectl("diff", "--server-side", "-k", BASE).status == 0


@pytest.mark.parametrize(
    ("command", "message"),
    [
        (("apply", "--server-side"), 'conflict with "helm": .spec.versions'),
        (("create",), "already exists"),
    ],
    ids=["a server-side apply", "create"],
)
def test_kubectl_does_not_overwrite_existing_crd(
    helm_server: ApiServer, command: tuple[str, ...], message: str
) -> None:
    before = _definition(helm_server, PLUGINS)
    result = helm_server.kubectl(*command, "-k", BASE)
    assert result.status == 1
    assert message in result.err
    assert _definition(helm_server, PLUGINS) == before


def test_flux_creates_missing_crds_and_skips_existing_ones(helm_server: ApiServer) -> None:
    before = _definition(helm_server, PLUGINS)
    built = helm_server.kubectl("kustomize", BASE).out
    result = helm_server.flux(built)
    assert result.status == 0, result.err
    became = dict(line.rsplit(" ", 1) for line in result.out.splitlines())
    assert {name.rpartition("/")[2]: action for name, action in became.items()} == {
        "agentplugins.kubeagents.x-k8s.io": "skipped",
        "agenttemplates.kagent.dev": "created",
        "harnesses.kagent.dev": "created",
        "preparedactortemplates.render.kagent.dev": "created",
        "preparedskills.render.kagent.dev": "created",
        "preparedrevisions.render.kagent.dev": "created",
    }
    assert _definition(helm_server, PLUGINS) == before


def test_flux_overwrites_crd_without_the_annotation(helm_server: ApiServer) -> None:
    before = _definition(helm_server, PLUGINS)
    built = helm_server.kubectl("kustomize", BASE).out.replace(
        "kustomize.toolkit.fluxcd.io/ssa", "example.com/ssa"
    )
    assert f"{PLUGINS} configured" in helm_server.flux(built).out
    assert _definition(helm_server, PLUGINS) != before


@pytest.mark.parametrize("command", [("apply",), ("apply", "--server-side", "--force-conflicts")])
def test_client_side_or_forced_apply_overwrites_crd(helm_server: ApiServer, command: tuple[str, ...]) -> None:
    before = _definition(helm_server, PLUGINS)
    assert helm_server.kubectl(*command, "-k", BASE).status == 0
    assert _definition(helm_server, PLUGINS) != before


def test_crds_that_upstream_also_ships_have_protection_annotations() -> None:
    listed = [path for path in Path(BASE).glob("*.yaml") if path.name.startswith(("kagent.", "kube"))]
    assert len(listed) == len(NAMES)
    for path in listed:
        annotations = yaml.safe_load(path.read_text())["metadata"]["annotations"]
        assert annotations["kustomize.toolkit.fluxcd.io/ssa"] == "IfNotPresent"
        assert annotations["kustomize.toolkit.fluxcd.io/prune"] == "disabled"
        assert annotations["argocd.argoproj.io/sync-options"] == "Prune=false,Delete=false"
