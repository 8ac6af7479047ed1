apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: incident-runtime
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
      template: incident
      modelConfig.name: main
      systemPrompt: You are incident.
      tools:
        - search/find: allowed
        - agent: researcher
          isolation: Shared
          description: Researches.
        - agent: writer
          isolation: Shared
          description: Writes.
        - agent: reviewer
          isolation: Dedicated
          description: Reviews.
    /researcher:
      template: opener
      modelConfig.name: main
      systemPrompt: You are opener.
      tools:
        - search/open: allowed
        - events/subscribe: allowed
    /reviewer:
      template: judge
      modelConfig.name: main
      systemPrompt: You are judge.
      tools:
        - search/find: allowed
    /writer:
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
        http://kagent-apply.kagent:8085: {}
        https://api.anthropic.com:443: {}
        https://api.openai.com:443: {}
        https://events.example.com:443: {}
        https://search.example.com:443: {}
      secrets:
        - env: ANTHROPIC_API_KEY
          secret: llm/token # pragma: allowlist secret
        - env: OPENAI_API_KEY
          secret: llm/token # pragma: allowlist secret
    /reviewer:
      reaches:
        https://api.openai.com:443: {}
        https://search.example.com:443: {}
      secrets:
        - env: OPENAI_API_KEY
          secret: llm/token # pragma: allowlist secret
  digests:
    /:
      actorTemplate: incident-runtime-0cc7318f080d@sha256:d5e5599a25970227ae538a5e8d75c0402fc0ac63181ea8eae1d4c8e50644854f
    /reviewer:
      actorTemplate: incident-runtime-reviewer-17866e1a0584@sha256:0646ad00534df96a0007e8684367b5d6be2f81907876e145f2d397e48ea31376
  revision: sha256:cbf4bb3ffe69cf75cf2eb732b8a85e8b891941727d27b594a24443e2c7774f78
