"""What is to be told of one compiled agent, but for its plugins' `config` and the content of images.

What the images of an agent's plugins give cause to tell: tags, missing dependencies, other contents.
"""

from __future__ import annotations

import posixpath
from typing import TYPE_CHECKING, Final

from kagent_render.agentplugin.config import CONFIG_FIELD, MAX_CONFIG_BYTES
from kagent_render.agentplugin.configmap import CONFIG_HASH_ANNOTATION
from kagent_render.agentplugin.environment import check_environment
from kagent_render.agentplugin.model import (
    BUILT_IN_PROFILES,
    PLATFORM_PROFILE,
    PluginImage,
    PullFailure,
    is_cluster_profile,
)
from kagent_render.agentplugin.status import BUILT_IN_PLUGINS, report_degraded
from kagent_render.api.source_identity import abbreviate_hashes
from kagent_render.diagnostics.model import Severity
from kagent_render.diagnostics.reasons import Reason

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Mapping

    from kagent_render.agentplugin.model import CompiledAgent, HermesManifest, PluginVolume
    from kagent_render.api.hub import AgentPlugin
    from kagent_render.diagnostics.model import Diagnostic


_PROFILE_FIELD: Final = ("spec", "targetProfile")

BUNDLED_PLUGINS: Final = frozenset((*BUILT_IN_PLUGINS, "agent_roster", "legacy_slash_commands"))
"""The plugins that the agent's own image has (B §4)."""

_IMAGE_FIELD: Final = ("spec", "image")


def check_agent(
    compiled: CompiledAgent, images: Mapping[str, PluginImage | PullFailure]
) -> Iterator[Diagnostic]:
    """Statuses, profiles, variables, mounts, restarts and size; `images` as they were compiled with."""
    yield from report_degraded(compiled, images)
    for plugin in compiled.rendered:
        yield from _check_profile(plugin, front_door=compiled.agent.front_door)
    yield from check_environment(compiled.agent, compiled.rendered)
    yield from _check_mounts(compiled)
    yield from _check_config_hash(compiled)
    yield from _check_size(compiled)


def _check_profile(plugin: AgentPlugin, *, front_door: bool) -> Iterator[Diagnostic]:
    if plugin.profile:
        if plugin.profile not in BUILT_IN_PROFILES:
            yield _report_missing_profile(plugin)
    elif front_door:
        yield plugin.document.diagnostic(
            Reason.PLUGIN_NOT_SERVED,
            _PROFILE_FIELD,
            f"the plugin is in the default profile, and `platformFrontDoor` sends every chat to `{PLATFORM_PROFILE}`",
            hint=f"set `targetProfile: {PLATFORM_PROFILE}`",
            severity=Severity.WARNING,
        )


def _report_missing_profile(plugin: AgentPlugin) -> Diagnostic:
    if is_cluster_profile(plugin.profile):
        return plugin.document.diagnostic(
            Reason.PROFILE_NOT_FOUND,
            _PROFILE_FIELD,
            f"profile `{plugin.profile}`, and with it the plugin, comes when its cluster is onboarded",
            hint="see that the cluster is onboarded under this name",
            severity=Severity.INFO,
        )
    return plugin.document.diagnostic(
        Reason.PROFILE_NOT_FOUND,
        _PROFILE_FIELD,
        f"nothing scaffolds profile `{plugin.profile}`, so the plugin would never load",
        hint=f"write `{PLATFORM_PROFILE}` or a cluster's profile, `cluster-...`, or leave it out for the default one",
        severity=Severity.WARNING,
    )


def _check_mounts(compiled: CompiledAgent) -> Iterator[Diagnostic]:
    agent = compiled.agent
    mounts = {_normalize_path(path) for path in agent.mounts}
    for volume in compiled.volumes:
        conflicts = [f"volume `{volume.name}`"] if volume.name in agent.volumes else []
        if _normalize_path(volume.mount_path) in mounts:
            conflicts.append(f"mount path `{volume.mount_path}`")
        if conflicts:
            yield _report_mount_conflict(volume, " and ".join(conflicts), agent.name)


def _report_mount_conflict(volume: PluginVolume, conflicts: str, agent: str) -> Diagnostic:
    return volume.plugin.document.diagnostic(
        Reason.PLUGIN_MOUNT_CONFLICT,
        ("metadata", "name"),
        f"`spec.deployment` of PlatformAgent `{agent}` has {conflicts} too, which a pod can have only once",
        hint="rename the plugin, or what the PlatformAgent adds",
        severity=Severity.WARNING,
    )


def _normalize_path(path: str) -> str:
    """A mount path without what makes no difference to where it is."""
    return posixpath.normpath(f"/{path.lstrip('/')}")


def _check_config_hash(compiled: CompiledAgent) -> Iterator[Diagnostic]:
    if CONFIG_HASH_ANNOTATION in compiled.agent.pod_annotations:
        yield compiled.agent.document.diagnostic(
            Reason.CONFIG_HASH_OVERRIDDEN,
            ("spec", "deployment", "podAnnotations", CONFIG_HASH_ANNOTATION),
            f"`{CONFIG_HASH_ANNOTATION}` is set by hand, so that a changed configuration restarts nothing",
            hint="remove the annotation",
            severity=Severity.WARNING,
        )


def _check_size(compiled: CompiledAgent) -> Iterator[Diagnostic]:
    """A ConfigMap that no API server takes, told at the longest config."""
    size = sum(len(key) + len(text.encode()) for key, text in compiled.data.items())
    if size > MAX_CONFIG_BYTES and compiled.rendered:
        longest = max(compiled.rendered, key=lambda plugin: len(plugin.config))
        yield longest.document.diagnostic(
            Reason.PLUGIN_CONFIG_INVALID,
            CONFIG_FIELD,
            f"the ConfigMap of PlatformAgent `{compiled.agent.name}` is larger than the 1 MiB that Kubernetes"
            " takes, so that no plugin's config is applied; this one is the longest",
            hint="shorten it",
        )


def check_images(
    compiled: CompiledAgent,
    locked: Mapping[str, PluginImage],
    current: Mapping[str, PluginImage | PullFailure],
    defined: Collection[str],
) -> Iterator[Diagnostic]:
    """Every finding about the image of a rendered plugin, at its `spec.image`; none is an error.

    `locked` is what the locks pin, `current` what registries said now where they were asked in spite of that,
    `defined` the environment variables that the operator sets.
    """
    plugins, variables = _plugin_names_by_profile(compiled), _defined_variables(compiled, defined)
    for plugin in compiled.rendered:
        image = compiled.images.get(plugin.image)
        if image is None:
            continue
        if "@" not in plugin.image:
            yield _report_tag(plugin, image, locked.get(plugin.image), current.get(plugin.image))
        if image.manifest is None:
            yield from _report_uninspected(plugin, image)
        else:
            yield from _check_contents(plugin, image.manifest, image.note)
            yield from _check_dependencies(plugin, image.manifest, plugins[plugin.profile], variables)


def _report_tag(
    plugin: AgentPlugin, image: PluginImage, before: PluginImage | None, now: PluginImage | PullFailure | None
) -> Diagnostic:
    """One warning for a tag: that it moved or went since the lock was written, else that it may."""
    if before is not None and isinstance(now, PullFailure):
        return _report_deleted_tag(plugin, before.digest, now)
    if before is not None and isinstance(now, PluginImage) and before.digest != now.digest:
        return _report_moved_tag(plugin, image, before.digest, now.digest)
    return _image_warning(
        plugin,
        Reason.IMAGE_TAG_MUTABLE,
        f"`{plugin.image}` may come to mean another image than the one that is rendered",
        f"write `{plugin.image}@{image.digest}`",
    )


def _report_moved_tag(plugin: AgentPlugin, image: PluginImage, before: str, now: str) -> Diagnostic:
    """A tag that names another digest than when the lock was written; `image` is the one that is rendered."""
    updated = image.digest == now
    pin_hint, update_hint = f"write `{plugin.image}@{before}`", "run `kagent-render render --update-images`"
    return _image_warning(
        plugin,
        Reason.IMAGE_TAG_MOVED,
        f"`{plugin.image}` was `{abbreviate_hashes(before)}` in the lock and is `{abbreviate_hashes(now)}` now",
        f"review the new image, or {pin_hint} to stay"
        if updated
        else f"{update_hint} to take it, or {pin_hint}",
    )


def _report_deleted_tag(plugin: AgentPlugin, before: str, now: PullFailure) -> Diagnostic:
    """A tag that names nothing any more, though what it named may be there under its digest."""
    return _image_warning(
        plugin,
        Reason.IMAGE_TAG_MOVED,
        f"`{plugin.image}` was `{abbreviate_hashes(before)}` in the lock and is nothing now: {now.cause}",
        f"write `{plugin.image}@{before}`",
    )


def _report_uninspected(plugin: AgentPlugin, image: PluginImage) -> Iterator[Diagnostic]:
    if image.note:
        yield plugin.document.diagnostic(
            Reason.PLUGIN_IMAGE_MISMATCH,
            _IMAGE_FIELD,
            f"what `{plugin.image}` holds is not known: {image.note}",
            hint="see for yourself that it has `plugin.yaml` and `__init__.py` at its root",
            severity=Severity.INFO,
        )


def _check_contents(plugin: AgentPlugin, manifest: HermesManifest, note: str) -> Iterator[Diagnostic]:
    """What Hermes misses, and a name that is not the AgentPlugin's: skills are addressed by it (B §4)."""
    problems = [note] if note else []
    if manifest.name not in ("", plugin.name):
        problems.append(f"its manifest names the plugin `{manifest.name}`, and skills are addressed by that")
    if problems:
        yield _image_warning(
            plugin,
            Reason.PLUGIN_IMAGE_MISMATCH,
            f"`{plugin.image}` is not what Hermes expects of the plugin `{plugin.name}`: {'; '.join(problems)}",
            f"publish it with `__init__.py` and a `plugin.yaml` that has `name: {plugin.name}` at its root",
        )


def _check_dependencies(
    plugin: AgentPlugin, manifest: HermesManifest, installed: Collection[str], variables: Collection[str]
) -> Iterator[Diagnostic]:
    """Plugins that the same profile lacks, and variables that nothing of the same pod defines."""
    plugins, env = _missing(manifest.requires_plugins, installed), _missing(manifest.requires_env, variables)
    if plugins or env:
        yield _image_warning(
            plugin,
            Reason.PLUGIN_DEPENDENCY_MISSING,
            f"`{plugin.image}` requires what the agent does not have: {_format_dependencies(plugins, env)}",
            _dependency_hint(plugin, plugins, env),
        )


def _plugin_names_by_profile(compiled: CompiledAgent) -> dict[str, set[str]]:
    """What the plugins of each profile are called, by object and by manifest: Hermes takes either."""
    names: dict[str, set[str]] = {}
    for plugin in compiled.rendered:
        profile_names = names.setdefault(plugin.profile, set(BUNDLED_PLUGINS))
        profile_names.add(plugin.name)
        image = compiled.images.get(plugin.image)
        if image is not None and image.manifest is not None:
            profile_names.add(image.manifest.name)
    return names


def _defined_variables(compiled: CompiledAgent, defined: Collection[str]) -> set[str]:
    return {*defined, *(variable.name for plugin in compiled.rendered for variable in plugin.env)}


def _missing(required: Iterable[str], available: Collection[str]) -> list[str]:
    return [name for name in required if name not in available]


def _format_dependencies(plugins: list[str], env: list[str]) -> str:
    named = [f"the plugin `{name}`" for name in plugins] + [f"the variable `{name}`" for name in env]
    return ", ".join(named)


def _dependency_hint(plugin: AgentPlugin, plugins: list[str], env: list[str]) -> str:
    profile = f"with `targetProfile: {plugin.profile}`" if plugin.profile else "without `targetProfile`"
    actions = [f"add an AgentPlugin {profile} for each plugin"] if plugins else []
    actions += ["set each variable in `spec.env`"] if env else []
    return " and ".join(actions)


def _image_warning(plugin: AgentPlugin, reason: Reason, message: str, hint: str) -> Diagnostic:
    return plugin.document.diagnostic(reason, _IMAGE_FIELD, message, hint=hint, severity=Severity.WARNING)
