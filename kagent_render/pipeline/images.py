"""Give the compiler of AgentPlugins the project's locks and registries, to resolve images."""

from __future__ import annotations

from collections.abc import Sequence

from kagent_render.agentplugin.images import LockedImages, select_images
from kagent_render.agentplugin.model import ResolvedImages
from kagent_render.common.diagnostics.model import PlatformAgentRef
from kagent_render.common.diagnostics.wording import plural
from kagent_render.manifests.config import RenderConfig
from kagent_render.pipeline.fetch import build_fetch_context
from kagent_render.pipeline.options import Progress, RunOptions
from kagent_render.pipeline.projects import OpenedProject, open_outputs
from kagent_render.pipeline.sync import MAX_LOCK_BYTES, find_locks


def resolve_plugin_images(
    project: OpenedProject,
    config: RenderConfig,
    options: RunOptions,
    references: Sequence[str],
    progress: Progress,
) -> ResolvedImages:
    """Resolve the image references of a project's AgentPlugins to digests."""
    if not references:
        return ResolvedImages()
    progress(f"Resolving {plural(len(references), 'plugin image')}")
    locks = _read_locks(project, config)
    context = build_fetch_context(project, config, options, progress)
    return select_images(references, locks, options, context)


def read_locked_digests(project: OpenedProject, config: RenderConfig) -> dict[str, str]:
    """Return the digests in a project's locks, keyed by the image reference in each AgentPlugin."""
    return {name: image.digest for name, image in _read_locks(project, config).pinned.items()}


def _read_locks(project: OpenedProject, config: RenderConfig) -> LockedImages:
    """Collect the plugin image digests and pull errors that the PlatformAgent locks record.

    If two locks record different digests for an image, the lock whose path sorts first is used. During a
    Git merge, a lock may contain conflict markers, so the locks of both branches are read too.
    """
    locks = LockedImages({}, {}, {})
    with open_outputs(project, config.output) as outputs:
        for output in outputs:
            for ref, path in find_locks(output):
                if isinstance(ref, PlatformAgentRef):
                    text = output.read(path, MAX_LOCK_BYTES)
                    locks.add(ref, text, f"{config.output}/{path}", merging=len(outputs) > 1)
    return locks
