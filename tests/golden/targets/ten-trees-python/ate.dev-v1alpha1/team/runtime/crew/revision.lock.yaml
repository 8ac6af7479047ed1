apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: crew-runtime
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
      template: crew
      modelConfig.name: main
      systemPrompt: You are crew.
      tools:
        - search/find: allowed
        - agent: hand
          isolation: Shared
          description: Helps.
    /hand:
      template: helper
      description: Not what its bindings say.
      modelConfig.name: main
      systemPrompt: You are helper.
  models:
    main:
      provider: OpenAI
      model: gpt-5-mini
      apiKeySecret: llm # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
  servers:
    search:
      description: Searches.
      url: https://search.example.com/mcp
  sandboxes:
    /:
      reaches:
        https://api.openai.com:443: {}
        https://search.example.com:443: {}
      secrets:
        - env: OPENAI_API_KEY
          secret: llm/token # pragma: allowlist secret
  digests:
    /:
      actorTemplate: crew-runtime-ce525bcf156a@sha256:9cb4d9980a09e7eddf69f2b6e4771d29af8563f8a6e652686f48e5e57029dc8e
  revision: sha256:831ab18d8fbaa159d37ce0c368038e0cc8e78f7b73727f994a10e3397bf4efa6
