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
      model: gpt-5-mini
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
      actorTemplate: helpdesk-runtime-cdee3e0e5512@sha256:8616a190d6c58a2f16adca13edbe77059f46e788d1c561118a895512f0b1037d
  revision: sha256:9a5770cf3fd4ba8c75b8429330f9b4d40e1f3c4bf40774585a778e551421233b
