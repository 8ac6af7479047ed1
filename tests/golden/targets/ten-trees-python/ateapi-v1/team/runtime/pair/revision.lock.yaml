apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: pair-runtime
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
      template: pair
      modelConfig.name: main
      systemPrompt: You are pair.
      tools:
        - agent: first
          isolation: Shared
          description: Goes first.
        - agent: second
          isolation: Shared
          description: Goes second.
    /first:
      template: helper
      description: Not what its bindings say.
      modelConfig.name: main
      systemPrompt: You are helper.
    /second:
      template: helper
      sameAs: /first
  models:
    main:
      provider: OpenAI
      model: gpt-5-mini
      apiKeySecret: llm # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
  sandboxes:
    /:
      reaches:
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: llm/token # pragma: allowlist secret
            env: OPENAI_API_KEY
  digests:
    /:
      actorTemplate: pair-runtime-c1a952a10af6@sha256:84704f979fc874c01732e49a3779babe13b0e962d3bb594760fa388cee832eab
  revision: sha256:c195d03ae96f0db6e69fc4ee7c58998d8f8649b88e34e7c81fd6040b07ef0efc
