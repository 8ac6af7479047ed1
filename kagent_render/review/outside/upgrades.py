"""Show what another release of the renderer changes in a project's output.

A lock has only the digests of an ActorTemplate, and nothing about the kustomizations around it. Within one
format, those files follow from the lock's lines. Across formats they do not, so a reviewer must read them. We
cannot tell the renderer's changes from those of an edit beside them, and therefore show every changed file.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from kagent_render.common.fs import ReadError
from kagent_render.manifests.config import output_path
from kagent_render.manifests.paths import HARNESS_LOCK, LOCK
from kagent_render.pipeline.formats import has_other_format, locate_output
from kagent_render.pipeline.projects import OpenedProject
from kagent_render.review.locks.risks import Rule
from kagent_render.review.model import Finding
from kagent_render.review.outside.repository import RepositoryChange
from kagent_render.review.textdiff import compare_file


def list_upgrades(change: RepositoryChange) -> Iterator[Finding]:
    """Yield a finding for each changed file, if the base or its output branch has another format."""
    for old_path, base in change.base.projects.items():
        path = change.moved_projects.get(old_path, old_path)
        head = change.head.projects.get(path)
        if head is None or head.compilation is None or not has_other_format(base.opened):
            continue
        old, new = _read_output(base.opened), head.compilation.plan.files
        directory = output_path(path, head.compilation.config.output)
        for file in sorted(old.keys() | new.keys()):
            # If the base was read from its committed locks, the review has compared those line by line.
            is_compared = bool(base.committed) and file.endswith((f"/{LOCK}", f"/{HARNESS_LOCK}"))
            if is_compared or old.get(file) == new.get(file):
                continue
            message = "another release of the renderer wrote the earlier output, and this file differs"
            patch = compare_file(file, old.get(file), new.get(file))
            yield Finding(Rule.UNREVIEWED, message, f"{directory}/{file}", 1, new.get(file), patches=(patch,))


def _read_output(project: OpenedProject) -> dict[str, bytes]:
    """Return every file of the output by its path there, including those that this release does not know."""
    directory, files = locate_output(project), {}
    for path in project.output_files.files(directory, hidden=True).paths:
        # If the old version cannot be read, all of the new one is shown.
        with suppress(ReadError):
            files[path.removeprefix(f"{directory}/")] = project.output_files.read(path)
    return files
