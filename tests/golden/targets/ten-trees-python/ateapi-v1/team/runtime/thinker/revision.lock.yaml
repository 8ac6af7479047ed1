apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: thinker-runtime
spec:
  format: 1
  target: ateapi/v1
  harness:
    name: runtime
    apiVersion: kagent.dev/v1alpha2
    python: {}
    workload.image: registry.example.com/python@sha256:0000000000000000000000000000000000000000000000000000000000000000
    env.LOG_LEVEL: info
    allowedAgentTemplates.selector: {}
  settings:
    substrate.workerPool: shared
    substrate.snapshotLocation: s3://snapshots/golden
  runtime: kagent-runtime
  agents:
    /:
      template: thinker
      modelConfig.name: other
      systemPrompt: You are thinker.
  models:
    other:
      provider: Anthropic
      model: claude-haiku-4-5
      apiKeySecret: llm # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
      anthropic.maxTokens: 4096
  sandboxes:
    /:
      reaches:
        https://api.anthropic.com:443:
          authorization:
            prefix: "Bearer "
            secret: llm/token # pragma: allowlist secret
            env: ANTHROPIC_API_KEY
          x-api-key:
            secret: llm/token # pragma: allowlist secret
            env: ANTHROPIC_API_KEY
  digests:
    /:
      actorTemplate: thinker-runtime-bdab0fdcf0f9@sha256:1c95d3fd79349d2c287cf23647857f03d180c3bb0e9891bb67900e9a9416cfcb
  revision: sha256:2c1266244fc71252ea7491ba78e22af79f61ee1fde9105c6c3be64c8601df8d9
