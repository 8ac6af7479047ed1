"""Test a server whose Git repository, Substrate and Kubernetes API are all remote."""

from __future__ import annotations

import signal
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.apply.backends.substrate.fake_control import FakeControl
from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.backends.substrate.fake_v1alpha1 import V1Alpha1Control
from tests.apply.backends.substrate.serving import serve
from tests.apply.cli.real_server import AGENT, V1_EXAMPLE, V1ALPHA1_EXAMPLE, ServerProcess, running, wait_for
from tests.apply.cli.test_substrates import certificates, is_serving, run_lifecycle
from tests.apply.controller.api_server import RestartableApiServer
from tests.apply.controller.objects import NAMESPACE
from tests.apply.e2e.agents import without
from tests.apply.revisions.harness import Upstream, directory
from tests.artifacts.git.backend import git_backend
from tests.cluster.definitions import shipped_crds, upstream
from tests.running import tree
from tests.servers import serving

pytestmark = pytest.mark.server

LOGIN = "reader:a-password-of-the-user"


@dataclass(frozen=True)
class Remotes:
    """The remote services, and the flags that connect to them."""

    repository: Upstream
    control: FakeControl
    cluster: RestartableApiServer
    settings: tuple[str, ...]
    peers: list[str]


@contextmanager
def _start_remotes(root: Path, control: FakeControl, target: str) -> Iterator[Remotes]:
    repository = Upstream.make(root / "served" / "agents")
    credentials, files = certificates(root)
    with (
        serving(git_backend(root / "served", login=LOGIN)) as git,
        serve(control, credentials) as (substrate, port),
        RestartableApiServer() as cluster,
    ):
        for definition in (*shipped_crds("v1alpha2"), upstream("ate.dev_actortemplates")):
            cluster.define(definition)
        settings = (
            *("--repo", f"{git.url}/agents", "--ref", "main", "--poll", "3600"),
            *("--substrate", f"dns:///localhost:{port}", "--target", target, *files),
            *("--cluster", "--kubeconfig", str(cluster.kubeconfig), "--cluster-grace", "1"),
            *("--cluster-lease", f"{NAMESPACE}/kagent-apply"),
        )
        yield Remotes(repository, control, cluster, settings, substrate.peers)


def _login(home: Path) -> None:
    """Configure a Git credential helper in the server's home directory."""
    home.mkdir()
    user, _, password = LOGIN.partition(":")
    helper = f"!printf 'username={user}\\npassword={password}\\n'"
    (home / ".gitconfig").write_text(f'[credential]\n\thelper = "{helper}"\n')


def _templates(files: dict[str, bytes], name: str) -> dict[str, Any]:
    """Return an agent's ActorTemplates by name."""
    paths = [path for path in files if path.startswith(f"{directory(name)}/actortemplates/")]
    found = [yaml.load(files[path], yaml.CSafeLoader) for path in paths]
    return {template["metadata"]["name"]: template for template in found}


def _conditions(remotes: Remotes, value: dict[str, Any]) -> list[str]:
    """Return the statuses of an AgentTemplate's conditions."""
    pairs = remotes.cluster.get("agenttemplates", value).get("status", {}).get("harnesses", [])
    return [condition["status"] for pair in pairs for condition in pair["conditions"]]


def _run_scenario(server: ServerProcess, remotes: Remotes, files: dict[str, bytes]) -> None:
    """Run an instance's lifecycle, check its agent's status, and remove another agent."""
    agent = yaml.safe_load(files["agents/incident-coordinator.yaml"])
    remotes.cluster.post("agenttemplates", agent)
    wait_for(lambda: is_serving(server))
    run_lifecycle(server)
    wait_for(lambda: _conditions(remotes, agent) == ["True"] * 4)
    kept = server.reply("create", *AGENT, "--request-id", "kept")["agentInstance"]
    remotes.repository.commit(without(files, "reviewer"))
    server.process.send_signal(signal.SIGHUP)
    wait_for(lambda: "incident-reviewer" not in server.pairs())
    assert server.reply("get", "-n", NAMESPACE, kept["id"])["agentInstance"]["state"].endswith("READY")


def _stop(server: ServerProcess, remotes: Remotes) -> None:
    """Stop the server. Check that it released its Lease, used mutual TLS and logged no secret."""
    assert server.end(signal.SIGTERM) == 0
    lease = {
        "apiVersion": "coordination.k8s.io/v1",
        "metadata": {"namespace": NAMESPACE, "name": "kagent-apply"},
    }
    assert not remotes.cluster.get("leases", lease)["spec"].get("holderIdentity")
    assert set(remotes.peers) == {"apply.example"}
    assert LOGIN.partition(":")[2] not in server.log_text
    assert "Traceback" not in server.log_text
    assert "cannot read" not in server.log_text


def test_templates_as_kubernetes_objects(tmp_path: Path) -> None:
    files = tree(V1ALPHA1_EXAMPLE)
    _login(tmp_path / "run")
    with _start_remotes(tmp_path, V1Alpha1Control(), "ate.dev/v1alpha1") as remotes:
        remotes.repository.commit(files)
        reviewer = _templates(files, "reviewer")
        for templates in (_templates(files, "coordinator"), reviewer):
            for template in templates.values():
                remotes.cluster.post("actortemplates", template)
                remotes.cluster.apply_status("actortemplates", template, {"phase": "Ready"}, "substrate")
        with running(tmp_path / "run", *remotes.settings) as server:
            _run_scenario(server, remotes, files)
            exists = remotes.cluster.exists
            wait_for(lambda: not any(exists("actortemplates", found) for found in reviewer.values()))
            coordinator = _templates(files, "coordinator").values()
            assert all(exists("actortemplates", found) for found in coordinator)
            _stop(server, remotes)


def test_templates_stored_in_substrate(tmp_path: Path) -> None:
    files = tree(V1_EXAMPLE)
    _login(tmp_path / "run")
    control = V1Control()
    with _start_remotes(tmp_path, control, "ateapi/v1") as remotes:
        remotes.repository.commit(files)
        with running(tmp_path / "run", *remotes.settings) as server:
            _run_scenario(server, remotes, files)
            wait_for(
                lambda: (
                    not _templates(files, "reviewer").keys() & {name for _, name in list(control.templates)}
                )
            )
            assert _templates(files, "coordinator").keys() <= {name for _, name in list(control.templates)}
            assert len(control.actors) == 2  # These belong to the remaining instance.
            _stop(server, remotes)
