"""Compare the copies of changed AgentPlugins with their images.

A cluster runs the image and not the copy. The author of a pull request could commit harmless text with a lock
that matches it, so we pull each image about which the head's locks say something new.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from kagent_render.agentplugin.contents import withhold_text
from kagent_render.agentplugin.images import resolve_as_locked
from kagent_render.agentplugin.lock import PlatformAgentLock
from kagent_render.agentplugin.model import PluginImage
from kagent_render.pipeline.inputs.downloads import build_review_context
from kagent_render.pipeline.model.options import Progress, RunOptions
from kagent_render.review.locks.agent import LockedAgent
from kagent_render.review.sides.snapshot import ProjectSnapshot, load_snapshot


def verify_changed_plugins(
    project: ProjectSnapshot, base: Sequence[LockedAgent], options: RunOptions, progress: Progress
) -> ProjectSnapshot:
    """Return a project of the head with its `unverified_images`.

    With `options.offline`, only `options.anonymous_downloads` allows a download, and it sends no credentials.
    """
    known, claims = _list_images(base), {}
    for image in _list_images(project.agents):
        # With an output branch, nobody has rendered the new image yet, so we read it for the first time.
        if image not in known and (image.contents or project.sources_only):
            claims[image.reference] = image
    config = project.opened.config
    if not claims or config is None:
        return project
    context = build_review_context(project.opened, config, options, progress)
    originals = resolve_as_locked(list(claims), claims, context, require_contents=True)
    if not all(claim.contents for claim in claims.values()):  # The compiler now finds them in the cache.
        project = load_snapshot(project.opened, options, progress, sources_only=True)

    doubts = {reference: "" for reference in claims if isinstance(originals[reference], PluginImage)}
    for reference, claim in claims.items():
        original = originals[reference]
        if not claim.contents:
            continue
        if not isinstance(original, PluginImage):
            doubts[reference] = f"the plugin's text is unverified: {original.cause}"
        elif claim != (withhold_text(original) if config.plugin_contents == "digests" else original):
            doubts[reference] = "the plugin's committed copy does not match its image, so it may be forged"
    return replace(project, unverified_images=doubts)


def _list_images(agents: Sequence[LockedAgent]) -> list[PluginImage]:
    locks = [agent.lock for agent in agents if isinstance(agent.lock, PlatformAgentLock)]
    return [image for lock in locks for image in lock.images.values()]
