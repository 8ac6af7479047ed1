apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: different-runtime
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
        https://api.anthropic.com:443:
          authorization:
            prefix: "Bearer "
            secret: llm/token # pragma: allowlist secret
            env: ANTHROPIC_API_KEY
          x-api-key:
            secret: llm/token # pragma: allowlist secret
            env: ANTHROPIC_API_KEY
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: llm/token # pragma: allowlist secret
            env: OPENAI_API_KEY
        https://events.example.com:443: {}
        https://search.example.com:443: {}
  digests:
    /:
      actorTemplate: different-runtime-010f7b2aea46@sha256:d34876672b9a3b0240c8a413f1ab3da18bd2c4f38b3421db75afd4c0ddf90f86
  revision: sha256:125d692491219beca85f14e1649763b0d28811d5ba86e8a0b3efee8ae6028e9b
