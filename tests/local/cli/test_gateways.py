"""If the user's shell names a model gateway, the key in that shell goes only to the gateway."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from kagent_apply.model.errors import DriverRejectedError
from kagent_apply.model.instance import Credential, PreparedMember
from kagent_local.backend.overrides import RunOverrides
from kagent_local.conformance.model import scripted_model
from kagent_render.manifests.providers import PROVIDERS
from tests.acceptance.project import Project
from tests.apply.agents.harness import agent, commit_agents
from tests.servers import serving

GATEWAY = "https://gateway.example.com/ours/v1"
KEY = "key-of-the-gateway"
OPENAI = {"type": "openai", "key_variable": "OPENAI_API_KEY"}
SHELL = {"OPENAI_API_KEY": KEY, "OPENAI_BASE_URL": GATEWAY}


def place_everywhere(model: dict[str, Any]) -> list[dict[str, Any]]:
    """Return the configurations in which the root agent, a sub-agent or the summarizer has the model."""
    root = {"model": {"type": "ollama"}}
    return [
        {"model": model},
        root | {"sub_agents": [{"model": model}]},
        root | {"compaction": {"model": model}},
    ]


def gets_key(config: dict[str, Any], shell: dict[str, str], base_url: str = "", **secrets: str) -> bool:
    """Return whether an actor gets the shell's key. Raise DriverRejectedError if it may not start."""
    member = PreparedMember("", "", "", b"", credentials=(Credential("OPENAI_API_KEY", "secret", "key"),))
    variables = {"KAGENT_CONFIG_JSON": json.dumps(config), **secrets}
    return KEY in RunOverrides("", base_url, shell)(member, variables).values()


@pytest.mark.parametrize(
    ("provider", "key", "variable"),
    [
        ("openai", "OPENAI_API_KEY", "OPENAI_BASE_URL"),
        ("openai", "OPENAI_API_KEY", "OPENAI_API_BASE"),
        ("anthropic", "ANTHROPIC_API_KEY", "ANTHROPIC_BASE_URL"),
        ("anthropic", "ANTHROPIC_API_KEY", "ANTHROPIC_API_BASE"),
        ("gemini", "GOOGLE_API_KEY", "GOOGLE_GEMINI_BASE_URL"),
        ("gemini", "GEMINI_API_KEY", "GEMINI_BASE_URL"),
        ("gemini", "GEMINI_API_KEY", "GEMINI_API_BASE"),
        ("mistral", "MISTRAL_API_KEY", "MISTRAL_BASE_URL"),
        ("mistral", "MISTRAL_API_KEY", "MISTRAL_API_BASE"),
    ],
)
def test_key_of_a_gateway_is_not_sent_to_the_provider(provider: str, key: str, variable: str) -> None:
    for config in place_everywhere({"type": provider}):
        assert gets_key(config, {key: KEY})
        with pytest.raises(DriverRejectedError) as raised:
            gets_key(config, {key: KEY, variable: GATEWAY})
        assert variable in raised.value.message
        assert "example.com" not in f"{raised.value.message} {raised.value.hint}"


@pytest.mark.parametrize(
    "change",
    [
        {"base_url": "https://api.openai.com/v1"},
        {"base_url": "https://gateway.example.com/theirs/v1"},
        {"base_url": "https://gateway.example.com/ours"},
        {"base_url": "https://gateway.example.com/ours?/v1"},
        {"base_url": "https://gateway.example.com/ours/v1/../../theirs/v1"},
        {"base_url": "https://gateway.example.com/ours/v1?target=https://example.net/v1"},
        {"base_url": "https://gateway.example.com.example.net/ours/v1"},
        {"base_url": "https://gateway.example.com@example.net/ours/v1"},
        {"base_url": "https://gateway.example.com:8443/ours/v1"},
        {"base_url": "http://gateway.example.com/ours/v1"},
        {"headers": {"x-target": "https://example.net"}},
        {"tls_insecure_skip_verify": True},
    ],
)
def test_manifest_cannot_steer_the_key_of_a_gateway(change: dict[str, Any]) -> None:
    model = OPENAI | {"base_url": GATEWAY}
    assert all(gets_key(config, SHELL) for config in place_everywhere(model))
    for config in place_everywhere(model | change):
        with pytest.raises(DriverRejectedError):
            gets_key(config, SHELL)


@pytest.mark.parametrize(
    "url", ["https://api.openai.com.example.net/v1", "https://api.openai.com@example.net/v1", "gateway:4000"]
)
@pytest.mark.parametrize("base_url", ["", "https://user@example.org/v1"])
def test_lookalike_or_malformed_url_is_not_the_provider(url: str, base_url: str) -> None:
    with pytest.raises(DriverRejectedError):
        gets_key({"model": OPENAI | {"base_url": base_url}}, SHELL | {"OPENAI_BASE_URL": url})


@pytest.mark.parametrize("url", ["", " ", "https://api.openai.com/v1", "https://API.openai.com:443/"])
def test_variable_that_names_no_other_host_changes_nothing(url: str) -> None:
    assert gets_key({"model": OPENAI}, SHELL | {"OPENAI_BASE_URL": url})


@pytest.mark.parametrize(
    ("provider", "in_shell", "in_manifest", "advice"),
    [("anthropic", "/v1", "", "without any `/v1`"), ("mistral", "", "/v1", "ending in `/v1`")],
)
def test_hint_gives_the_form_of_the_url_that_the_client_needs(
    provider: str, in_shell: str, in_manifest: str, advice: str
) -> None:
    url = GATEWAY.removesuffix("/v1")
    shell = {f"{provider.upper()}_API_KEY": KEY, f"{provider.upper()}_BASE_URL": url + in_shell}
    with pytest.raises(DriverRejectedError) as raised:
        gets_key({"model": {"type": provider}}, shell)
    assert advice in str(raised.value.hint)
    assert gets_key({"model": {"type": provider, "base_url": url + in_manifest}}, shell)


def test_variable_concerns_only_its_own_provider() -> None:
    for provider in PROVIDERS.values():
        if provider.runtime_type != "openai":
            config = {"model": {"type": provider.runtime_type}}
            assert not gets_key({"model": config["model"] | {"base_url": GATEWAY}}, SHELL)
            shell = {"OPENAI_BASE_URL": GATEWAY, provider.key_variable: KEY}
            assert gets_key(config, shell) == bool(provider.default_endpoint)


@pytest.mark.parametrize(
    ("base_url", "is_sent"),
    [(f"{GATEWAY}/", True), ("https://api.openai.com/v1", True), ("http://localhost:11434/v1", False)],
)
def test_base_url_wins_over_the_variable(base_url: str, is_sent: bool) -> None:
    assert gets_key({"model": OPENAI}, SHELL, base_url) == is_sent


def test_secret_wins_over_the_variable() -> None:
    assert not gets_key({"model": OPENAI}, SHELL, OPENAI_API_KEY="from-the-file")


def test_shell_without_a_key_is_asked_for_one() -> None:
    with pytest.raises(DriverRejectedError, match="needs the key"):
        gets_key({"model": OPENAI}, {"OPENAI_BASE_URL": GATEWAY})


@pytest.mark.process
@pytest.mark.parametrize(
    ("engine", "provider", "variable", "remedy"),
    [
        ("python", "OpenAI", "OPENAI_BASE_URL", "--base-url"),
        ("python", "Anthropic", "ANTHROPIC_BASE_URL", "baseUrl"),
        ("python", "Mistral", "MISTRAL_BASE_URL", "baseUrl"),
        ("python", "Gemini", "GOOGLE_GEMINI_BASE_URL", "OPENAI_API_KEY"),
        pytest.param("python", "OpenAI", "OPENAI_API_BASE", "baseUrl", marks=pytest.mark.long),
        pytest.param("claude", "Anthropic", "ANTHROPIC_BASE_URL", "--base-url", marks=pytest.mark.long),
        pytest.param("claude", "Anthropic", "ANTHROPIC_BASE_URL", "baseUrl", marks=pytest.mark.long),
        pytest.param("codex", "OpenAI", "OPENAI_BASE_URL", "--base-url", marks=pytest.mark.long),
        pytest.param("codex", "OpenAI", "OPENAI_BASE_URL", "baseUrl", marks=pytest.mark.long),
    ],
)
def test_run_stops_and_its_hint_leads_to_the_gateway(
    tmp_path: Path, engine: str, provider: str, variable: str, remedy: str
) -> None:
    commit_agents(tmp_path, "http://localhost/v1", agent("lead"), variant=engine, responses_api=True, env=[])
    project, info = Project(tmp_path / "source"), PROVIDERS[provider]
    spec: dict[str, Any] = {"provider": provider, "model": "m", "apiKeySecret": "s", "apiKeySecretKey": "k"}
    settings = {"apiFormat": "responses"} if engine == "codex" else {}
    project.edit("model", "apiVersion", "api.kagent.dev/v1alpha3")
    project.edit("model", "spec", spec | {info.block: settings})

    def ask(*options: str) -> subprocess.CompletedProcess[str]:
        command = [sys.executable, "-m", "kagent_apply.cli.main", "run", "-m", "Hello", *options]
        return subprocess.run(command, cwd=project.root, env=shell, capture_output=True, text=True)

    # The proxy would see any request to the provider.
    with scripted_model(lambda _: "Done.") as gateway, serving(lambda call: call.reply(status=403)) as proxy:
        url = f"http://localhost:{gateway.server_port}/team{'' if provider == 'Anthropic' else '/v1'}"
        shell = os.environ | {variable: url, info.key_variable: KEY, "https_proxy": proxy.url}
        shell["XDG_STATE_HOME"] = str(tmp_path / "state")
        refused = ask()
        assert refused.returncode == 1, refused.stderr
        assert variable in refused.stderr
        assert remedy in refused.stderr
        assert url not in refused.stderr
        assert not gateway.requests

        if remedy == "baseUrl":
            assert f"`spec.{info.block}.baseUrl`" in refused.stderr
            project.edit("model", f"spec.{info.block}", settings | {"baseUrl": url})
        elif remedy == "OPENAI_API_KEY":
            shell |= {"OPENAI_BASE_URL": url, "OPENAI_API_KEY": KEY}
        done = ask() if remedy == "baseUrl" else ask("--base-url", url)
    assert done.stdout == "Done.\n", done.stderr
    assert gateway.requests[-1].path.startswith("/team/v1/")
    assert KEY in str(gateway.requests[-1].headers)
    assert not proxy.requests
