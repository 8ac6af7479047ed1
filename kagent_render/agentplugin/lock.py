"""Build, read, write and compare PlatformAgent locks.

As in `lock.model`, renaming or reordering a dataclass field changes the lock file's format.
"""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Annotated, Any, Final

from pydantic import (
    AliasPath,
    ConfigDict,
    Field,
    PlainSerializer,
    SerializerFunctionWrapHandler,
    StrictBool,
    WrapSerializer,
)

from kagent_render.agentplugin.config import read_config
from kagent_render.agentplugin.model import (
    DEFAULT_PROFILE,
    UPSTREAM,
    CompiledAgent,
    ImageVolumes,
    PluginImage,
    PluginStatus,
    PullFailure,
)
from kagent_render.common.diagnostics.model import FieldPath
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.json import text_digest
from kagent_render.common.formats.yaml_writer import dump_yaml
from kagent_render.common.values import value_class
from kagent_render.compiler.lock.io import (
    LockCodec,
    LockProblem,
    LockProblemKind,
    compute_revision,
    read_lock_file,
)
from kagent_render.compiler.lock.layout import Header, LockSchemaError, check_object_name
from kagent_render.compiler.lock.layout import LockSection as _StrictSection
from kagent_render.compiler.lock.model import FORMAT
from kagent_render.compiler.lock.staleness import RENDERER_CHANGED, LockDifference, StaleCause
from kagent_render.manifests.hub import IMAGE_VOLUMES_ANNOTATION, PlatformAgent, PluginEnvVar
from kagent_render.manifests.index import SpecDigests
from kagent_render.manifests.paths import CONFIG_API_VERSION
from kagent_render.manifests.redaction.credentials import NOT_SHOWN, redact_credentials

SortedMap = Annotated[Mapping[str, str], PlainSerializer(lambda entries: dict(sorted(entries.items())))]
SortedStrings = Annotated[tuple[str, ...], PlainSerializer(lambda items: sorted(items))]  # noqa: PLW0108

KIND: Final = "PreparedPlatformAgent"


_AGENT = "PlatformAgent"
_PLUGIN = "AgentPlugin"

_MAX_KEY_LENGTH: Final = 200


@value_class
class PluginSummary:
    """What a reviewer reads about a plugin. It has no values, because any of them may be a credential.

    Attributes:
        problem: The reason code if the plugin is not ready.
        variables: Where the value of each environment variable comes from.
        config_keys: The dotted path of each value in `spec.config` that a plugin may set.
    """

    name: str
    image: str
    profile: str
    problem: str = ""
    variables: SortedMap = field(default_factory=dict)
    config_keys: SortedStrings = ()


@dataclass(frozen=True, slots=True)
class LockedPlatformAgent:
    """A PlatformAgent's entry in its lock: the digest of its spec, and annotations that affect the output."""

    api_version: str
    name: str
    spec_digest: str
    annotations: SortedMap = field(default_factory=dict, kw_only=True)


@dataclass(frozen=True, slots=True)
class LockedImageVolumes:
    """Whether the cluster supports Kubernetes image volumes, as recorded in the lock.

    `kube_version` is the project's `spec.kubeVersion`. It is None if that is unset, or if an annotation on
    the PlatformAgent turned support on or off. `copied` is true if init containers copy the plugins instead.
    """

    supported: StrictBool
    decided_by: str
    kube_version: str | None = None
    copied: StrictBool = False


@dataclass(frozen=True, slots=True)
class LockedPlugin:
    """The lock's entry for an AgentPlugin that references the agent, even if the plugin was rejected.

    `image` is None if the image was not resolved, and `pull_failure` is set if the registry rejected the
    pull. `config_digest` is the digest of the `spec.config` string.
    """

    name: str
    api_version: str
    spec_digest: str
    profile: str = field(default="", kw_only=True)
    image: PluginImage | None = field(default=None, kw_only=True)
    pull_failure: PullFailure | None = field(default=None, kw_only=True)
    config_digest: str
    phase: Annotated[str, Field(validation_alias=AliasPath("status", "phase"))]
    reason: Annotated[str, Field(validation_alias=AliasPath("status", "reason"))]


@dataclass(frozen=True, slots=True)
class AgentLock:
    """The inputs and results of compiling a PlatformAgent with its plugins.

    Attributes:
        config: The digest of each ConfigMap key.
        config_hash: The value of the pod's config-hash annotation.
        files: The digest of each patch and of the status report.
        revision: Empty until `seal_agent_lock` computes it.
    """

    namespace: str
    upstream: str
    agent: LockedPlatformAgent
    image_volumes: LockedImageVolumes
    plugins: tuple[LockedPlugin, ...]
    config: Mapping[str, str]
    config_hash: str
    files: Mapping[str, str] = field(default_factory=dict)
    revision: str = ""
    summary: tuple[PluginSummary, ...] = ()


def pinned_images(lock: AgentLock) -> dict[str, PluginImage]:
    """Return the lock's pinned images, keyed by reference."""
    return {plugin.image.reference: plugin.image for plugin in lock.plugins if plugin.image is not None}


def recorded_pull_failures(lock: AgentLock) -> dict[str, PullFailure]:
    """Return the errors that the lock records for images that could not be pulled, by image reference."""
    failures = (plugin.pull_failure for plugin in lock.plugins)
    return {failure.reference: failure for failure in failures if failure is not None}


def pin_agent(
    compiled: CompiledAgent, digests: SpecDigests, kube_version: str | None, files: Mapping[str, bytes]
) -> AgentLock:
    """Build the lock for a compiled agent and its rendered `files`, including the revision digest."""
    return seal_agent_lock(
        AgentLock(
            namespace=compiled.agent.namespace,
            summary=tuple(_summarize_plugins(compiled)),
            upstream=UPSTREAM,
            agent=_pin_platform_agent(compiled.agent, digests),
            image_volumes=_pin_image_volumes(compiled.image_volumes, kube_version),
            plugins=tuple(_pin_plugin(status, compiled, digests) for status in compiled.statuses),
            config={key: text_digest(text) for key, text in compiled.data.items()},
            config_hash=compiled.config_hash,
            files={name: text_digest(content.decode()) for name, content in files.items()},
        )
    )


def _summarize_plugins(compiled: CompiledAgent) -> Iterator[PluginSummary]:
    configs = {plugin.name: config for plugin, config in compiled.configured}
    for status in compiled.statuses:
        plugin = status.plugin
        config = configs.get(plugin.name) or read_config(plugin.config)
        yield PluginSummary(
            name=plugin.name,
            # An invalid reference is listed too, and may have a password or a query.
            image=re.sub(r"(?s)^.*@(?!sha\d+:)|\?.*", NOT_SHOWN, plugin.image),
            profile=plugin.profile or DEFAULT_PROFILE,
            problem="" if status.is_ready else status.reason,
            variables={variable.name: _describe_variable(variable) for variable in plugin.env},
            config_keys=tuple(_list_config_keys(config.values)),
        )


def _describe_variable(variable: PluginEnvVar) -> str:
    source = variable.source or {}
    for selector, kind in (("secretKeyRef", "Secret"), ("configMapKeyRef", "ConfigMap")):
        if reference := source.get(selector):
            return redact_credentials(
                f"{kind} {reference.get('name')}, key {reference.get('key')}", NOT_SHOWN
            )
    return ", ".join(sorted(source)) or "literal"


def _list_config_keys(values: Mapping[str, Any], prefix: str = "") -> Iterator[str]:
    for key, value in values.items():
        path = f"{prefix}{key}"
        # Each line repeats its parents' keys, so a very long key would multiply the size of the lock.
        if isinstance(value, dict) and value and len(path) < _MAX_KEY_LENGTH:
            yield from _list_config_keys(value, f"{path}.")
        else:
            yield redact_credentials(path, NOT_SHOWN)


def _pin_platform_agent(agent: PlatformAgent, digests: SpecDigests) -> LockedPlatformAgent:
    annotations = {
        name: value for name, value in agent.annotations.items() if name == IMAGE_VOLUMES_ANNOTATION
    }
    return LockedPlatformAgent(
        agent.ref.api_version,
        agent.name,
        digests[agent.ref],
        annotations=annotations,
    )


def _pin_image_volumes(volumes: ImageVolumes, kube_version: str | None) -> LockedImageVolumes:
    # Omit an overridden version, so that changing it does not make the lock stale.
    used = None if volumes.decided_by == "annotation" else kube_version
    return LockedImageVolumes(volumes.supported, volumes.decided_by, used, volumes.copied)


def _pin_plugin(status: PluginStatus, compiled: CompiledAgent, digests: SpecDigests) -> LockedPlugin:
    plugin = status.plugin
    record_failure = plugin in compiled.rendered or status.reason == Reason.IMAGE_PULL_FAILED
    return LockedPlugin(
        name=plugin.name,
        api_version=plugin.ref.api_version,
        spec_digest=digests[plugin.ref],
        config_digest=text_digest(plugin.config),
        phase=status.phase,
        reason=status.reason,
        profile=plugin.profile,
        image=compiled.image_of(plugin),
        pull_failure=compiled.pull_failures.get(plugin.image) if record_failure else None,
    )


# Reading and writing


def sorted_by(key: str) -> WrapSerializer:
    """Return a field annotation that sorts a list by one key when it is written."""

    def serialize(items: Any, handler: SerializerFunctionWrapHandler) -> Any:
        return sorted(handler(items), key=lambda item: item[key])

    return WrapSerializer(serialize)


class LockSection(_StrictSection):
    """A part of a PlatformAgent's lock."""

    model_config = ConfigDict(strict=False, extra="ignore")

    @classmethod
    def encode(cls, lock: object, **overrides: Any) -> dict[str, Any]:
        """Serialize this section as a dict. Values in `overrides` replace the attributes of `lock`."""
        values = {name: getattr(lock, name) for name in cls.model_fields} | overrides
        return cls.model_construct(**values).model_dump(mode="json", by_alias=True, exclude_defaults=True)


class _KeyDigest(LockSection):
    key: str
    digest: str


class _FileDigest(LockSection):
    name: str
    digest: str


class _AgentSpec(LockSection):
    """The `spec` of a PlatformAgent lock, in file order."""

    summary: Annotated[tuple[PluginSummary, ...], sorted_by("name")] = ()
    upstream: str
    agent: LockedPlatformAgent
    image_volumes: LockedImageVolumes
    plugins: Annotated[tuple[LockedPlugin, ...], sorted_by("name")]
    config: Annotated[tuple[_KeyDigest, ...], sorted_by("key")]
    config_hash: str
    files: Annotated[tuple[_FileDigest, ...], sorted_by("name")]
    revision: str


def seal_agent_lock(lock: AgentLock) -> AgentLock:
    """Return a copy of the lock with `revision` set to the digest of its contents."""
    return dataclasses.replace(lock, revision=compute_revision(to_document(lock)["spec"]))


def dump_agent_lock(lock: AgentLock) -> str:
    """Serialize a PlatformAgent lock as canonical YAML."""
    return dump_yaml(to_document(lock))


def to_document(lock: AgentLock) -> dict[str, Any]:
    """Convert a PlatformAgent lock to plain data with sorted lists."""
    spec = _AgentSpec.encode(
        lock,
        config=tuple(_KeyDigest(key=key, digest=digest) for key, digest in lock.config.items()),
        files=tuple(_FileDigest(name=name, digest=digest) for name, digest in lock.files.items()),
    )
    for plugin in spec["plugins"]:
        plugin["status"] = {"phase": plugin.pop("phase"), "reason": plugin.pop("reason")}
    metadata = {"namespace": lock.namespace, "name": lock.agent.name}
    return {
        "apiVersion": CONFIG_API_VERSION,
        "kind": KIND,
        "metadata": metadata,
        "spec": {"format": FORMAT, **spec},
    }


def read_agent_lock(text: bytes, path: str) -> AgentLock | LockProblem[AgentLock]:
    """Parse and verify a PlatformAgent lock, returning either the lock or its first problem."""
    return read_lock_file(text, path, _CODEC)


def _decode(header: Header) -> AgentLock:
    spec = _AgentSpec.decode(header.spec, ("spec",))
    check_object_name(spec.agent.name, ("spec", "agent", "name"))
    if header.metadata.name != spec.agent.name:
        raise LockSchemaError(("metadata", "name"), "does not match `spec.agent.name`")
    return AgentLock(
        namespace=header.metadata.namespace,
        summary=spec.summary,
        upstream=spec.upstream,
        agent=spec.agent,
        image_volumes=spec.image_volumes,
        plugins=spec.plugins,
        config={entry.key: entry.digest for entry in spec.config},
        config_hash=spec.config_hash,
        files={entry.name: entry.digest for entry in spec.files},
        revision=spec.revision,
    )


_CODEC: Final = LockCodec(KIND, _decode, dump_agent_lock)


# Staleness


def find_agent_causes(old: AgentLock, new: AgentLock) -> list[StaleCause]:
    """List the reasons why a PlatformAgent's lock `old` differs from the freshly computed lock `new`.

    Causes outside the repository, such as a changed image, are listed only if no manifest was edited.
    """
    causes = [
        *_platform_agent_causes(old, new),
        *_kube_version_causes(old, new),
        *_plugin_list_causes(old, new),
        *_upstream_causes(old, new),
    ]
    return causes or list(_external_causes(old, new)) or [RENDERER_CHANGED]


def agent_inputs_unchanged(old: AgentLock, new: AgentLock) -> bool:
    """Return whether the locks differ only because different kagent-render versions wrote them."""
    sources = (
        *_platform_agent_causes(old, new),
        *_kube_version_causes(old, new),
        *_plugin_list_causes(old, new),
    )
    return not sources and old.plugins == new.plugins


def _platform_agent_causes(old: AgentLock, new: AgentLock) -> Iterator[StaleCause]:
    previous, agent = old.agent, new.agent
    if previous.api_version != agent.api_version:
        yield api_version_cause(_AGENT, agent.name)
    if previous.spec_digest != agent.spec_digest:
        yield edit_cause(_AGENT, agent.name)
    for name in sorted({*previous.annotations, *agent.annotations}):
        if previous.annotations.get(name) != agent.annotations.get(name):
            message = f"the annotation `{name}` of {_AGENT} `{agent.name}` was edited"
            yield StaleCause(message, _AGENT, agent.name, ("metadata", "annotations", name))


def _kube_version_causes(old: AgentLock, new: AgentLock) -> Iterator[StaleCause]:
    """Report an edit to `spec.kubeVersion` as a reason why the lock is stale.

    Nothing is reported if the PlatformAgent's image volume annotation changed too. Adding that annotation
    removes the version from the lock, which would otherwise look like an edit to `spec.kubeVersion`.
    """
    previous, volumes = old.image_volumes, new.image_volumes
    if previous.kube_version != volumes.kube_version and old.agent.annotations == new.agent.annotations:
        message = "`spec.kubeVersion` was edited in RenderConfig"
        yield StaleCause(message, "RenderConfig", "kagent-render", ("spec", "kubeVersion"))
    if previous.copied != volumes.copied and previous.supported == volumes.supported:
        message = "`spec.pluginInitContainers` was edited in RenderConfig"
        yield StaleCause(message, "RenderConfig", "kagent-render", ("spec", "pluginInitContainers"))


def _plugin_list_causes(old: AgentLock, new: AgentLock) -> Iterator[StaleCause]:
    before = {plugin.name: plugin for plugin in old.plugins}
    after = {plugin.name: plugin for plugin in new.plugins}
    for name in sorted({*before, *after}):
        if name not in before:
            yield StaleCause(f"{_PLUGIN} `{name}` was added to {_AGENT} `{new.agent.name}`", _PLUGIN, name)
        elif name not in after:
            yield StaleCause(
                f"{_PLUGIN} `{name}` was removed from {_AGENT} `{new.agent.name}`", _PLUGIN, name
            )
        else:
            changed = _compare_summaries(old, new, name)
            if before[name].config_digest != after[name].config_digest:
                changed["config"] = ("config",)
            yield from _plugin_causes(before[name], after[name], changed)


def _compare_summaries(old: AgentLock, new: AgentLock, name: str) -> dict[str, FieldPath]:
    """Return what two locks' summaries show of an edit to a plugin, in the form that `edit_cause` takes."""
    before = next((summary for summary in old.summary if summary.name == name), None)
    after = next((summary for summary in new.summary if summary.name == name), None)
    changed: dict[str, FieldPath] = {}
    if before is None or after is None:
        return changed
    if before.image != after.image:
        changed["image"] = ("image",)
    if before.profile != after.profile:
        changed["profile"] = ("targetProfile",)
    if before.variables != after.variables:
        changed["variables"] = ("env",)
    return changed


def _plugin_causes(
    previous: LockedPlugin, plugin: LockedPlugin, changed: Mapping[str, FieldPath]
) -> Iterator[StaleCause]:
    name = plugin.name
    if previous.api_version != plugin.api_version:
        yield api_version_cause(_PLUGIN, name)
    if previous.spec_digest != plugin.spec_digest:
        yield edit_cause(_PLUGIN, name, changed)
    old, new = previous.image, plugin.image
    if old and new and old.reference == new.reference and old.digest != new.digest:
        message = f"the image `{new.reference}` of {_PLUGIN} `{name}` now resolves to a different digest"
        yield StaleCause(message, _PLUGIN, name, ("spec", "image"))


def _upstream_causes(old: AgentLock, new: AgentLock) -> Iterator[StaleCause]:
    if old.upstream != new.upstream:
        yield StaleCause(f"the supported operator version changed from `{old.upstream}` to `{new.upstream}`")


def _external_causes(old: AgentLock, new: AgentLock) -> Iterator[StaleCause]:
    """Yield reasons for a stale lock other than manifest edits, such as a changed registry response."""
    before = {plugin.name: plugin for plugin in old.plugins}
    for plugin in sorted(new.plugins, key=lambda plugin: plugin.name):
        previous, location = before[plugin.name], (_PLUGIN, plugin.name, ("spec", "image"))
        if (previous.phase, previous.reason) != (plugin.phase, plugin.reason):
            message = f"{_PLUGIN} `{plugin.name}` changed from `{previous.reason}` to `{plugin.reason}`"
            yield StaleCause(message, *location)
        elif (previous.image, previous.pull_failure) != (plugin.image, plugin.pull_failure):
            yield StaleCause(f"the image details of {_PLUGIN} `{plugin.name}` changed", *location)
    status = "status.yaml"
    if old.plugins == new.plugins and old.files.get(status) != new.files.get(status):
        yield StaleCause(f"the plugin statuses in `{status}` of {_AGENT} `{new.agent.name}` changed")


def compare_agent_locks(new: AgentLock, old_lock: bytes, path: str) -> LockDifference:
    """Compare a PlatformAgent's lock with its committed lock, which is at `path` in the project."""
    old = read_agent_lock(old_lock, path)
    if isinstance(old, LockProblem):
        errors = [old.diagnostic]
        return LockDifference(
            errors=errors, blocking=errors if old.kind is LockProblemKind.NEWER_FORMAT else ()
        )
    return LockDifference(find_agent_causes(old, new))


def api_version_cause(kind: str, name: str) -> StaleCause:
    """Describe a change to an object's `apiVersion`."""
    return StaleCause(f"the `apiVersion` of {kind} `{name}` changed", kind, name, ("apiVersion",))


def edit_cause(kind: str, name: str, changed: Mapping[str, FieldPath] | None = None) -> StaleCause:
    """Describe an edit of an object's spec. `changed` has the field below `spec` of each edited part."""
    message = f"{kind} `{name}` was edited"
    if not changed:
        return StaleCause(message, kind, name, ("spec",))
    field = next(iter(changed.values()))
    return StaleCause(f"{message}; changed: {', '.join(changed)}", kind, name, ("spec", *field))
