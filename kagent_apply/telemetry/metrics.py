"""What is counted and timed, in a registry of its own; docs/operating.md has a row for each.

Names as the labels of metrics: so many, and everything after them is `other`.

How many instances are in each state: asked of the store when metrics are read, not at every reading.

How many pairs serve, and which have a problem: asked of the index whenever metrics are read.

Audit records that were lost: counted by the audit log, and asked of it when metrics are read.
"""

from __future__ import annotations

import threading
import time
from collections import Counter as Counter_collections
from concurrent.futures import Future
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from prometheus_client import CollectorRegistry, Counter, Gauge, GCCollector, Histogram, ProcessCollector
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily
from prometheus_client.registry import Collector

from kagent_apply.model.instance import State

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence

    from prometheus_client import Metric

    from kagent_apply.revisions.status import PairStatus, Revisions


PREFIX: Final = "kagent_apply"

_SHORT_BUCKETS: Final = (0.001, 0.005, 0.02, 0.1, 0.5, 2, 10)
_LONG_BUCKETS: Final = (0.01, 0.05, 0.2, 1, 5, 20, 60)
"""Upper bounds in seconds: of calls to the store, and of what waits for Substrate."""

_MAX_METHOD_LABELS: Final = 64
_MAX_ENUM_LABELS: Final = 24
"""Values of one label."""

OTHER: Final = "other"

_MAX_LABEL_CHARS: Final = 128

COUNT_CACHE_SECONDS: Final = 15.0
"""Seconds after which the store is asked again, however often metrics are read."""

_COUNT_TIMEOUT_SECONDS: Final = 1.0
"""Seconds that an answer has: other metrics are wanted most while the store has none."""

_INSTANCE_STATES: Final = tuple(state for state in State if state is not State.DELETED)

MAX_PAIR_SERIES: Final = 100
"""Pairs with a problem that have a series of their own; how many more there are is in another."""

_PAIR_STATES: Final = ("serving", "behind", "not_serving")


class _Registry(CollectorRegistry):
    """Without the times of creation that the library adds to every counter: as many series again."""

    def collect(self) -> Iterator[Metric]:
        for metric in super().collect():
            metric.samples = [sample for sample in metric.samples if not sample.name.endswith("_created")]
            yield metric


class Metrics:
    """Counters and histograms of what this process does; every method may be called from several threads.

    Labels are the program's own words and gRPC's, and each has a bound all the same.
    """

    def __init__(self, version: str) -> None:
        self.registry = _Registry()
        ProcessCollector(registry=self.registry)
        GCCollector(registry=self.registry)
        self._series: dict[tuple[Any, tuple[str, ...]], Any] = {}
        self._paths, self._methods, self._calls = (LabelLimiter(_MAX_METHOD_LABELS) for _ in range(3))
        self._codes, self._kinds, self._steps, self._outcomes = (
            LabelLimiter(_MAX_ENUM_LABELS) for _ in range(4)
        )
        self._events = LabelLimiter(_MAX_ENUM_LABELS)
        self._gauge("build_info", "The version that runs; always 1.", "version").labels(version).set(1)
        self._declare_calls()
        self._declare_operations()

    def _declare_calls(self) -> None:
        method = ("service", "method")
        self._rpcs = self._counter("rpcs", "RPCs that ended, by gRPC status.", *method, "code")
        self._rpc_seconds = self._histogram("rpc_seconds", "How long RPCs took.", _LONG_BUCKETS, *method)
        self._in_flight = self._gauge("rpcs_in_flight", "RPCs that have not ended.")
        self._substrate_calls = self._counter(
            "compute_calls", "Calls to Substrate, by gRPC status.", "method", "code"
        )
        self._substrate_seconds = self._histogram(
            "compute_call_seconds", "How long calls to Substrate took.", _LONG_BUCKETS, "method"
        )
        self._store_seconds = self._histogram(
            "store_call_seconds",
            "How long calls to the store took, failed ones included.",
            _SHORT_BUCKETS,
            "call",
        )
        self._store_errors = self._counter("store_errors", "Calls to the store that failed.", "call")

    def _declare_operations(self) -> None:
        kind = "operation"
        self._operations = self._counter("operations", "Operations that ended, by outcome.", kind, "outcome")
        self._operation_seconds = self._histogram(
            "operation_seconds", "How long operations took.", _LONG_BUCKETS, kind
        )
        self._step_seconds = self._histogram(
            "operation_step_seconds", "How long steps took.", _LONG_BUCKETS, kind, "step"
        )
        self._steps_ended = self._counter("operation_steps", "Steps that ended.", kind, "step", "outcome")
        self._takeovers = self._counter(
            "leases_taken_over", "Operations carried on after their holder was gone."
        )
        self._cluster = self._counter("cluster_events", "What happened with the cluster, by kind.", "kind")
        self._ref_read_at = self._gauge(
            "ref_read_timestamp_seconds",
            "When the ref was last read without a problem, as Unix time; 0: never.",
        )

    def record_rpc_start(self) -> None:
        """One more RPC is under way."""
        self._in_flight.inc()

    def record_rpc(self, path: str, code: str, seconds: float) -> None:
        """An RPC ended; `path` is `/package.Service/Method`."""
        service, _, method = self._paths.label(path.lstrip("/")).rpartition("/")
        self._in_flight.dec()
        self._get_series(self._rpcs, service, method, self._codes.label(code)).inc()
        self._get_series(self._rpc_seconds, service, method).observe(seconds)

    def record_substrate_call(self, method: str, code: str, seconds: float) -> None:
        """A call to Substrate ended."""
        label = self._methods.label(method)
        self._get_series(self._substrate_calls, label, self._codes.label(code)).inc()
        self._get_series(self._substrate_seconds, label).observe(seconds)

    def record_store_call(self, call: str, seconds: float, *, failed: bool) -> None:
        """A call to the store ended."""
        label = self._calls.label(call)
        self._get_series(self._store_seconds, label).observe(seconds)
        if failed:
            self._get_series(self._store_errors, label).inc()

    def record_operation(self, kind: str, outcome: str, seconds: float) -> None:
        """An operation ended, or was given up."""
        label = self._kinds.label(kind)
        self._get_series(self._operations, label, self._outcomes.label(outcome)).inc()
        self._get_series(self._operation_seconds, label).observe(seconds)

    def record_step(self, kind: str, step: str, outcome: str, seconds: float) -> None:
        """A step of an operation ended."""
        labels = self._kinds.label(kind), self._steps.label(step)
        self._get_series(self._steps_ended, *labels, self._outcomes.label(outcome)).inc()
        self._get_series(self._step_seconds, *labels).observe(seconds)

    def record_takeover(self) -> None:
        """An operation that somebody else began is carried on here."""
        self._takeovers.inc()

    def record_ref_read(self, at: float) -> None:
        """The ref was read without a problem, at a Unix time."""
        self._ref_read_at.set(at)

    def record_cluster_event(self, kind: str) -> None:
        """Something happened between this process and the cluster."""
        self._cluster.labels(self._events.label(kind)).inc()

    def _get_series(self, metric: Any, *labels: str) -> Any:
        """The series with these values, of which there are few: finding one takes the library a while."""
        key = metric, labels
        if key not in self._series:
            self._series[key] = metric.labels(*labels)
        return self._series[key]

    def _counter(self, name: str, description: str, *labels: str) -> Counter:
        return Counter(name, description, labels, PREFIX, registry=self.registry)

    def _gauge(self, name: str, description: str, *labels: str) -> Gauge:
        return Gauge(name, description, labels, PREFIX, registry=self.registry)

    def _histogram(self, name: str, description: str, buckets: tuple[Any, ...], *labels: str) -> Histogram:
        return Histogram(name, description, labels, PREFIX, buckets=buckets, registry=self.registry)


class LabelLimiter:
    """Keeps the names that come first; whoever sends others can make no more series."""

    def __init__(self, max_values: int) -> None:
        self._max_values = max_values
        self._known: set[str] = set()
        self._lock = threading.Lock()

    def label(self, name: str) -> str:
        """The name itself, or `other`."""
        if name in self._known:
            return name
        with self._lock:
            if len(self._known) >= self._max_values or len(name) > _MAX_LABEL_CHARS or not name.isprintable():
                return OTHER
            self._known.add(name)
            return name


class InstanceMetrics(Collector):
    """The series of all replicas together; without an answer of the store there are none."""

    def __init__(
        self, count: Callable[[], Mapping[State, int]], clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._count = count
        self._clock = clock
        self._lock = threading.Lock()
        self._query: Future[Mapping[State, int]] | None = None
        self._queried_at = 0.0

    def collect(self) -> Iterator[Metric]:
        """One series for each state."""
        try:
            counts = self._start_query().result(_COUNT_TIMEOUT_SECONDS)
        except Exception:  # the store's own metrics and the probe tell of it
            return
        description = "Instances in the store by state, but for those that are deleted."
        family = GaugeMetricFamily(f"{PREFIX}_instances", description, labels=["state"])
        for state in _INSTANCE_STATES:
            family.add_metric([state.name], counts.get(state, 0))
        yield family

    def _start_query(self) -> Future[Mapping[State, int]]:
        """What was asked last, unless it is old; a store that hangs has one question at a time."""
        with self._lock:
            now = self._clock()
            if self._query is None or (self._query.done() and now - self._queried_at >= COUNT_CACHE_SECONDS):
                self._query, self._queried_at = Future(), now
                thread = threading.Thread(
                    target=self._run_query, args=(self._query,), name="counts", daemon=True
                )
                thread.start()
            return self._query

    def _run_query(self, future: Future[Mapping[State, int]]) -> None:
        try:
            future.set_result(self._count())
        except Exception as error:
            future.set_exception(error)


@dataclass(frozen=True, slots=True, eq=False)  # a registry tells collectors apart by which they are
class PairMetrics(Collector):
    """Series of pairs that are gone, or well again, are gone from the next answer."""

    revisions: Revisions

    def collect(self) -> Iterator[Metric]:
        """The series, of one look at the index."""
        pairs = self.revisions.pairs()
        yield _collect_pair_states(pairs)
        yield from _collect_pair_problems([pair for pair in pairs if pair.problem])
        ref = GaugeMetricFamily(f"{PREFIX}_ref_problem", "1 where the ref could not be read when last tried.")
        ref.add_metric([], float(bool(self.revisions.problem())))
        yield ref


def pair_state(pair: PairStatus) -> str:
    """`serving` what is committed, `behind` with what was good before, or `not_serving`.

    The id of a revision is not all that is committed of it: its manifests may be broken or its pair be listed
    twice, and then what serves is from an earlier commit.
    """
    if not pair.serving:
        return "not_serving"
    return "serving" if pair.serving == pair.committed and not pair.problem else "behind"


def _collect_pair_states(pairs: Sequence[PairStatus]) -> Metric:
    counted = Counter_collections(map(pair_state, pairs))
    family = GaugeMetricFamily(f"{PREFIX}_pairs", "Pairs by what they serve.", labels=["state"])
    for state in _PAIR_STATES:
        family.add_metric([state], counted[state])
    return family


def _collect_pair_problems(pairs: Sequence[PairStatus]) -> Iterator[Metric]:
    labels = ["namespace", "harness", "agent_template"]
    family = GaugeMetricFamily(f"{PREFIX}_pair_problem", "1 for a pair that has a problem.", labels=labels)
    for pair in pairs[:MAX_PAIR_SERIES]:
        family.add_metric([pair.agent.namespace, pair.agent.harness, pair.agent.agent_template], 1)
    yield family
    omitted = GaugeMetricFamily(
        f"{PREFIX}_pair_problems_left_out", "Pairs with a problem and no series of their own."
    )
    omitted.add_metric([], max(0, len(pairs) - MAX_PAIR_SERIES))
    yield omitted


@dataclass(frozen=True, slots=True, eq=False)  # a registry tells collectors apart by which they are
class AuditMetrics(Collector):
    """`lost` gives how many records could not be written since the start."""

    lost: Callable[[], int]

    def collect(self) -> Iterator[Metric]:
        """The one series."""
        yield CounterMetricFamily(
            f"{PREFIX}_audit_write_failures", "Audit records that could not be written.", value=self.lost()
        )
