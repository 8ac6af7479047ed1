"""Run the proposal's example with the real runtime and a scripted model."""

from __future__ import annotations

import os
import re
import signal
import ssl
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
import trustme
import yaml

from kagent_local.conformance.model import Call, ModelRequest, Reply, scripted_model
from tests.acceptance.project import (
    COORDINATOR,
    HARNESS,
    MODEL,
    NAMESPACE,
    PROPOSAL_API,
    RESEARCHER,
    Project,
    bind,
)
from tests.apply.cli.real_server import AGENT, commit, running
from tests.apply.cli.substrates import is_serving
from tests.polling import wait_until

pytestmark = pytest.mark.process


def delegate(request: ModelRequest) -> Reply:
    """Treat `tool>task` as an order to call that tool, and answer a task with all tasks so far."""
    tool, _, task = request.prompt.partition(">")
    if request.results:
        return request.results[0]
    return Call(tool, {"task": task}) if task else "+".join(request.texts("user"))


def write_secret(directory: Path, **values: str) -> str:
    path = directory / "secrets.yaml"
    path.write_text(yaml.safe_dump({"kind": "Secret", "metadata": {"name": "llm"}, "stringData": values}))
    return f"--secrets={path}"


def run_agent(project: Project, *flags: str, **variables: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "kagent_apply.cli.main", "run", COORDINATOR, *flags]
    return subprocess.run(
        command, cwd=project.root, env=os.environ | variables, capture_output=True, text=True, timeout=300
    )


def test_life_of_an_instance(project: Project, tmp_path: Path) -> None:
    def create(request_id: str) -> tuple[str, str]:
        created = server.reply("create", *AGENT, "--request-id", request_id)["agentInstance"]
        return created["id"], created["preparedRevision"]

    def say(instance: str, text: str) -> str:
        return server.call("send", instance, text).out.strip()

    def publish() -> None:
        project.render()
        commit(project.root)

    unused = {"name": "absent", "key": "token", "url": "https://git.example.com", "header": "X-Token"}
    flags = ("--repo", str(project.root), "--poll", "1", write_secret(tmp_path, token="tulip"))
    with scripted_model(delegate) as model:
        origin = model.origin.replace("127.0.0.1", "localhost")
        key = {"name": "OPENAI_API_KEY", "credentialRef": {"name": "llm", "key": "token", "url": origin}}
        project.edit(HARNESS, "spec.env", [key, {"name": "GIT_TOKEN", "credentialRef": unused}])
        project.use_engine("python", origin)
        publish()
        with running(tmp_path / "run", *flags) as server:
            wait_until(lambda: is_serving(server))
            instance, revision = create("first")
            assert create("first") == (instance, revision)
            # The whole tree is one instance, which has the labels of its root.
            for purpose, count in (("incident", 1), ("other", 0)):
                listed = server.reply("list", "-n", NAMESPACE, "-l", f"example.com/purpose={purpose}")
                assert len(listed.get("agentInstances", [])) == count

            # Each sub-agent sees only its task, and the Dedicated one remembers earlier tasks.
            assert say(instance, "researcher>look") == "look"
            assert say(instance, "reviewer>one") == "one"
            checkpoint = server.reply("checkpoint", "create", instance)["checkpoint"]["id"]
            server.reply("suspend", instance)
            server.reply("resume", instance)
            assert say(instance, "reviewer>two") == "one+two"
            fork = server.reply("fork", checkpoint)["agentInstance"]["id"]
            assert say(fork, "reviewer>three") == "one+three"

            # Neither editing nor deleting the sources affects an existing instance.
            project.edit(COORDINATOR, "spec.systemPrompt", "Edited.")
            publish()
            wait_until(lambda: server.pairs()[COORDINATOR]["serving"], lambda seen: seen != revision)
            assert create("second")[1] == project.lock()["revision"]
            (project.root / f"agents/{COORDINATOR}.yaml").unlink()
            publish()
            wait_until(lambda: server.pairs(), lambda seen: COORDINATOR not in seen)
            assert say(instance, "reviewer>four") == "one+two+four"
            assert server.end(signal.SIGTERM) == 0

    assert {request.headers["authorization"] for request in model.requests} == {"Bearer tulip"}
    shown = str([request.body for request in model.requests])
    assert [text for text in ("Edited.", "tulip", "127.0.0.1", "localhost") if text in shown] == []


@pytest.mark.parametrize("engine", ["python", "claude", "codex"])
def test_long_prompts_reach_a_model_at_an_ip_address(project: Project, engine: str) -> None:
    prompts = {
        name: " ".join(f'Rule {number}: say "ja" for $5 to 猫.' for number in numbers)
        for name, numbers in ((COORDINATOR, range(4000)), (RESEARCHER, range(4000, 5500)))
    }
    for name, prompt in prompts.items():
        project.edit(name, "spec.systemPrompt", prompt)
    with scripted_model(delegate) as model:
        project.use_engine(engine, model.origin)
        assert project.refuse()["reason"] == "EgressUnsupported"
        result = run_agent(project, "-m", "researcher>look")
    assert (result.returncode, result.stdout) == (0, "look\n"), result.stderr
    assert "not on Substrate" in " ".join(result.stderr.split())
    for prompt in prompts.values():
        assert any(prompt in request.system for request in model.requests)


@pytest.mark.parametrize("engine", ["python", "claude", "codex"])
def test_two_helpers_of_one_name_stay_apart_and_get_no_key(
    project: Project, engine: str, tmp_path: Path
) -> None:
    def ask_everyone(request: ModelRequest) -> Reply:
        name = re.findall(r"I am (\w+)", request.system)[0]
        helpers = [tool for tool in ("writer", "coder", "reviewer") if tool in request.tools]
        if helpers and not request.results:
            return [Call(helper, {"task": "Go."}) for helper in helpers]
        return f"{name}({' '.join(sorted(request.results))})"

    tools = {
        "lead": [bind("writer", "writer"), bind("coder", "coder")],
        "writer": [bind("reviewer", "editor", isolation="Dedicated")],
        "coder": [bind("reviewer", "auditor", isolation="Dedicated")],
        "editor": [],
        "auditor": [],
    }
    common = {"modelConfig": {"name": MODEL}, "harnesses": {"include": [{"name": HARNESS}]}}
    for name, bindings in tools.items():
        spec = {**common, "systemPrompt": f"I am {name}.", "tools": bindings}
        template = COORDINATOR if name == "lead" else name
        project.add(
            PROPOSAL_API, "AgentTemplate", template, labels={"example.com/runtime": "python"}, spec=spec
        )
    variable = "ANTHROPIC_API_KEY" if engine == "claude" else "OPENAI_API_KEY"
    project.edit(HARNESS, "spec.env", [{"name": variable, "credentialRef": {"name": "llm", "key": "token"}}])
    with scripted_model(ask_everyone) as model:
        project.use_engine(engine, model.origin)
        result = run_agent(project, write_secret(tmp_path, token="tulip"), "-m", "Go.")
    assert result.stdout == "lead(coder(auditor()) writer(editor()))\n", result.stderr
    # The Harness's key is for the provider's own host, and this model is somewhere else.
    assert "tulip" not in str([request.headers for request in model.requests])


def test_run_uses_the_access_keys_of_bedrock(project: Project, tmp_path: Path) -> None:
    keys = {"AWS_ACCESS_KEY_ID": "rose", "AWS_SECRET_ACCESS_KEY": "tulip"}
    project.add("v1", "Secret", "llm", stringData=dict.fromkeys(keys, ""))
    bedrock = {"provider": "Bedrock", "model": "m", "apiKeySecret": "llm", "bedrock": {"region": "us-east-1"}}
    project.edit(MODEL, "spec", bedrock)
    assert project.refuse()["reason"] == "CredentialUnsupported"
    with refusing_proxy("bedrock-runtime.us-east-1.amazonaws.com", tmp_path) as (variables, signatures):
        result = run_agent(project, write_secret(tmp_path, **keys), "-m", "Hello", **variables)
    assert "not on Substrate" in " ".join(result.stderr.split())
    assert signatures[0].startswith("AWS4-HMAC-SHA256 Credential=rose/")


@contextmanager
def refusing_proxy(host: str, directory: Path) -> Iterator[tuple[dict[str, str], list[str]]]:
    """Pose as an HTTPS host. Yield the variables that lead a client there, and its Authorization headers."""
    authority, context, received = trustme.CA(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), list[str]()
    authority.issue_cert(host).configure_cert(context)
    authority.cert_pem.write_to_path(bundle := str(directory / "ca.pem"))

    class Handler(BaseHTTPRequestHandler):
        def do_CONNECT(self) -> None:
            self.send_response(200)
            self.end_headers()
            with context.wrap_socket(self.connection, server_side=True) as tunnel:
                Handler(tunnel, self.client_address, self.server)

        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            received.append(self.headers["Authorization"])
            self.send_error(403)

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        try:
            yield {"https_proxy": f"http://127.0.0.1:{proxy.server_port}", "AWS_CA_BUNDLE": bundle}, received
        finally:
            proxy.shutdown()
