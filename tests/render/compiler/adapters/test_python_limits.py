"""Test that a model option which kagent-runtime cannot apply fails the render."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.running import run
from tests.runtime.python_manifests import manifest, template
from tests.runtime.repository import CONFIG, harness

_CACHED = "provider: Bedrock, bedrock: {region: us-east-1, promptCaching: true, cacheTTL: 1h}"
_ARN = "arn:aws:bedrock:us-east-1:123456789012"
_VERTEX = "provider: GeminiVertexAI, geminiVertexAI: {projectID: p, location: l, temperature: '0'}"


@pytest.mark.parametrize(
    ("model", "settings", "rejected"),
    [
        ("global.anthropic.claude-sonnet-4-6", _CACHED, []),
        (f"{_ARN}:application-inference-profile/abc123", _CACHED, []),
        (f"{_ARN}:inference-profile/us.meta.llama3-3-70b-v1:0", _CACHED, ["spec.bedrock.promptCaching"]),
        ("deepseek.v3.2", _CACHED, ["spec.bedrock.promptCaching"]),
        ("amazon.nova-pro-v1:0", _CACHED, ["spec.bedrock.cacheTTL"]),
        ("m", "openAI: {seed: 0}", ["spec.openAI.seed"]),
        ("m", _VERTEX, ["spec.geminiVertexAI.temperature"]),
    ],
)
def test_option_applies_or_fails(tmp_path: Path, model: str, settings: str, rejected: list[str]) -> None:
    config = manifest("ModelConfig", "gpt-lead", f"{{model: '{model}', {settings}}}")
    (tmp_path / "kagent-render.yaml").write_text(CONFIG)
    (tmp_path / "agents.yaml").write_text(harness("python") + config + template("lead"))
    diagnostics = json.loads(run("render", "--offline", "-o", "json", cwd=tmp_path).out)["diagnostics"]
    assert [found["field"] for found in diagnostics if found["reason"] == "CapabilityUnsupported"] == rejected
    assert "FieldIgnored" not in [found["reason"] for found in diagnostics]
