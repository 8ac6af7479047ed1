"""Test metric values, cardinality limits and the reference page that lists the metrics."""

from __future__ import annotations

import re
import time
from types import SimpleNamespace

import pytest
from opentelemetry.trace import NoOpTracer

from kagent_apply.instances.events import OperationEvent, Phase, PhaseResult
from kagent_apply.model.instance import AgentAddress, InstanceName, Operation, State
from kagent_apply.model.task import WaitingCount
from kagent_apply.sandboxes.workers import WorkerAllocator
from kagent_apply.server.telemetry import instrumentation
from kagent_apply.server.telemetry.events import EventReporter
from kagent_apply.server.telemetry.metrics import (
    COUNT_CACHE_SECONDS,
    MAX_PAIR_SERIES,
    ApprovalMetrics,
    AuditMetrics,
    InstanceMetrics,
    OutdatedMetrics,
    PairMetrics,
    PoolMetrics,
)
from kagent_apply.store.interface import StoreError
from kagent_runtime.protocol.usage import COUNTS
from tests.apply.server.telemetry.pairs import Index, pair
from tests.apply.server.telemetry.scraping import new_metrics, scrape, value
from tests.docs.markdown import read_page

_CREATE = "kagent.api.v1alpha1.AgentInstanceService", "CreateAgentInstance"
_INSTANCE = InstanceName("team", "0b9c2f6e-5d8a-4a8e-a0b4-4f9a52b7e9aa")


def test_rpc_metrics(monkeypatch: pytest.MonkeyPatch) -> None:
    metrics, now = new_metrics(), 0.0
    monkeypatch.setattr(instrumentation, "time", SimpleNamespace(monotonic=lambda: now))
    service, method = _CREATE
    for code, seconds in (("OK", 0.04), ("OK", 3.0), ("UNAVAILABLE", 100.0)):
        with instrumentation.measure_rpc(
            metrics, NoOpTracer(), f"/{service}/{method}", "grpc", []
        ) as outcome:
            outcome.code = code
            now += seconds
    with instrumentation.measure_rpc(metrics, NoOpTracer(), None, "grpc", []):
        found = scrape(metrics.registry)
    assert value(found, "rpcs_total", service=service, method=method, code="OK") == 2
    assert value(found, "rpcs_total", service=service, method=method, code="UNAVAILABLE") == 1
    assert value(found, "rpc_seconds_bucket", service=service, method=method, le="0.05") == 1
    assert value(found, "rpc_seconds_bucket", service=service, method=method, le="5.0") == 2
    assert value(found, "rpc_seconds_count", service=service, method=method) == 3
    assert value(found, "rpcs_in_flight") == 1


def test_operations_and_steps_are_counted_separately() -> None:
    metrics = new_metrics()
    reporter = EventReporter(metrics)
    for operation, phase, seconds, outcome in (
        (Operation.CREATE, Phase.RESTRICT, 0.5, PhaseResult.DONE),
        (Operation.CREATE, Phase.WHOLE, 2.0, PhaseResult.DONE),
        (Operation.DELETE, Phase.WHOLE, 2.0, PhaseResult.UNAVAILABLE),
    ):
        reporter.on_operation(OperationEvent(operation, _INSTANCE, phase, seconds, outcome))
    found = scrape(metrics.registry)
    assert value(found, "operation_steps_total", operation="CREATE", step="restrict", outcome="done") == 1
    assert value(found, "operation_step_seconds_sum", operation="CREATE", step="restrict") == 0.5
    assert value(found, "operations_total", operation="CREATE", outcome="done") == 1
    assert value(found, "operations_total", operation="DELETE", outcome="unavailable") == 1
    assert value(found, "operation_seconds_sum", operation="CREATE") == 2.0


def test_takeover_audit_and_ref_metrics() -> None:
    metrics = new_metrics()
    lost = [0]
    metrics.registry.register(AuditMetrics(lambda: lost[0]))
    reporter = EventReporter(metrics)
    assert value(scrape(metrics.registry), "ref_read_timestamp_seconds") == 0
    reporter.on_operation(OperationEvent(Operation.CREATE, _INSTANCE, Phase.TAKE_OVER, 0, PhaseResult.DONE))
    lost[0] = 7
    found = scrape(metrics.registry)
    assert value(found, "leases_taken_over_total") == 1
    assert value(found, "audit_write_failures_total") == 7
    assert value(found, "build_info", version="1.2.3") == 1


class CountingStore:
    """A store that counts its queries, and raises `down` if it is set."""

    def __init__(self) -> None:
        self.queries = 0
        self.down: Exception | None = None
        self.states: dict[State, int] = {}

    def counts(self) -> dict[State, int]:
        self.queries += 1
        if self.down is not None:
            raise self.down
        return self.states


def test_instance_counts_are_cached() -> None:
    metrics, store, now = new_metrics(), CountingStore(), [100.0]
    metrics.registry.register(InstanceMetrics(store.counts, lambda: now[0]))
    store.states = {State.READY: 2, State.FAILED: 1}
    for _ in range(3):
        found = scrape(metrics.registry)
        assert [value(found, "instances", state=state.name) for state in State] == [0, 2, 0, 1, 0, None]
    assert store.queries == 1
    store.down = StoreError("the store does not answer")
    now[0] += COUNT_CACHE_SECONDS
    found = scrape(metrics.registry)
    assert value(found, "instances", state="READY") is None
    assert value(found, "build_info", version="1.2.3") == 1, "the other metrics are there"


@pytest.mark.parametrize(
    ("serving", "committed", "problem", "state"),
    [
        ("r2", "r2", "", "serving"),
        ("r1", "r2", "the lock is in conflict", "behind"),
        ("r2", "r2", "a manifest is missing", "behind"),
        ("r1", "", "the lock cannot be read", "behind"),
        ("", "r2", "the ActorTemplates are not ready", "not_serving"),
        ("", "", "the lock cannot be read", "not_serving"),
    ],
)
def test_pair_state(serving: str, committed: str, problem: str, state: str) -> None:
    metrics = new_metrics()
    metrics.registry.register(PairMetrics(Index([pair("a", serving, committed, problem)])))
    found = scrape(metrics.registry)
    states = {name: value(found, "agents", state=name) for name in ("serving", "behind", "not_serving")}
    assert states == dict.fromkeys(states, 0) | {state: 1}
    labels = {"namespace": "team", "harness": "python", "agent_template": "a"}
    assert value(found, "agent_problem", **labels) == (1 if problem else None)


def test_recovered_pair_leaves_no_series() -> None:
    metrics = new_metrics()
    index = Index([pair("a", "r1", "r2", "broken")], ref_problem="the ref is gone")
    metrics.registry.register(PairMetrics(index))
    assert value(scrape(metrics.registry), "ref_problem") == 1
    index.listed, index.ref_problem = [pair("a")], ""
    found = scrape(metrics.registry)
    assert value(found, "ref_problem") == 0
    assert not [name for name, _ in found if name == "kagent_apply_agent_problem"]


def test_pair_series_are_limited() -> None:
    metrics = new_metrics()
    metrics.registry.register(PairMetrics(Index([pair(f"a{number}", problem="x") for number in range(3000)])))
    found = scrape(metrics.registry)
    assert sum(name == "kagent_apply_agent_problem" for name, _ in found) == MAX_PAIR_SERIES
    assert value(found, "agent_problems_left_out") == 3000 - MAX_PAIR_SERIES


def test_waiting_approvals_are_reported_for_each_agent() -> None:
    counts = {
        AgentAddress("shop", "claims"): WaitingCount(tasks=2, since=time.time() - 3600),
        AgentAddress("shop", "clerk"): WaitingCount(tasks=1, since=time.time() + 3600),
    }
    metrics = new_metrics()
    metrics.registry.register(ApprovalMetrics(lambda: counts))
    found = scrape(metrics.registry)
    assert value(found, "waiting_approvals", namespace="shop", agent_template="claims") == 2
    waited = value(found, "longest_approval_wait_seconds", namespace="shop", agent_template="claims")
    assert waited is not None
    assert waited >= 3600
    assert value(found, "longest_approval_wait_seconds", namespace="shop", agent_template="clerk") == 0


def test_registries_are_independent() -> None:
    one, other = new_metrics(), new_metrics()
    one.takeovers.inc()
    assert value(scrape(other.registry), "leases_taken_over_total") == 0


def test_guide_lists_every_metric() -> None:
    metrics = new_metrics()
    for collector in (
        PairMetrics(Index()),
        ApprovalMetrics(dict),
        AuditMetrics(lambda: 0),
        InstanceMetrics(dict),
        OutdatedMetrics(dict, Index()),
        PoolMetrics(WorkerAllocator().usage),
    ):
        metrics.registry.register(collector)
    exposed = {
        (f"{family.name}_total" if family.type == "counter" else family.name, family.type)
        for family in metrics.registry.collect()
        if family.name.startswith("kagent_apply_")
    }
    rows = re.findall(
        r"^\| `(kagent_apply_\w+)` \| (\w+) \|",
        read_page("docs/reference/metrics.md"),
        re.M,
    )
    assert sorted(rows) == sorted(exposed)


def test_guide_lists_every_label() -> None:
    metrics = new_metrics()
    metrics.registry.register(PairMetrics(Index([pair("a", problem="x")])))
    metrics.rpcs.labels("a.B", "C", "OK")
    metrics.rpc_seconds.labels("a.B", "C")
    metrics.substrate_calls.labels("GetActor", "OK")
    metrics.substrate_seconds.labels("GetActor")
    metrics.store_errors.labels("ping")
    metrics.store_seconds.labels("ping")
    metrics.operations.labels("CREATE", "done")
    metrics.operation_seconds.labels("CREATE")
    metrics.steps.labels("CREATE", "restrict", "done")
    metrics.step_seconds.labels("CREATE", "restrict")
    metrics.tasks.labels("shop", "claims", "FAILED", "MODEL_UNAVAILABLE")
    metrics.count_tokens(pair("a").agent, "model", dict.fromkeys(COUNTS, 1))
    labels: dict[str, set[str]] = {}
    for name, series in scrape(metrics.registry):
        family = re.sub(r"_(bucket|sum|count)$", "", name)
        labels.setdefault(family, set()).update(label for label, _ in series if label != "le")
    rows = re.findall(
        r"^\| `(kagent_apply_\w+)` \| \w+ \| ([^|]*)\|", read_page("docs/reference/metrics.md"), re.M
    )
    documented = {name: set(re.findall(r"`(\w+)`", cell)) for name, cell in rows}
    for name, found in labels.items():
        if name.startswith("kagent_apply_"):
            assert (name, documented.get(name)) == (name, found)
