apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: shop-production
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
      model: gpt-5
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
            env: KAGENT_CREDENTIAL_333FDBDF6C163832
      neededBy:
        https://api.openai.com:443: ModelConfig/model
  digests:
    /:
      actorTemplate: clerk-runtime-e4c7a6851a97@sha256:8bcb71fdaf6d09b81b1e39db181d25cf67203c919f81308b3b254ff7ea2a37cc
  revision: sha256:594b603c5a27bc09d238b50382538596cac833bb9ce815ac3f160d80171d77bd
