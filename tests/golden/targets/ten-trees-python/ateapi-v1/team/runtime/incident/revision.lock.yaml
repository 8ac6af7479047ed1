apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: incident-runtime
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
        http://kagent-apply.kagent.svc.cluster.local:8085: {}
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
    /reviewer:
      reaches:
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: llm/token # pragma: allowlist secret
            env: OPENAI_API_KEY
        https://search.example.com:443: {}
  digests:
    /:
      actorTemplate: incident-runtime-85cd6ed7954e@sha256:13eb9c76a42eea8da3739a251aa07feceab3a205a191fe10da55c66c06832806
    /reviewer:
      actorTemplate: incident-runtime-reviewer-58a28f02484e@sha256:ab1b357b0c179e6a21b3cb1c7202df01fe4c93f2c0f9af905d83b5e472a6fab1
  revision: sha256:702243f4270d5b540bd7c96a47f318f4734798e2e8ed65ac1f2e7683f0059a1d
