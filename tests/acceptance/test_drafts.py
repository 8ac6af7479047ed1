"""A draft that cannot work is told so, and a manifest of another tool is left alone."""

from __future__ import annotations

import json
import shutil
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.acceptance.project import (
    CONFIG,
    HARNESS,
    KAGENT_API,
    MODEL,
    NAMESPACE,
    PROPOSAL_API,
    RESEARCHER,
    REVIEWER,
    Project,
)
from tests.sample_manifests import build_manifest
from tests.support import REPOSITORY

TEMPLATE = {
    "modelConfig": {"name": MODEL},
    "systemPrompt": "Hi.",
    "harnesses": {"include": [{"name": HARNESS}]},
}
AGENT = {"harnessRef": {"name": HARNESS}, "template": {"ref": {"name": REVIEWER}}}
V0_AGENT = {"type": "Declarative", "declarative": {"modelConfig": MODEL, "systemMessage": "Hi."}}
NO_KEY = ("CredentialUnsupported", "spec.apiKeySecret")


def list_warnings(project: Project) -> list[tuple[str, str]]:
    diagnostics = project.render()["diagnostics"]
    return [(found["reason"], found["field"]) for found in diagnostics if found["severity"] == "warning"]


@pytest.mark.parametrize(
    ("agent", "spec", "warning"),
    [
        ("assistant", {}, NO_KEY),
        (RESEARCHER, {}, NO_KEY),
        (REVIEWER, {"provider": "Anthropic"}, NO_KEY),
        (RESEARCHER, {"openAI": {"baseUrl": "https://API.mistral.ai/v1"}}, NO_KEY),
        (
            REVIEWER,
            {
                "provider": "AzureOpenAI",
                "azureOpenAI": {"azureEndpoint": "https://a.example.com", "apiVersion": "v"},
            },
            NO_KEY,
        ),
        (RESEARCHER, {"provider": "Ollama", "ollama": {}}, ("EgressUnsupported", "spec.ollama.host")),
        (
            REVIEWER,
            {"openAI": {"baseUrl": "http://llm.LOCALHOST:80"}},
            ("EgressUnsupported", "spec.openAI.baseUrl"),
        ),
        (RESEARCHER, {"openAI": {"baseUrl": "http://llm.ai.svc.cluster.local"}}, None),
        (RESEARCHER, {"openAI": {"baseUrl": "https://localhost.example.com"}}, None),
    ],
)
def test_model_that_works_only_locally(
    project: Project, agent: str, spec: dict[str, Any], warning: tuple[str, str] | None
) -> None:
    project.add(PROPOSAL_API, "ModelConfig", "second", spec={"model": "m", **spec})
    project.edit(agent, "spec.modelConfig.name", "second")
    assert list_warnings(project) == ([warning] if warning else [])
    if warning:
        entry = {"reason": warning[0], "object": f"ModelConfig/{NAMESPACE}/second", "why": "It runs locally."}
        project.edit(CONFIG, "spec.accept", [entry])
        project.render("--strict")


def test_one_warning_does_not_hide_another(project: Project) -> None:
    project.edit(
        MODEL,
        "spec",
        {
            "provider": "Ollama",
            "model": "m",
            "ollama": {"host": "https://ollama.com"},
            "apiKeySecret": "s",
            "apiKeySecretKey": "k",
        },
    )
    assert {("FieldIgnored", "spec.apiKeySecret"), NO_KEY} <= set(list_warnings(project))
    project.edit(MODEL, "spec", {"model": "m", "openAI": {"baseUrl": "https://llm.corp:8443"}})
    assert list_warnings(project) == [("EgressUnsupported", "spec.openAI.baseUrl")] * 2


def test_each_harness_that_does_not_admit_an_agent_is_reported(project: Project) -> None:
    harness = yaml.safe_load((project.root / f"agents/{HARNESS}.yaml").read_text())
    project.add(PROPOSAL_API, "Harness", "second", spec=harness["spec"])
    harnesses = {"include": [{"name": HARNESS}, {"name": "second"}]}
    project.add(PROPOSAL_API, "AgentTemplate", "unlabelled", spec={**TEMPLATE, "harnesses": harnesses})
    errors = project.run("render").errors
    assert [(error["reason"], error["message"].split("`")[1]) for error in errors] == [
        ("NotAdmitted", HARNESS),
        ("NotAdmitted", "second"),
    ]


@pytest.mark.parametrize("engine", ["python", "claude"])
def test_bedrock_in_china_has_its_own_domain(project: Project, engine: str) -> None:
    project.use_engine(engine, "https://unused.example.com")
    model = {"provider": "Bedrock", "model": "anthropic.claude-v2", "bedrock": {"region": "cn-north-1"}}
    project.edit(MODEL, "spec", model)
    project.render()
    (sandbox,) = project.lock("assistant")["sandboxes"].values()
    assert list(sandbox["reaches"]) == ["https://bedrock-runtime.cn-north-1.amazonaws.com.cn:443"]


@pytest.mark.parametrize("name", ["OPENAI_BASE_URL", "OPENAI_ORGANIZATION", "OLLAMA_API_BASE"])
def test_variable_for_all_models_is_reported(project: Project, name: str) -> None:
    project.edit(HARNESS, "spec.env", [{"name": name, "value": "a"}])
    assert list_warnings(project) == [("FieldIgnored", "spec.env[0].name")]


@pytest.mark.parametrize(
    ("name", "field", "value"),
    [
        (MODEL, "spec.model", ""),
        (MODEL, "spec.model", " "),
        ("assistant", "metadata.labels", {f"label-{number}": "a" for number in range(257)}),
    ],
)
def test_value_that_cannot_work(project: Project, name: str, field: str, value: object) -> None:
    project.edit(name, field, value)
    error = project.refuse()
    assert (error["reason"], error["field"]) == ("InvalidSpec", field)


@pytest.mark.parametrize(
    ("tool", "header", "field"),
    [
        ("*", "X-Key", "spec.tools[0].mcp.tools[1]"),
        ("get_*", "X-Key", "spec.tools[0].mcp.tools[1]"),
        ("get", "Cookie", "spec.headersFrom[0].name"),
    ],
)
def test_binding_that_cannot_work(project: Project, tool: str, header: str, field: str) -> None:
    headers = [{"name": header, "valueFrom": {"type": "Secret", "name": "s", "key": "k"}}]
    spec = {"description": "", "url": "https://desk.example.com", "headersFrom": headers}
    project.add(PROPOSAL_API, "RemoteMCPServer", "desk", spec=spec)
    server = {"kind": "RemoteMCPServer", "name": "desk"}
    project.edit(RESEARCHER, "spec.tools", [{"mcp": {"server": server, "tools": ["find", tool]}}])
    assert project.refuse()["field"] == field


@pytest.mark.parametrize("suffix", ["yaml", "json"])
@pytest.mark.parametrize(
    ("api", "kind", "spec", "field"),
    [
        ("kagent.io/v1alpha2", "AgentTemplate", TEMPLATE, "apiVersion"),
        ("v1", "AgentTemplate", TEMPLATE, "apiVersion"),
        ("", "AgentTemplate", TEMPLATE, "apiVersion"),
        (PROPOSAL_API, "Template", TEMPLATE, "kind"),
        (PROPOSAL_API, "Agent", TEMPLATE, "kind"),
        (PROPOSAL_API, "Agnet", AGENT, "kind"),
        (KAGENT_API, "", AGENT, "kind"),
        (PROPOSAL_API, "Agent", AGENT, "apiVersion"),
        ("kagent.dev", "Agent", V0_AGENT, "apiVersion"),
        ("kagent.io/v1alpha2", "Harness", {"python": {}, "allowedAgentTemplates": {}}, "apiVersion"),
    ],
)
def test_slip_in_a_new_manifest(
    project: Project, api: str, kind: str, spec: object, field: str, suffix: str
) -> None:
    manifest = build_manifest(api, kind, "new", NAMESPACE, spec=spec)
    (project.root / f"new.{suffix}").write_text(
        json.dumps({key: value for key, value in manifest.items() if value})
    )
    assert project.refuse()["field"] == field


@pytest.mark.oracle
def test_excluding_a_file_does_not_hide_its_slip_in_a_build(project: Project) -> None:
    files = sorted(path.name for path in project.root.glob("agents/*.yaml"))
    kustomization = project.root / "agents/kustomization.yaml"
    kustomization.write_text(json.dumps({"resources": [*files, "new.yaml"]}))
    project.add("kagent.io/v1alpha2", "AgentTemplate", "new", spec=TEMPLATE)
    project.edit(CONFIG, "spec.entrypoints", [{"kustomize": "agents"}])
    project.edit(CONFIG, "spec.sources", ["!agents/new.yaml"])
    assert "kustomizations" in project.refuse()["hint"]
    kustomization.write_text(json.dumps({"resources": files}))
    project.render()


def test_namesakes_of_our_kinds_are_ignored(project: Project) -> None:
    project.add("agent.k8s.elastic.co/v1alpha1", "Agent", "a", spec={"version": "9", "deployment": {}})
    project.add("kagenti.dev/v1alpha1", "Agent", "b", spec={"type": "a", "template": {}, "description": ""})
    project.add("example.com/v1", "Agent", "c", spec={"modelConfig": {"name": "m"}, "systemPrompt": "Hi."})
    project.add("example.com/v1", "AgentTemplate", "d", spec={"systemPrompt": "Hi.", "tools": []})
    project.add("harness.io/v1", "Harness", "e", spec={"env": [], "workload": {"image": "a"}})
    project.add("example.com/v1", "ModelConfig", "f", spec={"model": "m", "provider": "OpenAI"})
    assert list_warnings(project) == []


@pytest.mark.parametrize("pattern", [".agents/*.yaml", "agnets/**", "agents", "rendered/**"])
def test_pattern_that_selects_nothing(project: Project, pattern: str) -> None:
    shutil.copytree(project.root / "agents", project.root / ".agents")
    project.edit(CONFIG, "spec.sources", ["./agents/*.yaml", pattern, "!drafts"])
    assert list_warnings(project) == [("SourceSkipped", "spec.sources[1]")]


@pytest.mark.parametrize("directory", ["**", "agents"])
def test_patterns_that_differ_only_in_their_suffix_count_as_one(project: Project, directory: str) -> None:
    patterns = [f"{directory}/*.{suffix}" for suffix in ("yaml", "yml", "json")]
    project.edit(CONFIG, "spec.sources", [*patterns, "agnets/*.yaml", "agnets/*.yml"])
    assert list_warnings(project) == [("SourceSkipped", f"spec.sources[{index}]") for index in (3, 4)]


def test_v0_agent_cannot_be_named_like_a_file_of_the_output(tmp_path: Path) -> None:
    config = {
        "apiVersion": "render.kagent.dev/v1alpha1",
        "kind": "RenderConfig",
        "spec": {"target": "kagent/v0"},
    }
    (tmp_path / "agents").mkdir()
    (tmp_path / "kagent-render.yaml").write_text(json.dumps(config))
    Project(tmp_path).add(PROPOSAL_API, "Agent", "harness.lock.yaml", spec=V0_AGENT)
    assert Project(tmp_path).refuse()["reason"] == "NameInvalid"


@pytest.mark.oracle
def test_unlisted_team_with_a_kustomization_is_mentioned_once(tmp_path: Path) -> None:
    root = shutil.copytree(REPOSITORY / "examples/teams", tmp_path / "teams")
    for parent in "teams", "envs/staging":
        shutil.copytree(root / parent / "support", root / parent / "sales")
    overlay = root / "envs/staging/sales/kustomization.yaml"
    overlay.write_text(overlay.read_text().replace("support", "sales"))
    (warning,) = (found for found in Project(root).render()["diagnostics"] if "sales" in found["message"])
    assert (warning["reason"], warning["severity"]) == ("AgentNotCompiled", "warning")
