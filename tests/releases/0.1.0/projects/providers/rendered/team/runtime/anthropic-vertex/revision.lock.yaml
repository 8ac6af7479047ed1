apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: anthropic-vertex-runtime
  annotations:
    kustomize.toolkit.fluxcd.io/substitute: disabled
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
  agents:
    /:
      template: anthropic-vertex
      modelConfig.name: anthropic-vertex
      systemPrompt: Say which model you are.
  models:
    anthropic-vertex:
      provider: AnthropicVertexAI
      model: m
      anthropicVertexAI.projectID: p
      anthropicVertexAI.location: global
  sandboxes:
    /:
      runsCode: unknown-program
      reaches:
        https://aiplatform.googleapis.com:443: {}
      neededBy:
        https://aiplatform.googleapis.com:443: ModelConfig/anthropic-vertex
  digests:
    /:
      actorTemplate: anthropic-vertex-runtime-689eb9681c61@sha256:d2297f2648650ded797aad16386179194e67d427d3a70b439f7b0b9c350ac693
  revision: sha256:9e9c88e8f5d8ba97eddcd69fc30352ade55360142ca6666cda88af82b779b198
