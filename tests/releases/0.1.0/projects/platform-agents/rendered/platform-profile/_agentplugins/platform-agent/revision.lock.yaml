apiVersion: render.kagent.dev/v1alpha1
kind: PlatformAgentLock
metadata:
  namespace: platform-profile
  name: platform-agent
spec:
  format: 1
  target: kustomize
  settings:
    kubeVersion: "1.35"
  platformAgent:
    name: platform-agent
    harness.clusterName: cluster-a
    harness.location: us-central1-a
    harness.projectId: example-project
  plugins:
    gkestockoutinvestigator:
      image: registry.example.com/plugins/gke-stockout-investigator@sha256:1111111111111111111111111111111111111111111111111111111111111111
      targetProfile: platform
      config.approvals.cron_mode: approve
      config.platforms.pubsub.extra.subscriptions.stockouts.skills:
        - gkestockoutinvestigator:investigate
  images:
    registry.example.com/plugins/gke-stockout-investigator@sha256:1111111111111111111111111111111111111111111111111111111111111111:
      digest: sha256:1111111111111111111111111111111111111111111111111111111111111111
      problems:
        - NotInspected
  digests:
    configmap.yaml: sha256:46209c55a220d877feed8f21aa5e1f64ff931f815181ea814902076abc3a544e
    gateway.yaml: sha256:27225890470722f320ad4e2ac6287175856f4558ed3f36b6df9b8f9f94639a73
  revision: sha256:12ddf548fa28a246016784797e919ac44c55dad1dc1c8ede22c46ce07f706f29
