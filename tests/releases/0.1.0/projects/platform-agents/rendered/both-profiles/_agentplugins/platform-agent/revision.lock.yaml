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
    configmap.yaml: sha256:1fa04bf0cd302fd7058d6e03bbe011322b12284d69c6edeac4095e194b9fdf86
    gateway.yaml: sha256:7d3fb04aedff31093f55030ea56be60978e7ec5105df60942b90a675622b99bc
  revision: sha256:081f550b18c91bd52440a7c70125ca85f792cf14184a5432aaa1fc91a566f837
