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
  runtime: kagent-runtime
  agents:
    /:
      template: clerk
      modelConfig.name: model
      systemPromptFrom.name: prompts
      systemPromptFrom.key: prompt.md
      systemPrompt: |
        Help with orders.
      promptSources:
        - configMap: prompts
          key: prompt.md
  models:
    model:
      provider: OpenAI
      model: gpt-5-mini
      apiKeySecret: openai # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
  configMaps:
    prompts: {}
  sandboxes:
    /:
      reaches:
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: openai/token # pragma: allowlist secret
            env: KAGENT_CREDENTIAL_E1417B6672D321D5
      neededBy:
        https://api.openai.com:443: ModelConfig/model
  digests:
    /:
      actorTemplate: clerk-runtime-0d0afb78a1d6@sha256:b0ebf444046c7ddebc6aef3a6888cb33d1e5c53c70fe10f6f6a90ec60cd14e81
  revision: sha256:46b6a7aad67b0ecb227fa8afddfc5cd11e5e193e36119468219d96f5f2ba1169
