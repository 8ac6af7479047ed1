apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: aide-runtime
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
        http://kagent-apply.kagent.svc.cluster.local:8085: {}
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: llm/token # pragma: allowlist secret
            env: OPENAI_API_KEY
    /judge:
      reaches:
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: llm/token # pragma: allowlist secret
            env: OPENAI_API_KEY
        https://search.example.com:443: {}
  digests:
    /:
      actorTemplate: aide-runtime-c08b334cd9ab@sha256:d87d9fdae0165ae482ac039c072cc2487f5dc6bb6f139f989df9ce53f20824a4
    /judge:
      actorTemplate: aide-runtime-judge-a4d472371684@sha256:5ec3487b742d9bf119495c55676a50c12d39005539f61daa2275fd6a79e1936b
  revision: sha256:33d479f55a63b119d5ae18f9dfb7bb8b4ed0b8debac861647795384f323e006d
