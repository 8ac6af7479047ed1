# Written by kagent-render: edits are replaced.
apiVersion: render.kagent.dev/v1alpha1
kind: HarnessLock
metadata:
  namespace: team
  name: runtime
spec:
  format: 1
  target: ateapi/v1
  harness:
    name: runtime
    apiVersion: kagent.dev/v1alpha2
    python: {}
    workload.image: registry.example.com/runtime@sha256:0000000000000000000000000000000000000000000000000000000000000000
    workload.command:
      - /runtime
    allowedAgentTemplates.selector: {}
  settings:
    substrate.workerPool: shared
    substrate.snapshotLocation: s3://snapshots/golden
  runtime: other
  capabilityRecord:
    adapter: python
    capabilities.inputModalities.evidence: a fixture
    capabilities.inputModalities.value:
      - text
    capabilities.modelOptions.value: unproven
    capabilities.modelProviders.value: unproven
    capabilities.outputModalities.evidence: a fixture
    capabilities.outputModalities.value:
      - text
    images:
      - sha256:0000000000000000000000000000000000000000000000000000000000000000
    runtime.name: other
    runtime.version: "1"
    transcript: sha256:1111111111111111111111111111111111111111111111111111111111111111
    version: "1"
