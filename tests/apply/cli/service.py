"""Run a service for tests of the commands that operators use."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from kagent_apply import Settings
from kagent_apply.server.components import Components
from tests.apply.cli.calling import call
from tests.apply.e2e import agents, composition
from tests.apply.revisions.harness import NAMESPACE, Upstream, agent, edition, revision
from tests.polling import wait_until
from tests.ports import free_port
from tests.running import Run

POLICY = """{apiVersion: apply.kagent.dev/v1alpha1, kind: AccessPolicy, spec: {rules: [
  {subjects: ["*"], namespaces: ["*"], verbs: ["*"]},
  {subjects: [operator], namespaces: ["*"], verbs: [all-creators]}]}}"""


@dataclass(frozen=True)
class Service:
    """A server with the callers `owner`, `other` and `operator`."""

    directory: Path
    upstream: Upstream
    components: Components
    port: int
    probes: str

    def call(self, caller: str, *args: str) -> Run:
        token = str(self.directory / caller)
        return call(*args, "-n", NAMESPACE, "--server", f"127.0.0.1:{self.port}", "--token-file", token)

    def create(self, name: str) -> str:
        return str(self.call("owner", "create", f"incident-{name}", "-o", "json").json["agentInstance"]["id"])

    def revision(self, instance: str) -> str:
        return str(
            self.call("owner", "get", instance, "-o", "json").json["agentInstance"]["preparedRevision"]
        )

    def deploy_second_edition_without_the_reviewer(self) -> None:
        self.upstream.commit(agents.without(edition(2), "reviewer"))
        self.components.reload()
        wanted = {agent(name): revision(name, edition(2)) for name in ("coordinator", "researcher")}
        wait_until(
            lambda: {pair.agent: pair.serving for pair in self.components.dependencies.revisions.pairs()},
            lambda seen: seen == wanted,
        )


@contextmanager
def serving(directory: Path, **given: Any) -> Iterator[Service]:
    tokens = [{"subject": name, "token": name.ljust(40, "7")} for name in ("owner", "other", "operator")]
    listed = {"apiVersion": "apply.kagent.dev/v1alpha1", "kind": "TokenList", "spec": {"tokens": tokens}}
    files = {entry["subject"]: entry["token"] for entry in tokens} | {
        "tokens": json.dumps(listed),
        "policy": POLICY,
    }
    for name, text in files.items():
        (directory / name).touch(0o600)
        (directory / name).write_text(text)
    upstream, probes = agents.upstream(directory / "repository"), f"127.0.0.1:{free_port()}"
    settings = Settings(
        repo=str(upstream.directory),
        ref="main",
        echo=True,
        listen="127.0.0.1:0",
        metrics_listen=probes,
        tokens=directory / "tokens",
        policy=directory / "policy",
        audit=directory / "audit",
        **given,
    )
    with composition.run_in_process(settings, directory / "state") as (server, components):
        yield Service(directory, upstream, components, server.port, probes)
