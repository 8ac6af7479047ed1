"""Report the projects whose output is not what their manifests render to, under the rule `unreviewed`.

The risk rules read manifests, but a cluster runs the rendered output. Their verdict means nothing if the two
disagree, as they do when an author forgets to run `render`, edits the output by hand, or makes a typo that
stops compilation. `_Problem` lists these cases.

We compute a digest for each disagreement in both versions, and report only the new ones, so that an old
problem does not block unrelated work. One typo can affect many agents, files and environments, so all
projects with the same kind of problem share one finding.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from enum import Enum

from kagent_render.common.diagnostics.model import Diagnostic, SourcePosition
from kagent_render.common.diagnostics.wording import format_list
from kagent_render.common.values import group_by
from kagent_render.compiler.output.layout import classify_path
from kagent_render.manifests.config import config_path, output_path
from kagent_render.manifests.redaction.display import format_sentence
from kagent_review.access.findings import Fact, Finding
from kagent_review.access.names import Located, format_environments
from kagent_review.access.steps import Step
from kagent_review.diff.deployed import list_unexplained
from kagent_review.diff.model import LockState, Review
from kagent_review.diff.sides import Side, name_agent
from kagent_review.diff.snapshot import ProjectSnapshot
from kagent_review.inventory.units import digest_units


class _Problem(Enum):
    """Why a project's output cannot be trusted. `{}` is for the names of the projects."""

    INVALID = "the project{} does not compile, so abilities are unknown"
    UNVERIFIED = (
        "the output{} changes too, and could allow anything;"
        " fix the error in this change, or revert the output"
    )
    STALE = "the output{} is stale; run `kagent-render render`"
    EDITED = "the output{} has files that the manifests do not produce; run `kagent-render render`"


def add_project_findings(findings: Sequence[Finding], base: Side, head: Side) -> list[Finding]:
    """Return the findings about the head's projects, followed by the given `findings` about access.

    A symbolic link in the output is reported even if the base has it too, because its target may have
    changed.
    """
    new_digests = {}
    for path, project in head.projects.items():
        digests = _digest_problems(head, project)
        if digests and path in base.projects:
            digests -= _digest_problems(base, base.projects[path])
        if digests:
            new_digests[project] = digests

    added, others = [], list(findings)
    for problem, projects in group_by(new_digests, _classify).items():
        granted = frozenset().union(*(new_digests[project] for project in projects))
        finding = _write_finding(problem, projects, granted)
        if problem is _Problem.INVALID:
            finding = _add_errors(finding, projects)
            # A file with a syntax error also fails every build that reads it. The error stands for those too.
            builds = _list_broken_builds(head, projects)
            others = [other for other in others if other.rule != "unreviewed" or other.file not in builds]
        added.append(finding)
    return [*added, *_report_unverified_output(base, head), *others]


def drop_broken_builds(review: Review, head: Side) -> Review:
    """Return the review without the unreviewed files that only repeat a rendered project's finding."""
    reported = {path for finding in review.findings for path in finding.projects}
    # Any other project deploys its manifests as they are, so the reader needs their diff.
    rendered = [head.projects[path] for path in reported if head.projects[path].opened.is_rendered]
    builds = _list_broken_builds(head, rendered)
    unreviewed = tuple(file for file in review.unreviewed if file.origin not in builds)
    return replace(review, unreviewed=unreviewed, gap_count=review.gap_count - len(builds))


def _report_unverified_output(base: Side, head: Side) -> list[Finding]:
    """Report the output that changes while its project does not compile.

    It is deployed all the same, and the review that later repairs the manifests takes it as accepted.
    """
    projects, units = [], list[object]()
    for path, project in head.projects.items():
        if _classify(project) is not _Problem.INVALID:
            continue
        files = _list_unverified_files(head, project)
        # Without a valid configuration in the base, no earlier review has looked at these files.
        if path in base.projects and base.projects[path].compilation:
            files = [file for file in files if base.files.identify(file) != head.files.identify(file)]
        if files:
            projects.append(project)
            units += map(head.files.identify, files)
    return [_write_finding(_Problem.UNVERIFIED, projects, digest_units(units))] if projects else []


def _list_unverified_files(side: Side, project: ProjectSnapshot) -> list[str]:
    """Return a project's unexplained output, and the files that `render` keeps for its failed agents."""
    if project.compilation is None:
        return []
    files = set(list_unexplained(side.files, project.compilation))
    failed = {ref for ref, agent in project.subjects.items() if agent.state is LockState.FAILED}
    directory = output_path(project.opened.repo_path, project.compilation.config.output)
    for file in side.files.entries(directory):
        location = classify_path(file.removeprefix(f"{directory}/"))
        if location and location.ref in failed:
            files.add(file)
    return sorted(files)


def _digest_problems(side: Side, project: ProjectSnapshot) -> frozenset[str]:
    """Return a digest for each agent that is not current, and for each file of unexplained output."""
    units: list[object] = []
    for ref, subject in ((None, project.project_subject), *project.subjects.items()):
        if not subject.is_current:
            units.append([str(ref), subject.state, subject.revision])
    # Nobody can tell what an edit of a rejected agent grants, so every edit counts until it compiles.
    if project.rejected_agents:
        units += [document.value for document in project.documents]
    if project.compilation and not project.awaits_render:
        units += map(side.files.identify, list_unexplained(side.files, project.compilation))
    return digest_units([project.opened.repo_path, unit] for unit in units)


def _classify(project: ProjectSnapshot) -> _Problem:
    """Return the most serious problem of a project, given that it has one."""
    states = {agent.state for agent in project.subjects.values() if not agent.is_current}
    if LockState.FAILED in (project.project_subject.state, *states):
        return _Problem.INVALID
    return _Problem.STALE if states and LockState.DAMAGED not in states else _Problem.EDITED


def _write_finding(
    problem: _Problem, projects: Sequence[ProjectSnapshot], granted: frozenset[str]
) -> Finding:
    """Return one finding for all `projects` with a problem. The digests in `granted` decide its ID."""
    agents, paths = set(), [project.opened.repo_path for project in projects]
    for project in projects:
        for ref, agent in project.subjects.items():
            # A finding about compile errors does not name the agents that are merely stale.
            if agent.state is LockState.FAILED or (problem is not _Problem.INVALID and not agent.is_current):
                agents.add(Located("/".join(name_agent(ref)), project.opened.repo_path))
    # The review names each agent with its project. If a project has no affected agent, the sentence must name
    # it.
    is_named = {agent.environment for agent in agents} == set(paths)
    fact = Fact(problem.value.format("" if is_named else format_environments(paths)))
    return Finding(
        rule="unreviewed",
        facts=tuple(fact._replace(agent=agent) for agent in sorted(agents)) or (fact,),
        detail="",
        agents=tuple(sorted({agent.name for agent in agents})),
        environment="",
        file=config_path(paths[0]),
        line=1,
        granted=granted,
        located=tuple(sorted(agents)),
        projects=tuple(paths),
    )


def _add_errors(finding: Finding, projects: Sequence[ProjectSnapshot]) -> Finding:
    """Quote the errors, and point at the first. A pull request's comment has no other diagnostics."""
    errors = _list_errors(projects)
    if not errors:
        return finding
    first, position = errors[0]
    messages = format_sentence(format_list((error.message for error, _ in errors), 1))
    notes = (messages, format_sentence(first.hint)) if first.hint else (messages,)
    facts = tuple(fact._replace(cause=Step("", place=position), notes=notes) for fact in finding.facts)
    return replace(finding, facts=facts, file=position.path, line=position.line)


def _list_errors(projects: Sequence[ProjectSnapshot]) -> list[tuple[Diagnostic, SourcePosition]]:
    """Return the errors with their positions in the repository.

    Errors about an agent come last, because they usually follow from an error in one of its objects.
    """
    errors = []
    for project in projects:
        for error in project.diagnostics:
            if error.is_error:
                position = error.source or SourcePosition(config_path(""), 1, 1)
                path = project.opened.checkout.to_repository(position.path)
                errors.append((error, replace(position, path=path)))
    return sorted(errors, key=lambda entry: entry[0].pair is not None)


def _list_broken_builds(side: Side, projects: Sequence[ProjectSnapshot]) -> set[str]:
    """Return the paths of the unreviewed sources that read a file in which one of `projects` has an error."""
    invalid_files = {position.path for _, position in _list_errors(projects)}
    return {gap.path for gap in side.view.gaps if invalid_files & {gap.path, *gap.inputs}}
