from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.api.manifests import decode_text, decode_value, manifest, yaml_manifest

if TYPE_CHECKING:
    from kagent_render.diagnostics.model import Diagnostic


CANARY = "hush-hush-value"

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
        "v1alpha3",
        "RemoteMCPServer",
        {"description": "d", "url": "https://h", "headersFrom": [{"name": "A", "value": {"x": CANARY}}]},
    ),
    "default header": ("v1alpha3", "ModelConfig", {"model": "m", "defaultHeaders": {"A": [CANARY]}}),
    "directory token": (
        "v1alpha3",
        "ModelConfig",
        {
            "model": "m",
            "provider": "AzureOpenAI",
            "azureOpenAI": {"azureEndpoint": "https://h", "apiVersion": "v", "azureAdToken": CANARY},
        },
    ),
    "address": ("v1alpha3", "RemoteMCPServer", {"description": "d", "url": f"https://u:{CANARY}@h"}),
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
    "enum": ("v1alpha3", "ModelConfig", {"model": "m", "provider": CANARY}),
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
        yaml_manifest("v1alpha3", "ModelConfig", f"model: m\napiKey: {token}\nmodle: x")
    )
    assert {diagnostic.field: diagnostic.sensitive for diagnostic in diagnostics} == {
        "spec.apiKey": True,
        "spec.modle": False,
    }


FIELDS = (
    *("name", "value", "env", "git", "url", "source", "skills", "tools", "python", "model"),
    *("agentRef", "image", "config", "harness", "deployment", "valueFrom"),
)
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


@settings(max_examples=150, deadline=None)
@given(
    subject=st.one_of(
        st.tuples(
            st.sampled_from(["v1alpha2", "v1alpha3"]),
            st.sampled_from(["Harness", "AgentTemplate", "ModelConfig", "RemoteMCPServer"]),
        ),
        st.tuples(st.just("v1alpha1"), st.sampled_from(["AgentPlugin", "PlatformAgent"])),
    ),
    spec=values,
)
def test_random_specs_never_leak_values(subject: tuple[str, str], spec: Any) -> None:
    version, kind = subject
    inventory, diagnostics = decode_value(manifest(version, kind, spec))
    assert CANARY not in join_messages(diagnostics)
    assert bool(inventory.broken) == any(diagnostic.is_error for diagnostic in diagnostics)
