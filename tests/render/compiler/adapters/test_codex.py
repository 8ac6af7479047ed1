"""Tests for configuration that the Codex adapter rejects or warns about."""

from __future__ import annotations

import pytest

from tests.render.compiler.boundaries import template
from tests.render.compiler.codex import codex

LEAD = template("lead")


def openai(spec: str = "", block: str = "") -> str:
    return f"{{model: m{spec}, openAI: {{apiFormat: responses{block}}}}}"


ERRORS = {
    "unsupported provider": (
        (LEAD,), "{provider: Anthropic, model: m}",
        "ProviderUnsupported", "AgentTemplate/lead", "spec.modelConfig.name",
    ),
    "chatCompletions API": (
        (LEAD,), "{model: m, openAI: {apiFormat: chatCompletions}}",
        "ProviderUnsupported", "ModelConfig/gpt", "spec.openAI.apiFormat",
    ),
    "apiFormat unset": (
        (LEAD,), "{model: m}", "ProviderUnsupported", "ModelConfig/gpt", "spec.openAI.apiFormat",
    ),
    "query in base URL": (
        (LEAD,), openai(block=", baseUrl: 'https://h.example.com/v1?a=b'"),
        "ProviderUnsupported", "ModelConfig/gpt", "spec.openAI.baseUrl",
    ),
    "invalid organization": (
        (LEAD,), openai(block=', organization: "a\\n"'),
        "ProviderUnsupported", "ModelConfig/gpt", "spec.openAI.organization",
    ),
    "non-GPT Bedrock model": (
        (LEAD,), "{provider: Bedrock, model: anthropic.claude, bedrock: {region: us-east-1}}",
        "ProviderUnsupported", "ModelConfig/gpt", "spec.model",
    ),
    "unsupported Bedrock region": (
        (LEAD,), "{provider: Bedrock, model: openai.gpt-5, bedrock: {region: ca-west-1}}",
        "ProviderUnsupported", "ModelConfig/gpt", "spec.bedrock.region",
    ),
    "model header that is not ASCII": (
        (LEAD,), openai(', defaultHeaders: {X-A: "é"}'),
        "CapabilityUnsupported", "ModelConfig/gpt", "spec.defaultHeaders.X-A",
    ),
    "framing model header": (
        (LEAD,), openai(", defaultHeaders: {Transfer-Encoding: chunked}"),
        "CapabilityUnsupported", "ModelConfig/gpt", "spec.defaultHeaders.Transfer-Encoding",
    ),
    "padded model header": (
        (LEAD,), openai(", defaultHeaders: {X-A: ' a'}"),
        "CapabilityUnsupported", "ModelConfig/gpt", "spec.defaultHeaders.X-A",
    ),
    "duplicate model header": (
        (LEAD,), openai(", defaultHeaders: {X-A: a, x-a: b}"),
        "CapabilityUnsupported", "ModelConfig/gpt", "spec.defaultHeaders.x-a",
    ),
    "reserved model header": (
        (LEAD,), openai(", defaultHeaders: {authorization: Basic}"),
        "CapabilityUnsupported", "ModelConfig/gpt", "spec.defaultHeaders.authorization",
    ),
    "model option": (
        (LEAD,), openai(block=', temperature: "0.5"'),
        "CapabilityUnsupported", "ModelConfig/gpt", "spec.openAI.temperature",
    ),
}  # fmt: skip


@pytest.mark.parametrize(
    ("texts", "llm", "reason", "source_object", "field"), ERRORS.values(), ids=ERRORS.keys()
)
def test_rejects_unsupported_configuration(
    texts: tuple[str, ...], llm: str, reason: str, source_object: str, field: str
) -> None:
    _, diagnostics = codex(*texts, llm=llm, proven=False)
    errors = [diagnostic for diagnostic in diagnostics if diagnostic.is_error]
    assert [(diagnostic.reason.value, str(diagnostic.object), diagnostic.field) for diagnostic in errors] == [
        (reason, source_object, field)
    ]


@pytest.mark.parametrize(
    ("llm", "field"),
    [
        pytest.param(openai(block=", 'n': 0"), "spec.openAI.n", id="zero option"),
        pytest.param(
            "{provider: Bedrock, model: openai.gpt-5, bedrock: {region: us-east-1}, apiKeySecret: aws,"
            " apiKeySecretKey: k}",
            "spec.apiKeySecretKey",
            id="apiKeySecretKey on Bedrock",
        ),
    ],
)
def test_warns_about_ignored_model_field(llm: str, field: str) -> None:
    _, diagnostics = codex(LEAD, llm=llm, proven=False)
    assert ("FieldIgnored", field) in [
        (diagnostic.reason.value, diagnostic.field) for diagnostic in diagnostics
    ]
    assert not [diagnostic for diagnostic in diagnostics if diagnostic.is_error]
