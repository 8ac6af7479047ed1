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
      actorTemplate: clerk-runtime-d43235847190@sha256:e140fe0e1ec000c56fc00bda80338118640522d8db709296f5277cb6d3d2a3c6
  revision: sha256:506d80d72ae2b9d3ead77ffe3c6316cbc0bade010b6e410d9619cf8f2dd67627
