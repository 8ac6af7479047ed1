"""`run` and `tools` work with the proxy and CA variables that people have in their shells."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from kagent_apply.settings.model import Settings
from kagent_local.backend.backend import LocalBackend
from kagent_local.backend.commands import runtime_command
from kagent_local.conformance.mcp_server import serving_mcp
from kagent_local.conformance.model import scripted_model
from tests.apply.agents.harness import agent, commit_agents
from tests.apply.cli.calling import call
from tests.authorities import serving_https, write_certificates
from tests.local.cli.stdio_server import COMMAND
from tests.render.team import edit
from tests.render.tool_pins import create_project
from tests.servers import serving
from tests.socks_proxy import PASSWORD, socks_proxy


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Enter a project whose agent uses the MCP server `cluster`."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    (tmp_path / "project").mkdir()
    monkeypatch.chdir(tmp_path / "project")
    return create_project(tmp_path / "project")


def ask(base_url: str, *options: str, **variables: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "kagent_apply.cli.main", "run", "-m", "Hi", "--base-url", base_url]
    return subprocess.run([*command, *options], env=os.environ | variables, capture_output=True, text=True)


def by_unusual_name(url: str) -> str:
    """Spell a loopback URL in a way that does not bypass the proxy, so that it stands for a remote server."""
    return url.replace("127.0.0.1", "127.1")


@pytest.mark.server
@pytest.mark.parametrize(
    ("variable", "scheme"), [("all_proxy", "socks5"), ("ALL_PROXY", "socks"), ("http_proxy", "socks5h")]
)
def test_tools_uses_a_socks_proxy(project: Path, tmp_path: Path, variable: str, scheme: str) -> None:
    host = "headersFrom: [{name: Host, value: 'localhost:80'}]"  # The MCP SDK refuses unusual names.
    edit(project / "agents/cluster.yaml", "description:", f"{host}, description:")
    with serving_mcp(["get"]) as server, socks_proxy(tmp_path) as proxy:
        env = {variable: proxy.url(scheme)}
        done = call("tools", "pin", f"--mcp=cluster={by_unusual_name(server.url)}", env=env)
        assert done.status == 0, done.err
        assert proxy.was_used()


@pytest.mark.server
@pytest.mark.parametrize("engine", ["python", pytest.param("codex", marks=pytest.mark.long)])
def test_agent_uses_a_socks_proxy(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, engine: str) -> None:
    commit_agents(tmp_path, "http://localhost/v1", agent("lead"), variant=engine, responses_api=True, env=[])
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.chdir(tmp_path / "source")
    with scripted_model(lambda _: "Done.") as model, socks_proxy(tmp_path) as proxy:
        assert ask(model.url, ALL_PROXY=proxy.url("socks")).stdout == "Done.\n"
        assert not proxy.was_used()
        done = ask(by_unusual_name(model.url), ALL_PROXY=proxy.url("socks"))
        assert done.stdout == "Done.\n", done.stderr
        assert proxy.was_used()


@pytest.mark.process
@pytest.mark.usefixtures("project")
def test_tools_calls_this_machine_directly(monkeypatch: pytest.MonkeyPatch) -> None:
    with serving_mcp(["get"]) as server, serving(lambda request: request.reply(status=502)) as proxy:
        monkeypatch.setenv("http_proxy", proxy.url)
        monkeypatch.setenv("all_proxy", "socks://127.0.0.1:9")
        monkeypatch.setenv("NO_PROXY", ".corp.example")
        before = dict(os.environ)
        for replacement in (server.url, server.url.replace("127.0.0.1", "localhost"), COMMAND):
            done = call("tools", "pin", f"--mcp=cluster={replacement}")
            assert done.status == 0, done.err
    assert not proxy.requests
    assert os.environ == before


@pytest.mark.process
@pytest.mark.parametrize("path", ["ca.pem", "~/ca.pem"])
def test_ca_is_found_by_a_short_path(project: Path, path: str) -> None:
    variables = {"SSL_CERT_FILE": path, "HOME": str(project)}
    with serving_https(write_certificates("modern CA", project)) as server:
        url = f"https://localhost:{server.server_port}"
        ask(f"{url}/v1", "--mcp=cluster=none", **variables)
        call("tools", "pin", f"--mcp=cluster={url}/mcp", env=variables)
    assert {request.path.split("/")[1] for request in server.requests} == {"api", "v1", "mcp"}


def test_agent_gets_absolute_paths(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    shell = {"SSL_CERT_DIR": "one:/two", "AWS_CA_BUNDLE": "a:b.pem", "SSL_CERT_FILE": ""}
    expected = {"SSL_CERT_DIR": f"{tmp_path}/one:/two", "AWS_CA_BUNDLE": f"{tmp_path}/a:b.pem"}
    assert (shell | expected).items() <= runtime_command(shell).environment.items()


@pytest.mark.process
@pytest.mark.usefixtures("project")
@pytest.mark.parametrize(
    ("variable", "value", "reason"),
    [
        ("SSL_CERT_FILE", "missing.pem", "CA_FILE_INVALID"),
        ("SSL_CERT_FILE", "agents", "CA_FILE_INVALID"),
        ("SSL_CERT_FILE", "kagent-render.yaml", "CA_FILE_INVALID"),
        ("HTTPS_PROXY", f"socks4://user:{PASSWORD}@localhost", "PROXY_UNSUPPORTED"),
    ],
)
def test_unusable_variable_is_reported_by_its_name(variable: str, value: str, reason: str) -> None:
    server = "--mcp=cluster=http://localhost:9/mcp"
    pinned = call("tools", "pin", server, env={variable: value})
    asked = ask("http://localhost:9/v1", server, **{variable: value})
    for status, error in ((pinned.status, pinned.err), (asked.returncode, asked.stderr)):
        assert (status, variable in error, reason in error) == (2, True, True), error
        assert "MCP" not in error
        assert PASSWORD not in error


@pytest.mark.parametrize(
    ("settings", "variables"),
    [
        (Settings(echo=True), {"SSL_CERT_FILE": "missing.pem"}),
        (Settings(commands=Path("commands.yaml")), {"SSL_CERT_FILE": "missing.pem"}),
        (Settings(), {"SSL_CERT_FILE": "", "SSL_CERT_DIR": "missing", "REQUESTS_CA_BUNDLE": "missing.pem"}),
        (Settings(), {"ALL_PROXY": "socks4://localhost", "all_proxy": "localhost:3128"}),
        (Settings(), {"ALL_PROXY": "socks4://localhost", "NO_PROXY": "*"}),
    ],
)
def test_variable_that_does_no_harm_is_accepted(
    settings: Settings, variables: dict[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    assert not list(LocalBackend(settings).check_settings())
