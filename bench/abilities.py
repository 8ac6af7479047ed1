"""Measure how `show`, `diff` and `harden` scale with roles, routes, overlays, charts and cluster dumps."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from pathlib import Path

from bench.measure import PROGRAM, PYTHON, Result, Size, alternate, ratio_result, run
from bench.workspace import Repository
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
from tests.review.harden.charts import chart, flux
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
        f"show {size.templates:,} agents and role bindings", ratio, 1.6, "without the bindings"
    )


def _list_application(index: int) -> list[Json]:
    """Return the eight objects of one application. The first ten are tool servers."""
    name = f"team-{index % 100}/app-{index}"
    variables = [{"name": f"SETTING_{number}", "value": f"value-{number}"} for number in range(20)]
    image = {} if index < 10 else {"image": "example.com/app:1"}
    service, deployment = workload(name, f"app-{index}", env=variables, **image)
    replicas = manifest("ReplicaSet", name, "apps/v1", spec=deployment["spec"])
    pod = manifest("Pod", name, spec=deployment["spec"]["template"]["spec"])
    for owned, owner in ((replicas, deployment), (pod, replicas)):
        owned["metadata"]["ownerReferences"] = [{"kind": owner["kind"], "name": f"app-{index}"}]
    roles = grant(name, rule("get list create", "pods secrets configmaps"), account=name)
    settings = manifest("ConfigMap", name, data={entry["name"]: entry["value"] for entry in variables})
    return [service, deployment, replicas, pod, manifest("ServiceAccount", name), settings, *roles]


def dump(directory: Path, size: Size) -> Iterator[Result]:
    objects = [model(), binding("kube-system/reader", "view"), *grant("nodes", rule("list", "nodes"))]
    for index in range(size.templates):
        objects += _list_application(index)
    for index in range(10):
        objects.append(remote(f"app-{index}", f"http://app-{index}.team-{index}/mcp"))
        objects.append(agent(uses(_TOOLS, server=f"app-{index}"), name=f"agent-{index}"))
    for index, value in enumerate(objects):
        applied = {"kubectl.kubernetes.io/last-applied-configuration": json.dumps(value)}
        value["metadata"] |= {"uid": f"{index:036}", "resourceVersion": str(index), "annotations": applied}
    directory.mkdir(parents=True, exist_ok=True)
    path = directory / "dump.json"
    path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}, indent=4))
    with_input = ("sh", "-c", 'exec "$@" <"$0"', str(path))
    ratio = alternate(
        lambda: run(*with_input, PROGRAM, "show", "--no-cache", "-f", "-").cpu_seconds,
        lambda: run(*with_input, PYTHON, "-c", "import json, sys; json.load(sys.stdin)").cpu_seconds,
        size.rounds,
    )
    yield ratio_result(f"CPU of show on a dump of {len(objects):,} objects", ratio, 10, "json.load")


def harden(directory: Path, size: Size) -> Iterator[Result]:
    Files(directory).write(chart(10) | flux())
    Repository(directory, directory / "cache", 10).commit()
    # With a cache, neither command would run Helm after the first round.
    ratio = alternate(
        lambda: run(PROGRAM, "harden", "--no-cache", "--path", str(directory)).seconds,
        lambda: run(PROGRAM, "show", "--no-cache", str(directory)).seconds,
        size.rounds,
    )
    yield ratio_result("harden a chart with ten agents", ratio, 4, "show")


def _measure_cold(directory: Path, files: Json, *command: str) -> Callable[[], float]:
    """Commit files, and return a function that measures the CPU seconds of a command without a cache."""
    Files(directory).write(files)
    Repository(directory, directory / "cache", 1).commit()
    return lambda: run(PROGRAM, *command, "--no-cache", str(directory)).cpu_seconds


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
        Files(directory / name).write({"live/all.yaml": objects.replace("Help.", "Assist.")})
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
