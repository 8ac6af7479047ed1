"""Check the connections, patches and resources in the planning guide against the shipped manifests.

Its advice on IPv6 and on PostgreSQL's CA is tried with real servers.
"""

from __future__ import annotations

import re
import shutil
import socket
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import httpx
import pytest
import trustme
import yaml

from kagent_apply.store.interface import StoreOpenError
from kagent_apply.store.sql import check_store
from tests import postgresql
from tests.apply.cli.real_server import commit
from tests.apply.shipped import ShippedSettings
from tests.bases.kustomize import build
from tests.docs.markdown import code_blocks, read_page, read_table, sections
from tests.polling import wait_until
from tests.ports import free_port
from tests.support import REPOSITORY, skip_or_fail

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


def test_ipv6_variables_open_every_port_to_both_families(tmp_path: Path) -> None:
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        pytest.skip("this machine has no IPv6")
    (block,) = code_blocks(sections(_PAGE, 3)["IPv6"])
    advised = {entry["name"]: entry["value"] for entry in yaml.safe_load(block.text)}
    shipped, variables, ports = ShippedSettings(tmp_path), {}, {}
    for row in _INGRESS:
        setting = row["Setting"].strip("`").replace("-", "_")
        name, ports[setting] = f"KAGENT_APPLY_{setting.upper()}", free_port()
        assert advised[name].endswith(f":{row['Port']}")
        variables[name] = advised[name].replace(row["Port"], str(ports[setting]))
        del shipped.values[setting]
    # `running` passes `--listen`, and a flag overrides its variable.
    flags = [f"--listen={variables['KAGENT_APPLY_LISTEN']}", "--tools-plaintext"]
    flags += [f"--repo={commit(tmp_path / 'repository', _EXAMPLE / 'agents')}"]
    flags += [f"--substrate=dns:///127.0.0.1:{free_port()}", "--substrate-plaintext"]
    with shipped.serve_on(f"sqlite:///{tmp_path}/store.db", *flags, env=variables) as server:
        server.until("ready on")
        for host in ("[::1]", "127.0.0.1"):
            assert httpx.get(f"http://{host}:{ports['metrics_listen']}/livez").status_code == 200
            for port in ports.values():
                socket.create_connection((host.strip("[]"), port)).close()


def test_ca_bundle_verifies_postgresql(tmp_path: Path) -> None:
    ((options, path),) = re.findall(r"`(\?sslmode=verify-full&sslrootcert=)(/\S+)`", _PAGE)
    if not Path(path).exists():
        skip_or_fail("this machine does not keep its CA bundle where the image's Debian does")
    # No public CA signs for a test, so a copy of the bundle gets one more.
    authority, extended = trustme.CA(), tmp_path / "bundle.crt"
    extended.write_bytes(Path(path).read_bytes() + authority.cert_pem.bytes())
    with postgresql.running() as server:
        identity = server.directory / "identity.pem"
        authority.issue_cert("127.0.0.1").private_key_and_cert_chain_pem.write_to_path(identity)
        identity.chmod(0o600)
        shutil.chown(identity, server.directory.stat().st_uid)
        for name, value in (("ssl_cert_file", identity), ("ssl_key_file", identity), ("ssl", "on")):
            server.set(name, str(value))
        wait_until(lambda: server.execute("SHOW ssl") == [("on",)])
        check_store(f"{server.url()}{options}{extended}", tmp_path)
        with pytest.raises(StoreOpenError, match="certificate verify failed"):
            check_store(f"{server.url()}{options}{path}", tmp_path)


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
