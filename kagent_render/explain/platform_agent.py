"""Trace each rendered value of a PlatformAgent to a plugin, the agent, or an operator default."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from typing import Any, Final

from kagent_render.agentplugin.component import CONFIG_MAP_FILE, GATEWAY_FILE, STATUS_FILE
from kagent_render.agentplugin.config import CONFIG_FIELD, config_position
from kagent_render.agentplugin.configmap import (
    CONFIG_HASH_ANNOTATION,
    MANAGED_CONFIG_KEY,
    MANAGED_ENV_KEY,
    config_map_values,
    managed_variables,
)
from kagent_render.agentplugin.goyaml import natural_order
from kagent_render.agentplugin.model import (
    CLUSTER_CLASS_KEY,
    DEFAULT_PROFILE,
    PLATFORM_PROFILE,
    UPSTREAM,
    CompiledAgent,
    PluginStatus,
    PluginVariable,
    PluginVolume,
    overlay_key,
)
from kagent_render.api.credentials import contains_credential
from kagent_render.api.hub import DEFAULT_HOME, IMAGE_VOLUMES_ANNOTATION, AgentPlugin, PlatformAgent
from kagent_render.api.paths import LOCK
from kagent_render.compile.env import Provenance
from kagent_render.diagnostics.model import FieldPath, SourcePosition
from kagent_render.explain.pair import Explanation
from kagent_render.source.config import RenderConfig
from kagent_render.values import value_class

Order = Callable[[Iterable[str]], Iterable[str]]

_OPERATOR_NOTE: Final = f"set by the operator, as of {UPSTREAM}"
_HIDDEN_LITERAL: Final = "a literal, not shown here"
_CONTAINER: Final = "spec.template.spec.containers[platform-agent]"

_HARNESS: Final = ("spec", "harness")

_FRONT_DOOR: Final = (*_HARNESS, "experimental", "platformFrontDoor")
_CHAT: Final = ("spec", "integration", "googleChat")
_SLACK: Final = ("spec", "integration", "slack")
_TUNING_KEYS: Final = {
    overlay_key(DEFAULT_PROFILE): "default",
    overlay_key(PLATFORM_PROFILE): "platform",
    CLUSTER_CLASS_KEY: "cluster",
}
_OPERATOR_FIELDS: Final[tuple[tuple[str, tuple[str, ...], FieldPath], ...]] = (
    (MANAGED_CONFIG_KEY, ("display",), _CHAT),
    (MANAGED_CONFIG_KEY, ("platforms", "google_chat"), _CHAT),
    (MANAGED_CONFIG_KEY, ("platforms", "slack"), _SLACK),
    (MANAGED_CONFIG_KEY, ("model", "base_url"), ("metadata", "namespace")),
    (overlay_key(PLATFORM_PROFILE), ("memory",), (*_HARNESS, "memory", "provider")),
    (overlay_key(PLATFORM_PROFILE), ("kanban", "max_in_progress"), (*_HARNESS, "tuning", "maxInProgress")),
    (overlay_key(DEFAULT_PROFILE), ("kanban",), (*_HARNESS, "tuning", "maxInProgress")),
    (overlay_key(PLATFORM_PROFILE), ("kanban",), _FRONT_DOOR),
    (overlay_key(PLATFORM_PROFILE), ("platform_toolsets",), _FRONT_DOOR),
    (overlay_key(PLATFORM_PROFILE), ("plugins",), _FRONT_DOOR),
    *((key, ("agent",), (*_HARNESS, "tuning", name)) for key, name in _TUNING_KEYS.items()),
)
"""Maps operator-generated values to their source: (ConfigMap key, path prefix, PlatformAgent field)."""

_VARIABLES: Final = {"GOOGLE_CHAT_": _CHAT, "SLACK_": _SLACK}


def explain_agent(compiled: CompiledAgent, config: RenderConfig) -> list[Explanation]:
    """Explain every value in a PlatformAgent's rendered files."""
    return [
        *_explain_config_map(compiled),
        *_explain_config_hash(compiled),
        *(entry for volume in compiled.volumes for entry in _explain_volume(volume, compiled.agent)),
        *(_explain_variable(variable) for variable in compiled.env),
        _explain_image_volumes(compiled, config),
        *(_explain_status(status) for status in compiled.statuses),
    ]


def _entry(file: str, field: str, value: str, *sources: Provenance, note: str = "") -> Explanation:
    return Explanation(None, file, field, value, sources, note)


def _explain_config_map(compiled: CompiledAgent) -> Iterator[Explanation]:
    configs = {plugin.name: config.values for plugin, config in compiled.configured}
    values = {
        **config_map_values(compiled.agent, compiled.configured),
        MANAGED_ENV_KEY: dict(managed_variables(compiled.agent)) or "",
    }
    for key in compiled.data:
        order = list if key == MANAGED_ENV_KEY else natural_order
        for path, value in _leaves(values[key], (), order):
            sources = list(plugin_sources(compiled, configs, key, path))
            from_agent = agent_source(compiled.agent, key, path)
            # Lists combine items from the operator and from plugins. Other values have a single source.
            if from_agent is not None and (not sources or isinstance(value, list)):
                sources.insert(0, from_agent)
            field = ".".join((f"data[{key}]", *path))
            note = "" if sources else _OPERATOR_NOTE
            yield _entry(CONFIG_MAP_FILE, field, _format_value(path, value), *sources, note=note)


def _leaves(value: Any, path: tuple[str, ...], order: Order) -> Iterator[tuple[tuple[str, ...], Any]]:
    """Yield (path, value) for every scalar, list and empty mapping."""
    if isinstance(value, dict) and value:
        for key in order(value):
            yield from _leaves(value[key], (*path, key), order)
    else:
        yield path, value


def _explain_volume(volume: PluginVolume, agent: PlatformAgent) -> Iterator[Explanation]:
    plugin = volume.plugin
    image = Provenance(plugin.document, ("spec", "image"))
    field = f"spec.template.spec.volumes[{volume.name}].image"
    yield _entry(GATEWAY_FILE, f"{field}.reference", volume.reference, image)
    policy = Provenance(plugin.document, ("spec", "imagePullPolicy"))
    note = "" if plugin.pull_policy else "the operator's default"
    yield _entry(
        GATEWAY_FILE, f"{field}.pullPolicy", volume.pull_policy, *([] if note else [policy]), note=note
    )
    sources = [Provenance(plugin.document, ("metadata", "name"))]
    if plugin.profile:
        sources.append(Provenance(plugin.document, ("spec", "targetProfile")))
    elif agent.home != DEFAULT_HOME:
        sources.append(Provenance(agent.document, ("spec", "harness", "hermes", "agentHome")))
    yield _entry(GATEWAY_FILE, f"{_CONTAINER}.volumeMounts[{volume.name}]", volume.mount_path, *sources)


def _explain_config_hash(compiled: CompiledAgent) -> Iterator[Explanation]:
    field = f"spec.template.metadata.annotations[{CONFIG_HASH_ANNOTATION}]"
    if CONFIG_HASH_ANNOTATION not in compiled.agent.pod_annotations:
        yield _entry(GATEWAY_FILE, field, compiled.config_hash, note="hash of the data in configmap.yaml")


def _explain_variable(variable: PluginVariable) -> Explanation:
    source = Provenance(variable.plugin.document, ("spec", "env", variable.index))
    entry = variable.variable
    value = json.dumps(entry.source) if entry.source is not None else _HIDDEN_LITERAL
    return _entry(GATEWAY_FILE, f"{_CONTAINER}.env[{entry.name}]", value, source)


def _explain_image_volumes(compiled: CompiledAgent, config: RenderConfig) -> Explanation:
    value = "supported" if compiled.image_volumes.supported else "not supported"
    entry = partial(_entry, LOCK, "spec.imageVolumes", value)
    if compiled.image_volumes.decided_by == "annotation":
        field = ("metadata", "annotations", IMAGE_VOLUMES_ANNOTATION)
        return entry(Provenance(compiled.agent.document, field))
    if config.kube_version is not None:
        return entry(Provenance(config.document, ("spec", "kubeVersion")))
    return entry(note="no `kubeVersion` in kagent-render.yaml")


def _explain_status(status: PluginStatus) -> Explanation:
    source = Provenance(status.plugin.document, ("metadata", "name"))
    field = f"plugins[{status.plugin.name}]"
    return _entry(STATUS_FILE, field, f"{status.phase}, {status.reason}: {status.message}", source)


def _format_value(path: tuple[str, ...], value: Any) -> str:
    if contains_credential(path[-1] if path else "", value):
        return _HIDDEN_LITERAL
    return value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)


@value_class
class ConfigProvenance(Provenance):
    """The origin of a rendered value that comes from a key inside a plugin's `spec.config` YAML."""

    plugin: AgentPlugin
    path: FieldPath

    @property
    def position(self) -> SourcePosition:
        """The key's position in the source file."""
        return config_position(self.plugin, self.path)


def plugin_sources(
    compiled: CompiledAgent, configs: Mapping[str, Mapping[str, Any]], key: str, path: tuple[str, ...]
) -> Iterator[Provenance]:
    """Yield the plugin fields that set the value at `path` in the ConfigMap entry `key`.

    If several plugins set a list there, the lists are merged, so all their fields are yielded. For any other
    value the last plugin wins, and only its field is yielded.
    """
    contributors = [plugin for plugin in compiled.rendered if _contributes_to(plugin, key, path)]
    if path == ("plugins", "enabled"):
        yield from (Provenance(plugin.document, ("metadata", "name")) for plugin in contributors)
        return
    sources = [
        ConfigProvenance(plugin.document, CONFIG_FIELD, plugin, key_path)
        for plugin in contributors
        if (key_path := _find_config_key(configs[plugin.name], path)) is not None
    ]
    values = [_value_at(configs[source.plugin.name], source.path) for source in sources]
    lists = all(isinstance(value, list) for value in values)
    yield from sources if lists else sources[-1:]


def agent_source(agent: PlatformAgent, key: str, path: tuple[str, ...]) -> Provenance | None:
    """Return the PlatformAgent field that a value derives from, or None if that field is unset."""
    fields = (
        field for known, start, field in _OPERATOR_FIELDS if known == key and path[: len(start)] == start
    )
    if key == MANAGED_ENV_KEY:
        fields = (field for start, field in _VARIABLES.items() if path and path[0].startswith(start))
    source_field = next((field for field in fields if _has_field(agent.document.value, field)), None)
    return Provenance(agent.document, source_field) if source_field is not None else None


def _has_field(value: Any, field: FieldPath) -> bool:
    for step in field:
        if not isinstance(value, dict) or step not in value:
            return False
        value = value[step]
    return True


def _contributes_to(plugin: AgentPlugin, key: str, path: tuple[str, ...]) -> bool:
    if key == MANAGED_CONFIG_KEY:
        return path[:1] == ("platforms",)
    return key == overlay_key(plugin.profile or "default")


def _find_config_key(config: Mapping[str, Any], path: tuple[str, ...]) -> FieldPath | None:
    """Return the path of the key in a plugin's config that decides the value at `path`, or None.

    This may be a parent of `path`. For example, `a: null` decides the value of `a.b`.
    """
    value: Any = config
    for depth, step in enumerate(path):
        if not isinstance(value, dict) or step not in value:
            return None
        value = value[step]
        if not isinstance(value, dict):
            return path[: depth + 1]
    return path


def _value_at(value: Any, path: FieldPath) -> Any:
    for step in path:
        value = value[step]
    return value
