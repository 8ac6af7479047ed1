apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: chief-runtime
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
      template: chief
      modelConfig.name: main
      systemPrompt: You are chief.
      tools:
        - agent: team
          isolation: Dedicated
          description: Works.
        - agent: aide
          isolation: Shared
          description: Aids.
    /aide:
      template: aide
      modelConfig.name: main
      systemPrompt: You are aide.
      tools:
        - agent: judge
          isolation: Dedicated
          description: Judges.
    /aide/judge:
      template: judge
      modelConfig.name: main
      systemPrompt: You are judge.
      tools:
        - search/find: allowed
    /team:
      template: crew
      modelConfig.name: main
      systemPrompt: You are crew.
      tools:
        - search/find: allowed
        - agent: hand
          isolation: Shared
          description: Helps.
    /team/hand:
      template: helper
      description: Not what its bindings say.
      modelConfig.name: main
      systemPrompt: You are helper.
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
    /aide/judge:
      reaches:
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: llm/token # pragma: allowlist secret
            env: OPENAI_API_KEY
        https://search.example.com:443: {}
    /team:
      reaches:
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: llm/token # pragma: allowlist secret
            env: OPENAI_API_KEY
        https://search.example.com:443: {}
  digests:
    /:
      actorTemplate: chief-runtime-e3a8828953ab@sha256:b98b33904e90a5af1cefd57220a4790b1cf6e048d292f839c5fe3a2bd96d7274
    /aide/judge:
      actorTemplate: chief-runtime-aide-judge-b1b0c2135507@sha256:2a7ebbaefdada496ace73184c4505c59ee87883fef7a2a8d3524340e68126afc
    /team:
      actorTemplate: chief-runtime-team-34ff0c21d43b@sha256:de4ca0d69f4c6cedb866abe2214f033d65d8145653b78efe8f8c58adbf3f09b4
  revision: sha256:fba2516c52fdad948d4734d5d9cbc03789732608948b4dc9b99be56487b823f9
