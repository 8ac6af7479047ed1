# Written by kagent-render: edits are replaced.
apiVersion: render.kagent.dev/v1alpha1
kind: HarnessLock
metadata:
  namespace: shop
  name: runtime
spec:
  format: 1
  target: ateapi/v1
  harness:
    name: runtime
    apiVersion: api.kagent.dev/v1alpha3
    kagent: {}
    workload.image: registry.example.com/runtime@sha256:aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
    substrate.workerPoolRef.name: pool
    substrate.snapshotPolicy.location: s3://snapshots/shop
  runtime: kagent-runtime
