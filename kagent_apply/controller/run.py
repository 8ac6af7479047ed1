"""The cluster part as a whole: watchers that fill the view, and a thread that writes when it leads.

Compute of whose revisions those serve whose ActorTemplates the cluster has, and has ready.

The cluster that the settings name: how it is reached, what waits for it, and what is done there.
"""

from __future__ import annotations

import secrets
import socket
import threading
import time
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Final

from kagent_apply.controller.client import WATCHED_RESOURCES, KubernetesError, connect
from kagent_apply.controller.commit_check import CommitCheck, RemoteCommitCheck
from kagent_apply.controller.commit_status import CommitUnreadableError
from kagent_apply.controller.events import ControllerEvent, EventKind
from kagent_apply.controller.gc import GarbageCollector, GcOptions
from kagent_apply.controller.informer import (
    ALL_NAMESPACES,
    ClusterCache,
    Informer,
    Scope,
    TemplateNotifier,
    WatchIntervals,
)
from kagent_apply.controller.leader import LeaseConfig, LeaseElector, SingleReplica
from kagent_apply.controller.objects import Readiness
from kagent_apply.controller.status import StatusWriter
from kagent_apply.model.errors import DriverRejectedError
from kagent_apply.revisions.index import local_path
from kagent_apply.revisions.status import CommitRead, RevisionPromoted
from kagent_apply.substrate.v0_4 import V04Driver
from kagent_render.target.ate_v1alpha1 import TARGET

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from kagent_apply.controller.client import KubernetesApi
    from kagent_apply.controller.commit_status import CommitStatus, CommitStatusReader
    from kagent_apply.controller.events import EventHandler
    from kagent_apply.controller.gc import SubstrateTemplates
    from kagent_apply.controller.leader import LeaderElector
    from kagent_apply.model.instance import PreparedMember, PreparedRevision
    from kagent_apply.operations.steps import DriverLookup
    from kagent_apply.revisions.index import RevisionIndex
    from kagent_apply.revisions.status import RevisionEvent, Revisions
    from kagent_apply.settings.model import Settings
    from kagent_apply.store.interface import Store
    from kagent_apply.substrate.driver import Actor, ActorDriver, ActorName


_SERVICE_ACCOUNT: Final = Path("/var/run/secrets/kubernetes.io/serviceaccount")
_DEFAULT_LEASE_NAME: Final = "kagent-apply"
_RESYNC_SECONDS: Final = 10.0
"""Seconds between rounds where nothing changes; a shorter grace has shorter ones."""


@dataclass(frozen=True, slots=True)
class ControllerOptions:
    """What the part does: where it watches, how often it looks, and what it writes.

    Without `everywhere`, the namespaces of the pairs are watched, and those in `Deletion.owned`. `interval`
    are seconds between rounds where nothing changes, `pause` those between any two.
    """

    all_namespaces: bool = False
    write_status: bool = True
    gc: GcOptions | None = field(default_factory=GcOptions)
    interval: float = 10.0
    pause: float = 0.5
    watch_intervals: WatchIntervals = field(default_factory=WatchIntervals)

    @property
    def writes(self) -> bool:
        """Whether anything is written; without that, no commit has to be read."""
        return self.write_status or self.gc is not None


class Controller:
    """Runs from `start` to `close`; whatever fails is told, and tried again in the next round."""

    def __init__(
        self,
        api: KubernetesApi,
        view: ClusterCache,
        revisions: Revisions,
        store: Store,
        read_committed: CommitStatusReader,
        on_event: EventHandler,
        options: ControllerOptions,
        *,
        elector: LeaderElector | None = None,
        templates: SubstrateTemplates | None = None,
    ) -> None:
        self._api = api
        self._view = view
        self._revisions = revisions
        self._read_committed = read_committed
        self._tell = on_event
        self._conduct = options
        self._leadership = elector or SingleReplica()
        self._publisher = StatusWriter(api, view, on_event)
        gc_options = options.gc or GcOptions()
        self._collector = GarbageCollector(api, view, revisions, store, on_event, gc_options, templates)
        self._watchers: dict[Scope, Informer] = {}
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, name="cluster", daemon=True)
        self._problem = ""

    def start(self) -> None:
        """Begin to watch and to write."""
        self._start_informers()
        self._thread.start()

    def close(self, seconds: float) -> bool:
        """End every thread and give up leading; False where that takes longer, and goes on by itself."""
        self._stopping.set()
        self._view.wake()
        # A server that takes requests and never answers holds each thread for as long as a request lasts.
        ending = threading.Thread(target=self._shut_down, name="cluster end", daemon=True)
        ending.start()
        ending.join(seconds)
        return not ending.is_alive()

    def wake(self) -> None:
        """Have the next round come at once, for what the view cannot know of: another commit."""
        self._view.wake()

    def _shut_down(self) -> None:
        if self._thread.is_alive():
            self._thread.join()  # the last that might begin another watch
        informers = list(self._watchers.values())
        for informer in informers:
            informer.stop()
        for informer in informers:
            informer.join()
        with suppress(KubernetesError):
            self._leadership.release()

    def _run(self) -> None:
        seen = -1
        while not self._stopping.is_set():
            seen = self._view.wait(seen, self._conduct.interval)
            if not self._stopping.is_set():
                self._reconcile()
            self._stopping.wait(self._conduct.pause)

    def _reconcile(self) -> None:
        try:
            self._start_informers()
            if self._leadership.acquire():
                self._write()
            self._problem = ""
        except (KubernetesError, CommitUnreadableError) as error:
            self._report_failure(str(error))
        except Exception as error:  # a round that fails must not be the last one
            self._report_failure(f"a round ended with `{type(error).__name__}`")

    def _write(self) -> None:
        if not self._conduct.writes:
            return
        committed = self._read_committed()
        if self._conduct.write_status:
            self._publish(committed)
        if self._conduct.gc is not None:
            self._collector.collect(committed, time.monotonic(), self._may_write)

    def _publish(self, committed: CommitStatus) -> None:
        statuses = {pair.agent: pair for pair in self._revisions.pairs()}
        now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        self._publisher.publish(committed, statuses, now, self._may_write)

    def _may_write(self) -> bool:
        return not self._stopping.is_set() and self._leadership.is_leader()

    def _report_failure(self, problem: str) -> None:
        if self._conduct.gc is not None:
            self._collector.pause(problem)
        if problem != self._problem:
            self._problem = problem
            self._tell(ControllerEvent(EventKind.FAILED, problem))

    def _start_informers(self) -> None:
        """Watch what is not watched yet; a namespace that was, stays, for what has to be deleted there."""
        for namespace in self._namespaces():
            for resource in WATCHED_RESOURCES:
                scope = Scope(resource, namespace)
                if scope not in self._watchers and not self._stopping.is_set():
                    informer = Informer(
                        self._api, scope, self._view, self._tell, self._conduct.watch_intervals
                    )
                    self._watchers[scope] = informer
                    informer.start()

    def _namespaces(self) -> set[str]:
        if self._conduct.all_namespaces:
            return {ALL_NAMESPACES}
        exclusive = self._conduct.gc.exclusive_namespaces if self._conduct.gc else frozenset()
        return {pair.agent.namespace for pair in self._revisions.pairs()} | exclusive


class ClusterAwareDriver:
    """A Compute that waits for what others apply: the custom resources of `ate.dev/v1alpha1`.

    Of any other target it asks nothing, and everything else is the other Compute's.
    """

    def __init__(self, driver: ActorDriver, view: ClusterCache) -> None:
        self._compute = driver
        self._view = view

    def prepare(self, revision: PreparedRevision, timeout: float) -> bool:
        """False while a live ActorTemplate is missing or not Ready; refused where it never will be."""
        if revision.target == TARGET and not is_revision_ready(revision, self._view):
            return False
        return self._compute.prepare(revision, timeout)

    def check(self, revision: PreparedRevision) -> None:
        """What the other Compute says at once of a revision that it will never run, if it can tell."""
        check = getattr(self._compute, "check", None)
        if check is not None:
            check(revision)

    def actor(self, name: ActorName, timeout: float) -> Actor | None:
        """An actor as it is now."""
        return self._compute.actor(name, timeout)

    def create(self, name: ActorName, member: PreparedMember, timeout: float) -> Actor:
        """Make an actor that does not run yet."""
        return self._compute.create(name, member, timeout)

    def restrict(self, actor: Actor, member: PreparedMember, timeout: float) -> Actor:
        """An actor that has its egress policy."""
        return self._compute.restrict(actor, member, timeout)

    def resume(self, actor: Actor, timeout: float) -> Actor:
        """Have an actor run."""
        return self._compute.resume(actor, timeout)

    def suspend(self, actor: Actor, timeout: float) -> Actor:
        """Have an actor suspended."""
        return self._compute.suspend(actor, timeout)

    def delete(self, actor: Actor, timeout: float, *, any_state: bool = False) -> None:
        """Delete an actor."""
        self._compute.delete(actor, timeout, any_state=any_state)

    def delete_template(self, namespace: str, actor_template: str, timeout: float) -> None:
        """Delete an ActorTemplate of Substrate's own."""
        self._compute.delete_template(namespace, actor_template, timeout)

    def ping(self, timeout: float) -> None:
        """See whether Substrate answers."""
        self._compute.ping(timeout)

    def close(self) -> None:
        """Let go of connections and processes."""
        self._compute.close()


def is_revision_ready(revision: PreparedRevision, view: ClusterCache) -> bool:
    """Whether every ActorTemplate of a revision is there as committed, and Ready.

    Raises ComputeRefusedError where one differs or has failed: a spec cannot be changed (facts 10.1), and
    nothing leads out of the phase `Failed`.
    """
    # All are looked at, so that what is refused does not depend on what is ready already.
    ready = [_is_member_ready(revision.agent.namespace, member, view) for member in revision.members]
    return all(ready)


def _is_member_ready(namespace: str, member: PreparedMember, view: ClusterCache) -> bool:
    live = view.actor_template(namespace, member.actor_template)
    if live is None or live.identity.deleting:
        return False
    label = f"the ActorTemplate `{namespace}/{member.actor_template}` in the cluster"
    if live.spec_digest != member.spec_digest:
        raise DriverRejectedError(
            f"{label} is not the one that is committed", "delete it, and apply the ref again"
        )
    if live.readiness is Readiness.FAILED:
        raise DriverRejectedError(f"{label} has failed", "see its status, delete it, and apply the ref again")
    return live.readiness is Readiness.READY


@dataclass(frozen=True, slots=True)
class ClusterAccess:
    """How a cluster is reached: by a kubeconfig, or without one by the service account of a Pod."""

    kubeconfig: Path | None
    namespace: str = ""


@dataclass(frozen=True, slots=True)
class Cluster:
    """A cluster as this process sees it, and the Lease whose holder writes there."""

    api: KubernetesApi
    cache: ClusterCache
    on_event: EventHandler
    lease: LeaseConfig | None

    def wrap_drivers(self, drivers: DriverLookup) -> DriverLookup:
        """Computes that have a revision ready once the cluster has its ActorTemplates ready."""
        return lambda target: ClusterAwareDriver(drivers(target), self.cache)

    def wrap_revision_handler(
        self, handler: Callable[[RevisionEvent], None]
    ) -> Callable[[RevisionEvent], None]:
        """Hear of revisions before somebody else does: another commit is another status."""

        def hear(event: RevisionEvent) -> None:
            if isinstance(event, CommitRead | RevisionPromoted):
                self.cache.wake()
            handler(event)

        return hear

    def create_notifier(self, index: RevisionIndex) -> TemplateNotifier:
        """Has revisions tried again as soon as the cluster has something new for them."""
        return TemplateNotifier(self.cache, index.retry)

    def problem(self) -> str:
        """What cannot be watched just now; empty where all that there is is watched."""
        problems = {
            f"`{scope.resource}`: {state.problem}": None
            for scope, state in self.cache.states().items()
            if state.problem
        }
        return "; ".join(list(problems)[:3])

    def create_controller(
        self, settings: Settings, directory: Path, index: RevisionIndex, store: Store, driver: ActorDriver
    ) -> Controller:
        """What watches and writes, once it is started."""
        templates = driver if isinstance(driver, V04Driver) and not settings.embedded else None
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
    """A cluster of which nothing is asked yet; raises ConnectionFailedError."""
    access = resolve_access(settings, environment, _SERVICE_ACCOUNT, Path.home())
    api = connect(access.kubeconfig, settings.kube_context or None)
    return Cluster(api, ClusterCache(), on_event, resolve_lease(settings, access.namespace))


def resolve_access(
    settings: Settings, environment: Mapping[str, str], account: Path, home: Path
) -> ClusterAccess:
    """What was asked for, else the service account of a Pod, else the user's kubeconfig."""
    if settings.kubeconfig is not None:
        return ClusterAccess(settings.kubeconfig)
    is_pod = bool(environment.get("KUBERNETES_SERVICE_HOST")) and (account / "token").is_file()
    if is_pod and not settings.kube_context:
        return ClusterAccess(None, (account / "namespace").read_text().strip())
    return ClusterAccess(Path(environment.get("KUBECONFIG") or home / ".kube" / "config"))


def resolve_lease(settings: Settings, pod_namespace: str) -> LeaseConfig | None:
    """The Lease that was asked for, else that of a Pod's namespace; its holder is this very process."""
    reference = settings.cluster_lease or (f"{pod_namespace}/{_DEFAULT_LEASE_NAME}" if pod_namespace else "")
    if not reference or settings.cluster_writes == "nothing":
        return None
    namespace, _, name = reference.partition("/")
    return LeaseConfig(namespace, name, f"{socket.gethostname()}-{secrets.token_hex(4)}")


def controller_options(settings: Settings) -> ControllerOptions:
    """What is watched and written by the settings."""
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
        return CommitCheck(path, settings.ref)
    return RemoteCommitCheck(settings.repo, lambda: index.commit, directory / "cluster")
