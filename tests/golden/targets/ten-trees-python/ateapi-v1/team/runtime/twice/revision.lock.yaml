apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: twice-runtime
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
      template: twice
      modelConfig.name: main
      systemPrompt: You are twice.
      tools:
        - search/find: allowed
        - tickets.v2/get_ticket: allowed
          tickets.v2/list_tickets: allowed
        - search/open: allowed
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
    tickets.v2:
      description: Tickets.
      url: https://tickets.example.com/mcp
      headersFrom.X-Team: platform
      headersFrom.X-Region.valueFrom.type: ConfigMap
      headersFrom.X-Region.valueFrom.name: settings
      headersFrom.X-Region.valueFrom.key: region
      headersFrom.Authorization.valueFrom.type: Secret
      headersFrom.Authorization.valueFrom.name: tickets
      headersFrom.Authorization.valueFrom.key: token
  configMaps:
    settings:
      data.region: eu
  sandboxes:
    /:
      reaches:
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: llm/token # pragma: allowlist secret
            env: OPENAI_API_KEY
        https://search.example.com:443: {}
        https://tickets.example.com:443:
          authorization:
            secret: tickets/token # pragma: allowlist secret
            env: KAGENT_CREDENTIAL_A1E0840C9DC971D9
  digests:
    /:
      actorTemplate: twice-runtime-41909a82459d@sha256:21cd319e2dae4fd656748efb51b6f183e4880bfb70d2e9054a2c591f2245bda8
  revision: sha256:8ecdc09d3f123e35a7c273956a1020de437384df16b5f7c3cb5194e9913a4eff
