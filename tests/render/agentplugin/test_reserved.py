"""Test the variables and Secrets that the operator keeps from plugins."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from kagent_render.agentplugin.environment import check_environment
from kagent_render.agentplugin.reserved import list_operator_variables
from kagent_render.manifests.hub import PluginEnvVar
from tests.render.agentplugin import agents
from tests.render.agentplugin.platform import (
    OPERATOR_CONFIG,
    PLATFORM_AGENT,
    plugin,
    render,
    summarize_errors,
)

TEAMS = {"enabled": True, "backend": "hermes"}
GITHUB = {"name": "hub", "credentialsRef": {"name": "ours"}}
OURS = {"name": "ours", "key": "token"}


def list_reasons(spec: dict[str, Any], *env: PluginEnvVar) -> list[str]:
    """Check a plugin's variables against a PlatformAgent called `helper` that has this `spec`."""
    agent = replace(agents.agent("helper"), spec=spec)
    return [found.reason.value for found in check_environment(agent, [agents.plugin("p", env=env)])]


def read_secret(name: str, **options: Any) -> PluginEnvVar:
    return PluginEnvVar("TOKEN", source={"secretKeyRef": {"name": name, "key": "token", **options}})


@pytest.mark.parametrize(
    ("name", "is_dropped"),
    [
        ("HTTPS_PROXY", True),
        ("https_proxy", True),
        ("HERMES_LOG_LEVEL", True),
        ("ld_preload", True),
        ("PYTHONUNBUFFERED", True),
        ("LITELLM_API_KEY", True),
        ("CLOUDSDK_API_ENDPOINT_OVERRIDES_STORAGE", True),
        ("GCP_PROJECT_ID", True),
        ("PLATFORM_AGENT_HOME", True),
        ("litellm_api_key", False),
        ("TICKETS_HTTPS_PROXY", False),
        ("LDAP_URL", False),
        ("SLACK_API_TOKEN", False),
    ],
)
def test_dropped_variable_is_an_error(name: str, is_dropped: bool) -> None:
    assert list_reasons({}, PluginEnvVar(name, "1")) == ["ReservedEnvName"] * is_dropped


@pytest.mark.parametrize(
    ("name", "setting", "not_setting"),
    [
        ("GKE_LOCATION", {"harness": {"location": "europe-west1"}}, {"harness": {"location": "kind"}}),
        ("AGENT_BROWSER_ARGS", {"deployment": {"browserArgs": ["--headless"]}}, {}),
        ("OTEL_SDK_DISABLED", {}, {"telemetry": {"otlpEndpoint": "http://collector:4318"}}),
    ],
)
def test_dropped_variable_depends_on_the_agent(name: str, setting: Any, not_setting: Any) -> None:
    assert list_reasons(setting, PluginEnvVar(name, "1")) == ["ReservedEnvName"]
    assert list_reasons(not_setting, PluginEnvVar(name, "1")) == []


@pytest.mark.parametrize(
    ("name", "setting", "not_setting"),
    [
        ("GITHUB_ORG", {"github": {"org": "acme"}}, {"github": {}}),
        ("GITHUB_ORG", {"github": {"gitRepo": "acme/fleet"}}, {"github": {"gitRepo": "None"}}),
        (
            "GITHUB_ORG",
            {"forges": [{"namespace": "a"}]},
            {"forges": [{"namespace": "a", "provider": "gitea"}]},
        ),
        (
            "GITHUB_ORG",
            {"forges": [GITHUB], "repositories": [{"forge": "hub", "role": "gitops"}]},
            {"forges": [GITHUB], "repositories": [{"forge": "other", "role": "gitops"}]},
        ),
        (
            "SLACK_HOME_CHANNEL",
            {"slack": {"enabled": True, "homeChannel": "C0001"}},
            {"slack": {"enabled": True, "homeChannel": "#oncall"}},
        ),
        ("TEAMS_RELAY_URL", {"teams": TEAMS}, {"teams": TEAMS | {"backend": "gateway"}}),
        ("TEAMS_TENANT_ID", {"teams": TEAMS | {"tenantId": "acme"}}, {"teams": TEAMS}),
    ],
)
def test_dropped_variable_depends_on_integrations(name: str, setting: Any, not_setting: Any) -> None:
    assert list_reasons({"integration": setting}, PluginEnvVar(name, "1")) == ["ReservedEnvName"]
    assert list_reasons({"integration": not_setting}, PluginEnvVar(name, "1")) == []


def test_operator_forwards_only_some_of_the_agents_variables() -> None:
    forwarding = list_operator_variables(agents.agent(variables=("EOD_EXCLUDE_NAMESPACES", "MY_OWN")))
    assert forwarding - list_operator_variables(agents.agent()) == {"EOD_EXCLUDE_NAMESPACES"}


@pytest.mark.parametrize(
    ("name", "is_reserved"),
    [
        ("platform-agent-secrets", True),
        ("helper-secrets", True),
        ("litellm-master-key", True),
        ("other-a2a-nats-creds", True),
        ("release-webhook-certs", True),
        ("helper-inference-key-agent", True),
        ("slack-secrets", False),
        ("tickets-inference-key", False),
    ],
)
def test_reserved_secret_is_an_error(name: str, is_reserved: bool) -> None:
    assert list_reasons({}, read_secret(name)) == ["ForbiddenVolumeMount"] * is_reserved


@pytest.mark.parametrize(
    ("spec", "is_reserved"),
    [
        ({"harness": {"hermes": {"apiServerSecretRef": OURS}}}, True),
        ({"integration": {"slack": {"enabled": False, "botTokenSecretRef": OURS}}}, True),
        ({"integration": {"teams": {"appPasswordSecretRef": OURS}}}, True),
        ({"integration": {"mcpServers": [{"credentialsRef": OURS}]}}, True),
        ({"integration": {"forges": [GITHUB | {"provider": "gitlab"}]}}, True),
        ({"integration": {"forges": [GITHUB]}}, False),
        ({"integration": {"forges": "malformed", "teams": [1]}}, False),
        ({"proxy": {"caBundleRef": OURS}}, False),
    ],
)
def test_secret_that_the_agent_names_is_reserved(spec: dict[str, Any], is_reserved: bool) -> None:
    assert list_reasons(spec, read_secret("ours")) == ["ForbiddenVolumeMount"] * is_reserved


def test_optional_or_replaced_entry_still_stops_the_agent() -> None:
    env = read_secret("discord-bot", optional=True), PluginEnvVar("TOKEN", "none")
    assert list_reasons({}, *env) == ["ForbiddenVolumeMount"]


@pytest.mark.parametrize("agent", [PLATFORM_AGENT, ""], ids=["with its agent", "alone"])
def test_plugin_that_stops_its_agent_is_not_predicted_to_work(tmp_path: Path, agent: str) -> None:
    reference = {"secretKeyRef": {"name": "platform-agent-secrets", "key": "token"}}
    (tmp_path / "kagent-render.yaml").write_text(OPERATOR_CONFIG)
    (tmp_path / "agent.yaml").write_text(agent)
    (tmp_path / "plugin.yaml").write_text(plugin("tickets", env=[{"name": "TOKEN", "valueFrom": reference}]))
    result = render(tmp_path)
    assert summarize_errors(result) == [
        ("ForbiddenVolumeMount", "AgentPlugin/tickets", "spec.env[0].valueFrom.secretKeyRef.name")
    ]
    assert [status["reason"] for status in result.json["agentPlugins"]] == ["ForbiddenVolumeMount"]
    assert not (tmp_path / "rendered").exists()


@pytest.mark.parametrize(("name", "is_forwarded"), [("HERMES_OTEL_ENABLED", True), ("ld_preload", False)])
def test_hint_points_to_the_agent_only_for_a_variable_that_it_may_set(name: str, is_forwarded: bool) -> None:
    variables = (PluginEnvVar(name, "1"),)
    (found,) = check_environment(agents.agent("helper"), [agents.plugin("p", env=variables)])
    assert ("spec.deployment.env" in str(found.hint)) is is_forwarded
