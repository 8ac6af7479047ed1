"""What a repository, an agent or another user must not get from the machine that runs the local backend."""

from __future__ import annotations

import json
import sys
from contextlib import closing
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock, MagicMock

import httpx
import pytest

from kagent_apply.backends.container import Container
from kagent_apply.errors import ConfigError
from kagent_apply.model.instance import PreparedMember
from kagent_local.backend.commands import build_arguments, runtime_command
from kagent_local.backend.directories import Directories
from kagent_local.backend.endpoint import Endpoint
from kagent_local.backend.environment import SHELL_KEYS, Ports, ProcessResources, build_environment
from kagent_local.backend.overrides import RunOverrides
from kagent_local.backend.secrets import Secrets
from kagent_local.preview.servers import McpOptions, Replacement, list_tools, open_replacements
from kagent_local.preview.stdio import serve_command
from kagent_render import ToolServer
from kagent_runtime.config import CONFIG_VARIABLE, ServerParams
from kagent_runtime.tools.base import ToolError

SECRET = "gooseberry"
PERSONAL = {"OPENAI_API_KEY": SECRET, "AWS_SECRET_ACCESS_KEY": SECRET, "SSH_AUTH_SOCK": SECRET}
SHELL_KEY = SHELL_KEYS["OPENAI_API_KEY"]
ELSEWHERE = {"model": {"type": "openai", "key_variable": SHELL_KEY, "base_url": "https://example.com"}}


def test_agent_inherits_none_of_the_users_credentials(tmp_path: Path) -> None:
    resources = ProcessResources(tmp_path, tmp_path, Ports(1, 2))
    variables = build_environment(Container("image"), runtime_command(PERSONAL), resources, PERSONAL)
    assert SECRET not in variables.values()


def test_runtime_takes_no_arguments_from_a_template_and_no_modules_from_its_directory() -> None:
    arguments = build_arguments(Container("image", args=["--evil"], command=["sh"]), runtime_command({}), {})
    assert list(arguments) == [sys.executable, "-P", "-m", "kagent_runtime"]


def test_conversations_and_logs_are_in_private_directories(tmp_path: Path) -> None:
    with closing(Directories(tmp_path / "state", 1)):
        assert {path.stat().st_mode & 0o077 for path in tmp_path.rglob("*")} == {0}


@pytest.mark.parametrize(
    "other",
    [{"sub_agents": [ELSEWHERE]}, {"sub_agents": [{"sub_agents": [ELSEWHERE]}]}, {"compaction": ELSEWHERE}],
)
def test_personal_key_goes_only_to_the_model_at_its_provider(other: dict[str, Any]) -> None:
    variables = {CONFIG_VARIABLE: json.dumps({"model": {"type": "openai"}, **other}), SHELL_KEY: "forged"}
    result = RunOverrides("", "", PERSONAL)(PreparedMember("", "", "", b""), variables)
    config = json.loads(result[CONFIG_VARIABLE])
    assert result[config.pop("model")["key_variable"]] == SECRET
    assert "key_variable" not in str(config)


def test_replacement_url_gets_secret_headers_only_on_request() -> None:
    server = ServerParams(url="https://example.com", headers={"x-key": "__KAGENT_ENV[KAGENT_CREDENTIAL_1]__"})
    for keeps_secrets in True, False:
        replaced, _ = Endpoint("http://localhost", keeps_secrets=keeps_secrets).replace(server, sse=False)
        assert ("x-key" in replaced.headers) is keeps_secrets


def test_replacement_command_inherits_none_of_the_users_credentials(monkeypatch: pytest.MonkeyPatch) -> None:
    serve = MagicMock()
    monkeypatch.setenv("OPENAI_API_KEY", SECRET)
    monkeypatch.setattr("kagent_local.preview.stdio.serve_command", serve)
    with open_replacements(McpOptions({"tools": Replacement.parse("server")})):
        _, _, environment = serve.call_args.args
    assert SECRET not in environment().values()


def test_errors_and_warnings_about_a_server_have_no_credential(monkeypatch: pytest.MonkeyPatch) -> None:
    answers = AsyncMock(side_effect=[([], [SECRET]), ToolError(SECRET)])
    monkeypatch.setattr("kagent_runtime.tools.mcp.list_definitions", answers)
    server, warnings = ToolServer("team", "tools", "https://example.com"), list[str]()
    list_tools(server, None, Secrets(), warnings.append, [SECRET])
    with pytest.raises(ConfigError) as caught:
        list_tools(server, None, Secrets(), warnings.append, [SECRET])
    assert SECRET not in warnings[0] + caught.value.message


def test_pinning_verifies_the_servers_certificate(monkeypatch: pytest.MonkeyPatch) -> None:
    answer = AsyncMock(return_value=([], []))
    monkeypatch.setattr("kagent_runtime.tools.mcp.list_definitions", answer)
    list_tools(ToolServer("team", "tools", "https://example.com"), None, Secrets(), pytest.fail)
    assert not answer.call_args.args[1].tls_insecure_skip_verify


@pytest.mark.process
def test_relay_of_a_command_needs_its_token() -> None:
    script = """read -r line; echo '{"id": 1, "result": {}}'; while read -r line; do :; done"""
    with (
        serve_command("tools", ["/bin/sh", "-c", script], dict) as endpoint,
        httpx.Client(trust_env=False) as http,
    ):
        for headers, status in (endpoint.headers, 200), ({}, 401), ({"authorization": "Bearer guess"}, 401):
            response = http.post(endpoint.url, json={"id": 1, "method": "initialize"}, headers=headers)
            assert response.status_code == status
    assert endpoint.url.startswith("http://127.0.0.1:")


@pytest.mark.process
def test_relay_of_a_command_passes_on_a_change_of_its_tools_once() -> None:
    script = """read -r line; echo '{"id": 1, "result": {}}'; read -r line
        read -r line; echo '{"method": "notifications/tools/list_changed"}'; echo '{"id": 2, "result": {}}'
        read -r line; echo '{"id": 3, "result": {}}'; while read -r line; do :; done"""
    with (
        serve_command("tools", ["/bin/sh", "-c", script], dict) as endpoint,
        httpx.Client(trust_env=False, headers=endpoint.headers) as http,
    ):
        greeting = http.post(endpoint.url, json={"id": 1, "method": "initialize"})
        http.headers["mcp-session-id"] = greeting.headers["mcp-session-id"]
        answers = [http.post(endpoint.url, json={"id": number, "method": "tools/call"}) for number in (2, 3)]
    assert ["list_changed" in answer.text for answer in answers] == [True, False]


@pytest.mark.process
def test_error_of_a_command_has_no_credential() -> None:
    command = ["/bin/sh", "-c", 'echo "error: $KEY" >&2']
    with (
        pytest.raises(ConfigError, match=r"error: \[redacted\]"),
        serve_command("tools", command, lambda: {"KEY": SECRET}),
    ):
        pass
