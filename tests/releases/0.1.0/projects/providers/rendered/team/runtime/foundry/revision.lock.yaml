apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: foundry-runtime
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
      template: foundry
      modelConfig.name: foundry
      systemPrompt: Say which model you are.
  models:
    foundry:
      provider: Foundry
      model: m
      apiKeySecret: llm # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
      foundry.endpoint: https://f.example.com
      foundry.deployment: d
  sandboxes:
    /:
      runsCode: unknown-program
      reaches:
        https://f.example.com:443:
          api-key:
            secret: llm/token # pragma: allowlist secret
            env: FOUNDRY_API_KEY
      neededBy:
        https://f.example.com:443: ModelConfig/foundry
  digests:
    /:
      actorTemplate: foundry-runtime-5b0de79a1571@sha256:ca307dc420ee8fc1c7c85a5b0f5ec4118bba121012aa38367bbe5a7acdbf9b5d
  revision: sha256:39735d72ff0b7177799eaaba87babc6f90e6b158e8fb08e6bf083a4b7fa98ddd
