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
      actorTemplate: templated-runtime-346d2ce36458@sha256:2d0e1ec78cea665412ac6e3b3261e793c2be292747a3bde901bcb253283fbb21
  revision: sha256:abccf4e81529e2291129afbdcc7805b6a126986f51265e2b4745eaddf327bc97
