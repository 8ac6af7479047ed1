"""Choose the gaps that `show` and `graph` warn about.

A *gap* is something that may deploy agents but that we could not build, such as a Terraform module. `diff`
asks whether any gap has changed. A list of agents has another question: may something be missing from it? So
we leave out the files that merely mention kagent, and add the signs that a part of kagent is deployed from
another repository.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.fs import SkipReason
from kagent_render.manifests.objects import get_field
from kagent_review.inventory.gaps.remedies import EXCLUDE_IT, KAGENT_CHART
from kagent_review.inventory.inferred import CompiledObjects
from kagent_review.inventory.kinds.base import USE_THE_CLUSTER, Gap
from kagent_review.inventory.kinds.kustomize import KustomizeSource
from kagent_review.inventory.links.references import ANY, is_installation
from kagent_review.inventory.links.routes import pod_template
from kagent_review.inventory.view import RepositoryView


def list_relevant_gaps(view: RepositoryView) -> list[Gap]:
    """Return the gaps that may hide agents or abilities. Each file appears once."""
    has_controller = any(map(pod_template, filter(is_installation, view.inventory.objects)))
    # A listed chart that cannot be downloaded has a gap of its own. Listing it again would not help.
    is_chart_known = has_controller or any(
        project.config and project.config.remote_charts for project in view.projects.values()
    )
    gaps: dict[str, Gap] = {}
    # The failure of a whole build says more than one of its unreviewed parts.
    for gap in sorted(view.inventory.gaps, key=lambda gap: gap.reason is Reason.BUILD_UNSUPPORTED):
        if gap.grants and is_chart_known and get_field(gap.listing, "chart") == KAGENT_CHART:
            remedy = f"if its chart is already listed or read, {EXCLUDE_IT}; otherwise use `--cluster`"
            # Without a source, `propose_config` offers to exclude it, even if it is an ApplicationSet.
            gaps.setdefault(gap.path, replace(gap, remedy=remedy, listing=None, source=None))
        elif gap.grants and not gap.hides_no_ability:
            gaps.setdefault(gap.path, gap)
    for gap in _list_other_repositories(view):
        gaps.setdefault(gap.path, gap)
    if not has_controller:
        for gap in _list_submodules(view):
            gaps.setdefault(gap.path, gap)
    for gap in _list_plugins_without_agent(view):
        gaps[gap.path] = gap
    return [gap for gap in gaps.values() if not view.is_excluded(gap.path)]


def _list_other_repositories(view: RepositoryView) -> Iterator[Gap]:
    """Yield a gap for each deployer that may bring kagent from another repository."""
    message = "this deploys manifests that are not in this repository"
    remedy = "run the command in their repository, or use `--cluster`"
    for source in view.inventory.sources:
        if isinstance(source, KustomizeSource) and source.hides_kagent():
            yield Gap(
                source.path, Reason.BUILD_UNSUPPORTED, message, remedy, frozenset(), None, source=source
            )


def _list_submodules(view: RepositoryView) -> Iterator[Gap]:
    """Yield a gap for each submodule that we cannot read."""
    remedy = f"run the command in its repository, or use `--cluster`; if it does not, {EXCLUDE_IT}"
    for path, entry in view.inventory.unreadable.items():
        if entry.reason is SkipReason.SUBMODULE:
            yield Gap(
                path, Reason.SOURCE_UNREADABLE, "this submodule may install kagent", remedy, frozenset(), None
            )


def _list_plugins_without_agent(view: RepositoryView) -> Iterator[Gap]:
    """Yield a gap for each plugin that has no agent, unless a project compiles it."""
    graph, compiled = view.inventory.graph, CompiledObjects(view.project_documents)
    message = "this AgentPlugin extends a PlatformAgent that is not in the repository"
    for plugin in graph.find("AgentPlugin", None, ANY):
        if plugin not in compiled and not graph.find("PlatformAgent", plugin.ref.namespace, ANY):
            source = view.inventory.owners[plugin][0]
            yield Gap(
                plugin.path, Reason.SOURCE_SKIPPED, message, USE_THE_CLUSTER, frozenset(), None, source=source
            )
