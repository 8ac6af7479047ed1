apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: gemini-runtime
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
      template: gemini
      modelConfig.name: gemini
      systemPrompt: Say which model you are.
  models:
    gemini:
      provider: Gemini
      model: m
      apiKeySecret: llm # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
      gemini.maxOutputTokens: 9
  sandboxes:
    /:
      runsCode: unknown-program
      reaches:
        https://generativelanguage.googleapis.com:443:
          x-goog-api-key:
            secret: llm/token # pragma: allowlist secret
            env: GOOGLE_API_KEY
      neededBy:
        https://generativelanguage.googleapis.com:443: ModelConfig/gemini
  digests:
    /:
      actorTemplate: gemini-runtime-71fa16c5704e@sha256:fbb5a3a8ae9c5d1025c9b7ff7d6e7f5a16e8d6d72700e5364ed9760e57aa19ec
  revision: sha256:b8af636ac520dc3ff3bf650bde688635a6a62772a19f1e292eae5c7355aa84a9
