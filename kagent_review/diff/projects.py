"""Compare what belongs to a project as a whole: its settings, its output directory and its errors.

An edit of `kagent-render.yaml`, such as a new mirror for artifacts, can change what runs without touching any
agent's manifest. So can an edit of a rendered file. The review reports both under the project's own name,
except that a file in an agent's directory is reported with that agent (see `agents.py`).
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator

from kagent_render.common.diagnostics.model import Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import as_mapping
from kagent_render.compiler.output.layout import AgentRef
from kagent_render.manifests.config import config_path
from kagent_render.pipeline.results import Compilation
from kagent_review.access.report import list_claim_errors
from kagent_review.diff.changes import Change, EditedItem
from kagent_review.diff.deployed import find_unexplained_output
from kagent_review.diff.edits import compare_values
from kagent_review.diff.model import SideErrors, Subject, SubjectType, make_subject
from kagent_review.diff.sides import Side, list_invalid_projects

AgentOutput = dict[tuple[str, AgentRef], list[Change]]
"""The edits of rendered files that no manifest explains, by the path of their project and their agent."""


def compare_projects(base: Side, head: Side) -> tuple[list[Subject], AgentOutput]:
    """Return the projects that changed or have a problem, and the unexplained output of their agents."""
    subjects, agent_output = [], AgentOutput()
    invalid = list_invalid_projects(base, head)
    for path in sorted({*base.projects, *head.projects}):
        before, after = base.projects.get(path), head.projects.get(path)
        old = before.compilation if before else None
        new = after.compilation if after else None
        changes: list[Change] = []
        # With an invalid configuration, we do not know the output. The project's own errors fail the gate.
        if path not in invalid:
            for agent, edits in find_unexplained_output(base.files, head.files, old, new).items():
                if agent is None:
                    changes += edits
                else:
                    agent_output[path, agent] = edits
        if new:
            changes += _compare_settings(old, new)
        states = before.project_subject if before else None, after.project_subject if after else None
        if subject := make_subject(SubjectType.PROJECT, path or ".", path, *states, changes):
            subjects.append(subject)
    return subjects, agent_output


def _compare_settings(before: Compilation | None, after: Compilation) -> Iterator[Change]:
    """Yield the edits of a project's `kagent-render.yaml`."""
    old = as_mapping(before and before.config.document.value.get("spec"))
    new = as_mapping(after.config.document.value.get("spec"))
    # Adding a project only starts to lock agents that were already reviewed. So for a new project, we
    # compare only where it writes its output, where it downloads from, and which warnings it accepts.
    keys = list({**new, **old}) if before else ["output", "outputBranch", "artifacts", "accept"]
    manifest = EditedItem.of(after.config.document)._replace(
        name="", file=config_path(after.project.repo_path)
    )
    for key in keys:
        yield from compare_values("RenderConfig", old.get(key), new.get(key), ("spec", key), manifest)


def list_errors(base: Side, head: Side) -> Iterator[SideErrors]:
    """Yield the diagnostics to show, grouped by side and project."""
    for side in (base, head):
        for project in side.projects.values():
            shown = []
            for diagnostic in project.diagnostics:
                is_outdated_pin = side is head and diagnostic.reason is Reason.SKILL_PIN_OUTDATED
                if diagnostic.is_error or is_outdated_pin:
                    shown.append(diagnostic)
            if shown:
                yield SideErrors(side.ref, project.opened, shown, project.compilation)

    # We check claims only in the head, so that a malformed annotation does not block its own correction.
    head_profiles = [profile for access in head.access for profile in access.profiles]
    claim_errors = list_claim_errors(head_profiles)
    if claim_errors:
        yield SideErrors(head.ref, head.view.top, claim_errors)
    yield from _list_inferred_errors(base, head)


def _list_inferred_errors(base: Side, head: Side) -> Iterator[SideErrors]:
    """Yield the compile errors of the head's agents that have no `kagent-render.yaml`.

    Without that file, the user cannot exclude a broken example, and it would fail every review. So an
    error that the base already has becomes a warning.
    """
    known: set[tuple[object, ...]] = set()
    for project in base.inferred:
        known.update((found.reason, found.object, found.message) for found in project.diagnostics)
    for project in head.inferred:
        errors = [found for found in project.diagnostics if found.is_error]
        for index, error in enumerate(errors):
            if (error.reason, error.object, error.message) in known:
                errors[index] = dataclasses.replace(error, severity=Severity.WARNING)
        if errors:
            yield SideErrors(head.ref, project.opened, errors)
