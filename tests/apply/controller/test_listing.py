"""Test that listing again, which downloads only what changed, gives what a full list would."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest.mock import patch

import pytest

from kagent_apply.controller.client import PREPARED_TEMPLATES, Kubernetes, KubernetesError, load_configuration
from tests.apply.controller.cluster import Cluster, Object, objects
from tests.apply.revisions.harness import NAMESPACE, edition
from tests.links import Link

pytestmark = pytest.mark.server


def _template(name: str, owner: str = "shop") -> Object:
    template, _ = objects(edition(1), "reviewer")
    return {**template, "metadata": {"namespace": NAMESPACE, "name": name, "labels": {"owner": owner}}}


@pytest.mark.parametrize("namespaces", [(), (NAMESPACE, "other")])
@pytest.mark.parametrize(("added", "is_reused"), [(1, True), (25, False)])
def test_listing_again_sees_every_change(
    cluster: Cluster,
    monkeypatch: pytest.MonkeyPatch,
    namespaces: tuple[str, ...],
    added: int,
    is_reused: bool,
) -> None:
    monkeypatch.setattr("kagent_apply.controller.client._PAGE_SIZE", 2)
    configuration = load_configuration(cluster.kubeconfig, {})
    api = Kubernetes(configuration, namespaces)
    cluster.apply(map(_template, ("constant", "deleted", "edited", "recreated")))
    before = api.list(PREPARED_TEMPLATES) or ()

    cluster.delete(map(_template, ("deleted", "recreated")))
    cluster.apply([_template("edited", "ops"), _template("recreated")])
    cluster.apply(_template(f"new-{number}") for number in range(added))
    after = api.list(PREPARED_TEMPLATES) or ()

    assert len(after) == 3 + added
    assert after == Kubernetes(configuration, namespaces).list(PREPARED_TEMPLATES)
    assert (after[0] is before[0]) == is_reused


def test_silent_connections_cost_one_timeout(cluster: Cluster, tmp_path: Path) -> None:
    port = load_configuration(cluster.kubeconfig, {}).host.rpartition(":")[2]
    with Link(int(port)) as link, ThreadPoolExecutor(3) as threads:
        kubeconfig = tmp_path / "kubeconfig"
        kubeconfig.write_text(cluster.kubeconfig.read_text().replace(f":{port}", f":{link.port}"))
        api = Kubernetes(load_configuration(kubeconfig, {}))
        link.partition()  # Make three requests overlap, so that each opens a connection.
        lists = [threads.submit(api.list, PREPARED_TEMPLATES) for _ in range(3)]
        assert link.wait_for_open(3, 60)
        link.heal()
        assert [done.result() for done in lists] == [[]] * 3

        link.stall()
        with patch("kagent_apply.controller.client._TIMEOUTS", (0.5, 0.5)), pytest.raises(KubernetesError):
            api.list(PREPARED_TEMPLATES)
        assert api.list(PREPARED_TEMPLATES) == []
