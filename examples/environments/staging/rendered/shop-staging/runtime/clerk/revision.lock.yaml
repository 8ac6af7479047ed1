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
      data[prompt.md]: (in-prompt)
  sandboxes:
    /:
      reaches:
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: openai/token # pragma: allowlist secret
            env: OPENAI_API_KEY
      neededBy:
        https://api.openai.com:443: ModelConfig/model
  digests:
    /:
      actorTemplate: clerk-runtime-bac28fd1d730@sha256:fcba669b3e30821f86f6e684bc7a80e87f0f1dcd0a2bef022d7b56331c05f78d
  revision: sha256:7b276894df8918b3cd826da83c4f7a92cf9a2d9220a3e6feb8fcfe3f80d11d72
