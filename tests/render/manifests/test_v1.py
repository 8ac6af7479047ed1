"""Validation of kagent 1.0 manifests."""

from __future__ import annotations

import pytest
from syrupy.assertion import SnapshotAssertion

from kagent_render.common.diagnostics.model import Diagnostic
from kagent_render.compiler.validate.literals import check_literals
from kagent_render.manifests.decoding import decode_document
from kagent_render.manifests.hub import KAGENT_V1
from tests.render.manifests.manifests import DIGEST, documents
from tests.sample_manifests import format_manifest
from tests.tokens import fake_token

_REQUIRED = {
    "Harness": "substrate: {workerPoolRef: {name: p}, snapshotPolicy: {location: 's3://b'}},",
    "ModelConfig": "model: m,",
    "RemoteMCPServer": "description: d, url: 'https://a.example',",
}
_HARNESS = "harnessRef: {name: h}"
_CHILD = "name: a, description: d, templateRef: {name: t}"
_JWT = "actorJwt: {audiences: [a]}"


def _validate(kind: str, spec: str) -> list[Diagnostic]:
    (document,) = documents(
        format_manifest(KAGENT_V1, kind, "subject", f"{{{_REQUIRED.get(kind, '')} {spec}}}")
    )
    return decode_document(document).diagnostics


OUTDATED = {
    "templateRef": ("Agent", f"templateRef: {{name: t}}, {_HARNESS}"),
    "harness": ("Agent", "template: {ref: {name: t}}, harness: {kagent: {}}"),
    "template.systemPrompt": (
        "Agent",
        f"template: {{systemPrompt: p, modelConfig: {{name: m}}}}, {_HARNESS}",
    ),
    "egress": ("Agent", f"template: {{inline: {{}}}}, egress: [], {_HARNESS}"),
    "type": ("Agent", "type: Declarative, declarative: {}"),
    "python": ("Harness", "python: {}"),
    "allowedAgentTemplates": ("Harness", "kagent: {}, allowedAgentTemplates: {selector: {}}"),
    "env[0].credentialRef": ("Harness", "kagent: {}, env: [{name: A, credentialRef: {name: s, key: k}}]"),
    "tools[0].agent": ("AgentTemplate", f"tools: [{{agent: {{{_CHILD}}}}}]"),
    "tools[0].subAgent.isolation": (
        "AgentTemplate",
        f"tools: [{{subAgent: {{{_CHILD}, isolation: Shared}}}}]",
    ),
    "apiKeyPassthrough": ("ModelConfig", "apiKeyPassthrough: true"),
    "openAI.tokenExchange": ("ModelConfig", "openAI: {tokenExchange: {}}"),
    "tls.caCertSecretRef": ("RemoteMCPServer", "tls: {caCertSecretRef: s, caCertSecretKey: k}"),
}


@pytest.mark.parametrize("field", OUTDATED)
def test_outdated_field_gets_one_error_that_names_the_replacement(
    field: str, snapshot: SnapshotAssertion
) -> None:
    (error,) = _validate(*OUTDATED[field])
    assert (error.reason, error.field) == ("UnknownField", f"spec.{field}")
    assert f"{error.message}: {error.hint}" == snapshot


def _authenticated(fields: str, origin: str = "https://a.example") -> str:
    return f"destinations: [{{origin: '{origin}', authentication: {{{fields}}}}}]"


@pytest.mark.parametrize(
    ("kind", "spec", "field"),
    [
        ("Agent", f"template: {{ref: {{name: t}}, inline: {{}}}}, {_HARNESS}", "template"),
        (
            "Agent",
            f"template: {{inline: {{outputSchema: text}}}}, {_HARNESS}",
            "template.inline.outputSchema",
        ),
        ("Harness", f"byo: {{}}, workload: {{image: 'a@{DIGEST}', command: []}}", "workload.command"),
        ("Harness", "byo: {}, workload: {command: [a]}", "workload.image"),
        ("Harness", "kagent: {}, env: [{name: A}]", "env[0].value"),
        ("Harness", "kagent: {compaction: {}}", "compaction"),
        ("Harness", "kagent: {compaction: {tokenThreshold: 1}}", "tokenThreshold"),
        (
            "Harness",
            "kagent: {compaction: {compactionInterval: 1, summarizer: {promptTemplate: a}}}",
            "promptTemplate",
        ),
        ("AgentTemplate", "outputSchemaStrict: true", "outputSchemaStrict"),
        ("ModelConfig", f"apiKeySecret: s, apiKeySecretKey: k, {_JWT}", "actorJwt"),
        ("ModelConfig", "apiKeySecret: s, apiKeySecretKey: k, tokenPassthrough: false", "tokenPassthrough"),
        ("ModelConfig", f"provider: SAPAICore, {_JWT}", "actorJwt"),
        ("ModelConfig", "openAI: {reasoningEffort: max}", "reasoningEffort"),
        ("ModelConfig", "openAI: {timeout: 0}", "timeout"),
        ("ModelConfig", "provider: Gemini, gemini: {baseUrl: 'https://a.example?b'}", "baseUrl"),
        (
            "ModelConfig",
            "provider: Bedrock, bedrock: {region: r, additionalModelRequestFields: []}",
            "additionalModelRequestFields",
        ),
        ("ModelConfig", f"provider: Ollama, {_JWT}", "actorJwt"),
        ("ModelConfig", "actorJwt: {audiences: [kagent-runtime]}", "audiences[0]"),
        ("ModelConfig", "mistral: {}", "mistral"),
        ("ModelConfig", "provider: AzureOpenAI, azureOpenAI: {azureEndpoint: 'https://a'}", "apiVersion"),
        ("RemoteMCPServer", f"tokenPassthrough: true, {_JWT}", "actorJwt"),
        ("RemoteMCPServer", "timeout: 0s", "timeout"),
        (
            "RemoteMCPServer",
            "tokenPassthrough: true, headersFrom: [{name: AUTHORIZATION, value: ''}]",
            "headersFrom",
        ),
        ("RemoteMCPServer", f"{_JWT}, headersFrom: [a]", "headersFrom[0]"),
        (
            "RemoteMCPServer",
            "headersFrom: [{name: Cookie, valueFrom: {type: Secret, name: s, key: k}}]",
            "headersFrom",
        ),
        ("EgressPolicy", _authenticated(f"header: a, {_JWT}", "https://*.a.example"), "authentication"),
        ("EgressPolicy", _authenticated(f"header: Cookie, {_JWT}"), "header"),
        ("EgressPolicy", _authenticated(f'header: a, prefix: "a\\n", {_JWT}'), "prefix"),
        (
            "EgressPolicy",
            _authenticated("header: a, secretKeyRef: {name: s, key: k, optional: true}"),
            "optional",
        ),
    ],
)
def test_invalid_spec(kind: str, spec: str, field: str) -> None:
    (error,) = _validate(kind, spec)
    assert error.reason == "InvalidSpec"
    assert str(error.field).endswith(f".{field}")


@pytest.mark.parametrize(
    "host",
    [
        "a.example/",
        "A.example",
        "10.0.0.1",
        "[::1]",
        "*",
        "*.com",
        "a.*.b.com",
        "u:p@a.example",
        "a:0",
        "a:65536",
    ],
)
def test_invalid_origin(host: str) -> None:
    (error,) = _validate("EgressPolicy", f"destinations: [{{origin: 'https://{host}'}}]")
    assert (error.reason, error.field) == ("InvalidSpec", "spec.destinations[0].origin")


@pytest.mark.parametrize("arguments", ["--api-key=" + fake_token("", 20), "--token, " + fake_token("", 20)])
def test_credential_in_arguments_is_reported_without_showing_it(arguments: str) -> None:
    (warning,) = check_literals(
        documents(
            format_manifest(
                "api.kagent.dev/v1alpha3", "Harness", "h", f"{{workload: {{args: [{arguments}]}}}}"
            )
        )
    )
    assert (warning.reason, warning.sensitive) == ("CredentialLiteral", True)


@pytest.mark.parametrize(
    ("kind", "spec"),
    [
        ("Agent", f"template: {{inline: {{modelConfig: {{name: m, namespace: team}}}}}}, {_HARNESS}"),
        ("AgentTemplate", "tools: [{mcp: {server: {kind: RemoteMCPServer, name: s, namespace: team}}}]"),
        ("Harness", "kagent: {memory: {modelConfigRef: {name: m, namespace: team}}}"),
    ],
)
def test_model_and_server_references_may_name_only_their_own_namespace(kind: str, spec: str) -> None:
    assert _validate(kind, spec) == []
    (error,) = _validate(kind, spec.replace("team", "other"))
    assert error.reason == "CrossNamespaceReference"


def test_other_references_have_no_namespace() -> None:
    (error,) = _validate("Agent", f"template: {{ref: {{name: t, namespace: team}}}}, {_HARNESS}")
    assert (error.reason, error.field) == ("CrossNamespaceReference", "spec.template.ref.namespace")
