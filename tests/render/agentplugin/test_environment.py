"""Tests for merging and checking the environment variables of plugins."""

from typing import Any

import pytest

from kagent_render.agentplugin.environment import check_secret_keys
from tests.render.agentplugin.agents import NAMESPACE, compile_plugins, plugin, variables
from tests.sample_manifests import object_index


def _env(*plugins: Any, **values: Any) -> list[tuple[str, str, int, str | None]]:
    result = compile_plugins(*plugins, **values)
    return [(found.name, found.plugin.name, found.index, found.variable.value) for found in result.env]


def test_later_plugin_overrides_in_place() -> None:
    second, first = plugin("b", env=variables(Y="3", X="4")), plugin("a", env=variables(X="1", W="2"))
    assert _env(second, first) == [("X", "b", 1, "4"), ("W", "a", 1, "2"), ("Y", "b", 0, "3")]


def test_last_entry_in_one_plugin_wins() -> None:
    twice = plugin("a", env=(*variables(X="1", Y="2"), *variables(X="3")))
    assert _env(twice) == [("X", "a", 2, "3"), ("Y", "a", 1, "2")]


@pytest.mark.parametrize("kube_version", [None, "1.34", "1.35"])
def test_variables_do_not_depend_on_image_volumes(kube_version: str | None) -> None:
    assert _env(plugin("a", env=variables(X="1")), kube_version=kube_version) == [("X", "a", 0, "1")]


def test_rejected_plugins_set_no_variables() -> None:
    assert _env(plugin("not-valid", env=variables(X="1")), plugin("sessionstore", env=variables(X="1"))) == []


@pytest.mark.parametrize("name", ["PATH", "https_proxy", "SESSION_KV_DB_PATH"])
def test_reserved_variables_are_omitted(name: str) -> None:
    assert _env(plugin("a", env=variables(X="1", **{name: "2"}, Y="3"))) == [
        ("X", "a", 0, "1"),
        ("Y", "a", 2, "3"),
    ]


SECRETS = [
    f"{{apiVersion: v1, kind: Secret, metadata: {{namespace: {namespace}, name: {name}}}, data: {data}}}"
    for namespace, name, data in (
        (NAMESPACE, "slack", "{token: YQ==}"),
        (NAMESPACE, "empty", "{}"),
        ("other", "github", "{token: YQ==}"),
    )
]
PLUGIN_WITH_SECRETS = f"""\
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: AgentPlugin
metadata: {{name: p, namespace: {NAMESPACE}}}
spec:
  agentRef: platform-agent
  image: registry.example.com/p:v1
  env:
  - {{name: REPLACED, valueFrom: {{secretKeyRef: {{name: slack, key: unused}}}}}}
  - {{name: FIRST, valueFrom: {{%s}}}}
  - {{name: SECOND, valueFrom: {{secretKeyRef: {{name: slack, key: missing}}}}}}
  - {{name: REPLACED, value: text}}
"""


@pytest.mark.parametrize(
    ("source", "is_reported"),
    [
        ("secretKeyRef: {name: slack, key: token}", False),
        ("secretKeyRef: {name: slack, key: typo}", True),
        ("secretKeyRef: {name: slack, key: typo, optional: false}", True),
        ("secretKeyRef: {name: slack, key: typo, optional: true}", False),
        ("configMapKeyRef: {name: slack, key: typo}", False),
        pytest.param("secretKeyRef: {name: empty, key: typo}", False, id="filled in the cluster"),
        pytest.param("secretKeyRef: {name: github, key: typo}", False, id="in another namespace"),
    ],
)
def test_key_that_a_secret_lacks_is_reported(source: str, is_reported: bool) -> None:
    index = object_index(PLUGIN_WITH_SECRETS % source, *SECRETS)
    found = list(check_secret_keys(compile_plugins(*index.agent_plugins.values()), index.secrets))
    positions = [1, 2] if is_reported else [2]
    assert [(warning.reason, warning.severity.value, warning.field) for warning in found] == [
        ("CredentialKeysUnknown", "warning", f"spec.env[{position}].valueFrom.secretKeyRef.key")
        for position in positions
    ]
    assert "`slack`" in found[-1].message
    assert "`missing`" in (found[-1].hint or "")
