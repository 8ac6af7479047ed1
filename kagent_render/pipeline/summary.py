"""Summarize a checked project for controllers that publish status or garbage-collect ActorTemplates."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from kagent_render.common.diagnostics.model import PairRef
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.fs import OutputEntryKind
from kagent_render.compiler.adapters import get_adapter
from kagent_render.compiler.capabilities import CAPABILITY_TYPES, COUNT, FLAG, CapabilityRecord, choose_record
from kagent_render.compiler.lock.io import read_lock
from kagent_render.compiler.lock.model import Lock
from kagent_render.compiler.output.layout import FileRole, classify_path
from kagent_render.compiler.settings import effective_image, effective_worker_pool
from kagent_render.compiler.targets import ate_v1alpha1, ateapi_v1
from kagent_render.manifests.hub import Harness
from kagent_render.pipeline.check import RootRun
from kagent_render.pipeline.results import RootReport
from kagent_render.pipeline.roots import GitOutputReader

_MAX_LOCK_BYTES: Final = 64 * 1024 * 1024
_MAX_LIST_ITEMS: Final = 16

STATUS_CAPABILITIES: Final = (
    "nativeAgentTools",
    "maxNativeAgentDepth",
    "dedicatedAgentTools",
    "mcpInjection",
    "streaming",
    "interruption",
    "inputRequired",
    "approvals",
    "inputModalities",
    "outputModalities",
    "resume",
    "checkpoint",
)
"""The capabilities that have a field in the Harness status."""


@dataclass(frozen=True, slots=True)
class HarnessSummary:
    """The status of a Harness. `error` is the reason code and message of its first error, if any.

    `pool_labels` are the labels that its WorkerPool must have. The pool is expected in `pool_namespace`.
    """

    namespace: str
    name: str
    capabilities: Mapping[str, Any]
    pool_namespace: str
    pool_labels: Mapping[str, str]
    error: tuple[str, str] | None = None


@dataclass(slots=True)
class ProjectSummary:
    """The result of `CheckResult.summarize`.

    Attributes:
        harnesses: The status of each valid Harness. kagent 1.0 Harnesses have no status.
        agent_images: The runtime image of each pair that a kagent 1.0 Agent declares, or "" if it has none.
        spec_digests: The spec digest of each object that has a status, by kind, namespace and name.
            Invalid objects have an empty digest.
        actor_templates: The ActorTemplates named by locks and manifests, by namespace.
        rendered_pairs: The pairs that have a lock or a manifest in the output directory.
        problems: Reasons why the summary may be incomplete. Garbage collection is unsafe if there are any.
    """

    harnesses: list[HarnessSummary] = field(default_factory=list)
    spec_digests: dict[tuple[str, str, str], str] = field(default_factory=dict)
    actor_templates: defaultdict[str, set[str]] = field(default_factory=lambda: defaultdict(set))
    rendered_pairs: set[PairRef] = field(default_factory=set)
    problems: list[str] = field(default_factory=list)
    agent_images: dict[PairRef, str] = field(default_factory=dict)


def summarize_root(report: RootReport) -> ProjectSummary:
    """Summarize the result of checking one project."""
    location, run = report.root.repo_path or ".", report.run
    if run is None:
        return ProjectSummary(problems=[f"the configuration of `{location}` is not valid"])
    inventory, digests = run.preparation.inventory, run.preparation.digested.digests.by_ref
    policy = run.preparation.policy
    harnesses = [harness for harness in inventory.harnesses.values() if not harness.is_v1]
    templates = [template for template in inventory.templates.values() if not template.is_v1]
    # On this target, kagent's controller runs the Agents and writes their status.
    agents = [] if policy.target == "kagent/v1" else list(inventory.agents.values())
    summary = ProjectSummary([_summarize_harness(harness, run) for harness in harnesses])
    for agent in agents:
        harness = inventory.harnesses.get((agent.namespace, agent.harness))
        pair = PairRef(agent.namespace, agent.harness, agent.name)
        summary.agent_images[pair] = effective_image(harness, policy) if harness else ""
    for resource in (*harnesses, *templates, *agents):
        summary.spec_digests[resource.ref.kind, resource.namespace, resource.name] = digests.get(
            resource.ref, ""
        )
    summary.spec_digests.update(dict.fromkeys(inventory.broken, ""))
    if any(diagnostic.reason is Reason.YAML_INVALID for diagnostic in run.diagnostics):
        summary.problems.append("a file cannot be read as YAML")
    build_reasons = (Reason.BUILD_FAILED, Reason.BUILD_TOOL_MISSING, Reason.BUILD_UNSUPPORTED)
    failures = (it for it in run.diagnostics if it.is_error and it.reason in build_reasons)
    summary.problems.extend(f"`{location}` cannot be built: {it.message}" for it in failures)
    _add_output(summary, GitOutputReader(report.root.output_files, run.config.output))
    return summary


def _add_output(summary: ProjectSummary, output: GitOutputReader) -> None:
    """Add the ActorTemplates in the output directory."""
    for entry in output.entries():
        location = classify_path(entry.path)
        if location is None or location.pair is None or entry.kind is not OutputEntryKind.FILE:
            continue
        names = []
        if location.role is FileRole.MANIFEST:
            names = [entry.path.rpartition("/")[2].removesuffix(".yaml")]
        elif location.role is FileRole.LOCK:
            lock = read_lock(output.read(entry.path, _MAX_LOCK_BYTES), entry.path)
            if isinstance(lock, Lock):
                names = list(lock.actor_templates)
            else:
                summary.problems.append(f"the lock of `{location.pair}` cannot be read")
        if names:
            summary.actor_templates[location.pair.namespace].update(names)
            summary.rendered_pairs.add(location.pair)


def _summarize_harness(harness: Harness, run: RootRun) -> HarnessSummary:
    policy = run.preparation.policy
    records = run.preparation.records.known
    record = choose_record(records, get_adapter(harness.variant).NAME, effective_image(harness, policy))
    errors = (
        diagnostic
        for diagnostic in run.preparation.all_diagnostics
        if diagnostic.is_error and diagnostic.object == harness.ref
    )
    error = next(((str(diagnostic.reason), diagnostic.message) for diagnostic in errors), None)
    pool, namespace = (
        effective_worker_pool(harness, policy),
        policy.worker_pool_namespace or harness.namespace,
    )
    if policy.target == ate_v1alpha1.TARGET:
        labels = ate_v1alpha1.worker_labels(pool)
    else:
        labels = ateapi_v1.worker_labels(pool, namespace)
    return HarnessSummary(
        harness.namespace,
        harness.name,
        _status_capabilities(record) if record is not None else {},
        namespace,
        labels,
        error,
    )


def _status_capabilities(record: CapabilityRecord) -> dict[str, Any]:
    """Build a Harness's `status.capabilities` from the capability record of its runtime.

    A feature that the record marks as unverified is reported as unsupported.
    """
    return {"version": record.version, **{name: _status_value(record, name) for name in STATUS_CAPABILITIES}}


def _status_value(record: CapabilityRecord, name: str) -> bool | int | list[str]:
    value = record.capability(name).value
    match CAPABILITY_TYPES[name]:
        case kind if kind == FLAG:
            return value is True
        case kind if kind == COUNT:
            return value if isinstance(value, int) and not isinstance(value, bool) else 0
        case _:
            return list(value)[:_MAX_LIST_ITEMS] if isinstance(value, tuple) else []
