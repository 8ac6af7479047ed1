apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: shop-staging
  name: clerk-runtime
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
    workload.image: registry.example.com/kagent-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    substrate.workerPoolRef.name: agents
    allowedAgentTemplates.selector.matchLabels[example.com/runtime]: python
  settings:
    substrate.previewGates: []
  runtime: kagent-runtime
  agents:
    /:
      template: clerk
      modelConfig.name: model
      systemPromptFrom.name: prompts
      systemPromptFrom.key: prompt.md
      systemPrompt: |
        Help with orders.
  models:
    model:
      provider: OpenAI
      model: gpt-5-mini
      apiKeySecret: openai # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
  configMaps:
    prompts:
      data[prompt.md]: (in the prompt)
  sandboxes:
    /:
      reaches:
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: openai/token # pragma: allowlist secret
            env: OPENAI_API_KEY
  digests:
    /:
      actorTemplate: clerk-runtime-bac28fd1d730@sha256:fcba669b3e30821f86f6e684bc7a80e87f0f1dcd0a2bef022d7b56331c05f78d
  revision: sha256:bcb701db7441ece59bf81eb6afcd5a88c02c83c925c983b602b19196eed5831b
