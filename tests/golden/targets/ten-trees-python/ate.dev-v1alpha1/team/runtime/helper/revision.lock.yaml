apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: helper-runtime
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
  sandboxes:
    /:
      reaches:
        https://api.openai.com:443: {}
      secrets:
        - env: OPENAI_API_KEY
          secret: llm/token # pragma: allowlist secret
  digests:
    /:
      actorTemplate: helper-runtime-1e483b65be00@sha256:73f2325e323d1a0956c84dffdbc2f072f05e78c7d7eeb416f8101193f59953eb
  revision: sha256:0f561675ae87eec4c69b1829ca408b877348c01b465abd7105d4232d30c15e66
