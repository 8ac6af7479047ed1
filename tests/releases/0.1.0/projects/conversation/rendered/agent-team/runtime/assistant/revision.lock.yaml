apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: agent-team
  name: assistant-runtime
  annotations:
    kustomize.toolkit.fluxcd.io/substitute: disabled
spec:
  format: 1
  target: ateapi/v1
  epoch: 2
  harnessEpoch: 5
  harness:
    name: runtime
    apiVersion: api.kagent.dev/v1alpha3
    kagent.compaction.compactionInterval: 3
    kagent.compaction.overlapSize: 2
    workload.image: registry.example.com/agent-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    substrate.workerPoolRef.name: default
    substrate.snapshotPolicy.location: default
  runtime: kagent-runtime
  agent:
    name: assistant
  agents:
    /:
      template: assistant
      modelConfig.name: model
      systemPrompt: Investigate the incident.
      tools:
        - agent: researcher
          isolation: Shared
          description: Looks things up.
    /researcher:
      template: researcher
      modelConfig.name: model
      systemPrompt: Look it up.
  models:
    model:
      provider: OpenAI
      model: scripted
      apiKeySecret: model-credentials # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
      openAI: {}
  sandboxes:
    /:
      reaches:
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: model-credentials/token # pragma: allowlist secret
            env: KAGENT_CREDENTIAL_ECBCF5121582997C
      neededBy:
        https://api.openai.com:443: ModelConfig/model
  digests:
    /:
      actorTemplate: assistant-runtime-974ba43474ce@sha256:eb0d7f303f113ec0f4c801de364bd28164cc91fa49f5bf4246ff2c8495474aff
  revision: sha256:a6aa5edb0d32b1e56238448a237ece8fba77e7f11dc845bf0b037382f1f0caa5
