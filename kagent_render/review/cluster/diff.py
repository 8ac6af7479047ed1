"""Compare the projects of one Git revision with a cluster, and collect the result in a `Review`.

What a cluster has of a project depends on its target. If kagent-apply runs the agents, it has our rendered
objects, which `rendered.py` compares. If kagent 1.x's controller runs them, it has the manifests themselves,
which `manifests.py` compiles and reviews.

kagent 0.x has no comparison. Its locks copy every field as it is written, so the defaults that an API server
fills in would all look like edits.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from kagent_render.common.diagnostics.printable import printable
from kagent_render.common.diagnostics.wording import format_list
from kagent_render.common.errors import RenderError
from kagent_render.pipeline.model.options import Progress, RunOptions
from kagent_render.review.cluster.drift import CLUSTER, Drift
from kagent_render.review.cluster.manifests import compare_manifests
from kagent_render.review.cluster.rendered import compare_rendered
from kagent_render.review.locks.agent import LockedAgent
from kagent_render.review.model import Review, SideRef
from kagent_render.review.sides.loading import load_version
from kagent_render.review.sides.side import list_errors
from kagent_render.review.sides.snapshot import ProjectSnapshot
from kagent_render.revision.lock import Lock
from kagent_render.revision.targets import V0_TARGET, V1_TARGET

_MAX_NAMESPACES: Final = 10


def diff_cluster(base: str | None, context: str | None, options: RunOptions, progress: Progress) -> Review:
    """Compare the selected projects with a cluster.

    Args:
        base: A Git revision. Defaults to the working tree.
        context: The cluster's kubeconfig context. Defaults to the current one.
        options: Where to look for projects and how to compile them.
        progress: Called with a description of each step.

    Raises:
        RenderError: The revision does not exist, the projects do not say what one cluster should have, or
            the cluster cannot be read.
    """
    side = load_version(base, options, progress)
    rendered: list[ProjectSnapshot] = []
    on_kagent: list[ProjectSnapshot] = []
    for project in side.projects.values():
        if project.opened.is_rendered:
            rendered.append(project)
        elif project.compilation and project.compilation.config.target == V1_TARGET:
            on_kagent.append(project)
    # A comparison of nothing would pass, and seem to vouch for the agents.
    if not rendered and not on_kagent:
        raise RenderError(
            f"no valid project at `{side.options.path}` has a target that `--cluster` supports",
            f"select a project for `ateapi/v1` or `{V1_TARGET}` with `--path`; for `{V0_TARGET}`, run"
            " `kubectl diff` on your manifests",
        )
    _refuse_two_environments(rendered)
    _refuse_two_environments(on_kagent)

    progress("Reading the cluster")
    drift = Drift()
    if rendered:
        compare_rendered(rendered, context, drift)
    if on_kagent:
        compare_manifests(on_kagent, context, side.options, drift)
    for agent in side.agents:
        if isinstance(agent.lock, Lock) and agent.lock.target == V0_TARGET:
            drift.not_compared.add(f"{agent.address}, which is an agent of kagent 0.x")

    return Review(
        base=replace(side.ref, name=f"Git ({side.ref.name})"),
        head=_describe_scope(drift),
        agents=drift.agents,
        blocks=sorted(drift.blocks, key=lambda block: (not block.findings, block.agents)),
        unchanged=drift.unchanged,
        errors=(*list_errors(side), *drift.errors),
        uncovered=sorted(drift.not_compared),
        is_of_cluster=True,
    )


def _describe_scope(drift: Drift) -> SideRef:
    """Name the cluster's side, so that a pass does not seem to vouch for what we did not read."""
    limits = "without its Secrets and open conversations"
    if drift.namespaces:
        limits = (
            f"kagent's objects only in {format_list(sorted(drift.namespaces), _MAX_NAMESPACES)}; {limits}"
        )
    return SideRef(f"{CLUSTER} ({limits})")


def _refuse_two_environments(projects: Sequence[ProjectSnapshot]) -> None:
    """Raise `RenderError` if two projects have one agent, so that staging cannot excuse production."""
    owners: dict[object, LockedAgent] = {}
    for project in projects:
        for agent in project.agents:
            if not isinstance(agent.lock, Lock):
                continue
            # kagent-apply tells the Harnesses of an agent apart, and kagent's controller does not.
            identity = agent.ref if agent.is_served else agent.address
            other = owners.setdefault(identity, agent)
            if other.project != agent.project:
                names = f"`{other.project or '.'}` and `{agent.project}`"
                message = printable(f"the projects {names} both have the agent `{agent.name}`")
                raise RenderError(message, "select this cluster's project with `--path`")
