"""Measure the memory of `serve --cluster` when many agents share their skills. Needs Linux."""

from __future__ import annotations

import random
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from bench.growth.results import Result, Size
from bench.measure import read_peak_memory
from tests.api_server import ApiServer
from tests.apply.controller.cluster import Cluster, Object
from tests.apply.shipped import ShippedSettings
from tests.cluster.definitions import shipped_crd
from tests.publishing import Shop, skill_text, source

LIMIT = 1.6

_SKILL_KIB = (10, 20, 30, 50, 50, 80, 150, 250, 450, 750)
"""The sizes of the ten skills. Like a heavy draw of published ones, they total 1.8 MiB."""

_TOUCHED_COPIES = 25
"""How many skills change while the server runs."""

_LOADED = "loaded the applied revisions"


def shared_skills(directory: Path, size: Size) -> Iterator[Result]:
    """Compare the peaks with 100 agents and with 10, on a real kube-apiserver."""
    few, many = size.factor, size.factor**2
    agents = _render_agents(directory, many)
    peaks: list[float] = []
    with ApiServer() as server:
        cluster = Cluster(server, server.kubeconfig)
        for kind in ("PreparedRevision", "PreparedActorTemplate", "PreparedSkill"):
            server.define(shipped_crd(kind))
        for added in (agents[:few], agents[few:]):
            skills = []
            for agent in added:
                objects = _read_objects(agent)
                cluster.apply(objects)
                skills += [value for value in objects if value["kind"] == "PreparedSkill"]
                del skills[_TOUCHED_COPIES:]
            peaks.append(_measure_peak(cluster, skills, directory / f"server-{len(peaks)}"))
    label = f"peak memory of serve --cluster, {many} agents that share ten skills"
    yield Result(label, peaks[1] / peaks[0], LIMIT, f"{few} agents, {peaks[0] // 2**20} MiB")


def _render_agents(directory: Path, count: int) -> list[Path]:
    """Render agents that all have the same skills, and return their output directories."""
    dice, files = random.Random(0), {}
    for number, kibibytes in enumerate(_SKILL_KIB):
        # One emoji makes Python store four bytes for each character of the file.
        lines = (
            f"🍞 {dice.randbytes(12).hex()} means: fold it, turn it and wait.\n"
            for _ in range(16 * kibibytes)
        )
        files[f"skill-{number}/SKILL.md"] = skill_text(f"skill-{number}")
        files[f"skill-{number}/notes.md"] = "".join(lines)
    with pytest.MonkeyPatch.context() as environment:
        shop = Shop.create(directory, environment)
        commit, names = shop.publish(files), [f"skill-{number}" for number in range(len(_SKILL_KIB))]
        shop.write(skills=[{"name": name, "source": source(commit, name)} for name in names])
        manifests = yaml.safe_load_all((shop.root / "clerk.yaml").read_text())
        agent = next(manifest for manifest in manifests if manifest["kind"] == "Agent")
        for number in range(1, count):
            agent["metadata"]["name"] = f"clerk-{number}"
            (shop.root / f"clerk-{number}.yaml").write_text(yaml.safe_dump(agent))
        shop.render()
    return [lock.parent for lock in sorted(shop.root.glob("rendered/**/revision.lock.yaml"))]


def _read_objects(directory: Path) -> list[Object]:
    objects: list[Object] = []
    for path in directory.rglob("*.yaml"):
        if path.name != "kustomization.yaml":
            objects += yaml.load_all(path.read_bytes(), yaml.CSafeLoader)
    return objects


def _measure_peak(cluster: Cluster, skills: list[Object], directory: Path) -> int:
    """Return the server's peak memory in bytes, after it has started and then seen `skills` change."""
    flags = ("--cluster", f"--kubeconfig={cluster.kubeconfig}", "--cluster-writes=nothing", "--poll=3600")
    with ShippedSettings(directory).serve("--echo", *flags) as server:
        server.until("ready on")
        loads = server.log_text.count(_LOADED)
        for skill in skills:
            skill["metadata"].setdefault("labels", {})["touched"] = "yes"
        cluster.apply(skills)
        server.process.send_signal(signal.SIGHUP)
        server.until(_LOADED, loads + 1)
        return read_peak_memory(server.process.pid)
