"""Write the status of PreparedRevisions, and the capabilities of Harnesses.

There is no leader election, so each replica corrects a status that differs from its own view. It repeats a
problem with growing delays, so that replicas that disagree do not overwrite each other in a tight loop.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from http import HTTPStatus
from typing import Any, Final

from kagent_apply.controller.applied import AppliedRevision, Failure
from kagent_apply.controller.client import (
    FIELD_MANAGER,
    HARNESSES,
    REVISIONS,
    Kubernetes,
    KubernetesError,
    Object,
    Resource,
    object_key,
)
from kagent_apply.controller.events import ControllerEvent, EventHandler, EventKind
from kagent_apply.revisions.outages import LastFailure
from kagent_render.common.diagnostics.reasons import Condition
from kagent_render.common.net import Backoff
from kagent_render.compiler.capabilities import CAPABILITY_TYPES, COUNT, FLAG, CapabilityRecord
from kagent_render.compiler.capabilities.loader import load_catalog

_MAX_MESSAGE_CHARS: Final = 32_768
_TIME_FORMAT: Final = "%Y-%m-%dT%H:%M:%SZ"
_STATUS_CAPABILITIES: Final = (
    *("nativeAgentTools", "maxNativeAgentDepth", "dedicatedAgentTools", "mcpInjection", "streaming"),
    *("interruption", "inputRequired", "approvals", "inputModalities", "outputModalities", "resume"),
    "checkpoint",
)


def build_conditions(failure: Failure | None) -> list[dict[str, str]]:
    """Return a PreparedRevision's status conditions, including `Ready`, without times and generations.

    Conditions after the failed one are `Unknown`. A permanent failure adds `Stalled`, which tells Flux and
    Argo CD to stop waiting.
    """
    order = list(Condition)
    failed_at = order.index(failure.condition) if failure else len(order)
    statuses = {str(name): "True" if at < failed_at else "Unknown" for at, name in enumerate(order)}
    statuses["Ready"] = "True"
    found = {
        name: {
            "type": name,
            "status": status,
            "reason": name if status == "True" else "Pending",
            "message": "",
        }
        for name, status in statuses.items()
    }
    if failure is not None:
        cause = {"reason": failure.reason, "message": failure.message[:_MAX_MESSAGE_CHARS]}
        for name in (str(failure.condition), "Ready"):
            found[name] = {"type": name, "status": "False", **cause}
        if failure.is_final:
            found["Stalled"] = {"type": "Stalled", "status": "True", **cause}
    return list(found.values())


@dataclass(slots=True)
class _Report:
    """What this replica last said about a revision, and the `time.monotonic()` at which it may repeat it."""

    verdict: object
    repeat_at: float = 0.0
    backoff: Backoff = field(default_factory=lambda: Backoff(10.0, 300.0))


class StatusWriter:
    """Patches the statuses that are out of date. Its methods raise KubernetesError."""

    def __init__(self, api: Kubernetes, on_event: EventHandler) -> None:
        self._api = api
        self._on_event = on_event
        self._reported: dict[str, _Report] = {}

    def write_revision(self, applied: AppliedRevision, failure: Failure | None, serving: str) -> None:
        """Write a PreparedRevision's status. `serving` is the digest that new instances use, or empty."""
        value = applied.value
        uid, generation = value["metadata"]["uid"], value["metadata"]["generation"]
        present = dict(value.get("status") or {})
        present.pop("lastFailure", None)  # It is written separately, and a merge patch keeps it.
        earlier = {condition["type"]: condition for condition in present.get("conditions", ())}
        now = datetime.now(UTC).strftime(_TIME_FORMAT)
        conditions = []
        for condition in build_conditions(failure):
            before = earlier.get(condition["type"], {})
            since = before["lastTransitionTime"] if before.get("status") == condition["status"] else now
            conditions.append({**condition, "observedGeneration": generation, "lastTransitionTime": since})
        status = {
            "observedGeneration": generation,
            "agent": applied.agent.agent_template if applied.agent else "",
            "servingRevision": serving,
            "conditions": conditions,
        }
        verdict = generation, failure, serving
        report = self._reported.get(uid)
        if failure is None or report is None or report.verdict != verdict:
            if status == present or self._patch(REVISIONS, value, status):
                self._reported[uid] = _Report(verdict)
        elif (
            status != present
            and time.monotonic() >= report.repeat_at
            and self._patch(REVISIONS, value, status)
        ):
            report.repeat_at = time.monotonic() + report.backoff.next_delay()

    def write_last_failure(self, applied: AppliedRevision, failure: LastFailure) -> None:
        """Write `status.lastFailure`, unless it already has a failure of the same second or a later one.

        Each replica sees only its own turns. They agree because the latest failure wins and none is cleared.
        """
        failed_at = failure.time.strftime(_TIME_FORMAT)
        present = (applied.value.get("status") or {}).get("lastFailure")
        if present and present["time"] >= failed_at:
            return
        fields = {
            "time": failed_at,
            "revision": failure.revision,
            "reason": failure.reason,
            "message": failure.message[:_MAX_MESSAGE_CHARS],
        }
        self._patch(REVISIONS, applied.value, {"lastFailure": fields})

    def write_harnesses(self, revisions: Iterable[AppliedRevision]) -> None:
        """Copy the capabilities of a built-in runtime to the status of each Harness that uses that runtime.

        Capabilities that another controller wrote are left alone.
        """
        catalog = {record.name: record for record in load_catalog()}
        records = {
            (revision.lock.pair.namespace, revision.lock.pair.harness): catalog.get(revision.lock.runtime)
            for revision in revisions
            if revision.lock is not None
        }
        for harness in self._api.list(HARNESSES) or ():
            record = records.get(object_key(harness))
            if record is None or _has_other_manager(harness["metadata"].get("managedFields", ())):
                continue
            capabilities = {name: _status_value(record, name) for name in _STATUS_CAPABILITIES}
            capabilities["version"] = record.version
            if capabilities != (harness.get("status") or {}).get("capabilities"):
                self._patch(HARNESSES, harness, {"capabilities": capabilities})

    def keep_only(self, revisions: Sequence[AppliedRevision]) -> None:
        """Forget what was last reported for each PreparedRevision that is not in `revisions`."""
        for uid in self._reported.keys() - {revision.value["metadata"]["uid"] for revision in revisions}:
            del self._reported[uid]

    def _patch(self, resource: Resource, value: Object, status: Mapping[str, Any]) -> bool:
        """Write a status and update `value`. Return False if the object has changed since it was listed."""
        try:
            value.update(self._api.patch_status(resource, value, status))
        except KubernetesError as error:
            if error.status not in (HTTPStatus.CONFLICT, HTTPStatus.NOT_FOUND):
                raise
            return False
        self._on_event(ControllerEvent(EventKind.STATUS_WRITTEN, "", str(resource), *object_key(value)))
        return True


def _has_other_manager(entries: Iterable[Mapping[str, Any]]) -> bool:
    return any(
        entry["manager"] != FIELD_MANAGER and "f:capabilities" in entry["fieldsV1"].get("f:status", {})
        for entry in entries
    )


def _status_value(record: CapabilityRecord, name: str) -> bool | int | str | list[str]:
    """Return a runtime's declared value for a capability, or false, zero or an empty list if unknown."""
    value = record.capability(name).value
    if CAPABILITY_TYPES[name] == FLAG:
        return value is True
    if CAPABILITY_TYPES[name] == COUNT:
        return value if isinstance(value, int) else 0
    return list(value) if isinstance(value, tuple) else []
