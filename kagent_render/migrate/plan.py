"""Plan a migration from kagent 0.x to 1.0, and verify it before anything is written.

A migration rewrites the user's own files, and a mistake changes what runs in their cluster. So it happens in
memory, in these steps, and the caller gets a list of edits to show or to write:

1. `objects`: build the projects, to learn how each manifest is deployed.
2. `settings` and `charts`: check that Harnesses can be generated, and that the files can be edited.
3. `conversion`: decide which 1.0 objects replace each 0.x object.
4. `verification`: edit the manifests and their patches, build them again, and compile the result.
5. `unbuilt` and `dependents`: search the rest of the repository for anything that relies on the old objects.

With `--keep-going`, steps 3 and 4 are repeated without the objects that failed, until the others succeed.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from kagent_render.common.diagnostics.model import Severity
from kagent_render.common.fs import CONFIG_FILE
from kagent_render.common.values import value_class
from kagent_render.manifests.decoding import decode_document
from kagent_render.manifests.objects import is_foreign_agent
from kagent_render.migrate.charts import check_leftover_agents, check_templates
from kagent_render.migrate.conversion import Conversion
from kagent_render.migrate.dependents import check_health_checks, check_installation, check_selectors
from kagent_render.migrate.fields import CONVERTED_KINDS
from kagent_render.migrate.files import PendingEdits
from kagent_render.migrate.objects import BuiltProject, Catalog, ObjectGroup, SourceObject, build_groups
from kagent_render.migrate.pinning import Pinner
from kagent_render.migrate.problems import Problem, list_errors
from kagent_render.migrate.settings import check_placeholders, check_settings, edit_target, switch_target
from kagent_render.migrate.unbuilt import UnbuiltUsers
from kagent_render.migrate.verification import check_compilation, edit_and_compare, list_compile_errors
from kagent_render.pipeline.options import RunOptions
from kagent_render.pipeline.projects import (
    OpenedProject,
    list_nested_projects,
    open_projects,
    open_projects_at,
)
from kagent_render.sources.files.edits import FileEdit


@dataclass
class Migration:
    """A planned migration.

    Attributes:
        edits: The files to change. Empty if errors prevent the migration.
        converted: The objects that `edits` converts.
        remaining: The kagent 0.x agents that `edits` does not convert.
    """

    problems: list[Problem]
    edits: list[FileEdit] = field(default_factory=list)
    converted: list[SourceObject] = field(default_factory=list)
    remaining: list[SourceObject] = field(default_factory=list)


def plan_migration(
    options: RunOptions, *, keep_going: bool = False, expand_charts: bool = False
) -> Migration:
    """Plan the conversion of the projects at `options.path`, and of projects that share their manifests.

    Args:
        options: Where to find the projects, and how to fetch their skills.
        keep_going: Leave out the objects that cannot be converted, instead of converting nothing.
        expand_charts: Replace Helm templates that define 0.x objects with their converted output.
    """
    selected = [switch_target(project) for project in open_projects(options, nested=True)]
    if config_errors := list(_check_configs(selected)):
        return Migration(config_errors)

    # Step 1: find the 0.x agents. All projects are in one repository, so the first can read any of its files.
    built = _build_affected_projects(selected, options)
    projects = [result.project for result in built]
    catalog = Catalog(built)
    agents = [source for source in catalog.objects if is_foreign_agent(source.ref.group, source.ref.kind)]
    problems = list(_check_sources(built, agents))
    if not catalog.list_old("Agent"):
        leftovers = check_leftover_agents(projects[0], converted=(), reported=agents)
        return Migration([*problems, *(Problem(projects[0], warning) for warning in leftovers)])

    # Step 2: check the settings and the Helm templates.
    if missing_settings := list(check_settings(projects, catalog)):
        return Migration([*problems, *missing_settings])
    chart_problems = list(check_templates(projects, catalog, expand=expand_charts))

    # Steps 3 and 4: convert and verify. A warning about a template matters only if its object is converted.
    attempt = _convert(projects, catalog, list_errors(chart_problems), options, keep_going=keep_going)
    converted = attempt.conversion.converted
    problems += attempt.problems
    problems += [problem for problem in chart_problems if problem.source in converted]
    remaining = [agent for agent in agents if agent not in converted]
    if attempt.failed or remaining == agents:
        return Migration(problems)

    # Step 5: report what the user must update by hand.
    problems += check_placeholders(attempt.conversion)
    problems += _check_dependents(projects[0], catalog, attempt, remaining)
    if list_errors(problems) and not keep_going:
        return Migration(problems)
    for directory in {expected.build.project.directory for expected in attempt.conversion.expected}:
        attempt.pending.rewrite(directory / CONFIG_FILE, edit_target)
    return Migration(problems, attempt.pending.edits, list(converted), remaining)


def _check_configs(projects: Iterable[OpenedProject]) -> Iterator[Problem]:
    """Yield the errors of each project whose `kagent-render.yaml` is invalid."""
    for project in projects:
        if project.config is None:
            yield from (Problem(project, error) for error in project.diagnostics)


def _build_affected_projects(selected: Sequence[OpenedProject], options: RunOptions) -> list[BuiltProject]:
    """Build the selected projects, and every other project that converting their files would affect.

    For example, if `staging` and `prod` share a kustomize base, migrating only one would break the other.
    """
    whole_repository = replace(options, path=selected[0].repository or options.path)
    other_paths = set(list_nested_projects(whole_repository)) - {project.repo_path for project in selected}
    affected = [build_groups(project) for project in selected]
    others = [
        build_groups(switch_target(project))
        for project in open_projects_at(whole_repository, other_paths)
        if project.config
    ]
    for built in affected:  # The list grows, because an added project may share other files with a third one.
        files = set(_list_convertible_files(built.groups))
        for other in others:
            if other not in affected and any(group.inputs & files for group in other.groups):
                affected.append(other)
    return affected


def _list_convertible_files(groups: Iterable[ObjectGroup]) -> Iterator[Path]:
    for group in groups:
        yield from (
            group.resolve(document.path)
            for document in group.documents
            if document.ref.kind in CONVERTED_KINDS
        )


def _check_sources(built: Iterable[BuiltProject], agents: Iterable[SourceObject]) -> Iterator[Problem]:
    """Report the problems of the builds, and the agents that have no conversion, such as a SandboxAgent."""
    for result in built:
        yield from (
            Problem(result.project, diagnostic)
            for diagnostic in result.diagnostics
            if diagnostic.severity is not Severity.INFO
        )
    for agent in agents:
        if not agent.is_old("Agent"):
            build = agent.builds[0]
            for diagnostic in decode_document(build.document).diagnostics:
                yield Problem(build.project, diagnostic)


@value_class
class _Attempt:
    """A conversion, the edits that apply it, and whether its problems forbid writing them."""

    conversion: Conversion
    pending: PendingEdits
    problems: list[Problem]
    failed: bool


def _convert(
    projects: Sequence[OpenedProject],
    catalog: Catalog,
    earlier_errors: list[Problem],
    options: RunOptions,
    *,
    keep_going: bool,
) -> _Attempt:
    """Convert, edit and compile all objects except those that have `earlier_errors`.

    With `keep_going`, an object that fails is left out too, and the work starts again. Its edits cannot
    simply be undone, because other Agents may call it or share its Harness.
    """
    pinners = {
        group.project.directory: Pinner(group.config, offline=options.offline) for group in catalog.groups
    }
    # With `keep_going`, errors that the project had before are reported, but do not stop the migration.
    tolerated = set(map(_identify, list_compile_errors(projects, options))) if keep_going else set()
    while True:
        skipped = {error.source for error in earlier_errors if error.source}
        conversion, pending = Conversion(catalog, skipped, pinners), PendingEdits(projects[0])
        problems = list(conversion.problems)
        if not list_errors(problems):
            problems += edit_and_compare(pending, projects, catalog, conversion)
        if not list_errors(problems):
            problems += check_compilation(pending, projects, conversion, options)

        errors = [
            error for error in list_errors(problems) if error.source or _identify(error) not in tolerated
        ]
        skippable = [error for error in errors if error.source and error.source not in skipped]
        if not (keep_going and skippable):
            return _Attempt(conversion, pending, earlier_errors + problems, failed=bool(errors))
        earlier_errors = earlier_errors + skippable


def _identify(problem: Problem) -> Hashable:
    """Return a key that stays the same if the edits move an error to another line of its file."""
    error = problem.diagnostic
    return problem.project.directory, error.reason, error.object, error.source.path if error.source else None


def _check_dependents(
    project: OpenedProject, catalog: Catalog, attempt: _Attempt, remaining: Sequence[SourceObject]
) -> list[Problem]:
    """Report what else in the repository relies on the objects that were converted."""
    edited, converted = attempt.pending.preview(project), attempt.conversion.converted
    diagnostics = (
        *UnbuiltUsers(project, catalog, [edit.path for edit in attempt.pending.edits]).check(),
        *check_leftover_agents(edited, converted, reported=remaining),
        *check_health_checks(edited.checkout, converted),
        *check_selectors(edited.checkout, converted),
        check_installation(project),
    )
    return [Problem(project, diagnostic) for diagnostic in diagnostics]
