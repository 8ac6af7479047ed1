apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: shop-staging
  name: clerk-runtime
spec:
  format: 1
  target: ateapi/v1
  harness:
    name: runtime
    apiVersion: api.kagent.dev/v1alpha3
    kagent: {}
    workload.image: registry.example.com/kagent-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    substrate.workerPoolRef.name: agents
    substrate.snapshotPolicy.location: s3://snapshots/agents
  runtime: kagent-runtime
  agent:
    name: clerk
  agents:
    /:
      systemPromptFrom.name: prompts
      systemPromptFrom.key: prompt.md
      modelConfig.name: model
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
      actorTemplate: clerk-runtime-b7dfe7e60f39@sha256:c91d206ef09c8c4dd7270a1541f9b3954aebdbcefe023fe9f686d2d0f0c6c1db
  revision: sha256:a5bf3d46ffaf77a54b8a975d6076f05c36f60a8c17c990959b8c31a23302b25f
