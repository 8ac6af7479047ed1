"""Run commands on the temporary cluster that run.sh started, and build objects for it."""

from __future__ import annotations

import json
import os
import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import yaml

from tests.sample_manifests import build_manifest

TIMEOUT = 300
"""Seconds after which a command or a wait has failed."""

ADDRESSES = {
    "api.ate-system.svc": "10.96.0.21",
    "atenet-router.ate-system.svc": "10.96.0.22",
    "api.openai.com": "10.96.0.23",
    "postgresql": "10.96.0.24",
    "kagent-apply.kagent": "10.96.0.25",
}
"""Fixed addresses of Services, because a node from packages has no DNS server."""

HOST_ALIASES = [{"ip": address, "hostnames": [name]} for name, address in ADDRESSES.items()]


def shell(script: str, *, stdin: str = "", cwd: Path | None = None, status: int = 0) -> str:
    """Run a script, and check its exit status. Return its output, or its errors if `status` is not 0."""
    done = subprocess.run(
        ["bash", "-euc", script], input=stdin, cwd=cwd, capture_output=True, text=True, timeout=TIMEOUT
    )
    assert done.returncode == status, f"{script}\n{done.stdout}{done.stderr}"
    return done.stderr if status else done.stdout


def get(arguments: str) -> Any:
    return json.loads(shell(f"kubectl get --output json {arguments}"))


def apply(*objects: Any) -> None:
    shell("kubectl apply --server-side --filename -", stdin=yaml.safe_dump_all(objects))


def kill_container(status: Any) -> None:
    """Send SIGKILL through the node, because even a forced deletion sends SIGTERM first."""
    container = status["containerID"].removeprefix("containerd://")
    shell(f"{os.environ['PODS_CTR']} tasks kill --signal SIGKILL {container}")


def core_object(kind: str, namespace: str, name: str, **fields: Any) -> dict[str, Any]:
    return build_manifest("v1", kind, name, namespace, {"app": name}, **fields)


def create_namespace(name: str) -> None:
    """Create a namespace that enforces `restricted` Pod Security."""
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}
    apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}})
    shell(f"kubectl wait --for create serviceaccount/default -n {name} --timeout {TIMEOUT}s")


def restricted_pod(name: str, volumes: dict[str, Any], **container: Any) -> dict[str, Any]:
    """Build a Pod in `ate-system`, by default of the image `kagent-NAME`. `volumes` maps paths to sources."""
    container.setdefault("image", f"kagent-{name}:trial")
    container |= {
        "name": name,
        "resources": {"requests": {"cpu": "100m"}},  # Without this, a starting replica starves the Pod.
        "volumeMounts": [],
        "securityContext": {
            "readOnlyRootFilesystem": True,
            "allowPrivilegeEscalation": False,
            "capabilities": {"drop": ["ALL"]},
        },
    }
    spec: dict[str, Any] = {
        "containers": [container],
        "volumes": [],
        "hostAliases": HOST_ALIASES,
        "securityContext": {
            "runAsNonRoot": True,
            "runAsUser": 65532,
            "seccompProfile": {"type": "RuntimeDefault"},
            "sysctls": [{"name": "net.ipv4.ip_unprivileged_port_start", "value": "0"}],
        },
    }
    for path, source in {"/tmp": {"emptyDir": {}}, **volumes}.items():
        container["volumeMounts"].append({"name": Path(path).name, "mountPath": path})
        spec["volumes"].append({"name": Path(path).name, **source})
    return core_object("Pod", "ate-system", name, spec=spec)


def service(host: str, pod: str, port: int, target_port: int) -> dict[str, Any]:
    """Build a Service that leads from a host in `ADDRESSES` to a Pod in `ate-system`."""
    ports = [{"port": port, "targetPort": target_port}]
    spec = {"clusterIP": ADDRESSES[host], "selector": {"app": pod}, "ports": ports}
    return core_object("Service", "ate-system", host.replace(".", "-"), spec=spec)


def wait_for_pod(name: str) -> None:
    shell(f"kubectl wait --for condition=Ready pod/{name} -n ate-system --timeout {TIMEOUT}s")


@contextmanager
def forward_port(command: str) -> Iterator[int]:
    """Run a `kubectl port-forward` command, and yield the local port."""
    with subprocess.Popen(command.split(), stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout
            listening = re.match(r"Forwarding from 127.0.0.1:(\d+)", process.stdout.readline())
            assert listening, f"{command} failed"
            yield int(listening[1])
        finally:
            process.kill()
