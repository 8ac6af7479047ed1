apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: caller-runtime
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
      actorTemplate: caller-runtime-5bef75a9a830@sha256:84b82ae768706448b40416ad19f83b673c5e3c539d9af246580e0552a68c4ff5
    /judge:
      actorTemplate: caller-runtime-judge-644f87028d7f@sha256:4b6e751ef9a162aa41d0d87b694ec036b617cef4aef8052bf6b3b52406c34e47
  revision: sha256:6b6dcc6e4ed45ee610c15c2ebe37742e071be3961cad9b9e63e014536615b8d9
