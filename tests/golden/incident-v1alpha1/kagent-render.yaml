apiVersion: render.kagent.dev/v1alpha1
kind: RenderConfig
spec:
  target: ate.dev/v1alpha1
  # Defaults for Harnesses that omit these settings.
  substrate:
    workerPool: shared-pool
    snapshotLocation: s3://agent-snapshots/agent-team
    pauseImage: registry.k8s.io/pause:3.10.2@sha256:f548e0e8e3dc1896ca956272154dde3314e8cc4fde0a57577ee9fa1c63f5baf4
  artifacts:
    s3:
      region: eu-central-1
