"""The names of the variables that the operator itself gives the gateway's container.

The variables that plugins give the container `platform-agent` of the gateway.

What is to be told of the variables that plugins set; never a variable's value.

What the Secrets of a repository lack of what plugins' variables refer to.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, Protocol, TypeVar

from kagent_render.agentplugin.model import PluginVariable
from kagent_render.diagnostics.model import Severity
from kagent_render.diagnostics.reasons import Reason

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from kagent_render.agentplugin.model import CompiledAgent
    from kagent_render.api.hub import AgentPlugin, PlatformAgent, Secret
    from kagent_render.diagnostics.model import Diagnostic


HOME_VARIABLE: Final = "PLATFORM_AGENT_HOME"
"""The variable that says where the agent's home is; mounts do not follow it."""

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
"""Appended after those of plugins, so that the operator's own value holds."""
_FORWARDED_VARIABLES: Final = frozenset(
    {
        "ALERT_DAILY_LIMIT_CRITICAL",
        "ALERT_DAILY_LIMIT_INFO",
        "ALERT_DAILY_LIMIT_WARNING",
        "EOD_EXCLUDE_NAMESPACES",
        "OTEL_SDK_DISABLED",
    }
)
"""What the operator takes from the agent's own `deployment.env` beside those names that it sets itself."""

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
    """The names that the operator sets, or may set, and that a plugin can override, in its order."""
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


class Named(Protocol):
    """What a variable's name can be asked of."""

    @property
    def name(self) -> str:
        """The variable's name."""
        ...


Variable = TypeVar("Variable", bound=Named)


def merge_env(defaults: Iterable[Variable], custom: Iterable[Variable]) -> tuple[Variable, ...]:
    """The operator's merge: `custom` replaces `defaults` in their places, and what is new comes after them.

    The last entry of a name in `custom` is the one that counts, at the place of the first.
    """
    overrides = {variable.name: variable for variable in custom}
    merged = [overrides.get(variable.name, variable) for variable in defaults]
    known = {variable.name for variable in merged}
    return (*merged, *(variable for name, variable in overrides.items() if name not in known))


def plugin_variables(plugins: Iterable[AgentPlugin]) -> Iterator[PluginVariable]:
    """Every `env` entry of the plugins, in their order."""
    for plugin in plugins:
        for index, variable in enumerate(plugin.env):
            yield PluginVariable(plugin, index, variable)


def gateway_variables(plugins: Iterable[AgentPlugin]) -> tuple[PluginVariable, ...]:
    """What the plugins set in the gateway's container.

    The names that the operator owns are left out: it sends both entries, and a server-side apply refuses a
    list that has one name twice.
    """
    return merge_env(
        (), (entry for entry in plugin_variables(plugins) if entry.name not in RESERVED_VARIABLES)
    )


def check_environment(agent: PlatformAgent, rendered: Sequence[AgentPlugin]) -> Iterator[Diagnostic]:
    """Names that are the operator's, names of the operator's that are overridden, and plugins at odds."""
    allowed = []
    for entry in _effective_definitions(rendered):
        if entry.name in RESERVED_VARIABLES:
            yield _report_reserved(entry)
        else:
            allowed.append(entry)
    overridable = frozenset(operator_defaults(agent))
    for entry in merge_env((), allowed):
        if entry.name in overridable:
            yield _report_override(entry)
    yield from _find_conflicts(allowed)


def _effective_definitions(plugins: Sequence[AgentPlugin]) -> Iterator[PluginVariable]:
    """Each plugin's own definition of each name that it sets: the last one."""
    for plugin in plugins:
        yield from merge_env((), plugin_variables([plugin]))


def _find_conflicts(definitions: Sequence[PluginVariable]) -> Iterator[Diagnostic]:
    latest: dict[str, PluginVariable] = {}
    for entry in definitions:
        earlier = latest.get(entry.name)
        if earlier is not None and _content(earlier) != _content(entry):
            yield _report_conflict(earlier, entry)
        latest[entry.name] = entry


def _content(entry: PluginVariable) -> object:
    return entry.variable.value or "", entry.variable.source


def _report_reserved(entry: PluginVariable) -> Diagnostic:
    return _env_diagnostic(
        entry,
        Reason.RESERVED_ENV_NAME,
        f"`{entry.name}` is the operator's own, which would send it twice and have the workload refused",
        hint="remove the entry, which is left out of the output",
    )


def _report_override(entry: PluginVariable) -> Diagnostic:
    if entry.name == HOME_VARIABLE:
        return _env_diagnostic(
            entry,
            Reason.ENV_OVERRIDES_OPERATOR,
            f"`{entry.name}` moves the agent's home, but not what is mounted there",
            hint="remove the entry, or set `spec.harness.hermes.agentHome` of the PlatformAgent",
            severity=Severity.WARNING,
        )
    return _env_diagnostic(
        entry,
        Reason.ENV_OVERRIDES_OPERATOR,
        f"`{entry.name}` wins over what the operator gives the gateway under that name",
        hint="remove the entry unless you mean it for the whole agent",
        severity=Severity.INFO,
    )


def _report_conflict(earlier: PluginVariable, entry: PluginVariable) -> Diagnostic:
    return _env_diagnostic(
        entry,
        Reason.PLUGIN_CONFLICT,
        f"`{entry.name}` is set to something else by plugin `{earlier.plugin.name}`, over which"
        f" `{entry.plugin.name}` wins, being later in name order",
        hint="set it in one of the two, or to the same in both",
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
    """A warning for each key that a Secret with a manifest lacks; others are not known here."""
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
