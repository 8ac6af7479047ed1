apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: support
  name: helpdesk-runtime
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
    workload.image: registry.example.com/kagent-runtime:v1@sha256:1111111111111111111111111111111111111111111111111111111111111111
    env.OPENAI_API_KEY.credentialRef.name: platform-models
    env.OPENAI_API_KEY.credentialRef.key: openai
    substrate.workerPoolRef.name: standard
    allowedAgentTemplates.selector.matchLabels[example.com/runtime]: python
  runtime: kagent-runtime
  agents:
    /:
      template: helpdesk
      modelConfig.name: model
      systemPrompt: Answer questions about orders.
  models:
    model:
      provider: OpenAI
      model: gpt-6.1-terra
  sandboxes:
    /:
      reaches:
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: platform-models/openai # pragma: allowlist secret
            env: OPENAI_API_KEY
      neededBy:
        https://api.openai.com:443: ModelConfig/model
  digests:
    /:
      actorTemplate: helpdesk-runtime-192479df5b97@sha256:57d3334f3b5158536f48f46ebb9feb42da816c57f778e4c7d5dbd63f43d3c9d5
  revision: sha256:28eb2f681061723e7fe105ad62bc21888ae9bae4185d1933f9e1eb84ebca89f8
