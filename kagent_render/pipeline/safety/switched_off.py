"""Keep an agent in the output until the user confirms that it is switched off.

If an agent's line disappears from a kustomization, its file moves to `archive/`, or its chart loses its
entry, then no entry point builds it, and rendering would remove it from the cluster. That may be meant, but a
merge can lose a line too. So while the manifest is still there, the agent is *withheld*: its files stay as
they are, and the project has an error. The user confirms the removal by deleting the agent's output, or with
an entry in `spec.accept`.

The agents of a build that an unlisted overlay changes are withheld in the same way. Neither error says
anything about other agents, so `--keep-going` still writes those.
"""

from __future__ import annotations

import posixpath
import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from typing import NamedTuple

from kagent_render.common.diagnostics.model import Diagnostic, Severity
from kagent_render.common.diagnostics.printable import printable
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.redaction import sanitize_text
from kagent_render.common.diagnostics.warnings import format_accepted
from kagent_render.common.diagnostics.wording import format_list
from kagent_render.common.fs.reader import Reader
from kagent_render.manifests.config import RenderConfig
from kagent_render.pipeline.opening.projects import OpenedProject
from kagent_render.pipeline.safety.departures import Departure, select_possible
from kagent_render.revision.layout import AgentRef, agent_directory, lock_path
from kagent_render.sources.builds.result import LeftOut
from kagent_render.sources.discovery import Sources
from kagent_render.sources.files.readers.objects import GitIndex, GitRevision


class SwitchedOff(NamedTuple):
    """The agents that would lose their lock, or a plugin, because a file is left out.

    Attributes:
        agents: All of them, whether or not the user has confirmed that.
        unconfirmed: The error for each of those that must stay as they are.
    """

    agents: set[AgentRef]
    unconfirmed: dict[AgentRef, Diagnostic]


def find_switched_off(
    project: OpenedProject,
    config: RenderConfig,
    sources: Sources,
    departures: Mapping[AgentRef, Sequence[Departure]],
) -> SwitchedOff:
    """Return those of the `departures` that a left-out manifest, build or chart explains."""
    found = SwitchedOff(set(), {})
    # A failed build keeps every lock, and leaves out files that a repair may well include again.
    if not departures or any(problem.is_error for problem in sources.diagnostics):
        return found
    question = _Question(project, config)
    for left_out in sources.search_left_out():
        lost = {}
        for ref, parts in departures.items():
            possible = _select_in_reach(left_out, parts, sources)
            if matches := [part for part in possible if left_out.may_define(part.kinds, part.name)]:
                lost[ref] = matches[0]
        found.agents.update(lost)
        if lost and not any(entry.matches(left_out.warning) for entry in config.accept):
            error = question.ask(left_out, lost)
            for ref in lost:
                found.unconfirmed.setdefault(ref, error)
    return found


def _select_in_reach(
    left_out: LeftOut, departures: Sequence[Departure], sources: Sources
) -> Sequence[Departure]:
    """Return the departures in the namespaces to which a left-out file could have been deployed."""
    if left_out.owner:
        return select_possible(departures, left_out.owner, sources)
    if left_out.namespace:
        return [departure for departure in departures if departure.namespace == left_out.namespace]
    # A team's agents come from its entry point, so another team's draft cannot hold them back.
    confined = {entrypoint.confined_to for entrypoint in sources.entrypoints}
    if left_out.is_stray:
        # This file may have been moved out of any team's build, unless it names its team's namespace.
        written = {document.ref.namespace for document in left_out.documents} & (confined - {None})
        confined = confined - written if written else set()
    return [departure for departure in departures if departure.namespace not in confined]


class _Question:
    """Writes the errors that ask the user to confirm a removal."""

    def __init__(self, project: OpenedProject, config: RenderConfig) -> None:
        self._project = project
        self._config = config

    def ask(self, left_out: LeftOut, lost: Mapping[AgentRef, Departure]) -> Diagnostic:
        """Return the error for the agents that would be `lost` because of one left-out file."""
        warning = left_out.warning
        # For a left-out Harness, it is the agents that leave.
        names = [f"`{found}`" if "AgentPlugin" in found.kinds else f"`{ref}`" for ref, found in lost.items()]
        removal = f"add `{format_accepted(warning, 'It is switched off.')}` to `spec.accept`"
        # Authors cannot edit an output branch, and a plugin shares its directory with the pins of others.
        has_plugin = any("AgentPlugin" in found.kinds for found in lost.values())
        if not self._config.output_branch and not has_plugin:
            removal = f"run `{self._format_deletion(lost)}`, or {removal}"
        hint = f"to confirm the removal, {removal}; otherwise, {warning.hint}"
        if isinstance(self._project.repository_files, GitIndex):  # The hook reads only what is staged.
            hint += "; stage any file that you edit"
        subject = "no entry point includes"
        if left_out.owner:
            subject = f"`{sanitize_text(left_out.owner)}` does not include"
        return replace(
            warning,
            severity=Severity.ERROR,
            message=f"{format_list(names, 3)} would be removed from the output, because {subject}"
            f" `{sanitize_text(left_out.file)}`",
            hint=hint,
        )

    def _format_deletion(self, agents: Collection[AgentRef]) -> str:
        """Return the command that deletes the output of all of some agents."""
        output = self._config.output
        paths = [self._project.as_typed(f"{output}/{agent_directory(ref)}") for ref in agents]
        # The hook reads the index, so it would not see a plain `rm`. But `git rm` fails for a new lock.
        locks = [posixpath.join(self._project.repo_path, output, lock_path(ref)) for ref in agents]
        is_tracked = self._tracked is not None and all(map(self._tracked.exists, locks))
        command = ["git", "rm", "-rf"] if is_tracked else ["rm", "-r"]
        return printable(shlex.join([*command, "--", *paths]))

    @cached_property
    def _tracked(self) -> Reader | None:
        """The files that Git knows, or None outside a repository."""
        files = self._project.repository_files
        if isinstance(files, GitIndex | GitRevision):
            return files
        return GitIndex(self._project.repository) if self._project.repository else None


def withhold_overridden(sources: Sources, agents: Collection[AgentRef]) -> dict[AgentRef, Diagnostic]:
    """Return the error for each of some agents in whose namespace an unlisted build changes an object."""
    withheld: dict[AgentRef, Diagnostic] = {}
    for override in sources.overrides:
        for ref in agents:
            if ref.namespace in override.namespaces:
                withheld.setdefault(ref, override.error)
    return withheld


def check_confirmations(
    config: RenderConfig, sources: Sources, diagnostics: Sequence[Diagnostic]
) -> Iterator[Diagnostic]:
    """Refuse an entry of `spec.accept` that says that a file is left out, once that file is built again.

    Otherwise the entry would confirm the next removal too, which nobody has asked for.
    """
    for index, entry in enumerate(config.accept):
        if entry.reason != Reason.AGENT_NOT_COMPILED or entry.file is None:
            continue
        path = entry.file.removeprefix("./")
        is_built = any(path in entrypoint.inputs for entrypoint in sources.entrypoints)
        is_read = is_built or any(document.path == path for document in sources.documents)
        # An agent of kagent 0.x gets the same warning on `ateapi/v1`, although its file is built.
        if not is_read or any(map(entry.matches, diagnostics)):
            continue
        # One overlay may have switched off a base that another still builds.
        if all(left_out.file != path for left_out in sources.search_left_out()):
            yield config.document.diagnostic(
                Reason.INVALID_SPEC,
                ("spec", "accept", index),
                f"this entry accepts that `{sanitize_text(path)}` is left out, but the project includes it",
                hint="remove the entry, so that it cannot confirm a later removal",
            )
