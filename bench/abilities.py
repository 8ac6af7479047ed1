"""Measure what role bindings add to the time of `show`."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from bench.measure import Result, Size, alternate, ratio_result
from bench.workspace import Repository
from tests.access.objects import agent, binding, manifest, model, remote, to_yaml, uses, workload

_SERVERS = 50
_TOOLS = "k8s_get_resources k8s_get_events k8s_apply_manifest k8s_delete_resource"


def _write(directory: Path, agents: int, *, has_bindings: bool) -> Repository:
    """Write agents that share 50 tool servers. Each binding gives a server a role in one more namespace."""
    files = {"model": [model()]}
    for name in (f"tools-{index}" for index in range(_SERVERS)):
        account = manifest("ServiceAccount", f"ops/{name}")
        files[name] = [remote(name, f"http://{name}.ops/mcp"), account, *workload(f"ops/{name}", name)]
    for index in range(agents):
        server = f"tools-{index % _SERVERS}"
        files[f"agent-{index}"] = [agent(uses(_TOOLS, server=server), name=f"agent-{index}")]
        if has_bindings:
            files[server].append(
                binding(f"team-{index}/tools", ("view", "edit", "admin")[index % 3], f"ops/{server}")
            )
    repository = Repository(directory / "repository", directory / "cache", agents)
    repository.root.mkdir(parents=True)
    for name, objects in files.items():
        (repository.root / f"{name}.yaml").write_text(to_yaml(objects))
    repository.commit()
    return repository


def show(directory: Path, size: Size) -> Iterator[Result]:
    bound = _write(directory / "bound", size.templates, has_bindings=True)
    unbound = _write(directory / "unbound", size.templates, has_bindings=False)
    ratio = alternate(
        lambda: bound.kagent("show").seconds, lambda: unbound.kagent("show").seconds, size.rounds
    )
    yield ratio_result(
        f"show {size.templates:,} agents and role bindings", ratio, 1.3, "without the bindings"
    )
