"""Have real Argo CD sync the fleet of `bench.growth.fleet`, until every Application is Healthy.

Usage: python -m bench.fleet_sync [AGENTS]
"""

from __future__ import annotations

import sys
from contextlib import ExitStack

from bench.growth.fleet import render_fleet, start_replicas, time_until
from bench.growth.results import Size
from bench.measure import read_peak_memory, temporary_directory
from tests.gitops.argocd import ArgoCD
from tests.gitops.cluster import Cluster, read_example


def main(agents: int) -> None:
    """Sync the fleet with the example's ApplicationSet, and print how long that took."""
    with temporary_directory() as directory, Cluster() as cluster, ExitStack() as stack:
        fleet = render_fleet(directory / "repository", agents, 1)
        namespaces = {objects[-1]["metadata"]["namespace"] for objects in fleet}
        cluster.prepare()
        argocd, replicas = ArgoCD(cluster), start_replicas(directory, cluster, stack)

        project = read_example("argocd/project.yaml")
        project["spec"]["destinations"][0]["namespace"] = "team-*"
        applications = read_example("argocd/agents-by-namespace.yaml")
        applications["spec"]["generators"][0]["git"]["directories"] = [{"path": "rendered/*"}]
        argocd.deploy(directory / "repository", project)
        argocd.deploy_set(applications)

        seconds = time_until(lambda: _count_healthy(cluster) == len(namespaces), 10)
        served = [
            sum(bool(pair.serving) for pair in replica.client.list_revisions().pairs) for replica in replicas
        ]
        peak = max(read_peak_memory(replica.pid) for replica in replicas) >> 20
        print(f"{len(namespaces)} Applications were Synced and Healthy after {seconds:.0f} s.")
        print(f"The replicas serve {served} of {len(fleet)} agents, and took at most {peak} MiB.")


def _count_healthy(cluster: Cluster) -> int:
    healthy = 0
    for application in cluster.request("GET", "/apis/argoproj.io/v1alpha1/applications").value["items"]:
        match application:
            case {"status": {"sync": {"status": "Synced"}, "health": {"status": "Healthy"}}}:
                healthy += 1
    print(f"Healthy: {healthy}", file=sys.stderr)
    return healthy


if __name__ == "__main__":
    main(int(sys.argv[1]) if sys.argv[1:] else Size().templates)
