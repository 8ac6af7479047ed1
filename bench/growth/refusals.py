"""Check that input far past a limit is refused quickly, by a process that has little memory."""

from __future__ import annotations

import shlex
import statistics
import sys
from collections.abc import Callable, Iterator
from functools import partial
from itertools import chain
from pathlib import Path
from typing import Any

from bench.growth.results import Result, Size
from bench.installation import CURRENT
from bench.measure import Cost, run
from tests.git_repositories import git
from tests.local.cli import stdio_server
from tests.render.repository import AGENTS, OLD_AGENTS, PROMPTS, Repository, config

LIMIT_SECONDS = 2.0

_CAP_MEMORY = ("prlimit", f"--as={1 << 30}")
_ROUNDS = 3
_Input = tuple[str, str, dict[str, Any], str]
"""The description and target of a project, the files to write into it, and why `render` must refuse it."""
_SENTENCE = "Sortiere die Päckchen nach Gewicht, und antworte. "
_REPETITIONS = 490_000
_PROMPT = "      systemPromptFrom:\n        name: prompts\n        key: prompt.md\n"
_SERVER = """\
---
apiVersion: api.kagent.dev/v1alpha3
kind: RemoteMCPServer
metadata: {name: cluster}
spec: {description: The cluster's tools., url: "https://mcp.example.com/mcp"}
"""
_TOOL = "      - mcp: {server: {kind: RemoteMCPServer, name: cluster}}\n"
_SKILLS = "skills: [{name: triage, source: {path: triage}}]\n"
_SERVERS = {
    "20,000 tools": "20000",
    "20,000 tools in a page of 10 MB": "20000 30000 450",
    "20,000 tools in a page of 20 MB": "20000 30000 1000",
    "20,000 tools in pages of 50": "20000 50 450",
    "20,000 tools in pages of 10": "20000 10 450",
}
"""The arguments of `stdio_server` for each server."""
_SUB_AGENT = "tools: [{{subAgent: {{name: next, description: Helps., templateRef: {{name: t{number}}}}}}}]"
_TEMPLATE = """\
---
apiVersion: api.kagent.dev/v1alpha3
kind: AgentTemplate
metadata: {{name: t{number}}}
spec: {{modelConfig: {{name: model}}, systemPrompt: Help., {tools}}}
"""


def refusals(directory: Path, _size: Size) -> Iterator[Result]:
    """Time one refusal of each kind. The figure is in CPU seconds."""
    for number, (name, target, files, reason) in enumerate(chain(_list_inputs(), _list_layouts())):
        repository = _commit_project(directory / str(number), target)
        repository.write(files)
        for command in ("render", "diff"):
            words = (*_CAP_MEMORY, CURRENT.kagent_render, command, "--offline", "--no-cache")
            refuse = partial(run, *words, status=1, error=reason, directory=repository.path)
            yield _time(f"{name} in `{command}`", refuse)

    repository = _commit_project(directory / "tools", "ateapi/v1")
    repository.write({"agents.yaml": _add(f"tools:\n{_TOOL}") + _SERVER})
    for name, arguments in _SERVERS.items():
        server = f"--mcp=cluster={shlex.join([sys.executable, stdio_server.__file__])} {arguments}"
        pin = (*_CAP_MEMORY, CURRENT.kagent_apply, "tools", "pin", server)
        refuse = partial(run, *pin, status=2, error="exceeds a limit", directory=repository.path)
        yield _time(f"a server with {name}", refuse)


def _commit_project(directory: Path, target: str) -> Repository:
    """Create a repository with one valid agent, with which `diff` can compare the refused version."""
    directory.mkdir()
    git(directory, "init", "--quiet")
    repository = Repository(directory)
    manifests = OLD_AGENTS if target == "kagent/v0" else AGENTS
    repository.write({"kagent-render.yaml": config(target=target), "agents.yaml": manifests})
    repository.render()
    repository.commit()
    return repository


def _list_inputs() -> Iterator[_Input]:
    """Yield one input that is far past each limit."""
    text = _SENTENCE * _REPETITIONS
    for name, target, manifests in (
        ("a prompt", "ateapi/v1", AGENTS.replace(_PROMPT, f"      systemPrompt: {text}\n")),
        ("a ConfigMap", "ateapi/v1", AGENTS.replace("Help.", f'"{text}"')),
        ("a kagent 0.x prompt", "kagent/v0", OLD_AGENTS.replace("Help.", text)),
        ("a description", "kagent/v1", _add(f"description: {text}\n")),
    ):
        yield f"{name} of 25 MB", target, {"agents.yaml": manifests}, "RevisionTooLarge"
    tools = {"agents.yaml": _add(f"tools:\n{_TOOL * 20_000}") + _SERVER}
    yield "20,000 entries in `tools`", "ateapi/v1", tools, "InvalidSpec"
    yield "20,000 entries in `tools` under kustomize", "ateapi/v1", tools | _kustomize(), "InvalidSpec"
    skill = {
        "agents.yaml": _add(_SKILLS),
        "triage/SKILL.md": "---\nname: triage\ndescription: Sorts parcels.\n---\nSort.\n",
        "triage/model.bin": "\0" * (33 << 20),
    }
    yield "a skill of 33 MiB", "ateapi/v1", skill, "ArtifactTooLarge"
    agents = _add(_SUB_AGENT.format(number=1) + "\n")
    for number in range(1, 1500):
        agents += _TEMPLATE.format(number=number, tools=_SUB_AGENT.format(number=number + 1))
    agents += _TEMPLATE.format(number=1500, tools="")
    yield "a chain of 1,500 sub-agents", "ateapi/v1", {"agents.yaml": agents}, "TreeTooLarge"


def _list_layouts() -> Iterator[_Input]:
    """Yield the other ways in which a repository can give an agent a prompt of 25 MB."""
    lines = f"  {_SENTENCE}\n" * _REPETITIONS
    alone = {"agents.yaml": AGENTS.replace(PROMPTS, "")}
    quoted = PROMPTS.replace("Help.", f'"{_SENTENCE * _REPETITIONS} Bitte!"')
    deployment = "---\napiVersion: apps/v1\nkind: Deployment\nmetadata: {name: shop}\n"
    generator = {"name": "prompts", "files": ["prompt.md"]}
    chart = {
        "kagent-render.yaml": config(entrypoints=[{"helm": {"chart": "chart"}}]),
        "agents.yaml": None,
        "chart/Chart.yaml": {"apiVersion": "v2", "name": "shop", "version": "1.0.0"},
        "chart/templates/agents.yaml": AGENTS.replace("Help.", "{{ quote .Values.prompt }} "),
        "chart/values.yaml": f"prompt: |\n{lines}",
    }
    layouts: dict[str, dict[str, Any]] = {
        "a ConfigMap beside a Deployment": alone | {"shop.yaml": quoted + deployment},
        "a generated ConfigMap": alone | {"prompt.md": lines} | _kustomize(configMapGenerator=[generator]),
        "a patch": {"patch.yaml": quoted} | _kustomize(patches=[{"path": "patch.yaml"}]),
        "Helm values": chart,
    }
    for name, files in layouts.items():
        yield f"25 MB in {name}", "ateapi/v1", files, "RevisionTooLarge"


def _kustomize(**fields: Any) -> dict[str, Any]:
    """Return a kustomization whose result only kustomize can tell."""
    return {"kustomization.yaml": {"resources": ["agents.yaml"], "namespace": "shop", **fields}}


def _add(field: str) -> str:
    """Return the manifests of one agent, with another field in its template."""
    return AGENTS.replace(_PROMPT, f"{_PROMPT}      {field}")


def _time(name: str, refuse: Callable[[], Cost]) -> Result:
    seconds = statistics.median(refuse().cpu_seconds for _ in range(_ROUNDS))
    return Result(f"refusing {name}", seconds, LIMIT_SECONDS, "CPU seconds, within 1 GiB")
