"""What is written of a status, and what of it is somebody else's: values in, values out.

Writes the status of Harnesses and AgentTemplates by server-side apply, and never by force.
"""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from kagent_apply.controller.client import AGENT_TEMPLATES, HARNESSES
from kagent_apply.controller.commit_status import StatusCondition
from kagent_apply.controller.events import ControllerEvent, EventKind
from kagent_apply.controller.informer import ALL_NAMESPACES, Scope
from kagent_apply.controller.objects import FIELD_MANAGER, LiveObject, join_status, parse_resource
from kagent_render.formats.json import json_digest

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

    from kagent_apply.controller.client import ApiResource, ApiResponse, KubernetesApi
    from kagent_apply.controller.commit_status import CommitStatus, CommittedHarness, CommittedPair
    from kagent_apply.controller.events import EventHandler
    from kagent_apply.controller.informer import ClusterCache
    from kagent_apply.controller.objects import StatusFields, StatusPath
    from kagent_apply.model.instance import AgentName
    from kagent_apply.revisions.status import PairStatus


_MAX_MESSAGE_CHARS: Final = 32_768
_UPSTREAM_VERSION: Final = "v1alpha3"
_PREPARED: Final = "Prepared"
_TIME: Final = "lastTransitionTime"

_APPLY_CONTENT_TYPE: Final = "application/apply-patch+yaml"  # JSON is YAML
_CONFLICT: Final = 409
_MANAGER_CONFLICT: Final = "FieldManagerConflict"
_NOT_FOUND: Final = 404
_RETRYABLE_STATUSES: Final = frozenset({429, *range(500, 600)})


@dataclass(frozen=True, slots=True)
class StatusPatch:
    """The pieces to apply, and those that stay as others have them, by path with the other's name.

    `is_due`: what is there differs from the pieces, or holds one of ours that is not wanted any more.
    """

    fields: StatusFields
    skipped: Mapping[StatusPath, str]
    is_needed: bool


def harness_status(
    live: LiveObject, committed: CommittedHarness, has_pool: bool | None, now: str
) -> StatusFields:
    """The status of a Harness whose live spec is the committed one."""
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
    """The status of an AgentTemplate whose live spec is the committed one, with all its pairs."""
    fields: StatusFields = {("observedGeneration",): live.identity.generation}
    for pair, status in pairs:
        fields["harnesses", pair.agent.harness] = _pair_entry(live, pair, status, now)
    return fields


def plan_status_patch(live: LiveObject, desired: StatusFields) -> StatusPatch:
    """What of the wanted pieces to apply, and whether there is anything to do."""
    skipped = {path: other for path in desired if (other := live.owners.other_manager(path)) is not None}
    fields = {path: value for path, value in desired.items() if path not in skipped}
    differs = any(not _is_equivalent(value, live.status.get(path)) for path, value in fields.items())
    return StatusPatch(fields, skipped, differs or bool(live.owners.own - fields.keys()))


def strip_timestamps(value: Any) -> Any:
    """The same without times, to see whether there is anything new to say."""
    if isinstance(value, dict):
        return {key: strip_timestamps(item) for key, item in value.items() if key != _TIME}
    return [strip_timestamps(item) for item in value] if isinstance(value, list) else value


def _harness_ready_condition(committed: CommittedHarness, has_pool: bool | None) -> StatusCondition:
    pool = f"WorkerPool `{committed.namespace}/{committed.worker_pool}`"
    if committed.error is not None:
        return StatusCondition("Ready", "False", *committed.error)
    if has_pool is None:
        return StatusCondition(
            "Ready", "Unknown", "WorkerPoolUnknown", f"nobody can tell whether {pool} is there"
        )
    if not has_pool:
        return StatusCondition("Ready", "False", "WorkerPoolNotFound", f"{pool} is not there")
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
    """What stands for a revision that could not be made, since the field may not be empty (facts 1.3)."""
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
    """The conditions of a pair; upstream's version has `Ready` in the place of `Prepared` (facts 1.3)."""
    if not live.identity.api_version.endswith(f"/{_UPSTREAM_VERSION}"):
        return pair.conditions
    return [
        _pair_ready_condition(pair, item, status) if item.type == _PREPARED else item
        for item in pair.conditions
    ]


def _pair_ready_condition(
    pair: CommittedPair, prepared: StatusCondition, status: PairStatus | None
) -> StatusCondition:
    """What is prepared is ready once it serves."""
    if prepared.status != "True":
        return StatusCondition("Ready", prepared.status, prepared.reason, prepared.message)
    if status is not None and status.serving == pair.revision:
        return StatusCondition("Ready", "True", "Ready")
    problem = status.problem if status is not None else ""
    return StatusCondition(
        "Ready", "False", "ActorTemplatePending", problem or "the revision does not serve yet"
    )


def _format_condition(
    condition: StatusCondition, live: LiveObject, present: Sequence[Any], now: str
) -> dict[str, Any]:
    """A condition, which has its time from the one of its type that is there with the same status."""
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
    """Whether two values are equal; a server may keep conditions in another order."""
    return bool(_sort_conditions(desired) == _sort_conditions(present))


def _sort_conditions(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _sort_conditions(item) for key, item in value.items()}
    if isinstance(value, list) and all(isinstance(item, dict) for item in value):
        return sorted((_sort_conditions(item) for item in value), key=lambda item: str(item.get("type")))
    return value


class StatusWriter:
    """Keeps the status of what is committed as the commit says; remembers what was told and refused."""

    def __init__(self, api: KubernetesApi, view: ClusterCache, on_event: EventHandler) -> None:
        self._api = api
        self._view = view
        self._tell = on_event
        self._written: dict[str, tuple[str, Any]] = {}
        self._left: dict[str, Mapping[Any, str]] = {}

    def publish(
        self,
        committed: CommitStatus,
        statuses: Mapping[AgentName, PairStatus],
        now: str,
        may_write: Callable[[], bool],
    ) -> None:
        """Write every status that differs, while `may_write`; raises ApiError where there is no answer.

        An object whose live spec is not the committed one keeps the status that it has, which says by its
        `observedGeneration` that it is of an earlier one.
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
        """Every live object that there is something to say of, with its whole status."""
        harnesses = {(harness.namespace, harness.name): harness for harness in committed.harnesses}
        pairs = defaultdict(list)
        for pair in committed.pairs:
            key = pair.agent.namespace, pair.agent.agent_template
            pairs[key].append((pair, statuses.get(pair.agent)))
        for resource in (HARNESSES, AGENT_TEMPLATES):
            for live in self._view.objects(resource):
                key = live.identity.namespace, live.identity.name
                match _compare_with_commit(resource, live, committed):
                    case "same" if resource is AGENT_TEMPLATES:
                        yield resource, live, template_status(live, pairs[key], now)
                    case "same" if key in harnesses:
                        pool = self._view.has_worker_pool(key[0], harnesses[key].worker_pool)
                        yield resource, live, harness_status(live, harnesses[key], pool, now)
                    case "gone":
                        yield resource, live, {}

    def _is_new(self, live: LiveObject, patch: StatusPatch) -> bool:
        """Whether this was not written, or refused, for this very state of the object."""
        known = self._written.get(live.identity.uid)
        return known is None or known != (live.identity.resource_version, _patch_content(patch))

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
            self._view.put(self._scope(resource, live), after)
            self._emit(EventKind.STATUS_WRITTEN, resource, live, "the status was written")
        elif response.status == _CONFLICT:
            self._refresh_after_conflict(resource, live, patch)
        elif response.status != _NOT_FOUND:
            self._emit(EventKind.STATUS_REFUSED, resource, live, _rejection_message(response))

    def _refresh_after_conflict(self, resource: ApiResource, live: LiveObject, patch: StatusPatch) -> None:
        """After a conflict: whose the pieces are says the object as it is now, in the next round."""
        identity = live.identity
        version = identity.api_version.rpartition("/")[2]
        response = self._api.request(
            "GET", resource.object_path(version, identity.namespace, identity.name), {}
        )
        current = parse_resource(resource, response.value)
        if current is not None:
            self._view.put(self._scope(resource, live), current)
        if not isinstance(current, LiveObject) or not any(
            current.owners.other_manager(path) for path in patch.fields
        ):
            self._emit(EventKind.STATUS_LEFT, resource, live, "a part of the status is another's")

    def _apply(self, resource: ApiResource, live: LiveObject, fields: StatusFields) -> ApiResponse:
        identity = live.identity
        version = identity.api_version.rpartition("/")[2]
        path = f"{resource.object_path(version, identity.namespace, identity.name)}/status"
        body: dict[str, Any] = {
            "apiVersion": identity.api_version,
            "kind": resource.kind,
            # By its version alone, since a UID is not looked at here: another object that took the name
            # meanwhile must not be told what is said of this one.
            "metadata": {
                "namespace": identity.namespace,
                "name": identity.name,
                "resourceVersion": identity.resource_version,
            },
        }
        if fields:  # an empty status is refused, and one that is left out takes ours back
            body["status"] = join_status(fields)
        query = {"fieldManager": FIELD_MANAGER, "fieldValidation": "Strict"}
        return self._api.request("PATCH", path, query, body, _APPLY_CONTENT_TYPE)

    def _scope(self, resource: ApiResource, live: LiveObject) -> Scope:
        own = Scope(resource, live.identity.namespace)
        return own if own in self._view.states() else Scope(resource, ALL_NAMESPACES)

    def _report_skipped(self, resource: ApiResource, live: LiveObject, patch: StatusPatch) -> None:
        if self._left.get(live.identity.uid, {}) == patch.skipped:
            return
        self._left[live.identity.uid] = patch.skipped
        if patch.skipped:
            others = ", ".join(f"`{other}`" for other in sorted(set(patch.skipped.values())))
            paths = ", ".join(f"`{'/'.join(path)}`" for path in sorted(patch.skipped))
            self._emit(EventKind.STATUS_LEFT, resource, live, f"{paths} of the status belong to {others}")

    def _forget(self, alive: set[str]) -> None:
        for known in (self._written, self._left):
            for uid in known.keys() - alive:
                del known[uid]

    def _emit(self, kind: EventKind, resource: ApiResource, live: LiveObject, message: str) -> None:
        identity = live.identity
        self._tell(ControllerEvent(kind, message, str(resource), identity.namespace, identity.name))


def _compare_with_commit(resource: ApiResource, live: LiveObject, committed: CommitStatus) -> str:
    """`same` where the live spec is the committed one, `gone` where we said something of what is no more."""
    if live.identity.deleting:
        return ""
    digest = committed.spec_digests.get((resource.kind, live.identity.namespace, live.identity.name))
    if digest is None:
        return "gone" if live.owners.own and not committed.problem else ""
    return "same" if digest and digest == live.spec_digest else ""


def _is_version_conflict(response: ApiResponse) -> bool:
    """Whether the object changed since it was seen; it will be seen anew, and then said anew."""
    details = response.value.get("details")
    causes = details.get("causes") if isinstance(details, dict) else None
    return response.status == _CONFLICT and not (
        isinstance(causes, list)
        and any(isinstance(cause, dict) and cause.get("reason") == _MANAGER_CONFLICT for cause in causes)
    )


def _patch_content(patch: StatusPatch) -> Any:
    return strip_timestamps(join_status(patch.fields))


def _rejection_message(response: ApiResponse) -> str:
    return f"the API server answered a status with status {response.status}"
