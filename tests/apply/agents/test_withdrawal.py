"""Withdraw a tree of real agents on each engine, while its Dedicated sub-agent is at work."""

from __future__ import annotations

import threading
from pathlib import Path

import pytest

from kagent_apply import Settings, serve
from kagent_local.conformance.model import Call, ModelRequest, Reply, scripted_model
from kagent_runtime.protocol import MAY_RUN_KEY, read_failure
from tests.apply.agents.harness import TIMEOUT, binding, commit_agents, open_chat, template
from tests.apply.epochs import commit_epoch
from tests.apply.revisions.harness import NAMESPACE
from tests.polling import wait_until
from tests.support import long_cases

pytestmark = [pytest.mark.process, pytest.mark.usefixtures("forked_supervisors")]


@pytest.mark.parametrize("variant", ["python", *long_cases(["claude", "codex"])])
def test_tree_stops_and_continues_on_the_new_revision(tmp_path: Path, variant: str) -> None:
    working, release = threading.Event(), threading.Event()

    def answer(request: ModelRequest) -> Reply:
        if "the lead." in request.system and not request.results:
            (tool,) = (name for name in request.tools if name.endswith("worker"))
            return Call(tool, {"task": request.prompt})
        if request.prompt == "hold":
            working.set()
            release.wait(TIMEOUT)
        return "Done."

    with scripted_model(answer) as model:
        agents = template("lead", binding("worker", "worker")), template("worker")
        commit_agents(tmp_path, model.url, *agents, variant=variant)
        settings = Settings(
            repo=str(tmp_path / "repo"),
            listen="127.0.0.1:0",
            state=tmp_path / "state",
            secrets=tmp_path / "secrets.yaml",
            idle_timeout=0,
        )
        with serve(settings) as server, open_chat(server.address, "lead") as chat:
            chat.ask("pelican")
            task = chat.send("hold", wait=False)
            assert working.wait(TIMEOUT)
            commit_epoch(tmp_path, "lead", 1, "You are the", "Be careful as the")
            server.reload()
            wait_until(lambda: not chat.client.list_instances(NAMESPACE, active=True).agent_instances)
            release.set()
            task = chat.client.get_task(NAMESPACE, chat.id, task.id)
            failure = read_failure(task.status)
            assert failure is not None
            assert (failure.reason, MAY_RUN_KEY in task.metadata) == ("REVISION_WITHDRAWN", False)

            model.requests.clear()
            chat.ask("again")
            for name in ("lead", "worker"):
                request = next(sent for sent in model.requests if f"Be careful as the {name}." in sent.system)
                assert request.texts("user")[0] == "pelican"
