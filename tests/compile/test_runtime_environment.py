"""MERGED."""

from __future__ import annotations

import pytest

from kagent_render.api.hub import SecretKeyRef
from kagent_render.compile.adapters import python as python
from kagent_render.compile.adapters.base import ModelVariable
from kagent_render.compile.assemble import (
    FIXED_NAMES,
    RESERVED_NAMES,
    check_collisions,
    check_harness_env,
    fixed_variables,
    harness_variables,
    order_environment,
)
from kagent_render.compile.env import EnvVar, Provenance, deduplicate
from kagent_render.compile.policy import Policy
from kagent_render.diagnostics.model import Severity
from tests.manifests import HARNESS, documents, inventory, told


def variables(*names: str, value: str = "") -> tuple[EnvVar, ...]:
    (document,) = documents(HARNESS)
    return tuple(
        EnvVar(name, value or name.lower(), Provenance(document, ("spec", "env", index, "name")))
        for index, name in enumerate(names)
    )


@pytest.mark.parametrize("tools", [True, False])
def test_fixed_variables(tools: bool) -> None:
    policy = Policy("t", controller_name="c", controller_namespace="n", tools_url="https://tools")
    found = {variable.name: variable.value for variable in fixed_variables("name", "ns", policy, tools=tools)}
    assert list(found) == list(FIXED_NAMES if tools else FIXED_NAMES[:-1])
    assert found == {
        "KAGENT_NAME": "name",
        "KAGENT_NAMESPACE": "ns",
        "KAGENT_URL": "http://c.n:8083",
        "KAGENT_GRPC_URL": "c.n:8084",
        "PORT": "80",
        "KAGENT_A2A_GRPC_ADDRESS": "[::]:80",
        "KAGENT_PRE_RESPONSE_TRACE_FLUSH": "true",
        **({"KAGENT_TOOLS_URL": "https://tools"} if tools else {}),
    }


def test_harness_variables() -> None:
    reference = "credentialRef: {name: s, key: k, optional: true}"
    env = f"[{{name: B, value: x}}, {{name: A, {reference}}}, {{name: C, value: ''}}]"
    harness = inventory(HARNESS + f"  env: {env}\n").harnesses["team", "runtime"]
    found = harness_variables(harness)
    assert [(variable.name, variable.value) for variable in found] == [
        ("B", "x"),
        ("A", SecretKeyRef("s", "k", optional=True)),
        ("C", ""),
    ]
    assert [variable.origin and variable.origin.field for variable in found] == [
        ("spec", "env", index, "name") for index in range(3)
    ]


@pytest.mark.parametrize(
    ("adapter", "harness", "fixed", "expected"),
    [
        pytest.param("AB", "CD", "EF", "ABCDEF", id="adapter, Harness, fixed"),
        pytest.param("AB", "BC", "C", "ABC", id="keeps first position"),
        pytest.param("AA", "", "A", "A", id="duplicate"),
        pytest.param("", "", "", "", id="empty"),
    ],
)
def test_environment_order(adapter: str, harness: str, fixed: str, expected: str) -> None:
    parts = [
        [EnvVar(name, part) for name in names]
        for part, names in zip("123", (adapter, harness, fixed), strict=True)
    ]
    assert "".join(variable.name for variable in order_environment(*parts)) == expected


def test_last_value_wins() -> None:
    found = deduplicate([EnvVar("A", "1"), EnvVar("B", "2"), EnvVar("A", "3")])
    assert [(variable.name, variable.value) for variable in found] == [("A", "3"), ("B", "2")]


@pytest.mark.parametrize("name", sorted(RESERVED_NAMES))
def test_rejects_reserved_name(name: str) -> None:
    assert told(list(check_harness_env((), variables("OTHER", name), python, {}))) == [
        ("ReservedEnvName", "spec.env[1].name")
    ]


def test_warns_when_harness_overrides_provider() -> None:
    (diagnostic,) = check_harness_env(
        variables("OPENAI_API_KEY", value="ours"), variables("LEVEL", "OPENAI_API_KEY"), python, {}
    )
    assert told([diagnostic]) == [("EnvOverridesProvider", "spec.env[1].name")]
    assert diagnostic.severity is Severity.WARNING


def test_detects_conflicting_values() -> None:
    document = documents(HARNESS)[0]
    first, second = (Provenance(document, ("spec", "tools", index)) for index in range(2))
    same = [ModelVariable(EnvVar("A", "x"), first), ModelVariable(EnvVar("A", "x"), second)]
    other = [*same[:1], ModelVariable(EnvVar("A", SecretKeyRef("s", "k")), second)]
    assert list(check_collisions(same, frozenset())) == []
    assert told(list(check_collisions(other, frozenset()))) == [("CredentialUnsupported", "spec.tools[1]")]
    assert list(check_collisions(other, frozenset("A"))) == []


@pytest.mark.parametrize(
    ("variable", "size"),
    [
        (EnvVar("A", "x"), 3),
        (EnvVar("A", ""), 2),
        (EnvVar("A", "ü"), 4),
        (EnvVar("A", SecretKeyRef("a-long-name", "key")), 2),
    ],
)
def test_variable_size_in_bytes(variable: EnvVar, size: int) -> None:
    assert variable.size == size
