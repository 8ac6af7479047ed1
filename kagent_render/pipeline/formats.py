"""Find out whether another release wrote a project's output. See docs/guides/releases.md.

One newer lock stops the whole project, before anything is compiled. An older renderer would otherwise delete
the files that it does not know, and report new settings and unreadable copies of skills as mistakes.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from typing import Final

from kagent_render.common.diagnostics.model import SourcePosition
from kagent_render.common.fs import OutputEntryKind, OutputError, Reader
from kagent_render.compiler.lock.io import report_newer_format
from kagent_render.compiler.lock.model import FORMAT
from kagent_render.manifests.config import DEFAULT_OUTPUT
from kagent_render.manifests.paths import HARNESS_LOCK, LOCK
from kagent_render.pipeline.projects import OpenedProject, open_output

# Every release must start a lock's `spec` with this line. Unlike a parser, a pattern also finds it in a lock
# with merge conflicts, which `render` would otherwise replace.
_FORMAT_LINE: Final = re.compile(rb"\n  format: ([0-9]{1,9})(?=\r?\n)")
_HEADER_BYTES: Final = 2048


def refuse_newer_output(project: OpenedProject, files: Reader | None = None) -> OpenedProject:
    """Return the project, but with one error in place of its configuration if a lock has a later format.

    The locks are read from `files`, another version of the project's files, if that is given.
    """
    for found, position in _read_formats(replace(project, output_files=files or project.output_files)):
        if found > FORMAT:
            problem = report_newer_format(found, position.path, position.line)
            return replace(project, config=None, diagnostics=(problem.diagnostic,))
    return project


def has_other_format(project: OpenedProject) -> bool:
    """Return whether any of a project's locks has a format that this release does not write."""
    return any(found != FORMAT for found, _ in _read_formats(project))


def _read_formats(project: OpenedProject) -> Iterator[tuple[int, SourcePosition]]:
    # The configuration may be invalid only because it has a setting of the newer release.
    directory = project.config.output if project.config else DEFAULT_OUTPUT
    # Output that cannot be read is reported when it is compared with the sources.
    with suppress(OutputError), open_output(project, directory) as output:
        files = [entry.path for entry in output.entries() if entry.kind is OutputEntryKind.FILE]
        for path in sorted(files):
            if not path.endswith((f"/{LOCK}", f"/{HARNESS_LOCK}")):
                continue
            header = output.read(path, _HEADER_BYTES)
            for match in _FORMAT_LINE.finditer(header):
                line = header.count(b"\n", 0, match.end()) + 1
                yield int(match[1]), SourcePosition(f"{directory}/{path}", line, 1)
