"""Measure how `show` and `diff` scale with role bindings, routes and overlays."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path

from bench.growth.results import Result, Size, alternate, ratio_result
from bench.repository import Repository
from tests.review.access.objects import (
    Json,
    agent,
    binding,
    grant,
    manifest,
    model,
    remote,
    rule,
    server,
    to_yaml,
    uses,
    workload,
)
from tests.review.inventory.repository import Repository as Files
from tests.review.inventory.repository import application

_SERVERS = 50
_TOOLS = "k8s_get_resources k8s_get_events k8s_apply_manifest k8s_delete_resource"


def _write(directory: Path, agents: int, *, has_bindings: bool) -> Repository:
    """Write agents that share 50 tool servers. Each binding gives a server a role in one more namespace."""
    files = {"model": [model()]}
    for name in (f"tools-{index}" for index in range(_SERVERS)):
        account = manifest("ServiceAccount", f"ops/{name}")
        files[name] = [remote(name, f"http://{name}.ops/mcp"), account, *workload(f"ops/{name}", name)]
    for index in range(agents):
        name = f"tools-{index % _SERVERS}"
        files[f"agent-{index}"] = [agent(uses(_TOOLS, server=name), name=f"agent-{index}")]
        if has_bindings:
            files[name].append(
                binding(f"team-{index}/tools", ("view", "edit", "admin")[index % 3], f"ops/{name}")
            )
    repository = Repository(directory)
    repository.write({f"{name}.yaml": to_yaml(objects) for name, objects in files.items()})
    repository.commit()
    return repository


def bindings(directory: Path, size: Size) -> Iterator[Result]:
    bound = _write(directory / "bound", size.templates, has_bindings=True)
    unbound = _write(directory / "unbound", size.templates, has_bindings=False)
    ratio = alternate(
        lambda: bound.run("show", "--offline").seconds,
        lambda: unbound.run("show", "--offline").seconds,
        size.rounds,
    )
    yield ratio_result(
        f"show {size.templates:,} agents and role bindings", ratio, 1.6, "without the bindings"
    )


def _measure_cold(directory: Path, files: Json, command: str) -> Callable[[], float]:
    """Commit files, and return a function that measures the CPU seconds of a command without a cache."""
    repository = Repository(directory)
    Files(repository.root).write(files)
    repository.commit()
    return lambda: repository.run(command, "--no-cache").cpu_seconds


def vendored(directory: Path, size: Size) -> Iterator[Result]:
    objects = to_yaml([agent(uses(_TOOLS)), model(), *server(), binding("reader", "view")])
    own: Json = {"application.yaml": application("live"), "live/all.yaml": objects}
    overlays: Json = {}
    for index in range(count := max(size.templates // 10, 1)):
        roles = grant(f"operator-{index}", rule("get list", "pods"), account=f"ops/operator-{index}")
        overlays[f"vendor/{index}/roles.yaml"] = to_yaml(roles)
        overlays[f"vendor/{index}/kustomization.yaml"] = {"namespace": "ops", "resources": ["roles.yaml"]}
    sides = [
        _measure_cold(directory / name, own | more, "diff") for name, more in (("a", overlays), ("b", {}))
    ]
    for name in "ab":
        Repository(directory / name).write({"live/all.yaml": objects.replace("Help.", "Assist.")})
    ratio = alternate(sides[0], sides[1], size.rounds)
    yield ratio_result(f"CPU of a cold diff with {count} vendored overlays", ratio, 1.5, "without them")


def routes(directory: Path, size: Size) -> Iterator[Result]:
    def prepare(count: int) -> Callable[[], float]:
        names = [f"tools-{index}" for index in range(count)]
        objects = [model()]
        for index in range(0, count, 10):
            objects.append(
                agent(*(uses("find", server=name) for name in names[index : index + 10]), name=f"a{index}")
            )
        for name in names:
            spec = {"hostnames": [f"{name}.example.com"], "rules": [{"backendRefs": [{"name": name}]}]}
            objects.append(manifest("HTTPRoute", f"ops/{name}", "gateway.networking.k8s.io/v1", spec=spec))
            objects.append(remote(name, f"https://{name}.example.com/mcp"))
        return _measure_cold(directory / str(count), {"all.yaml": to_yaml(objects)}, "show")

    ratio = alternate(prepare(size.templates), prepare(max(size.templates // 10, 1)), size.rounds)
    yield ratio_result(
        f"CPU of show with {size.templates:,} routes and server URLs", ratio, 10, "a tenth of them"
    )
