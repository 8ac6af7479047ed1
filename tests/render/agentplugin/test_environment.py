"""Tests for merging and checking the environment variables of plugins."""

from typing import Any

import pytest

from kagent_render.agentplugin.environment import RESERVED_VARIABLES, check_secret_keys, operator_defaults
from kagent_render.manifests.hub import GoogleChat, PlatformAgent, Slack
from tests.render.agentplugin.agents import NAMESPACE, agent, compile_plugins, plugin, variables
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


@pytest.mark.parametrize("name", RESERVED_VARIABLES)
def test_reserved_variables_are_omitted(name: str) -> None:
    assert _env(plugin("a", env=variables(X="1", **{name: "2"}, Y="3"))) == [
        ("X", "a", 0, "1"),
        ("Y", "a", 2, "3"),
    ]


def test_operator_default_can_be_overridden() -> None:
    assert _env(plugin("a", env=variables(SESSION_KV_DB_PATH="/x"))) == [("SESSION_KV_DB_PATH", "a", 0, "/x")]


EVERYTHING = agent(
    variables=("OTEL_SDK_DISABLED", "OTEL_SERVICE_NAME", "EOD_EXCLUDE_NAMESPACES"),
    google_chat=GoogleChat(enabled=True),
    slack=Slack(enabled=True),
    replicas=2,
)


def test_operator_variable_names_and_order() -> None:
    assert " ".join(operator_defaults(EVERYTHING)) == (
        "PLATFORM_AGENT_HOME HOME PLATFORM_AGENT_PLUGINS_DEBUG API_SERVER_ENABLED API_SERVER_HOST"
        " API_SERVER_KEY SESSION_KV_DB_PATH SESSION_KV_API_KEY SESSION_KV_SALT OTEL_SERVICE_NAME"
        " OTEL_EXPORTER_OTLP_ENDPOINT OTEL_EXPORTER_OTLP_PROTOCOL OTEL_RESOURCE_ATTRIBUTES OTEL_SDK_DISABLED"
        " EOD_EXCLUDE_NAMESPACES AGENT_BROWSER_ARGS"
        " GKE_PROJECT_ID GKE_CLUSTER_NAME GKE_LOCATION GCP_PROJECT_ID KUBE_CONTEXT_NAME"
        " KUBE_DEFAULT_NAMESPACE GOOGLE_CHAT_RELAY_URL GOOGLE_CHAT_PROJECT_ID GOOGLE_CHAT_SUBSCRIPTION_NAME"
        " GOOGLE_CHAT_ALLOWED_USERS GOOGLE_CHAT_HOME_CHANNEL GOOGLE_CHAT_ALLOW_ALL_USERS SLACK_RELAY_URL"
        " SLACK_ALLOWED_USERS SLACK_ALLOW_ALL_USERS SLACK_HOME_CHANNEL SLACK_HOME_CHANNEL_NAME"
        " ENABLE_LEADER_ELECTION LEADER_ELECTION_LEASE_NAME LEADER_ELECTION_NAMESPACE"
    )
    assert " ".join(RESERVED_VARIABLES) == (
        "HERMES_MANAGED_DIR CREDENTIAL_PROXY_URL PATH PYTHONPATH HINDSIGHT_API_URL MEMORY_PROVIDER"
        " AGENT_SHARED_STATE_SETUP API_SERVER_MODEL_NAME HERMES_GATEWAY_PROFILE"
    )


@pytest.mark.parametrize(
    ("of", "name", "there"),
    [
        (agent(), "SESSION_KV_DB_PATH", True),
        (agent(), "GOOGLE_CHAT_RELAY_URL", False),
        (agent(google_chat=GoogleChat()), "GOOGLE_CHAT_RELAY_URL", False),
        (agent(google_chat=GoogleChat(enabled=True)), "GOOGLE_CHAT_RELAY_URL", True),
        (agent(), "SLACK_RELAY_URL", False),
        (agent(slack=Slack()), "SLACK_RELAY_URL", False),
        (agent(slack=Slack(enabled=True)), "SLACK_RELAY_URL", True),
        (agent(), "ALERT_DAILY_LIMIT_INFO", False),
        (agent(variables=("ALERT_DAILY_LIMIT_INFO",)), "ALERT_DAILY_LIMIT_INFO", True),
        (agent(variables=("ALERT_DAILY_LIMIT_WARNING",)), "ALERT_DAILY_LIMIT_WARNING", True),
        (agent(variables=("ALERT_DAILY_LIMIT_CRITICAL",)), "ALERT_DAILY_LIMIT_CRITICAL", True),
        (agent(variables=("MY_OWN", "PATH")), "MY_OWN", False),
        (agent(), "ENABLE_LEADER_ELECTION", False),
        (agent(replicas=0), "ENABLE_LEADER_ELECTION", False),
        (agent(replicas=3), "ENABLE_LEADER_ELECTION", True),
        (agent(replicas=2), "ENABLE_LEADER_ELECTION", True),
    ],
)
def test_operator_defaults_depend_on_agent_settings(of: PlatformAgent, name: str, there: bool) -> None:
    assert (name in operator_defaults(of)) is there
    assert not set(operator_defaults(of)) & set(RESERVED_VARIABLES)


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
        pytest.param("secretKeyRef: {key: typo}", False, id="without a name"),
    ],
)
def test_key_that_a_secret_lacks_is_reported(source: str, is_reported: bool) -> None:
    index = object_index(PLUGIN_WITH_SECRETS % source, *SECRETS)
    found = list(check_secret_keys(compile_plugins(*index.agent_plugins.values()), index.secrets))
    assert [(warning.reason, warning.severity.value, warning.field) for warning in found] == [
        ("CredentialKeysUnknown", "warning", f"spec.env[{position}].valueFrom.secretKeyRef.key")
        for position in ([1, 2] if is_reported else [2])
    ]
    assert "`slack`" in found[-1].message
    assert "`missing`" in (found[-1].hint or "")
