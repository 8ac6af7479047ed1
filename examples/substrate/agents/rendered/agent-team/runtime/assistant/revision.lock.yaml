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
  labels:
    example.com/runtime: python
  harness:
    name: runtime
    apiVersion: kagent.dev/v1alpha2
    python: {}
    workload.image: localhost:5001/kagent-runtime:trial@sha256:0000000000000000000000000000000000000000000000000000000000000000
    substrate.workerPoolRef.name: shared-pool
    allowedAgentTemplates.selector.matchLabels[example.com/runtime]: python
  runtime: kagent-runtime
  agents:
    /:
      template: assistant
      description: Answers questions about the team's services.
      modelConfig.name: default-model
      systemPrompt: You answer questions about the team's services.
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
      actorTemplate: assistant-runtime-a759b65319a2@sha256:a5463f77a52730bd90cb0174c291c2f60c4c348d2b1fec19a3cd7de73692dea8
  revision: sha256:de217ed97a405fbf05828494e3c5d3af2c9d5bce504629ac68a941bef4e0019c
