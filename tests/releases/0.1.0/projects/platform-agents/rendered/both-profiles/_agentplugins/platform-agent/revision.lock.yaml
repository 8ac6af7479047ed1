apiVersion: render.kagent.dev/v1alpha1
kind: PlatformAgentLock
metadata:
  namespace: both-profiles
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
      config.platforms.pubsub.extra.subscriptions:
        - stockouts
    pubsubplatform:
      image: registry.example.com/plugins/pubsub-platform@sha256:2222222222222222222222222222222222222222222222222222222222222222
      config.platform_toolsets.pubsub:
        - hermes-cli
        - stockout
      config.platforms.pubsub.enabled: true
      config.platforms.pubsub.extra.subscriptions:
        - alerts
        - stockouts
  images:
    registry.example.com/plugins/gke-stockout-investigator@sha256:1111111111111111111111111111111111111111111111111111111111111111:
      digest: sha256:1111111111111111111111111111111111111111111111111111111111111111
      problems:
        - NotInspected
    registry.example.com/plugins/pubsub-platform@sha256:2222222222222222222222222222222222222222222222222222222222222222:
      digest: sha256:2222222222222222222222222222222222222222222222222222222222222222
      problems:
        - NotInspected
  digests:
    configmap.yaml: sha256:b7d851b74885e9abb8aaad13d172b32a5992337917ba95b2662b3aa182b07c4a
    gateway.yaml: sha256:0426770b7c8ab1d98ab778c44ae64db8245ad407d63c45cfd2d0e5b43ecad23c
  revision: sha256:31681f447bd01b71e22e20517a4d31e78a1670a4df3c05ec4301f95cd00854dc
