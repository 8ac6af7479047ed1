"""Time the commands of kagent-render. Their peer is kustomize, which only reads what they write."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from bench.installation import Installation
from bench.measure import Cost, run
from bench.repository import RENDER_HOOK, RISK_HOOK, Repository, commit_agents, commit_large_repository
from bench.speed.workload import Timer, Workload, tune_collector
from kagent_render.cli.main import GC_THRESHOLDS
from tests.git_repositories import stage_files

# pydantic imports most of itself when the first model is defined.
_IMPORT_LIBRARIES = """
import click, pydantic, yaml
class Model(pydantic.BaseModel):
    name: str
"""


def hook(installation: Installation, directory: Path, agents: int) -> Iterator[Workload]:
    """Run the pre-commit hook on a commit that concerns no agent."""
    repository = Repository(directory, installation)
    commit_agents(repository, agents, with_skills=True)
    stage_files(repository.root, {"notes.md": b"An unrelated edit.\n"})
    imports = partial(run, installation.python, "-c", tune_collector(GC_THRESHOLDS) + _IMPORT_LIBRARIES)
    yield Workload(
        partial(repository.run, *RENDER_HOOK),
        {**_build_output(repository), "importing our libraries": imports},
    )


def risk_hook(installation: Installation, directory: Path, applications: int) -> Iterator[Workload]:
    """Run both hooks for 20 agents among many kustomizations, with an ApplicationSet for every 16 of them."""
    repository = Repository(directory, installation)
    commit_large_repository(repository, applications, applications // 16, ".")
    yield Workload(
        partial(repository.run, *RISK_HOOK), {"the render hook": partial(repository.run, *RENDER_HOOK)}
    )


def generate(installation: Installation, directory: Path, agents: int) -> Iterator[Workload]:
    """Run the command of the Argo CD plugin."""
    repository = Repository(directory, installation)
    commit_agents(repository, agents)
    yield Workload(partial(repository.run, "generate"), _build_output(repository))


def check(installation: Installation, directory: Path, agents: int) -> Iterator[Workload]:
    """Check output that is current."""
    repository = Repository(directory, installation)
    commit_agents(repository, agents)
    yield Workload(partial(repository.run, "check"), _build_output(repository))


def render(installation: Installation, directory: Path, agents: int) -> Iterator[Workload]:
    """Render with no cache and no existing output."""
    repository = Repository(directory, installation)
    commit_agents(repository, agents)

    def render_cold() -> Cost:
        shutil.rmtree(repository.output)
        repository.clear_cache()
        return repository.run("render")

    yield Workload(render_cold, _build_output(repository))


def diff(installation: Installation, directory: Path, agents: int) -> Iterator[Workload]:
    """Review an edit of one prompt."""
    repository = Repository(directory, installation)
    commit_agents(repository, agents)
    base_output = shutil.copytree(repository.output, directory / "base")
    edited = min(repository.root.glob("*/agent-*.yaml"))
    edited.write_text(edited.read_text().replace("Answer with", "Answer at once with"))
    repository.run("render")

    def build_both() -> Cost:
        return run("kustomize", "build", base_output) + run("kustomize", "build", repository.output)

    yield Workload(partial(repository.run, "diff"), {"kustomize on both sides": build_both})


def _build_output(repository: Repository) -> dict[str, Timer]:
    return {"kustomize on the output": partial(run, "kustomize", "build", repository.output)}
