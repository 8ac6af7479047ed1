apiVersion: api.kagent.dev/v1alpha3
kind: Harness
metadata:
  namespace: shop
  name: runtime
spec:
  kagent: {}
  workload:
    image: registry.example.com/runtime@sha256:aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
  substrate:
    workerPoolRef:
      name: pool
    snapshotPolicy:
      location: s3://snapshots/shop
