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
  settings:
    substrate.previewGates: []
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
      actorTemplate: helpdesk-runtime-d4ef76bb93c6@sha256:277ffcd8644042bb6114bd9e727d03d1f6eb4446eb718543aa8a27a12a9800f2
  revision: sha256:0629a847147f861bf8a55997fb04f424741d9658b5f5942ad96f2df2dd2fcaa7
