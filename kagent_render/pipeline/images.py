"""Finds out what is behind the images of plugins: what committed locks pin, else what registries say."""

from __future__ import annotations

import dataclasses
from dataclasses import dataclass
from typing import TYPE_CHECKING

from kagent_render.agentplugin.images import is_uninspected, mark_uninspected, resolve_images
from kagent_render.agentplugin.lock import AgentLock, pinned_images, read_agent_lock, recorded_pull_failures
from kagent_render.agentplugin.model import PluginImage, PullFailure, ResolvedImages
from kagent_render.artifacts.errors import ArtifactError
from kagent_render.artifacts.store import VendoredStore
from kagent_render.diagnostics.model import PlatformAgentRef
from kagent_render.diagnostics.reasons import Reason
from kagent_render.lock.io import LockProblemKind
from kagent_render.output.layout import FileRole, classify_path
from kagent_render.pipeline.fetch import build_fetch_context
from kagent_render.pipeline.roots import open_outputs

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kagent_render.agentplugin.model import ImageOutcome
    from kagent_render.artifacts.fetch import FetchOptions
    from kagent_render.diagnostics.model import Diagnostic
    from kagent_render.fs import OutputReader
    from kagent_render.lock.io import LockProblem
    from kagent_render.pipeline.options import Progress, RunOptions
    from kagent_render.pipeline.roots import Root
    from kagent_render.source.config import RenderConfig


_MAX_LOCK_BYTES = 64 * 1024 * 1024
_LOST_PINS_HINT = (
    "restore the lock from Git, or either side of a merge, so that tags stay what they are; or run"
    " `kagent-render render --update-images` to take what they name now"
)


def resolve_plugin_images(
    root: Root, config: RenderConfig, options: RunOptions, references: Sequence[str], progress: Progress
) -> ResolvedImages:
    """Each image as the locks pin it; resolved where none does, and each of them where that is asked for.

    A command that reads from the source asks for every image, and still takes the pinned digest where a tag
    has moved: a tag stays what it was until somebody updates it. Without a network it reads what the cache
    has of the pinned digests.
    """
    if not references:
        return ResolvedImages()
    progress(f"Looking at {len(references)} plugin image{'s' if len(references) > 1 else ''}")
    locks = _read_locks(root, config)
    locked = locks.pinned
    context = build_fetch_context(root, config, options, VendoredStore(root.files, {}), progress)
    if options.refresh and not options.downloads_everything:
        return ResolvedImages(
            _resolve_offline(references, locked, context), locked, lock_errors=locks.damaged
        )
    found = resolve_images(references, {} if options.resolves_image_tags else locked, context)
    unreachable = {} if options.downloads_everything else _unreachable_images(found)
    selected = {**found, **{name: _uninspected_image(name) for name in unreachable}}
    if not options.resolves_image_tags:
        selected.update(_recorded_failures(selected, locks.failures))
        return ResolvedImages(selected, locked, unverified=unreachable, lock_errors=locks.damaged)
    current = {name: image for name, image in found.items() if not isinstance(image, ArtifactError)}
    if not options.update_images:
        selected.update(_resolve_moved_tags(locked, current, context))
    return ResolvedImages(selected, locked, current, unreachable)


def _unreachable_images(found: Mapping[str, ImageOutcome]) -> dict[str, ArtifactError]:
    """Images at a digest, which stands without its registry's answer, whose registry could not be asked."""
    return {
        name: failure
        for name, failure in found.items()
        if isinstance(failure, ArtifactError)
        and failure.reason is Reason.ARTIFACT_FETCH_FAILED
        and "@" in name
    }


def _uninspected_image(reference: str) -> PluginImage:
    return mark_uninspected(PluginImage(reference, reference.rpartition("@")[2]))


def _recorded_failures(
    selected: Mapping[str, ImageOutcome], failures: Mapping[str, PullFailure]
) -> dict[str, PullFailure]:
    """Images that could not be had when their lock was written, and of which nobody can say more now."""
    return {
        name: failures[name]
        for name, image in selected.items()
        if name in failures
        and (isinstance(image, ArtifactError) or (isinstance(image, PluginImage) and is_uninspected(image)))
    }


def _resolve_moved_tags(
    locked: Mapping[str, PluginImage], current: Mapping[str, PluginImage | PullFailure], context: FetchOptions
) -> dict[str, ImageOutcome]:
    """The images that a lock pins under tags that have moved or are gone, or why they cannot be had."""
    moved = {
        name: f"{name}@{locked[name].digest}"
        for name, image in current.items()
        if name in locked and "@" not in name and not _has_digest(image, locked[name].digest)
    }
    found = resolve_images(list(moved.values()), {}, context)
    return {name: _with_reference(name, found[pinned]) for name, pinned in moved.items()}


def _has_digest(image: PluginImage | PullFailure, digest: str) -> bool:
    return isinstance(image, PluginImage) and image.digest == digest


def _resolve_offline(
    references: Sequence[str], locked: Mapping[str, PluginImage], context: FetchOptions
) -> dict[str, ImageOutcome]:
    """Each image at the digest that it has or a lock pins, read where that can be done without a network."""
    pins = {
        name: f"{name}@{locked[name].digest}" for name in references if "@" not in name and name in locked
    }
    found = resolve_images([pins.get(name, name) for name in references], {}, context, require_contents=True)
    return {name: _with_reference(name, found[pins.get(name, name)]) for name in references}


def _with_reference(reference: str, found: ImageOutcome) -> ImageOutcome:
    """What was found, under the reference that a manifest writes."""
    if isinstance(found, PluginImage):
        return PluginImage(reference, found.digest, found.manifest, found.note)
    return PullFailure(reference, found.cause, found.hint) if isinstance(found, PullFailure) else found


@dataclass(frozen=True, slots=True)
class _LockedImages:
    """What the locks of PlatformAgents say of images, by reference, and by agent why one says nothing."""

    pinned: dict[str, PluginImage]
    failures: dict[str, PullFailure]
    damaged: dict[PlatformAgentRef, Diagnostic]


def _read_locks(root: Root, config: RenderConfig) -> _LockedImages:
    """The locks of the output folder; where they differ about a reference, the first in order counts.

    In a merge the locks of its sides count as well, so that conflict markers lose nothing.
    """
    locks = _LockedImages({}, {}, {})
    with open_outputs(root, config.output) as outputs:
        for output in outputs:
            _add_locks(output, config, locks, merging=len(outputs) > 1)
    return locks


def _add_locks(output: OutputReader, config: RenderConfig, locks: _LockedImages, *, merging: bool) -> None:
    for path in sorted(entry.path for entry in output.entries()):
        parsed = classify_path(path)
        if (
            parsed is None
            or parsed.role is not FileRole.LOCK
            or not isinstance(parsed.owner, PlatformAgentRef)
        ):
            continue
        lock = read_agent_lock(output.read(path, _MAX_LOCK_BYTES), f"{config.output}/{path}")
        if not isinstance(lock, AgentLock):
            if not (merging and lock.kind is LockProblemKind.CONFLICT):
                locks.damaged[parsed.owner] = _damaged_lock_diagnostic(lock)
            if lock.kind is not LockProblemKind.NOT_CANONICAL or lock.lock is None:
                continue
            lock = lock.lock  # another spelling of a lock whose revision fits
        for name, image in pinned_images(lock).items():
            locks.pinned.setdefault(name, image)
        for name, failure in recorded_pull_failures(lock).items():
            locks.failures.setdefault(name, failure)


def _damaged_lock_diagnostic(problem: LockProblem[AgentLock]) -> Diagnostic:
    """What is wrong with a lock, and what gives its pins back; one of a newer release needs that release."""
    diagnostic = problem.diagnostic
    return (
        diagnostic
        if problem.kind is LockProblemKind.NEWER_SCHEMA
        else dataclasses.replace(diagnostic, hint=_LOST_PINS_HINT)
    )
