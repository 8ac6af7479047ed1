"""Merge and check the environment variables that plugins add to the agent's container.

All of an agent's plugins run in one container, so their variables can clash with each other and with the
operator's. `reserved.py` has the variables and Secrets that the operator does not let a plugin have.

Diagnostics never include a variable's value.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

from kagent_render.agentplugin.model import CompiledAgent, PluginVariable
from kagent_render.agentplugin.reserved import FORWARDED_VARIABLES, is_dropped_variable, is_reserved_secret
from kagent_render.common.diagnostics.model import Diagnostic, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.fields import get_field, get_list
from kagent_render.manifests.external import is_stand_in
from kagent_render.manifests.hub import AgentPlugin, PlatformAgent, Secret


def _merge_by_name(entries: Iterable[PluginVariable]) -> tuple[PluginVariable, ...]:
    """Give a repeated name its first position and its last value, as the kube-agents operator does."""
    return tuple({entry.name: entry for entry in entries}.values())


def plugin_variables(plugins: Iterable[AgentPlugin]) -> Iterator[PluginVariable]:
    """Yield every `spec.env` entry of the plugins, in order."""
    for plugin in plugins:
        for index, variable in enumerate(plugin.env):
            yield PluginVariable(plugin, index, variable)


def gateway_variables(agent: PlatformAgent, plugins: Iterable[AgentPlugin]) -> tuple[PluginVariable, ...]:
    """Merge the `spec.env` of all plugins into the list that the operator adds to the agent's container."""
    kept = [entry for entry in plugin_variables(plugins) if not is_dropped_variable(agent, entry.name)]
    return _merge_by_name(kept)


def check_environment(agent: PlatformAgent, rendered: Sequence[AgentPlugin]) -> Iterator[Diagnostic]:
    """Report the variables of plugins that the operator refuses, or that clash with another plugin's."""
    for entry in find_reserved_secrets(agent, rendered):
        yield _report_reserved_secret(agent, entry)
    allowed = []
    for entry in _effective_definitions(rendered):
        if is_dropped_variable(agent, entry.name):
            yield _report_dropped(entry)
        else:
            allowed.append(entry)
    yield from _find_conflicts(allowed)


def find_reserved_secrets(agent: PlatformAgent, plugins: Iterable[AgentPlugin]) -> Iterator[PluginVariable]:
    """Yield the entries that read a reserved Secret. The operator also counts optional and replaced ones."""
    for entry in plugin_variables(plugins):
        if is_reserved_secret(agent, _get_secret_name(entry)):
            yield entry


def _get_secret_name(entry: PluginVariable) -> str:
    return get_field(entry.variable.source, "secretKeyRef", "name") or ""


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


def _report_dropped(entry: PluginVariable) -> Diagnostic:
    hint = "remove the variable; if the plugin needs the value, let it read a variable with another name"
    if entry.name in FORWARDED_VARIABLES:
        hint = "remove the variable, and set it in `spec.deployment.env` of the PlatformAgent instead"
    return _env_diagnostic(
        entry,
        Reason.RESERVED_ENV_NAME,
        f"the operator reserves `{entry.name}`, so the plugin's value would never reach the agent",
        hint=hint,
    )


def _report_reserved_secret(agent: PlatformAgent, entry: PluginVariable) -> Diagnostic:
    return entry.plugin.document.diagnostic(
        Reason.FORBIDDEN_VOLUME_MOUNT,
        ("spec", "env", entry.index, "valueFrom", "secretKeyRef", "name"),
        f"a plugin may not read Secret `{_get_secret_name(entry)}`, which is reserved for kube-agents,"
        f" so the operator would stop updating PlatformAgent `{agent.name}`",
        hint="give the plugin a Secret of its own, and name that Secret here",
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


def check_file_volumes(compiled: CompiledAgent) -> Iterator[Diagnostic]:
    """Report each `fileKeyRef` whose volume is not an `emptyDir`, for which Kubernetes refuses the Pod."""
    agent = compiled.agent
    if is_stand_in(agent.document):  # We do not know its volumes.
        return
    names = {volume.name for volume in compiled.volumes if compiled.image_volumes.copied}
    # The operator gives every agent this one:
    # https://github.com/gke-labs/kube-agents/blob/5d49e6e2ed4ad8fde435b4e7d06d6eeb457564b4/k8s-operator/internal/controller/platformagent_manifests.go#L7046-L7048
    names.add("tmp-scratch")
    for field in ("extraVolumes", "sidecarVolumes"):
        for volume in get_list(agent.spec, "deployment", field):
            # Kubernetes makes a volume without any source an `emptyDir`.
            if volume.keys() <= {"name", "emptyDir"}:
                names.add(volume["name"])
    for entry in compiled.env:
        name = get_field(entry.variable.source, "fileKeyRef", "volumeName")
        if name is not None and name not in names:
            yield entry.plugin.document.diagnostic(
                Reason.INVALID_SPEC,
                ("spec", "env", entry.index, "valueFrom", "fileKeyRef", "volumeName"),
                f"PlatformAgent `{agent.name}` declares no `emptyDir` volume called `{name}`, and Kubernetes"
                " refuses a Deployment that reads a variable from any other kind of volume",
                hint="name an `emptyDir` in `spec.deployment.extraVolumes` of the PlatformAgent",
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
