"""The benchmarks and their budgets. See docs/design/performance.md."""

from __future__ import annotations

import itertools
import json
import tempfile
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from bench import (
    committed_revisions,
    git_plugins,
    instance_store,
    service_suite,
    yaml_positions,
)
from bench.abilities import dump, harden, routes, show, vendored
from bench.first_reply import fifty_cases, first_reply
from bench.forks import forks
from bench.gateway import gateway
from bench.history import history
from bench.measure import (
    PROGRAM,
    PYTHON,
    SERVICE_PROGRAM,
    Result,
    alternate,
    alternate_all,
    collector_script,
    kustomize_command,
    ratio_result,
    run,
)
from bench.questions import questions
from bench.repositories import write_repository
from bench.review import flux_review, nested_review
from bench.shared_skills import shared_skills
from bench.turns import turns
from bench.wake import wake
from bench.workspace import Repository, kustomize_gateways, make_platform_repository, make_repository
from kagent_apply.cli.main import GC_THRESHOLDS as APPLY_GC_THRESHOLDS
from kagent_render.cli.main import GC_THRESHOLDS as RENDER_GC_THRESHOLDS
from tests.api_server import ApiServer

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from bench.measure import Size


def version(_: Path, size: Size) -> Iterator[Result]:
    """Measure the startup time of both programs."""
    for name, command, thresholds in (
        ("kagent-render", [PROGRAM], RENDER_GC_THRESHOLDS),
        ("kagent-apply", SERVICE_PROGRAM, APPLY_GC_THRESHOLDS),
    ):
        ratio = alternate(
            partial(_seconds, *command, "--version"),
            partial(_seconds, PYTHON, "-c", "import click\n" + collector_script(thresholds)),
            3 * size.rounds,
        )
        yield ratio_result(f"{name} --version", ratio, 1.8, 'python -c "import click"')


def _seconds(*command: str) -> float:
    return run(*command).seconds


def check(directory: Path, size: Size) -> Iterator[Result]:
    """Measure `check` with no change and with one edited file."""
    repository = make_repository(directory, size.templates)
    repository.kagent("render")
    repository.commit()
    edits = _rotate_edits(repository)

    def check_edited() -> float:
        next(edits)
        return repository.kagent("check", status=1).seconds

    baseline = repository.time_actor_templates()
    for label, subject in {
        "nothing changed": lambda: repository.kagent("check").seconds,
        "one file changed": check_edited,
    }.items():
        ratio = alternate(subject, baseline, size.rounds)
        yield ratio_result(f"check {size.templates:,}, {label}", ratio, 0.8, "kubectl kustomize")


def hook(directory: Path, size: Size) -> Iterator[Result]:
    """Compare the pre-commit hook on an unrelated commit, in an ordinary repository and with one agent."""

    def prepare(agents: int, name: str) -> Callable[[], float]:
        repository = make_repository(directory, agents, name)
        repository.kagent("render")
        repository.commit()
        (repository.root / "notes.md").write_text("An unrelated edit.\n")
        run("git", "-C", str(repository.root), "add", "notes.md")
        return lambda: repository.kagent("render", "--staged", "--exit-code").seconds

    agents = max(size.templates // 8, 1)
    ratio = alternate(prepare(agents, "many"), prepare(1, "one"), size.rounds)
    yield ratio_result(f"hook, {agents:,} agents, unrelated commit", ratio, 1.8, "1 agent")


def _rotate_edits(repository: Repository) -> Iterator[None]:
    """Edit a different file on each iteration and revert the previous edit."""
    for path in itertools.cycle(repository.sources):
        before = path.read_text()
        path.write_text(before.replace("Answer with", "Answer at once with"))
        yield
        path.write_text(before)


def diff(directory: Path, size: Size) -> Iterator[Result]:
    """Compare `diff` with `check` after one file was edited."""
    repository = make_repository(directory, size.templates)
    repository.kagent("render")
    repository.commit()
    edits = _rotate_edits(repository)

    def compare() -> float:
        next(edits)
        return repository.diff().seconds

    def check_edited() -> float:
        next(edits)
        return repository.kagent("check", status=1).seconds

    ratio = alternate(compare, check_edited, size.rounds)
    yield ratio_result(f"diff {size.templates:,}, warm, one file changed", ratio, 3.6, "check")


def render(directory: Path, size: Size) -> Iterator[Result]:
    """Measure `render` with no cache and no existing output."""
    repository = make_repository(directory, size.templates)
    rendered = make_repository(directory, size.templates, "rendered")
    rendered.kagent("render")

    def render_cold() -> float:
        repository.clear()
        return repository.kagent("render").seconds

    ratio = alternate(render_cold, rendered.time_actor_templates(), size.rounds)
    yield ratio_result(f"render {size.templates:,}, cold", ratio, 0.8, "kubectl kustomize")


def overlay(directory: Path, size: Size) -> Iterator[Result]:
    """Compare a cold `render` through an overlay with `kustomize build` followed by a plain `render`."""
    plain = make_repository(directory, size.templates)
    patched = make_repository(directory, size.templates, "patched")
    patch = json.dumps([{"op": "replace", "path": "/spec/model", "value": "gpt-5"}])
    kustomization = {
        "resources": sorted(str(path.relative_to(patched.root)) for path in patched.root.glob("*/*.yaml")),
        "patches": [{"target": {"kind": "ModelConfig"}, "patch": patch}],
    }
    (patched.root / "kustomization.yaml").write_text(json.dumps(kustomization))

    def render_cold(repository: Repository) -> float:
        repository.clear()
        return repository.kagent("render").seconds

    ratio = alternate(
        partial(render_cold, patched),
        lambda: _seconds(*kustomize_command(), str(patched.root)) + render_cold(plain),
        size.rounds,
    )
    yield ratio_result(
        f"render {size.templates:,} through an overlay", ratio, 1.6, "kustomize build + render"
    )


def overlays(directory: Path, size: Size) -> Iterator[Result]:
    """Compare a warm `check` after an unrelated edit with building four overlays of one base."""
    root = write_repository(directory / "repository", size.templates, per_namespace=size.templates)
    repository = Repository(root, directory / "cache", size.templates)
    base = root / "team-000"
    resources = sorted(path.name for path in base.iterdir())
    (base / "kustomization.yaml").write_text(json.dumps({"resources": resources}))
    targets = [root / f"environment-{index}" for index in range(4)]
    for target in targets:
        target.mkdir()
        kustomization = {"resources": [f"../{base.name}"], "namespace": target.name}
        (target / "kustomization.yaml").write_text(json.dumps(kustomization))
    repository.kagent("render")
    edits = itertools.count()

    def check_edited() -> float:
        (root / "unrelated.yaml").write_text(f"edit: {next(edits)}\n")
        return repository.kagent("check").seconds

    ratio = alternate(
        check_edited,
        lambda: sum(_seconds(*kustomize_command(), str(target)) for target in targets),
        size.rounds,
    )
    yield ratio_result(f"check {size.templates:,} with four overlays, warm", ratio, 0.96, "kustomize build")


def plugins(directory: Path, size: Size) -> Iterator[Result]:
    """Measure PlatformAgents with ten plugins each."""
    agents = max(size.templates // 5, 1)
    repository = make_platform_repository(directory, agents, "cold")
    rendered = make_platform_repository(directory, agents, "rendered")
    rendered.kagent("render")
    kustomize = kustomize_gateways(rendered)

    def render_cold() -> float:
        repository.clear()
        return repository.kagent("render").seconds

    cold, warm = alternate_all(
        [render_cold, lambda: rendered.kagent("check").seconds], kustomize, size.rounds
    )
    yield ratio_result(f"render {agents:,} platform agents, cold", cold, 1.0, "kubectl kustomize")
    yield ratio_result(f"check {agents:,} platform agents, warm", warm, 0.95, "kubectl kustomize")


def growth(directory: Path, size: Size) -> Iterator[Result]:
    """Measure how the time and memory of `render` and `check` grow with the repository."""
    few = make_repository(directory, size.templates)
    many = make_repository(directory, size.templates * size.factor)
    for command in ("render", "check"):
        small_seconds, small_bytes = few.measure_peak(command)
        large_seconds, large_bytes = many.measure_peak(command)
        label = f"{command} {many.templates:,}"
        time = large_seconds / small_seconds / size.factor
        unit = f"{small_seconds:.2f} s for {few.templates:,}, per agent"
        yield Result(f"{label}, time", time, 1.2, unit)
        memory = large_bytes / small_bytes / size.factor
        yield Result(f"{label}, memory", memory, 1.0, f"{small_bytes / 2**20:.0f} MiB for {few.templates:,}")
        yield Result(f"{label}, memory", large_bytes / 2**30, 1.0, "1 GiB")


def yaml(_: Path, size: Size) -> Iterator[Result]:
    """Compare the YAML reader with PyYAML, with and without a position lookup."""
    documents = yaml_positions.documents(size.templates)
    seconds = yaml_positions.seconds
    baseline = partial(seconds, yaml_positions.load, documents)
    for label, read in {"": yaml_positions.read, ", with lookups": yaml_positions.locate}.items():
        ratio = alternate(partial(seconds, read, documents), baseline, size.rounds)
        name = f"YAML with positions, {size.templates:,} documents{label}"
        yield ratio_result(name, ratio, yaml_positions.BUDGET, "CSafeLoader")


def git(directory: Path, size: Size) -> Iterator[Result]:
    """Measure a `render` that fetches plugins from separate Git repositories."""
    with git_plugins.serve_plugins(directory, size.plugins) as plugins:
        ratio = alternate(plugins.render, plugins.fetch_with_git, 3 * size.rounds)
    label = f"render with {size.plugins} Git plugins, cold"
    yield ratio_result(label, ratio, git_plugins.RENDER_BUDGET, "git fetch --depth 1")


def revisions(directory: Path, size: Size) -> Iterator[Result]:
    """Measure the first load of the revision index and an incremental update."""
    repository = make_repository(directory, size.templates)
    repository.kagent("render")
    yield from _revisions("index", repository, committed_revisions.git_source(repository), directory, size)


def cluster(directory: Path, size: Size) -> Iterator[Result]:
    """Repeat `revisions` with objects in a real kube-apiserver, as `serve --cluster` reads them."""
    repository = make_repository(directory, size.templates)
    repository.kagent("render")
    with ApiServer() as server:
        source = committed_revisions.cluster_source(repository, server)
        yield from _revisions("cluster", repository, source, directory, size)


def _revisions(
    name: str, repository: Repository, source: committed_revisions.Source, directory: Path, size: Size
) -> Iterator[Result]:
    baseline = repository.time_actor_templates()
    timers = [
        committed_revisions.first_load(repository, source, directory),
        committed_revisions.poll_after_one_change(repository, source, directory),
    ]
    first, poll = alternate_all(timers, baseline, size.rounds)
    label = f"{name} of {size.templates:,} revisions"
    yield ratio_result(f"{label}, first", first, committed_revisions.FIRST_BUDGETS[name], "kubectl kustomize")
    yield ratio_result(f"{label}, one changed", poll, committed_revisions.POLL_BUDGET, "kubectl kustomize")


def store(_: Path, size: Size) -> Iterator[Result]:
    """Measure the instance store. It runs on disk, because group commit saves disk flushes."""
    with tempfile.TemporaryDirectory() as directory:
        yield from _store(Path(directory), size)


def _store(directory: Path, size: Size) -> Iterator[Result]:
    callers = instance_store.CALLERS
    ratio = alternate(
        instance_store.batched_timer(directory, size.templates),
        instance_store.unbatched_timer(directory, size.templates),
        size.rounds,
    )
    label = f"{size.templates:,} instances created by {callers} callers"
    yield ratio_result(label, ratio, instance_store.GROUP_BUDGET, "a commit for each change")


BENCHMARKS: dict[str, Callable[[Path, Size], Iterator[Result]]] = {
    "version": version,
    "check": check,
    "hook": hook,
    "diff": diff,
    "flux": flux_review,
    "nested": nested_review,
    "render": render,
    "show": show,
    "vendored": vendored,
    "routes": routes,
    "dump": dump,
    "harden": harden,
    "overlay": overlay,
    "overlays": overlays,
    "plugins": plugins,
    "growth": growth,
    "yaml": yaml,
    "git": git,
    "revisions": revisions,
    "cluster": cluster,
    "shared-skills": shared_skills,
    "store": store,
    "run": first_reply,
    "test": fifty_cases,
    "turns": turns,
    "wake": wake,
    "questions": questions,
    "fork": forks,
    "create": service_suite.create,
    "leaks": service_suite.leaks,
    "pages": service_suite.pages,
    "history": history,
    "gateway": gateway,
}
"""The benchmarks, keyed by their name on the command line."""
