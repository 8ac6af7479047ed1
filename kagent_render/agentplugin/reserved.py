"""The variables and Secrets that the kube-agents operator keeps from plugins.

The operator drops a plugin's variable if the name is reserved, or if it sets that variable itself. If a
plugin reads a Secret of the installation, it stops updating the whole agent. The names are those of the
release that `model.UPSTREAM` names. `environment.py` reports the plugins that use them.

The reserved names of variables and Secrets follow:
https://github.com/gke-labs/kube-agents/blob/5d49e6e2ed4ad8fde435b4e7d06d6eeb457564b4/k8s-operator/internal/controller/platformagent_plugin_env.go#L31-L204
The variables that the operator sets follow `buildPodTemplateSpec` and `buildBaseContainers`:
https://github.com/gke-labs/kube-agents/blob/5d49e6e2ed4ad8fde435b4e7d06d6eeb457564b4/k8s-operator/internal/controller/platformagent_manifests.go#L3195
https://github.com/gke-labs/kube-agents/blob/5d49e6e2ed4ad8fde435b4e7d06d6eeb457564b4/k8s-operator/internal/controller/platformagent_manifests.go#L6448
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any, Final

from kagent_render.common.formats.fields import get_field, get_list
from kagent_render.manifests.hub import PlatformAgent

_PREFIXES_IN_ANY_CASE: Final = (
    "A2A_", "CREDENTIAL_PROXY_", "HERMES_", "KUBE_AGENTS_", "LD_", "NATS_", "PYTHON",
)  # fmt: skip
_NAMES_IN_ANY_CASE: Final = frozenset({
    # How programs start.
    "BASH_ENV", "CDPATH", "ENV", "HOME", "IFS", "NODE_OPTIONS", "PATH", "SHELL", "TMPDIR", "USER",
    "GODEBUG", "GOGC", "GOMEMLIMIT", "GOTRACEBACK",
    # Which certificates they trust.
    "AWS_CA_BUNDLE", "CURL_CA_BUNDLE", "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH", "NODE_EXTRA_CA_CERTS",
    "NODE_TLS_REJECT_UNAUTHORIZED", "REQUESTS_CA_BUNDLE", "SSL_CERT_DIR", "SSL_CERT_FILE",
    # Where their traffic goes.
    "ALL_PROXY", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY",
    # Which credentials they use.
    "API_SERVER_EXTERNAL_KEY", "CLOUDSDK_AUTH_CREDENTIAL_FILE_OVERRIDE", "GOOGLE_APPLICATION_CREDENTIALS",
    "KUBECONFIG", "SESSION_KV_API_KEY", "SESSION_KV_SALT",
})  # fmt: skip
_EXACT_PREFIX: Final = "CLOUDSDK_API_ENDPOINT_OVERRIDES_"
_EXACT_NAMES: Final = frozenset({
    "API_SERVER_KEY", "CLOUDSDK_CORE_UNIVERSE_DOMAIN", "EXTERNAL_MCP_SERVERS_CONFIG",
    "GOOGLE_CLOUD_UNIVERSE_DOMAIN", "INCIDENT_TRIAGE_MAX_OPEN_PULL_REQUESTS",
    "INCIDENT_TRIAGE_OPEN_PULL_REQUEST", "KUBE_PROXY_UNIVERSE_DOMAIN", "LITELLM_API_KEY", "VCS_FORGES_CONFIG",
})  # fmt: skip

_ALWAYS_SET: Final = frozenset({
    "A2A_BUS_USER", "A2A_DEFAULT_ADDRESSEE", "AGENT_SHARED_STATE_SETUP", "API_SERVER_ENABLED",
    "API_SERVER_HOST", "API_SERVER_KEY", "API_SERVER_MODEL_NAME", "CHAT_METRICS_PORT",
    "CREDENTIAL_PROXY_TOKEN_FILE", "CREDENTIAL_PROXY_URL", "GITOPS_STATE_CONFIGMAP", "GITOPS_STATE_PATH",
    "HERMES_GATEWAY_PROFILE", "HERMES_HOME_MODE", "HERMES_MANAGED_DIR", "HERMES_WRITE_SAFE_ROOT",
    "HINDSIGHT_API_URL", "HOME", "INCIDENT_WORKLOAD_DEDUP_SECONDS", "KUBEAGENTS_RESOLVED_SCOPE_FILE",
    "KUBEAGENTS_SCOPE_CLUSTERS_FILE", "KUBEAGENTS_SCOPE_FILE", "KUBE_AGENTS_BUILTIN_SCHEDULES",
    "KUBE_AGENTS_MCP_RELAY_URL", "KUBE_CONTEXT_NAME", "KUBE_DEFAULT_NAMESPACE", "KUBE_PROXY_IN_USE_URL",
    "MEMORY_PROVIDER", "NATS_CA_FILE", "NATS_URL", "OTEL_RESOURCE_ATTRIBUTES", "OTEL_SERVICE_NAME", "PATH",
    "PLATFORM_AGENT_HOME", "PLATFORM_AGENT_PLUGINS_DEBUG", "PUBSUB_RELAY_PROJECT", "PUBSUB_RELAY_URL",
    "PYTHONPATH", "RECONCILE_PROJECT", "SESSION_KV_API_KEY", "SESSION_KV_DB_PATH", "SESSION_KV_SALT",
    "TERMINAL_CWD",
    # The operator omits these two only if it turns tracing off, and then they would have no effect.
    "OTEL_EXPORTER_OTLP_ENDPOINT", "OTEL_EXPORTER_OTLP_PROTOCOL",
})  # fmt: skip

FORWARDED_VARIABLES: Final = frozenset({
    "ALERT_DAILY_LIMIT_CRITICAL", "ALERT_DAILY_LIMIT_DRIFT", "ALERT_DAILY_LIMIT_INFO",
    "ALERT_DAILY_LIMIT_WARNING", "BOOTSTRAP_MAX_CREATES_PER_TICK", "CRON_CATCH_UP_STAGGER_MINUTES",
    "CRON_IDLE_HIBERNATE_DAYS", "CRON_IDLE_THROTTLE_DAYS", "EOD_EXCLUDE_NAMESPACES", "FEEDBACK_PROMPT_DELAY",
    "FEEDBACK_PROMPT_ENABLED", "FINDINGS_DAILY_CRITICALS", "FINDINGS_FIRST_REPORT_CRITICALS",
    "FINDINGS_NONCRITICAL_AFTER_HOUR", "FINDINGS_NONCRITICAL_MAX", "HERMES_OTEL_ENABLED",
    "INCIDENT_TRIAGE_MAX_OPEN_PULL_REQUESTS", "INCIDENT_TRIAGE_OPEN_PULL_REQUEST",
    "INCIDENT_WORKLOAD_DEDUP_SECONDS", "KAGE_SLACK_UX", "KANBAN_ADMISSION_MEMORY_LIMIT_MIB",
    "KUBEAGENTS_EVAL_RUN_TAGS", "KUBEAGENTS_ROSTER_SUMMARY_THRESHOLD", "LEEWAY_WATCH_MIN_DRIFT",
    "LEEWAY_WATCH_MIN_EXCESS_OVER_FLOOR", "LEEWAY_WATCH_MIN_MAX_DOMAIN_SHARE", "LEEWAY_WATCH_MIN_SEVERITY",
    "LEEWAY_WATCH_REFRESH_DAYS", "OTEL_EXPORTER_OTLP_ENDPOINT", "OTEL_EXPORTER_OTLP_PROTOCOL",
    "OTEL_RESOURCE_ATTRIBUTES", "OTEL_SDK_DISABLED", "OTEL_SERVICE_NAME", "POST_MERGE_READS_PER_TICK",
    "PR_AGENT_SHARED_LISTING",
})  # fmt: skip
"""The variables that the operator copies from the PlatformAgent's `spec.deployment.env`:
https://github.com/gke-labs/kube-agents/blob/5d49e6e2ed4ad8fde435b4e7d06d6eeb457564b4/k8s-operator/internal/controller/platformagent_manifests.go#L5978
"""

_GKE_VARIABLES: Final = ("GCP_PROJECT_ID", "GKE_CLUSTER_NAME", "GKE_LOCATION", "GKE_PROJECT_ID")
_TEAMS_VARIABLES: Final = ("TEAMS_ALLOWED_USERS", "TEAMS_ALLOW_ALL_USERS", "TEAMS_RELAY_URL")
_TEAMS_VARIABLE_BY_FIELD: Final = {
    "homeChannel": "TEAMS_HOME_CHANNEL",
    "homeChannelName": "TEAMS_HOME_CHANNEL_NAME",
    "tenantId": "TEAMS_TENANT_ID",
}
_SLACK_CHANNEL_ID: Final = re.compile(r"[CG][A-Z0-9]{2,}")
"""Matches `C0123AB`, but not a channel's name such as `#oncall`."""

_SECRET_NAMES: Final = ("discord-bot", "litellm-caller-keys", "litellm-master-key", "platform-agent-secrets")
_SECRET_SUFFIXES: Final = (
    "-a2a-callout-keys", "-a2a-cap-signing-key", "-a2a-door", "-a2a-inject", "-a2a-mcp-token", "-a2a-nats-ca",
    "-a2a-nats-config", "-a2a-nats-creds", "-a2a-nats-tls", "-a2a-session-signing-key",
    "-a2a-task-signing-key", "-credential-proxy-control", "-kube-proxy-tls", "-profile-identities",
    "-webhook-certs",
)  # fmt: skip
_SECRET_INFIXES: Final = ("-bus-run-", "-hermes-cron-originals-", "-inference-key-")
_SECRET_FIELDS: Final = (
    ("harness", "hermes", "apiServerSecretRef"),
    ("harness", "hermes", "sessionKVApiKeySecretRef"),
    ("harness", "hermes", "sessionKVSaltSecretRef"),
    ("integration", "slack", "appTokenSecretRef"),
    ("integration", "slack", "botTokenSecretRef"),
    ("integration", "teams", "appIdSecretRef"),
    ("integration", "teams", "appPasswordSecretRef"),
)


def is_dropped_variable(agent: PlatformAgent, name: str) -> bool:
    """Return whether the operator leaves a plugin's variable out of the agent's container."""
    upper = name.upper()
    if upper in _NAMES_IN_ANY_CASE or upper.startswith(_PREFIXES_IN_ANY_CASE):
        return True
    if name in _EXACT_NAMES or name.startswith(_EXACT_PREFIX):
        return True
    return name in list_operator_variables(agent)


def list_operator_variables(agent: PlatformAgent) -> set[str]:
    """Return the names of the variables that the operator sets in the agent's container."""
    names = set(_ALWAYS_SET)
    names.update(FORWARDED_VARIABLES.intersection(agent.variables))
    # The location `kind` stands for a local cluster, which is in no Google Cloud project.
    if get_field(agent.spec, "harness", "location") != "kind":
        names.update(_GKE_VARIABLES)
    if get_field(agent.spec, "deployment", "browserArgs"):
        names.add("AGENT_BROWSER_ARGS")
    # Unless the agent names a collector, the operator looks for one, and turns tracing off if it finds none.
    names_collector = "OTEL_EXPORTER_OTLP_ENDPOINT" in agent.variables
    if not names_collector and not get_field(agent.spec, "telemetry", "otlpEndpoint"):
        names.add("OTEL_SDK_DISABLED")
    names.update(_list_integration_variables(agent.spec.get("integration")))
    return names


def _list_integration_variables(integration: Any) -> Iterator[str]:
    if _has_github_organization(integration):
        yield "GITHUB_ORG"

    home_channel = str(get_field(integration, "slack", "homeChannel")).strip()
    if get_field(integration, "slack", "enabled") and _SLACK_CHANNEL_ID.fullmatch(home_channel):
        yield "SLACK_HOME_CHANNEL"

    # With any other backend, a separate gateway serves Teams.
    teams = get_field(integration, "teams")
    if get_field(teams, "enabled") and get_field(teams, "backend") == "hermes":
        yield from _TEAMS_VARIABLES
        for field, name in _TEAMS_VARIABLE_BY_FIELD.items():
            if get_field(teams, field):
                yield name


def _has_github_organization(integration: Any) -> bool:
    """Return whether the agent names an organization on GitHub, or a repository there that it writes to."""
    # `github` is the older form of one forge with one repository. The text `None` means no repository.
    if get_field(integration, "github", "org"):
        return True
    if get_field(integration, "github", "gitRepo") not in (None, "", "None"):
        return True
    for forge in filter(_is_github, get_list(integration, "forges")):
        if get_field(forge, "namespace"):
            return True
        for repository in get_list(integration, "repositories"):
            is_written = get_field(repository, "role") in ("gitops", "managed")
            if is_written and get_field(repository, "forge") == get_field(forge, "name"):
                return True
    return False


def _is_github(forge: Any) -> bool:
    return get_field(forge, "provider") in (None, "", "github")


def is_reserved_secret(agent: PlatformAgent, name: str) -> bool:
    """Return whether a Secret belongs to the operator, to its chart or to the PlatformAgent."""
    if name in _SECRET_NAMES or name == f"{agent.name}-secrets":
        return True
    # The operator reserves these forms for every agent, and not only for this one.
    if name.endswith(_SECRET_SUFFIXES) or any(infix in name for infix in _SECRET_INFIXES):
        return True
    return bool(name) and name in _list_named_secrets(agent)


def _list_named_secrets(agent: PlatformAgent) -> Iterator[Any]:
    for field in _SECRET_FIELDS:
        yield get_field(agent.spec, *field, "name")
    for server in get_list(agent.spec, "integration", "mcpServers"):
        yield get_field(server, "credentialsRef", "name")
    for forge in get_list(agent.spec, "integration", "forges"):
        # For GitHub, the operator mints tokens and does not read this field.
        if not _is_github(forge):
            yield get_field(forge, "credentialsRef", "name")
