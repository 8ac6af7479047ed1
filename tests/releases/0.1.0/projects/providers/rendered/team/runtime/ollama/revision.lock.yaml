apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: ollama-runtime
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
      template: ollama
      modelConfig.name: ollama
      systemPrompt: Say which model you are.
  models:
    ollama:
      provider: Ollama
      model: m
      ollama.host: http://ollama:11434
  sandboxes:
    /:
      runsCode: unknown-program
      reaches:
        http://ollama:11434: {}
      neededBy:
        http://ollama:11434: ModelConfig/ollama
  digests:
    /:
      actorTemplate: ollama-runtime-a5896d536f0b@sha256:5828547e9ff2b98b42a9b4fa1c5e11ec519ee32657df74c2fcafb089cd07828e
  revision: sha256:b7b499f999865e651c2c3e0d6408e84ae868359b17f90c42ff8fe20f9b3e96a0
