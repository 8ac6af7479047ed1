apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: billing
  name: invoices-runtime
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
      template: invoices
      modelConfig.name: model
      systemPrompt: Explain invoices to customers.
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
      actorTemplate: invoices-runtime-c307c536ba55@sha256:1e5b7e4a3fbc6dfee5a9a257a99ce3adfdf495b778eac108d94c9cde26aae15e
  revision: sha256:9bd5a0a3c6c60d5943f470eb548db3bd7d95c9e157fe47a15ee6b368528161f1
