apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: templated-runtime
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
      template: templated
      modelConfig.name: main
      promptTemplate.dataSources.settings: {}
      systemPrompt: "\
        You are templated with <find> <open> \n\
        Be brief.\n"
      tools:
        - search/find: allowed
          search/open: allowed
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
  configMaps:
    settings:
      data.tone: (in the prompt)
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
      actorTemplate: templated-runtime-b6cf410d7555@sha256:513bd16b9031442d3279d177cd7e8bdaa12c748ae4205282fdfe3777bfdd84d7
  revision: sha256:7eb16af24b133c637042045a0f3da653be0b43b4cc69176c207fef1fa28a11c8
