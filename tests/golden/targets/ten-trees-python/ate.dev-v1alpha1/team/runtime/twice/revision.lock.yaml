apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: twice-runtime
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
        https://api.openai.com:443: {}
        https://search.example.com:443: {}
        https://tickets.example.com:443: {}
      secrets:
        - env: KAGENT_CREDENTIAL_A1E0840C9DC971D9
          secret: tickets/token # pragma: allowlist secret
        - env: OPENAI_API_KEY
          secret: llm/token # pragma: allowlist secret
  digests:
    /:
      actorTemplate: twice-runtime-7322c25b76b5@sha256:cd263270cfb998bea97a4a14385d96062319f1305ca7d02a18b602fd322eefe7
  revision: sha256:cf92720455f5dfe9ffbadd887df8b9bfcf0deca554f03668bf3a94c3d6106521
