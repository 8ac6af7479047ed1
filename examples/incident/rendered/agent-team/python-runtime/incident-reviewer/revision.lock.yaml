apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: agent-team
  name: incident-reviewer-python-runtime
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
            env: KAGENT_CREDENTIAL_ECBCF5121582997C
      neededBy:
        https://api.openai.com:443: ModelConfig/default-model
  digests:
    /:
      actorTemplate: incident-reviewer-python-runtime-7102657f8432@sha256:14eb83ab729f908afa7a70dbca424f1f69c05621d0a1eb1a75da1e995109bc06
  revision: sha256:8467bd347c6bda1ca5094e7f3cf506d9932532bdb83452c9f907668c27f422a1
