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
      actorTemplate: invoices-runtime-4e0df530781c@sha256:b8fc2ec7fad11a0b3d762286b2cdd7e0723c057752a764f9edd8adb672857681
  revision: sha256:416084d1a1038c98edd58992c73ce15569498dbcd8dbfc688cb2505f088fdbf8
