apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: agent-team
  name: incident-reviewer-python-runtime
  annotations:
    kustomize.toolkit.fluxcd.io/substitute: disabled
spec:
  format: 1
  target: ateapi/v1
  labels:
    example.com/runtime: python
  harness:
    name: python-runtime
    apiVersion: kagent.dev/v1alpha2
    python: {}
    workload.image: registry.example.com/agent-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    allowedAgentTemplates.selector.matchLabels[example.com/runtime]: python
  settings:
    substrate.workerPool: shared-pool
    substrate.snapshotLocation: s3://agent-snapshots/agent-team
  runtime: kagent-runtime
  agents:
    /:
      template: incident-reviewer
      modelConfig.name: default-model
      systemPrompt: Review the investigation for unsupported conclusions.
  models:
    default-model:
      provider: OpenAI
      model: gpt-6.1-terra
      apiKeySecret: model-credentials # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
  sandboxes:
    /:
      reaches:
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: model-credentials/token # pragma: allowlist secret
            env: OPENAI_API_KEY
      neededBy:
        https://api.openai.com:443: ModelConfig/default-model
  digests:
    /:
      actorTemplate: incident-reviewer-python-runtime-b47960dcc159@sha256:7856d55508ea0f5c5aa043587a0e43d1c422bf1b37ec5ab1405bdcb1937d1d11
  revision: sha256:29544ddf283241ed105036c69d9d0bc0c3abf72b288fbbd7786c4e608bc1ceaa
