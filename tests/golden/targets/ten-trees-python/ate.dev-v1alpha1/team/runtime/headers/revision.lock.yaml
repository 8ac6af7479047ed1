apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: headers-runtime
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
      template: headers
      modelConfig.name: main
      systemPrompt: You are headers.
      tools:
        - tickets.v2/get_ticket: allowed
  models:
    main:
      provider: OpenAI
      model: gpt-5-mini
      apiKeySecret: llm # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
  servers:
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
        https://tickets.example.com:443: {}
      secrets:
        - env: KAGENT_CREDENTIAL_A1E0840C9DC971D9
          secret: tickets/token # pragma: allowlist secret
        - env: OPENAI_API_KEY
          secret: llm/token # pragma: allowlist secret
  digests:
    /:
      actorTemplate: headers-runtime-9cc53b596a44@sha256:f0c711d1481fcc6aa8fe437455cca5ddefaa98ec5c1e082a6f190db29c46564e
  revision: sha256:9c624671b6bde4d39cf04895eff281a0fec1d572117566f8ab1330db12e31b14
