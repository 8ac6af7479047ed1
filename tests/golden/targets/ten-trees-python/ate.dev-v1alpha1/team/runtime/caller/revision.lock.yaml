apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: caller-runtime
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
      template: caller
      modelConfig.name: main
      systemPrompt: You are caller.
      tools:
        - agent: judge
          isolation: Dedicated
          description: Judges.
    /judge:
      template: judge
      modelConfig.name: main
      systemPrompt: You are judge.
      tools:
        - search/find: allowed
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
        http://kagent-apply.kagent:8085: {}
        https://api.openai.com:443: {}
      secrets:
        - env: OPENAI_API_KEY
          secret: llm/token # pragma: allowlist secret
    /judge:
      reaches:
        https://api.openai.com:443: {}
        https://search.example.com:443: {}
      secrets:
        - env: OPENAI_API_KEY
          secret: llm/token # pragma: allowlist secret
  digests:
    /:
      actorTemplate: caller-runtime-59d049e2e140@sha256:dedf2fd6a5445e21e9c6f83bb927984085066933aab72d3858412a50cbc856a4
    /judge:
      actorTemplate: caller-runtime-judge-6bb5c67fcbaf@sha256:b234e192bbe26a935ec89a1557c139735e82a504ee14954c1f025e73f84c90b9
  revision: sha256:bafec8e88239b2c0cc524000fa25b120e77e0f41da2f7c8cf79a985a5ec3467e
