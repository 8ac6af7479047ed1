"""`examples/cluster/platform` serves from two replicas, on real PostgreSQL and a fake Substrate."""

from __future__ import annotations

import copy
import json
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from typing import Any

import pytest

from tests.bases.kustomize import build
from tests.pods.cluster import (
    ADDRESSES,
    HOST_ALIASES,
    TIMEOUT,
    apply,
    core_object,
    create_namespace,
    get,
    kill_container,
    restricted_pod,
    service,
    shell,
    wait_for_pod,
)
from tests.polling import wait_until

_DEPLOYMENT = "deployment/kagent-apply -n kagent"
_IN_FAKES = "kubectl exec fakes -n ate-system --"
_OPTIONS = "--server kagent-apply.kagent:8084 --tls-ca /tls/ca.crt --token-file /tls/token -n agent-team"


@pytest.fixture(scope="module")
def deployment(fakes: None, credentials: dict[str, str]) -> Any:
    """Apply the example and what it needs, apart from its Deployment, which is returned."""
    database = restricted_pod(
        "postgresql", {}, readinessProbe={"tcpSocket": {"port": 5432}, "periodSeconds": 2}
    )
    url = "postgresql://kagent@postgresql/postgres"
    create_namespace("kagent")
    create_namespace("agent-team")
    shell("kubectl label --overwrite namespace kagent agent-team apply.kagent.dev/client=true")
    objects = build("examples/cluster/platform")
    by_kind = {item["kind"]: item for item in objects}
    by_kind["Service"]["spec"]["clusterIP"] = ADDRESSES["kagent-apply.kagent"]
    apply(
        database,
        service("postgresql", "postgresql", 5432, 5432),
        core_object("Secret", "kagent", "kagent-apply-store", stringData={"url": url}),
        core_object("Secret", "kagent", "kagent-apply-tls", stringData=credentials),
        *(item for item in objects if item["kind"] not in ("Deployment", "WorkerPool")),
    )
    shell("kubectl wait --for condition=Established crd --all")
    apply(*build("examples/cluster/agents/rendered"))
    wait_for_pod("postgresql")
    pod = by_kind["Deployment"]["spec"]["template"]["spec"]
    pod["hostAliases"] = HOST_ALIASES
    (container,) = pod["containers"]
    container["image"] = "kagent-apply:trial"
    container["env"].append({"name": "KAGENT_APPLY_OIDC_JWKS", "value": "/etc/kagent-apply/tls/jwks"})
    return by_kind["Deployment"]


@pytest.fixture(scope="module")
def replicas(deployment: Any) -> None:
    """Start the replicas, with a Secret in place of the pod certificates that Substrate would issue."""
    changed = copy.deepcopy(deployment)
    for volume in changed["spec"]["template"]["spec"]["volumes"]:
        if volume["name"] == "substrate":
            volume["projected"]["sources"] = [{"secret": {"name": "kagent-apply-tls"}}]
    apply(changed)
    shell(f"kubectl rollout status {_DEPLOYMENT}")
    shell(f"kubectl wait --for condition=Ready preparedrevisions --all -n agent-team --timeout {TIMEOUT}s")


def _containers() -> dict[str, Any]:
    """Return the status of each replica's container, by the name of its Pod."""
    pods = get("pods -n kagent --selector app.kubernetes.io/name=kagent-apply")["items"]
    return {pod["metadata"]["name"]: pod["status"].get("containerStatuses", [{}])[0] for pod in pods}


def _call(arguments: str) -> str:
    """Run the client in another Pod, so that it goes through the Service."""
    return shell(f"{_IN_FAKES} kagent-apply {arguments} {_OPTIONS}").strip()


def _model_calls(message: str) -> int:
    return shell("kubectl logs fakes -n ate-system").count(f"asked {message}.")


class Conversation:
    """An instance whose every turn must reach the model once, with all the earlier turns."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._instance = json.loads(_call("create assistant -o json"))["agentInstance"]["id"]
        self._messages: list[str] = []

    def next_message(self) -> str:
        return f"{self._name}-{len(self._messages)}"

    def take_turn(self) -> None:
        message = self.next_message()
        self._messages.append(message)
        reply = _call(f"send {self._instance} {message}")
        assert reply.split() == ["Bearer", "actor-key:", *self._messages]
        assert _model_calls(message) == 1


@contextmanager
def _turn_in_progress(name: str) -> Iterator[None]:
    """Keep the model in the middle of a reply during the block, and check that the conversation goes on."""
    conversation = Conversation(name)
    conversation.take_turn()
    message = conversation.next_message()
    shell(f"{_IN_FAKES} touch /tmp/{message}")
    with ThreadPoolExecutor() as threads:
        turn = threads.submit(conversation.take_turn)
        try:
            wait_until(lambda: turn.done() or _model_calls(message), interval=1)
            yield
            assert not turn.done(), turn.exception()
        finally:
            shell(f"{_IN_FAKES} rm /tmp/{message}")
        turn.result()
    conversation.take_turn()


def test_missing_feature_gates_are_named(deployment: Any) -> None:
    spec = deployment["spec"]["template"]["spec"] | {"restartPolicy": "Never"}
    apply(core_object("Pod", "kagent", "no-gates", spec=spec))
    wait_until(
        lambda: get("pod no-gates -n kagent")["status"]["phase"], lambda seen: seen == "Failed", interval=1
    )
    log = shell("kubectl logs no-gates -n kagent")
    assert "PodCertificateRequest, ClusterTrustBundle and ClusterTrustBundleProjection" in log
    assert "Traceback" not in log


@pytest.mark.usefixtures("replicas")
def test_liveness_probe_succeeds(deployment: Any) -> None:
    """A rollout waits for the other probes, but this one would fail only a minute later."""
    (container,) = deployment["spec"]["template"]["spec"]["containers"]
    ports = {port["name"]: port["containerPort"] for port in container["ports"]}
    probe = container["livenessProbe"]["httpGet"]
    port = ports.get(probe["port"], probe["port"])
    for pod in _containers():
        shell(f"kubectl get --raw /api/v1/namespaces/kagent/pods/{pod}:{port}/proxy{probe['path']}")


@pytest.mark.usefixtures("replicas")
def test_doctor_misses_only_the_worker_pool_and_a_real_digest() -> None:
    doctor = "kagent-apply doctor --config /etc/kagent-apply/settings/settings.yaml"
    report = shell(f"! kubectl exec {_DEPLOYMENT} -- {doctor}")
    problems = [line.partition(":")[0] for line in report.splitlines() if line.startswith(("✗", "?"))]
    assert problems == ["✗ worker pools", "✗ images", "? not checked"], report


@pytest.mark.usefixtures("replicas")
def test_smoke_script_passes_and_its_turns_are_audited() -> None:
    report = shell(f'{_IN_FAKES} sh -c "$(cat examples/cluster/smoke.sh)" smoke.sh assistant {_OPTIONS} 2>&1')
    assert "warning" not in report
    assert json.loads(_call("list -o json")) == json.loads(_call("checkpoint list -o json")) == {"page": {}}
    log = "".join(shell(f"kubectl logs {pod} -n kagent") for pod in _containers())
    turns = [json.loads(line) for line in log.splitlines() if '"call":"Task"' in line]
    assert [turn["status"] for turn in turns] == ["COMPLETED"] * 2
    assert "juniper" not in log


@pytest.mark.usefixtures("replicas")
def test_scheduled_job_that_runs_twice_takes_one_turn(credentials: dict[str, str]) -> None:
    (schedule,) = build("examples/cluster/schedule")
    schedule["spec"]["suspend"] = True  # The test starts the Jobs, whatever the time of day.
    pod = schedule["spec"]["jobTemplate"]["spec"]["template"]["spec"]
    pod["hostAliases"] = HOST_ALIASES
    (container,) = pod["containers"]
    container["image"] = "kagent-apply:trial"
    (message,) = (variable for variable in container["env"] if variable["name"] == "MESSAGE")
    message["value"] = "scheduled"
    apply(core_object("Secret", "agent-team", "kagent-apply-client", stringData=credentials), schedule)

    job = "job/morning-report-1 -n agent-team"
    for _ in range(2):
        shell("kubectl create job morning-report-1 --from cronjob/morning-report -n agent-team")
        shell(f"kubectl wait --for condition=Complete {job} --timeout {TIMEOUT}s")
        assert "Bearer actor-key: scheduled" in shell(f"kubectl logs {job}")
        shell(f"kubectl delete {job} --cascade=foreground")
    (instance,) = json.loads(_call("list -o json"))["agentInstances"]
    assert len(json.loads(_call(f"tasks {instance['id']} -o json"))["tasks"]) == 1
    assert _model_calls("scheduled") == 1
    _call(f"delete {instance['id']}")


@pytest.mark.usefixtures("replicas")
def test_turns_continue_through_a_rolling_restart() -> None:
    old_pods = _containers().keys()
    assert len(old_pods) == 2
    other = Conversation("meanwhile")

    def talk_until_replaced() -> bool:
        other.take_turn()
        return old_pods.isdisjoint(_containers())

    with _turn_in_progress("restart"):
        shell(f"kubectl rollout restart {_DEPLOYMENT}")
        wait_until(talk_until_replaced, interval=1)
    assert [(status["ready"], status["restartCount"]) for status in _containers().values()] == [(True, 0)] * 2


def _has_restarted(pod: str) -> bool:
    status = _containers()[pod]
    return bool(status["restartCount"] and status["ready"])


@pytest.mark.usefixtures("replicas")
def test_turn_survives_a_kill_of_each_replica() -> None:
    with _turn_in_progress("kill"):
        for pod, status in _containers().items():
            kill_container(status)
            wait_until(partial(_has_restarted, pod), interval=1)
    assert [status["lastState"]["terminated"]["exitCode"] for status in _containers().values()] == [137, 137]
