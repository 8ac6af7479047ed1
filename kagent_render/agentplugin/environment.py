"""Merge and check the environment variables that plugins add to the agent's container.

All of an agent's plugins run in one container, so their variables can clash with each other and with the
operator's. The operator sets some variables before those of the plugins, which may override them, and others
afterwards, which are reserved. The lists below follow the commit that `model.UPSTREAM` names.

Diagnostics never include a variable's value.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from kagent_render.agentplugin.model import CompiledAgent, PluginVariable
from kagent_render.common.diagnostics.model import Diagnostic, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.manifests.hub import AgentPlugin, PlatformAgent, Secret

HOME_VARIABLE: Final = "PLATFORM_AGENT_HOME"
"""The variable that sets the agent's home directory. Changing it does not move the volume mounts."""

RESERVED_VARIABLES: Final = (
    "HERMES_MANAGED_DIR",
    "CREDENTIAL_PROXY_URL",
    "PATH",
    "PYTHONPATH",
    "HINDSIGHT_API_URL",
    "MEMORY_PROVIDER",
    "AGENT_SHARED_STATE_SETUP",
    "API_SERVER_MODEL_NAME",
    "HERMES_GATEWAY_PROFILE",
)
"""Variables that the operator appends after the plugins' variables. Plugins cannot override them."""
_FORWARDED_VARIABLES: Final = frozenset(
    {
        "ALERT_DAILY_LIMIT_CRITICAL",
        "ALERT_DAILY_LIMIT_INFO",
        "ALERT_DAILY_LIMIT_WARNING",
        "EOD_EXCLUDE_NAMESPACES",
        "OTEL_SDK_DISABLED",
    }
)
"""Variables that the kube-agents operator copies from the PlatformAgent's `spec.deployment.env`."""

_CLUSTER_VARIABLES: Final = (
    "AGENT_BROWSER_ARGS",
    "GKE_PROJECT_ID",
    "GKE_CLUSTER_NAME",
    "GKE_LOCATION",
    "GCP_PROJECT_ID",
    "KUBE_CONTEXT_NAME",
    "KUBE_DEFAULT_NAMESPACE",
)
_GOOGLE_CHAT_VARIABLES: Final = (
    "GOOGLE_CHAT_RELAY_URL",
    "GOOGLE_CHAT_PROJECT_ID",
    "GOOGLE_CHAT_SUBSCRIPTION_NAME",
    "GOOGLE_CHAT_ALLOWED_USERS",
    "GOOGLE_CHAT_HOME_CHANNEL",
    "GOOGLE_CHAT_ALLOW_ALL_USERS",
)
_SLACK_VARIABLES: Final = (
    "SLACK_RELAY_URL",
    "SLACK_ALLOWED_USERS",
    "SLACK_ALLOW_ALL_USERS",
    "SLACK_HOME_CHANNEL",
    "SLACK_HOME_CHANNEL_NAME",
)
_LEADER_ELECTION_VARIABLES: Final = (
    "ENABLE_LEADER_ELECTION",
    "LEADER_ELECTION_LEASE_NAME",
    "LEADER_ELECTION_NAMESPACE",
)

_DEFAULTS: Final = (
    HOME_VARIABLE,
    "HOME",
    "PLATFORM_AGENT_PLUGINS_DEBUG",
    "API_SERVER_ENABLED",
    "API_SERVER_HOST",
    "API_SERVER_KEY",
    "SESSION_KV_DB_PATH",
    "SESSION_KV_API_KEY",
    "SESSION_KV_SALT",
    "OTEL_SERVICE_NAME",
    "OTEL_EXPORTER_OTLP_ENDPOINT",
    "OTEL_EXPORTER_OTLP_PROTOCOL",
    "OTEL_RESOURCE_ATTRIBUTES",
)


def operator_defaults(agent: PlatformAgent) -> tuple[str, ...]:
    """Return the names of the environment variables that the operator sets but a plugin may override."""
    google_chat = agent.google_chat is not None and agent.google_chat.enabled
    slack = agent.slack is not None and agent.slack.enabled
    return (
        *_DEFAULTS,
        *(name for name in agent.variables if name in _FORWARDED_VARIABLES),
        *_CLUSTER_VARIABLES,
        *(_GOOGLE_CHAT_VARIABLES if google_chat else ()),
        *(_SLACK_VARIABLES if slack else ()),
        *(_LEADER_ELECTION_VARIABLES if agent.replicas > 1 else ()),
    )


def _merge_by_name(entries: Iterable[PluginVariable]) -> tuple[PluginVariable, ...]:
    """Give a repeated name its first position and its last value, as the kube-agents operator does."""
    return tuple({entry.name: entry for entry in entries}.values())


def plugin_variables(plugins: Iterable[AgentPlugin]) -> Iterator[PluginVariable]:
    """Yield every `spec.env` entry of the plugins, in order."""
    for plugin in plugins:
        for index, variable in enumerate(plugin.env):
            yield PluginVariable(plugin, index, variable)


def gateway_variables(plugins: Iterable[AgentPlugin]) -> tuple[PluginVariable, ...]:
    """Merge the `spec.env` of all plugins into the list to add to the agent's container.

    Entries whose name is in `RESERVED_VARIABLES`, such as `PATH`, are dropped. The kube-agents operator sets
    those variables too, and server-side apply rejects an `env` list with duplicate names.
    """
    return _merge_by_name(
        entry for entry in plugin_variables(plugins) if entry.name not in RESERVED_VARIABLES
    )


def check_environment(agent: PlatformAgent, rendered: Sequence[AgentPlugin]) -> Iterator[Diagnostic]:
    """Report plugin environment variables that clash with the operator's or with another plugin's."""
    allowed = []
    for entry in _effective_definitions(rendered):
        if entry.name in RESERVED_VARIABLES:
            yield _report_reserved(entry)
        else:
            allowed.append(entry)
    overridable = frozenset(operator_defaults(agent))
    for entry in _merge_by_name(allowed):
        if entry.name in overridable:
            yield _report_override(entry)
    yield from _find_conflicts(allowed)


def _effective_definitions(plugins: Sequence[AgentPlugin]) -> Iterator[PluginVariable]:
    """Yield each plugin's `spec.env` entries. If a plugin repeats a name, yield only the last entry."""
    for plugin in plugins:
        yield from _merge_by_name(plugin_variables([plugin]))


def _find_conflicts(definitions: Sequence[PluginVariable]) -> Iterator[Diagnostic]:
    latest: dict[str, PluginVariable] = {}
    for entry in definitions:
        earlier = latest.get(entry.name)
        if earlier is not None and _content(earlier) != _content(entry):
            yield _report_conflict(earlier, entry)
        latest[entry.name] = entry


def _content(entry: PluginVariable) -> object:
    """Return what a variable is set to. Kubernetes treats a missing `value` as an empty one."""
    return entry.variable.value or "", entry.variable.source


def _report_reserved(entry: PluginVariable) -> Diagnostic:
    return _env_diagnostic(
        entry,
        Reason.RESERVED_ENV_NAME,
        f"`{entry.name}` is reserved by the operator; a plugin that sets it makes the workload invalid",
        hint="rename the variable, or remove it to use the operator's value",
    )


def _report_override(entry: PluginVariable) -> Diagnostic:
    if entry.name == HOME_VARIABLE:
        return _env_diagnostic(
            entry,
            Reason.ENV_OVERRIDES_OPERATOR,
            f"`{entry.name}` changes the agent's home directory but does not move the volume mounts",
            hint="remove the entry, or set `spec.harness.hermes.agentHome` of the PlatformAgent",
            severity=Severity.WARNING,
        )
    return _env_diagnostic(
        entry,
        Reason.ENV_OVERRIDES_OPERATOR,
        f"`{entry.name}` overrides a variable that the operator sets",
        hint="remove the variable unless the whole agent, not only this plugin, should use this value",
        severity=Severity.INFO,
    )


def _report_conflict(earlier: PluginVariable, entry: PluginVariable) -> Diagnostic:
    return _env_diagnostic(
        entry,
        Reason.PLUGIN_CONFLICT,
        f"plugin `{earlier.plugin.name}` sets `{entry.name}` to a different value;"
        f" `{entry.plugin.name}` wins because its name sorts last",
        hint="set the variable in only one plugin, or use the same value in both",
        severity=Severity.WARNING,
    )


def _env_diagnostic(
    entry: PluginVariable, reason: Reason, message: str, *, hint: str, severity: Severity = Severity.ERROR
) -> Diagnostic:
    field = ("spec", "env", entry.index, "name")
    return entry.plugin.document.diagnostic(
        reason, field, message, hint=hint, severity=severity, sensitive=True
    )


def check_secret_keys(
    compiled: CompiledAgent, secrets: Mapping[tuple[str, str], Secret]
) -> Iterator[Diagnostic]:
    """Warn if a plugin's `spec.env` refers to a key that the Secret lacks.

    Only Secrets that have a manifest in the project can be checked.
    """
    for variable in compiled.env:
        reference = (variable.variable.source or {}).get("secretKeyRef")
        if reference is None or reference.get("optional"):
            continue
        secret = secrets.get((compiled.agent.namespace, reference["name"]))
        if secret is not None and secret.keys and reference["key"] not in secret.keys:
            yield _report_missing_key(variable, secret, reference["key"])


def _report_missing_key(variable: PluginVariable, secret: Secret, key: str) -> Diagnostic:
    return variable.plugin.document.diagnostic(
        Reason.CREDENTIAL_KEYS_UNKNOWN,
        ("spec", "env", variable.index, "valueFrom", "secretKeyRef", "key"),
        f"Secret `{secret.name}` in the repository has no key `{key}`, so the agent would not start",
        hint=f"use one of its keys, or add `{key}` to its manifest",
        severity=Severity.WARNING,
    )
