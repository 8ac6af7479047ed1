"""What a team does with `examples/cluster`, told once for every tool that syncs it."""

from __future__ import annotations

import contextlib
import shutil
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import yaml

from kagent_apply import Client, RequestError
from tests.apply.cli.real_server import ServerProcess, running
from tests.git_repositories import commit_files, git
from tests.gitops.cluster import EXAMPLE, Cluster
from tests.render.team import append, edit
from tests.running import run

_REVISIONS = "/apis/render.kagent.dev/v1alpha1/namespaces/agent-team/preparedrevisions"
_OLD_HOST = "old.example.com"
_CREDENTIAL = f"""\
  env:
  - name: PARCELS_TOKEN
    credentialRef: {{name: parcels, key: token, url: "https://{_OLD_HOST}", header: X-Token}}
"""
_COURIER = """\
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: agent-team, name: courier, labels: {example.com/runtime: python}}
spec:
  modelConfig: {name: default-model}
  systemPrompt: You track parcels.
  harnesses: {include: [{name: runtime}]}
"""


def create_repository(directory: Path) -> Path:
    """Commit the example's project with a second agent, and with an image that is no placeholder."""
    project = shutil.copytree(EXAMPLE / "agents", directory / "agents")
    edit(project / "runtime.yaml", "0" * 64, "ab" * 32)
    append(project / "runtime.yaml", _CREDENTIAL)
    (project / "courier.yaml").write_text(_COURIER)
    render_and_commit(directory, "--strict")
    return directory


def render_and_commit(repository: Path, *flags: str) -> None:
    result = run("render", "agents", *flags, cwd=repository)
    assert result.status == 0, result.err
    commit_files(repository, {})


@contextlib.contextmanager
def serve(cluster: Cluster, directory: Path) -> Iterator[ServerProcess]:
    """Run `kagent-apply serve --cluster`, with agents that repeat each message."""
    flags = ("--cluster", "--kubeconfig", str(cluster.kubeconfig), "--poll", "1", "--echo")
    with running(directory, *flags) as server:
        server.until("loaded the applied revisions")
        yield server


class Story:
    """Changes a repository, and checks after each change what the cluster runs.

    Args:
        sync: Waits until the GitOps tool reports the repository's last commit as applied and healthy.
        notice_drift: Makes the tool compare the cluster with Git, if it does not watch the cluster.
    """

    def __init__(
        self,
        cluster: Cluster,
        repository: Path,
        server: ServerProcess,
        sync: Callable[[], None],
        notice_drift: Callable[[], None] = lambda: None,
    ) -> None:
        self._cluster = cluster
        self._repository = repository
        self._project = repository / "agents"
        self._server = server
        self._sync = sync
        self._notice_drift = notice_drift

    def tell(self) -> None:
        self._sync()
        self._talk_to("assistant")
        with self._creating_instances("assistant"):
            self._edit_prompt()
            self._remove_egress_host()
            self._repair_hand_edits()
            self._remove_agent()
            self._revert_removal()

    def _edit_prompt(self) -> None:
        before = self._committed("assistant")["revision"]
        edit(self._project / "assistant.yaml", "You answer", "You briefly answer")
        self._deploy()
        assert self._talk_to("assistant") != before

    def _remove_egress_host(self) -> None:
        """Change only the lock. No ActorTemplate changes, so nothing else makes the tool sync."""
        assert _OLD_HOST in str(self._applied("courier"))
        edit(self._project / "runtime.yaml", _OLD_HOST, "new.example.com")
        self._deploy()
        assert "actortemplates" not in git(self._repository, "show", "--name-only")
        assert _OLD_HOST not in str(self._applied("courier"))
        self._talk_to("courier")

    def _repair_hand_edits(self) -> None:
        committed = self._committed("assistant")
        for change in ({"revision": "sha256:" + "0" * 64}, {"addedByHand": True}):
            patched = self._cluster.request(
                "PATCH", f"{_REVISIONS}/assistant-runtime", {"spec": change}, "application/merge-patch+json"
            )
            assert patched.value["spec"] != committed
            self._notice_drift()
            self._cluster.wait_for(lambda: self._applied("assistant"), lambda spec: spec == committed)
            self._sync()

    def _remove_agent(self) -> None:
        instance = self._create("courier")["id"]
        (self._project / "courier.yaml").unlink()
        self._deploy()
        assert self._applied("courier") is None
        self._cluster.wait_for(self._server.pairs, lambda agents: "courier" not in agents)
        assert self._server.call("create", "--namespace=agent-team", "courier").status != 0
        assert "still here" in self._server.call("send", instance, "still here").out

    def _revert_removal(self) -> None:
        git(self._repository, "revert", "--no-edit", "HEAD")
        self._sync()
        self._talk_to("courier")

    def _deploy(self) -> None:
        render_and_commit(self._repository)
        self._sync()

    def _talk_to(self, agent: str) -> str:
        """Check that a new instance has the committed revision and replies. Return that revision."""
        committed = self._committed(agent)
        assert self._applied(agent) == committed
        instance = self._create(agent)
        assert instance["preparedRevision"] == committed["revision"]
        assert "hello" in self._server.call("send", instance["id"], "hello").out
        return str(committed["revision"])

    def _create(self, agent: str) -> Any:
        return self._server.reply("create", "--namespace=agent-team", agent)["agentInstance"]

    def _committed(self, agent: str) -> Any:
        lock = self._project / "rendered/agent-team/runtime" / agent / "revision.lock.yaml"
        return yaml.safe_load(lock.read_text())["spec"]

    def _applied(self, agent: str) -> Any:
        return self._cluster.request("GET", f"{_REVISIONS}/{agent}-runtime").value.get("spec")

    @contextlib.contextmanager
    def _creating_instances(self, agent: str) -> Iterator[None]:
        """Keep creating instances in the background, without retries. None may fail."""
        is_over = threading.Event()

        def fail(error: RequestError) -> None:
            raise error

        def create_until_over() -> None:
            with Client(self._server.address) as client:
                while not is_over.wait(0.2):
                    client.create("agent-team", harness="runtime", template=agent, on_retry=fail)

        with ThreadPoolExecutor(1) as pool:
            creating = pool.submit(create_until_over)
            try:
                yield
            finally:
                is_over.set()
            creating.result()
