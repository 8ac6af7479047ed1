apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: billing-production
  name: invoices-runtime
  annotations:
    kustomize.toolkit.fluxcd.io/substitute: disabled
spec:
  format: 2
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
      template: invoices
      modelConfig.name: model
      systemPromptFrom.name: prompts
      systemPromptFrom.key: prompt.md
      systemPrompt: |
        Explain invoices to customers.
      promptSources:
        - configMap: prompts
          key: prompt.md
  models:
    model:
      provider: OpenAI
      model: gpt-6.1-terra
  configMaps:
    prompts: {}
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
      actorTemplate: invoices-runtime-02fca68b9669@sha256:8e1b7193a2b2ac0a7c3489a62470476cdcdfc46d9f3ea44c065d05b69743ec06
  revision: sha256:989ca049205229909ed515a89a1899474c0af8c42fd125b487cdb48e482f8f0c
