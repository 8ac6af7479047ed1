"""Detection of credentials in manifests, and their exclusion from diagnostics."""

from __future__ import annotations

import string
from typing import TYPE_CHECKING, Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kagent_render.common.diagnostics.model import Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.compiler.validate.literals import check_literals
from kagent_render.redaction.credentials import looks_like_credential
from kagent_render.redaction.display import hide_edit
from kagent_render.redaction.evidence import find_evidence, find_keys
from tests.render.manifests.manifests import decode_text, decode_value, manifest, yaml_manifest
from tests.sample_manifests import documents
from tests.tokens import fake_token, pem_marker

if TYPE_CHECKING:
    from kagent_render.common.diagnostics.model import Diagnostic


HEX = string.hexdigits[:16]


PLUGIN = "agentRef: a\nimage: i\n"
AGENT = "harness: {clusterName: c, location: l, projectId: p}\n"


CANARY = "hush-hush-value"


FIELDS = (
    "name",
    "value",
    "env",
    "git",
    "url",
    "source",
    "skills",
    "tools",
    "python",
    "model",
    "agentRef",
    "image",
    "config",
    "harness",
    "deployment",
    "valueFrom",
)


PASSWORD = fake_token("", 24)

CREDENTIALS = {
    "OpenAI key": ("X", fake_token("sk-proj-", 48)),
    "Anthropic key": ("X", fake_token("sk-ant-api03-", 80)),
    "AWS access key id": ("X", fake_token("AKIA", 16, string.ascii_uppercase + string.digits)),
    "AWS temporary key id": ("X", fake_token("ASIA", 16, string.ascii_uppercase + string.digits)),
    "GitHub token": ("X", fake_token("ghp_", 36)),
    "GitHub fine-grained token": ("X", fake_token("github_pat_", 40)),
    "GitLab token": ("X", fake_token("glpat-", 20)),
    "Slack bot token": ("X", fake_token("xoxb-", 30)),
    "Google API key": ("X", fake_token("AIza", 35)),
    "Hugging Face token": ("X", fake_token("hf_", 34)),
    "JSON web token": ("X", f"{fake_token('eyJ', 20)}.{fake_token('eyJ', 30)}.{fake_token('', 40)}"),
    "private key": ("X", pem_marker("BEGIN", "RSA") + "\nMIIE"),
    "private key without algorithm": ("X", pem_marker("BEGIN")),
    "inside other text": ("X", f"--token={fake_token('ghp_', 36)}"),
    "password in a URL": ("DATABASE", f"postgres://app:{PASSWORD}@db:5432/x"),
    "bearer header": ("Authorization", "Bearer " + fake_token("", 32)),
    "random key": ("SERVICE_KEY", fake_token("", 32)),
    "random hex token": ("SERVICE_TOKEN", fake_token("", 40, HEX)),
    "random password": ("DB_PASSWORD", fake_token("", 20)),
    "random secret": ("CLIENT_SECRET_VALUE", fake_token("", 32)),
    "header of a key": ("X-Api-Key", fake_token("", 32)),
    "UUID as a token": ("API_TOKEN", "550e8400-e29b-41d4-a716-446655440000"),
}

HARMLESS = {
    "random value of a plain name": ("COMMIT", fake_token("", 40, HEX)),
    "short value": ("API_KEY", "none"),
    "placeholder": ("API_KEY", "${API_KEY}"),
    "shell reference": ("API_KEY", "$(API_KEY)"),
    "template": ("API_KEY", "{{ .Values.apiKey }}"),
    "angle brackets": ("API_KEY", "<your-api-key-goes-here-1>"),
    "path": ("TLS_KEY", "/var/run/secrets/tls/server-1.key"),
    "home path": ("SSH_KEY", "~/.ssh/id_ed25519_production"),
    "address": ("JWKS_SECRET_URL", "https://login.example.com/v2/9f86d081884c7d659a2feaa0c55ad015"),
    "address with a user alone": ("REPO", "ssh://git@github.com/acme/agents"),
    "address with a placeholder": ("DATABASE", "postgres://app:$(PASSWORD)@db/x"),
    "name of a Secret": ("SECRET_NAME", "production-database-credentials"),
    "name with numbers": ("PARTITION_KEY", "customer-2024-01-region-west-3"),
    "ARN": ("KMS_KEY", "arn:aws:kms:eu-west-1:123456789012:key/1234abcd"),
    "public key": ("SSH_KEY", "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ1x"),
    "public PEM": ("X", "-----BEGIN PUBLIC KEY-----"),
    "prefix alone": ("X", "sk-"),
    "word with the prefix inside": ("X", "task-management-and-risk-assessment-desk-one"),
    "sentence": ("PASSWORD_POLICY", "at least 12 characters with 1 digit"),
    "number": ("MAX_TOKEN", "131072131072131072"),
    "model": ("MODEL", "gpt-4o-mini-2024-07-18"),
    "inert placeholder": ("OPENAI_API_KEY", "kagent-credential-injected"),
}


@pytest.mark.parametrize(("name", "value"), CREDENTIALS.values(), ids=CREDENTIALS)
def test_detects_credential(name: str, value: str) -> None:
    assert looks_like_credential(name, value)
    assert find_evidence(name, value) or "BEGIN" in value  # The first line alone is not yet a key.


@pytest.mark.parametrize(("name", "value"), HARMLESS.values(), ids=HARMLESS)
def test_ignores_harmless_value(name: str, value: str) -> None:
    assert not looks_like_credential(name, value)
    assert not find_evidence(name, value)


@pytest.mark.parametrize(
    ("piece", "expected"),
    [
        ("eyJ-", False),
        ("a", False),
        ("a://", False),
        ("a://b:", False),
        ("-----BEGIN A ", False),
        ("sk-", True),
    ],
)
def test_scans_very_long_values(piece: str, expected: bool) -> None:
    # A quadratic scan would time out on these inputs.
    assert looks_like_credential("NAME", piece * 1_000_000) is expected


KAGENT_CASES = {
    "Harness": (
        "v1alpha2",
        f"python: {{}}\nenv:\n- name: A\n  value: {fake_token('ghp_', 36)}",
        "spec.env[0].value",
        "credentialRef",
    ),
    "RemoteMCPServer": (
        "v1alpha2",
        f"description: d\nurl: https://h\nheadersFrom:\n- name: Authorization\n  value: Bearer {PASSWORD}",
        "spec.headersFrom[0].value",
        "valueFrom",
    ),
    "ModelConfig": (
        "v1alpha2",
        f"model: m\ndefaultHeaders:\n  X-Api-Key: {PASSWORD}",
        "spec.defaultHeaders.X-Api-Key",
        "apiKeySecret",
    ),
}
TOKEN = fake_token("ghp_", 36)
KUBEAGENTS_CASES = [
    pytest.param(
        "AgentPlugin",
        f"{PLUGIN}env: [{{name: A}}, {{name: SERVICE_TOKEN, value: {PASSWORD}}}]",
        "spec.env[1].value",
        "valueFrom.secretKeyRef",
        id="a variable of a plugin",
    ),
    pytest.param(
        "AgentPlugin",
        f"{PLUGIN}config: |\n  platforms:\n    slack: {{token: {fake_token('xoxb-', 30)}}}",
        "spec.config",
        "valueFrom.secretKeyRef",
        id="a token in a plugin's config",
    ),
    pytest.param(
        "AgentPlugin",
        f"{PLUGIN}config: |\n  {'# x' * 9000}\n  a: {TOKEN}\n  b: {TOKEN}",
        "spec.config",
        "valueFrom.secretKeyRef",
        id="a token far down in a plugin's config",
    ),
    pytest.param(
        "PlatformAgent",
        f"{AGENT}deployment: {{env: [{{name: A, value: {TOKEN}}}]}}",
        "spec.deployment.env[0].value",
        "valueFrom.secretKeyRef",
        id="a variable of an agent",
    ),
]


@pytest.mark.parametrize(("kind", "spec", "field", "fix"), KUBEAGENTS_CASES)
def test_warns_about_credential_in_plugin_or_platform_agent(
    kind: str, spec: str, field: str, fix: str
) -> None:
    (warning,) = check_literals(documents(yaml_manifest("v1alpha1", kind, spec)))
    assert (warning.reason, warning.severity) == (Reason.CREDENTIAL_LITERAL, Severity.WARNING)
    assert (warning.field, warning.sensitive) == (field, True)
    assert warning.hint is not None
    assert fix in warning.hint


@pytest.mark.parametrize("kind", KAGENT_CASES)
def test_warning_suggests_secret_reference(kind: str) -> None:
    version, spec, field, fix = KAGENT_CASES[kind]
    (warning,) = check_literals(documents(yaml_manifest(version, kind, spec)))
    assert (warning.reason, warning.severity) == (Reason.CREDENTIAL_LITERAL, Severity.WARNING)
    assert (warning.field, warning.sensitive) == (field, True)
    assert warning.hint is not None
    assert fix in warning.hint


@pytest.mark.parametrize(
    ("name", "value", "answer"),
    [
        ("A", TOKEN, "key"),
        ("A", f"{pem_marker('BEGIN')}\n{fake_token('', 64)}", "key"),
        ("A", CREDENTIALS["JSON web token"][1], "suspicious"),
        ("A", CREDENTIALS["Google API key"][1], "suspicious"),
        ("A", f"Bearer {fake_token('', 40, HEX)}", "suspicious"),
        ("A", "Bearer hunter", "suspicious"),
        ("A", "postgres://app:hunter@db/x", "suspicious"),
        ("A", f"https://example.com/mcp?key={PASSWORD}", "suspicious"),
        ("A", f"run --api-key {PASSWORD}", "suspicious"),
        ("Authorization", "Custom hunter", "suspicious"),
        ("DB_PASSWORD", "quiet-otter-lamp", "suspicious"),
        ("ALERT_WEBHOOK", f"https://example.com/hooks/{PASSWORD}", "suspicious"),
        ("systemPrompt", f"Log in with token: {PASSWORD} and go on.", "suspicious"),
        ("systemPrompt", "Password: ask the user. Send it as a Bearer token.", "harmless"),
        ("Authorization", "Bearer kagent-credential-injected", "harmless"),
        ("Authorization", "Bearer ${TOKEN}", "harmless"),
        ("JIRA_PROJECT_KEY", "OPS", "harmless"),
        ("CACHE_KEY", "build-linux-amd64-v2", "harmless"),
        ("OPENAI_API_KEY", "agentgateway", "harmless"),
        ("TOKEN_REFRESH_SECONDS", "300", "harmless"),
        ("PASSWORD_MAX_AGE", "90d", "harmless"),
        ("DB_PASSWORD", "x$(cat password)", "harmless"),
        ("systemPrompt", f"The API key is {PASSWORD}.", "suspicious"),
        ("OTEL_EXPORTER_OTLP_HEADERS", f"x-team={PASSWORD}", "suspicious"),
        ("STORAGE", f"AccountName=a;AccountKey={PASSWORD}", "suspicious"),
        ("Idempotency-Key", PASSWORD, "harmless"),
        ("REPUBLIC_API_KEY", PASSWORD, "suspicious"),
        ("DATABASE", "Server=x;Pwd=hunter2;", "suspicious"),
        ("PASSWORD_HASH_ALGORITHM", "bcrypt", "harmless"),
        ("TIER", "Basic plan", "harmless"),
    ],
)
def test_three_answers(name: str, value: str, answer: str) -> None:
    evidence = find_evidence(name, value)
    assert (bool(find_keys(value)), bool(evidence)) == (answer == "key", answer != "harmless")
    _, shown = hide_edit(None, value, (name,))
    assert [part for part in evidence if part in shown] == []


SPECS: dict[str, tuple[str, str, dict[str, Any]]] = {
    "env literal": ("v1alpha2", "Harness", {"python": {}, "env": [{"name": "A", "value": [CANARY]}]}),
    "misspelled env literal": (
        "v1alpha2",
        "Harness",
        {"python": {}, "env": [{"name": "A", "valeu": CANARY}]},
    ),
    "env literal with a reference": (
        "v1alpha2",
        "Harness",
        {"python": {}, "env": [{"name": "A", "value": CANARY, "credentialRef": {"name": "s", "key": "k"}}]},
    ),
    "env literal set twice": (
        "v1alpha2",
        "Harness",
        {"python": {}, "env": [{"name": "A", "value": CANARY}, {"name": "A", "value": CANARY}]},
    ),
    "header literal": (
        "v1alpha2",
        "RemoteMCPServer",
        {"description": "d", "url": "https://h", "headersFrom": [{"name": "A", "value": {"x": CANARY}}]},
    ),
    "default header": ("v1alpha2", "ModelConfig", {"model": "m", "defaultHeaders": {"A": [CANARY]}}),
    "address": ("v1alpha2", "RemoteMCPServer", {"description": "d", "url": f"https://u:{CANARY}@h"}),
    "variable of a plugin": (
        "v1alpha1",
        "AgentPlugin",
        {"agentRef": "a", "image": "i", "env": [{"name": "A", "value": CANARY, "valueFrom": {"x": CANARY}}]},
    ),
    "config of a plugin": (
        "v1alpha1",
        "AgentPlugin",
        {"agentRef": "a", "image": "i", "config": {"a": CANARY}},
    ),
    "image of a plugin": ("v1alpha1", "AgentPlugin", {"agentRef": "a", "image": f"https://u:{CANARY}@h/i"}),
    "variable of an agent": (
        "v1alpha1",
        "PlatformAgent",
        {"deployment": {"env": [{"name": "A", "value": [CANARY]}]}},
    ),
    "variable of an agent's sidecar": (
        "v1alpha1",
        "PlatformAgent",
        {"deployment": {"sidecars": [{"env": [{"name": "A", "value": CANARY}]}]}},
    ),
    "enum": ("v1alpha2", "ModelConfig", {"model": "m", "provider": CANARY}),
    "Git URL": (
        "v1alpha2",
        "AgentTemplate",
        {
            "modelConfig": {"name": "m"},
            "skills": [{"name": "s", "source": {"git": {"url": f"https://{CANARY}@h", "commit": CANARY}}}],
        },
    ),
}


def join_messages(diagnostics: list[Diagnostic]) -> str:
    return " ".join(
        f"{diagnostic.message} {diagnostic.hint} {diagnostic.field}" for diagnostic in diagnostics
    )


@pytest.mark.parametrize("name", SPECS)
def test_messages_never_include_values(name: str) -> None:
    _, diagnostics = decode_value(manifest(*SPECS[name]))
    assert diagnostics
    assert CANARY not in join_messages(diagnostics)


@pytest.mark.parametrize("name", [name for name in SPECS if name != "enum"])
def test_lines_with_possible_credentials_are_sensitive(name: str) -> None:
    _, diagnostics = decode_value(manifest(*SPECS[name]))
    assert all(diagnostic.sensitive for diagnostic in diagnostics)


def test_only_errors_on_the_same_line_as_a_literal_are_sensitive() -> None:
    spec = "python: {}\nworkload: {image: x}\nsubstrate: {}\nenv: [{name: A, value: x}]"
    _, diagnostics = decode_text(yaml_manifest("v1alpha2", "Harness", spec))
    assert {diagnostic.sensitive for diagnostic in diagnostics} == {False}
    flow = "{python: {}, workload: {image: x}, env: [{name: A, value: x}]}"
    _, diagnostics = decode_text(yaml_manifest("v1alpha2", "Harness", flow))
    assert [(diagnostic.field, diagnostic.sensitive) for diagnostic in diagnostics] == [
        ("spec.workload.image", True)
    ]


def test_unknown_field_with_credential_is_sensitive() -> None:
    token = "ghp_" + "a1" * 18
    _, diagnostics = decode_text(
        yaml_manifest("v1alpha2", "ModelConfig", f"model: m\napiKey: {token}\nmodle: x")
    )
    assert {diagnostic.field: diagnostic.sensitive for diagnostic in diagnostics} == {
        "spec.apiKey": True,
        "spec.modle": False,
    }


values = st.recursive(
    st.one_of(st.none(), st.booleans(), st.integers(), st.just(CANARY), st.just(f"https://u:{CANARY}@h")),
    lambda nested: st.one_of(
        st.lists(nested, max_size=3),
        st.dictionaries(
            st.sampled_from(FIELDS),
            nested,
            max_size=4,
        ),
    ),
    max_leaves=12,
)


@settings(max_examples=60, deadline=None)
@given(
    subject=st.one_of(
        st.tuples(
            st.just("v1alpha2"),
            st.sampled_from(["Harness", "AgentTemplate", "ModelConfig", "RemoteMCPServer"]),
        ),
        st.tuples(st.just("v1alpha1"), st.sampled_from(["AgentPlugin", "PlatformAgent"])),
    ),
    spec=values,
)
def test_random_specs_never_leak_values(subject: tuple[str, str], spec: Any) -> None:
    version, kind = subject
    index, diagnostics = decode_value(manifest(version, kind, spec))
    assert CANARY not in join_messages(diagnostics)
    assert bool(index.broken) == any(diagnostic.is_error for diagnostic in diagnostics)


@pytest.mark.parametrize(
    "prefix",
    [
        "ABSK",
        "ya29.",
        "gsk_",
        "npm_",
        "sk_live_",
        "rk_live_",
        "gho_",
        "ghr_",
        "ghs_",
        "ghu_",
        "xoxa-",
        "xoxe-",
        "xoxo-",
        "xoxp-",
        "xoxr-",
        "xoxs-",
        "xapp-",
        "hooks.slack.com/services/T1/B1/",
        pytest.param(pem_marker("BEGIN") + r"\n", id="private key in JSON"),
    ],
)
def test_less_common_format_is_a_key(prefix: str) -> None:
    assert find_keys(f"Use {fake_token(prefix, 40)} here.")
