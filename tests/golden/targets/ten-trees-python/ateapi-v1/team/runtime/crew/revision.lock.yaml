apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: crew-runtime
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
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: llm/token # pragma: allowlist secret
            env: OPENAI_API_KEY
        https://search.example.com:443: {}
  digests:
    /:
      actorTemplate: crew-runtime-1c5be01f9f4f@sha256:ccb8375d194e9621ac2c0e5ce447394ef67e9ab6f705ead6f52256f305af0129
  revision: sha256:d636ae0a2c904443e19ccd1e348c3cc2b0e4b6f67b55ed73fc3c0753f643b14a
