"""Read the status from a real API server and over gRPC, after the recommended sync. Substrate is a fake."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from tests.acceptance.project import COORDINATOR, HARNESS, NAMESPACE, Project
from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.backends.substrate.serving import serve
from tests.apply.cli.real_server import running
from tests.apply.controller.cluster import Cluster
from tests.polling import wait_until

pytestmark = pytest.mark.server


def test_status_has_capabilities_health_and_actor_templates(
    project: Project, cluster: Cluster, tmp_path: Path
) -> None:
    def sync() -> None:
        project.render()
        applied = cluster.server.kubectl("apply", "--server-side", "-k", str(project.root / "rendered"))
        assert applied.status == 0, applied.err

    def status() -> Any:
        return cluster.revision("coordinator")["status"]

    def health() -> list[str]:
        conditions = cluster.get("Harness", HARNESS).get("status", {}).get("conditions", [])
        return [condition["status"] for condition in conditions if condition["type"] == "Ready"]

    project.edit(HARNESS, "spec.workload.image", f"example.com/runtime@sha256:{'1' * 64}")
    project.edit(COORDINATOR, "spec.systemPrompt", "Coordinate. " * 21_000)
    sync()
    substrate = V1Control()
    substrate.golden = False
    flags = ("--cluster", "--kubeconfig", str(cluster.kubeconfig), "--poll", "1", "--substrate-plaintext")
    with (
        serve(substrate) as (_, port),
        running(tmp_path / "run", *flags, "--substrate", f"dns:///127.0.0.1:{port}") as server,
    ):
        # The capabilities are known although nothing is healthy yet, and no Harness is in the cluster.
        wait_until(lambda: cluster.reason("coordinator"), lambda seen: seen == "ActorTemplatePending")
        capabilities = status()["capabilities"]
        assert (capabilities["checkpoint"], capabilities["maxNativeAgentDepth"]) == (True, 1)
        assert [template["ready"] for template in status()["actorTemplates"]] == [False, False]
        assert cluster.server.kubectl("apply", "-f", str(project.root / f"agents/{HARNESS}.yaml")).status == 0
        wait_until(lambda: health(), lambda seen: seen == ["False"])
        assert cluster.get("Harness", HARNESS)["status"]["capabilities"] == capabilities

        substrate.golden = True
        wait_until(lambda: cluster.reason("coordinator") == "Ready" and health() == ["True"])
        for template in status()["actorTemplates"]:
            pinned = project.lock()["digests"][template["sandbox"]]["actorTemplate"]
            assert f"{template['name']}@{template['specDigest']}" == pinned
            assert template["uid"] == substrate.templates[NAMESPACE, template["name"]].metadata.uid
        pair = server.pairs()[COORDINATOR]
        assert pair["actorTemplates"] == status()["actorTemplates"]
        assert pair["capabilities"] == {name: value for name, value in capabilities.items() if value}

        # Only the edited sandbox waits, and a project's own record is published like a built-in one.
        substrate.golden = False
        project.edit(COORDINATOR, "spec.systemPrompt", "Coordinate.")
        project.deny_capability("checkpoint", digit="1")
        sync()
        wait_until(lambda: cluster.reason("coordinator"), lambda seen: seen == "ActorTemplatePending")
        assert [template["ready"] for template in status()["actorTemplates"]] == [False, True]
        assert status()["capabilities"] == capabilities | {"checkpoint": False}
        assert status()["servingRevision"] == pair["serving"]
