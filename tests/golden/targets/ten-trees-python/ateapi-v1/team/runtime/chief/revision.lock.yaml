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
      actorTemplate: chief-runtime-d36b24cdf9a9@sha256:7df5ed415ff75d81aac832cbaf6b47e5d123d780d1409d4d01b8b588d4ebb90b
    /aide/judge:
      actorTemplate: chief-runtime-aide-judge-282ec2e4073b@sha256:f35f21f767a3d7b19c93dfa290948cbadc74a3abed3fbd97be6346631b75ea7e
    /team:
      actorTemplate: chief-runtime-team-43b3427b817a@sha256:d31438aa2cd32e6ea8c6925de089b334a80954e0f796f1e82ecb0067740e5efa
  revision: sha256:8c8e574bbf4d903855669d083fac43d6cb4ac92392328c8dd6a2a2480858982c
