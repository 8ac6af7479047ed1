"""Find the code that a plugin loses if an init container copies it out of its image.

A mounted plugin gets its whole image. A copied one gets only `/files` if the image has that directory, and
otherwise everything except the names that a base image would have. The operator's copier takes every name
that starts with `lib` for one of those, so it also skips a plugin's `library.py`.

The paths come from the image's committed copy. The check therefore needs no registry, and adds no lock line.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Final

from kagent_render.agentplugin.config import format_names
from kagent_render.agentplugin.model import (
    COPIED_DIRECTORY,
    MANIFEST_FILES,
    MODULE_FILE,
    SYSTEM_DIRECTORIES,
    CompiledAgent,
    PluginImage,
)
from kagent_render.agentplugin.status import BY_ANNOTATION, IMAGE_FIELD
from kagent_render.common.diagnostics.model import Diagnostic, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.redaction import sanitize_text
from kagent_render.common.formats.fields import get_field, get_list
from kagent_render.common.formats.yaml_reader import YAMLInvalidError, read_first_value
from kagent_render.manifests.config import RenderConfig
from kagent_render.manifests.hub import AgentPlugin

_SYSTEM_LIBRARIES: Final = ("lib", "lib32", "lib64", "libexec", "libx32")
"""The names that start with `lib` in common base images."""


def check_copied_code(compiled: CompiledAgent, config: RenderConfig) -> Iterator[Diagnostic]:
    """Report each plugin that would lose code, unless we know that its image will be mounted."""
    volumes = compiled.image_volumes
    # Unless the setting or the annotation says otherwise, the operator's cluster may be GKE Autopilot.
    is_undecided = config.plugin_init_containers is None and volumes.decided_by != BY_ANNOTATION
    if not volumes.copied and not (config.deploys_plugins and is_undecided):
        return
    for plugin in compiled.rendered:
        image = compiled.images.get(plugin.image)
        if image is None:
            continue
        paths = _list_own_paths(image.copy)
        if _has_copied_directory(paths):
            if not _has_plugin_in_copied_directory(paths):
                cause = f"only `/{COPIED_DIRECTORY}` is copied, and the plugin is not in that directory"
                yield _report_loss(plugin, cause, f"rename `/{COPIED_DIRECTORY}`", is_certain=volumes.copied)
            continue
        lost = [sanitize_text(path) for path in paths if _is_lost(path, for_operator=config.deploys_plugins)]
        if lost:
            cause = f"the copy skips {format_names(lost)}"
            remedy = "give the skipped files or their top directory another name"
            yield _report_loss(plugin, cause, remedy, is_certain=volumes.copied)


def is_packed_for_copying(image: PluginImage) -> bool:
    """Return whether an image has its plugin in `/files`, where only an init container finds it."""
    return _has_plugin_in_copied_directory(_list_own_paths(image.copy))


def _list_own_paths(copy: bytes) -> list[str]:
    """Return the paths in a copy that `contents.py` wrote, which leaves out the base image.

    A top-level entry that was too large to list counts as a directory, and ends in `/`.
    """
    try:
        entries = get_list(read_first_value(copy), "files")
    except YAMLInvalidError:  # The copy was forged together with its lock, which `verify` reports.
        return []
    paths = set()
    for entry in entries:
        path = str(get_field(entry, "path")).partition(" -> ")[0]  # A link is named `PATH -> TARGET`.
        is_unlisted = get_field(entry, "omitted") == "TooLarge" and not path.endswith(".py")
        paths.add(f"{path}/" if is_unlisted else path)
    return sorted(paths)


def _has_copied_directory(paths: Collection[str]) -> bool:
    return any(path.startswith(f"{COPIED_DIRECTORY}/") for path in paths)


def _has_plugin_in_copied_directory(paths: Collection[str]) -> bool:
    # If the directory is too large to list, its files are unknown. The plugin is there unless it is outside.
    if f"{COPIED_DIRECTORY}/" in paths:
        return MODULE_FILE not in paths
    has_manifest = any(f"{COPIED_DIRECTORY}/{name}" in paths for name in MANIFEST_FILES)
    return has_manifest and f"{COPIED_DIRECTORY}/{MODULE_FILE}" in paths


def _is_lost(path: str, *, for_operator: bool) -> bool:
    """Return whether a path is skipped, although it belongs to the plugin and not to a base image."""
    top_name = path.partition("/")[0]
    # A base image may share its layer with the plugin. `lib/libc.so` is the base's, and `lib/api.py` is not.
    # `lib/` stands for a directory that is too large to list, as one with vendored packages is.
    is_code = path.endswith(".py") or path == "lib/"
    if top_name in SYSTEM_DIRECTORIES:
        return is_code
    # The Component's script skips only the system directories.
    if not for_operator or not top_name.startswith("lib"):
        return False
    return is_code or top_name not in _SYSTEM_LIBRARIES


def _report_loss(plugin: AgentPlugin, cause: str, remedy: str, *, is_certain: bool) -> Diagnostic:
    hint = f"{remedy}, or move the whole plugin into `/{COPIED_DIRECTORY}`; then build the image again"
    if is_certain:
        message = f"an init container copies the plugin `{plugin.name}`, which would lose its code: {cause}"
        return plugin.document.diagnostic(Reason.PLUGIN_NOT_LOADABLE, IMAGE_FIELD, message, hint=hint)
    return plugin.document.diagnostic(
        Reason.PLUGIN_NOT_LOADABLE,
        IMAGE_FIELD,
        f"the plugin `{plugin.name}` would lose its code where the operator copies plugins,"
        f" as on GKE Autopilot: {cause}",
        hint=f"{remedy}; or, if your cluster mounts image volumes, set `spec.pluginInitContainers: false`",
        severity=Severity.INFO,
    )
