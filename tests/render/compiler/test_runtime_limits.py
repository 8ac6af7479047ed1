"""Test the diagnostics for settings that kagent-runtime cannot apply, and its reduced egress."""

from __future__ import annotations

from pathlib import Path

import pytest

from kagent_render.manifests.hub import ArtifactSource, GitSource
from tests.render.compiler import boundaries
from tests.running import run
from tests.runtime.python_manifests import agent, manifest, mcp, template
from tests.runtime.repository import CONFIG, harness


def errors(root: Path, model: str, *manifests: str) -> set[tuple[str, str]]:
    (root / "kagent-render.yaml").write_text(CONFIG)
    config = manifest("ModelConfig", "gpt-lead", f"{{model: m, {model}}}")
    (root / "agents.yaml").write_text("".join((harness("python"), config, *manifests)))
    return {
        (each["reason"], each["field"]) for each in run("render", "--offline", "-o", "json", cwd=root).errors
    }


@pytest.mark.parametrize(
    ("model", "field"),
    [
        ("provider: SAPAICore, sapAICore: {baseUrl: 'https://ai.test'}", "provider"),
        ("apiKeyPassthrough: true", "apiKeyPassthrough"),
        ("tls: {disableVerify: true, disableSystemCAs: true}", "tls.disableSystemCAs"),
        ("provider: Bedrock, bedrock: {region: eu-west-1}, tls: {disableVerify: true}", "tls.disableVerify"),
        ("openAI: {'n': 2}", "openAI.n"),
        ("openAI: {seed: 1, apiFormat: responses}", "openAI.seed"),
        ("provider: Ollama, ollama: {options: {num_ctx: '8192', seed: '1'}}", "ollama.options.num_ctx"),
        ("provider: Ollama, ollama: {options: {seed: random}}", "ollama.options.seed"),
    ],
)
def test_unsupported_model_setting_is_an_error(tmp_path: Path, model: str, field: str) -> None:
    assert errors(tmp_path, model, template("lead")) == {("CapabilityUnsupported", f"spec.{field}")}


def test_tools_may_share_a_name_because_the_runtime_renames_them(tmp_path: Path) -> None:
    servers = [
        manifest("RemoteMCPServer", name, f"{{description: d, url: 'https://{name}.test'}}") for name in "ab"
    ]
    lead = template("lead", mcp("a", "review"), mcp("b", "review"), agent("review", "helper", "Dedicated"))
    assert errors(tmp_path, "", *servers, lead, template("helper")) == set()


def test_only_other_runtimes_reach_skill_sources() -> None:
    source = GitSource("https://git.test/skills", "a" * 40)
    lead = boundaries.template(
        "lead", f"skills: [{{name: one, source: {{git: {{url: '{source.url}', commit: {source.commit}}}}}}}]"
    )
    packages = {ArtifactSource(source): boundaries.skill("one")}
    ours, other = (
        set(boundaries.bundle(lead, packages=packages, runtime=name).egress)
        for name in ("kagent-runtime", "other")
    )
    assert ours == {"http://ollama.example.com:11434"}
    assert other - ours == {"https://git.test:443"}
