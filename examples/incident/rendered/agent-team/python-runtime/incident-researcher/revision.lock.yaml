apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: agent-team
  name: incident-researcher-python-runtime
  annotations:
    kustomize.toolkit.fluxcd.io/substitute: disabled
spec:
  format: 2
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
      template: incident-researcher
      modelConfig.name: default-model
      systemPrompt: Investigate the available evidence.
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
            env: KAGENT_CREDENTIAL_ECBCF5121582997C
      neededBy:
        https://api.openai.com:443: ModelConfig/default-model
  digests:
    /:
      actorTemplate: incident-researcher-python-runtime-e3769e03f4e4@sha256:da3fcad77610f511d85f9382788a8fb6001a6a44b400425f8a1d8821c64f7238
  revision: sha256:933504c6b37f1ff159df3f66390b83a565f1eb24c977849f6da4dc9e2ee10f5e
