"""Find the files that `spec.sources` shares only by accident, and propose patterns that share no team's.

The default patterns select every directory, so they confine no team. Nothing in the files says who owns a
directory, and an AgentTemplate that two entry points have in common may be one team's or the platform's. So
no such evidence decides whether a project is refused. It only shapes the proposal, which leaves a directory
out if in doubt. That confines the directory, and so errs on the safe side.

Paths are relative to the repository, and patterns to the project.
"""

from __future__ import annotations

import glob
import json
import posixpath
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from itertools import combinations

from kagent_render.common.formats.fields import get_list
from kagent_render.common.fs.paths import MANIFEST_SUFFIXES, STANDARD_INPUT, is_within
from kagent_render.manifests.config import EntryPointConfig
from kagent_render.manifests.external import EXTERNAL_DIRECTORY
from kagent_render.manifests.globs import compile_inclusions, format_exclusion, leaves_project, literal_prefix
from kagent_render.manifests.objects import is_primary
from kagent_render.sources.builds.planning.scope import ProjectScope
from kagent_render.sources.builds.planning.teams import list_builds
from kagent_render.sources.files.checkout import CHART_FILE


@dataclass(frozen=True, slots=True)
class _Inputs:
    """What one confined entry point reads.

    Attributes:
        included: The YAML and JSON files outside its own directory.
        agents: The files that define its agents, wherever they lie.
    """

    included: frozenset[str]
    agents: frozenset[str]


class SharedFiles:
    """The files that the confined entry points of a project read."""

    def __init__(self, scope: ProjectScope) -> None:
        self._scope = scope
        self._patterns: list[str] = get_list(scope.config.document.value, "spec", "sources")
        self._entries: list[_Inputs] = []
        for index, entry in enumerate(scope.config.entrypoints or ()):
            if entry.confined_to:
                self._entries.append(_read_inputs(scope, index, entry))

    def list_accidental(self) -> list[str]:
        """Return the files that may be a team's, and that are shared although no pattern says so."""
        if len(self._entries) < 2:
            return []
        inclusions = [pattern for pattern in self._patterns if not pattern.startswith("!")]
        suspects: set[str] = set()
        for entry in self._entries:
            if inclusions:
                # A pattern such as `**/harness.yaml` can match in every directory, and so shares them all.
                suspects |= entry.agents & entry.included
            else:
                # A team may have no agent yet, or keep its agents beside its entry point.
                suspects |= entry.agents
                suspects |= {path for path in entry.included if not self._is_read_by_all(path)}
        selected = compile_inclusions(inclusions)
        named_directories = set(map(literal_prefix, inclusions))
        accidental = []
        for path in sorted(filter(self._is_shared, suspects)):
            name = self._scope.checkout.to_project(path)
            if not selected.matches(name) and posixpath.dirname(name) not in named_directories:
                accidental.append(path)
        return accidental

    def propose_setting(self, claimed: Collection[str]) -> str:
        """Return a line such as `sources: ["platform/**/*.yaml"]`. `claimed` are the files of all builds."""
        common: set[str] = set()
        owned: set[str] = set()
        for entry in self._entries:
            for path in filter(self._is_shared, entry.included | entry.agents):
                if self._has_several_owners(path):
                    common.add(path)
                else:
                    owned.add(path)
        team_directories = set(map(posixpath.dirname, owned)) | self._scope.teams.directories

        patterns: list[str] = []
        paths = [*common, *self._list_plain_manifests(claimed)]
        for path in sorted(paths, key=lambda path: (path.count("/"), path)):
            directory = posixpath.dirname(path)
            if any(is_within(path, team) for team in team_directories):
                continue
            if compile_inclusions(patterns).matches(self._scope.checkout.to_project(path)):
                continue
            has_team_below = any(is_within(team, directory) for team in team_directories)
            patterns.append(self._format_pattern(path, is_recursive=path in common and not has_team_below))

        # Patterns that all lead outside the project leave the default ones in force.
        if patterns and all(map(leaves_project, patterns)):
            for directory in sorted(set(map(posixpath.dirname, owned))):
                if is_within(directory, self._scope.checkout.project_path):
                    patterns.append(format_exclusion(self._scope.checkout.to_project(directory)))
        # Exclusions by themselves would bring the default patterns back too.
        if patterns:
            patterns += [pattern for pattern in self._patterns if pattern.startswith("!")]
        return f"sources: {json.dumps(list(dict.fromkeys(patterns)), ensure_ascii=False)}"

    def _is_shared(self, path: str) -> bool:
        """Return whether the present patterns share a file whose directory could be a team's."""
        directory = posixpath.dirname(path)
        if is_within(self._scope.checkout.project_path, directory):
            return False
        return self._scope.teams.is_shared(directory) and not self._scope.teams.find(path)

    def _is_read_by_all(self, path: str) -> bool:
        return all(path in entry.included for entry in self._entries)

    def _has_several_owners(self, path: str) -> bool:
        """Return whether a file seems to serve several teams, and not only the environments of one."""
        own_agents = []
        for entry in self._entries:
            if path in entry.included:
                own_agents.append({agent for agent in entry.agents if not self._is_read_by_all(agent)})
        # Two teams each have agents that the other lacks.
        for ours, theirs in combinations(own_agents, 2):
            if ours and theirs and ours.isdisjoint(theirs):
                return True
        # The only team may stand on a platform, which is then what has no agents.
        directory = posixpath.dirname(path)
        has_agents = any(is_within(agent, directory) for entry in self._entries for agent in entry.agents)
        return self._is_read_by_all(path) and not has_agents and not self._is_overlay(path)

    def _is_overlay(self, path: str) -> bool:
        """Return whether a file is a kustomization that takes agents from another directory."""
        builds = self._scope.graph.candidates(path)
        return any(any(map(self._scope.defines_agent, build.plan.resources)) for build in builds)

    def _list_plain_manifests(self, claimed: Collection[str]) -> Iterator[str]:
        """Yield the files outside all builds that the locks may depend on, which must stay selected."""
        for path, parsed in self._scope.files.items():
            name = self._scope.checkout.to_project(path)
            # These are read whatever the patterns are.
            if path in claimed or name == STANDARD_INPUT or is_within(name, EXTERNAL_DIRECTORY):
                continue
            for document in parsed.documents:
                if is_primary(document) or (document.ref.kind, document.ref.name) in self._scope.used_names:
                    yield path
                    break

    def _format_pattern(self, path: str, *, is_recursive: bool) -> str:
        """Return the pattern for the files beside `path` that have its suffix, and perhaps those below."""
        directory = posixpath.dirname(self._scope.checkout.to_project(path))
        wildcard = "**/*" if is_recursive else "*"
        return posixpath.join(glob.escape(directory), wildcard + posixpath.splitext(path)[1])


def _read_inputs(scope: ProjectScope, index: int, entry: EntryPointConfig) -> _Inputs:
    included: set[str] = set()
    agents: set[str] = set()
    if entry.kind == "helm":
        release = scope.releases[index]
        included.add(posixpath.join(release.chart, CHART_FILE))
        included.update(release.values_files)
    for build in list_builds(scope.graph, entry):
        agents.update(filter(scope.defines_agent, build.plan.resources))
        for path in build.plan.inputs:
            if path.endswith(MANIFEST_SUFFIXES) and not is_within(path, build.plan.directory):
                included.add(path)
    return _Inputs(frozenset(included), frozenset(agents))
