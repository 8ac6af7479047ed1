"""The commands of the trial guide work as written. run.sh has built and loaded the image."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest
import requests

from tests.cluster.definitions import WORKER_POOLS
from tests.docs.markdown import code_blocks, read_page, sections
from tests.pods.cluster import HOST_ALIASES, apply, core_object, forward_port, shell
from tests.polling import wait_until
from tests.render.artifacts.oci.documents import RUNTIME_LABELS, Library
from tests.render.artifacts.oci.registry import RegistryServer, serving_registry
from tests.render.team import edit
from tests.support import REPOSITORY

_DEPLOYMENT = "deployment/kagent-apply -n agent-team"


def _commands(title: str, level: int = 2) -> list[str]:
    """Return the `sh` blocks of one section of the guide."""
    section = sections(read_page("docs/guides/trial.md"), level)[title]
    return [block.text for block in code_blocks(section, "sh")]


def _listening_hosts() -> set[str]:
    """Return the addresses on which the Pod listens, in the notation of /proc/net/tcp."""
    table = shell(f"kubectl exec {_DEPLOYMENT} -- sh -c 'cat /proc/net/tcp*'")
    rows = [line.split() for line in table.splitlines()]
    return {row[1].partition(":")[0] for row in rows if row[3] == "0A"}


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
    assert {host[-8:] for host in _listening_hosts()} == {"0100007F"}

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
    """Give the Pod what a real cluster and a real Substrate would provide."""
    apply(core_object("Secret", "agent-team", "substrate", stringData=credentials))
    volume = {"name": "substrate", "projected": {"sources": [{"secret": {"name": "substrate"}}]}}
    pod = {"hostAliases": HOST_ALIASES, "volumes": [volume]}
    shell(f"kubectl patch {_DEPLOYMENT} --patch '{json.dumps({'spec': {'template': {'spec': pod}}})}'")


@pytest.mark.usefixtures("fakes")
def test_guide_with_substrate(
    credentials: dict[str, str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("kustomize", "examples/substrate"):
        shutil.copytree(REPOSITORY / name, tmp_path / name)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("OPENAI_API_KEY", "trial-key")
    # The replicas of other tests would prepare the agent in this server's place.
    shell("kubectl delete namespace agent-team kagent --ignore-not-found")
    apply(WORKER_POOLS)

    _build, pin, deploy = _commands("Start the server", 3)
    with serving_registry(tmp_path, tmp_path / "registry") as registry:
        for name in ("kagent-render.yaml", "runtime.yaml"):
            edit(Path("examples/substrate/agents", name), "localhost:5001", registry.host)
        digest = _push_runtime(registry)
        shell(pin)
    *create, wait = deploy.splitlines()
    shell("\n".join(create))
    assert digest in shell("kubectl get preparedactortemplates -n agent-team --output yaml")
    _replace_dns_and_certificates(credentials)
    shell(wait)

    # The patch has replaced the server's Pod, and the old one would never become ready.
    wait_until(
        lambda: len(shell("kubectl get pods -n agent-team -o name").split()),
        lambda seen: seen == 1,
        interval=1,
    )
    wait_for_pods, doctor = _commands("Test Substrate", 3)
    shell(wait_for_pods)
    report = shell(doctor)
    assert "✓ worker pools" in report
    assert "✓ exercise" in report
    # Only the fake Substrate has this key, so the agent did not run in the server's Pod.
    (talk,) = _commands("Talk to the sandboxed agent", 3)
    assert shell(talk).splitlines()[-1] == "Bearer actor-key: Hello"
    assert {host[-8:] for host in _listening_hosts()} == {"0100007F"}

    shell("kubectl delete workerpools --all -n agent-team")
    assert "✗ worker pools" in shell(f"! {doctor}")
