apiVersion: render.kagent.dev/v1alpha1
kind: PreparedPlatformAgent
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
      predicted: Applied, but the image was not inspected
    pubsubplatform:
      image: registry.example.com/plugins/pubsub-platform@sha256:2222222222222222222222222222222222222222222222222222222222222222
      config.platform_toolsets.pubsub:
        - hermes-cli
        - stockout
      config.platforms.pubsub.enabled: true
      config.platforms.pubsub.extra.subscriptions:
        - alerts
        - stockouts
      predicted: Applied, but the image was not inspected
  images:
    registry.example.com/plugins/gke-stockout-investigator@sha256:1111111111111111111111111111111111111111111111111111111111111111:
      digest: sha256:1111111111111111111111111111111111111111111111111111111111111111
      note: the image was pinned without being inspected
    registry.example.com/plugins/pubsub-platform@sha256:2222222222222222222222222222222222222222222222222222222222222222:
      digest: sha256:2222222222222222222222222222222222222222222222222222222222222222
      note: the image was pinned without being inspected
  digests:
    configmap.yaml: sha256:1fa04bf0cd302fd7058d6e03bbe011322b12284d69c6edeac4095e194b9fdf86
    gateway.yaml: sha256:7d3fb04aedff31093f55030ea56be60978e7ec5105df60942b90a675622b99bc
  revision: sha256:82d7581a6bff2fd0cfdfde22b244aca480f4d4b323e6bf0897f293262bb2c50c
