"""Run each command and RPC at a usual size and at ten times that size. None may grow faster than its input.

The commands of `kagent-apply` call a real server, whose CPU time counts too, so they also time its RPCs.
The A2A methods are called over HTTP too, because no command uses some of them.
"""

from __future__ import annotations

import shlex
import signal
import subprocess
import sys
import threading
import uuid
from collections.abc import Iterator
from pathlib import Path

import httpx

from bench.growth.results import Ratio, Result, Size, ratio_result
from bench.installation import CURRENT
from bench.measure import read_cpu_seconds, run, wait
from bench.repository import FIRST_AGENT, Repository, commit_agents, write_agents
from kagent_apply.client import Client
from kagent_local.conformance.model import ModelRequest, scripted_model
from tests.apply.cli.real_server import TIMEOUT, running
from tests.apply.shipped import ShippedSettings, read_http_url
from tests.git_repositories import commit_all, git
from tests.local.cli import stdio_server

MARGIN = 1.5
"""Each command is timed only once, so a cost that is proportional to the input needs room for noise."""

RENDER_COMMANDS = (
    "render --offline",
    "check --offline",
    "verify --offline",
    "generate",
    "commit --offline --branch output",
    "show --offline",
    "graph --offline",
    "schema",
    "completion bash",
    "add-skill ./skills/new agent-00000",
    "diff --offline HEAD~1",
    "diff --offline HEAD~1 -o markdown",
    "init",
)
APPLY_COMMANDS = (
    "revisions",
    "create {agent}",
    "list",
    "get {instance}",
    "tasks {instance}",
    "transcript {instance}",
    "transcript {instance} -o json",
    "transcript {instance} -o yaml",
    "send {instance} Hello.",
    "chat {instance}",
    "approvals",
    "suspend {instance}",
    "resume {instance}",
    "update {instance}",
    "checkpoint create {instance}",
    "checkpoint list",
    "checkpoint get {checkpoint}",
    "fork {checkpoint}",
    "checkpoint delete {checkpoint}",
    "delete {instance}",
    "stop {namespace}/{agent}",
    "stop {namespace}/{agent} --undo",
    "transcript --owner {owner} -o json",
    "erase --owner {owner}",
)
"""Each command runs once, in this order, and leaves its changes for the next."""
TOOLS_COMMANDS = ("tools pin", "tools check")
HTTP_REQUESTS = {
    "GET /extendedAgentCard": 200,
    "GET /tasks": 200,
    "GET /tasks/{task}": 200,
    "GET /tasks/{task}:subscribe": 200,
    "POST /tasks/{task}:cancel": 400,  # This task has finished. `_time_runtime` cancels one that has not.
    "POST /message:send": 200,
    "POST /message:stream": 200,
}
"""The expected status of each request."""

STAGED_COMMANDS = ("upgrade", "watch", "serve", "run", "logs", "doctor", "defaults")
"""These need more than a command line, such as a model or an outdated pin. The functions below set it up."""

NOT_TIMED = {"conformance": "tests a runtime with fixed inputs, and reads nothing of a project"}

_NAMESPACE, _HARNESS, _TEMPLATE = FIRST_AGENT
_MESSAGE = "The deployment is healthy, and all of its pods are ready.\n" * 700  # About 40 KB.
_REQUESTS = 10
_SKILL = "---\nname: new\ndescription: Sorts parcels.\n---\nSort them.\n"
_PINNED_SKILL = """\
      skills:
      - name: new
        source:
          git:
            url: https://git.example.com/agents.git
            commit: {commit} # main
          path: skills/new
"""
_MCP_SERVER = f"""\
apiVersion: api.kagent.dev/v1alpha3
kind: RemoteMCPServer
metadata: {{namespace: {_NAMESPACE}, name: cluster}}
spec: {{description: The cluster's tools., url: "https://mcp.example.com/mcp"}}
---
apiVersion: api.kagent.dev/v1alpha3
kind: Agent
metadata: {{namespace: {_NAMESPACE}, name: operator}}
spec:
  harnessRef: {{name: {_HARNESS}}}
  template:
    inline:
      modelConfig: {{name: default-model}}
      systemPrompt: Operate the cluster.
      tools: [{{mcp: {{server: {{kind: RemoteMCPServer, name: cluster}}}}}}]
"""


def commands(directory: Path, size: Size) -> Iterator[Result]:
    """Compare each command's CPU time among many and few agents, tools, instances, tasks and checkpoints."""
    usual = max(1, size.templates // 50)
    small, large = (_measure(directory / str(count), count) for count in (usual, usual * size.factor))
    for command, seconds in small.items():
        ratio = Ratio(large[command] / seconds, seconds)
        yield ratio_result(
            f"{command}, size {usual * size.factor}", ratio, size.factor * MARGIN, f"size {usual}"
        )


def _measure(directory: Path, count: int) -> dict[str, float]:
    repository = Repository(directory)
    commit_agents(repository, count, with_skills=True)
    seconds = dict(_time_service(directory, count))
    seconds |= _time_runtime(repository)
    seconds |= _time_watch(repository)
    seconds |= _time_renderer(repository)
    seconds |= _time_tools(repository, count)
    seconds |= _time_upgrade(Repository(directory / "pinned"), count)
    return seconds


def _time_renderer(repository: Repository) -> Iterator[tuple[str, float]]:
    repository.write({"skills/new/SKILL.md": _SKILL})
    for command in RENDER_COMMANDS:
        if command.startswith("add-skill"):  # It cannot edit a list in JSON's style, so remove the skills.
            write_agents(repository, 1)
        if command == "init":  # It then has to find the existing agents.
            (repository.root / "kagent-render.yaml").unlink()
        yield f"kagent-render {command}", repository.run(*command.split()).cpu_seconds


def _time_watch(repository: Repository) -> Iterator[tuple[str, float]]:
    """Time `watch` from its start until it has rendered one edit."""
    command = (CURRENT.kagent_render, "watch", "--offline", "--no-cache", repository.root)
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
        _read_until(process, b"watching for changes")
        manifest = repository.root / _NAMESPACE / f"{_TEMPLATE}.yaml"
        manifest.write_text(manifest.read_text().replace("Never touch", "Never change"))
        _read_until(process, b"wrote")
        process.terminate()
        yield "kagent-render watch", wait(process)
    repository.commit()


def _read_until(process: subprocess.Popen[bytes], words: bytes) -> None:
    assert process.stdout is not None
    if not any(words in line for line in process.stdout):
        raise RuntimeError(f"{process.args!r} ended before it printed {words!r}")


def _time_upgrade(repository: Repository, count: int) -> Iterator[tuple[str, float]]:
    """Move each agent's pin of a skill. The commits are in the same repository, so nothing is downloaded."""
    write_agents(repository, count)
    repository.write({"skills/new/SKILL.md": _SKILL})
    skills = _PINNED_SKILL.format(commit=commit_all(repository.root))
    for manifest in repository.root.glob("team-*/agent-*.yaml"):
        manifest.write_text(manifest.read_text() + skills)
    repository.run("render", "--offline")
    repository.write({"skills/new/SKILL.md": _SKILL + "Weigh them first.\n"})
    repository.commit()
    yield "kagent-render upgrade", repository.run("upgrade", "new").cpu_seconds
    if not git(repository.root, "status", "--porcelain"):
        raise RuntimeError("`upgrade` moved no pin")


def _time_tools(repository: Repository, count: int) -> Iterator[tuple[str, float]]:
    repository.write({"tools.yaml": _MCP_SERVER})
    server = f"--mcp=cluster={shlex.join([sys.executable, stdio_server.__file__, str(count)])}"
    for command in TOOLS_COMMANDS:
        cost = run(CURRENT.kagent_apply, *command.split(), "cluster", server, directory=repository.root)
        yield f"kagent-apply {command}", cost.cpu_seconds


def _time_service(directory: Path, count: int) -> Iterator[tuple[str, float]]:
    shipped = ShippedSettings(directory, verbs=("*", "approve", "all-creators"))
    with (
        shipped.serve_on(_store(directory), "--repo=repository", "--echo") as server,
        shipped.client(server.address) as client,
        httpx.Client(
            trust_env=False, timeout=120, verify=shipped.ssl_context(), headers=shipped.headers
        ) as http,
    ):
        for _ in range(count):
            instance = client.create(_NAMESPACE, harness=_HARNESS, template=_TEMPLATE).id
            client.create_checkpoint(_NAMESPACE, instance)
        for _ in range(count):
            task = client.send(_NAMESPACE, instance, _MESSAGE).id
        checkpoint = client.create_checkpoint(_NAMESPACE, instance).id
        owner = client.get(_NAMESPACE, instance).creator
        pid, url = server.process.pid, f"{read_http_url(server)}/agents/{_NAMESPACE}/{instance}"
        for request, status in HTTP_REQUESTS.items():
            method, path = request.format(task=task).split()
            before = read_cpu_seconds(pid)
            for _ in range(_REQUESTS):
                _call(http, method, url + path, status)
            yield request, (read_cpu_seconds(pid) - before) / _REQUESTS
        for command in APPLY_COMMANDS:
            words = command.format(
                namespace=_NAMESPACE, agent=_TEMPLATE, instance=instance, checkpoint=checkpoint, owner=owner
            ).split()
            before = read_cpu_seconds(pid)
            cost = run(CURRENT.kagent_apply, *words, f"--server={server.address}", *server.client_flags)
            yield f"kagent-apply {command}", cost.cpu_seconds + read_cpu_seconds(pid) - before


def _time_runtime(repository: Repository) -> Iterator[tuple[str, float]]:
    """Time what needs a real runtime, on the database that `_time_service` has filled."""
    directory = repository.directory
    is_asked, may_answer = threading.Event(), threading.Event()

    def answer(_request: ModelRequest) -> str:
        is_asked.set()
        may_answer.wait()
        return "Done."

    with scripted_model(answer) as model:
        flags = ("--repo=repository", f"--store={_store(directory)}", f"--base-url={model.url}")
        with running(directory, *flags) as server, Client(server.address) as client:
            yield "kagent-apply serve, until it is ready", read_cpu_seconds(server.process.pid)
            instance = client.create(_NAMESPACE, harness=_HARNESS, template=_TEMPLATE).id
            task = next(client.stream(_NAMESPACE, instance, "Hello.")).task.id
            if not is_asked.wait(TIMEOUT):
                raise RuntimeError(f"the agent did not call its model: {server.log_text}")
            before = read_cpu_seconds(server.process.pid)
            client.cancel_task(_NAMESPACE, instance, task)
            yield "CancelTask of a running task", read_cpu_seconds(server.process.pid) - before
            may_answer.set()
            server.end(signal.SIGTERM)
        own_files = {f"XDG_{kind}_HOME": str(directory / kind) for kind in ("CACHE", "CONFIG", "STATE")}
        for name, *arguments in (
            ("logs", instance, "--state=state"),
            ("doctor", *flags),
            ("defaults", "--path=repository", f"--base-url={model.url}"),
            ("run", "--path=repository", f"{_NAMESPACE}/{_TEMPLATE}", "--message=Hello."),
        ):
            cost = run(CURRENT.kagent_apply, name, *arguments, directory=directory, environment=own_files)
            yield f"kagent-apply {name}", cost.cpu_seconds


def _store(directory: Path) -> str:
    return f"sqlite:///{directory}/store.sqlite"


def _call(http: httpx.Client, method: str, url: str, status: int) -> None:
    message = {"messageId": str(uuid.uuid4()), "role": "ROLE_USER", "parts": [{"text": "Hello."}]}
    body = {"message": message} if "/message:" in url else None
    # With this header, a subscription replays a task that has finished.
    response = http.request(method, url, json=body, headers={"x-kagent-after-event": "0"})
    if response.status_code != status:
        raise RuntimeError(f"`{method} {url}` answered {response.status_code}: {response.text}")
