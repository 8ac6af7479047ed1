"""The names of plugins: which are valid, which collide, and what a volume is called.

Which plugins an agent has, and which of them the operator renders.

Whether a cluster mounts OCI image volumes: on by default from Kubernetes 1.35.

The status that the operator gives a plugin.

Why a plugin is degraded, told at the field that is at fault.
"""

from __future__ import annotations

import hashlib
import re
from typing import TYPE_CHECKING, Final

from kagent_render.agentplugin.config import config_status_message, format_names
from kagent_render.agentplugin.model import ImageVolumes, PluginStatus, PullFailure
from kagent_render.api.hub import IMAGE_VOLUMES_ANNOTATION
from kagent_render.diagnostics.reasons import Reason
from kagent_render.diagnostics.wording import suggest_sorted_name

if TYPE_CHECKING:
    from collections.abc import Collection, Container, Iterable, Iterator, Mapping

    from kagent_render.agentplugin.model import CompiledAgent, PluginConfig, PluginImage
    from kagent_render.api.hub import AgentPlugin, PlatformAgent
    from kagent_render.diagnostics.model import Diagnostic


BUILT_IN_PLUGINS: Final = (
    "hermes_otel",
    "session_store",
    "session_otel_bridge",
    "tool_call_audit",
    "incident_context",
    "bootstrap_onboarding",
)
"""The plugins of the agent's image that none may shadow, as upstream lists them."""

MAX_NAME_BYTES: Final = 56
"""Bytes of a plugin's name, so that `plugin-<name>` is a volume's name."""

_NAME: Final = re.compile(r"[a-z][a-z0-9]*")
_SEPARATORS: Final = str.maketrans("", "", "-_")
_MAX_VOLUME_NAME_LENGTH: Final = 63
_VOLUME_PREFIX_LENGTH: Final = 54

BY_ANNOTATION: Final = "annotation"
BY_KUBE_VERSION: Final = "kubeVersion"
BY_DEFAULT: Final = "default"

_MIN_KUBE_VERSION: Final = (1, 35)
_NUMBER: Final = re.compile(r"[+-]?[0-9]{1,18}")

READY: Final = "Ready"
DEGRADED: Final = "Degraded"
APPLIED: Final = "Applied"

_APPLIED_MESSAGE: Final = "Plugin successfully applied to agent {agent.name}."
_ORPHAN_MESSAGE: Final = (
    "No PlatformAgent named '{plugin.agent}' exists in namespace '{plugin.namespace}';"
    " this plugin is not applied to any agent."
)
_MESSAGES: Final = {
    Reason.INVALID_PLUGIN_NAME: (
        "Plugin name '{plugin.name}' must start with a lowercase letter and contain only"
        " lowercase letters and digits (max 56 characters)."
    ),
    Reason.DUPLICATE_PLUGIN_NAME: (
        "Plugin name '{plugin.name}' collides with built-in or already registered plugin."
    ),
    Reason.IMAGE_VOLUME_UNSUPPORTED: (
        "Kubernetes version does not support ImageVolumeSource (requires 1.35+)."
        " OCI volume for agent {agent.name} was not mounted."
    ),
    Reason.IMAGE_PULL_FAILED: (
        "Plugin image '{plugin.image}' could not be pulled, which is blocking agent {agent.name}"
        " from starting: {cause}"
    ),
}

_NAME_FIELD: Final = ("metadata", "name")
_IMAGE_FIELD: Final = ("spec", "image")
_AGENT_FIELD: Final = ("spec", "agentRef")
_INVALID_NAME_CHARACTERS: Final = re.compile(r"^[0-9]+|[^a-z0-9]")


def is_valid_name(name: str) -> bool:
    """Whether a plugin may have this name: it becomes a directory and a Python module."""
    return len(name.encode()) <= MAX_NAME_BYTES and _NAME.fullmatch(name) is not None


def normalize_name(name: str) -> str:
    """The form in which names are compared: lower case, without the separators that built-ins have."""
    return name.strip().lower().translate(_SEPARATORS)


def find_built_in(name: str) -> str | None:
    """The built-in plugin that `name` collides with; None where there is none."""
    return _BUILT_IN_BY_NORMALIZED_NAME.get(normalize_name(name))


def volume_name(name: str) -> str:
    """The name of a plugin's volume, at most 63 characters."""
    full = f"plugin-{name}"
    if len(full) <= _MAX_VOLUME_NAME_LENGTH:
        return full
    return f"{full[:_VOLUME_PREFIX_LENGTH]}-{hashlib.sha256(name.encode()).hexdigest()[:8]}"


_BUILT_IN_BY_NORMALIZED_NAME: Final = {normalize_name(name): name for name in BUILT_IN_PLUGINS}


def select_plugins(agent: PlatformAgent, plugins: Iterable[AgentPlugin]) -> tuple[AgentPlugin, ...]:
    """The plugins of the agent's namespace that name it exactly, valid or not, in name order."""
    matching = (
        plugin
        for plugin in plugins
        if plugin.agent and plugin.agent == agent.name and plugin.namespace == agent.namespace
    )
    # Code points sort as their UTF-8 bytes do, which is the operator's order.
    return tuple(sorted(matching, key=lambda plugin: plugin.name))


def admit_plugins(selected: Iterable[AgentPlugin]) -> tuple[AgentPlugin, ...]:
    """Those of the selected plugins that reach the ConfigMap and the pod: the first of each valid name.

    An invalid name does not count as seen here, though it does where statuses are computed.
    """
    seen: set[str] = set()
    admitted = []
    for plugin in selected:
        normalized = normalize_name(plugin.name)
        if is_valid_name(plugin.name) and not find_built_in(plugin.name) and normalized not in seen:
            seen.add(normalized)
            admitted.append(plugin)
    return tuple(admitted)


def find_orphans(
    plugins: Iterable[AgentPlugin], agents: Container[tuple[str, str]]
) -> tuple[AgentPlugin, ...]:
    """The plugins that name none of the `agents` (namespace, name), by namespace and name."""
    orphans = (plugin for plugin in plugins if (plugin.namespace, plugin.agent) not in agents)
    return tuple(sorted(orphans, key=lambda plugin: (plugin.namespace, plugin.name)))


def agent_image_volumes(agent: PlatformAgent, kube_version: str | None) -> ImageVolumes:
    """Whether the agent's pod may have image volumes; unsupported where nothing says so."""
    major, minor = split_version(kube_version or "")
    return detect_image_volumes(agent.annotations.get(IMAGE_VOLUMES_ANNOTATION), major, minor)


def detect_image_volumes(annotation: str | None, major: str, minor: str) -> ImageVolumes:
    """What the annotation says, else what the API server's major and minor version do.

    A version that is no number decides nothing: a volume that the cluster does not know would make it
    refuse the whole workload.
    """
    if annotation is not None:
        return ImageVolumes(annotation.strip().lower() == "true", BY_ANNOTATION)
    first, second = _parse_int(major.rstrip("+")), _parse_int(minor.rstrip("+").partition(".")[0])
    if first is None or second is None:
        return ImageVolumes(supported=False, decided_by=BY_DEFAULT)
    return ImageVolumes((first, second) >= _MIN_KUBE_VERSION, BY_KUBE_VERSION)


def split_version(text: str) -> tuple[str, str]:
    """Major and minor of a version such as `v1.35.1-gke.100`; the minor with all that follows it."""
    major, _, minor = text.removeprefix("v").partition(".")
    return major, minor


def _parse_int(text: str) -> int | None:
    """A decimal number as Go's `strconv.Atoi` reads one."""
    return int(text) if _NUMBER.fullmatch(text) else None


def plugin_statuses(
    agent: PlatformAgent,
    selected: Iterable[AgentPlugin],
    images: Mapping[str, PluginImage | PullFailure],
    configs: Mapping[str, PluginConfig],
    *,
    image_volumes: bool,
) -> tuple[PluginStatus, ...]:
    """The status of each selected plugin, in the order given; `configs` has those rendered, by name.

    An invalid name counts as seen here, though it does not where plugins are admitted: the same name without
    its separators is then rendered, and told as a duplicate.
    """
    seen: set[str] = set()
    statuses = []
    for plugin in selected:
        normalized, image = normalize_name(plugin.name), images.get(plugin.image)
        duplicate = find_built_in(plugin.name) is not None or normalized in seen
        seen.add(normalized)
        failure = image if isinstance(image, PullFailure) else None
        reason = _degraded_reason(plugin, failure, duplicate=duplicate, image_volumes=image_volumes)
        statuses.append(
            _ready_status(agent, plugin, configs[plugin.name])
            if reason is None
            else _degraded_status(agent, plugin, reason, failure)
        )
    return tuple(statuses)


def orphan_statuses(orphans: Iterable[AgentPlugin]) -> tuple[PluginStatus, ...]:
    """The status of plugins whose agent does not exist; one that names no agent at all is never given any."""
    return tuple(
        PluginStatus(
            plugin,
            DEGRADED,
            Reason.AGENT_NOT_FOUND.value,
            _ORPHAN_MESSAGE.format(plugin=plugin),
            target_agents=None,
            observed_generation=plugin.generation,
        )
        for plugin in orphans
        if plugin.agent
    )


def _degraded_reason(
    plugin: AgentPlugin, failure: PullFailure | None, *, duplicate: bool, image_volumes: bool
) -> Reason | None:
    """The first reason why a plugin is not ready."""
    if not is_valid_name(plugin.name):
        return Reason.INVALID_PLUGIN_NAME
    if duplicate:
        return Reason.DUPLICATE_PLUGIN_NAME
    if not image_volumes:
        return Reason.IMAGE_VOLUME_UNSUPPORTED
    return Reason.IMAGE_PULL_FAILED if failure is not None else None


def _degraded_status(
    agent: PlatformAgent, plugin: AgentPlugin, reason: Reason, failure: PullFailure | None
) -> PluginStatus:
    cause = failure.cause if failure is not None else ""
    message = _MESSAGES[reason].format(agent=agent, plugin=plugin, cause=cause)
    return PluginStatus(
        plugin, DEGRADED, reason.value, message, _target_agents(agent, plugin), plugin.generation
    )


def _ready_status(agent: PlatformAgent, plugin: AgentPlugin, config: PluginConfig) -> PluginStatus:
    message = " ".join(filter(None, (_APPLIED_MESSAGE.format(agent=agent), config_status_message(config))))
    return PluginStatus(plugin, READY, APPLIED, message, _target_agents(agent, plugin), plugin.generation)


def _target_agents(agent: PlatformAgent, plugin: AgentPlugin) -> tuple[str, ...]:
    """The agents that the manifest's own status has, and this one; a former agent is never taken out."""
    known = plugin.target_agents
    return known if agent.name in known else (*known, agent.name)


_UNSUPPORTED: Final = {
    BY_ANNOTATION: (
        f"the annotation `{IMAGE_VOLUMES_ANNOTATION}` turns image volumes off",
        'remove the annotation of PlatformAgent `{agent}`, or set it to `"true"`',
    ),
    BY_KUBE_VERSION: (
        "`spec.kubeVersion` of the RenderConfig is below 1.35, from which on clusters have image volumes",
        "set `spec.kubeVersion` to the version that the cluster has now, or, where its feature gate"
        f' `ImageVolume` is on, annotate PlatformAgent `{{agent}}` with `{IMAGE_VOLUMES_ANNOTATION}: "true"`',
    ),
    BY_DEFAULT: (
        "neither an annotation nor a `kubeVersion` that can be read says that the cluster has image volumes",
        'set `spec.kubeVersion` of the RenderConfig to the version that the cluster has, `"1.35"` or newer,'
        f' or annotate PlatformAgent `{{agent}}` with `{IMAGE_VOLUMES_ANNOTATION}: "true"`',
    ),
}


def report_degraded(
    compiled: CompiledAgent, images: Mapping[str, PluginImage | PullFailure]
) -> Iterator[Diagnostic]:
    """One error for each plugin of the agent that is not ready, in name order."""
    owners: dict[str, str] = {}
    rendered = {id(plugin) for plugin in compiled.rendered}
    for status in compiled.statuses:
        plugin = status.plugin
        owner = owners.setdefault(normalize_name(plugin.name), plugin.name)
        image = images.get(plugin.image)
        if status.reason == Reason.INVALID_PLUGIN_NAME:
            yield _report_invalid_name(plugin)
        elif status.reason == Reason.DUPLICATE_PLUGIN_NAME:
            yield _report_duplicate_name(plugin, owner, rendered=id(plugin) in rendered)
        elif status.reason == Reason.IMAGE_VOLUME_UNSUPPORTED:
            yield _report_unsupported(plugin, compiled)
        elif isinstance(image, PullFailure):
            yield _report_pull_failure(plugin, compiled, image)


def report_orphans(
    orphans: Iterable[AgentPlugin], agents: Collection[tuple[str, str]]
) -> Iterator[Diagnostic]:
    """One error for each plugin that none of the `agents` (namespace, name) takes."""
    for plugin in orphans:
        hint = _orphan_hint(plugin, agents)
        missing = f"PlatformAgent `{plugin.agent}` does not exist in namespace `{plugin.namespace}`"
        message = missing if plugin.agent else "an empty `agentRef` names no PlatformAgent"
        yield plugin.document.diagnostic(
            Reason.AGENT_NOT_FOUND, _AGENT_FIELD, f"{message}, so the plugin is applied nowhere", hint=hint
        )


def _orphan_hint(plugin: AgentPlugin, agents: Collection[tuple[str, str]]) -> str:
    names = sorted(name for namespace, name in agents if namespace == plugin.namespace)
    elsewhere = sorted(namespace for namespace, name in agents if name == plugin.agent)
    suggestion = suggest_sorted_name(plugin.agent, names)
    if suggestion is None and not plugin.agent and len(names) == 1:
        suggestion = names[0]
    if suggestion is not None:
        return f"write `{suggestion}`"
    if elsewhere:
        return f"move the plugin to namespace `{elsewhere[0]}`, where that PlatformAgent is"
    return "write the name of a PlatformAgent of this namespace, or add its manifest"


def _report_invalid_name(plugin: AgentPlugin) -> Diagnostic:
    suggestion = _INVALID_NAME_CHARACTERS.sub("", plugin.name.lower())[:MAX_NAME_BYTES]
    example = f" such as `{suggestion}`" if suggestion and not suggestion[0].isdigit() else ""
    return plugin.document.diagnostic(
        Reason.INVALID_PLUGIN_NAME,
        _NAME_FIELD,
        f"{format_names([plugin.name])} cannot be the name of a plugin, which is a directory and a Python module",
        hint=f"choose a name{example} of at most {MAX_NAME_BYTES} lower-case letters and digits, a letter first",
    )


def _report_duplicate_name(plugin: AgentPlugin, other: str, *, rendered: bool) -> Diagnostic:
    built_in = find_built_in(plugin.name)
    owner = f"the built-in plugin `{built_in}`" if built_in else f"plugin `{other}`"
    suffix = ", and is rendered all the same" if rendered else ""
    return plugin.document.diagnostic(
        Reason.DUPLICATE_PLUGIN_NAME,
        _NAME_FIELD,
        f"`{plugin.name}` is the name of {owner} when case and separators are left out{suffix}",
        hint=f"rename the plugin{'' if built_in else ' or the other one'}",
    )


def _report_unsupported(plugin: AgentPlugin, compiled: CompiledAgent) -> Diagnostic:
    cause, hint = _UNSUPPORTED[compiled.image_volumes.decided_by]
    return plugin.document.diagnostic(
        Reason.IMAGE_VOLUME_UNSUPPORTED,
        _IMAGE_FIELD,
        f"the image is not mounted, though the plugin stays enabled: {cause}",
        hint=hint.format(agent=compiled.agent.name),
    )


def _report_pull_failure(plugin: AgentPlugin, compiled: CompiledAgent, failure: PullFailure) -> Diagnostic:
    image = f"`{plugin.image}`" if plugin.image else "an empty reference"
    return plugin.document.diagnostic(
        Reason.IMAGE_PULL_FAILED,
        _IMAGE_FIELD,
        f"{image} cannot be pulled, and the plugin is left out to let PlatformAgent"
        f" `{compiled.agent.name}` start: {failure.cause}",
        hint=failure.hint or "push the image, or write a reference that its registry has",
    )
