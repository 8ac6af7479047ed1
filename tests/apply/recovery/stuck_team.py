"""A fault in which one team's templates, actors and tags are stuck, while the rest of Substrate works."""

from __future__ import annotations

import functools
import random
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

from kagent_apply import RequestError
from kagent_runtime.protocol import reply_text
from tests.apply.backends.substrate.fake_control import Fault
from tests.apply.recovery.callers import PATIENCE_SECONDS
from tests.apply.recovery.installation import Installation, Replica
from tests.apply.revisions.harness import NAMESPACE, Upstream, edition, revision
from tests.fleets import write_fleet_team
from tests.polling import wait_until
from tests.running import run, tree

_STUCK = "workers"
"""The namespace of the stuck team. It owns the worker pool that `write_fleet_team` selects."""
_RECOVERY_SECONDS = 60
_STUCK_METHODS = {"ResumeActor", "DeleteActor", "CreateTag", "DeleteTag", "DeleteActorTemplate"}


@functools.cache
def build_repository(version: int) -> Mapping[str, bytes]:
    """Return the files of a repository with one version of each team's project."""
    with tempfile.TemporaryDirectory() as directory:
        write_fleet_team(Path(directory), _STUCK, ["first", "second", "third"], version)
        assert run("render", "--offline", cwd=Path(directory)).status == 0
        return {**edition(version), **{f"stuck/{path}": data for path, data in tree(Path(directory)).items()}}


@contextmanager
def another_team_is_stuck(installation: Installation, replica: Replica) -> Iterator[None]:
    """Keep a team stuck until the healthy one has deployed, and the caller has talked to the new revision."""
    control, upstream = installation.control, Upstream(installation.repository)
    fault = Fault(random.choice(["UNAVAILABLE", "INTERNAL", "UNKNOWN"]))
    control.workers += 3  # The fake has one pool, so add the workers that the stuck actors will keep.
    with replica.connect(PATIENCE_SECONDS) as client, ThreadPoolExecutor() as threads:
        awake, asleep, saved, doomed = (
            client.create(_STUCK, harness="runtime", template="first").id for _ in range(4)
        )
        client.send(_STUCK, awake, "assist before 0")
        control.stuck_writes.clear()
        control.stuck = lambda key: fault if key[0] == _STUCK else None
        with pytest.raises(RequestError):
            client.delete(_STUCK, doomed)
        checkpoint = threads.submit(client.create_checkpoint, _STUCK, saved)  # The client retries it.
        message = threads.submit(client.send, _STUCK, asleep, "assist during 0")

        # The stuck team's new templates fail to boot, and then cannot be deleted for another attempt.
        control.boot = lambda template: "the node is gone" if template.metadata.atespace == _STUCK else ""
        mark_ready = control.changed.pop("CreateActorTemplate")
        upstream.commit({**build_repository(2), **edition(1)})
        wait_until(lambda: set(control.stuck_writes), lambda seen: seen >= _STUCK_METHODS)

        upstream.commit(build_repository(2))
        deployed = _time(lambda: all(map(_serves_new_revision, installation.replicas)))
        yield

        control.stuck, control.boot = lambda _: None, None
        control.changed["CreateActorTemplate"] = mark_ready

        def has_recovered() -> bool:
            is_deployed = all(pair.serving == pair.committed for pair in client.list_revisions(_STUCK).pairs)
            return (
                is_deployed
                and message.done()
                and checkpoint.done()
                and len(client.list_instances(_STUCK).agent_instances) == 3
            )

        recovered = _time(has_recovered)
        print(
            f"{fault.code}: one team deployed in {deployed:.0f} s; the other recovered in {recovered:.0f} s"
        )
        client.delete_checkpoint(_STUCK, checkpoint.result().id)
        for instance in (awake, asleep, saved):
            assert reply_text(client.send(_STUCK, instance, "assist after 0")) == "done after"
            client.delete(_STUCK, instance)
    control.workers -= 3


def _serves_new_revision(replica: Replica) -> bool:
    with replica.connect(PATIENCE_SECONDS) as client:
        return revision("researcher", edition(2)) in [
            pair.serving for pair in client.list_revisions(NAMESPACE).pairs
        ]


def _time(condition: Callable[[], bool]) -> float:
    started = time.monotonic()
    wait_until(condition, seconds=_RECOVERY_SECONDS, interval=0.3)
    return time.monotonic() - started
