"""Apply a fleet of agents to a real API server, and measure two replicas that follow it.

The API server, its RBAC, PostgreSQL and the replicas are real. Substrate is the tests' fake. Each namespace
has 20 agents and its own worker pool. `python -m bench.fleet_sync` has Argo CD apply the same fleet.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import yaml

from bench.growth.results import Result, Size
from bench.measure import read_peak_memory
from kagent_apply import Client
from tests import postgresql
from tests.api_server import ApiServer
from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.cli.real_server import running
from tests.apply.controller.cluster import Cluster, Object
from tests.apply.e2e.actors import substrate
from tests.apply.shipped import ShippedSettings
from tests.cluster.definitions import shipped_crds
from tests.fleets import publish_fleet, write_fleet_team
from tests.links import Link
from tests.support import REPOSITORY

AGENTS_PER_NAMESPACE = 20
BOOT_SECONDS = 1

_CONFIG = "{apiVersion: render.kagent.dev/v1alpha1, kind: RenderConfig, spec: {target: ateapi/v1}}\n"
_GROUP = "/apis/render.kagent.dev/v1alpha1"
_SAMPLES = 3
_GIVE_UP_SECONDS = 1800


@dataclass(frozen=True, slots=True)
class Replica:
    """A running server, and the link through which it reaches the API server."""

    client: Client
    pid: int
    link: Link


def fleet(directory: Path, size: Size) -> Iterator[Result]:
    """Measure idle traffic, edits, and removals during an image bump of every Harness."""
    first, bumped, edited = (
        render_fleet(directory / "repository", size.templates, image) for image in (1, 2, 3)
    )
    with ExitStack() as stack:
        cluster = open_cluster(first, stack)
        server = cluster.server
        replicas = start_replicas(directory, server, stack)
        seconds = wait_until_ready(server, replicas, first)

        before = [replica.link.received for replica in replicas]
        time.sleep(60)
        received = max(
            replica.link.received - bytes_before
            for replica, bytes_before in zip(replicas, before, strict=True)
        )
        details = f"1 MB; all were Ready {seconds:.0f} s after the start"
        yield Result(f"received in an idle minute, {len(first)} agents", received / 1e6, 0.2, details)

        slowest = max(_time_edit(cluster, replicas, agent) for agent in edited[:_SAMPLES])
        yield Result("slowest edit until served, without its boot", slowest - BOOT_SECONDS, 3, "1 s")

        removed, kept = bumped[:_SAMPLES], bumped[_SAMPLES:]
        started, removals = time.monotonic(), []
        with ThreadPoolExecutor(1) as sync:
            batches = [sync.submit(_apply, cluster, kept[start::_SAMPLES]) for start in range(_SAMPLES)]
            for batch, agent in zip(batches, removed, strict=True):
                batch.result()
                removals.append(_time_removal(server, replicas, agent[-1]))
        yield Result("slowest removal during an image bump", max(removals), 5, "1 s")
        wait_until_ready(server, replicas, kept)
        peak = max(read_peak_memory(replica.pid) for replica in replicas) / 2**20
        details = f"1 MiB; the bump took {time.monotonic() - started:.0f} s"
        yield Result("peak memory of a replica, after that bump", peak, 350, details)


def render_fleet(repository: Path, agents: int, image_version: int) -> list[list[Object]]:
    """Render and commit the fleet. Return the objects of each agent, with its lock last."""
    repository.mkdir(exist_ok=True)
    (repository / "kagent-render.yaml").write_text(_CONFIG)
    names = [f"agent-{number}" for number in range(AGENTS_PER_NAMESPACE)]
    for number in range(max(1, agents // AGENTS_PER_NAMESPACE)):
        write_fleet_team(repository, f"team-{number}", names, image_version)
    publish_fleet(repository)
    rendered = []
    for lock in sorted(repository.glob("rendered/*/*/*/revision.lock.yaml")):
        paths = [*lock.parent.glob("actortemplates/*.yaml"), lock]
        rendered.append([yaml.load(path.read_text(), yaml.CSafeLoader) for path in paths])
    return rendered


def open_cluster(agents: Iterable[list[Object]], stack: ExitStack) -> Cluster:
    """Start an API server, and apply our CRDs and the objects of some agents."""
    server = stack.enter_context(ApiServer())
    for definition in shipped_crds():
        server.define(definition)
    cluster = Cluster(server, server.kubeconfig)
    _apply(cluster, agents)
    return cluster


def start_replicas(
    directory: Path, server: ApiServer, stack: ExitStack, count: int = 2, boot_seconds: float = BOOT_SECONDS
) -> list[Replica]:
    """Start replicas with the shipped settings and RBAC, and their PostgreSQL and fake Substrate."""
    server.kubectl("create", "serviceaccount", "kagent-apply", "--namespace=kagent")
    server.kubectl("apply", f"--filename={REPOSITORY}/kustomize/apply/cluster/access.yaml")
    token = server.kubectl("create", "token", "kagent-apply", "--namespace=kagent").out.strip()

    def boot(_template: object) -> str:
        time.sleep(boot_seconds)
        return ""

    control = V1Control()
    control.boot, control.max_page_size = boot, 100
    address = stack.enter_context(substrate(control))
    shipped = ShippedSettings(directory)
    flags = (
        *shipped.flags,
        "--cluster",
        f"--store={stack.enter_context(postgresql.running()).fresh_database()}",
        f"--substrate={address}",
        f"--substrate-router={address.removeprefix('dns:///')}",
        "--substrate-plaintext",
    )
    replicas = []
    for number in range(count):
        name = f"replica-{number}"
        link, kubeconfig = stack.enter_context(Link(server.port)), server.write_kubeconfig(name, token)
        kubeconfig.write_text(kubeconfig.read_text().replace(f":{server.port}", f":{link.port}"))
        started = stack.enter_context(running(directory / name, *flags, f"--kubeconfig={kubeconfig}"))
        client = stack.enter_context(shipped.client(started.address, timeout=_GIVE_UP_SECONDS))
        replicas.append(Replica(client, started.process.pid, link))
    return replicas


def time_until(condition: Callable[[], bool], interval: float) -> float:
    """Check `condition` every `interval` seconds, and return the seconds until it held."""
    started = time.monotonic()
    while not condition():
        if time.monotonic() - started > _GIVE_UP_SECONDS:
            raise RuntimeError("the fleet did not reach the expected state")
        time.sleep(interval)
    return time.monotonic() - started


def _apply(cluster: Cluster, agents: Iterable[list[Object]]) -> None:
    for objects in agents:
        cluster.apply(objects)


def _read_served(replica: Replica, namespace: str = "") -> dict[tuple[str, str], str]:
    pairs = replica.client.list_revisions(namespace).pairs
    return {(pair.namespace, f"{pair.agent_template}-{pair.harness}"): pair.serving for pair in pairs}


def _name(lock: Object) -> tuple[str, str]:
    return lock["metadata"]["namespace"], lock["metadata"]["name"]


def _serve(replicas: Sequence[Replica], name: tuple[str, str], revision: str | None) -> bool:
    return all(_read_served(replica, name[0]).get(name) == revision for replica in replicas)


def wait_until_ready(server: ApiServer, replicas: Sequence[Replica], agents: Sequence[list[Object]]) -> float:
    """Return the seconds until every replica serves exactly these agents, and their statuses say so."""
    wanted = {_name(objects[-1]): objects[-1]["spec"]["revision"] for objects in agents}

    def is_ready() -> bool:
        if any(_read_served(replica) != wanted for replica in replicas):
            return False
        locks = server.request("GET", f"{_GROUP}/preparedrevisions").value["items"]
        return {_name(lock): lock["status"].get("servingRevision") for lock in locks} == wanted

    return time_until(is_ready, 5)


def _time_edit(cluster: Cluster, replicas: Sequence[Replica], objects: list[Object]) -> float:
    cluster.apply(objects)
    return time_until(partial(_serve, replicas, _name(objects[-1]), objects[-1]["spec"]["revision"]), 0.1)


def _time_removal(server: ApiServer, replicas: Sequence[Replica], lock: Object) -> float:
    namespace, name = _name(lock)
    server.request("DELETE", f"{_GROUP}/namespaces/{namespace}/preparedrevisions/{name}")
    return time_until(partial(_serve, replicas, (namespace, name), None), 0.1)
