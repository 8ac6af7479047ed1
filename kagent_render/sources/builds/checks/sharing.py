"""Check the settings that decide which directories are shared, and which belong to a team.

A mistake in `spec.sources` or in an entry point's `team` would leave a team without limits, and every build
would still succeed. So we refuse the project instead. Paths are relative to the repository.
"""

from __future__ import annotations

import posixpath
from collections.abc import Collection, Iterator

from kagent_render.common.diagnostics.model import Diagnostic, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.redaction import sanitize_text
from kagent_render.common.formats.fields import get_list
from kagent_render.common.fs.paths import is_within
from kagent_render.manifests.config import EntryPointConfig
from kagent_render.manifests.globs import compile_inclusions, leaves_project
from kagent_render.sources.builds.checks.shared_files import SharedFiles
from kagent_render.sources.builds.planning.scope import ProjectScope
from kagent_render.sources.builds.planning.teams import list_builds, resolve_team


def check_sharing(
    scope: ProjectScope, built: Collection[str], claimed: Collection[str]
) -> Iterator[Diagnostic]:
    """Report the settings that do not have the effect that they seem to have.

    `built` are the files that the builds have read. `claimed` also has those of the unlisted builds.
    """
    # The general error would only repeat that a declared team is among the sources.
    yield from list(_check_declared_teams(scope, built, claimed)) or _check_teams_are_apart(scope, claimed)
    yield from _check_outer_patterns(scope)


def _check_declared_teams(
    scope: ProjectScope, built: Collection[str], claimed: Collection[str]
) -> Iterator[Diagnostic]:
    for index, entry in enumerate(scope.config.entrypoints or ()):
        if entry.team is None:
            continue
        team, name = resolve_team(scope.checkout, entry), sanitize_text(entry.team)
        hint = "name the directory that holds only this team's files, relative to `kagent-render.yaml`"
        if team is None or scope.checkout.exists(team) or _is_unused(scope, entry, team, built):
            message = f"`{name}` is not a directory from which the entry point includes anything"
        elif is_within(scope.checkout.project_path, team):
            message = f"the team directory `{name}` contains the project's own settings"
        elif scope.teams.is_shared(team):
            # The renderer would read the team's unlisted files as they are, in any namespace.
            message = f"`spec.sources` can select files in the team directory `{name}`, so it is not confined"
            hint = _advise_on_sources(SharedFiles(scope), claimed)
        elif not scope.teams.can_declare(team):
            message = f"the team directory `{name}` contains that of another team"
        else:
            continue
        field = ("spec", "entrypoints", index, "team")
        yield scope.config.document.diagnostic(Reason.CONFIG_INVALID, field, message, hint=hint)


def _is_unused(scope: ProjectScope, entry: EntryPointConfig, team: str, built: Collection[str]) -> bool:
    """Return whether an entry point reads nothing of a directory. A missing entry point has its own error."""
    builds = list(list_builds(scope.graph, entry))
    inputs = [path for build in builds for path in build.plan.inputs]
    # A patch can change the path of a nested deployer, and only its build shows where that leads.
    if len(builds) > 1:
        inputs += built
    return bool(builds) and not any(is_within(path, team) for path in inputs)


def _check_teams_are_apart(scope: ProjectScope, claimed: Collection[str]) -> Iterator[Diagnostic]:
    """Refuse a project with several confined entry points that does not say which files are shared."""
    files = SharedFiles(scope)
    accidental = files.list_accidental()
    if not accidental:
        return
    directory = sanitize_text(scope.checkout.to_project(posixpath.dirname(accidental[-1])))
    yield scope.config.document.diagnostic(
        Reason.ENTRY_POINT_ESCAPED,
        ("spec", "entrypoints"),
        "several entry points are confined, but `spec.sources` does not say which files are shared, so"
        f" the owner of `{directory}` is not confined",
        hint=_advise_on_sources(files, claimed),
    )


def _advise_on_sources(files: SharedFiles, claimed: Collection[str]) -> str:
    return f"to share only the files that belong to no team, set `{files.propose_setting(claimed)}` in `spec`"


def _check_outer_patterns(scope: ProjectScope) -> Iterator[Diagnostic]:
    """Warn about a pattern with `../` that shares no directory. It reads no file, so it has no effect."""
    if not scope.config.entrypoints:
        return  # `source_files.py` has reported that the pattern selects no file.
    shared = [scope.checkout.to_project(directory) for directory in scope.teams.shared]
    for index, pattern in enumerate(get_list(scope.config.document.value, "spec", "sources")):
        if leaves_project(pattern) and not any(map(compile_inclusions([pattern]).may_match_below, shared)):
            yield scope.config.document.diagnostic(
                Reason.SOURCE_SKIPPED,
                ("spec", "sources", index),
                f"the pattern `{pattern}` covers no directory that a confined entry point lists",
                hint="correct or remove it; outside the project, a pattern reads no file, and only marks a"
                " directory as shared, as `../../platform/**/*.yaml` does",
                severity=Severity.WARNING,
            )
