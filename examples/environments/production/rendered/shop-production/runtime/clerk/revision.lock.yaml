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
      model: gpt-6.1-sol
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
      actorTemplate: clerk-runtime-c54d817f245a@sha256:37fef85004b5a69207f54a6e79b0558ff520d83be7ca614e34853d52761a7265
  revision: sha256:0c679940b512b36c4b5729c0834fd9d03aa67d97e9893607d74076232a509b07
