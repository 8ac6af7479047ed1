apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: chief-runtime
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
        http://kagent-apply.kagent:8085: {}
        https://api.openai.com:443: {}
      secrets:
        - env: OPENAI_API_KEY
          secret: llm/token # pragma: allowlist secret
    /aide/judge:
      reaches:
        https://api.openai.com:443: {}
        https://search.example.com:443: {}
      secrets:
        - env: OPENAI_API_KEY
          secret: llm/token # pragma: allowlist secret
    /team:
      reaches:
        https://api.openai.com:443: {}
        https://search.example.com:443: {}
      secrets:
        - env: OPENAI_API_KEY
          secret: llm/token # pragma: allowlist secret
  digests:
    /:
      actorTemplate: chief-runtime-08b64fbf76bc@sha256:7a252d4ddbe300e68f70fde4213d6a25f0a43c60060f8d3899740bc1a5f6ec61
    /aide/judge:
      actorTemplate: chief-runtime-aide-judge-a292dd208baf@sha256:0406d6f008a9fadb7185a959c23b8dec787ab589399627e6206a5356954af23e
    /team:
      actorTemplate: chief-runtime-team-123ba193ce05@sha256:5ba37b707fe69a87a9648119f1affc3613c3db4b9bf56dee4e606d656d829835
  revision: sha256:1849a66ab38b10c695e221b764447d686a438d5405a1d707906b294c38814086
