"""Write logs and metrics for RPCs, tasks, instance operations, Git polls and the Kubernetes controller."""

from __future__ import annotations

import logging
import time
from typing import Final

from a2a.types.a2a_pb2 import TASK_STATE_FAILED, TASK_STATE_REJECTED, Task, TaskState
from google.protobuf.struct_pb2 import Value

from kagent_apply.controller.events import ControllerEvent, EventKind
from kagent_apply.instances.events import OperationEvent, Phase, PhaseResult
from kagent_apply.model.instance import AgentName, Instance
from kagent_apply.revisions import status as revisions
from kagent_apply.server.auth.audit import RpcRecord
from kagent_apply.server.telemetry.logs import Deduplicator
from kagent_apply.server.telemetry.metrics import Metrics
from kagent_runtime.protocol import DRIFT_KEY, NOTICES_KEY, read_failure
from kagent_runtime.usage import read_usage

CONTROLLER_MESSAGES: Final = {
    EventKind.STATUS_WRITTEN: (logging.DEBUG, "updated status"),
    EventKind.TEMPLATE_DELETED: (logging.INFO, "deleted unused ActorTemplate"),
    EventKind.TEMPLATE_KEPT: (logging.INFO, "cancelled deletion of ActorTemplate"),
    EventKind.DELETION_HELD: (logging.WARNING, "garbage collection of ActorTemplates is paused"),
    EventKind.FAILED: (logging.WARNING, "reconciliation failed"),
}
"""The log level and message for each kind of controller event."""

_NORMAL_OUTCOMES: Final = {
    PhaseResult.DONE: "operation finished",
    PhaseResult.LOST: "operation was taken over by another replica or replaced by a newer request",
    PhaseResult.STOPPED: "operation paused for shutdown",
}

_RPC_LOG: Final = logging.getLogger("kagent_apply.rpc")
_TASK_LOG: Final = logging.getLogger("kagent_apply.tasks")
_OPERATION_LOG: Final = logging.getLogger("kagent_apply.instances")
_REVISION_LOG: Final = logging.getLogger("kagent_apply.revisions")
_CLUSTER_LOG: Final = logging.getLogger("kagent_apply.cluster")


class EventReporter:
    """Thread-safe callbacks that turn the server's events into logs and metrics.

    A repeated warning about an operation or a Kubernetes object is logged at debug level instead.
    """

    def __init__(self, metrics: Metrics, *, cluster: bool = False) -> None:
        self._source = "the cluster" if cluster else "the Git ref"
        self._cluster = cluster
        self._metrics = metrics
        self._deduplicator = Deduplicator()
        self._synced = False

    def on_rpc(self, record: RpcRecord) -> None:
        """Log a completed RPC. Only internal errors and operators' actions are above debug level."""
        fields = {"method": record.method, "status": record.status, "seconds": round(record.seconds, 3)}
        if record.incident:
            cause = {"incident": record.incident, "cause": record.cause}
            _RPC_LOG.error("internal error in RPC", extra=fields | cause)
        elif record.owner and record.caller:
            names = {"operator": record.caller.subject, "owner": record.owner, "instance": record.name}
            _RPC_LOG.info("operator called another user's instance", extra=fields | names)
        else:
            _RPC_LOG.debug("RPC finished", extra=fields)

    def on_task(self, instance: Instance, path: str, task: Task) -> None:
        """Record a finished task and its token usage in metrics. Log any failure, notice or tool drift."""
        state, failure = (
            TaskState.Name(task.status.state).removeprefix("TASK_STATE_"),
            read_failure(task.status),
        )
        self._metrics.record_task(state, failure.reason if failure else "")
        if not path:  # A task's usage includes that of its Dedicated agents.
            for model, counts in read_usage(task.metadata).models.items():
                self._metrics.record_tokens(instance.agent, model, counts)
        fields = _pair_fields(instance.agent) | {"instance": instance.id, "member": path, "task": task.id}
        for notice in task.metadata.fields.get(NOTICES_KEY, Value()).list_value.values:
            _TASK_LOG.info("task notice", extra=fields | {"notice": notice.string_value})
        for server in task.metadata.fields.get(DRIFT_KEY, Value()).list_value.values:
            self._metrics.record_drift(instance.agent, server.string_value)
            _TASK_LOG.warning(
                "MCP server's tool set differs from its pin", extra=fields | {"server": server.string_value}
            )
        if task.status.state in (TASK_STATE_FAILED, TASK_STATE_REJECTED):
            cause = {"reason": failure.reason, "problem": failure.message} if failure else {}
            _TASK_LOG.warning("task failed", extra=fields | cause)

    def on_operation(self, event: OperationEvent) -> None:
        """Record the progress of an operation on an instance in metrics and logs.

        The event says that a step ended, that the whole operation ended, or that this replica took over an
        interrupted operation.
        """
        fields: dict[str, object] = {"namespace": event.instance.namespace, "instance": event.instance.id}
        if event.phase is Phase.TAKE_OVER:
            self._metrics.record_takeover()
            _OPERATION_LOG.info("resuming an interrupted operation", extra=fields)
        elif event.phase is Phase.WHOLE:
            self._metrics.record_operation(event.operation.name, event.outcome, event.seconds)
            self._log_outcome(event, fields)
        else:
            self._metrics.record_step(event.operation.name, event.phase, event.outcome, event.seconds)

    def _log_outcome(self, event: OperationEvent, fields: dict[str, object]) -> None:
        operation, failed = event.operation.name, event.outcome not in _NORMAL_OUTCOMES
        subject = f"{operation} {event.instance.namespace}/{event.instance.id}"
        is_new = self._deduplicator.should_log(subject, event.outcome if failed else "")
        fields |= {"operation": operation, "outcome": event.outcome, "seconds": round(event.seconds, 3)}
        level = logging.INFO
        if event.error:
            level, fields["error"] = logging.ERROR, event.error
        elif failed:
            level = logging.WARNING if is_new else logging.DEBUG
        if failed and event.problem:
            fields["problem"] = event.problem
        _OPERATION_LOG.log(level, _NORMAL_OUTCOMES.get(event.outcome, "operation failed"), extra=fields)

    def on_revision(self, event: revisions.RevisionEvent) -> None:
        """Log or record a result of polling Git, such as a new commit, a new revision or a read error."""
        log = _REVISION_LOG
        match event:
            case revisions.RevisionPromoted() | revisions.PairProblem():
                self._log_pair(event)
            case revisions.PairWithdrawn(agent, commit):
                log.info("agent was removed", extra=_pair_fields(agent) | {"commit": commit})
            case revisions.RefProblem(""):
                log.info("%s is readable again", self._source)
            case revisions.RefProblem(problem):
                log.warning("cannot read %s; will retry", self._source, extra={"problem": problem})
            case revisions.RefRead():
                self._metrics.record_ref_read(time.time())
            case revisions.CommitRead(_, pairs) if self._cluster:
                log.info("loaded the applied revisions", extra={"agents": pairs})
            case revisions.CommitRead(commit, 0):
                hint = (
                    "render for a target that `kagent-apply` runs, and commit the output; check that"
                    " the server's `--ref` and `--path` name that branch and the project's directory"
                )
                log.warning("the commit has no agents to serve", extra={"commit": commit, "hint": hint})
            case revisions.CommitRead(commit, pairs):
                log.info("loaded commit", extra={"commit": commit, "agents": pairs})
            case revisions.ListingProblem(problem, commit):
                log.warning(
                    "cannot load some agents in the commit", extra={"problem": problem, "commit": commit}
                )
            case revisions.InitialSyncDone():
                self._log_initial_sync(event)
            case revisions.CacheWriteFailed(problem):
                log.warning("cannot update the revision cache", extra={"problem": problem})

    def _log_pair(self, event: revisions.RevisionPromoted | revisions.PairProblem) -> None:
        level, fields = logging.INFO, _pair_fields(event.agent)
        if isinstance(event, revisions.RevisionPromoted):
            message, fields["revision"] = "serving new revision", event.revision
        elif event.problem:
            level = logging.WARNING
            message, fields["problem"] = "cannot serve the committed revision", event.problem
        else:
            message = "agent recovered"
        fields["commit"] = event.commit
        # At startup, a single summary replaces the lines for individual pairs.
        _REVISION_LOG.log(level if self._synced else logging.DEBUG, message, extra=fields)

    def _log_initial_sync(self, event: revisions.InitialSyncDone) -> None:
        self._synced = True
        if not event.current and not event.behind:
            return
        fields: dict[str, object] = {"commit": event.commit, "agents": event.current + event.behind}
        if event.example is None:
            _REVISION_LOG.info("all agents are up to date", extra=fields)
        else:
            fields |= {"behind": event.behind, "problem": event.example.problem}
            fields |= _pair_fields(event.example.agent)
            _REVISION_LOG.warning(
                "cannot serve the committed revision of some agents; one example is shown", extra=fields
            )

    def on_controller(self, event: ControllerEvent) -> None:
        """Count and log an event from the Kubernetes controller, such as a deletion."""
        self._metrics.record_cluster_event(event.kind)
        level, message = CONTROLLER_MESSAGES[event.kind]
        problem = event.message if level >= logging.WARNING else ""
        subject = f"cluster {event.resource} {event.namespace}/{event.name}"
        is_new = self._deduplicator.should_log(subject, problem)
        optional = {"resource": event.resource, "namespace": event.namespace, "object": event.name}
        fields = {"kind": event.kind, "detail": event.message}
        fields |= {key: value for key, value in optional.items() if value}
        _CLUSTER_LOG.log(logging.DEBUG if problem and not is_new else level, message, extra=fields)


def _pair_fields(agent: AgentName) -> dict[str, object]:
    return {"namespace": agent.namespace, "harness": agent.harness, "agent_template": agent.agent_template}
