"""The commands of the trial guide work as written. run.sh has built and loaded the image."""

from __future__ import annotations

import base64
import json
import re
import shutil
from dataclasses import replace
from pathlib import Path

import pytest
import requests
import yaml

from scripts.trial_commands import read_steps, run_step
from tests.cluster.definitions import WORKER_POOLS, upstream
from tests.docs.markdown import code_blocks, read_page, sections
from tests.pods.cluster import HOST_ALIASES, apply, core_object, forward_port, get, shell
from tests.polling import wait_until
from tests.render.artifacts.oci.documents import RUNTIME_LABELS, Library
from tests.render.artifacts.oci.registry import RegistryServer, serving_registry
from tests.render.team import edit
from tests.support import REPOSITORY
from tests.trial import FORK, TALK

_DEPLOYMENT = "deployment/kagent-apply -n agent-team"


def _commands(title: str, level: int = 2) -> list[str]:
    """Return the `sh` blocks of one section of the guide."""
    section = sections(read_page("docs/guides/trial.md"), level)[title]
    return [block.text for block in code_blocks(section, "sh")]


def _exposed_ports() -> set[int]:
    """Return the ports on which the Pod listens at any address other than 127.0.0.1."""
    table = shell(f"kubectl exec {_DEPLOYMENT} -- sh -c 'cat /proc/net/tcp*'")
    rows = [line.split() for line in table.splitlines()]
    listeners = [row[1].split(":") for row in rows if row[3] == "0A"]
    assert listeners
    return {int(port, 16) for host, port in listeners if not host.endswith("0100007F")}


def _redirect_openai(authority: str) -> None:
    apply(core_object("ConfigMap", "agent-team", "ca", data={"ca.crt": authority}))
    container = {
        "name": "kagent-apply",
        "env": [{"name": "SSL_CERT_FILE", "value": "/ca/ca.crt"}],
        "volumeMounts": [{"name": "ca", "mountPath": "/ca"}],
    }
    volume = {"name": "ca", "configMap": {"name": "ca"}}
    pod = {"hostAliases": HOST_ALIASES, "containers": [container], "volumes": [volume]}
    shell(f"kubectl patch {_DEPLOYMENT} --patch '{json.dumps({'spec': {'template': {'spec': pod}}})}'")
    shell(f"kubectl rollout status {_DEPLOYMENT}")


@pytest.mark.usefixtures("fakes")
def test_guide(credentials: dict[str, str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("kustomize", "examples"):
        (tmp_path / name).symlink_to(REPOSITORY / name)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("OPENAI_API_KEY", "trial-key")
    forward, talk = _commands("Talk to the agent")
    shell("kubectl delete namespace agent-team --ignore-not-found")  # Other tests use it too.

    for step in _commands("Deploy"):
        shell(step)
    assert "not a sandbox" in shell(f"kubectl logs {_DEPLOYMENT}")
    with forward_port(forward):
        assert shell(talk).splitlines()[-1] == "Hello"
        assert "UNAUTHENTICATED" in shell("! kagent-apply revisions 2>&1")
        assert "UNAUTHENTICATED" in shell("echo wrong > wrong; ! kagent-apply list --token-file wrong 2>&1")

    _redirect_openai(credentials["ca.crt"])
    shell(_commands("Use a model")[0])
    with forward_port(forward):
        assert shell(talk).splitlines()[-1] == "Bearer trial-key: Hello"
    # Neither the server nor the agent's process listens on anything but 127.0.0.1.
    assert _exposed_ports() == set()

    empty_token = "env KAGENT_APPLY_TOKEN_FILE=/dev/null sh /etc/kagent-apply/settings/start.sh"
    assert "tokens.yaml" in shell(f"! kubectl exec {_DEPLOYMENT} -- {empty_token} 2>&1")
    shell(_commands("Clean up")[0])


def _push_runtime(registry: RegistryServer) -> str:
    """Push an image with the runtime's labels, and return its digest. The fake Substrate never pulls it."""
    library = Library()
    image = library.image(config=library.config(config={"Labels": RUNTIME_LABELS}))
    registry.upload(library, "kagent-runtime")
    manifest, media_type = library.contents[image["digest"]]
    url = f"http://{registry.host}/v2/kagent-runtime/manifests/trial"
    requests.put(url, manifest, headers={"Content-Type": media_type}).raise_for_status()
    return str(image["digest"])


def _replace_dns_and_certificates(credentials: dict[str, str]) -> None:
    """Edit the copy of the example, to give its Pod what a real cluster and Substrate would provide."""
    apply(
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "agent-team"}},
        core_object("Secret", "agent-team", "substrate", stringData=credentials),
    )
    path = Path("examples/substrate/deployment.yaml")
    patch = yaml.safe_load(path.read_text())
    pod = patch["spec"]["template"]["spec"]
    pod["hostAliases"] = HOST_ALIASES
    (volume,) = pod["volumes"]
    volume["projected"]["sources"] = [{"secret": {"name": "substrate"}}]
    path.write_text(yaml.safe_dump(patch))


def _start_with_substrate(directory: Path, credentials: dict[str, str]) -> None:
    """Follow "Start the server", in a copy of the files that it needs."""
    for name in ("kustomize", "examples", "scripts"):
        shutil.copytree(REPOSITORY / name, directory / name, symlinks=True)
    # The replicas of other tests would prepare the agents in this server's place.
    shell("kubectl delete namespace agent-team kagent --ignore-not-found")
    apply(upstream(WORKER_POOLS))

    pin, deploy, wait = read_steps("Start the server")
    with serving_registry(directory, directory / "registry") as registry:
        for name in ("kagent-render.yaml", "python-runtime.yaml"):
            edit(Path("examples/substrate/agents", name), "localhost:5001", registry.host)
        digest = _push_runtime(registry)
        run_step(pin)
    _replace_dns_and_certificates(credentials)
    run_step(deploy)
    # Without Substrate's controller, the WorkerPool gets no Pods to wait for.
    run_step(replace(wait, commands=re.sub(".* -n agent-workers .*", "", wait.commands)))
    assert digest in shell("kubectl get preparedactortemplates -n agent-team --output yaml")


def _run_job_step(title: str, status: int = 0) -> str:
    """Run a section as the job `substrate` does, with the job's check of its output."""
    return shell(f"python -m scripts.trial_commands '{title}'", cwd=REPOSITORY, status=status)


def _set_model_key(encoded: str) -> None:
    shell(
        f"kubectl patch secret demo-model -n agent-team --patch '{json.dumps({'data': {'token': encoded}})}'"
    )


def _is_serving(listing: str, revision: str) -> bool:
    return any(agent.get("serving", "").startswith(revision) for agent in json.loads(listing)["agents"])


@pytest.mark.usefixtures("fakes")
def test_guide_with_substrate(
    credentials: dict[str, str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("OPENAI_API_KEY", "trial-key")
    _start_with_substrate(tmp_path, credentials)
    report = _run_job_step("Test Substrate")
    assert "✓ worker pools" in report
    assert "✓ exercise" in report
    _run_job_step(TALK)
    _run_job_step(FORK)
    assert _exposed_ports() == {8085}

    # The model keeps the key that it started with, whereas the gateway reads the Secret for each request.
    switch, list_revisions, delete = _commands("Switch to a hosted model", 3)
    shell(delete)
    key = get("secret demo-model -n agent-team")["data"]["token"]
    _set_model_key(base64.b64encode(b"wrong").decode())
    assert "the key is missing or wrong" in _run_job_step(TALK, status=1)
    assert "refusing the agent" in shell("kubectl logs deployment/demo-model -n agent-team")
    _set_model_key(key)

    shell(delete)
    shell("kubectl delete service kagent-apply -n agent-team")
    assert "cannot call the Dedicated sub-agent `reviewer`" in _run_job_step(TALK, status=1)

    # Applying the kustomization again also restores the Service.
    (revision,) = re.findall(r"/incident-coordinator +(sha256:\w+)", shell(f"exec 2>&1; {switch}"))
    wait_until(
        lambda: shell(f"{list_revisions.strip()} --output json"),
        lambda listing: _is_serving(listing, revision),
        interval=1,
    )
    shell(delete)
    # Only the fake Substrate has this key, so the agent did not run in the server's Pod.
    (talk,) = _commands(TALK, 3)
    assert shell(talk).splitlines()[-1] == "Bearer actor-key: Checkout has been timing out since 14:05."

    shell("kubectl delete workerpools --all -n agent-team")
    (doctor,) = _commands("Test Substrate", 3)
    assert "✗ worker pools" in shell(f"! {doctor}")
