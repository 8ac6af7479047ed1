"""A tenant writes its ActorTemplates by hand, and applies them to a real API server."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.cli.real_server import running
from tests.apply.controller.cluster import Cluster, objects
from tests.apply.e2e.actors import substrate
from tests.apply.revisions.forging import forged
from tests.apply.revisions.harness import edition, revision
from tests.polling import wait_until
from tests.render.compiler.targets.templates import RULES

pytestmark = pytest.mark.server


def select_pool(name: str) -> dict[str, Any]:
    return {"matchLabels": {"kagent.dev/worker-pool-name": name, "kagent.dev/worker-pool-namespace": "bank"}}


def test_refused_template_never_reaches_substrate(cluster: Cluster, tmp_path: Path) -> None:
    def apply(**fields: Any) -> str:
        files: dict[str, Any] = dict(edition(1))
        forged("reviewer", lambda spec: spec.update(fields))(files)
        cluster.apply(objects(files, "reviewer"))
        return revision("reviewer", files)

    def assert_refused(message: str) -> None:
        wait_until(lambda: str(cluster.conditions("reviewer").get("Ready")), lambda seen: message in seen)
        assert server.pairs()["incident-reviewer"]["serving"] == on_shared_pool
        assert len(control.templates) == 1

    control = V1Control()
    flags = (
        "--cluster",
        f"--kubeconfig={cluster.kubeconfig}",
        "--poll=1",
        "--shared-worker-pools=bank/spare",
    )
    with (
        substrate(control) as address,
        running(tmp_path, *flags, f"--substrate={address}", "--substrate-plaintext") as server,
    ):
        on_shared_pool = apply(workerSelector=select_pool("spare"))
        wait_until(lambda: cluster.reason("reviewer"), lambda seen: seen == "Ready")
        apply(workerSelector=select_pool("gpu"))
        assert_refused("`bank/gpu`")
        apply(goldenEgressPolicy={"rules": RULES})
        assert_refused("`goldenEgressPolicy`")
