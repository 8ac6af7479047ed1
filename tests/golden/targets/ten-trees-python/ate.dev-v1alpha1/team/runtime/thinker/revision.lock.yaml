apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: thinker-runtime
spec:
  format: 1
  target: ate.dev/v1alpha1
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
    substrate.pauseImage: registry.example.com/pause@sha256:0000000000000000000000000000000000000000000000000000000000000000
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
        https://api.anthropic.com:443: {}
      secrets:
        - env: ANTHROPIC_API_KEY
          secret: llm/token # pragma: allowlist secret
  digests:
    /:
      actorTemplate: thinker-runtime-081810c65c68@sha256:6f38c4cea5a906155945ae603f5046f8487e144a2129f177d709530dd60bda2c
  revision: sha256:665aa8cbac656e2b059f97634732224ced2682c6c18d808ae97ebfcb3ccd165e
