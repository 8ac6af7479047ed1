"""A row that a later release wrote fails no list, and is changed only if this release understands it."""

from __future__ import annotations

from pathlib import Path

import pytest
from sqlalchemy import text

from kagent_apply import RequestError
from kagent_apply.store.tasks import Stop
from tests.apply.store.connections import connected
from tests.releases.frozen import DIRECTORY, RELEASES
from tests.releases.installation import NAMESPACE, Installation


@pytest.mark.parametrize(
    ("change", "is_understood"),
    [
        ("members = json_set(members, '$[0].zone', 'west')", True),
        ("state = 4, failure = json_object('reason', 'Evicted', 'message', 'gone', 'node', 'a')", True),
        ("members = json_set(members, '$[0].progress', 'moving')", False),
        ("state = 99", False),
        ("operation = 99", False),
    ],
)
def test_unknown_key_or_value(tmp_path: Path, change: str, is_understood: bool) -> None:
    release = DIRECTORY / RELEASES[-1]
    with Installation(tmp_path, release / "projects/incident") as installation:
        installation.load(release / "installation")
        with connected(installation.store) as connection:
            connection.execute(text(f"UPDATE instance SET {change}"))
            connection.execute(
                text("""UPDATE checkpoint SET snapshots = replace(snapshots, '"uid"', '"size": 1, "uid"')""")
            )
        with installation.serve() as client:
            (instance,) = client.list_instances(NAMESPACE, with_activity=True).agent_instances
            assert instance.failure.reason == ("Evicted" if "Evicted" in change else "")
            assert len(client.list_checkpoints(NAMESPACE).checkpoints) == 1
            if is_understood:
                client.delete(NAMESPACE, instance.id)
            else:
                with pytest.raises(RequestError):
                    client.delete(NAMESPACE, instance.id)
            assert len(installation.control.actors) == (0 if is_understood else 1)


def test_unknown_reason_to_stop_cancels_the_task() -> None:
    assert Stop("over-budget") is Stop.CANCELED
