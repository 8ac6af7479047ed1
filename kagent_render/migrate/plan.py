"""Plan a migration from kagent 0.x to 1.0, and verify it before anything is written.

Each object is converted in two forms: as written in its file, and as deployed after overlays are applied. The
first conversion edits the files. The edited files must build to the second result, and must compile.
"""

from __future__ import annotations

import os
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final, NamedTuple

from kagent_render.common.diagnostics.model import Diagnostic, ObjectRef, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.fs import CONFIG_FILE
from kagent_render.common.values import value_class
from kagent_render.manifests.config import SUBSTRATE_PLACEHOLDERS, V0_TARGET, V1_TARGET
from kagent_render.manifests.decoding import decode_document
from kagent_render.manifests.objects import get_field, is_foreign_agent, is_primary
from kagent_render.manifests.v0 import NEW_GROUP
from kagent_render.migrate.charts import can_expand, check_leftover_agents, find_disabled
from kagent_render.migrate.conversion import Conversion, Expectation
from kagent_render.migrate.dependents import (
    UnbuiltUsers,
    check_health_checks,
    check_installation,
    check_selectors,
)
from kagent_render.migrate.fields import NEW_VERSION
from kagent_render.migrate.files import PendingEdits, convert_manifests
from kagent_render.migrate.generated import Pinner
from kagent_render.migrate.losses import blocked, lossy
from kagent_render.migrate.objects import Catalog, ObjectGroup, SourceObject, read_units
from kagent_render.migrate.patches import add_patches, convert_patches
from kagent_render.pipeline.compile import prepare_project
from kagent_render.pipeline.options import RunOptions, no_progress
from kagent_render.pipeline.projects import (
    OpenedProject,
    list_nested_projects,
    open_projects,
    open_projects_at,
)
from kagent_render.sources.files.edits import FileEdit
from kagent_render.sources.files.rewrite import Replacement, format_document

_CONVERTED_KINDS: Final = ("Agent", "ModelConfig", "RemoteMCPServer")
_OVERLAY_HINT: Final = "remove the kustomize patch or transformer for this object, migrate, then redo it"

_Specs = defaultdict[object, dict[ObjectRef, list[Any]]]
"""The specs of the deployed objects, by `ObjectGroup.key`. An object that is defined twice has two specs."""


@value_class
class Problem:
    """A diagnostic with paths relative to `project`. `source` is the affected object, if known."""

    project: OpenedProject
    diagnostic: Diagnostic
    source: SourceObject | None = None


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
    projects, units, problems = _open_projects(options)
    catalog = Catalog(units)
    agents = [source for source in catalog.objects if is_foreign_agent(source.ref.group, source.ref.kind)]
    problems += _check_unconvertible(agents)
    if not any(agent.is_old("Agent") for agent in agents):
        for project in projects[:1]:
            problems += [
                Problem(project, diagnostic)
                for diagnostic in check_leftover_agents(project, (), {agent.file for agent in agents})
            ]
        return Migration(problems)
    settings = [diagnostic for project in projects for diagnostic in _check_settings(project, agents)]
    if settings:
        return Migration([*problems, *settings])

    charts = list(_check_charts(projects, catalog, expand=expand_charts))
    problems += _errors(charts)
    attempt = _convert(projects, catalog, _list_failed(charts), options, keep_going=keep_going)
    conversion, workspace = attempt.conversion, attempt.workspace
    problems += attempt.problems
    problems += [problem for problem in charts if problem.source in conversion.converted]
    remaining = [agent for agent in agents if agent not in conversion.converted]
    if attempt.failed or remaining == agents:
        return Migration(problems)
    problems += _check_placeholders(conversion)
    problems += _check_dependents(projects[0], workspace, catalog, conversion, remaining)
    if _errors(problems) and not keep_going:
        return Migration(problems)
    _edit_configs(workspace, conversion)
    return Migration(problems, workspace.edits, list(conversion.converted), remaining)


class _Attempt(NamedTuple):
    """A conversion, the edits that apply it, and whether its problems forbid writing them."""

    conversion: Conversion
    workspace: PendingEdits
    problems: list[Problem]
    failed: bool


def _convert(
    projects: Sequence[OpenedProject],
    catalog: Catalog,
    skipped: set[SourceObject],
    options: RunOptions,
    *,
    keep_going: bool,
) -> _Attempt:
    """Convert, edit and compile. With `keep_going`, start again without the objects that failed."""
    pinners = {unit.project.directory: Pinner(unit.config, offline=options.offline) for unit in catalog.units}
    # With `keep_going`, errors that the project had before are reported, but do not stop the migration.
    tolerated = {_fingerprint(error) for error in _compile(projects, options)} if keep_going else set()
    problems: list[Problem] = []
    while True:
        conversion, workspace = Conversion(catalog, skipped, pinners), PendingEdits(projects[0])
        found = list(_list_problems(conversion))
        if not _errors(found):
            found += _edit(workspace, projects, catalog, conversion)
        if not _errors(found):
            found += _validate(workspace, projects, conversion, options)
        errors = [error for error in _errors(found) if error.source or _fingerprint(error) not in tolerated]
        failed = _list_failed(errors) - skipped
        if not (keep_going and failed):
            return _Attempt(conversion, workspace, [*problems, *found], failed=bool(errors))
        skipped = skipped | failed
        problems += [error for error in errors if error.source]


def _list_failed(problems: Iterable[Problem]) -> set[SourceObject]:
    return {error.source for error in _errors(problems) if error.source}


def _check_dependents(
    project: OpenedProject,
    workspace: PendingEdits,
    catalog: Catalog,
    conversion: Conversion,
    remaining: Sequence[SourceObject],
) -> list[Problem]:
    """Report what else in the repository relies on the objects that were converted."""
    edited = workspace.preview(project)
    dependents = (
        *UnbuiltUsers(project, catalog, [edit.path for edit in workspace.edits]).check(),
        *check_leftover_agents(edited, conversion.converted, {agent.file for agent in remaining}),
        *check_health_checks(edited.checkout, conversion.converted),
        *check_selectors(edited.checkout, conversion.converted),
        check_installation(project),
    )
    return [Problem(project, diagnostic) for diagnostic in dependents]


def _edit_configs(workspace: PendingEdits, conversion: Conversion) -> None:
    """Switch the target of each project that has a converted object."""
    directories: set[Path] = set()
    for source in conversion.converted:
        directories.update(build.unit.project.directory for build in source.builds)
    for directory in directories:
        workspace.rewrite(directory / CONFIG_FILE, _edit_config)


def _check_unconvertible(agents: Iterable[SourceObject]) -> Iterator[Problem]:
    """Report the 0.x agents whose kind or API version has no conversion."""
    for agent in agents:
        if not agent.is_old("Agent"):
            build = agent.builds[0]
            for diagnostic in decode_document(build.document).diagnostics:
                yield Problem(build.unit.project, diagnostic)


def _list_problems(conversion: Conversion) -> Iterator[Problem]:
    for source, diagnostics in conversion.problems.items():
        for build, diagnostic in diagnostics:
            yield Problem(build.unit.project, diagnostic, source)


def _errors(problems: Iterable[Problem]) -> list[Problem]:
    return [problem for problem in problems if problem.diagnostic.is_error]


def _fingerprint(problem: Problem) -> object:
    diagnostic = problem.diagnostic
    return (
        problem.project.directory,
        diagnostic.reason,
        diagnostic.object,
        diagnostic.source and diagnostic.source.path,
    )


def _open_projects(options: RunOptions) -> tuple[list[OpenedProject], list[ObjectGroup], list[Problem]]:
    """Read the selected projects, and every other project that converting their files would affect."""
    selected = list(map(_switch_target, open_projects(options, nested=True)))
    if invalid := [
        Problem(project, diagnostic)
        for project in selected
        if project.config is None
        for diagnostic in project.diagnostics
    ]:
        return [], [], invalid
    top = replace(options, path=selected[0].repository or options.path)
    others = open_projects_at(
        top, set(list_nested_projects(top)) - {project.repo_path for project in selected}
    )
    pending = [(project, *read_units(project)) for project in selected]
    unrelated = [(project, *read_units(project)) for project in map(_switch_target, others) if project.config]
    projects: list[OpenedProject] = []
    units: list[ObjectGroup] = []
    problems: list[Problem] = []
    while pending:
        project, sources, own = pending.pop(0)
        projects.append(project)
        units += own
        problems += [
            Problem(project, diagnostic)
            for diagnostic in sources.diagnostics
            if diagnostic.severity is not Severity.INFO
        ]
        files = set(_list_convertible_files(own))
        pending += [other for other in unrelated if any(unit.inputs & files for unit in other[2])]
        unrelated = [other for other in unrelated if not any(unit.inputs & files for unit in other[2])]
    return projects, units, problems


def _list_convertible_files(units: Iterable[ObjectGroup]) -> Iterator[Path]:
    for unit in units:
        for document in unit.documents:
            if document.ref.kind in _CONVERTED_KINDS:
                yield unit.resolve(document.path)


def _switch_target(project: OpenedProject) -> OpenedProject:
    """Change a project's target from `kagent/v0` to `kagent/v1`, and add placeholder Harness settings."""
    config = project.config
    if config is None or config.target != V0_TARGET:
        return project
    substrate = replace(
        config.substrate,
        worker_pool=config.substrate.worker_pool or SUBSTRATE_PLACEHOLDERS["workerPool"],
        snapshot_location=config.substrate.snapshot_location or SUBSTRATE_PLACEHOLDERS["snapshotLocation"],
    )
    return replace(project, config=replace(config, target=V1_TARGET, substrate=substrate))


def _edit_config(value: Any) -> Replacement | None:
    if get_field(value, "spec", "target") != V0_TARGET:
        return None
    return Replacement([{**value, "spec": {**value["spec"], "target": V1_TARGET}}])


def _check_settings(project: OpenedProject, agents: Sequence[SourceObject]) -> Iterator[Problem]:
    """Report the settings that a project's RenderConfig lacks but that new Harnesses need."""
    config = project.config
    own = []
    for agent in agents:
        if agent.is_old("Agent"):
            own += [build.document for build in agent.builds if build.unit.project is project]
    if config is None or not own:
        return
    needs_image = config.target not in (None, "kagent/v1") and any(
        get_field(agent.value, "spec", "type") != "BYO" for agent in own
    )
    present = {
        "target": config.target,
        "substrate.workerPool": config.substrate.worker_pool,
        "substrate.snapshotLocation": config.substrate.snapshot_location or config.ignores_snapshot_locations,
        "images.kagent": not needs_image or config.images.get("kagent") or config.images.get("python"),
    }
    if missing := ", ".join(f"`spec.{name}`" for name, value in present.items() if not value):
        names = ", ".join(sorted({f"`{agent.ref.name}`" for agent in own}))
        message = f"`kagent-render.yaml` lacks the settings needed to create a Harness for {names}"
        yield Problem(
            project,
            config.document.diagnostic(Reason.CONFIG_INVALID, ("spec",), message, hint=f"add {missing}"),
        )


def _check_placeholders(conversion: Conversion) -> Iterator[Problem]:
    """Warn about each placeholder value that `init` wrote and that would be copied into a new Harness."""
    files: defaultdict[Path, set[str]] = defaultdict(set)
    units = {}
    for source, result in conversion.converted.items():
        for expected in result.expected:
            if expected.value["kind"] == "Harness":
                unit = expected.build.unit
                units[unit.project.directory] = unit
                files[unit.project.directory].add(os.path.relpath(source.file))
    for directory, unit in units.items():
        substrate, names = unit.config.substrate, ", ".join(f"`{name}`" for name in sorted(files[directory]))
        for key, value, target in (
            ("workerPool", substrate.worker_pool, "workerPoolRef.name"),
            ("snapshotLocation", substrate.snapshot_location, "snapshotPolicy.location"),
        ):
            if value == SUBSTRATE_PLACEHOLDERS[key]:
                warning = unit.config.document.diagnostic(
                    Reason.MIGRATION_INCOMPLETE,
                    ("spec", "substrate", key),
                    f"the placeholder `{value}` is copied into the new Harnesses",
                    hint=f"set `spec.substrate.{key}` before you migrate; "
                    f"if that is too late, edit `spec.substrate.{target}` of each Harness in {names}",
                    severity=Severity.WARNING,
                )
                yield Problem(unit.project, warning)


def _check_charts(projects: Sequence[OpenedProject], catalog: Catalog, *, expand: bool) -> Iterator[Problem]:
    """Report each 0.x object in a Helm template: a warning if the template is expanded, or else an error."""
    workspace = PendingEdits(projects[0])
    sources = [
        source
        for source in catalog.objects
        if source.builds[0].unit.is_chart and source.is_old(*_CONVERTED_KINDS)
    ]
    expandable = set()
    for path in {source.file for source in sources}:
        objects = [other for other in catalog.objects if other.file == path]
        if expand and workspace.exists(path) and can_expand(workspace.original(path), objects):
            expandable.add(path)
    disabled = find_disabled(projects, expandable)
    for source in sources:
        document = source.written
        if not expand:
            hint = "pass `--expand-charts` to replace the template with its converted output"
            found = blocked(document, (), "it comes from a Helm template", hint)
        elif source.file not in expandable:
            message = "cannot replace a Helm template that is packaged or also defines other objects"
            found = blocked(document, (), message, "move the object into a template file of its own")
        elif names := ", ".join(disabled[source.file]):
            message = f"`--expand-charts` would delete {names}, which the chart's values currently disable"
            hint = "enable those objects in the chart's values, or move them to a separate template"
            found = blocked(document, (), message, hint)
        else:
            message = (
                "this Helm template is replaced by its converted output, without its comments and values; "
                "changing the chart's values will no longer affect this file"
            )
            found = lossy(document, (), message, "put back the template expressions that you still need")
        yield Problem(source.builds[0].unit.project, found, source)


def _edit(
    workspace: PendingEdits, projects: Sequence[OpenedProject], catalog: Catalog, conversion: Conversion
) -> Iterator[Problem]:
    """Edit the files in `workspace`, and report the objects that would then be deployed incorrectly."""
    convert_manifests(workspace, conversion.converted)
    convert_patches(workspace, catalog, conversion.converted)
    specs, errors = _build(workspace, projects)
    patches: defaultdict[ObjectGroup, list[dict[str, Any]]] = defaultdict(list)
    for source, expected, operations in _compare(specs, conversion):
        if operations:
            unit = expected.build.unit
            patches[unit].append(
                {"target": _select(source, expected), "patch": format_document(unit.escape(operations))}
            )
    for unit, entries in patches.items():
        add_patches(workspace, unit, entries)
    if patches:
        specs, errors = _build(workspace, projects)
    differences = list(_compare(specs, conversion))
    yield from errors if differences else _check_side_effects(specs, catalog, conversion)
    for source, expected, operations in differences:
        unit, title = expected.build.unit, f"{expected.value['kind']} `{expected.name}`"
        effect = (
            f"set `{operations[0]['path']}` of {title} incorrectly" if operations else f"not deploy {title}"
        )
        message = f"after the conversion, `{unit.key[1] or '.'}` would {effect}"
        error = blocked(expected.build.document, ("kind",), message, _OVERLAY_HINT)
        if not specs[unit.key]:
            error = replace(error, message=f"`{unit.key[1]}` cannot be built after the conversion")
        yield Problem(unit.project, error, source)


def _build(workspace: PendingEdits, projects: Sequence[OpenedProject]) -> tuple[_Specs, list[Problem]]:
    """Build the edited files, and return what they deploy and the errors of the builds."""
    specs: _Specs = defaultdict(dict)
    errors = []
    for project in projects:
        sources, units = read_units(workspace.preview(project))
        for diagnostic in sources.diagnostics:
            if diagnostic.is_error:
                errors.append(Problem(project, replace(diagnostic, sensitive=True)))
        for unit in units:
            for document in unit.documents:
                specs[unit.key].setdefault(document.ref, []).append(document.value.get("spec"))
    return specs, errors


def _compare(
    specs: _Specs, conversion: Conversion
) -> Iterator[tuple[SourceObject, Expectation, list[dict[str, Any]]]]:
    """Yield each expected object that the edited files deploy incorrectly, with a JSON patch to correct it.

    The patch is empty if the object is not deployed at all.
    """
    for source, result in conversion.converted.items():
        for expected in result.expected:
            actual = specs[expected.build.unit.key].get(_deployed_ref(expected), [])
            corrections = [list(_json_patch("/spec", spec, expected.value.get("spec"))) for spec in actual]
            if all(corrections):
                yield source, expected, corrections[0] if corrections else []


def _check_side_effects(specs: _Specs, catalog: Catalog, conversion: Conversion) -> Iterator[Problem]:
    """Report unconverted objects that would change, and Agents that an overlay would stop deleting."""
    converted = {build.document for source in conversion.converted for build in source.builds}
    for unit in catalog.units:
        after = specs[unit.key]
        agents = {
            (document.ref.namespace, document.ref.name)
            for document in unit.documents
            if document.ref.kind == "Agent"
        }
        changed = [ref for ref in after if ref.kind == "Agent" and (ref.namespace, ref.name) not in agents]
        for document in filter(is_primary, unit.documents):
            if document not in converted and document.value.get("spec") not in after.get(document.ref, []):
                changed.append(document.ref)
        for ref in changed:
            message = f"the migration would also change how `{unit.key[1]}` deploys {ref.kind} `{ref.name}`"
            yield Problem(unit.project, Diagnostic(Reason.MIGRATION_BLOCKED, message, hint=_OVERLAY_HINT))


def _deployed_ref(expected: Expectation) -> ObjectRef:
    name = get_field(expected.value, "metadata", "name")
    return ObjectRef(
        NEW_VERSION,
        expected.value["kind"],
        expected.build.document.ref.namespace,
        name if isinstance(name, str) else None,
    )


def _select(source: SourceObject, expected: Expectation) -> dict[str, str]:
    """Return the `target` of a kustomize patch for one object."""
    ref = _deployed_ref(expected)
    is_repeated = sum(build.unit is expected.build.unit for build in source.builds) > 1
    name, namespace = (ref.name, ref.namespace) if is_repeated else (expected.name, source.ref.namespace)
    target = {"group": NEW_GROUP, "kind": ref.kind, "name": name, "namespace": namespace}
    return {key: value for key, value in target.items() if value and "${" not in value}


def _json_patch(path: str, actual: Any, wanted: Any) -> Iterator[dict[str, Any]]:
    if isinstance(actual, dict) and isinstance(wanted, dict):
        for key in {**actual, **wanted}:
            step = key.replace("~", "~0").replace("/", "~1")
            yield from _json_patch(f"{path}/{step}", actual.get(key), wanted.get(key))
    elif actual != wanted:
        yield (
            {"op": "remove", "path": path} if wanted is None else {"op": "add", "path": path, "value": wanted}
        )


def _compile(projects: Iterable[OpenedProject], options: RunOptions) -> Iterator[Problem]:
    """Compile projects and yield their errors. An error that affects several agents is repeated for each."""
    for project in projects:
        assert project.config is not None
        result = prepare_project(project, project.config, options, no_progress)
        diagnostics = list(result.diagnostics)
        for pair in result.pairs:
            diagnostics += pair.diagnostics
        yield from (Problem(project, diagnostic) for diagnostic in diagnostics if diagnostic.is_error)


def _validate(
    workspace: PendingEdits, projects: Sequence[OpenedProject], conversion: Conversion, options: RunOptions
) -> Iterator[Problem]:
    """Compile the edited projects, and report each error at the 0.x object that causes it."""
    origins: dict[tuple[Path, ObjectRef | None], tuple[SourceObject, Expectation]] = {}
    for source, result in conversion.converted.items():
        for expected in result.expected:
            origins[expected.build.unit.project.directory, _deployed_ref(expected)] = source, expected
    for problem in _compile(map(workspace.preview, projects), options):
        error, directory = problem.diagnostic, problem.project.directory
        agent = (
            ObjectRef(NEW_VERSION, "Agent", error.pair.namespace, error.pair.template) if error.pair else None
        )
        origin = origins.get((directory, agent)) or origins.get((directory, error.object))
        if origin is None:
            yield problem
            continue
        source, build = origin[0], origin[1].build
        message = f"{error.message} (`{error.field}` of {error.object}, after the conversion)"
        reported = blocked(build.document, ("metadata", "name"), message, "")
        yield Problem(build.unit.project, replace(reported, reason=error.reason, hint=error.hint), source)
