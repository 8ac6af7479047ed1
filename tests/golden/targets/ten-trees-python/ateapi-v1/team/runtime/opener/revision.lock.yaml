apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: opener-runtime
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
      template: opener
      modelConfig.name: main
      systemPrompt: You are opener.
      tools:
        - search/open: allowed
        - events/subscribe: allowed
  models:
    main:
      provider: OpenAI
      model: gpt-5-mini
      apiKeySecret: llm # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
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
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: llm/token # pragma: allowlist secret
            env: OPENAI_API_KEY
        https://events.example.com:443: {}
        https://search.example.com:443: {}
  digests:
    /:
      actorTemplate: opener-runtime-15f90d7eb265@sha256:08f86d711ce578de7f19b9124ae80c82f065e5cbd44342aa7bfd576615b0a2b9
  revision: sha256:40badaf19d0cb7ea634bd0aea7e85ce4f07b9e759c98762b8117e72890a98857
