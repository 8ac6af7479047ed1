apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: aide-runtime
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
      template: aide
      modelConfig.name: main
      systemPrompt: You are aide.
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
      actorTemplate: aide-runtime-a2bc9e3d951c@sha256:ea532d90c8fc393e0759d522f7ead7b03307554faa8a530864218f9ed2aeef0d
    /judge:
      actorTemplate: aide-runtime-judge-e3cf344d095c@sha256:87abec8b941b9d973ec4b33b476a76720e037adbe2dd91373ff76477b1f5506a
  revision: sha256:17fbc10b12c6a9d6afccf2a139fe0f1340ba1296674d412fe5d1cd6dcd6f0b33
