"""Report whatever makes the locks an untrue account of what is deployed, under the rule `unreviewed`.

The caller subtracts the findings of the base, so that an old problem does not block unrelated work.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator

from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.manifests.config import config_path, output_path
from kagent_render.manifests.objects import get_field
from kagent_render.manifests.paths import BRANCH_CONFIG
from kagent_render.manifests.redaction.display import format_sentence
from kagent_render.review.model import Finding
from kagent_render.review.sides.deployed import list_overlays, list_unexplained
from kagent_render.review.sides.side import Side
from kagent_render.review.sides.snapshot import ProjectSnapshot

_RENDERED = re.compile(rb"kind\W*:\W*Prepared(Revision|ActorTemplate|Skill|PlatformAgent)")


def list_doubts(side: Side, head: Side) -> Iterator[Finding]:
    """Yield each way in which one version may deploy something that its locks do not show."""
    files = side.files
    kustomizations = files.kustomizations(project.opened for project in side.projects.values())
    for path, project in side.projects.items():
        compiled = head.projects.get(path, project)
        for message, identity in _list_problems(side, project, compiled):
            yield Finding("unreviewed", format_sentence(message), config_path(path), 1, identity)
        for overlay in list_overlays(kustomizations, compiled.compilation) if compiled.compilation else ():
            yield Finding("unreviewed", "it modifies rendered output", overlay.path, 1, overlay)
    for path in files.branch_projects():
        content = list(map(files.identify, files.entries(path)))
        yield Finding("unreviewed", "output has no manifests", output_path(path, BRANCH_CONFIG), 1, content)


def list_abandoned_output(base: Side, head: Side) -> Iterator[Finding]:
    """Report the rendered objects that are outside every project's output, and were not so before."""
    for path in sorted(base.projects.keys() - head.projects.keys()):
        if head.files.entries(path):  # Its manifests or its output may still be deployed.
            yield Finding("unreviewed", "this directory is no longer reviewed", config_path(path), 1, path)
    before = dict(_list_stray_locks(base))
    for path, content in _list_stray_locks(head):
        if before.get(path) != content:
            yield Finding("unreviewed", "no project renders to this directory", path, 1, content)


def _list_stray_locks(side: Side) -> Iterator[tuple[str, object]]:
    paths = side.files.entries("")
    configs = {path: project.opened.config for path, project in side.projects.items()}
    owned = [output_path(path, config.output) if config else path for path, config in configs.items()]
    # With `--path`, the other projects have reviews of their own.
    projects = [posixpath.dirname(path) for path in paths if posixpath.basename(path) == config_path("")]
    prefixes = tuple(posixpath.join(path, "") for path in (*owned, *(set(projects) - configs.keys())))
    for path in paths:
        is_manifest = path.endswith((".yaml", ".yml", ".json")) and not path.startswith(prefixes)
        if is_manifest and _RENDERED.search(side.files.read(path) or b""):
            yield path, side.files.identify(path)


def _list_problems(
    side: Side, project: ProjectSnapshot, compiled: ProjectSnapshot
) -> Iterator[tuple[str, object]]:
    if project is compiled and any(diagnostic.is_error for diagnostic in project.diagnostics):
        yield "`kagent-render check` fails, so this review is incomplete", side.ref.name
    # A hook compares no output, and `check` cannot see a submodule that is not checked out.
    for path in list_unexplained(side.files, compiled.compilation) if compiled.compilation else ():
        yield "the output has files that the manifests do not produce", side.files.identify(path)
    skipped = {found.object for found in compiled.diagnostics if found.reason is Reason.AGENT_NOT_COMPILED}
    for document in compiled.documents:
        if document.ref in skipped:
            path = compiled.opened.checkout.to_repository(document.path)
            yield f"{document.ref.name} is not compiled", side.files.identify(path)
    for name in ("artifacts", "outputBranch"):  # No lock has these settings.
        if project.opened.config and (value := get_field(project.opened.config.document.value, "spec", name)):
            yield f"`spec.{name}` changes where files come from or go", value
    for pattern in project.opened.config.sources if project.opened.config else ():
        if pattern.startswith("!"):
            yield f"{pattern[1:]} is excluded", pattern
