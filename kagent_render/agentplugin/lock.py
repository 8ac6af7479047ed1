"""The lock of a PlatformAgent as values: everything that decides what its plugins become.

Digests are `sha256:<64 hex>`, those of fields 12 hex digits.

The lock of a compiled agent: what stands for each of its inputs.

An agent's lock as its document: keys in one order, lists sorted, and the revision's digest.

Reads the lock of a PlatformAgent; fields that a newer schema revision added are passed over.

Why an agent's lock is stale: each input that differs between the committed lock and the one of now.
"""

from __future__ import annotations

import dataclasses
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

from kagent_render.agentplugin.model import UPSTREAM, HermesManifest, PluginImage, PullFailure
from kagent_render.api.hub import IMAGE_VOLUMES_ANNOTATION
from kagent_render.diagnostics.reasons import Reason
from kagent_render.formats.json import json_digest, text_digest
from kagent_render.formats.yaml_writer import dump_yaml
from kagent_render.lock.io import API_VERSION, LockCodec, LockProblem, LockSchemaError, read_lock_file
from kagent_render.lock.model import LockSchema
from kagent_render.lock.staleness import RENDERER_CHANGED, StaleCause, field_causes

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from kagent_render.agentplugin.model import CompiledAgent, ImageVolumes, PluginStatus
    from kagent_render.api.hub import PlatformAgent
    from kagent_render.lock.inputs import SpecDigests
    from kagent_render.lock.io import Node


SCHEMA: Final = LockSchema(version=1, revision=1)
"""The newest schema: a reader refuses any other version, and passes over fields of later revisions."""

KIND: Final = "PreparedPlatformAgent"

_NOT_DIGESTED: Final = frozenset({"schema", "revision"})

_AGENT = "PlatformAgent"
_PLUGIN = "AgentPlugin"


@dataclass(frozen=True, slots=True)
class LockedAgent:
    """The PlatformAgent; `annotations` are those of them that decide something."""

    api_version: str
    name: str
    spec_digest: str
    fields: Mapping[str, str]
    annotations: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class LockedImageVolumes:
    """Whether image volumes are mounted; `kube_version` is RenderConfig's where that decided."""

    supported: bool
    decided_by: str
    kube_version: str | None = None


@dataclass(frozen=True, slots=True)
class LockedPlugin:
    """One plugin that names the agent, rendered or not.

    `config_digest` is over the text of `spec.config`; `image` is None where it was not resolved, with the
    `pull_failure` where its registry does not have it or refuses it.
    """

    name: str
    api_version: str
    spec_digest: str
    fields: Mapping[str, str]
    config_digest: str
    phase: str
    reason: str
    profile: str = ""
    image: PluginImage | None = None
    pull_failure: PullFailure | None = None


@dataclass(frozen=True, slots=True)
class AgentLock:
    """One agent's prepared plugins, their id in `revision` (`lock_document.seal` sets it).

    `config` has the digest of each key of the ConfigMap, `config_hash` is the pod's annotation, `files` has
    the digest of each file that is written before the lock. The order of `plugins` does not count.
    """

    namespace: str
    upstream: str
    agent: LockedAgent
    image_volumes: LockedImageVolumes
    plugins: tuple[LockedPlugin, ...]
    config: Mapping[str, str]
    config_hash: str
    files: Mapping[str, str] = field(default_factory=dict)
    schema: LockSchema = SCHEMA
    revision: str = ""


def pinned_images(lock: AgentLock) -> dict[str, PluginImage]:
    """The images that a lock pins, by reference."""
    return {plugin.image.reference: plugin.image for plugin in lock.plugins if plugin.image is not None}


def recorded_pull_failures(lock: AgentLock) -> dict[str, PullFailure]:
    """The images that could not be had when a lock was written, by reference."""
    failures = (plugin.pull_failure for plugin in lock.plugins)
    return {failure.reference: failure for failure in failures if failure is not None}


def pin_agent(
    compiled: CompiledAgent, digests: SpecDigests, kube_version: str | None, files: Mapping[str, bytes]
) -> AgentLock:
    """The sealed lock of an agent with every plugin that names it, and with the digests of its `files`.

    `kube_version` is RenderConfig's.
    """
    return seal_agent_lock(
        AgentLock(
            namespace=compiled.agent.namespace,
            upstream=UPSTREAM,
            agent=_pin_platform_agent(compiled.agent, digests),
            image_volumes=_pin_image_volumes(compiled.image_volumes, kube_version),
            plugins=tuple(_pin_plugin(status, compiled, digests) for status in compiled.statuses),
            config={key: text_digest(text) for key, text in compiled.data.items()},
            config_hash=compiled.config_hash,
            files={name: text_digest(content.decode()) for name, content in files.items()},
        )
    )


def _pin_platform_agent(agent: PlatformAgent, digests: SpecDigests) -> LockedAgent:
    annotations = {
        name: value for name, value in agent.annotations.items() if name == IMAGE_VOLUMES_ANNOTATION
    }
    return LockedAgent(
        agent.ref.api_version,
        agent.name,
        digests.by_ref[agent.ref],
        digests.field_digests(agent),
        annotations,
    )


def _pin_image_volumes(volumes: ImageVolumes, kube_version: str | None) -> LockedImageVolumes:
    """A version that the annotation overrides is no input."""
    used = None if volumes.decided_by == "annotation" else kube_version
    return LockedImageVolumes(volumes.supported, volumes.decided_by, used)


def _pin_plugin(status: PluginStatus, compiled: CompiledAgent, digests: SpecDigests) -> LockedPlugin:
    plugin = status.plugin
    record_failure = plugin in compiled.rendered or status.reason == Reason.IMAGE_PULL_FAILED
    return LockedPlugin(
        name=plugin.name,
        api_version=plugin.ref.api_version,
        spec_digest=digests.by_ref[plugin.ref],
        fields=digests.field_digests(plugin),
        config_digest=text_digest(plugin.config),
        phase=status.phase,
        reason=status.reason,
        profile=plugin.profile,
        image=compiled.image_of(plugin),
        pull_failure=compiled.pull_failures.get(plugin.image) if record_failure else None,
    )


def seal_agent_lock(lock: AgentLock) -> AgentLock:
    """The same lock with the revision that its content has."""
    return dataclasses.replace(lock, revision=document_revision(to_document(lock)))


def document_revision(document: Mapping[str, Any]) -> str:
    """The revision of a lock's document, fields of newer schema revisions included.

    `sha256:` over the RFC 8785 form of its spec without schema and revision, with the namespace, which the
    output depends on too.
    """
    content = {name: value for name, value in document["spec"].items() if name not in _NOT_DIGESTED}
    return json_digest({"namespace": document["metadata"]["namespace"], **content})


def dump_agent_lock(lock: AgentLock) -> str:
    """The lock file's text; two locks with the same content have the same text."""
    return dump_yaml(to_document(lock))


def to_document(lock: AgentLock) -> dict[str, Any]:
    """The lock as plain data."""
    return {
        "apiVersion": API_VERSION,
        "kind": KIND,
        "metadata": {"namespace": lock.namespace, "name": lock.agent.name},
        "spec": _spec(lock),
    }


def _spec(lock: AgentLock) -> dict[str, Any]:
    return {
        "schema": {"version": lock.schema.version, "revision": lock.schema.revision},
        "revision": lock.revision,
        "upstream": lock.upstream,
        "agent": _agent(lock.agent),
        "imageVolumes": _image_volumes(lock.image_volumes),
        "plugins": sorted(map(_plugin, lock.plugins), key=lambda plugin: plugin["name"]),
        "config": [{"key": key, "digest": found} for key, found in sorted(lock.config.items())],
        "configHash": lock.config_hash,
        "files": [{"name": name, "digest": found} for name, found in sorted(lock.files.items())],
    }


def _agent(agent: LockedAgent) -> dict[str, Any]:
    return {
        "apiVersion": agent.api_version,
        "name": agent.name,
        "specDigest": agent.spec_digest,
        **({"annotations": dict(sorted(agent.annotations.items()))} if agent.annotations else {}),
        "fields": dict(sorted(agent.fields.items())),
    }


def _image_volumes(volumes: LockedImageVolumes) -> dict[str, Any]:
    version = {} if volumes.kube_version is None else {"kubeVersion": volumes.kube_version}
    return {"supported": volumes.supported, "decidedBy": volumes.decided_by, **version}


def _plugin(plugin: LockedPlugin) -> dict[str, Any]:
    return {
        "name": plugin.name,
        "apiVersion": plugin.api_version,
        "specDigest": plugin.spec_digest,
        "fields": dict(sorted(plugin.fields.items())),
        **({"profile": plugin.profile} if plugin.profile else {}),
        **({"image": _image(plugin.image)} if plugin.image is not None else {}),
        **({"pullFailure": _pull_failure(plugin.pull_failure)} if plugin.pull_failure is not None else {}),
        "configDigest": plugin.config_digest,
        "status": {"phase": plugin.phase, "reason": plugin.reason},
    }


def _image(image: PluginImage) -> dict[str, Any]:
    return {
        "reference": image.reference,
        "digest": image.digest,
        **({"manifest": _manifest(image.manifest)} if image.manifest is not None else {}),
        **({"note": image.note} if image.note else {}),
    }


def _pull_failure(failure: PullFailure) -> dict[str, Any]:
    hint = {"hint": failure.hint} if failure.hint else {}
    return {"reference": failure.reference, "cause": failure.cause, **hint}


def _manifest(manifest: HermesManifest) -> dict[str, Any]:
    return {
        "name": manifest.name,
        **({"version": manifest.version} if manifest.version else {}),
        **({"requiresPlugins": list(manifest.requires_plugins)} if manifest.requires_plugins else {}),
        **({"requiresEnv": list(manifest.requires_env)} if manifest.requires_env else {}),
    }


def read_agent_lock(text: bytes, path: str) -> AgentLock | LockProblem[AgentLock]:
    """The lock in the file `path` with the content `text`, or the first problem with it."""
    return read_lock_file(text, path, PREPARED_PLATFORM_AGENT)


def _decode(document: Node) -> AgentLock:
    metadata, spec = document.node("metadata"), document.node("spec")
    schema = spec.node("schema")
    lock = AgentLock(
        namespace=metadata.text("namespace"),
        upstream=spec.text("upstream"),
        agent=_d1(spec.node("agent")),
        image_volumes=_d2(spec.node("imageVolumes")),
        plugins=spec.records("plugins", _d3),
        config=dict(spec.records("config", lambda node: (node.text("key"), node.text("digest")))),
        config_hash=spec.text("configHash"),
        files=dict(spec.records("files", lambda node: (node.text("name"), node.text("digest")))),
        schema=LockSchema(schema.integer("version"), schema.integer("revision")),
        revision=spec.text("revision"),
    )
    if metadata.text("name") != lock.agent.name:
        raise LockSchemaError(("metadata", "name"), "does not name the PlatformAgent of the lock")
    return lock


def _d1(node: Node) -> LockedAgent:
    return LockedAgent(
        api_version=node.text("apiVersion"),
        name=node.object_name("name"),
        spec_digest=node.text("specDigest"),
        fields=node.text_map("fields"),
        annotations=node.text_map("annotations"),
    )


def _d2(node: Node) -> LockedImageVolumes:
    return LockedImageVolumes(
        node.flag("supported"), node.text("decidedBy"), node.optional_text("kubeVersion")
    )


def _d3(node: Node) -> LockedPlugin:
    status = node.node("status")
    return LockedPlugin(
        name=node.text("name"),
        api_version=node.text("apiVersion"),
        spec_digest=node.text("specDigest"),
        fields=node.text_map("fields"),
        config_digest=node.text("configDigest"),
        phase=status.text("phase"),
        reason=status.text("reason"),
        profile=node.optional_text("profile") or "",
        image=_d5(node.node("image")) if "image" in node.value else None,
        pull_failure=_d4(node.node("pullFailure")) if "pullFailure" in node.value else None,
    )


def _d4(node: Node) -> PullFailure:
    return PullFailure(node.text("reference"), node.text("cause"), node.optional_text("hint"))


def _d5(node: Node) -> PluginImage:
    return PluginImage(
        reference=node.text("reference"),
        digest=node.text("digest"),
        manifest=_d6(node.node("manifest")) if "manifest" in node.value else None,
        note=node.optional_text("note") or "",
    )


def _d6(node: Node) -> HermesManifest:
    return HermesManifest(
        name=node.text("name"),
        version=node.optional_text("version") or "",
        requires_plugins=node.texts("requiresPlugins") if "requiresPlugins" in node.value else (),
        requires_env=node.texts("requiresEnv") if "requiresEnv" in node.value else (),
    )


PREPARED_PLATFORM_AGENT: Final[LockCodec[AgentLock]] = LockCodec(
    KIND, SCHEMA, _decode, document_revision, dump_agent_lock
)
"""The kind of an agent's lock."""


def find_agent_causes(old: AgentLock, new: AgentLock) -> list[StaleCause]:
    """Every cause, sources first; what merely follows from one of them is not a cause of its own."""
    causes = [
        *_platform_agent_causes(old, new),
        *_kube_version_causes(old, new),
        *_plugin_list_causes(old, new),
        *_upstream_causes(old, new),
    ]
    return causes or list(_external_causes(old, new)) or [RENDERER_CHANGED]


def agent_inputs_unchanged(old: AgentLock, new: AgentLock) -> bool:
    """Whether no input differs, so that another release of the program wrote the same otherwise."""
    sources = (
        *_platform_agent_causes(old, new),
        *_kube_version_causes(old, new),
        *_plugin_list_causes(old, new),
    )
    return not sources and old.plugins == new.plugins


def _platform_agent_causes(old: AgentLock, new: AgentLock) -> Iterator[StaleCause]:
    previous, agent = old.agent, new.agent
    if previous.api_version != agent.api_version:
        yield StaleCause(
            f"{_AGENT} `{agent.name}` is of another version", _AGENT, agent.name, ("apiVersion",)
        )
    if previous.spec_digest != agent.spec_digest:
        yield from field_causes(_AGENT, agent.name, previous.fields, agent.fields)
    for name in sorted({*previous.annotations, *agent.annotations}):
        if previous.annotations.get(name) != agent.annotations.get(name):
            message = f"the annotation `{name}` of {_AGENT} `{agent.name}` was edited"
            yield StaleCause(message, _AGENT, agent.name, ("metadata", "annotations", name))


def _kube_version_causes(old: AgentLock, new: AgentLock) -> Iterator[StaleCause]:
    """RenderConfig's version; that it counts no longer, or again, is the doing of the annotation."""
    previous, volumes = old.image_volumes, new.image_volumes
    if previous.kube_version != volumes.kube_version and old.agent.annotations == new.agent.annotations:
        message = "`spec.kubeVersion` was edited in RenderConfig"
        yield StaleCause(message, "RenderConfig", "kagent-render", ("spec", "kubeVersion"))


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
            yield from _plugin_causes(before[name], after[name])


def _plugin_causes(previous: LockedPlugin, plugin: LockedPlugin) -> Iterator[StaleCause]:
    name = plugin.name
    if previous.api_version != plugin.api_version:
        yield StaleCause(f"{_PLUGIN} `{name}` is of another version", _PLUGIN, name, ("apiVersion",))
    if previous.spec_digest != plugin.spec_digest:
        yield from field_causes(_PLUGIN, name, previous.fields, plugin.fields)
    old, new = previous.image, plugin.image
    if old and new and old.reference == new.reference and old.digest != new.digest:
        message = f"the image `{new.reference}` of {_PLUGIN} `{name}` was resolved anew: its digest changed"
        yield StaleCause(message, _PLUGIN, name, ("spec", "image"))


def _upstream_causes(old: AgentLock, new: AgentLock) -> Iterator[StaleCause]:
    if old.upstream != new.upstream:
        yield StaleCause(f"the modelled operator is `{new.upstream}`, the lock has `{old.upstream}`")


def _external_causes(old: AgentLock, new: AgentLock) -> Iterator[StaleCause]:
    """What changes a lock while every manifest and setting stays as it was."""
    before = {plugin.name: plugin for plugin in old.plugins}
    for plugin in sorted(new.plugins, key=lambda plugin: plugin.name):
        previous, location = before[plugin.name], (_PLUGIN, plugin.name, ("spec", "image"))
        if (previous.phase, previous.reason) != (plugin.phase, plugin.reason):
            message = f"{_PLUGIN} `{plugin.name}` is `{plugin.reason}`, the lock has `{previous.reason}`"
            yield StaleCause(message, *location)
        elif (previous.image, previous.pull_failure) != (plugin.image, plugin.pull_failure):
            yield StaleCause(f"what is known of the image of {_PLUGIN} `{plugin.name}` changed", *location)
    status = "status.yaml"
    if old.plugins == new.plugins and old.files.get(status) != new.files.get(status):
        yield StaleCause(f"what `{status}` tells of the plugins of {_AGENT} `{new.agent.name}` changed")
    if old.schema != new.schema:
        yield StaleCause("the lock has another schema revision")
