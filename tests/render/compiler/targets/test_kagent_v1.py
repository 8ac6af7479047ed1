"""Test the output and the limits of the target `kagent/v1`."""

from __future__ import annotations

import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml
from syrupy.assertion import SnapshotAssertion

from kagent_render import Project, RenderError
from tests.git_repositories import ENVIRONMENT, commit_all, git
from tests.render.compiler.lock.locks import list_headers, list_origins
from tests.render.compiler.targets.shop import (
    CLAUDE,
    CODEX,
    IMAGE,
    LOCK,
    PAIR,
    SUB_AGENT,
    Overrides,
    binding,
    write_shop,
)
from tests.render.team import edit
from tests.running import run, tree
from tests.support import find_program

MEMORY: Overrides = {"runtime": {"kagent": {"memory": {"modelConfigRef": {"name": "second"}}}}}
BYO: Overrides = {"runtime": {"kagent": None, "byo": {}, "workload": {"image": IMAGE, "command": ["/agent"]}}}
SCHEMA: Overrides = {"root": {"outputSchema": {"type": "object"}}}
TOOLS: Overrides = {"root": {"tools": [binding()]}}
CHILD: Overrides = {"root": {"tools": [SUB_AGENT]}, "child": {"modelConfig": {"name": "second"}}}
SECRET_HEADER = {"name": "X-Key", "valueFrom": {"type": "Secret", "name": "orders", "key": "key"}}


def env(*names: str) -> Overrides:
    return {"runtime": {"env": [{"name": name, "value": "1"} for name in names]}}


def render(root: Path) -> Any:
    """Render without warnings, and return the lock's spec."""
    done = run("render", "--strict", cwd=root)
    assert done.status == 0, done.err
    return yaml.safe_load((root / LOCK).read_text())["spec"]


@pytest.mark.oracle
def test_output_deploys_nothing(tmp_path: Path) -> None:
    render(write_shop(tmp_path))
    assert set(tree(tmp_path / "rendered")) == {
        ".gitattributes",
        "kustomization.yaml",
        "shop/runtime/harness.lock.yaml",
        LOCK.removeprefix("rendered/"),
    }
    assert subprocess.check_output([find_program("kubectl"), "kustomize", tmp_path / "rendered"]) == b""


@pytest.mark.parametrize("layer", [MEMORY, CLAUDE, CODEX, BYO], ids=["kagent", "claude", "codex", "byo"])
def test_commands_work_without_actor_templates(tmp_path: Path, layer: Overrides) -> None:
    git(tmp_path, "init", "--quiet")
    render(
        write_shop(
            tmp_path,
            {"runtime": {"workload": None}, "orders": {"headersFrom": [SECRET_HEADER]}},
            TOOLS,
            layer,
        )
    )
    commit_all(tmp_path, "start")
    for command in (
        "check --frozen --strict",
        "diff --exit-code",
        "show clerk",
        "show -v",
        "graph -o dot",
        "verify",
        "commit --branch output",
    ):
        done = run(*command.split(), cwd=tmp_path, env=ENVIRONMENT)
        assert done.status == 0, done.err
    assert "kagent/v1" in run("generate", cwd=tmp_path).err
    edit(tmp_path / "root.yaml", "Sell.", "Buy.")
    stale = run("check", "-o", "json", cwd=tmp_path).errors
    assert [(error["reason"], error["field"]) for error in stale] == [("LockStale", "spec.systemPrompt")]


def test_models_on_different_hosts_keep_their_own_keys(tmp_path: Path) -> None:
    models: Overrides = {
        name: {"apiKeySecret": name, "openAI": {"baseUrl": f"https://{name}.example.com"}}
        for name in ("model", "second")
    }
    lock = render(write_shop(tmp_path, MEMORY, models))
    hosts = {secret.partition("/")[0]: origin for origin, _, secret in list_headers(lock)}
    assert hosts == {"model": "https://model.example.com:443", "second": "https://second.example.com:443"}
    assert list_origins(lock) == [
        "http://kagent-controller.kagent.svc.cluster.local:8083",
        "https://api.openai.com:443",
        "https://model.example.com:443",
        "https://parcels.example.com:443",
        "https://second.example.com:443",
    ]
    assert run("show", PAIR, cwd=tmp_path).status == 0


def test_endpoint_that_only_the_cluster_knows_conflicts_with_no_other(tmp_path: Path) -> None:
    endpoints: Overrides = {
        "model": {"endpoint": "https://a.example"},
        "second": {"endpointFrom": {"name": "installed", "key": "url"}},
    }
    models: Overrides = {
        name: {"provider": "Foundry", "openAI": None, "foundry": {"deployment": "d", **endpoint}}
        for name, endpoint in endpoints.items()
    }
    done = run("render", cwd=write_shop(tmp_path, CHILD, models))
    assert done.status == 0, done.err


_FOUNDRY = {"endpoint": "https://a.example", "deployment": "d", "apiFormat": "Anthropic"}


@pytest.mark.parametrize(
    ("provider", "block", "host", "header"),
    [
        ("Ollama", {}, "api.ollama.com", "authorization"),
        ("Ollama", {"host": "api.ollama.com"}, "api.ollama.com", "authorization"),
        ("Gemini", {"baseUrl": "https://a.example/v1"}, "a.example", "x-goog-api-key"),
        ("Foundry", _FOUNDRY, "a.example", "x-api-key"),
    ],
)
def test_endpoints_that_only_stock_runtimes_call(
    tmp_path: Path, provider: str, block: dict[str, str], host: str, header: str
) -> None:
    model: Overrides = {"model": {"provider": provider, "model": "m:cloud", provider.lower(): block}}
    lock = render(write_shop(tmp_path, model))
    assert list_origins(lock)[1:] == [f"https://{host}:443", "https://parcels.example.com:443"]
    assert [found[:2] for found in list_headers(lock)] == [(f"https://{host}:443", header)]
    (error,) = run("render", "-o", "json", cwd=write_shop(tmp_path, model, target="ateapi/v1")).errors
    assert error["reason"] == "CapabilityUnsupported"


def test_self_hosted_ollama_gets_no_key(tmp_path: Path) -> None:
    model = {"provider": "Ollama", "model": "m:cloud", "ollama": {"host": "gpu.example.com:11434"}}
    lock = render(write_shop(tmp_path, {"model": model}))
    assert (list_headers(lock), lock["sandboxes"]["/"].get("secrets")) == ([], None)
    assert "ollama.com" not in str(lock)


def test_sandbox_template_is_not_an_agent(tmp_path: Path) -> None:
    harness = (write_shop(tmp_path) / "runtime.yaml").read_text()
    (tmp_path / "sandbox.yaml").write_text(harness.replace("Harness", "SandboxTemplate"))
    assert run("render", "-o", "json", cwd=tmp_path).json["diagnostics"] == []
    assert len(list(tmp_path.glob("rendered/*/*/*/revision.lock.yaml"))) == 1


@pytest.mark.parametrize("layer", [CLAUDE, CODEX], ids=["claude", "codex"])
def test_variable_in_mcp_connection_is_rejected(tmp_path: Path, layer: Overrides) -> None:
    server = {"url": "https://mcp.example.com/${KEY}", "headersFrom": [{"name": "X-A", "value": "${KEY}"}]}
    errors = run("render", "-o", "json", cwd=write_shop(tmp_path, {"orders": server}, TOOLS, layer)).errors
    assert {(error["reason"], error["field"]) for error in errors} == {
        ("CapabilityUnsupported", "spec.url"),
        ("CapabilityUnsupported", "spec.headersFrom[0]"),
    }


def test_placeholder_in_a_prompt_is_rejected(tmp_path: Path) -> None:
    project = write_shop(tmp_path, {"root": {"systemPrompt": "__KAGENT_ENV[KEY]__"}})
    (error,) = run("render", "-o", "json", cwd=project).errors
    assert (error["reason"], error["field"]) == ("CapabilityUnsupported", "spec.systemPrompt")


ACCEPTED: dict[str, list[Overrides]] = {
    "prompt longer than a variable": [{"root": {"systemPrompt": "a" * 200_000}}],
    "32 variables with the controller's": [env(*(f"V{index}" for index in range(20)))],
    "variable that only kagent-runtime reserves": [env("PORT")],
    "stock image": [
        {"runtime": {"workload": {"image": IMAGE.replace("runtime", "kagent-dev/kagent/golang-adk")}}}
    ],
    "Gemini proxy without a key": [
        {"model": {"provider": "Gemini", "gemini": {"baseUrl": "https://a.example/v1"}}},
        {"model": {"apiKeySecret": None, "apiKeySecretKey": None}},
    ],
    "options that kagent-runtime lacks": [{"model": {"stream": False}}],
    "Claude sub-agent with another model": [
        CLAUDE,
        CHILD,
        {"second": {"provider": "Anthropic", "model": "small"}},
    ],
    "Codex sub-agent of a parent with tools": [
        CODEX,
        {"root": {"tools": [binding("a", approval=True), SUB_AGENT]}},
    ],
    "byo without a model": [BYO, {"root": {"modelConfig": None}}],
}


@pytest.mark.parametrize("layers", ACCEPTED.values(), ids=ACCEPTED)
def test_accepts_what_the_controller_accepts(tmp_path: Path, layers: list[Overrides]) -> None:
    assert render(write_shop(tmp_path, *layers))["target"] == "kagent/v1"


UNSUPPORTED = "CapabilityUnsupported"
REPORTED: dict[str, tuple[list[Overrides], str, str]] = {
    "large prompt": ([{"root": {"systemPrompt": "é" * 140_000}}], "RevisionTooLarge", "systemPrompt"),
    "large description": ([{"root": {"description": "é" * 140_000}}], "RevisionTooLarge", "description"),
    "33 variables": ([env(*(f"V{index}" for index in range(23)))], "EnvLimitExceeded", "env[22].name"),
    "bootstrap variable": ([env("KAGENT_BOOTSTRAP_JSON")], "ReservedEnvName", "env[0].name"),
    "Claude variable": ([CLAUDE, env("IS_SANDBOX")], "ReservedEnvName", "env[0].name"),
    "Claude provider": ([CLAUDE, {"model": {"provider": "OpenAI"}}], UNSUPPORTED, "modelConfig.name"),
    "Claude option": (
        [CLAUDE, {"model": {"anthropic": {"maxTokens": 5}}}],
        UNSUPPORTED,
        "anthropic.maxTokens",
    ),
    "Claude output schema": ([CLAUDE, SCHEMA], UNSUPPORTED, "outputSchema"),
    "Claude tool list": ([CLAUDE, {"root": {"tools": [binding("a")]}}], "FieldIgnored", "tools[0].mcp.tools"),
    "Claude sub-agent key": (
        [
            CLAUDE,
            CHILD,
            {
                "second": {
                    "provider": "Anthropic",
                    "apiKeySecret": "other",
                    "anthropic": {"baseUrl": "https://a.example.com"},
                }
            },
        ],
        UNSUPPORTED,
        "modelConfig.name",
    ),
    "Claude sub-agent tools": (
        [CLAUDE, {"root": {"tools": [binding(), SUB_AGENT]}, "child": {"tools": [binding()]}}],
        UNSUPPORTED,
        "tools[0].mcp",
    ),
    "Codex Chat Completions": ([CODEX, {"model": {"openAI": None}}], UNSUPPORTED, "openAI.apiFormat"),
    "Codex SSE": ([CODEX, TOOLS, {"orders": {"protocol": "SSE"}}], UNSUPPORTED, "tools[0].mcp"),
    "Codex two bindings": (
        [CODEX, {"root": {"tools": [binding("a"), binding("b")]}}],
        UNSUPPORTED,
        "tools[1].mcp",
    ),
    "Codex arguments": (
        [CODEX, {"runtime": {"workload": {"args": ["-v"]}}}],
        "RefusedByKagent",
        "workload.args",
    ),
    "byo output schema": ([BYO, SCHEMA], UNSUPPORTED, "outputSchema"),
    "mixed token passthrough": (
        [TOOLS, {"orders": {"url": "https://api.openai.com/mcp", "tokenPassthrough": True}}],
        UNSUPPORTED,
        "tokenPassthrough",
    ),
}


@pytest.mark.parametrize(("layers", "reason", "field"), REPORTED.values(), ids=REPORTED)
def test_reports_what_the_controller_rejects_or_ignores(
    tmp_path: Path, layers: list[Overrides], reason: str, field: str, snapshot: SnapshotAssertion
) -> None:
    plan = Project.open(write_shop(tmp_path, *layers)).plan()
    assert [(diagnostic.reason, diagnostic.field) for diagnostic in plan.diagnostics] == [
        (reason, f"spec.{field}")
    ]
    assert plan.writable == (reason in ("FieldIgnored", "RefusedByKagent"))
    assert (plan.diagnostics[0].message, plan.diagnostics[0].hint) == snapshot


def test_rejects_model_of_an_earlier_api(tmp_path: Path) -> None:
    edit(write_shop(tmp_path) / "model.yaml", "api.kagent.dev/v1alpha3", "kagent.dev/v1alpha2")
    errors = run("render", "-o", "json", cwd=tmp_path).errors
    assert [(error["reason"], error["field"]) for error in errors] == [(UNSUPPORTED, "apiVersion")]


def test_preview_warns_about_memory_and_cannot_be_written(tmp_path: Path) -> None:
    render(write_shop(tmp_path, MEMORY))
    plan = Project.open(tmp_path).preview()
    assert [(diagnostic.severity, diagnostic.field) for diagnostic in plan.diagnostics] == [
        ("warning", "spec.destinations[0].origin"),  # The preview's runtime has no shell.
        ("warning", "spec.kagent.memory"),
    ]
    assert len(plan.revision(PAIR).manifests) == 1
    with pytest.raises(RenderError):
        plan.write()


@pytest.mark.parametrize("harness", ["kagent-default", "claude-default", "codex-default"])
def test_only_a_preview_stands_in_for_what_kagent_installs(tmp_path: Path, harness: str) -> None:
    template = {"modelConfig": {"name": "default-model-config"}, "systemPrompt": "Help."}
    agent = {
        "apiVersion": "api.kagent.dev/v1alpha3",
        "kind": "Agent",
        "metadata": {"name": "clerk", "namespace": "kagent"},
        "spec": {"harnessRef": {"name": harness}, "template": {"inline": template}},
    }
    (tmp_path / "clerk.yaml").write_text(yaml.safe_dump(agent))
    assert run("init", cwd=tmp_path).status == 0
    plan = Project.open(tmp_path).preview()
    assert sorted((found.severity, found.reason) for found in plan.diagnostics) == [
        ("warning", "HarnessNotFound"),
        ("warning", "ModelConfigNotFound"),
    ]
    assert plan.locked
    assert b"_API_KEY" in b"".join(plan.files.values())
    assert b"_API_KEY" not in b"".join(Project.open(tmp_path).plan().files.values())

    edit(tmp_path / "clerk.yaml", "default-model-config", "default-modle-config")
    plan = Project.open(tmp_path).preview()
    assert [found.reason for found in plan.diagnostics if found.is_error] == ["ModelConfigNotFound"]
    assert not plan.locked


def test_harness_that_is_only_in_the_cluster_gets_no_lock(tmp_path: Path) -> None:
    root = write_shop(tmp_path)
    for file in root.glob("*.yaml"):
        documents = [value for value in yaml.safe_load_all(file.read_text()) if value["kind"] != "Harness"]
        file.write_text(yaml.safe_dump_all(documents))
    assert run("render", cwd=root).status == 0
    assert [file.name for file in root.rglob("*.lock.yaml")] == ["revision.lock.yaml"]
