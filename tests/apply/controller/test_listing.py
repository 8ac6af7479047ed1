"""Test that listing again, which downloads only what changed, gives what a full list would."""

from __future__ import annotations

import pytest

from kagent_apply.controller.client import PREPARED_TEMPLATES, Kubernetes, load_configuration
from tests.apply.controller.cluster import Cluster, Object, objects
from tests.apply.revisions.harness import NAMESPACE, edition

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
