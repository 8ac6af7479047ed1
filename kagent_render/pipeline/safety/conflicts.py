"""Keep `render` from compiling a merge or a revert that the user has not finished.

Every recipe that merges or reverts ends in `render` and `git add`, and Git's list of conflicts is mostly
rendered files, so a conflict in a source is easy to miss. Markers in a manifest make it invalid YAML, but
those in a prompt's file would become a part of the prompt. If one side deleted a manifest that the other
edited, Git leaves the file without any markers, and the agent would stay.

We do not know which files a build may read, so this applies to all files except rendered output. Git would
not commit with any of these conflicts either.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from kagent_render.common.diagnostics.model import Diagnostic, SourcePosition
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.errors import RenderError
from kagent_render.common.fs import Reader, is_within, parent_paths
from kagent_render.common.values import group_by
from kagent_render.manifests.config import config_path, output_path
from kagent_render.manifests.renderconfig import read_output_settings
from kagent_render.pipeline.opening.projects import OpenedProject
from kagent_render.sources.files.checkout import Checkout
from kagent_render.sources.files.readers import GitWorkTree
from kagent_render.sources.git.plumbing import list_conflicts

_OURS_AND_THEIRS: Final = frozenset({2, 3})
"""The stages of a conflict in a file that both sides have. See `IndexEntry`."""


def check_conflicts(project: OpenedProject) -> Iterator[Diagnostic]:
    """Report each unresolved merge conflict in the working tree that rendering would not resolve."""
    files = project.repository_files
    # The reader of the index refuses such files by itself, and a commit has none.
    if project.repository is None or not isinstance(files, GitWorkTree):
        return
    try:
        conflicts = list_conflicts(project.repository, resolved=False)
    except RenderError:
        return  # A working tree is usable without Git.
    for path, versions in group_by(conflicts, lambda version: version.path).items():
        if not files.exists(path) or _is_output(files, path):
            continue
        text = Checkout(files).peek(path)
        if marker := re.search(rb"(?m)^<{7} ", text):
            line = text.count(b"\n", 0, marker.start()) + 1
            message, step = "the file contains merge conflict markers", "resolve the conflict"
        elif not _OURS_AND_THEIRS.issubset(version.stage for version in versions):
            line = 1
            message = "the file has a merge conflict, because one side deleted it and the other changed it"
            step = "delete it with `git rm` or keep it with `git add`"
        else:
            continue  # The user has removed the markers, and will stage the file together with the output.
        yield Diagnostic(
            Reason.SOURCE_UNREADABLE,
            message,
            hint=f"{step}, then run `kagent-render render`",
            source=SourcePosition(project.checkout.to_project(path), line, 1),
            sensitive=True,
        )


def _is_output(files: Reader, path: str) -> bool:
    """Return whether a file is in the output directory of any project, which need not be the current one."""
    for directory in parent_paths(path):
        settings = read_output_settings(files, config_path(directory))
        if settings and is_within(path, output_path(directory, settings.output)):
            return True
    return False
