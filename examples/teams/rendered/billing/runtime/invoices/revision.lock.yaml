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
  settings:
    substrate.previewGates: []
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
      actorTemplate: invoices-runtime-1948d74937e2@sha256:3b7c5cde57050ab4130ae9113a354b65e4ece6079e2924c105ab9527ca16ae19
  revision: sha256:1cd42242d17aa449fd438d63f9f5fa03a00d8f3ffcd403bbc648e5ec2c3ec007
