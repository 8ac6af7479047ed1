"""Test `kagent-apply stop`, and where an operator can see a stop."""

from __future__ import annotations

from pathlib import Path
from unittest.mock import patch

import pytest

from kagent_apply.instances.service import Operations
from kagent_apply.model.instance import Instance, PreparedRevision
from tests.apply.cli.calling import call
from tests.apply.cli.real_server import get_probe
from tests.apply.cli.service import serving
from tests.apply.revisions.harness import NAMESPACE
from tests.apply.store.conftest import empty_file, shared_database, url
from tests.polling import wait_until

__all__ = ["empty_file", "shared_database", "url"]

pytestmark = pytest.mark.process

REVIEWER = f"{NAMESPACE}/incident-reviewer"


def test_stop_is_visible_and_loses_no_history(tmp_path: Path, url: str) -> None:
    with serving(tmp_path, store=url) as service:
        parent = service.create("coordinator")
        assert service.call("owner", "send", parent, "gooseberry").status == 0

        assert "ask an operator" in service.call("owner", "stop", REVIEWER).err
        stopped = service.call("operator", "stop", "incident-reviewer")
        assert stopped.out == f"stopped: {NAMESPACE}/incident-coordinator, {REVIEWER}\n"
        problem = f"an operator has stopped `{REVIEWER}`"
        wait_until(lambda: service.call("operator", "revisions").out.count(problem) == 2)
        assert problem in service.call("owner", "send", parent, "hello").err
        assert "\nkagent_apply_stopped_agents 1.0" in get_probe(service.probes, "/metrics")[1]
        options = f"--repo={service.upstream.directory}", "--ref=main", f"--state={tmp_path / 'doctor'}"
        doctor = call("doctor", "--echo", f"--store={url}", *options)
        assert doctor.status == 1
        assert problem in doctor.out

        undone = service.call("operator", "stop", REVIEWER, "--undo", "-o", "json")
        assert undone.json == {"undone": [REVIEWER]}
        assert service.call("owner", "send", parent, "hello").status == 0
        assert "gooseberry" in service.call("owner", "tasks", parent).out
        assert "\nkagent_apply_stopped_agents 0.0" in get_probe(service.probes, "/metrics")[1]


def test_message_that_an_undoing_overtakes_is_answered(tmp_path: Path) -> None:
    plan_update = Operations.plan_update
    with serving(tmp_path) as service:
        instance = service.create("reviewer")
        service.call("operator", "stop", REVIEWER)

        def undo_and_plan(operations: Operations, withdrawn: Instance) -> PreparedRevision | None:
            service.call("operator", "stop", REVIEWER, "--undo")
            wait_until(lambda: not service.call("owner", "get", instance).out.count("withdrawn"))
            return plan_update(operations, withdrawn)

        with patch.object(Operations, "plan_update", undo_and_plan):
            sent = service.call("owner", "send", instance, "hello")
        assert (sent.status, sent.err) == (0, "")


@pytest.mark.parametrize("name", ["clerk", "shop/runtime/clerk"])
def test_name_needs_a_namespace_and_no_harness(name: str) -> None:
    result = call("stop", name)
    assert result.status == 2
    assert "NAMESPACE/AGENT" in result.err
