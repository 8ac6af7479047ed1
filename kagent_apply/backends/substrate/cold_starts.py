"""Notice an ActorTemplate whose new actors start cold, as they do after Substrate's gVisor has changed.

A new actor resumes from the memory in its template's golden snapshot, which works only under the sandbox
runtime that took it. Otherwise Substrate silently starts the process afresh, and it never takes the golden
snapshot again. It does stamp each snapshot with its runtime, so a new actor's own snapshot shows whether that
actor could have used the golden one.

The server compares the two whenever it first suspends an actor, which costs no call. `doctor` has no such
memory, and lists the actors instead.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection
from enum import Enum, auto
from typing import Final

from kagent_apply.backends.channels import Transport
from kagent_apply.backends.driver import ActorName, ObservedActor
from kagent_apply.backends.substrate.actors import snapshot_to_resume
from kagent_apply.backends.substrate.calls import RetryBudget, read_pages
from kagent_apply.backends.substrate.tags import get_tag
from kagent_apply.backends.substrate.templates import get_template
from kagent_apply.revisions.status import COLD_START_HINT
from kagent_render.revision.messages import ateapi_v1_pb2 as api

_LOGGER: Final = logging.getLogger(__name__)

_CPU_FEATURES: Final = "cpu_features"
"""The one attribute that need not be equal. It is a bitmask in hexadecimal."""


class FirstStart(Enum):
    """How a new actor started."""

    WARM = auto()
    COLD = auto()
    UNKNOWN = auto()
    """There is no snapshot of a new actor to compare, or Substrate stated no runtime for it."""


class ColdStarts:
    """Remembers the ActorTemplates whose latest new actor started cold. Thread-safe."""

    def __init__(self) -> None:
        self._cold_uids: set[str] = set()

    def is_cold(self, template_uid: str) -> bool:
        """Return whether the latest new actor of the ActorTemplate with this UID started cold."""
        return template_uid in self._cold_uids

    def note_suspend(self, before: ObservedActor, after: ObservedActor) -> None:
        """Learn from a suspend, if it replaced an actor's golden snapshot with one of its own."""
        if before.snapshot is None or after.snapshot is None:
            return
        if not before.borrows_golden_snapshot or after.borrows_golden_snapshot:
            return
        template_uid = before.snapshot.actor_template_uid
        # An actor whose template was created again had to start cold, whatever its runtime.
        if after.snapshot.actor_template_uid != template_uid:
            return
        if judge_first_start(before.snapshot, after.snapshot) is not FirstStart.COLD:
            self._cold_uids.discard(template_uid)
        elif template_uid not in self._cold_uids:
            self._cold_uids.add(template_uid)
            fields = {"namespace": after.template_namespace, "template": after.actor_template}
            _LOGGER.warning("new sandboxes seem to start cold", extra={**fields, "hint": COLD_START_HINT})


def survey_first_starts(
    transport: Transport,
    atespace: str,
    actor_templates: Collection[str],
    new_deadline: Callable[[], RetryBudget],
) -> dict[str, FirstStart]:
    """Return how each ActorTemplate's newest actor started, of those with a snapshot of their own."""
    newest: dict[str, api.Actor] = {}
    for page in read_pages(transport, api.ListActorsRequest(atespace=atespace), new_deadline):
        for actor in page.actors:
            snapshot = snapshot_to_resume(actor)
            # A fork started from its checkpoint, which says nothing about the golden snapshot.
            if snapshot is None or snapshot.owner != api.SNAPSHOT_OWNER_ACTOR or actor.source_tag.name:
                continue
            name = actor.actor_template.name
            if name not in newest or _created_at(actor) > _created_at(newest[name]):
                newest[name] = actor

    starts = dict.fromkeys(actor_templates, FirstStart.UNKNOWN)
    for name in starts.keys() & newest.keys():
        starts[name] = _judge_actor(transport, newest[name], new_deadline())
    return starts


def judge_first_start(golden: api.Snapshot, own: api.Snapshot) -> FirstStart:
    """Return whether the runtime that took an actor's `own` snapshot can restore the `golden` one.

    The rule is that of `VersionedSandboxCompat` in Substrate's API.
    """
    needed = golden.sandbox_runtime.version
    offered = own.sandbox_runtime.version
    if not needed.attributes or not offered.attributes:
        return FirstStart.UNKNOWN
    if needed.schema_version != offered.schema_version:
        return FirstStart.COLD
    offered_values = {attribute.key: attribute.value for attribute in offered.attributes}
    for attribute in needed.attributes:
        if attribute.key not in offered_values or not _is_satisfied(attribute, offered_values[attribute.key]):
            return FirstStart.COLD
    return FirstStart.WARM


def _is_satisfied(needed: api.AttributeEntry, offered: str) -> bool:
    if needed.key != _CPU_FEATURES or needed.value == offered:
        return needed.value == offered
    # A newer CPU restores an older one's snapshot, but not the reverse.
    try:
        return int(needed.value, 16) & ~int(offered, 16) == 0
    except ValueError:
        return False


def _judge_actor(transport: Transport, actor: api.Actor, deadline: RetryBudget) -> FirstStart:
    template_name = ActorName(actor.actor_template.atespace, actor.actor_template.name)
    template = get_template(transport, template_name, deadline)
    # An actor that is older than its template came to it through an update, and not from its golden snapshot.
    if template is None or _created_at(actor) < _created_at(template):
        return FirstStart.UNKNOWN
    golden_tag = template.status.golden_snapshot_status.golden_tag
    golden = get_tag(transport, golden_tag, deadline) if golden_tag.name else None
    own = snapshot_to_resume(actor)
    if golden is None or own is None:
        return FirstStart.UNKNOWN
    return judge_first_start(golden.status.snapshot, own)


def _created_at(resource: api.Actor | api.ActorTemplate) -> int:
    return resource.metadata.create_time.ToNanoseconds()
