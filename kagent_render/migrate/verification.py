"""Make the edits of a migration in memory, and verify that they deploy what they should.

Rewriting manifests and patches is not always enough. Suppose that the production overlay patches an Agent's
`deployment.env`. That field moves to a Harness, which the patch does not select, so production would silently
lose its variables. Instead of predicting every such case, we look at the result:

1. `edit_and_compare` builds the edited files, and compares each object with its `Expectation`, which is the
   conversion of what the same overlay deployed before.
2. It adds a JSON patch to each overlay that differs, and builds again. A remaining difference is an error.
3. `check_compilation` compiles the result as `render` would.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from kagent_render.common.diagnostics.model import Diagnostic, ObjectRef
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.manifests.objects import is_primary
from kagent_render.manifests.v0 import NEW_GROUP
from kagent_render.migrate.conversion import Conversion, Expectation
from kagent_render.migrate.fields import NEW_VERSION
from kagent_render.migrate.files import PendingEdits, convert_manifests
from kagent_render.migrate.objects import Catalog, ObjectGroup, build_groups
from kagent_render.migrate.patches import add_patches, convert_patches
from kagent_render.migrate.problems import Problem, report_blocked
from kagent_render.pipeline.compile import prepare_project
from kagent_render.pipeline.options import RunOptions, no_progress
from kagent_render.pipeline.projects import OpenedProject
from kagent_render.sources.files.rewrite import format_document

_OVERLAY_HINT: Final = "remove the kustomize patch or transformer for this object, migrate, then redo it"

_Specs = defaultdict[Hashable, dict[ObjectRef, list[Any]]]
"""The specs of the deployed objects, by `ObjectGroup.key`. An object that is defined twice has two specs."""


def edit_and_compare(
    pending: PendingEdits, projects: Sequence[OpenedProject], catalog: Catalog, conversion: Conversion
) -> list[Problem]:
    """Add a conversion's edits to `pending`, and report the objects that would be deployed incorrectly."""
    convert_manifests(pending, conversion.converted)
    convert_patches(pending, catalog, conversion.converted)
    specs, build_errors = _build(pending, projects)

    patches: defaultdict[ObjectGroup, list[dict[str, Any]]] = defaultdict(list)
    for expected, correction in _find_differences(specs, conversion):
        if correction:
            group = expected.build.group
            patches[group].append(
                {"target": _build_selector(expected), "patch": format_document(group.escape(correction))}
            )
    for group, entries in patches.items():
        add_patches(pending, group, entries)
    if patches:
        specs, build_errors = _build(pending, projects)

    if differences := list(_report_differences(specs, conversion)):
        return [*build_errors, *differences]
    return list(_check_side_effects(specs, catalog, conversion))


def _build(pending: PendingEdits, projects: Sequence[OpenedProject]) -> tuple[_Specs, list[Problem]]:
    """Build the edited files, and return what they deploy and the errors of the builds."""
    specs: _Specs = defaultdict(dict)
    errors = []
    for project in projects:
        built = build_groups(pending.preview(project))
        for diagnostic in built.diagnostics:
            if diagnostic.is_error:
                errors.append(Problem(project, replace(diagnostic, sensitive=True)))
        for group in built.groups:
            for document in group.documents:
                specs[group.key].setdefault(document.ref, []).append(document.value.get("spec"))
    return specs, errors


def _find_differences(
    specs: _Specs, conversion: Conversion
) -> Iterator[tuple[Expectation, list[dict[str, Any]]]]:
    """Yield each expected object that the edited files deploy incorrectly, with a JSON patch to correct it.

    The patch is empty if the object is not deployed at all.
    """
    for expected in conversion.expected:
        definitions = specs[expected.build.group.key].get(expected.ref, [])
        corrections = [list(_json_patch("/spec", spec, expected.value.get("spec"))) for spec in definitions]
        if all(corrections):  # None of the definitions is right as it is.
            yield expected, corrections[0] if corrections else []


def _json_patch(path: str, actual: Any, wanted: Any) -> Iterator[dict[str, Any]]:
    """Yield the JSON patch operations (RFC 6902) that turn `actual` into `wanted`. Lists are set whole."""
    if isinstance(actual, dict) and isinstance(wanted, dict):
        for key in {**actual, **wanted}:
            step = key.replace("~", "~0").replace("/", "~1")
            yield from _json_patch(f"{path}/{step}", actual.get(key), wanted.get(key))
    elif actual != wanted:
        yield (
            {"op": "remove", "path": path} if wanted is None else {"op": "add", "path": path, "value": wanted}
        )


def _build_selector(expected: Expectation) -> dict[str, str]:
    """Return the `target` of a kustomize patch for one object."""
    target = {
        "group": NEW_GROUP,
        "kind": expected.ref.kind,
        "name": expected.name,
        "namespace": expected.source.ref.namespace,
    }
    # If an overlay includes the same base twice, the name in the file would select both copies.
    if sum(build.group is expected.build.group for build in expected.source.builds) > 1:
        target |= {"name": expected.ref.name, "namespace": expected.ref.namespace}
    # kustomize reads these as regular expressions, so a Flux variable such as `${TEAM}` would match nothing.
    return {key: value for key, value in target.items() if value and "${" not in value}


def _report_differences(specs: _Specs, conversion: Conversion) -> Iterator[Problem]:
    for expected, correction in _find_differences(specs, conversion):
        group, title = expected.build.group, f"{expected.ref.kind} `{expected.name}`"
        effect = (
            f"set `{correction[0]['path']}` of {title} incorrectly" if correction else f"not deploy {title}"
        )
        message = f"after the conversion, `{group.label or '.'}` would {effect}"
        error = report_blocked(expected.build.document, ("kind",), message, _OVERLAY_HINT)
        if not specs[group.key]:
            error = replace(error, message=f"`{group.label}` cannot be built after the conversion")
        yield Problem(group.project, error, expected.source)


def _check_side_effects(specs: _Specs, catalog: Catalog, conversion: Conversion) -> Iterator[Problem]:
    """Report unconverted objects that would change, and Agents that an overlay would stop deleting."""
    converted = {build.document for source in conversion.converted for build in source.builds}
    for group in catalog.groups:
        after = specs[group.key]
        agents_before = {
            (document.ref.namespace, document.ref.name)
            for document in group.documents
            if document.ref.kind == "Agent"
        }
        # An Agent that is new in the output was deleted by a patch that no longer matches it.
        changed = [
            ref for ref in after if ref.kind == "Agent" and (ref.namespace, ref.name) not in agents_before
        ]
        for document in filter(is_primary, group.documents):
            if document not in converted and document.value.get("spec") not in after.get(document.ref, []):
                changed.append(document.ref)
        for ref in changed:
            message = f"the migration would also change how `{group.label}` deploys {ref.kind} `{ref.name}`"
            yield Problem(group.project, Diagnostic(Reason.MIGRATION_BLOCKED, message, hint=_OVERLAY_HINT))


def check_compilation(
    pending: PendingEdits, projects: Sequence[OpenedProject], conversion: Conversion, options: RunOptions
) -> Iterator[Problem]:
    """Compile the edited projects, and report each error at the 0.x object that causes it.

    The edited files are not written after an error, so a position in them would be of no use.
    """
    origins: dict[tuple[Path, ObjectRef | None], Expectation] = {
        (expected.build.project.directory, expected.ref): expected for expected in conversion.expected
    }
    for problem in list_compile_errors(map(pending.preview, projects), options):
        error, directory = problem.diagnostic, problem.project.directory
        # Prefer the Agent that fails to the object that has the error, so that `--keep-going` skips the
        # Agent.
        agent = (
            ObjectRef(NEW_VERSION, "Agent", error.pair.namespace, error.pair.template) if error.pair else None
        )
        origin = origins.get((directory, agent)) or origins.get((directory, error.object))
        if origin is None:
            yield problem
        else:
            message = f"{error.message} (`{error.field}` of {error.object}, after the conversion)"
            reported = report_blocked(origin.build.document, ("metadata", "name"), message, "")
            yield Problem(
                origin.build.project, replace(reported, reason=error.reason, hint=error.hint), origin.source
            )


def list_compile_errors(projects: Iterable[OpenedProject], options: RunOptions) -> Iterator[Problem]:
    """Compile projects and yield their errors. An error that affects several agents is repeated for each."""
    for project in projects:
        assert project.config is not None
        result = prepare_project(project, project.config, options, no_progress)
        for diagnostics in (result.diagnostics, *(pair.diagnostics for pair in result.pairs)):
            yield from (Problem(project, diagnostic) for diagnostic in diagnostics if diagnostic.is_error)
