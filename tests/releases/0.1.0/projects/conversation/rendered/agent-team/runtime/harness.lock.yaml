# Written by kagent-render: edits are replaced.
apiVersion: render.kagent.dev/v1alpha1
kind: HarnessLock
metadata:
  namespace: agent-team
  name: runtime
spec:
  format: 1
  target: ateapi/v1
  epoch: 5
  harness:
    name: runtime
    apiVersion: api.kagent.dev/v1alpha3
    kagent.compaction.compactionInterval: 3
    kagent.compaction.overlapSize: 2
    workload.image: registry.example.com/agent-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    substrate.workerPoolRef.name: default
    substrate.snapshotPolicy.location: default
  runtime: kagent-runtime
