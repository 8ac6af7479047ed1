apiVersion: render.kagent.dev/v1alpha1
kind: RenderConfig
spec:
  target: ateapi/v1
  # Defaults for Harnesses that omit these settings.
  substrate:
    workerPool: shared-pool
    snapshotLocation: s3://agent-snapshots/agent-team
  artifacts:
    s3:
      region: eu-central-1
