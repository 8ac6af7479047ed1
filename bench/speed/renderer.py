"""Time the commands of kagent-render. Their peer is kustomize, which only reads what they write."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from bench.installation import Installation
from bench.measure import Cost, run
from bench.repository import Repository, commit_agents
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
        partial(repository.run, "render", "--staged", "--exit-code"),
        {**_build_output(repository), "importing our libraries": imports},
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
