apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: anthropic-runtime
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
      template: anthropic
      modelConfig.name: anthropic
      systemPrompt: Say which model you are.
  models:
    anthropic:
      provider: Anthropic
      model: m
      apiKeySecret: llm # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
      anthropic.topK: 5
  sandboxes:
    /:
      runsCode: unknown-program
      reaches:
        https://api.anthropic.com:443:
          authorization:
            prefix: "Bearer "
            secret: llm/token # pragma: allowlist secret
            env: ANTHROPIC_API_KEY
          x-api-key:
            secret: llm/token # pragma: allowlist secret
            env: ANTHROPIC_API_KEY
      neededBy:
        https://api.anthropic.com:443: ModelConfig/anthropic
  digests:
    /:
      actorTemplate: anthropic-runtime-177c498b2caf@sha256:8aa73809362f28e1e75d804215ba356e179d214442f29afe450ea35f819803a0
  revision: sha256:cc7a02998fa0c22315ea213ee67c9c8de2bed4b8dff4932eec7d88054a957e33
