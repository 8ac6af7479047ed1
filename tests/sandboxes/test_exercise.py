"""Run `doctor --exercise` against the fake Control service whose workers are gVisor sandboxes."""

from __future__ import annotations

import os
from contextlib import closing
from pathlib import Path

import pytest

from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.cli.calling import call
from tests.apply.e2e.actors import substrate
from tests.fleets import publish_fleet, write_fleet_team
from tests.sandboxes.cluster import GvisorWorkers
from tests.sandboxes.network import Outside

pytestmark = pytest.mark.server


def test_exercise_passes_with_real_snapshots(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KUBECONFIG", os.devnull)
    write_fleet_team(tmp_path / "repo", "workers", ["helper"])
    publish_fleet(tmp_path / "repo")
    control = V1Control()
    control.workers = 1
    with (
        closing(GvisorWorkers(control, tmp_path / "snapshots", Outside())) as workers,
        substrate(control) as address,
    ):
        report = call(
            "doctor",
            "--exercise=workers/helper",
            f"--repo={tmp_path / 'repo'}",
            f"--state={tmp_path}",
            f"--substrate={address}",
            f"--substrate-router={address.removeprefix('dns:///')}",
            "--substrate-plaintext",
        )
        print(report.out)
        assert report.status == 0
        assert not [*workers.running, *control.templates, *control.actors, *control.tags]
