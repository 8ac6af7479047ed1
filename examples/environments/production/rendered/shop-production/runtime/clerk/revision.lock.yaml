apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: shop-production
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
      model: gpt-5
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
      actorTemplate: clerk-runtime-16389b1d7999@sha256:f4eb55b2707cc87e0c015b99b397d833837b9525ce73e05fffeaf98903d77213
  revision: sha256:a7b80fb747ae777a6b8880a561b20449cdf4a7eba82abe288e2959b614d0c8ab
