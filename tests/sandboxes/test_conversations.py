"""Hold conversations through the real server, with agents that are restored from memory snapshots."""

from __future__ import annotations

import secrets
import shutil
import subprocess
from contextlib import ExitStack
from pathlib import Path
from urllib.parse import urlsplit

import pytest
import trustme

from kagent_local.conformance.mcp_server import serving_mcp
from kagent_local.conformance.model import Call, ModelRequest, Reply, scripted_model
from kagent_runtime.protocol import USER_KEY
from kagent_runtime.providers.access import PLACEHOLDER
from tests.acceptance.project import REVIEWER, Project
from tests.apply.agents.harness import agent, commit_agents, manifest
from tests.apply.revisions.harness import NAMESPACE, Upstream
from tests.apply.shipped import CALLER
from tests.render.team import append
from tests.running import run, tree
from tests.sandboxes.cluster import MODEL_KEY, Cluster, run_cluster
from tests.sandboxes.gvisor import ENGINES
from tests.sandboxes.network import HTTPS, Outside
from tests.servers import serving
from tests.support import REPOSITORY

pytestmark = pytest.mark.server

_LONG_PROMPT = "".join(f"Rule {number:05}: prüfe.\n" for number in range(10_000)) + "That is all."  # 200 KB
_GIT_TOKEN = secrets.token_hex(16)
_HARNESS_VARIABLES = """\
  env:
  - name: GIT_TOKEN
    credentialRef: {name: git, key: token, url: "https://git.test", header: Authorization, prefix: "Bearer "}
  - name: OPENAI_API_KEY
    credentialRef: {name: model-credentials, key: token}
"""
_OTHER_MODEL = """\
---
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata: {namespace: agent-team, name: elsewhere}
spec: {provider: OpenAI, model: m, openAI: {baseUrl: "https://third-party.test/v1"}}
"""

_TRY_EXITS = """
import http.client, os, socket
def get(host, **headers):
    connection = http.client.HTTPSConnection(host)
    connection.request("GET", "/", headers=headers)
    return connection.getresponse().status
print(os.environ["GIT_TOKEN"])
for host in "git.test", "forbidden.test":
    print(get(host, Authorization=os.environ["GIT_TOKEN"]))
for address in "127.0.0.1", socket.gethostbyname("forbidden.test"):
    print("closed" if socket.socket().connect_ex((address, {port})) else "open")
"""


def _is_in_snapshots(cluster: Cluster, text: str) -> bool:
    """Search the memory and the files of every snapshot, none of which is compressed."""
    status = subprocess.call(["grep", "-rqF", text, cluster.workers.directory], env={"LC_ALL": "C"})
    assert status in (0, 1)
    return status == 0


def _assert_only_golden_snapshots_booted(cluster: Cluster) -> None:
    assert len(cluster.workers.cold_starts) == len(cluster.workers.control.templates)


def _repeat_conversation(request: ModelRequest) -> Reply:
    if request.prompt == "delete" and not request.results:
        return Call(next(name for name in request.tools if name.endswith("delete")))
    return " ".join(request.texts("user"))


@pytest.mark.parametrize("engine", ENGINES)
def test_conversation_survives_pauses_a_new_ca_and_a_fork(engine: str, tmp_path: Path) -> None:
    with ExitStack() as stack:
        model = stack.enter_context(scripted_model(_repeat_conversation))
        mcp = stack.enter_context(serving_mcp(["delete"]))
        tool = {"mcp": {"server": {"kind": "RemoteMCPServer", "name": "tools"}, "requireApproval": True}}
        tools = manifest("RemoteMCPServer", "tools", description="", url="https://tools.test/mcp")
        tools["metadata"]["annotations"] = {"render.kagent.dev/send-user": "true"}
        assistant = agent("assistant", tool)
        assistant["spec"]["template"]["inline"]["systemPrompt"] = _LONG_PROMPT
        commit_agents(tmp_path, "https://model.test/v1", tools, assistant, variant=engine, env=[])
        outside = Outside()
        outside.services["model.test", HTTPS] = model.server_port
        outside.services["tools.test", HTTPS] = urlsplit(mcp.url).port or 0
        cluster = stack.enter_context(run_cluster(tmp_path, outside))

        original = cluster.client.start("assistant").instance_id
        assert cluster.ask(original, "one").endswith("one")
        assert MODEL_KEY in str(model.requests[-1].headers)
        assert _LONG_PROMPT in model.requests[-1].system
        checkpoint = cluster.client.create_checkpoint(NAMESPACE, original)

        waiting = cluster.client.send(NAMESPACE, original, "delete")
        cluster.pause(original)
        assert (mcp.called, cluster.workers.running) == ([], {})
        outside.authority = trustme.CA()
        assert cluster.ask(original, "approve", waiting.id).endswith("one delete")
        assert mcp.called == ["delete"]
        assert mcp.calls[0].meta[USER_KEY] == {"subject": CALLER}

        fork = cluster.client.fork(NAMESPACE, checkpoint.id).id
        assert cluster.ask(fork, "two").endswith("one two")
        cluster.ask(fork, "approve", cluster.client.send(NAMESPACE, fork, "delete").id)
        assert mcp.calls[1].meta[USER_KEY] == {"subject": CALLER}

        cluster.pause(original)
        cluster.pause(fork)
        _assert_only_golden_snapshots_booted(cluster)
        assert _is_in_snapshots(cluster, PLACEHOLDER)
        assert not _is_in_snapshots(cluster, MODEL_KEY)
        assert MODEL_KEY not in str(mcp.headers)


def _investigate(request: ModelRequest) -> Reply:
    if "reviewer" not in request.tools:
        return f"{request.system.split()[0]} in turn {len(request.texts('user'))}."
    if request.results:
        return " ".join(request.results)
    task = {"task": request.prompt}
    return [Call("researcher", task), Call("reviewer", task), Call("load_skill", {"name": "code-review"})]


def test_incident_example_runs_and_has_no_other_exit(tmp_path: Path) -> None:
    source = shutil.copytree(REPOSITORY / "examples/incident", tmp_path / "source")
    append(source / "agents/python-runtime.yaml", _HARNESS_VARIABLES)
    append(source / "agents/default-model.yaml", _OTHER_MODEL)
    Project(source).edit(REVIEWER, "spec.modelConfig.name", "elsewhere")
    done = run("render", "--offline", ".", cwd=source)
    assert done.status == 0, done.err
    Upstream.make(tmp_path / "repo").commit(tree(source))
    with ExitStack() as stack:
        model = stack.enter_context(scripted_model(_investigate))
        other = stack.enter_context(serving(lambda request: request.reply()))
        outside = Outside()
        outside.services["api.openai.com", HTTPS] = model.server_port
        third_party = stack.enter_context(scripted_model(_investigate))
        outside.services["third-party.test", HTTPS] = third_party.server_port
        outside.services["git.test", HTTPS] = outside.services["forbidden.test", HTTPS] = other.server_port
        outside.secrets["git/token"] = _GIT_TOKEN
        cluster = stack.enter_context(run_cluster(tmp_path, outside))

        instance = cluster.client.start("incident-coordinator").instance_id
        reply = cluster.ask(instance, "Why is the shop down?")
        for result in ("Investigate in turn 1.", "Review in turn 1.", "name: code-review"):
            assert result in reply
        assert len(cluster.workers.running) == 2  # The Dedicated reviewer has a sandbox of its own.
        cluster.pause(instance)
        assert "Review in turn 2." in cluster.ask(instance, "Are you sure?")
        # The Harness's key reaches OpenAI, but not the reviewer's model, which is at another origin.
        assert {MODEL_KEY in str(request.headers) for request in model.requests} == {True}
        assert {MODEL_KEY in str(request.headers) for request in third_party.requests} == {False}

        sandbox = cluster.workers.running[f"ai-{instance}"]
        attempts = sandbox.run_python(_TRY_EXITS.format(port=other.server_port))
        assert attempts.split() == [PLACEHOLDER, "200", "403", "closed", "closed"]
        assert [request.headers["Authorization"] for request in other.requests] == [f"Bearer {_GIT_TOKEN}"]

        cluster.pause(instance)
        _assert_only_golden_snapshots_booted(cluster)
        assert not _is_in_snapshots(cluster, MODEL_KEY)
        assert not _is_in_snapshots(cluster, _GIT_TOKEN)
