"""Read the base of a review from its committed output, which is what a cluster runs.

A lock that is missing or invalid allows nothing, so everything that its agent has in the head counts as new.
"""

from __future__ import annotations

from contextlib import suppress

from kagent_render.agentplugin.lock import read_agent_lock
from kagent_render.common.diagnostics.model import AgentNames, PairRef
from kagent_render.common.fs import ReadError
from kagent_render.compiler.lock.io import LockProblem, read_lock
from kagent_render.compiler.output.copies import parse_copy
from kagent_render.compiler.output.layout import agent_directory, classify_path, lock_path
from kagent_render.manifests.packages.package import Package
from kagent_render.manifests.packages.prepared import decode_skill
from kagent_render.pipeline.projects import OpenedProject
from kagent_render.review.locks.agent import LockedAgent


def read_committed_agents(project: OpenedProject, output: str, head: list[LockedAgent]) -> list[LockedAgent]:
    """Return a project's agents. One whose files equal those of an agent in `head` is not parsed."""
    files: dict[object, dict[str, bytes]] = {}
    for path in project.files.files(output).paths:
        if (place := classify_path(path.removeprefix(f"{output}/"))) and place.ref:
            with suppress(ReadError):
                name = path.removeprefix(f"{output}/{agent_directory(place.ref)}/")
                files.setdefault(place.ref, {})[name] = project.files.read(path)
    agents = [agent for agent in head if files.get(agent.ref) == agent.files]
    names = AgentNames(ref for ref in files if isinstance(ref, PairRef))
    for ref in sorted(files.keys() - {agent.ref for agent in agents}, key=str):
        path, read = lock_path(ref), read_lock if isinstance(ref, PairRef) else read_agent_lock
        lock = read(files[ref].get(path.rpartition("/")[2], b""), path)
        if not isinstance(lock, LockProblem):
            skills: dict[str, Package] = {}
            agents.append(
                LockedAgent(project.repo_path, ref, names.format(ref), lock, {}, skills, files[ref])
            )
            for skill in (skill for artifact in agents[-1].artifacts for skill in artifact.skills):
                with suppress(KeyError, TypeError, ValueError):
                    skills[skill.digest] = decode_skill(parse_copy(files[ref][skill.file])).skill
    return agents
