"""Check the connections, patches and resources in the planning guide against the shipped manifests."""

from __future__ import annotations

import re
import shutil
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.bases.kustomize import build
from tests.docs.markdown import code_blocks, read_page, read_table, sections
from tests.support import REPOSITORY

pytestmark = pytest.mark.server

_PAGE = read_page("docs/guides/production.md")
_INGRESS = read_table(sections(_PAGE, 3)["Ingress: connections to the server"])
_EGRESS = read_table(sections(_PAGE, 3)["Egress: connections from the server"])
_SIZING = sections(_PAGE, 2)["Sizing: CPU and memory resources and limits"]
_EXAMPLE = REPOSITORY / "examples/cluster"


@pytest.fixture(scope="module")
def platform() -> list[Any]:
    return build(_EXAMPLE / "platform")


def describe_peer(peer: Mapping[str, Any]) -> str:
    """Describe one end of a NetworkPolicy's rule in the words of the guide's tables."""
    if not peer or peer.get("ipBlock", {}).get("cidr") in ("0.0.0.0/0", "::/0"):
        return "Any address"
    assert list(peer) == ["namespaceSelector"]
    ((label, value),) = peer["namespaceSelector"]["matchLabels"].items()
    if label == "kubernetes.io/metadata.name":
        return f"The namespace `{value}`"
    return f"Namespaces with the label `{label}={value}`"


def list_allowed(objects: Sequence[Any], direction: str) -> set[tuple[str, str]]:
    """Return each port and peer that the NetworkPolicies allow for `ingress` or `egress`."""
    allowed = set()
    peers_field = "from" if direction == "ingress" else "to"
    policies = [manifest["spec"] for manifest in objects if manifest["kind"] == "NetworkPolicy"]
    for policy in policies:
        for rule in policy.get(direction, ()):
            ports = [str(entry["port"]) for entry in rule.get("ports", ())] or ["All"]
            for peer in rule.get(peers_field, [{}]):
                allowed |= {(port, describe_peer(peer)) for port in ports}
    return allowed


def test_tables_list_every_connection(platform: list[Any]) -> None:
    assert {(row["Port"], row["Allowed from"]) for row in _INGRESS} == list_allowed(platform, "ingress")
    assert {(row["Port"], row["Allowed to"]) for row in _EGRESS} == list_allowed(platform, "egress")
    settings = yaml.safe_load(read_page("kustomize/apply/settings.yaml"))
    listeners = {f"`{name}`": value for name, value in settings.items() if name.endswith("listen")}
    assert {row["Setting"]: f"0.0.0.0:{row['Port']}" for row in _INGRESS} == listeners


def test_picture_has_every_port_but_dns() -> None:
    labels = " ".join(re.findall(r">([^<]*)</text>", read_page("docs/images/deployment.svg")))
    assert set(re.findall(r"\d+", labels)) == {row["Port"] for row in (*_INGRESS, *_EGRESS)} - {"53", "All"}


def test_patches_open_only_their_ports(platform: list[Any], tmp_path: Path) -> None:
    shutil.copytree(_EXAMPLE, tmp_path, dirs_exist_ok=True)
    with (tmp_path / "platform/kustomization.yaml").open("a") as kustomization:  # It ends with `patches`.
        for block in code_blocks(sections(_PAGE, 3)["Open another port in the NetworkPolicy"]):
            kustomization.write(block.text)
    patched = build(tmp_path / "platform")
    opened = {"egress": ("6432", "Any address"), "ingress": ("8086", "The namespace `observability`")}
    for direction, connection in opened.items():
        assert connection not in list_allowed(platform, direction)
        assert list_allowed(patched, direction) == list_allowed(platform, direction) | {connection}


def test_resources_table(platform: list[Any]) -> None:
    specs = {manifest["kind"]: manifest.get("spec") for manifest in platform}
    server, pool = specs["Deployment"], specs["WorkerPool"]
    sidecar = yaml.safe_load(read_page("kustomize/argocd-cmp/sidecar.yaml"))[0]["value"]
    containers = {
        "The server": server["template"]["spec"]["containers"][0],
        "A Substrate worker": pool["template"],
        "The Argo CD plugin": sidecar,
    }
    rows = {row["Container"]: row for row in read_table(_SIZING)}
    assert rows.keys() == containers.keys()
    for name, container in containers.items():
        for column in ("Requests", "Limits"):
            shown = dict(re.findall(r"`(\S+): (\S+)`", rows[name][column]))
            assert shown == container["resources"].get(column.lower(), {})
    assert rows["The server"]["Replicas"] == str(server["replicas"])
    assert rows["A Substrate worker"]["Replicas"] == str(pool["replicas"])


def test_size_and_number_of_sandboxes() -> None:
    (template,) = _EXAMPLE.glob("agents/rendered/**/actortemplates/*.yaml")
    sandbox = yaml.safe_load(template.read_text())["spec"]["resources"]["limits"]
    cores, gibibytes = int(sandbox["cpuMillicores"]) / 1000, int(sandbox["memoryBytes"]) / 2**30
    assert f"limited to {cores:g} CPU and {gibibytes:g} GiB" in _SIZING
    pool = yaml.safe_load((_EXAMPLE / "platform/worker-pool.yaml").read_text())["spec"]
    worker = pool["template"]["resources"]["limits"]
    per_worker = min(int(worker["cpu"]) // cores, int(worker["memory"].removesuffix("Gi")) // gibibytes)
    assert f"runs {per_worker * pool['replicas']:g} sandboxes at once" in _SIZING
