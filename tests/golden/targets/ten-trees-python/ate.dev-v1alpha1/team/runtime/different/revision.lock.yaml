apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: different-runtime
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
      template: different
      modelConfig.name: main
      systemPrompt: You are different.
      tools:
        - search/find: allowed
        - agent: one
          isolation: Shared
          description: Opens.
        - agent: two
          isolation: Shared
          description: Only thinks.
    /one:
      template: opener
      modelConfig.name: main
      systemPrompt: You are opener.
      tools:
        - search/open: allowed
        - events/subscribe: allowed
    /two:
      template: thinker
      modelConfig.name: other
      systemPrompt: You are thinker.
  models:
    main:
      provider: OpenAI
      model: gpt-5-mini
      apiKeySecret: llm # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
    other:
      provider: Anthropic
      model: claude-haiku-4-5
      apiKeySecret: llm # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
      anthropic.maxTokens: 4096
  servers:
    events:
      description: Events.
      url: https://events.example.com/sse
      protocol: SSE
    search:
      description: Searches.
      url: https://search.example.com/mcp
  sandboxes:
    /:
      reaches:
        https://api.anthropic.com:443: {}
        https://api.openai.com:443: {}
        https://events.example.com:443: {}
        https://search.example.com:443: {}
      secrets:
        - env: ANTHROPIC_API_KEY
          secret: llm/token # pragma: allowlist secret
        - env: OPENAI_API_KEY
          secret: llm/token # pragma: allowlist secret
  digests:
    /:
      actorTemplate: different-runtime-4bc6f8931afd@sha256:3c208af3223625bfe934fc7bad6727e86217a2868d4d2ad7ba998c3e7b5b212b
  revision: sha256:c7bb8a7f68823c6bf46d277436357e1009e2f21e7700b1b70910d9ec0510d49b
