"""Build a PlatformAgent for tests of access."""

from tests.review.access.objects import Json, manifest


def platform_agent(**security: object) -> Json:
    spec = {"harness": {"clusterName": "a", "location": "b", "projectId": "c"}, "security": security}
    return manifest("PlatformAgent", "ops/warden", "kubeagents.x-k8s.io/v1alpha1", spec=spec)
