# Written by kagent-render: edits are replaced.
apiVersion: render.kagent.dev/v1alpha1
kind: HarnessLock
metadata:
  namespace: release-team
  name: runtime
spec:
  format: 2
  target: ateapi/v1
  harness:
    name: runtime
    apiVersion: api.kagent.dev/v1alpha3
    codex: {}
    workload.image: registry.example.com/codex-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    substrate.workerPoolRef.name: shared-pool
    substrate.snapshotPolicy.location: s3://agent-snapshots/release-team
  runtime: kagent-runtime-codex
