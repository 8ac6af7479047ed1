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
      actorTemplate: clerk-runtime-b76a40926c3a@sha256:ab51b1d69564991c1d9263b6cb511374461de6e6d3fe99527ff564eb1173c285
  revision: sha256:58410bcc34b969e4121d06cd56a54a1c414ee0142fdfb708d160a8f1fa58d1a5
