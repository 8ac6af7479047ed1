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
    workload.image: registry.example.com/kagent-runtime:v0.1.0@sha256:0000000000000000000000000000000000000000000000000000000000000000
    substrate.workerPoolRef.name: shared-pool
    allowedAgentTemplates.selector.matchLabels[example.com/runtime]: python
  settings:
    substrate.previewGates: []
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
            env: OPENAI_API_KEY
      neededBy:
        https://api.openai.com:443: ModelConfig/default-model
  digests:
    /:
      actorTemplate: assistant-runtime-5013e0689aeb@sha256:81bb7c20910ed1e0097750a752453e8b424ce77b5e395e84f64b97f370e7245c
  revision: sha256:c3fd91db6f604125d72b020f1b2eb8e1a665149f1bc4ab182d839fcf08934c89
