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
      actorTemplate: thinker-runtime-565309622d41@sha256:eefedf918b17ad46a8d1986dbcb77040d11ccb9f6081d1c9c8e57181615dd1cb
  revision: sha256:8420e9268cdec24f4e967ff75a050059cddcc82f0beb966fe8c49a6707b3fced
