apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: vertex-runtime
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
      template: vertex
      modelConfig.name: vertex
      systemPrompt: Say which model you are.
  models:
    vertex:
      provider: GeminiVertexAI
      model: m
      geminiVertexAI.projectID: p
      geminiVertexAI.location: europe-west1
  sandboxes:
    /:
      runsCode: unknown-program
      reaches:
        https://europe-west1-aiplatform.googleapis.com:443: {}
      neededBy:
        https://europe-west1-aiplatform.googleapis.com:443: ModelConfig/vertex
  digests:
    /:
      actorTemplate: vertex-runtime-89fd56a5f7e1@sha256:2f304df5722ffe8d175eda6beb744a32ef7295b280e77018c7ee0d4f2f00f2bb
  revision: sha256:34381c8e0db8bfde504455fb65db5d64945ee40f7d92ca72e93c597034f2a018
