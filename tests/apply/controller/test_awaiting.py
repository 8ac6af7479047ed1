from __future__ import annotations

import dataclasses
import queue

import pytest

from kagent_apply.controller.client import ACTOR_TEMPLATES
from kagent_apply.controller.informer import ClusterCache, Scope, TemplateNotifier
from kagent_apply.controller.objects import Readiness
from tests.apply.controller.objects import NAMESPACE, live_template

SCOPE = Scope(ACTOR_TEMPLATES, NAMESPACE)
PENDING = dataclasses.replace(live_template("root"), readiness=Readiness.PENDING)


@pytest.mark.parametrize(
    ("later", "matters"),
    [
        ([live_template("root")], True),
        ([], True),
        ([PENDING, live_template("reviewer")], True),
        ([dataclasses.replace(PENDING, spec_digest="sha256:1")], True),
        ([dataclasses.replace(PENDING, identity=live_template("root", deleting=True).identity)], True),
        (
            [dataclasses.replace(PENDING, identity=live_template("root", resource_version="2").identity)],
            False,
        ),
    ],
)
def test_notifier_reports_only_relevant_changes(later: list[object], matters: bool) -> None:
    cache, notifications = ClusterCache(), queue.SimpleQueue[str]()
    notifier = TemplateNotifier(cache, lambda: notifications.put("changed"), pause=0.0)
    notifier.start()
    try:
        cache.replace(SCOPE, [PENDING])
        assert notifications.get(timeout=60)
        cache.replace(SCOPE, later)  # type: ignore[arg-type]
        if not matters:
            cache.replace(SCOPE, [live_template("other")])  # Only this change is reported.
        assert notifications.get(timeout=60)
    finally:
        assert notifier.close(60)
    assert notifications.empty()
