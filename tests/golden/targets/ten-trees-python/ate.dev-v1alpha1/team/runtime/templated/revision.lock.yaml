apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: templated-runtime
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
        https://api.openai.com:443: {}
        https://search.example.com:443: {}
      secrets:
        - env: OPENAI_API_KEY
          secret: llm/token # pragma: allowlist secret
  digests:
    /:
      actorTemplate: templated-runtime-481149c7ba85@sha256:57e312158dfb8d5fdffe655dad0d27fd826a328f353d38f84de21ea4d9d7fb66
  revision: sha256:6731f4249761001ef2e31454e2bb044a5fa537bb74282bc0bdd6988896130d85
