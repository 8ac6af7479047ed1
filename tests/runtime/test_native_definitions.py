"""Test that the stock CLIs, and kagent-runtime, run the rendered definitions of Shared agents."""

from __future__ import annotations

import json
import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import claude_agent_sdk
import pytest
from codex_cli_bin import bundled_codex_path

from kagent_local.conformance.mcp_server import serving_mcp
from kagent_local.conformance.model import Call, ModelRequest, Reply, ScriptedModel, scripted_model
from kagent_runtime.config import AGENTS_VARIABLE, CONFIG_VARIABLE, parse_config
from kagent_runtime.errors import ConfigError
from tests.runtime.environments import actor_environments
from tests.runtime.python_manifests import SECRETS, agent, manifest, mcp, render, server, template

PROMPT = 'Taste "it" """ \'\'\' C:\\new\\u0041 \\\n\ttab\r\n\x01\x1b[0m ü 😀 end'
CHILD_MODEL = "claude-haiku-4-5"


def environment(root: Path, engine: str) -> dict[str, str]:
    spec = "provider: Anthropic" if engine == "claude" else "openAI: {apiFormat: responses}"
    quoted = json.dumps(PROMPT, ensure_ascii=False)
    render(
        root,
        manifest("ModelConfig", "gpt-lead", f"{{model: large, {spec}}}"),
        manifest("ModelConfig", "small", f"{{model: {CHILD_MODEL}, {spec}}}"),
        server("the.oven", "https://oven.example.com/mcp"),
        template("lead", agent("the-taster", "taster"), agent("silent", "silent")),
        template("taster", mcp("the.oven", "taste.it"), model="small").replace('"I am taster"', quoted),
        template("silent").replace('  systemPrompt: "I am silent"\n', ""),
        variant=engine,
    )
    return actor_environments(root, SECRETS)["lead-runtime"]


def delegate(request: ModelRequest) -> Reply:
    if PROMPT in request.system:
        return "Salty."
    done = request.texts("tool")
    steps = [Call("Agent", {"subagent_type": "the_taster", "description": "Ask", "prompt": "Go."})]
    if "Agent" not in request.tools:
        steps = [
            Call("multi_agent_v1/spawn_agent", {"agent_type": "the_taster", "message": "Go."}),
            Call("multi_agent_v1/wait_agent", {"targets": re.findall("[0-9a-f-]{36}", str(done))}),
        ]
    return steps[len(done)] if request.tools and len(done) < len(steps) else f"Heard {done}"


@pytest.fixture
def model() -> Iterator[ScriptedModel]:
    with scripted_model(delegate) as model:
        yield model


def run_stock(command: list[str], home: Path, model: ScriptedModel, **variables: str) -> ModelRequest:
    """Run a CLI, check that it offered both agents and ran one, and return that agent's request."""
    variables |= {"PATH": os.environ["PATH"], "HOME": str(home)}
    output = subprocess.check_output(command, env=variables, cwd=home, input="", text=True, timeout=300)
    assert "Salty." in output
    assert "silent as silent" in str([request.body for request in model.requests])
    [child] = (request for request in model.requests if PROMPT in request.system)
    assert child.body["model"] == CHILD_MODEL
    return child


@pytest.mark.process
def test_stock_claude_code(tmp_path: Path, model: ScriptedModel) -> None:
    command = [str(Path(claude_agent_sdk.__file__).parent / "_bundled/claude"), "-p", "Go.", "--tools=Agent"]
    command += ["--permission-mode=dontAsk", "--agents", environment(tmp_path, "claude")[AGENTS_VARIABLE]]
    with serving_mcp(["taste.it", "bake"]) as oven:
        servers = json.dumps({"mcpServers": {"the.oven": {"type": "http", "url": oven.url}}})
        child = run_stock(
            [*command, "--mcp-config", servers],
            tmp_path,
            model,
            ANTHROPIC_API_KEY="none",
            ANTHROPIC_BASE_URL=model.origin,
            CLAUDE_CODE_DISABLE_BACKGROUND_TASKS="1",
            CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC="1",
        )
    assert list(child.tools) == ["mcp__the_oven__taste_it"]


@pytest.mark.process
def test_stock_codex(tmp_path: Path, model: ScriptedModel) -> None:
    files = json.loads(environment(tmp_path, "codex")[AGENTS_VARIABLE])
    (tmp_path / ".codex/agents").mkdir(parents=True)
    for name, text in files.items():
        (tmp_path / ".codex/agents" / name).write_bytes(text.encode())
    (tmp_path / ".codex/config.toml").write_text(
        'model = "large"\nmodel_provider = "local"\n'
        f'model_providers.local = {{name = "local", base_url = "{model.url}"}}\n'
        "analytics.enabled = false\nfeatures = {plugins = false, apps = false}\n"
    )
    run_stock([str(bundled_codex_path()), "exec", "--skip-git-repo-check", "Go."], tmp_path, model)


@pytest.mark.parametrize("engine", ["claude", "codex"])
def test_runtime_reads_the_only_copy(tmp_path: Path, engine: str) -> None:
    variables = environment(tmp_path, engine)
    assert not re.search("Taste|taster as", variables[CONFIG_VARIABLE])
    child = {child.name: child for child in parse_config(variables).sub_agents}["the_taster"]
    assert (child.instruction, child.description) == (PROMPT, "taster as the-taster")
    for damaged in ("", "{}", '{"the_taster": 3, "the_taster.toml": 3, "silent": 3, "silent.toml": "="}'):
        with pytest.raises(ConfigError, match=AGENTS_VARIABLE):
            parse_config({**variables, AGENTS_VARIABLE: damaged})
