"""Write the lines of `kagent-render.yaml` that a message asks the user to paste.

A base that has lost its overlay looks just like an entry point. So discovery only proposes the builds that it
finds, and the project states which of them are deployed.
"""

from __future__ import annotations

import json
import posixpath
from collections.abc import Iterable, Sequence

from kagent_render.common.diagnostics.model import Diagnostic
from kagent_render.common.diagnostics.printable import printable
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.fields import get_field
from kagent_render.common.fs.paths import parent_paths
from kagent_render.manifests.config import config_path
from kagent_render.manifests.globs import format_exclusion
from kagent_render.sources.builds.planning.graph import Candidate
from kagent_render.sources.builds.planning.scope import ProjectScope


def format_entry(scope: ProjectScope, build: Candidate) -> str:
    """Return the item of `spec.entrypoints` that names a build, such as `{kustomize: "overlays/prod"}`."""
    # Without a namespace, the new entry would be the only one that may define another team's objects.
    confinement = ", namespace: NAMESPACE" if scope.has_teams else ""
    return f"{{{build.kind}: {_quote(scope.graph.entry_path(build))}{confinement}}}"


def format_directory(scope: ProjectScope, directory: str) -> str:
    """Return the item of `spec.entrypoints` for some plain manifests, such as `{directory: "agents"}`."""
    return f"{{directory: {_quote(scope.checkout.to_project(directory))}}}"


def list_directories(files: Iterable[str]) -> list[str]:
    """Return the directories of some files, without those that lie below another of them."""
    directories = set(map(posixpath.dirname, files))
    return sorted(directory for directory in directories if directories.isdisjoint(parent_paths(directory)))


def advise_exclusion(scope: ProjectScope, build: Candidate) -> str:
    """Return the part of a hint that says how to make the project ignore a build."""
    pattern = _quote(format_exclusion(scope.checkout.to_project(build.path)))
    return f"if that build deploys none of this project's agents, add `{pattern}` to `spec.sources`"


def list_included_projects(scope: ProjectScope, roots: Iterable[Candidate]) -> list[str]:
    """Return the nested projects that discovery has left out of some builds, relative to the project."""
    projects: set[str] = set()
    for root in roots:
        for build in scope.graph.descend(root):
            paths = [path for _, _, path in build.plan.references]
            if build.deployer and build.deployer.directory:
                paths.append(build.deployer.directory)
            projects.update(filter(None, map(scope.find_left_out_project, paths)))
    return sorted(map(scope.checkout.to_project, projects))


def ask_for_entrypoints(scope: ProjectScope, roots: Sequence[Candidate], plain: Iterable[str]) -> Diagnostic:
    """Create the error for a project without `spec.entrypoints`.

    Its hint lists the discovered `roots`, and the directories of the agents among the `plain` source files.
    """
    items = [format_entry(scope, root) for root in roots]
    for directory in list_directories(filter(scope.needs_entry, plain)):
        items.append(format_directory(scope, directory))
    entries = ", ".join(dict.fromkeys(items))  # One file can define several deployers.
    hint = f"add `entrypoints: [{entries}]` to `spec`"
    # Otherwise the agents of those projects would get a second lock in this one.
    if projects := list_included_projects(scope, roots):
        patterns = ", ".join(_quote(format_exclusion(config_path(project))) for project in projects)
        if get_field(scope.config.document.value, "spec", "sources") is None:
            hint += f", and also `sources: [{patterns}]`"
        else:
            hint += f", and `{patterns}` to `spec.sources`"
    return scope.config.document.diagnostic(
        Reason.ENTRY_POINT_MISSING,
        ("spec",),
        "the project's kagent objects come from builds, so it must list those builds in `spec.entrypoints`",
        hint=f"{hint}; leave out any entry that you do not deploy",
    )


def _quote(text: str) -> str:
    """Return a YAML string that can stand between the backticks of a hint."""
    return printable(json.dumps(text, ensure_ascii=False).replace("`", r"\u0060"))
