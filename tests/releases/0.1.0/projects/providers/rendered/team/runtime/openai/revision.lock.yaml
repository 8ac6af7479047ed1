apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: openai-runtime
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
      template: openai
      modelConfig.name: openai
      systemPrompt: Say which model you are.
  models:
    openai:
      provider: OpenAI
      model: m
      apiKeySecret: llm # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
      openAI.baseUrl: https://llm.example.com/v1
      openAI.temperature: "0.70"
      openAI.maxTokens: 100
      openAI.topP: "1"
      openAI.seed: 7
      openAI.apiFormat: responses
  sandboxes:
    /:
      runsCode: unknown-program
      reaches:
        https://llm.example.com:443:
          authorization:
            prefix: "Bearer "
            secret: llm/token # pragma: allowlist secret
            env: OPENAI_API_KEY
      neededBy:
        https://llm.example.com:443: ModelConfig/openai
  digests:
    /:
      actorTemplate: openai-runtime-138141fb6d26@sha256:dd19451d59bf2048b486c4dc90be557e601b114000d56bcc584865280a316bbc
  revision: sha256:07cf84b5dd65b3a5a6ed54e6c796dd3ee353d2e49fb26ec19387187667a55164
