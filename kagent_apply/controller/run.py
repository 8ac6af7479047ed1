"""The controller's reconciliation loop, its readiness check, and its setup from the server settings."""

from __future__ import annotations

import secrets
import socket
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from kagent_apply.backends.substrate.driver import Actor, ActorDriver, ActorName, DriverLookup
from kagent_apply.backends.substrate.v1 import V1Driver
from kagent_apply.background import FailureLog
from kagent_apply.controller.client import WATCHED_RESOURCES, KubernetesApi, KubernetesError, connect
from kagent_apply.controller.commit_check import CommitCheck, RemoteCommitCheck
from kagent_apply.controller.commit_status import CommitStatus, CommitStatusReader, CommitUnreadableError
from kagent_apply.controller.events import ControllerEvent, EventHandler, EventKind
from kagent_apply.controller.gc import GarbageCollector, GcOptions, SubstrateTemplates
from kagent_apply.controller.informer import (
    ALL_NAMESPACES,
    ClusterCache,
    Informer,
    Scope,
    TemplateNotifier,
    WatchIntervals,
)
from kagent_apply.controller.leader import LeaderElector, LeaseConfig, LeaseElector, SingleReplica
from kagent_apply.controller.objects import Readiness
from kagent_apply.controller.status import StatusWriter
from kagent_apply.model.errors import DriverRejectedError
from kagent_apply.model.instance import PreparedMember, PreparedRevision
from kagent_apply.revisions.index import RevisionIndex, local_path
from kagent_apply.revisions.status import CommitRead, RevisionEvent, RevisionPromoted, Revisions
from kagent_apply.settings.model import Settings
from kagent_apply.store.sql import SqlStore
from kagent_render.compiler.targets.ate_v1alpha1 import TARGET

_BUGS = FailureLog("unexpected error in reconciliation")

_SERVICE_ACCOUNT: Final = Path("/var/run/secrets/kubernetes.io/serviceaccount")
_DEFAULT_LEASE_NAME: Final = "kagent-apply-leader"
_RESYNC_SECONDS: Final = 10.0
"""The longest interval between reconciliation passes."""


@dataclass(frozen=True, slots=True)
class ControllerOptions:
    """Settings for the Kubernetes controller.

    Attributes:
        all_namespaces: Watch the whole cluster. By default, only namespaces that contain a pair or are
            listed in `gc.exclusive_namespaces` are watched.
        write_status: Write the status of Agents, Harnesses and AgentTemplates.
        gc: Settings for deleting unused ActorTemplates, or None to keep them.
        interval: Seconds between reconciliations when nothing changes.
        pause: Minimum number of seconds between reconciliations.
    """

    all_namespaces: bool = False
    write_status: bool = True
    gc: GcOptions | None = field(default_factory=GcOptions)
    interval: float = 10.0
    pause: float = 0.5
    watch_intervals: WatchIntervals = field(default_factory=WatchIntervals)

    @property
    def writes(self) -> bool:
        """Whether status updates or garbage collection are enabled."""
        return self.write_status or self.gc is not None


class Controller:
    """Watches the cluster, updates object statuses and deletes unused ActorTemplates.

    Only the elected leader writes to the cluster. A failed reconciliation is reported to `on_event` and
    retried.
    """

    def __init__(
        self,
        api: KubernetesApi,
        cache: ClusterCache,
        revisions: Revisions,
        store: SqlStore,
        read_committed: CommitStatusReader,
        on_event: EventHandler,
        options: ControllerOptions,
        *,
        elector: LeaderElector | None = None,
        templates: SubstrateTemplates | None = None,
    ) -> None:
        self._api = api
        self._cache = cache
        self._revisions = revisions
        self._read_committed = read_committed
        self._on_event = on_event
        self._options = options
        self._elector = elector or SingleReplica()
        self._status_writer = StatusWriter(api, cache, on_event)
        gc_options = options.gc or GcOptions()
        self._collector = GarbageCollector(api, cache, revisions, store, on_event, gc_options, templates)
        self._informers: dict[Scope, Informer] = {}
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, name="cluster", daemon=True)
        self._problem = ""

    def start(self) -> None:
        """Start the informers and the reconciliation thread."""
        self._start_informers()
        self._thread.start()

    def close(self, seconds: float) -> bool:
        """Stop the controller's threads and give up leadership.

        If that takes longer than `seconds`, return False and let the shutdown continue in the background.
        """
        self._stopping.set()
        self._cache.wake()
        # An unresponsive API server can block shutdown until its requests time out, so use a thread.
        shutdown = threading.Thread(target=self._shut_down, name="cluster end", daemon=True)
        shutdown.start()
        shutdown.join(seconds)
        return not shutdown.is_alive()

    def problem(self) -> str:
        """Return why the latest reconciliation failed, or "" if it succeeded."""
        return self._problem

    def _shut_down(self) -> None:
        if self._thread.is_alive():
            self._thread.join()  # wait for it first, because it can start more informers
        informers = list(self._informers.values())
        for informer in informers:
            informer.stop()
        for informer in informers:
            informer.join()
        with suppress(KubernetesError):
            self._elector.release()

    def _run(self) -> None:
        seen = -1
        while not self._stopping.is_set():
            seen = self._cache.wait(seen, self._options.interval)
            if not self._stopping.is_set():
                self._reconcile()
            self._stopping.wait(self._options.pause)

    def _reconcile(self) -> None:
        try:
            self._start_informers()
            if self._elector.acquire():
                self._write()
            self._problem = ""
        except (KubernetesError, CommitUnreadableError) as error:
            self._report_failure(str(error))
        except Exception as error:  # keep the loop alive after an unexpected error
            _BUGS.report(error)
            self._report_failure(f"reconciliation failed with `{type(error).__name__}`")

    def _write(self) -> None:
        if not self._options.writes:
            return
        committed = self._read_committed()
        if self._options.write_status:
            self._publish(committed)
        if self._options.gc is not None:
            self._collector.collect(committed, time.monotonic(), self._may_write)

    def _publish(self, committed: CommitStatus) -> None:
        statuses = {pair.agent: pair for pair in self._revisions.pairs()}
        now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        self._status_writer.publish(committed, statuses, now, self._may_write)

    def _may_write(self) -> bool:
        return not self._stopping.is_set() and self._elector.is_leader()

    def _report_failure(self, problem: str) -> None:
        if self._options.gc is not None:
            self._collector.pause(problem)
        self._problem = problem
        self._on_event(ControllerEvent(EventKind.FAILED, problem))

    def _start_informers(self) -> None:
        """Start informers for the namespaces that are not watched yet.

        A namespace stays watched after its last pair is removed, so that its unused ActorTemplates can
        still be deleted.
        """
        for namespace in self._namespaces():
            for resource in WATCHED_RESOURCES:
                scope = Scope(resource, namespace)
                if scope not in self._informers and not self._stopping.is_set():
                    informer = Informer(
                        self._api, scope, self._cache, self._on_event, self._options.watch_intervals
                    )
                    self._informers[scope] = informer
                    informer.start()

    def _namespaces(self) -> set[str]:
        if self._options.all_namespaces:
            return {ALL_NAMESPACES}
        exclusive = self._options.gc.exclusive_namespaces if self._options.gc else frozenset()
        return {pair.agent.namespace for pair in self._revisions.pairs()} | exclusive


class ClusterAwareDriver:
    """Wraps a driver so that a revision is ready only when its ActorTemplates are ready in the cluster.

    This applies only to `ate.dev/v1alpha1`, whose ActorTemplates are applied by a GitOps tool.
    """

    def __init__(self, driver: ActorDriver, cache: ClusterCache) -> None:
        self._driver = driver
        self._cache = cache

    def prepare(self, revision: PreparedRevision, timeout: float) -> bool:
        """Return whether the revision is ready. Raises DriverRejectedError if it cannot become ready."""
        if revision.target == TARGET and not is_revision_ready(revision, self._cache):
            return False
        return self._driver.prepare(revision, timeout)

    def check(self, revision: PreparedRevision) -> None:
        """Raise DriverRejectedError if the wrapped driver knows that it cannot run the revision."""
        check = getattr(self._driver, "check", None)
        if check is not None:
            check(revision)

    def actor(self, name: ActorName, timeout: float) -> Actor | None:
        """Return the current state of an actor, or None if it does not exist."""
        return self._driver.actor(name, timeout)

    def create(self, name: ActorName, member: PreparedMember, timeout: float) -> Actor:
        """Create an actor without starting it."""
        return self._driver.create(name, member, timeout)

    def restrict(self, actor: Actor, member: PreparedMember, timeout: float) -> Actor:
        """Apply an actor's egress policy."""
        return self._driver.restrict(actor, member, timeout)

    def resume(self, actor: Actor, timeout: float) -> Actor:
        """Start or resume an actor."""
        return self._driver.resume(actor, timeout)

    def suspend(self, actor: Actor, timeout: float) -> Actor:
        """Suspend an actor."""
        return self._driver.suspend(actor, timeout)

    def delete(self, actor: Actor, timeout: float) -> None:
        """Delete an actor."""
        self._driver.delete(actor, timeout)

    def delete_template(self, namespace: str, actor_template: str, timeout: float) -> None:
        """Delete an ActorTemplate that is stored in Substrate."""
        self._driver.delete_template(namespace, actor_template, timeout)

    def ping(self, timeout: float) -> None:
        """Check that Substrate is reachable."""
        self._driver.ping(timeout)

    def close(self) -> None:
        """Close the wrapped driver."""
        self._driver.close()


def is_revision_ready(revision: PreparedRevision, cache: ClusterCache) -> bool:
    """Check that every ActorTemplate of a revision exists, matches the lock and is ready.

    Raises:
        DriverRejectedError: An ActorTemplate has a different spec or has failed. Waiting would not help,
            because specs are immutable and `Failed` is a terminal phase.
    """
    # Do not short-circuit: a pending member must not hide a failed one.
    ready = [_is_member_ready(revision.agent.namespace, member, cache) for member in revision.members]
    return all(ready)


def _is_member_ready(namespace: str, member: PreparedMember, cache: ClusterCache) -> bool:
    live = cache.actor_template(namespace, member.actor_template)
    if live is None or live.identity.deleting:
        return False
    label = f"ActorTemplate `{namespace}/{member.actor_template}` in the cluster"
    if live.spec_digest != member.spec_digest:
        raise DriverRejectedError(
            f"{label} differs from the committed one", "delete it and apply the rendered output again"
        )
    if live.readiness is Readiness.FAILED:
        raise DriverRejectedError(
            f"{label} has failed", "check its status, then delete it and apply the rendered output again"
        )
    return live.readiness is Readiness.READY


@dataclass(frozen=True, slots=True)
class ClusterAccess:
    """The source of cluster credentials.

    If `kubeconfig` is None, the Pod's service account is used, and `namespace` is the Pod's namespace.
    """

    kubeconfig: Path | None
    namespace: str = ""


@dataclass(frozen=True, slots=True)
class Cluster:
    """A Kubernetes API client and object cache, from which the server builds its controller."""

    api: KubernetesApi
    cache: ClusterCache
    on_event: EventHandler
    lease: LeaseConfig | None

    def wrap_drivers(self, drivers: DriverLookup) -> DriverLookup:
        """Wrap drivers to treat a revision as ready only once its ActorTemplates in Kubernetes are."""
        return lambda target: ClusterAwareDriver(drivers(target), self.cache)

    def wrap_revision_handler(
        self, handler: Callable[[RevisionEvent], None]
    ) -> Callable[[RevisionEvent], None]:
        """Wrap `handler` to also trigger reconciliation when a commit is read or a revision goes live."""

        def handle(event: RevisionEvent) -> None:
            if isinstance(event, CommitRead | RevisionPromoted):
                self.cache.wake()
            handler(event)

        return handle

    def create_notifier(self, index: RevisionIndex) -> TemplateNotifier:
        """Create a watcher that rechecks the readiness of revisions when an ActorTemplate changes."""
        return TemplateNotifier(self.cache, index.retry)

    def problem(self) -> str:
        """Describe up to three current watch failures, or return "" if there are none."""
        problems = {
            f"`{scope.resource}`: {state.problem}": None
            for scope, state in self.cache.states().items()
            if state.problem
        }
        return "; ".join(list(problems)[:3])

    def create_controller(
        self, settings: Settings, directory: Path, index: RevisionIndex, store: SqlStore, driver: ActorDriver
    ) -> Controller:
        """Create the controller without starting it."""
        templates = driver if isinstance(driver, V1Driver) and not settings.embedded else None
        return Controller(
            self.api,
            self.cache,
            index,
            store,
            _create_status_reader(settings, directory, index),
            self.on_event,
            controller_options(settings),
            elector=LeaseElector(self.api, self.lease, self.on_event) if self.lease else None,
            templates=templates,
        )


def open_cluster(settings: Settings, environment: Mapping[str, str], on_event: EventHandler) -> Cluster:
    """Load the cluster credentials without contacting the server. Raises KubeconfigError."""
    access = resolve_access(settings, environment, _SERVICE_ACCOUNT, Path.home())
    api = connect(access.kubeconfig, settings.kube_context or None)
    return Cluster(api, ClusterCache(), on_event, resolve_lease(settings, access.namespace))


def resolve_access(
    settings: Settings, environment: Mapping[str, str], account: Path, home: Path
) -> ClusterAccess:
    """Choose credentials: `--kubeconfig`, then the Pod's service account, then the user's kubeconfig."""
    if settings.kubeconfig is not None:
        return ClusterAccess(settings.kubeconfig)
    is_pod = bool(environment.get("KUBERNETES_SERVICE_HOST")) and (account / "token").is_file()
    if is_pod and not settings.kube_context:
        return ClusterAccess(None, (account / "namespace").read_text().strip())
    return ClusterAccess(Path(environment.get("KUBECONFIG") or home / ".kube" / "config"))


def resolve_lease(settings: Settings, pod_namespace: str) -> LeaseConfig | None:
    """Choose the Kubernetes Lease for leader election, or return None to run without an election.

    Without `--cluster-lease`, a server in a Pod uses `kagent-apply-leader` in the Pod's namespace, and
    other servers use no Lease. A controller that never writes to the cluster needs none either.
    """
    reference = settings.cluster_lease or (f"{pod_namespace}/{_DEFAULT_LEASE_NAME}" if pod_namespace else "")
    if not reference or settings.cluster_writes == "nothing":
        return None
    namespace, _, name = reference.partition("/")
    return LeaseConfig(namespace, name, f"{socket.gethostname()}-{secrets.token_hex(4)}")


def controller_options(settings: Settings) -> ControllerOptions:
    """Build the controller options from the server settings."""
    gc_options = GcOptions(
        settings.cluster_grace, exclusive_namespaces=frozenset(settings.exclusive_namespaces)
    )
    return ControllerOptions(
        all_namespaces=settings.all_namespaces,
        write_status=settings.cluster_writes != "nothing",
        gc=gc_options if settings.cluster_writes == "all" else None,
        interval=min(_RESYNC_SECONDS, settings.cluster_grace),
    )


def _create_status_reader(settings: Settings, directory: Path, index: RevisionIndex) -> CommitStatusReader:
    path = local_path(settings.repo)
    if path is not None:
        return CommitCheck(path, settings.ref, settings.project_root)
    return RemoteCommitCheck(
        settings.repo, lambda: index.commit, directory / "cluster", root=settings.project_root
    )
