"""Generate repositories of any size, and run kagent-render on them."""

from __future__ import annotations

import json
import shutil
from dataclasses import dataclass
from pathlib import Path

from bench.installation import CURRENT, Installation
from bench.measure import Cost, measure_peak, run
from tests.git_repositories import commit_all, stage_files

FIRST_AGENT = ("team-000", "python-runtime", "agent-00000")
"""The namespace, Harness and name of an agent that every generated repository has."""

RENDER_HOOK = ("render", "--staged", "--exit-code")
RISK_HOOK = ("diff", "--staged", "--fail-on", "risk")

_AGENTS_PER_NAMESPACE = 250
_SKILLS = 10
_SKILLS_PER_AGENT = 3

_CONFIG = """\
apiVersion: render.kagent.dev/v1alpha1
kind: RenderConfig
spec:
  target: ateapi/v1
"""

_HARNESS = """\
apiVersion: api.kagent.dev/v1alpha3
kind: Harness
metadata: {{namespace: {namespace}, name: python-runtime}}
spec:
  kagent: {{}}
  workload:
    image: registry.example.com/agent-runtime@sha256:{zeros}
  substrate:
    workerPoolRef: {{name: shared-pool}}
    snapshotPolicy: {{location: "s3://agent-snapshots/bench"}}
---
apiVersion: api.kagent.dev/v1alpha3
kind: ModelConfig
metadata: {{namespace: {namespace}, name: default-model}}
spec: {{provider: OpenAI, model: gpt-6-luna, apiKeySecret: model-credentials, apiKeySecretKey: token}}
"""

_AGENT = """\
# Owned by the operations team; see the handbook before you change it.
apiVersion: api.kagent.dev/v1alpha3
kind: Agent
metadata:
  namespace: {namespace}
  name: agent-{number:05}
  labels:
    example.com/purpose: incident
spec:
  harnessRef:
    name: python-runtime
  template:
    inline:
      description: Investigates the part {number} of an incident.
      modelConfig:
        name: default-model
      systemPrompt: |
        You look into part {number} of an incident.
        Read the evidence that you are given before you conclude anything from it.
        Say what you know, what you do not know, and what would settle it.
        Never touch a system that you were not asked about.
        Answer with a finding, its evidence, and how sure you are of it.
"""

_OVERLAY = """\
namespace: NAME
resources: [deployment.yaml, settings.yaml]
patches:
- target: {kind: Deployment}
  patch: '[{op: add, path: /spec/replicas, value: 2}]'
"""

_DEPLOYMENT = """\
apiVersion: apps/v1
kind: Deployment
metadata: {name: NAME}
spec:
  template:
    spec:
      containers:
      - {name: main, image: "registry.example.com/NAME:1"}
"""

_APPLICATION_SET = """\
apiVersion: argoproj.io/v1alpha1
kind: ApplicationSet
metadata: {name: NAME, namespace: argocd}
spec:
  generators:
  - clusters: {values: {root: components/NAME, stage: stage-0}}
  template:
    metadata: {name: NAME}
    spec:
      source: {repoURL: "https://git.example.com/fleet.git", path: "{{values.root}}/{{values.stage}}"}
"""

_SKILL = """\
---
name: {name}
description: How to investigate one kind of failure.
---
"""
_SKILL_STEP = "{step}. Read the events of the workload first, then its logs, and note what changed.\n"
_SKILL_STEPS = 50
"""Gives a skill of about 4 KB."""


@dataclass(frozen=True, slots=True)
class Repository:
    """A repository in `directory/repository`, with a private cache beside it."""

    directory: Path
    installation: Installation = CURRENT

    @property
    def root(self) -> Path:
        return self.directory / "repository"

    @property
    def output(self) -> Path:
        return self.root / "rendered"

    @property
    def _environment(self) -> dict[str, str]:
        return {"XDG_CACHE_HOME": str(self.directory / "cache")}

    def write(self, files: dict[str, str]) -> None:
        for path, text in files.items():
            (self.root / path).parent.mkdir(parents=True, exist_ok=True)
            (self.root / path).write_text(text)

    def run(self, *arguments: str) -> Cost:
        """Run kagent-render in the repository."""
        program = self.installation.kagent_render
        return run(program, *arguments, environment=self._environment, directory=self.root)

    def measure_peak(self, command: str) -> tuple[float, int]:
        """Return the seconds and the peak memory in bytes of a kagent-render command."""
        program = self.installation.kagent_render
        return measure_peak(program, command, "--offline", self.root, environment=self._environment)

    def commit(self) -> None:
        commit_all(self.root)

    def clear_cache(self) -> None:
        shutil.rmtree(self.directory / "cache", ignore_errors=True)


def write_agents(
    repository: Repository, count: int, *, with_skills: bool = False, project: str = "."
) -> None:
    """Write kagent 1.0 Agents, one file each. With skills, each uses three of the repository's ten."""
    files = {f"{project}/kagent-render.yaml": _CONFIG}
    for number in range(count):
        namespace = f"team-{number // _AGENTS_PER_NAMESPACE:03}"
        files[f"{project}/{namespace}/runtime.yaml"] = _HARNESS.format(namespace=namespace, zeros="0" * 64)
        manifest = _AGENT.format(namespace=namespace, number=number)
        if with_skills:
            names = [f"skill-{(number + offset) % _SKILLS}" for offset in range(_SKILLS_PER_AGENT)]
            manifest += f"      skills: {json.dumps([_refer_to_skill(name) for name in names])}\n"
            for name in names:
                steps = "".join(_SKILL_STEP.format(step=step) for step in range(_SKILL_STEPS))
                files[f"skills/{name}/SKILL.md"] = _SKILL.format(name=name) + steps
        files[f"{project}/{namespace}/agent-{number:05}.yaml"] = manifest
    repository.write(files)


def _refer_to_skill(name: str) -> dict[str, object]:
    return {"name": name, "source": {"path": f"skills/{name}"}}


def commit_agents(repository: Repository, count: int, *, with_skills: bool = False) -> None:
    """Write agents as `write_agents` does, and commit them with their output."""
    write_agents(repository, count, with_skills=with_skills)
    repository.commit()
    repository.run("render", "--offline")
    repository.commit()


def commit_large_repository(repository: Repository, applications: int, deployers: int, project: str) -> None:
    """Commit 20 agents in the directory `project` among other software, and stage an edit of that software.

    Each of the `applications` is a kustomization, and each of the `deployers` is an ApplicationSet.
    """
    write_agents(repository, 20, project=project)
    files = {
        f"argocd/app-{number}.yaml": _APPLICATION_SET.replace("NAME", f"app-{number}")
        for number in range(deployers)
    }
    for number in range(applications):
        directory, name = f"components/app-{number // 4}/stage-{number % 4}", f"app-{number}"
        files[f"{directory}/kustomization.yaml"] = _OVERLAY.replace("NAME", name)
        files[f"{directory}/deployment.yaml"] = _DEPLOYMENT.replace("NAME", name)
        files[f"{directory}/settings.yaml"] = f"apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: {name}}}\n"
    repository.write(files)
    repository.commit()
    repository.run("render", "--offline")
    repository.commit()
    stage_files(
        repository.root,
        {"components/app-0/stage-0/deployment.yaml": _DEPLOYMENT.replace("NAME", "web").encode()},
    )
