"""Test what operators can do: update, stop and expire instances, and see outdated ones."""

from __future__ import annotations

import json
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

from kagent_apply import Settings
from kagent_apply.instances.expiry import IdleDeleter
from kagent_apply.store.interface import TaskOpenError
from kagent_apply.store.schema import TASK
from tests.apply.cli.calling import call
from tests.apply.cli.real_server import get_probe
from tests.apply.cli.service import Service, serving
from tests.apply.revisions.harness import agent, edition, revision
from tests.apply.store.conftest import empty_file, shared_database, url
from tests.polling import wait_until

__all__ = ["empty_file", "shared_database", "url"]

pytestmark = pytest.mark.process


def test_operator_updates_and_stops_instances_but_cannot_read_them(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level("INFO", "kagent_apply.rpc")
    old, new = (revision("coordinator", edition(number)) for number in (1, 2))
    with serving(tmp_path) as service:
        outdated, removed = service.create("coordinator"), service.create("reviewer")
        assert service.call("owner", "send", outdated, "gooseberry").status == 0
        service.deploy_second_edition_without_the_reviewer()
        current = service.create("coordinator")

        table = service.call("operator", "list", "--outdated", "--all-creators").out.splitlines()
        assert {row.split()[0]: row.split()[-1] for row in table[1:]} == {
            outdated: "outdated",
            removed: "removed",
        }
        _check_metrics(service)

        for command in ("get", "suspend", "update", "delete"):
            assert "NOT_FOUND" in service.call("other", command, outdated).err
        for args in (("transcript", outdated), ("send", outdated, "hello")):
            assert "PERMISSION_DENIED" in service.call("operator", *args).err

        update = ("update", "--agent", "incident-coordinator", "--all-creators")
        planned = service.call("operator", *update, "--dry-run", "-o", "json").json
        assert planned == {"updates": [{"id": outdated, "previousRevision": old, "revision": new}]}
        assert service.revision(outdated) == old
        assert service.call("operator", *update).out.split()[:2] == [outdated, "moved"]
        assert service.revision(outdated) == new
        assert "gooseberry" in service.call("owner", "tasks", outdated).out
        assert "up to date" in service.call("owner", "update", current).out
        assert service.call("operator", "update", removed).status == 1

        assert service.call("operator", "suspend", removed).status == 0
        assert service.call("owner", "send", removed, "hello").status == 1
        assert service.call("operator", "delete", removed).status == 0
    _check_records(tmp_path, caplog, outdated, removed)


def test_update_of_all_agents_skips_a_removed_one(tmp_path: Path) -> None:
    with serving(tmp_path) as service:
        outdated, removed = service.create("coordinator"), service.create("reviewer")
        service.deploy_second_edition_without_the_reviewer()
        service.create("coordinator")
        assert service.call("operator", "update", "--outdated", "-o", "json").json == {"updates": []}
        assert service.call("owner", "update", "--outdated", outdated).status == 2

        for options in ["--dry-run"], []:
            result = service.call(
                "operator", "update", "--outdated", "--all-creators", "-o", "json", *options
            )
            assert (result.status, [update["id"] for update in result.json["updates"]]) == (0, [outdated])
            assert removed in result.err
        assert service.revision(outdated) == revision("coordinator", edition(2))
        assert service.call("owner", "update", "--outdated", "-o", "json").json == {"updates": []}


def _check_metrics(service: Service) -> None:
    for reason in ("outdated", "removed"):
        sample = f'kagent_apply_outdated_instances{{reason="{reason}"}} 1.0'
        wait_until(lambda sample=sample: sample in get_probe(service.probes, "/metrics")[1])  # type: ignore[misc]
    metrics = get_probe(service.probes, "/metrics")[1]
    read_at = metrics.partition("\nkagent_apply_ref_read_timestamp_seconds ")[2].split()[0]
    assert float(read_at) > 1_700_000_000


def _check_records(tmp_path: Path, caplog: pytest.LogCaptureFixture, outdated: str, removed: str) -> None:
    """Check that the audit log and the server's log name what the operator did."""
    records = list(map(json.loads, (tmp_path / "audit").read_text().splitlines()))
    assert [record["target"] for record in records if record.get("dryRun")] == [outdated]
    on_behalf = {
        (record["subject"], record["verb"], record["owner"]) for record in records if "owner" in record
    }
    assert on_behalf == {("operator", verb, "owner") for verb in ("get", "update", "delete")}
    logged = [vars(record) for record in caplog.records if hasattr(record, "operator")]
    assert {(record["operator"], record["owner"], record["instance"]) for record in logged} == {
        ("operator", "owner", instance_id) for instance_id in (outdated, removed)
    }


def test_instances_follow_new_revisions_on_request(tmp_path: Path) -> None:
    with serving(tmp_path, on_new_revision="update") as service:
        kept, removed = service.create("coordinator"), service.create("reviewer")
        service.deploy_second_edition_without_the_reviewer()
        assert "hello" in service.call("owner", "send", kept, "hello").out
        assert service.revision(kept) == revision("coordinator", edition(2))
        assert "has no revision" in service.call("owner", "send", removed, "hello").err


def test_dry_run_is_refused_while_a_task_waits(tmp_path: Path) -> None:
    with serving(tmp_path) as service:
        instance = service.create("coordinator")
        service.call("owner", "send", instance, "hello")
        service.deploy_second_edition_without_the_reviewer()
        reopen = TASK.update().values(ended_at=None, holder=None)
        service.components.dependencies.store.database.write(lambda transaction: transaction.execute(reopen))
        assert service.call("owner", "update", instance, "--dry-run").status == 1


def test_message_that_misses_an_update_does_not_run_on_the_old_revision(tmp_path: Path) -> None:
    with serving(tmp_path, on_new_revision="update") as service:
        instance = service.create("coordinator")
        first = ("owner", "send", instance, "first", "--message-id", "first")
        service.call(*first)
        service.deploy_second_edition_without_the_reviewer()
        # The update finds an open task, which has ended by the time the message is stored.
        with patch("kagent_apply.store.instances.switch_revision", side_effect=TaskOpenError):
            assert service.call("owner", "send", instance, "second").status == 1
            assert "first" in service.call(*first).out
        assert "second" not in service.call("owner", "tasks", instance).out


def test_idle_instances_are_deleted(tmp_path: Path) -> None:
    assert Settings(delete_idle_after="2h").delete_idle_after == 7200  # type: ignore[arg-type]
    with serving(tmp_path) as service:
        idle, used = service.create("reviewer"), service.create("reviewer")
        an_hour_after_creation = datetime.now(UTC) + timedelta(hours=1)
        service.call("owner", "send", used, "hello")
        IdleDeleter(service.components.dependencies.operations, 3600).delete_idle(an_hour_after_creation)
        listed = service.call("owner", "list").out
        assert (idle in listed, used in listed) == (False, True)


@pytest.mark.parametrize("text", ["1w", "soon"])
def test_invalid_duration_shows_valid_ones(text: str) -> None:
    with pytest.raises(ValueError, match="such as `90s`"):
        Settings(delete_idle_after=text)  # type: ignore[arg-type]


def test_message_that_arrives_after_the_idle_scan_saves_the_instance(tmp_path: Path, url: str) -> None:
    with serving(tmp_path, store=url) as service:
        instance, store = service.create("reviewer"), service.components.dependencies.store
        find_idle, statuses = store.find_idle, []

        def find_then_send(*arguments: Any) -> object:
            if found := find_idle(*arguments):
                statuses.append(service.call("owner", "send", instance, "hello").status)
            return found

        with patch.object(store, "find_idle", find_then_send):
            deleter = IdleDeleter(service.components.dependencies.operations, 3600)
            deleter.delete_idle(datetime.now(UTC) + timedelta(hours=1))
        assert statuses == [0]
        assert "hello" in service.call("owner", "tasks", instance).out
        deleter = IdleDeleter(service.components.dependencies.operations, 3600)  # It has no retry delay.
        deleter.delete_idle(datetime.now(UTC) + timedelta(hours=2))
        assert instance not in service.call("owner", "list").out


def test_limit_counts_only_outdated_instances(tmp_path: Path) -> None:
    with serving(tmp_path) as service:
        updated, *outdated = (service.create("coordinator") for _ in range(3))
        service.deploy_second_edition_without_the_reviewer()
        service.call("owner", "update", updated)
        for limit in (1, 2):
            done = service.call("owner", "list", "--outdated", "--limit", str(limit))
            assert [row.split()[0] for row in done.out.splitlines()[1:]] == outdated[:limit]
            assert ("more results" in done.err) == (limit == 1)


def test_update_rejects_an_unknown_full_agent_name(tmp_path: Path) -> None:
    with serving(tmp_path) as service:
        known = agent("coordinator")
        name = f"{known.namespace}/{known.harness}/{known.agent_template}"
        assert service.call("owner", "update", "--agent", name).status == 0
        done = service.call("owner", "update", "--agent", f"{name}x")
        assert (done.status, "there is no agent named" in done.err) == (2, True)


def test_server_with_another_state_directory_continues_the_conversation(tmp_path: Path) -> None:
    store = f"sqlite:///{tmp_path}/store"
    for name in ("first", "second"):
        (tmp_path / name).mkdir()
    with serving(tmp_path / "first", store=store) as first:
        instance = first.create("reviewer")
        assert first.call("owner", "send", instance, "one").status == 0
    with serving(tmp_path / "second", store=store) as second:
        assert "sandbox was lost" in second.call("owner", "send", instance, "two").err
        assert "READY" in second.call("owner", "get", instance).out
        assert second.call("owner", "delete", instance).status == 0


def test_only_an_operator_undoes_an_operators_suspension(tmp_path: Path) -> None:
    with serving(tmp_path) as service:
        instance = service.create("reviewer")
        for callers in ["operator"], ["owner", "operator"]:
            for caller in callers:
                assert service.call(caller, "suspend", instance).status == 0
            assert "an operator suspended" in service.call("owner", "resume", instance).err
            assert service.call("owner", "send", instance, "hello").status == 1
            assert service.call("operator", "resume", instance).status == 0
        assert [service.call("owner", verb, instance).status for verb in ("suspend", "resume")] == [0, 0]


def test_only_its_owner_keeps_an_instance_from_expiring(tmp_path: Path, url: str) -> None:
    with serving(tmp_path, store=url) as service:
        updated, stopped, suspended, saved = (service.create("coordinator") for _ in range(4))
        service.deploy_second_edition_without_the_reviewer()
        an_hour_after_creation = datetime.now(UTC) + timedelta(hours=1)
        for command in (
            ("owner", "update", updated),
            ("operator", "update", "--agent", "incident-coordinator", "--all-creators"),
            ("operator", "suspend", stopped),
            ("operator", "resume", stopped),
            ("owner", "suspend", suspended),
            ("owner", "checkpoint", "create", saved),
        ):
            assert service.call(*command).status == 0
        IdleDeleter(service.components.dependencies.operations, 3600).delete_idle(an_hour_after_creation)
        assert {row.split()[0] for row in service.call("owner", "list").out.splitlines()[1:]} == {
            suspended,
            saved,
        }


def test_full_id_is_found_without_a_list(tmp_path: Path) -> None:
    with serving(tmp_path) as service:
        instance = service.create("reviewer")
        checkpoint = service.call("owner", "checkpoint", "create", instance).out.split()[1]
        for caller, status in ("owner", 0), ("operator", 0), ("other", 1):
            flags = "--server", f"127.0.0.1:{service.port}", "--token-file", str(tmp_path / caller)
            assert call("get", instance, *flags).status == status
            assert call("checkpoint", "get", checkpoint, *flags).status == status
    assert "ListAgentInstances" not in (tmp_path / "audit").read_text()
    assert "ListCheckpoints" not in (tmp_path / "audit").read_text()
