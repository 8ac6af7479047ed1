apiVersion: render.kagent.dev/v1alpha1
kind: RenderConfig
spec:
  target: ateapi/v1
  substrate:
    workerPool: shared
    snapshotLocation: s3://snapshots/golden
  capabilities: [.kagent/runtime.yaml]
