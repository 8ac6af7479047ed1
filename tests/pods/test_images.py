"""The plugin sidecar and the runtime image work in restricted Pods."""

from __future__ import annotations

import json
import os
import re
import shlex
from pathlib import Path

import grpc
import pytest
import yaml
from a2a.types import a2a_pb2, a2a_pb2_grpc

import kagent_runtime
from kagent_render.pipeline.safety.image_labels import ENGINES_LABEL, VERSION_LABEL
from kagent_runtime.protocol import apply_event, reply_text
from tests.bases.kustomize import build, build_component
from tests.pods.cluster import (
    TIMEOUT,
    apply,
    create_namespace,
    forward_port,
    restricted_pod,
    shell,
    wait_for_pod,
)
from tests.support import REPOSITORY

_PROJECT = REPOSITORY / "examples/cluster/agents"


def test_cluster_refuses_an_unrestricted_pod() -> None:
    create_namespace("argocd")
    assert "violates PodSecurity" in shell("kubectl run root -n argocd --image kagent-render:trial", status=1)


def test_sidecar_runs_the_plugin_commands(tmp_path: Path) -> None:
    objects = {item["kind"]: item for item in build_component("kustomize/argocd-cmp", tmp_path)}
    pod = objects["Deployment"]["spec"]["template"]["spec"]
    (sidecar,) = (container for container in pod["containers"] if container["name"] == "kagent-render")
    # Argo CD's own containers and its plugin server are absent, so the test runs the commands.
    sidecar |= {"image": "kagent-render:trial", "command": ["sleep", "infinity"]}
    pod |= {"containers": [sidecar], "initContainers": []}
    create_namespace("argocd")
    apply(*objects.values())
    shell("kubectl rollout status deployment/argocd-repo-server -n argocd")
    execute = "kubectl exec --stdin deployment/argocd-repo-server -n argocd --"
    shell(f"tar --create agents | {execute} tar --extract --directory /tmp", cwd=_PROJECT.parent)

    def run(*command: str, status: int = 0) -> str:
        return shell(f"{execute} env --chdir /tmp/agents {shlex.join(command)}", status=status)

    assert run("ls", "/var/run/secrets/kubernetes.io/serviceaccount") == ""
    plugin = yaml.safe_load(run("cat", "/home/argocd/cmp-server/config/plugin.yaml"))["spec"]
    assert json.loads(run(*plugin["parameters"]["dynamic"]["command"]))
    generated = yaml.safe_load_all(run(*plugin["generate"]["command"]))
    expected = yaml.safe_load_all(run("kustomize", "build", "rendered"))
    specs = {item["kind"]: item["spec"] for item in generated}
    assert "PreparedRevision" in specs
    assert specs == {item["kind"]: item["spec"] for item in expected}
    run("sh", "-c", "helm create /tmp/chart && helm template /tmp/chart && git --version && ssh -V")
    # The sidecar cannot write bytecode, so whatever the image lacks is compiled on every call.
    imports = run("sh", "-c", "PYTHONVERBOSE=1 kagent-render generate --argocd 2>&1 >/dev/null")
    assert re.findall(r"# code object from '(.*\.pyc)'", imports)
    assert re.findall(r"# code object from (.*\.py)$", imports, re.MULTILINE) == []

    run("sed", "-i", "s/You answer/You ignore/", "assistant.yaml")
    assert "LockStale" in run(*plugin["generate"]["command"], status=1)


@pytest.mark.usefixtures("fakes")
def test_runtime_answers_with_the_rendered_command_and_variables() -> None:
    (template,) = (item for item in build(_PROJECT / "rendered") if item["kind"] == "PreparedActorTemplate")
    (container,) = template["spec"]["containers"]
    trust = {"secret": {"secretName": "tls", "items": [{"key": "ca.crt", "path": "trust-bundle.pem"}]}}
    name = {"downwardAPI": {"items": [{"path": "name", "fieldRef": {"fieldPath": "metadata.name"}}]}}
    pod = restricted_pod(
        "runtime",
        {"/data": {"emptyDir": {}}, "/run/kagent/egress": trust, "/run/kagent/identity": name},
        command=container["command"],
        env=container["env"],
        readinessProbe={"httpGet": container["wakeupProbe"]["httpGet"], "periodSeconds": 1},
    )
    apply(pod)
    wait_for_pod("runtime")

    message = a2a_pb2.Message(
        message_id="m", task_id="t", context_id="c", role=a2a_pb2.ROLE_USER, parts=[{"text": "Hello"}]
    )
    task = a2a_pb2.Task()
    with (
        forward_port("kubectl port-forward pod/runtime -n ate-system :80") as port,
        grpc.insecure_channel(f"127.0.0.1:{port}") as channel,
    ):
        send = a2a_pb2_grpc.A2AServiceStub(channel).SendStreamingMessage  # type: ignore[no-untyped-call]
        for event in send(a2a_pb2.SendMessageRequest(message=message), timeout=TIMEOUT):
            apply_event(task, event)
    assert task.status.state == a2a_pb2.TASK_STATE_COMPLETED, task
    assert reply_text(task) == "Bearer kagent-credential-injected: Hello"


def test_runtime_image_says_what_it_is() -> None:
    ctr = os.environ["PODS_CTR"]
    # The columns are the name, the media type and the digest.
    digest = (
        shell(f"{ctr} images list name==docker.io/library/kagent-runtime:trial").splitlines()[1].split()[2]
    )
    document = json.loads(shell(f"{ctr} content get {digest}"))
    while "rootfs" not in document:  # An index leads to a manifest, and that to the configuration.
        descriptor = document["manifests"][0] if "manifests" in document else document["config"]
        document = json.loads(shell(f"{ctr} content get {descriptor['digest']}"))
    labels = document["config"]["Labels"]
    assert (labels[ENGINES_LABEL], labels[VERSION_LABEL]) == ("python", kagent_runtime.__version__)
