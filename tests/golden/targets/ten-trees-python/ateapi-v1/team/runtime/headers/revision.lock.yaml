apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: headers-runtime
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
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: llm/token # pragma: allowlist secret
            env: OPENAI_API_KEY
        https://tickets.example.com:443:
          authorization:
            secret: tickets/token # pragma: allowlist secret
            env: KAGENT_CREDENTIAL_A1E0840C9DC971D9
  digests:
    /:
      actorTemplate: headers-runtime-b4777400b84b@sha256:682980cb5e063056200f9d4cf6200c08fa9a248f0b3a67276697286cd88ededf
  revision: sha256:b7d4664b55d1f85fb12bc33b810a378f8992382ce7d5be2a761017c38bc7e608
