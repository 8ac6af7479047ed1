"""Compute the status of Agents, Harnesses and AgentTemplates, and write it with server-side apply.

Writes are never forced, so fields that another manager owns are left unchanged.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from kagent_apply.controller.client import (
    AGENT_TEMPLATES,
    AGENTS,
    HARNESSES,
    ApiResource,
    ApiResponse,
    KubernetesApi,
)
from kagent_apply.controller.commit_status import (
    CommitStatus,
    CommittedHarness,
    CommittedPair,
    StatusCondition,
)
from kagent_apply.controller.events import ControllerEvent, EventHandler, EventKind
from kagent_apply.controller.informer import ALL_NAMESPACES, ClusterCache, Scope
from kagent_apply.controller.objects import (
    FIELD_MANAGER,
    LiveObject,
    StatusFields,
    StatusPath,
    join_status,
    parse_resource,
)
from kagent_apply.model.instance import AgentName
from kagent_apply.revisions.status import PairStatus
from kagent_render.common.formats.json import json_digest

_MAX_MESSAGE_CHARS: Final = 32_768
_UPSTREAM_VERSION: Final = "v1alpha3"
_PREPARED: Final = "Prepared"
_TIME: Final = "lastTransitionTime"

_APPLY_CONTENT_TYPE: Final = "application/apply-patch+yaml"  # JSON is valid YAML
_CONFLICT: Final = 409
_MANAGER_CONFLICT: Final = "FieldManagerConflict"
_NOT_FOUND: Final = 404
_RETRYABLE_STATUSES: Final = frozenset({429, *range(500, 600)})


@dataclass(frozen=True, slots=True)
class StatusPatch:
    """A planned status update.

    Attributes:
        fields: The fields to apply.
        skipped: The fields that other managers own, with each manager's name.
        is_needed: Whether applying `fields` would change or remove anything.
    """

    fields: StatusFields
    skipped: Mapping[StatusPath, str]
    is_needed: bool


def harness_status(
    live: LiveObject, committed: CommittedHarness, has_pool: bool | None, now: str
) -> StatusFields:
    """Return the desired status of a Harness whose live spec matches the commit."""
    ready = _harness_ready_condition(committed, has_pool)
    present = live.status.get(("conditions", ready.type))
    return {
        ("observedGeneration",): live.identity.generation,
        ("capabilities",): dict(committed.capabilities),
        ("conditions", ready.type): _format_condition(ready, live, [present], now),
    }


def template_status(
    live: LiveObject, pairs: Sequence[tuple[CommittedPair, PairStatus | None]], now: str
) -> StatusFields:
    """Return the desired status of an AgentTemplate whose live spec matches the commit."""
    fields: StatusFields = {("observedGeneration",): live.identity.generation}
    for pair, status in pairs:
        fields["harnesses", pair.agent.harness] = _pair_entry(live, pair, status, now)
    return fields


def agent_status(
    live: LiveObject, pair: CommittedPair, status: PairStatus | None, image: str, now: str
) -> StatusFields:
    """Return the desired status of a kagent 1.0 Agent whose live spec matches the commit."""
    values = {
        "observedGeneration": live.identity.generation,
        "desiredRevision": pair.revision,
        "latestSuccessfulRevision": status.serving if status is not None else "",
        "workloadImage": image,
    }
    fields: StatusFields = {(name,): value for name, value in values.items() if value}
    for condition in _pair_conditions(live, pair, status):
        path = "conditions", condition.type
        fields[path] = _format_condition(condition, live, [live.status.get(path)], now)
    return fields


def plan_status_patch(live: LiveObject, desired: StatusFields) -> StatusPatch:
    """Plan a patch that sets the `desired` status fields, except those owned by another field manager."""
    skipped = {path: other for path in desired if (other := live.owners.other_manager(path)) is not None}
    fields = {path: value for path, value in desired.items() if path not in skipped}
    differs = any(not _is_equivalent(value, live.status.get(path)) for path, value in fields.items())
    return StatusPatch(fields, skipped, differs or bool(live.owners.own - fields.keys()))


def strip_timestamps(value: Any) -> Any:
    """Return a copy of `value` without `lastTransitionTime` fields."""
    if isinstance(value, dict):
        return {key: strip_timestamps(item) for key, item in value.items() if key != _TIME}
    return [strip_timestamps(item) for item in value] if isinstance(value, list) else value


def _harness_ready_condition(committed: CommittedHarness, has_pool: bool | None) -> StatusCondition:
    selector = ",".join(f"{key}={value}" for key, value in committed.pool_labels.items())
    pool = f"a WorkerPool labeled `{selector}`"
    if committed.error is not None:
        return StatusCondition("Ready", "False", *committed.error)
    if has_pool is None:
        return StatusCondition(
            "Ready", "Unknown", "WorkerPoolUnknown", f"cannot determine whether {pool} exists"
        )
    if not has_pool:
        return StatusCondition("Ready", "False", "WorkerPoolNotFound", f"cannot find {pool}")
    return StatusCondition("Ready", "True", "Ready")


def _pair_entry(
    live: LiveObject, pair: CommittedPair, status: PairStatus | None, now: str
) -> Mapping[str, Any]:
    present = live.status.get(("harnesses", pair.agent.harness))
    existing = present.get("conditions") if isinstance(present, dict) else None
    conditions = existing if isinstance(existing, list) else []
    entry: dict[str, Any] = {
        "harness": pair.agent.harness,
        "desiredRevision": pair.revision or _placeholder_revision(live, pair),
        "conditions": [
            _format_condition(condition, live, conditions, now)
            for condition in _pair_conditions(live, pair, status)
        ],
    }
    if status is not None and status.serving:
        entry["latestSuccessfulRevision"] = status.serving
    return entry


def _placeholder_revision(live: LiveObject, pair: CommittedPair) -> str:
    """Return a stand-in digest to report as `desiredRevision` for a pair that failed to compile.

    Such a pair has no revision, but the AgentTemplate CRD requires this status field.
    """
    return json_digest(
        {
            "uid": live.identity.uid,
            "generation": live.identity.generation,
            "specDigest": live.spec_digest,
            "harness": pair.agent.harness,
        }
    )


def _pair_conditions(
    live: LiveObject, pair: CommittedPair, status: PairStatus | None
) -> Iterable[StatusCondition]:
    """Return the conditions to report for a pair in the status of its Agent or AgentTemplate.

    In v1alpha3, kagent-render's `Prepared` condition is replaced by a `Ready` condition.
    """
    if not live.identity.api_version.endswith(f"/{_UPSTREAM_VERSION}"):
        return pair.conditions
    return [
        _pair_ready_condition(pair, item, status) if item.type == _PREPARED else item
        for item in pair.conditions
    ]


def _pair_ready_condition(
    pair: CommittedPair, prepared: StatusCondition, status: PairStatus | None
) -> StatusCondition:
    """Build a pair's `Ready` condition, which is true once new instances use its committed revision."""
    if prepared.status != "True":
        return StatusCondition("Ready", prepared.status, prepared.reason, prepared.message)
    if status is not None and status.serving == pair.revision:
        return StatusCondition("Ready", "True", "Ready")
    problem = status.problem if status is not None else ""
    return StatusCondition(
        "Ready", "False", "ActorTemplatePending", problem or "new instances cannot use this revision yet"
    )


def _format_condition(
    condition: StatusCondition, live: LiveObject, present: Sequence[Any], now: str
) -> dict[str, Any]:
    """Serialize a condition, keeping the existing transition time if its status has not changed."""
    before = next(
        (item for item in present if isinstance(item, dict) and item.get("type") == condition.type), {}
    )
    since = before.get(_TIME) if before.get("status") == condition.status else None
    return {
        "type": condition.type,
        "status": condition.status,
        "reason": condition.reason,
        "message": condition.message[:_MAX_MESSAGE_CHARS],
        "observedGeneration": live.identity.generation,
        _TIME: since if isinstance(since, str) else now,
    }


def _is_equivalent(desired: Any, present: Any) -> bool:
    """Compare two status values, ignoring the order of conditions."""
    return bool(_sort_conditions(desired) == _sort_conditions(present))


def _sort_conditions(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _sort_conditions(item) for key, item in value.items()}
    if isinstance(value, list) and all(isinstance(item, dict) for item in value):
        return sorted((_sort_conditions(item) for item in value), key=lambda item: str(item.get("type")))
    return value


class StatusWriter:
    """Writes a commit's check results to the status of Agents, Harnesses and AgentTemplates in the cluster.

    If the API server permanently rejects an update, the same update is not sent again until the object
    changes.
    """

    def __init__(self, api: KubernetesApi, cache: ClusterCache, on_event: EventHandler) -> None:
        self._api = api
        self._cache = cache
        self._on_event = on_event
        self._written: dict[str, tuple[str, Any]] = {}
        self._skipped: dict[str, Mapping[Any, str]] = {}

    def publish(
        self,
        committed: CommitStatus,
        statuses: Mapping[AgentName, PairStatus],
        now: str,
        may_write: Callable[[], bool],
    ) -> None:
        """Update every status that is out of date, stopping if `may_write` returns False.

        An object whose live spec differs from the commit keeps its old status and `observedGeneration`.

        Raises:
            KubernetesError: The API server is unreachable.
        """
        alive: set[str] = set()
        for resource, live, desired in self._desired_statuses(committed, statuses, now):
            alive.add(live.identity.uid)
            patch = plan_status_patch(live, desired)
            self._report_skipped(resource, live, patch)
            if patch.is_needed and self._is_new(live, patch):
                if not may_write():
                    return
                self._write(resource, live, patch)
        self._forget(alive)

    def _desired_statuses(
        self, committed: CommitStatus, statuses: Mapping[AgentName, PairStatus], now: str
    ) -> Iterator[tuple[ApiResource, LiveObject, StatusFields]]:
        """Yield each object whose status this controller manages, with its desired status."""
        harnesses = {(harness.namespace, harness.name): harness for harness in committed.harnesses}
        pairs, agents = defaultdict(list), {}
        for pair in committed.pairs:
            key = pair.agent.namespace, pair.agent.agent_template
            if pair.agent in committed.agent_images:
                agents[key] = pair, statuses.get(pair.agent), committed.agent_images[pair.agent]
            else:
                pairs[key].append((pair, statuses.get(pair.agent)))
        for resource in (HARNESSES, AGENT_TEMPLATES, AGENTS):
            for live in self._cache.objects(resource):
                key = live.identity.namespace, live.identity.name
                match _compare_with_commit(resource, live, committed):
                    case "same" if resource is AGENT_TEMPLATES:
                        yield resource, live, template_status(live, pairs[key], now)
                    case "same" if resource is AGENTS and key in agents:
                        yield resource, live, agent_status(live, *agents[key], now)
                    case "same" if resource is HARNESSES and key in harnesses:
                        harness = harnesses[key]
                        pool = self._cache.has_worker_pool(harness.pool_namespace, harness.pool_labels)
                        yield resource, live, harness_status(live, harness, pool, now)
                    case "gone":
                        yield resource, live, {}

    def _is_new(self, live: LiveObject, patch: StatusPatch) -> bool:
        """Check that this patch has not already been sent for this resource version."""
        previous = self._written.get(live.identity.uid)
        return previous is None or previous != (live.identity.resource_version, _patch_content(patch))

    def _write(self, resource: ApiResource, live: LiveObject, patch: StatusPatch) -> None:
        response = self._apply(resource, live, patch.fields)
        if response.status in _RETRYABLE_STATUSES or _is_version_conflict(response):
            if response.status != _CONFLICT:
                self._emit(EventKind.STATUS_REFUSED, resource, live, _rejection_message(response))
            return
        after = parse_resource(resource, response.value) if not response.failed else None
        version = (after or live).identity.resource_version
        self._written[live.identity.uid] = version, _patch_content(patch)
        if after is not None:
            self._cache.put(self._scope(resource, live), after)
            self._emit(EventKind.STATUS_WRITTEN, resource, live, "updated status")
        elif response.status == _CONFLICT:
            self._refresh_after_conflict(resource, live, patch)
        elif response.status != _NOT_FOUND:
            self._emit(EventKind.STATUS_REFUSED, resource, live, _rejection_message(response))

    def _refresh_after_conflict(self, resource: ApiResource, live: LiveObject, patch: StatusPatch) -> None:
        """Reload an object into the cache after a status update conflicted with another field manager.

        The next update can then leave out the fields that the other manager owns.
        """
        identity = live.identity
        version = identity.api_version.rpartition("/")[2]
        response = self._api.request(
            "GET", resource.object_path(version, identity.namespace, identity.name), {}
        )
        current = parse_resource(resource, response.value)
        if current is not None:
            self._cache.put(self._scope(resource, live), current)
        if not isinstance(current, LiveObject) or not any(
            current.owners.other_manager(path) for path in patch.fields
        ):
            self._emit(
                EventKind.STATUS_LEFT, resource, live, "status update conflicts with another field manager"
            )

    def _apply(self, resource: ApiResource, live: LiveObject, fields: StatusFields) -> ApiResponse:
        identity = live.identity
        version = identity.api_version.rpartition("/")[2]
        path = f"{resource.object_path(version, identity.namespace, identity.name)}/status"
        body: dict[str, Any] = {
            "apiVersion": identity.api_version,
            "kind": resource.kind,
            # The status endpoint ignores the UID. The resource version prevents a write to a new object that
            # has the same name.
            "metadata": {
                "namespace": identity.namespace,
                "name": identity.name,
                "resourceVersion": identity.resource_version,
            },
        }
        if fields:  # the server rejects an empty status; omitting it removes our fields
            body["status"] = join_status(fields)
        query = {"fieldManager": FIELD_MANAGER, "fieldValidation": "Strict"}
        return self._api.request("PATCH", path, query, body, _APPLY_CONTENT_TYPE)

    def _scope(self, resource: ApiResource, live: LiveObject) -> Scope:
        namespaced = Scope(resource, live.identity.namespace)
        return namespaced if namespaced in self._cache.states() else Scope(resource, ALL_NAMESPACES)

    def _report_skipped(self, resource: ApiResource, live: LiveObject, patch: StatusPatch) -> None:
        if self._skipped.get(live.identity.uid, {}) == patch.skipped:
            return
        self._skipped[live.identity.uid] = patch.skipped
        if patch.skipped:
            others = ", ".join(f"`{other}`" for other in sorted(set(patch.skipped.values())))
            paths = ", ".join(f"`{'/'.join(path)}`" for path in sorted(patch.skipped))
            self._emit(
                EventKind.STATUS_LEFT, resource, live, f"skipped status fields {paths}: owned by {others}"
            )

    def _forget(self, alive: set[str]) -> None:
        for by_uid in (self._written, self._skipped):
            for uid in by_uid.keys() - alive:
                del by_uid[uid]

    def _emit(self, kind: EventKind, resource: ApiResource, live: LiveObject, message: str) -> None:
        identity = live.identity
        self._on_event(ControllerEvent(kind, message, str(resource), identity.namespace, identity.name))


def _compare_with_commit(resource: ApiResource, live: LiveObject, committed: CommitStatus) -> str:
    """Compare an object in the cluster with Git, to decide how to update its status.

    Return "same" if its spec matches the commit, "gone" if it was removed from Git but still has status
    fields that this controller wrote, and "" if it should be left alone.
    """
    if live.identity.deleting:
        return ""
    digest = committed.spec_digests.get((resource.kind, live.identity.namespace, live.identity.name))
    if digest is None:
        return "gone" if live.owners.own and not committed.problem else ""
    return "same" if digest and digest == live.spec_digest else ""


def _is_version_conflict(response: ApiResponse) -> bool:
    """Check whether a write failed because the object changed, and not because of field ownership."""
    details = response.value.get("details")
    causes = details.get("causes") if isinstance(details, dict) else None
    return response.status == _CONFLICT and not (
        isinstance(causes, list)
        and any(isinstance(cause, dict) and cause.get("reason") == _MANAGER_CONFLICT for cause in causes)
    )


def _patch_content(patch: StatusPatch) -> Any:
    return strip_timestamps(join_status(patch.fields))


def _rejection_message(response: ApiResponse) -> str:
    return f"status update failed with HTTP {response.status}"
